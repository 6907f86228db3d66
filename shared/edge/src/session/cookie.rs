//! The cookies of a browser. No script can read them, and no other site can cause that of a session to be sent.

use axum::http::{HeaderMap, HeaderValue, header::COOKIE};
use cookie::{Cookie, CookieBuilder, SameSite, time::Duration};

/// The longest cookie that browsers keep, with its name (RFC 6265, section 6.1).
const BYTES_MAX: usize = 4096;

/// A cookie under its two names.
pub struct Named {
    /// The name where connections are encrypted. Browsers take a cookie with this beginning only from
    /// the host itself, so no other host of the domain can sign somebody in.
    encrypted: &'static str,
    plain: &'static str,
    same_site: SameSite,
    /// `None` if the cookie lasts as long as the browser.
    max_age: Option<Duration>,
}

/// The session of a browser.
pub const SESSION: Named = Named {
    encrypted: "__Host-control-plane",
    plain: "control-plane",
    same_site: SameSite::Strict,
    max_age: None,
};

/// The sign-in at a provider that a browser has begun. The cookie has to come back with a redirect from there.
pub const SIGN_IN: Named = Named {
    encrypted: "__Host-control-plane-sign-in",
    plain: "control-plane-sign-in",
    same_site: SameSite::Lax,
    max_age: Some(Duration::minutes(10)),
};

/// The reason why the last sign-in failed. Unlike a query parameter, a link cannot set it, so the sign-in page
/// can show it.
pub const SIGN_IN_FAILURE: Named = Named {
    encrypted: "__Host-control-plane-sign-in-failure",
    plain: "control-plane-sign-in-failure",
    same_site: SameSite::Lax,
    max_age: Some(Duration::minutes(1)),
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "a browser keeps no more than some {BYTES_MAX} bytes: set `CONTROL_PLANE_SESSION_KEY_FILE`, or ask for a \
     token with fewer claims"
)]
pub struct TooLong;

impl Named {
    /// The header that gives the browser the cookie.
    pub fn header(&self, value: &str, is_encrypted: bool) -> Result<HeaderValue, TooLong> {
        let name = if is_encrypted {
            self.encrypted
        } else {
            self.plain
        };
        let mut cookie = self.guarded(name, value, is_encrypted).build();
        cookie.set_max_age(self.max_age);
        if cookie.encoded().stripped().to_string().len() > BYTES_MAX {
            return Err(TooLong);
        }
        let mut header =
            HeaderValue::try_from(cookie.encoded().to_string()).map_err(|_| TooLong)?;
        header.set_sensitive(true);
        Ok(header)
    }

    /// The headers that remove the cookie, under whichever name the browser has it.
    pub fn removals(&self, is_encrypted: bool) -> impl Iterator<Item = HeaderValue> + use<> {
        let names = [Some(self.plain), is_encrypted.then_some(self.encrypted)];
        let removals = names.into_iter().flatten().filter_map(|name| {
            let removal = self.guarded(name, "", is_encrypted).removal().build();
            HeaderValue::try_from(removal.to_string()).ok()
        });
        removals.collect::<Vec<_>>().into_iter()
    }

    /// The value that the browser has sent.
    pub fn value(&self, headers: &HeaderMap) -> Option<String> {
        let found = |name: &str| {
            let sent = headers.get_all(COOKIE).iter();
            let sent = sent.filter_map(|value| value.to_str().ok());
            sent.flat_map(Cookie::split_parse_encoded)
                .filter_map(Result::ok)
                .find(|cookie| cookie.name() == name)
                .map(|cookie| cookie.value().to_owned())
        };
        found(self.encrypted).or_else(|| found(self.plain))
    }

    fn guarded<'a>(&self, name: &'a str, value: &'a str, is_encrypted: bool) -> CookieBuilder<'a> {
        Cookie::build((name, value))
            .http_only(true)
            .same_site(self.same_site)
            .path("/")
            .secure(is_encrypted)
    }
}

/// The header that gives the browser a session.
pub fn of(session: &str, is_encrypted: bool) -> Result<HeaderValue, TooLong> {
    SESSION.header(session, is_encrypted)
}

/// The token of the session that a request belongs to, or the sealed session itself.
pub fn token(headers: &HeaderMap) -> Option<String> {
    SESSION.value(headers)
}
