//! The endpoints that the console and `export` use. They are outside the API, whose services neither call other servers nor
//! hold their credentials.

use std::sync::Arc;

use axum::{
    Json, Router,
    extract::{Path, Request, State},
    http::{HeaderMap, Method},
    routing::{get, post},
};
use bridge::connected::exported::Exported;
use contracts::{
    ids::SkillKey,
    position::Positions,
    problem::{Code, Problem},
    registry::{
        Grant,
        routing::{CONNECTION_PREVIEWS, CONNECTIONS},
    },
};
use edge::http::body;
use serde::Serialize;
use serde_json::{Value, json};

use super::{
    Endpoint,
    caller::{Caller, Rejection},
    discovery::{Connection, DOCUMENT_BYTES_MAX, invalid},
};

type Response = Result<Json<Value>, Rejection>;

/// Absent if this gateway hosts no connections.
type Host = State<Option<Arc<Endpoint>>>;

/// A connection, without its credential and without the path of its address, which may contain one.
#[derive(Serialize)]
struct Summary {
    name: SkillKey,
    /// Absent if the connection cannot be decrypted.
    origin: Option<String>,
    skills: Vec<SkillKey>,
}

pub fn routes(endpoint: Option<Arc<Endpoint>>) -> Router {
    Router::new()
        .route(CONNECTIONS, get(list).post(add))
        .route(
            &format!("{CONNECTIONS}/{{name}}"),
            get(export).delete(remove),
        )
        .route(CONNECTION_PREVIEWS, post(preview))
        .with_state(endpoint)
}

async fn authorize(
    State(endpoint): Host,
    method: &Method,
    headers: &HeaderMap,
    grant: Grant,
) -> Result<(Arc<Endpoint>, Caller), Rejection> {
    let unsupported = || {
        let detail = "this workspace cannot host connections: use a project file";
        Problem::new(Code::NotFound, detail)
    };
    let endpoint = endpoint.ok_or_else(unsupported)?;
    let caller = Caller::authenticate(&endpoint.api, method, headers).await?;
    caller.require(grant)?;
    if caller.principal.workspace != endpoint.workspace {
        return Err(unsupported().into());
    }
    Ok((endpoint, caller))
}

async fn read(
    host: Host,
    request: Request,
) -> Result<(Arc<Endpoint>, Caller, Connection), Rejection> {
    let (parts, content) = request.into_parts();
    let authorized = authorize(host, &parts.method, &parts.headers, Grant::SkillInstall);
    let (endpoint, caller) = authorized.await?;
    // A document grows when it is escaped as a JSON string.
    let bytes = body::bytes(&parts.headers, content, 2 * DOCUMENT_BYTES_MAX).await?;
    Ok((endpoint, caller, Connection::parse(&bytes)?))
}

async fn list(host: Host, headers: HeaderMap) -> Response {
    let (endpoint, _) = authorize(host, &Method::GET, &headers, Grant::SkillRead).await?;
    let mut items = Vec::new();
    for name in endpoint.store.names().await? {
        let stored = endpoint.store.get(&name).await?;
        items.push(Summary {
            origin: stored.as_ref().map(|it| it.target.origin()),
            skills: stored.map_or_else(|| vec![name.clone()], |it| it.skills),
            name,
        });
    }
    Ok(Json(json!({ "items": items })))
}

async fn export(host: Host, Path(name): Path<String>, headers: HeaderMap) -> Response {
    let (endpoint, _) = authorize(host, &Method::GET, &headers, Grant::SkillInstall).await?;
    let name = parse_name(&name)?;
    endpoint.require_stored(&name).await?;
    let Some(connected) = endpoint.store.load(&name).await? else {
        let detail =
            format!("the gateway's credentials key cannot decrypt the connection `{name}`");
        return Err(Problem::new(Code::NotFound, detail).into());
    };
    Ok(Json(json!(Exported::new(
        &connected,
        endpoint.store.key()
    )?)))
}

async fn preview(host: Host, request: Request) -> Response {
    let (endpoint, caller, connection) = read(host, request).await?;
    let found = endpoint.discover(&connection, &caller).await?;
    let position = endpoint.store.position().await?;
    let (signer, _) = endpoint.check(&found, &caller, position.as_ref()).await?;
    let mut preview = found.preview;
    preview.changes_trust = signer.needs_trust();
    Ok(Json(json!(preview)))
}

async fn add(host: Host, request: Request) -> Response {
    let (endpoint, caller, connection) = read(host, request).await?;
    let Some(reviewed) = connection.reviewed else {
        return Err(invalid("reviewed", "specify the `digest` of a preview").into());
    };
    let found = endpoint.discover(&connection, &caller).await?;
    if found.preview.digest != reviewed {
        let message = "the server's tools have changed since the preview: review them again";
        return Err(invalid("reviewed", message).into());
    }
    let reason = connection.lowering_reason;
    complete(async move { endpoint.add(found, reason, caller).await }).await
}

async fn remove(host: Host, Path(name): Path<String>, headers: HeaderMap) -> Response {
    let (endpoint, caller) =
        authorize(host, &Method::DELETE, &headers, Grant::SkillInstall).await?;
    let name = parse_name(&name)?;
    complete(async move { endpoint.remove(name, caller).await }).await
}

/// Finishes a change even if the client disconnects.
async fn complete(
    change: impl Future<Output = Result<Option<Positions>, Rejection>> + Send + 'static,
) -> Response {
    let finished = tokio::spawn(change).await;
    let position = finished.map_err(|_| Problem::of(Code::Internal))??;
    Ok(Json(json!({ "position": position })))
}

fn parse_name(name: &str) -> Result<SkillKey, Problem> {
    name.parse().map_err(|error| invalid("name", error))
}
