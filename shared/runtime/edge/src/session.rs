//! Browser sessions. A session is a cookie that contains either the user's token or the encrypted claims of a
//! signed token. Intake and the projector verify it on every request, so no session state is stored and any process
//! can serve any session.
//!
//! * [`oidc`]: sign-in through an identity provider
//! * [`workspaces`]: sessions in several workspaces
//! * [`csrf`]: cross-site request forgery (CSRF) protection

pub mod csrf;
mod oidc;
mod workspaces;

use std::sync::Arc;

use auth::{cookie, principals::Unauthenticated};
use axum::{
    Json, Router,
    extract::{Request, State},
    http::{
        HeaderMap, HeaderValue, StatusCode,
        header::{AUTHORIZATION, CACHE_CONTROL, SET_COOKIE},
    },
    response::{IntoResponse, Response},
    routing::get,
};
use compiler::{
    input::{invalid, one_finding, parse_with_schema},
    schema::findings::INVALID_VALUE,
};
use contracts::{
    ids::WorkspaceId,
    registry::routing::{SESSION, SIGN_IN, SIGN_IN_CALLBACK},
};
use schemars::{JsonSchema, schema_for};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    config::Config,
    http::{
        HttpRejection,
        admission::{Authenticator, Caller},
        body, single_header,
    },
};

/// Determines whether a request arrived over an encrypted connection.
#[derive(Debug, Clone, Copy)]
pub struct Encryption {
    /// Whether this process terminates TLS.
    terminates_tls: bool,
    /// Whether a proxy in front of this process terminates TLS.
    behind_tls_proxy: bool,
}

impl Encryption {
    pub fn of(config: &Config) -> Self {
        Self {
            terminates_tls: config.tls.is_some(),
            behind_tls_proxy: config.plaintext,
        }
    }

    /// Returns `true` if the request was encrypted. A proxy may report the protocol in `X-Forwarded-Proto`. A
    /// browser that forges this header affects only its own cookie.
    fn is_encrypted(self, headers: &HeaderMap) -> bool {
        let forwarded =
            single_header(headers, "x-forwarded-proto").and_then(|value| value.to_str().ok());
        let forwarded = forwarded.and_then(|text| text.split(',').next());
        self.terminates_tls
            || forwarded.map_or(self.behind_tls_proxy, |protocol| {
                protocol.trim().eq_ignore_ascii_case("https")
            })
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct SignIn {
    token: String,
}

/// The response to `GET /session`.
#[derive(Serialize)]
struct SessionOptions {
    methods: &'static [&'static str],
    #[serde(skip_serializing_if = "Vec::is_empty")]
    providers: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    failure: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    workspaces: Vec<WorkspaceId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    latest: Option<WorkspaceId>,
}

struct Sessions {
    authenticator: Arc<Authenticator>,
    encryption: Encryption,
}

impl Sessions {
    /// See [`cookie::binding::bind`].
    fn bind(&self, session: &str, headers: &HeaderMap) -> Option<String> {
        cookie::binding::bind(session, headers, self.authenticator.random_bytes())
    }
}

/// Returns the sign-in and sign-out routes.
pub fn routes(shared_authenticator: Arc<Authenticator>, encryption: Encryption) -> Router {
    let others = async || HttpRejection::method_not_allowed("GET, POST, DELETE");
    let handlers = get(describe)
        .post(sign_in)
        .delete(sign_out)
        .fallback(others);
    Router::new()
        .route(SESSION, handlers)
        .route(SIGN_IN, get(oidc::start).fallback(only_get))
        .route(SIGN_IN_CALLBACK, get(oidc::finish).fallback(only_get))
        .with_state(Arc::new(Sessions {
            authenticator: shared_authenticator,
            encryption,
        }))
}

async fn only_get() -> HttpRejection {
    HttpRejection::method_not_allowed("GET")
}

/// Lists the sign-in methods, and the workspaces that the browser is signed in to.
async fn describe(
    State(sessions): State<Arc<Sessions>>,
    request: Request,
) -> Result<Response, HttpRejection> {
    let (parts, _) = request.into_parts();
    let providers = oidc::sign_in_providers(sessions.authenticator.principals());
    let failure = cookie::SIGN_IN_FAILURE.value(&parts.headers);
    let signed_in = workspaces::list(&sessions, parts).await?;
    let options = SessionOptions {
        methods: if providers.is_empty() {
            &["token"]
        } else {
            &["token", "oidc"]
        },
        failure: if providers.is_empty() { None } else { failure },
        providers,
        workspaces: signed_in.workspaces,
        latest: signed_in.latest,
    };
    Ok(with_cookies(Json(options), signed_in.cookies))
}

/// Authenticates a token as for any other request and sets the session cookie.
async fn sign_in(
    State(sessions): State<Arc<Sessions>>,
    request: Request,
) -> Result<Response, HttpRejection> {
    let (mut parts, body) = request.into_parts();
    csrf::reject_cross_origin(&parts.headers)?;
    let input = Value::Object(body::read_unauthenticated(&parts.headers, body).await?);
    let schema = schema_for!(SignIn).to_value();
    let SignIn { token } = parse_with_schema(&schema, &input).map_err(invalid)?;
    // Pasted tokens often include surrounding whitespace.
    let token = token.trim();
    let header = HeaderValue::try_from(format!("Bearer {token}"));
    let header = header.map_err(|_| Unauthenticated::Unknown)?;
    if token.contains(' ') {
        return Err(Unauthenticated::Unknown.into());
    }
    parts.headers.insert(AUTHORIZATION, header);
    sessions.authenticator.admit(&Caller::of(&parts)).await?;
    let session = sessions.authenticator.create_session(token).await?;
    let session = sessions.bind(&session, &parts.headers).unwrap_or(session);
    let cookie = cookie::session_header(&session, sessions.encryption.is_encrypted(&parts.headers));
    let cookie = cookie.map_err(|error| one_finding("/token", INVALID_VALUE, error.to_string()))?;
    Ok(with_cookies(StatusCode::NO_CONTENT, [cookie]))
}

async fn sign_out(
    State(sessions): State<Arc<Sessions>>,
    request: Request,
) -> Result<Response, HttpRejection> {
    csrf::check(request.method(), request.headers())?;
    let is_encrypted = sessions.encryption.is_encrypted(request.headers());
    let removals = workspaces::removals(request.headers(), request.uri().query(), is_encrypted)?;
    Ok(with_cookies(StatusCode::NO_CONTENT, removals))
}

fn with_cookies(
    response: impl IntoResponse,
    cookies: impl IntoIterator<Item = HeaderValue>,
) -> Response {
    let mut response = response.into_response();
    let headers = response.headers_mut();
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    for cookie in cookies {
        headers.append(SET_COOKIE, cookie);
    }
    response
}
