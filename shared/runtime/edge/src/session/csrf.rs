//! Cross-site request forgery (CSRF) protection. A browser attaches the session cookie regardless of which page
//! initiated the request, so a state-changing request must prove that it came from the console. Tokens in a header
//! need no such proof, because browsers never add them automatically.

use auth::cookie;
use axum::http::{
    HeaderMap, Method, Uri,
    header::{AUTHORIZATION, HOST, ORIGIN},
    uri::Authority,
};
use contracts::problem::{Code, Problem};

use crate::http::single_header;

/// The header required on state-changing requests. A cross-origin page cannot send it unless this service allows
/// it.
pub const CONSOLE_HEADER: &str = "x-control-plane-console";

/// The header in which the browser reports whether the request is same-origin.
const FETCH_SITE_HEADER: &str = "sec-fetch-site";

/// Rejects a state-changing request that is authenticated only by a session cookie and may come from another site.
pub fn check(method: &Method, headers: &HeaderMap) -> Result<(), Problem> {
    if method.is_safe() || headers.contains_key(AUTHORIZATION) || !cookie::has_session(headers) {
        return Ok(());
    }
    if single_header(headers, CONSOLE_HEADER).is_none_or(|value| value != "1") {
        return Err(csrf_problem(
            "a session cookie alone cannot authorize changes: also send `X-Control-Plane-Console: 1`, or \
             use `Authorization: Bearer <token>`",
        ));
    }
    reject_cross_origin(headers)
}

/// Rejects a request whose headers show that it is cross-origin.
pub fn reject_cross_origin(headers: &HeaderMap) -> Result<(), Problem> {
    // Prefer `Sec-Fetch-Site`, which the browser computes. Comparing `Origin` with `Host` is less reliable,
    // because a proxy may rewrite `Host`.
    let is_same_origin = match headers.get(FETCH_SITE_HEADER) {
        Some(site) => site == "same-origin",
        None => !headers.contains_key(ORIGIN) || origin_matches_host(headers).unwrap_or(false),
    };
    if is_same_origin {
        return Ok(());
    }
    Err(csrf_problem(
        "cross-origin request rejected: open the console at its own URL. If you already did, configure the \
         proxy to forward the `Host` header",
    ))
}

/// Returns whether `Origin` matches the host that the request was sent to.
fn origin_matches_host(headers: &HeaderMap) -> Option<bool> {
    let origin: Uri = single_header(headers, ORIGIN.as_str())?
        .to_str()
        .ok()?
        .parse()
        .ok()?;
    let host: Authority = single_header(headers, HOST.as_str())?
        .to_str()
        .ok()?
        .parse()
        .ok()?;
    let default_port = if origin.scheme_str()? == "https" {
        443
    } else {
        80
    };
    let port = |authority: &Authority| authority.port_u16().unwrap_or(default_port);
    let origin_authority = origin.authority()?;
    Some(
        origin_authority.host().eq_ignore_ascii_case(host.host())
            && port(origin_authority) == port(&host),
    )
}

fn csrf_problem(detail: &str) -> Problem {
    Problem::new(Code::ForgedRequest, detail)
}
