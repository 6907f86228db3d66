//! The endpoints of the consent page. The user decides on the page, or passes the code that it displays to
//! `controlplane mcp --allow`. The command lets the client act for one user while the browser remains signed in as
//! another, such as the approver.

use std::{sync::Arc, time::Duration};

use auth::resource::is_loopback;
use axum::{
    Extension, Json, Router,
    extract::{Path, State},
    http::{HeaderMap, Uri},
    routing::get,
};
use client::{
    api::client_for,
    context::Context,
    failure::{ApiRejection, Failure},
};
use contracts::{
    canonical::Digest,
    problem::{Code, Problem},
    registry::Grant,
    truncate,
};
use edge::http::HttpRejection;
use futures::StreamExt as _;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use super::{
    Server, error::OAuthError, request::AuthorizationRequest, sign_ins::User, token::CodeGrant,
};
use crate::upstreams::RESPONSE_TIMEOUT;

const PATH: &str = "/oauth/consent";

/// 48 bits: short enough to type, and too many to guess while a prompt is open.
const CODE_CHARS: usize = 12;

/// How long a request waits for the command. Proxies close idle connections after 30 s or more.
const WAIT_MAX: Duration = Duration::from_secs(25);

/// An open consent page.
#[derive(Serialize, Deserialize)]
pub(super) struct Prompt {
    request: AuthorizationRequest,
    /// The hash of the secret with which only that page can read `redirect`.
    ticket: Digest,
    redirect: Option<String>,
}

/// The client that a command allowed.
#[derive(Serialize, Deserialize)]
pub struct Allowed {
    pub client: String,
    pub destination: String,
}

#[derive(Deserialize)]
struct Decision {
    allow: bool,
}

/// Allows the client whose consent page displays `code` to act for the owner of `token`.
pub async fn allow(context: &Context, token: &str, code: &str) -> Result<Allowed, Failure> {
    if code.len() != CODE_CHARS || !code.bytes().all(|it| it.is_ascii_hexdigit()) {
        return Err(Failure::Usage(format!(
            "invalid code `{code}`: copy the command from the client's sign-in page"
        )));
    }
    let unreachable = |error| {
        Failure::unreachable(
            format!("cannot reach the control plane at {}", context.url),
            error,
        )
    };
    let request = client_for(context)?.post(format!("{}{PATH}/{code}", context.url));
    let response = request
        .bearer_auth(token)
        .timeout(RESPONSE_TIMEOUT)
        .send()
        .await;
    let response = response.map_err(unreachable)?;
    if response.status().is_success() {
        return response.json().await.map_err(unreachable);
    }
    let rejection: ApiRejection = response.json().await.map_err(unreachable)?;
    Err(Failure::Rejected(Box::new(rejection)))
}

pub(super) fn routes(stop: CancellationToken) -> Router<Arc<Server>> {
    Router::new()
        .route(PATH, get(open_prompt).post(decide))
        .route(
            &format!("{PATH}/{{key}}"),
            get(await_command).post(allow_prompt),
        )
        .layer(Extension(stop))
}

