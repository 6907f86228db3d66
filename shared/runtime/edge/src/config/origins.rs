//! CORS settings: the origins, such as dashboards, that may call the API from a browser.

use axum::http::{
    HeaderName, HeaderValue, Method, Uri,
    header::{
        AUTHORIZATION, CONTENT_TYPE, ETAG, IF_NONE_MATCH, LOCATION, RETRY_AFTER, WWW_AUTHENTICATE,
    },
};
use std::time::Duration;
use tower_http::cors::CorsLayer;

use super::{ConfigError, names, parse_var};

/// How long browsers cache a preflight response.
const PREFLIGHT_MAX_AGE: Duration = Duration::from_hours(1);

/// The allowed request headers, in addition to the CORS-safelisted ones.
const ALLOWED_HEADERS: [HeaderName; 7] = [
    AUTHORIZATION,
    CONTENT_TYPE,
    IF_NONE_MATCH,
    HeaderName::from_static("idempotency-key"),
    HeaderName::from_static("last-event-id"),
    HeaderName::from_static("traceparent"),
    HeaderName::from_static("tracestate"),
];

/// The response headers exposed to cross-origin pages.
const EXPOSED_HEADERS: [HeaderName; 4] = [ETAG, LOCATION, RETRY_AFTER, WWW_AUTHENTICATE];

/// The allowed origins. Empty by default. Wildcards are not supported.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Origins(Vec<HeaderValue>);

impl Origins {
    pub fn from_env() -> Result<Self, ConfigError> {
        let expected =
            "use a comma-separated list of origins such as `https://dashboard.example.com`";
        Ok(parse_var(names::ALLOWED_ORIGINS, expected, Self::parse)?.unwrap_or_default())
    }

    pub fn parse(text: &str) -> Option<Self> {
        let origins = text.split(',').map(|origin| parse_origin(origin.trim()));
        origins.collect::<Option<_>>().map(Self)
    }

    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|origin| origin.to_str().ok())
    }

    /// Returns a CORS layer that lets these origins call the API with a token. Browsers do not send cookies with
    /// these requests, so the origins can never use a console user's session.
    pub fn layer(&self) -> Option<CorsLayer> {
        (!self.0.is_empty()).then(|| {
            CorsLayer::new()
                .allow_origin(self.0.clone())
                .allow_methods([Method::GET, Method::POST])
                .allow_headers(ALLOWED_HEADERS)
                .expose_headers(EXPOSED_HEADERS)
                .max_age(PREFLIGHT_MAX_AGE)
        })
    }
}

/// Parses an origin in the form that browsers send: scheme, host and, unless it is the default, port.
fn parse_origin(text: &str) -> Option<HeaderValue> {
    let uri: Uri = text.parse().ok()?;
    let scheme = uri.scheme_str()?;
    let authority = uri.authority()?;
    let origin = format!("{scheme}://{authority}").to_ascii_lowercase();
    let is_origin = matches!(scheme, "http" | "https")
        && !authority.as_str().contains(['@', '*'])
        && text.trim_end_matches('/').eq_ignore_ascii_case(&origin);
    if !is_origin {
        return None;
    }
    HeaderValue::try_from(origin).ok()
}
