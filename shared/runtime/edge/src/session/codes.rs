//! Single-use sign-in codes. A code substitutes for a token for a few minutes and can be passed to a browser in a
//! link. Codes are stored in memory, so only the process that created a code can redeem it.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use auth::secret::Secret;
use axum::{
    body::Body,
    extract::Request,
    http::{HeaderValue, header::CONTENT_LENGTH},
};
use contracts::{
    canonical::Digest,
    problem::{Code, Problem},
};
use serde_json::Value;
use subtle::ConstantTimeEq as _;
use tokio::time::Instant;

use crate::http::{HttpRejection, body};

/// How long a sign-in link remains valid after it is printed.
const CODE_TTL: Duration = Duration::from_mins(10);

/// Beyond this number, a new code replaces the oldest.
const CODES_MAX: usize = 64;

/// The codes that have been issued but not yet redeemed.
#[derive(Clone, Default)]
pub struct Codes(Arc<Mutex<Vec<UnredeemedCode>>>);

/// An unredeemed code and its token.
pub struct UnredeemedCode {
    hash: Digest,
    token: Secret,
    expires_at: Instant,
}

impl Codes {
    /// Registers `code` as a substitute for `token`. The code must have at least 128 random bits.
    pub fn add(&self, code: &str, token: &str) {
        self.insert(UnredeemedCode {
            hash: Digest::of(code.as_bytes()),
            token: Secret::new(token),
            expires_at: Instant::now() + CODE_TTL,
        });
    }

    /// Adds a code, or restores one after a failed sign-in.
    pub fn insert(&self, code: UnredeemedCode) {
        let mut codes = self.lock();
        if codes.len() >= CODES_MAX {
            codes.remove(0);
        }
        codes.push(code);
    }

    /// Replaces the code in a sign-in request with its token. Also returns the consumed code, if there was one.
    pub async fn redeem(
        &self,
        request: Request,
    ) -> Result<(Request, Option<UnredeemedCode>), HttpRejection> {
        let (mut parts, body) = request.into_parts();
        let mut input = body::read_unauthenticated(&parts.headers, body).await?;
        let mut redeemed = None;
        if input.len() == 1
            && let Some(Value::String(code)) = input.get("code")
        {
            let code = self.take(code).ok_or_else(|| {
                let minutes = CODE_TTL.as_secs() / 60;
                let detail = format!(
                    "the link has already been used or is more than {minutes} minutes old: sign in with a \
                     token, or get a new link with `controlplane open`"
                );
                Problem::new(Code::Unauthenticated, detail)
            })?;
            input.clear();
            input.insert("token".to_owned(), code.token.reveal().into());
            redeemed = Some(code);
        }
        let body = Value::Object(input).to_string();
        let length = HeaderValue::from(body.len());
        parts.headers.insert(CONTENT_LENGTH, length);
        Ok((Request::from_parts(parts, Body::from(body)), redeemed))
    }

    /// Removes and returns the matching code. Compares against every code even after a match, to avoid a timing
    /// leak.
    fn take(&self, code: &str) -> Option<UnredeemedCode> {
        let hash = Digest::of(code.as_bytes());
        let now = Instant::now();
        let mut codes = self.lock();
        codes.retain(|code| now < code.expires_at);
        let is_match = |code: &UnredeemedCode| bool::from(code.hash.bytes().ct_eq(hash.bytes()));
        let found = codes.iter().map(is_match).collect::<Vec<_>>();
        let at = found.into_iter().position(|is_match| is_match)?;
        Some(codes.remove(at))
    }

    fn lock(&self) -> MutexGuard<'_, Vec<UnredeemedCode>> {
        // Ignore lock poisoning, because a panic cannot leave the list partially updated.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