async fn open_prompt(
    State(server): State<Arc<Server>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Json<Value>, HttpRejection> {
    let request = AuthorizationRequest::parse(&server.address, &uri, &headers).await?;
    let prompt = |secret: &str| Prompt {
        request: request.clone(),
        ticket: Digest::of(secret.as_bytes()),
        redirect: None,
    };
    let secret = server.prompts.insert(code_of, prompt).await;
    let secret = secret.map_err(OAuthError::from)?;
    Ok(Json(json!({
        "client": request.client.name,
        "publisher": request.client.publisher,
        "destination": request.destination(),
        "isLocal": request.redirect_uri.scheme() != "https" || is_loopback(&request.redirect_uri),
        "skill": request.skill,
        "denial": denial(&request),
        "code": code_of(&secret),
        "ticket": secret,
    })))
}

async fn decide(
    State(server): State<Arc<Server>>,
    user: User,
    uri: Uri,
    headers: HeaderMap,
    Json(decision): Json<Decision>,
) -> Result<Json<Value>, HttpRejection> {
    let request = AuthorizationRequest::parse(&server.address, &uri, &headers).await?;
    let redirect = if decision.allow {
        grant(&server, &request, user).await?
    } else {
        denial(&request)
    };
    Ok(Json(json!({ "redirect": redirect })))
}

async fn allow_prompt(
    State(server): State<Arc<Server>>,
    user: User,
    Path(code): Path<String>,
) -> Result<Json<Allowed>, HttpRejection> {
    let prompt = server.prompts.get(&code).await;
    let prompt = prompt.map_err(OAuthError::from)?.ok_or_else(expired)?;
    let redirect = grant(&server, &prompt.request, user).await?;
    let answer = |stored: &mut Prompt| {
        let is_first = stored.redirect.is_none();
        stored.redirect.get_or_insert_with(|| redirect.clone());
        is_first
    };
    let is_first = server.prompts.update(&code, answer).await;
    if is_first.map_err(OAuthError::from)? != Some(true) {
        return Err(expired().into());
    }
    Ok(Json(Allowed {
        client: prompt.request.client.name.clone(),
        destination: prompt.request.destination(),
    }))
}

async fn await_command(
    State(server): State<Arc<Server>>,
    Extension(stop): Extension<CancellationToken>,
    Path(secret): Path<String>,
) -> Result<Json<Value>, HttpRejection> {
    let redirect = stop.run_until_cancelled(await_redirect(&server, &secret));
    let redirect = redirect.await.ok_or(Code::ServiceUnavailable)??;
    Ok(Json(json!({ "redirect": redirect })))
}

/// Returns `None` if no command allows the client in time. The command may reach another replica.
async fn await_redirect(server: &Server, secret: &str) -> Result<Option<String>, HttpRejection> {
    let code = code_of(secret);
    let deadline = Instant::now() + WAIT_MAX;
    let changes = server.prompts.changes(&code).await;
    let mut changes = changes.map_err(OAuthError::from)?;
    loop {
        let prompt = server.prompts.get(&code).await.map_err(OAuthError::from)?;
        let prompt = prompt
            .filter(|it| it.ticket == Digest::of(secret.as_bytes()))
            .ok_or_else(expired)?;
        if prompt.redirect.is_some() {
            return Ok(prompt.redirect);
        }
        if timeout_at(deadline, changes.next()).await != Ok(Some(())) {
            return Ok(None);
        }
    }
}

/// Issues an authorization code, and returns the URL that delivers it.
async fn grant(
    server: &Server,
    request: &AuthorizationRequest,
    user: User,
) -> Result<String, HttpRejection> {
    let id = &user.id;
    let grants = server
        .client_grants(user.credential)
        .await
        .map_err(OAuthError::from)?;
    let Some(grants) = grants else {
        let detail = format!(
            "`{id}` is not a local user: a service or an agent sends its own token instead"
        );
        return Err(Problem::new(Code::Forbidden, detail).into());
    };
    if !grants.iter().any(|it| it == Grant::IntentSubmit.as_str()) {
        let detail = format!(
            "`{id}` cannot call tools: add the role `submitter`, or sign in as another user"
        );
        return Err(Problem::new(Code::Forbidden, detail).into());
    }
    let granted = |_: &str| CodeGrant::new(request, user.clone());
    let code = server.codes.insert(str::to_owned, granted).await;
    Ok(request.response("code", &code.map_err(OAuthError::from)?))
}

fn denial(request: &AuthorizationRequest) -> String {
    request.response("error", "access_denied")
}

fn code_of(secret: &str) -> String {
    truncate::chars(&Digest::of(secret.as_bytes()).to_string(), CODE_CHARS)
}

fn expired() -> Problem {
    Problem::new(
        Code::NotFound,
        "the code has expired or was already used: reload the client's sign-in page",
    )
}
