//! The endpoints that the console uses. They are outside the API, because only `up` has a key that signs tools.

use axum::{
    Json, Router,
    extract::{Path, Request as HttpRequest, State},
    http::{HeaderMap, Method},
    routing::{delete, get, post},
};
use contracts::{
    ids::SkillKey,
    problem::{Code, Problem},
    registry::Grant,
};
use edge::http::body;
use serde_json::{Value, json};

use super::{
    Endpoint, Request,
    caller::{Caller, Rejection},
    discovery::{Connection, DOCUMENT_BYTES_MAX, invalid},
};

type Response = Result<Json<Value>, Rejection>;

impl Endpoint {
    pub fn routes(self) -> Router {
        Router::new()
            .route("/connections", get(list).post(add))
            .route("/connections/{name}", delete(remove))
            .route("/connection-previews", post(preview))
            .with_state(self)
    }

    async fn authorize(
        &self,
        method: &Method,
        headers: &HeaderMap,
        grant: Grant,
    ) -> Result<Caller, Rejection> {
        let caller = Caller::authenticate(&self.upstreams, method, headers).await?;
        caller.require(grant)?;
        // The bridges' broker user can serve only this workspace.
        if caller.principal.workspace != self.workspace || self.requests.get().is_none() {
            let detail = "this workspace cannot host connections: use a project file";
            return Err(Problem::new(Code::NotFound, detail).into());
        }
        Ok(caller)
    }

    async fn read(&self, request: HttpRequest) -> Result<(Caller, Connection), Rejection> {
        let (parts, content) = request.into_parts();
        let caller = self.authorize(&parts.method, &parts.headers, Grant::SkillInstall);
        let caller = caller.await?;
        // A document grows when it is escaped as a JSON string.
        let bytes = body::bytes(&parts.headers, content, 2 * DOCUMENT_BYTES_MAX).await?;
        Ok((caller, Connection::parse(&bytes)?))
    }
}

async fn list(State(endpoint): State<Endpoint>, headers: HeaderMap) -> Response {
    let authorized = endpoint.authorize(&Method::GET, &headers, Grant::SkillRead);
    authorized.await?;
    let items = endpoint.request(Request::List).await?;
    Ok(Json(json!({ "items": items })))
}

async fn preview(State(endpoint): State<Endpoint>, request: HttpRequest) -> Response {
    let (_, connection) = endpoint.read(request).await?;
    let found = connection.discover(&endpoint).await?;
    Ok(Json(json!(found.preview)))
}

async fn add(State(endpoint): State<Endpoint>, request: HttpRequest) -> Response {
    let (caller, connection) = endpoint.read(request).await?;
    let Some(reviewed) = connection.reviewed else {
        return Err(invalid("reviewed", "specify the `digest` of a preview").into());
    };
    let found = connection.discover(&endpoint).await?;
    if found.preview.digest != reviewed {
        let message = "the server's tools have changed since the preview: review them again";
        return Err(invalid("reviewed", message).into());
    }
    let added = endpoint.request(|reply| Request::Add(Box::new(found), caller, reply));
    Ok(Json(json!({ "position": added.await?? })))
}

async fn remove(
    State(endpoint): State<Endpoint>,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Response {
    let caller = endpoint.authorize(&Method::DELETE, &headers, Grant::SkillInstall);
    let caller = caller.await?;
    let name: SkillKey = name.parse().map_err(|error| invalid("name", error))?;
    let removed = endpoint.request(|reply| Request::Remove(name, caller, reply));
    Ok(Json(json!({ "position": removed.await?? })))
}
