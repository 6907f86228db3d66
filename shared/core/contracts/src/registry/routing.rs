//! The rule for routing requests to services. It is all that a reverse proxy needs to serve intake and the
//! projector at one address.

use super::{Kind, OperationName, RESOURCES, Resource};
use crate::subject::ROOT;

/// The paths of the published API descriptions, which are outside [`PREFIX`].
pub const API_DOCUMENT_PATHS: [&str; 2] = ["/openapi.json", "/asyncapi.json"];

/// The prefix of every operation and resource.
pub const PREFIX: &str = "/v1/";

/// The pages of the web console. The projector serves the same document for each, and its script renders the page
/// for the path.
pub const PAGES: [&str; 19] = [
    "/",
    "/setup",
    "/agents",
    crate::connection::PAGE,
    "/overview",
    "/admin",
    "/executions",
    "/executions/{executionId}",
    "/approvals",
    "/skills",
    "/policies",
    "/incidents",
    "/schedules",
    "/schedules/new",
    "/tasks",
    "/log",
    "/health",
    "/sign-in",
    CONSENT_PAGE,
];

/// The page on which a user allows an MCP client. It is the authorization endpoint of the gateway.
pub const CONSENT_PAGE: &str = "/oauth/authorize";

/// The path of the web console's scripts, styles and images.
pub const ASSETS: &str = "/assets/{file}";

/// The path for browser sign-in and sign-out, also served by the projector.
pub const SESSION: &str = "/session";

/// The path that redirects a browser to an identity provider, and the callback path.
pub const SIGN_IN: &str = "/session/oidc";
pub const SIGN_IN_CALLBACK: &str = "/session/oidc/callback";

/// The gateway's path that issues one-time sign-in links.
pub const SIGN_IN_LINKS: &str = "/sign-in-links";

/// The gateway's paths with which the console connects remote tools.
pub const CONNECTIONS: &str = "/connections";
pub const CONNECTION_PREVIEWS: &str = "/connection-previews";

/// Returns whether the path is a page of the web console.
pub fn is_page(path: &str) -> bool {
    PAGES.iter().any(|page| matches_pattern(page, path))
}

/// Returns whether the path belongs to the web console, which is outside the API.
pub fn is_console_path(path: &str) -> bool {
    let paths = PAGES.iter();
    let paths = paths.chain([&ASSETS, &SESSION, &SIGN_IN, &SIGN_IN_CALLBACK]);
    paths
        .into_iter()
        .any(|wanted| matches_pattern(wanted, path))
}

/// Returns the kind of operation that a request belongs to, or `None` for a path outside the API. Queries go to the
/// projector regardless of method. Any other `POST` is a command and goes to intake.
pub fn request_kind(method: &str, path: &str) -> Option<Kind> {
    if API_DOCUMENT_PATHS.contains(&path) {
        return Some(Kind::Query);
    }
    let name = path.strip_prefix(PREFIX)?;
    match operation(name) {
        Some(operation) if operation.entry().kind == Kind::Query => Some(Kind::Query),
        Some(_) | None if method == "POST" => Some(Kind::Command),
        Some(_) | None => Some(Kind::Query),
    }
}

/// Returns the operation with this name, with or without the `controlPlane.` prefix.
pub fn operation(name: &str) -> Option<OperationName> {
    OperationName::parse(name).or_else(|| OperationName::parse(&format!("{ROOT}.{name}")))
}

/// Returns the resource that matches this path.
pub fn resource(path: &str) -> Option<&'static Resource> {
    RESOURCES
        .iter()
        .find(|resource| matches_pattern(resource.path, path))
}

/// Matches a path against a pattern in which a name in braces matches any segment.
fn matches_pattern(pattern: &str, path: &str) -> bool {
    let mut parts = path.split('/');
    let mut wanted = pattern.split('/');
    loop {
        match (wanted.next(), parts.next()) {
            (None, None) => return true,
            (Some(wanted), Some(part)) if wanted == part || wanted.starts_with('{') => {}
            (_, _) => return false,
        }
    }
}

impl Resource {
    /// Returns the HTTP method of the resource.
    pub fn method(&self) -> &'static str {
        match self.operation.entry().kind {
            Kind::Command => "POST",
            Kind::Query => "GET",
        }
    }
}
