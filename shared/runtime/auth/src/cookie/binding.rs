//! Binds a session to the console's origin.
//!
//! Cookies ignore ports, so every server on the console's host receives them, including the callback of an MCP client on
//! `127.0.0.1`. Web storage does distinguish ports. The console keeps a random key there, and sends it in [`KEY_HEADER`].
//! A bound cookie is encrypted with that key, so neither of the two is a credential without the other.

use axum::http::{HeaderMap, HeaderName};

use crate::{
    seal::{Purpose, Seal},
    secret::Secret,
};

/// The request header that contains the browser's key.
pub const KEY_HEADER: HeaderName = HeaderName::from_static("x-control-plane-cookie-key");

const PREFIX: &str = "bound:";

/// Only the end of a long session is encrypted, so that it still fits in a cookie. That part contains its signature.
const ENCRYPTED_BYTES: usize = 96;

/// Returns the cookie value that binds a session to the request's key, or `None` if the request has no key or the
/// session is already bound.
pub fn bind(session: &str, headers: &HeaderMap, random: [u8; 32]) -> Option<String> {
    if session.starts_with(PREFIX) {
        return None;
    }
    let boundary = session.floor_char_boundary(session.len().saturating_sub(ENCRYPTED_BYTES));
    let (start, end) = session.split_at(boundary);
    let sealed = key(headers)?.seal(Purpose::CookieBinding, &end, random)?;
    Some(format!("{PREFIX}{sealed}.{start}"))
}

/// Returns the session in a cookie value, or `None` if it is bound to a key that the request does not have.
pub(super) fn open(value: String, headers: &HeaderMap) -> Option<String> {
    let Some(bound) = value.strip_prefix(PREFIX) else {
        return Some(value);
    };
    let (sealed, start) = bound.split_once('.')?;
    let end: String = key(headers)?.open(Purpose::CookieBinding, sealed)?;
    Some(format!("{start}{end}"))
}

fn key(headers: &HeaderMap) -> Option<Seal> {
    let text = headers.get(KEY_HEADER)?.to_str().ok()?;
    Seal::parse(&Secret::new(text)).ok()
}
