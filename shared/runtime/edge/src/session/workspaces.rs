//! The sessions of a browser that is signed in to several workspaces.
//!
//! Every sign-in sets the same cookie. The console then lists the sessions, which copies that cookie to the cookie
//! of its workspace, so that it survives the next sign-in. Listing also [binds](cookie::binding) the sessions that a
//! provider's redirect or an earlier release created.

use auth::cookie;
use axum::http::{HeaderMap, HeaderValue, header::AUTHORIZATION, request::Parts};
use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{ids::WorkspaceId, problem::Problem};

use super::Sessions;
use crate::http::{HttpRejection, admission::Caller};

/// The maximum number of workspaces per browser. Every request carries all of their cookies.
const WORKSPACES_MAX: usize = 10;

/// The workspaces that a browser is signed in to.
pub struct SignedIn {
    /// Sorted by name. Their sessions may have expired.
    pub workspaces: Vec<WorkspaceId>,
    /// The workspace of the latest sign-in, if that session is valid.
    pub latest: Option<WorkspaceId>,
    /// The `Set-Cookie` values to send with the response.
    pub cookies: Vec<HeaderValue>,
}

/// Lists the browser's workspaces, after storing its latest session under that session's workspace.
pub async fn list(sessions: &Sessions, mut parts: Parts) -> Result<SignedIn, HttpRejection> {
    parts.headers.remove(AUTHORIZATION);
    parts.headers.remove(cookie::WORKSPACE_HEADER);
    let headers = &parts.headers;
    let is_encrypted = sessions.encryption.is_encrypted(headers);
    let mut workspaces = cookie::workspaces(headers);
    let mut latest = None;
    let mut cookies = Vec::new();
    let mut session = cookie::SESSION.value(headers);
    if let Some(bound) = session.as_ref().and_then(|it| sessions.bind(it, headers)) {
        cookies.push(set_cookie(&cookie::SESSION, &bound, is_encrypted)?);
        session = Some(bound);
    }
    if session.is_some()
        && let Some(workspace) = authenticate(sessions, &parts).await?
    {
        workspaces.retain(|it| *it != workspace);
        workspaces.push(workspace.clone());
        latest = Some(workspace);
    }
    let excess = workspaces.len().saturating_sub(WORKSPACES_MAX);
    for oldest in workspaces.drain(..excess).take(WORKSPACES_MAX) {
        cookies.extend(cookie::workspace_session(&oldest).removal_headers(is_encrypted));
    }
    for workspace in &workspaces {
        let own = cookie::workspace_session(workspace);
        let stored = own.value(headers);
        let replacement = if latest.as_ref() == Some(workspace) {
            session.clone()
        } else {
            stored.as_ref().and_then(|it| sessions.bind(it, headers))
        };
        if let Some(value) = &replacement
            && replacement != stored
        {
            cookies.push(set_cookie(&own, value, is_encrypted)?);
        }
    }
    workspaces.sort();
    Ok(SignedIn {
        workspaces,
        latest,
        cookies,
    })
}

fn set_cookie(
    cookie: &cookie::CookieDefinition,
    value: &str,
    is_encrypted: bool,
) -> Result<HeaderValue, Problem> {
    cookie
        .header(value, is_encrypted)
        .map_err(|error| one_finding("", INVALID_VALUE, error.to_string()))
}

/// Returns the workspace of the request's session, or `None` if the session is no longer valid.
async fn authenticate(
    sessions: &Sessions,
    parts: &Parts,
) -> Result<Option<WorkspaceId>, HttpRejection> {
    match sessions.authenticator.admit(&Caller::of(parts)).await {
        Ok(admitted) => Ok(Some(admitted.principal.workspace.clone())),
        Err(rejection) if rejection.problem().status == 401 => Ok(None),
        Err(rejection) => Err(rejection),
    }
}

/// Returns the `Set-Cookie` values that sign a browser out of the workspace in `query`, or else out of all.
pub fn removals(
    headers: &HeaderMap,
    query: Option<&str>,
    is_encrypted: bool,
) -> Result<Vec<HeaderValue>, Problem> {
    let mut parameters = form_urlencoded::parse(query.unwrap_or_default().as_bytes());
    let workspaces = match parameters.find(|(name, _)| name == "workspace") {
        Some((_, text)) => {
            let parsed = text.parse::<WorkspaceId>();
            vec![
                parsed
                    .map_err(|error| one_finding("/workspace", INVALID_VALUE, error.to_string()))?,
            ]
        }
        None => cookie::workspaces(headers),
    };
    // Always remove the latest session, because listing the sessions would restore a workspace's cookie from it.
    let definitions = workspaces.iter().map(cookie::workspace_session);
    let definitions = [cookie::SESSION].into_iter().chain(definitions);
    Ok(definitions
        .flat_map(|it| it.removal_headers(is_encrypted))
        .collect())
}
