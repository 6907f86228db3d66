//! Extracts the token from a request's headers, and defines the reasons for rejecting it.

use std::{borrow::Cow, time::Duration};

use axum::http::{
    HeaderMap, HeaderName,
    header::{AUTHORIZATION, COOKIE},
};
use contracts::problem::{Code, Problem};

use crate::{cookie, identity::InvalidToken};

/// The minimum token length. Every text encoding of 32 bytes is longer than this.
const TOKEN_CHARS_MIN: usize = 32;

/// The headers that [`request_token`] reads.
pub const CREDENTIAL_HEADERS: [HeaderName; 4] = [
    AUTHORIZATION,
    COOKIE,
    cookie::WORKSPACE_HEADER,
    cookie::binding::KEY_HEADER,
];

/// Why authentication failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Unauthenticated {
    #[error("missing `Authorization` header: send `Authorization: Bearer <token>`")]
    Missing,
    #[error("malformed `Authorization` header: expected exactly one `Bearer <token>`")]
    Malformed,
    #[error("unknown token")]
    Unknown,
    #[error("the token has expired: request a new one")]
    Expired,
    #[error("the credential has been revoked: contact your administrator")]
    Revoked,
    #[error("the token's task is closed or has expired: the host must open a new task")]
    TaskEnded,
    #[error("the user's token has expired, or was replaced or revoked: sign in again")]
    SignInEnded,
    #[error(
        "this is an invitation: exchange it for a token with `controlplane login`, or on the console's sign-in page"
    )]
    Invitation,
    #[error("cannot check the token, because the event log is unavailable: retry later")]
    LogUnavailable,
    #[error("{0}")]
    Invalid(InvalidToken),
}

impl Unauthenticated {
    /// Returns `true` if the caller sent a token and it was rejected.
    pub fn is_token_rejected(self) -> bool {
        match self {
            Self::Missing | Self::Malformed | Self::LogUnavailable => false,
            Self::Unknown
            | Self::Expired
            | Self::Revoked
            | Self::TaskEnded
            | Self::SignInEnded
            | Self::Invitation
            | Self::Invalid(_) => true,
        }
    }

    /// Returns the retry delay if the token could not be verified because the provider's keys or the log are
    /// unavailable.
    pub fn retry_after(self) -> Option<Duration> {
        if self == Self::LogUnavailable {
            return Some(Duration::from_secs(1));
        }
        let Self::Invalid(InvalidToken::KeysUnavailable {
            retry_after_seconds,
        }) = self
        else {
            return None;
        };
        Some(Duration::from_secs(retry_after_seconds.into()))
    }
}

impl From<Unauthenticated> for Problem {
    fn from(error: Unauthenticated) -> Self {
        let code = match error.retry_after() {
            Some(_) if error == Unauthenticated::LogUnavailable => Code::LogUnavailable,
            Some(_) => Code::TokenUnverifiable,
            None => Code::Unauthenticated,
        };
        Self::new(code, error.to_string())
    }
}

/// Returns the token from the `Authorization` header, or else from the session cookie.
pub fn request_token(headers: &HeaderMap) -> Result<Cow<'_, str>, Unauthenticated> {
    if headers.contains_key(AUTHORIZATION) {
        return bearer(headers).map(Cow::Borrowed);
    }
    let token = cookie::token(headers).ok_or(Unauthenticated::Missing)?;
    if token.len() < TOKEN_CHARS_MIN {
        return Err(Unauthenticated::Unknown);
    }
    Ok(Cow::Owned(token))
}

/// Returns the bearer token from the `Authorization` header, without authenticating it.
pub fn bearer(headers: &HeaderMap) -> Result<&str, Unauthenticated> {
    let mut values = headers.get_all(AUTHORIZATION).iter();
    let value = values.next().ok_or(Unauthenticated::Missing)?;
    if values.next().is_some() {
        return Err(Unauthenticated::Malformed);
    }
    let text = value.to_str().map_err(|_| Unauthenticated::Malformed)?;
    match text.split_once(' ') {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => {
            let token = token.trim_start_matches(' ');
            if token.contains(' ') || token.is_empty() {
                Err(Unauthenticated::Malformed)
            } else if token.len() < TOKEN_CHARS_MIN {
                Err(Unauthenticated::Unknown)
            } else {
                Ok(token)
            }
        }
        Some(_) | None => Err(Unauthenticated::Malformed),
    }
}
