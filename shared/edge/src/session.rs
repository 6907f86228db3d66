//! Sessions of browsers. A session is a cookie. It carries the token of its user, or the claims of a signed
//! one, sealed. Every process of intake and the projector checks it at each request. So no session is stored,
//! and every process knows all of them.
//!
//! * [`cookie`]: the cookies; [`seal`]: texts that a browser keeps and cannot read
//! * [`at_provider`]: signing in at an identity provider
//! * [`forgery`]: protection against requests that pages of other sites cause
//! * [`codes`]: codes that sign in once

use std::sync::Arc;

use axum::{
    Json, Router,
    extract::{Request, State},
    http::{
        HeaderMap, HeaderValue, StatusCode,
        header::{AUTHORIZATION, CACHE_CONTROL, SET_COOKIE},
    },
    response::{IntoResponse as _, Response},
    routing::get,
};
use contracts::registry::routing::{SESSION, SIGN_IN, SIGN_IN_ANSWER};
use schemars::{JsonSchema, schema_for};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    config::Config,
    http::{
        Refused, body,
        door::{Caller, Door},
        input::{INVALID_VALUE, fitting, invalid, one_finding},
        single,
    },
    principals::Unauthenticated,
};

mod at_provider;
pub mod codes;
pub mod cookie;
pub mod forgery;
pub mod seal;

/// Tells which requests have come over an encrypted connection.
#[derive(Debug, Clone, Copy)]
pub struct Encryption {
    /// True if this process encrypts.
    here: bool,
    /// True if something before this process encrypts.
    before: bool,
}

impl Encryption {
    pub fn of(config: &Config) -> Self {
        Self {
            here: config.tls.is_some(),
            before: config.plaintext,
        }
    }

    /// A proxy may name the protocol of each request. A browser that did so itself would only change
    /// its own cookie.
    fn is_of(self, headers: &HeaderMap) -> bool {
        let named = single(headers, "x-forwarded-proto").and_then(|value| value.to_str().ok());
        let named = named.and_then(|text| text.split(',').next());
        self.here
            || named.map_or(self.before, |protocol| {
                protocol.trim().eq_ignore_ascii_case("https")
            })
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct SignIn {
    token: String,
}

struct Sessions {
    door: Arc<Door>,
    encryption: Encryption,
}

/// The routes by which browsers sign in and out.
pub fn routes(door: Arc<Door>, encryption: Encryption) -> Router {
    let methods = async |State(sessions): State<Arc<Sessions>>, headers: HeaderMap| {
        let providers = at_provider::offered(sessions.door.principals());
        let body = match cookie::SIGN_IN_FAILURE.value(&headers) {
            _ if providers.is_empty() => json!({ "methods": ["token"] }),
            Some(failure) => {
                json!({ "methods": ["token", "oidc"], "providers": providers, "failure": failure })
            }
            None => json!({ "methods": ["token", "oidc"], "providers": providers }),
        };
        ([(CACHE_CONTROL, "no-store")], Json(body))
    };
    let others = async || Refused::method_not_allowed("GET, POST, DELETE");
    let served = get(methods).post(sign_in).delete(sign_out).fallback(others);
    Router::new()
        .route(SESSION, served)
        .route(SIGN_IN, get(at_provider::begin).fallback(only_get))
        .route(SIGN_IN_ANSWER, get(at_provider::finish).fallback(only_get))
        .with_state(Arc::new(Sessions { door, encryption }))
}

async fn only_get() -> Refused {
    Refused::method_not_allowed("GET")
}

/// Checks a token like that of any other request, and hands it to the browser as a cookie.
async fn sign_in(
    State(sessions): State<Arc<Sessions>>,
    request: Request,
) -> Result<Response, Refused> {
    let (mut parts, body) = request.into_parts();
    forgery::refuse_other_origins(&parts.headers)?;
    let input = Value::Object(body::of_stranger(&parts.headers, body).await?);
    let schema = schema_for!(SignIn).to_value();
    let SignIn { token } = fitting(&schema, &input).map_err(invalid)?;
    // People copy more than the token itself.
    let token = token.trim();
    let header = HeaderValue::try_from(format!("Bearer {token}"));
    let header = header.ok().filter(|_| !token.contains(' '));
    let header = header.ok_or(Unauthenticated::Unknown)?;
    parts.headers.insert(AUTHORIZATION, header);
    sessions.door.admit(&Caller::of(&parts)).await?;
    let session = sessions.door.session(token).await?;
    let cookie = cookie::of(&session, sessions.encryption.is_of(&parts.headers));
    let cookie = cookie.map_err(|error| one_finding("/token", INVALID_VALUE, error.to_string()))?;
    Ok(changed([cookie]))
}

async fn sign_out(
    State(sessions): State<Arc<Sessions>>,
    request: Request,
) -> Result<Response, Refused> {
    forgery::check(request.method(), request.headers())?;
    Ok(changed(
        cookie::SESSION.removals(sessions.encryption.is_of(request.headers())),
    ))
}

fn changed(cookies: impl IntoIterator<Item = HeaderValue>) -> Response {
    let mut response = StatusCode::NO_CONTENT.into_response();
    let headers = response.headers_mut();
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    for cookie in cookies {
        headers.append(SET_COOKIE, cookie);
    }
    response
}
