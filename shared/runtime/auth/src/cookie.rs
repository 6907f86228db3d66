//! Browser cookies. Scripts cannot read them, and the session cookie is never sent with cross-site requests.
//!
//! [`SESSION`] contains the browser's latest session. To be signed in to several workspaces, a browser also has one
//! [`workspace_session`] cookie for each, and selects one per request with [`WORKSPACE_HEADER`].

pub mod binding;

use std::{borrow::Cow, collections::BTreeSet};

use axum::http::{HeaderMap, HeaderName, HeaderValue, header::COOKIE};
use contracts::ids::WorkspaceId;
use cookie::{Cookie, CookieBuilder, SameSite, time::Duration};

/// The maximum cookie size that browsers store, including the name (RFC 6265, section 6.1).
const BYTES_MAX: usize = 4096;

/// The request header that selects the session of one workspace.
pub const WORKSPACE_HEADER: HeaderName = HeaderName::from_static("x-control-plane-workspace");

/// A cookie definition, with one name for HTTPS and one for HTTP.
pub struct CookieDefinition {
    /// The name used over HTTPS. Browsers accept a cookie with the `__Host-` prefix only from the exact host, so
    /// other hosts in the domain cannot sign a user in.
    https_name: Cow<'static, str>,
    http_name: Cow<'static, str>,
    same_site: SameSite,
    /// `None` if the cookie lasts until the browser closes.
    max_age: Option<Duration>,
}

/// The session cookie.
pub const SESSION: CookieDefinition = CookieDefinition {
    https_name: Cow::Borrowed("__Host-control-plane"),
    http_name: Cow::Borrowed("control-plane"),
    same_site: SameSite::Strict,
    max_age: None,
};

/// The state of a provider sign-in in progress. The browser must send this cookie when the provider redirects back.
pub const SIGN_IN: CookieDefinition = CookieDefinition {
    https_name: Cow::Borrowed("__Host-control-plane-sign-in"),
    http_name: Cow::Borrowed("control-plane-sign-in"),
    same_site: SameSite::Lax,
    max_age: Some(Duration::minutes(10)),
};

/// The cookie that contains the reason why the last sign-in failed. Unlike a query parameter, it cannot be set by a
/// link, so it is safe to display on the sign-in page.
pub const SIGN_IN_FAILURE: CookieDefinition = CookieDefinition {
    https_name: Cow::Borrowed("__Host-control-plane-sign-in-failure"),
    http_name: Cow::Borrowed("control-plane-sign-in-failure"),
    same_site: SameSite::Lax,
    max_age: Some(Duration::minutes(1)),
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the session exceeds the browser cookie limit of about {BYTES_MAX} bytes: set \
     `CONTROL_PLANE_SESSION_KEY_FILE`, or request a token with fewer claims"
)]
pub struct CookieTooLong;

impl CookieDefinition {
    /// Builds the `Set-Cookie` header value.
    pub fn header(&self, value: &str, is_encrypted: bool) -> Result<HeaderValue, CookieTooLong> {
        let name = if is_encrypted {
            &self.https_name
        } else {
            &self.http_name
        };
        let mut cookie = self.builder(name, value, is_encrypted).build();
        cookie.set_max_age(self.max_age);
        if cookie.encoded().stripped().to_string().len() > BYTES_MAX {
            return Err(CookieTooLong);
        }
        let mut header =
            HeaderValue::try_from(cookie.encoded().to_string()).map_err(|_| CookieTooLong)?;
        header.set_sensitive(true);
        Ok(header)
    }

    /// Builds the `Set-Cookie` header values that delete the cookie under either name.
    pub fn removal_headers(&self, is_encrypted: bool) -> impl Iterator<Item = HeaderValue> + use<> {
        let names = [
            Some(&self.http_name),
            is_encrypted.then_some(&self.https_name),
        ];
        let removals = names.into_iter().flatten().filter_map(|name| {
            let removal = self.builder(name, "", is_encrypted).removal().build();
            HeaderValue::try_from(removal.to_string()).ok()
        });
        removals.collect::<Vec<_>>().into_iter()
    }

    /// Returns the cookie value from the request.
    pub fn value(&self, headers: &HeaderMap) -> Option<String> {
        let found = |name: &str| {
            request_cookies(headers)
                .find(|cookie| cookie.name() == name)
                .map(|cookie| cookie.value().to_owned())
        };
        found(&self.https_name).or_else(|| found(&self.http_name))
    }

    fn builder<'a>(&self, name: &'a str, value: &'a str, is_encrypted: bool) -> CookieBuilder<'a> {
        Cookie::build((name, value))
            .http_only(true)
            .same_site(self.same_site)
            .path("/")
            .secure(is_encrypted)
    }
}

/// Builds the `Set-Cookie` header value for a session.
pub fn session_header(session: &str, is_encrypted: bool) -> Result<HeaderValue, CookieTooLong> {
    SESSION.header(session, is_encrypted)
}

/// Returns the value of the selected session cookie: a token or an encrypted session. A request that selects a
/// workspace never falls back to another session, so it cannot act in a workspace other than the one displayed.
pub fn token(headers: &HeaderMap) -> Option<String> {
    let cookie = match headers.get(WORKSPACE_HEADER) {
        Some(selected) => workspace_session(&selected.to_str().ok()?.parse().ok()?),
        None => SESSION,
    };
    binding::open(cookie.value(headers)?, headers)
}

/// Returns whether the request has any session cookie.
pub fn has_session(headers: &HeaderMap) -> bool {
    SESSION.value(headers).is_some() || !workspaces(headers).is_empty()
}

/// Returns the session cookie of one workspace.
pub fn workspace_session(workspace: &WorkspaceId) -> CookieDefinition {
    CookieDefinition {
        https_name: format!("{}.{workspace}", SESSION.https_name).into(),
        http_name: format!("{}.{workspace}", SESSION.http_name).into(),
        same_site: SESSION.same_site,
        max_age: SESSION.max_age,
    }
}

/// Returns the workspaces for which the request has a session cookie, valid or not. Browsers send the oldest first.
pub fn workspaces(headers: &HeaderMap) -> Vec<WorkspaceId> {
    let mut seen = BTreeSet::new();
    let workspaces = request_cookies(headers).filter_map(|cookie| {
        let (name, workspace) = cookie.name().split_once('.')?;
        let is_session = name == SESSION.https_name || name == SESSION.http_name;
        if !is_session {
            return None;
        }
        workspace.parse::<WorkspaceId>().ok()
    });
    workspaces.filter(|it| seen.insert(it.clone())).collect()
}

fn request_cookies(headers: &HeaderMap) -> impl Iterator<Item = Cookie<'_>> {
    let sent = headers.get_all(COOKIE).iter();
    let sent = sent.filter_map(|value| value.to_str().ok());
    sent.flat_map(Cookie::split_parse_encoded)
        .filter_map(Result::ok)
}
