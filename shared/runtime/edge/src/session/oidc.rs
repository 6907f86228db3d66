//! Sign-in through an identity provider. The browser is redirected to the provider and returns with an
//! authorization code. See [`crate::identity::sign_in`] for the code exchange.
//!
//! Between the redirect and the callback, an encrypted cookie stores the secrets that bind the sign-in to this
//! browser. Any projector can therefore complete a sign-in that another one started, and other sites cannot sign a
//! user in.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use auth::{
    cookie,
    identity::{
        Providers,
        sign_in::{PendingSignIn, SignInError, provider_error},
    },
    principals::Principals,
    seal::{Purpose, Seal},
};
use axum::{
    extract::{Query, State},
    http::{
        HeaderMap, HeaderValue, StatusCode,
        header::{CACHE_CONTROL, HOST, LOCATION, REFERRER_POLICY, SET_COOKIE},
        uri::{Authority, PathAndQuery},
    },
    response::{IntoResponse as _, Response},
};
use contracts::{
    canonical::Digest,
    operations::access::{Access, AccessKind},
    problem::{Code, Problem},
    registry::routing::{SIGN_IN_CALLBACK, is_page},
};
use journal::format_error_chain;
use subtle::ConstantTimeEq as _;

use super::Sessions;
use crate::{
    access,
    http::{HttpRejection, single_header},
};

/// How long a user has to complete sign-in at the provider.
const SIGN_IN_TIMEOUT: Duration = Duration::from_mins(10);

/// The maximum length of the URL to return to after sign-in.
const NEXT_BYTES_MAX: usize = 1024;

type QueryParameters =
    Result<Query<BTreeMap<String, String>>, axum::extract::rejection::QueryRejection>;

/// Why a sign-in failed, as reported to the sign-in page.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FailureReason {
    /// The callback does not match a sign-in in progress in this browser.
    Stale,
    /// The user or the provider declined the request.
    Declined,
    /// The provider is unreachable or rejected the console's OAuth client.
    Unavailable,
    /// The provider authenticated the user, but the configured rules deny access.
    AccessDenied,
}

impl FailureReason {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Stale => "stale",
            Self::Declined => "declined",
            Self::Unavailable => "unavailable",
            Self::AccessDenied => "refused",
        }
    }

    /// Returns the reason for the access log. It omits the provider's own message, which is untrusted text.
    const fn description(self) -> &'static str {
        match self {
            Self::Stale => "the callback does not match a sign-in in progress",
            Self::Declined => "the user or the identity provider declined the sign-in",
            Self::Unavailable => "the identity provider is unavailable or rejected the client",
            Self::AccessDenied => "the identity provider's user is not allowed to sign in",
        }
    }

    fn of(error: &SignInError) -> Self {
        match error {
            SignInError::Invalid { .. } => Self::AccessDenied,
            SignInError::UnknownProvider => Self::Stale,
            SignInError::Unreachable(_)
            | SignInError::Rejected { .. }
            | SignInError::InvalidUrl
            | SignInError::NoToken(_)
            | SignInError::Secret(_) => Self::Unavailable,
        }
    }
}

/// A failed sign-in, with the details that the user may see.
struct Failure {
    reason: FailureReason,
    details: Option<String>,
}

impl From<FailureReason> for Failure {
    fn from(failure_reason: FailureReason) -> Self {
        Self {
            reason: failure_reason,
            details: None,
        }
    }
}

impl From<SignInError> for Failure {
    fn from(error: SignInError) -> Self {
        let details = match &error {
            SignInError::Rejected { reason, .. } => Some(reason.clone()),
            SignInError::Invalid { reason, .. } => Some(reason.to_string()),
            // These errors reveal details of the operator's network and files, so they are only logged.
            SignInError::UnknownProvider
            | SignInError::Unreachable(_)
            | SignInError::InvalidUrl
            | SignInError::NoToken(_)
            | SignInError::Secret(_) => None,
        };
        Self {
            reason: FailureReason::of(&error),
            details,
        }
    }
}

/// Returns the names of the providers that support sign-in.
pub fn sign_in_providers(principals: &Principals) -> Vec<String> {
    providers_and_seal(principals)
        .map_or(Vec::new(), |(providers, _)| providers.sign_in_providers())
}

fn providers_and_seal(principals: &Principals) -> Option<(&Providers, &Seal)> {
    Some((principals.providers()?, principals.seal()?))
}

/// Redirects the browser to the provider.
pub async fn start(
    State(sessions): State<Arc<Sessions>>,
    headers: HeaderMap,
    query: QueryParameters,
) -> Result<Response, HttpRejection> {
    let query = query.map(|Query(query)| query).unwrap_or_default();
    let principals = sessions.authenticator.principals();
    let names = sign_in_providers(principals);
    let name = match query.get("provider") {
        Some(name) => names.iter().find(|known| *known == name),
        None => names.first(),
    };
    let Some((name, (providers, seal))) = name.zip(providers_and_seal(principals)) else {
        let advice = "sign-in is not configured for this provider: see `signIn` in the identity providers file";
        return Err(Problem::new(Code::NotFound, advice).into());
    };
    let is_encrypted = sessions.encryption.is_encrypted(&headers);
    let random = || Digest::from_bytes(sessions.authenticator.random_bytes()).to_string();
    let pending = PendingSignIn {
        provider: name.clone(),
        state: random(),
        nonce: random(),
        verifier: random(),
        redirect_uri: build_redirect_uri(&headers, is_encrypted)?,
        next: safe_return_path(query.get("next").map_or("/", String::as_str)),
        until: sessions.authenticator.unix_seconds() + SIGN_IN_TIMEOUT.as_secs(),
    };
    let to = match providers.authorization_url(&pending).await {
        Ok(url) => url.to_string(),
        Err(error) => {
            tracing::error!(
                provider = name,
                "sign-in is unavailable: {}",
                format_error_chain(&error)
            );
            return Ok(redirect(
                &report_failure(FailureReason::of(&error), &pending.next),
                [],
            ));
        }
    };
    let sealed = seal.seal(
        Purpose::SignIn,
        &pending,
        sessions.authenticator.random_bytes(),
    );
    let cookie = sealed.and_then(|text| cookie::SIGN_IN.header(&text, is_encrypted).ok());
    let cookie = cookie.ok_or_else(|| Problem::of(Code::Internal))?;
    let has_failed = cookie::SIGN_IN_FAILURE.value(&headers).is_some();
    let mut cookies = vec![cookie];
    if has_failed {
        cookies.extend(cookie::SIGN_IN_FAILURE.removal_headers(is_encrypted));
    }
    Ok(redirect(&to, cookies))
}

/// Handles the provider's callback and creates a session.
pub async fn finish(
    State(sessions): State<Arc<Sessions>>,
    headers: HeaderMap,
    query: QueryParameters,
) -> Response {
    let query = query.map(|Query(query)| query).unwrap_or_default();
    let is_encrypted = sessions.encryption.is_encrypted(&headers);
    let removals = cookie::SIGN_IN.removal_headers(is_encrypted);
    let principals = sessions.authenticator.principals();
    let pending = providers_and_seal(principals).and_then(|(_, seal)| {
        let pending: PendingSignIn =
            seal.open(Purpose::SignIn, &cookie::SIGN_IN.value(&headers)?)?;
        let state = query.get("state")?;
        let is_valid = bool::from(state.as_bytes().ct_eq(pending.state.as_bytes()));
        (is_valid && sessions.authenticator.unix_seconds() < pending.until).then_some(pending)
    });
    let Some(pending) = pending else {
        return redirect(&report_failure(FailureReason::Stale, "/"), []);
    };
    let session = match create_session(&sessions, &pending, &query).await {
        Ok(session) => session,
        Err(Failure {
            reason: failure_reason,
            details,
        }) => {
            let details =
                details.and_then(|it| cookie::SIGN_IN_FAILURE.header(&it, is_encrypted).ok());
            return redirect(
                &report_failure(failure_reason, &pending.next),
                removals.chain(details),
            );
        }
    };
    match cookie::SESSION.header(&session, is_encrypted) {
        Ok(cookie) => redirect(&pending.next, [cookie].into_iter().chain(removals)),
        Err(error) => {
            tracing::error!("sign-in is unavailable: {error}");
            redirect(
                &report_failure(FailureReason::AccessDenied, &pending.next),
                removals,
            )
        }
    }
}

async fn create_session(
    sessions: &Sessions,
    pending: &PendingSignIn,
    query: &BTreeMap<String, String>,
) -> Result<String, Failure> {
    let provider = &pending.provider;
    let Some(code) = query.get("code") else {
        let parameter = |name| query.get(name).map(String::as_str);
        let reason = provider_error(parameter("error"), parameter("error_description"));
        tracing::warn!(provider, reason, "the identity provider rejected a sign-in");
        return Err(Failure {
            reason: FailureReason::Declined,
            details: Some(reason),
        });
    };
    let principals = sessions.authenticator.principals();
    let (providers, seal) = providers_and_seal(principals).ok_or(FailureReason::Stale)?;
    let exchanged = providers
        .complete_sign_in(pending, code, sessions.authenticator.now())
        .await;
    let session = exchanged.map_err(|error| {
        tracing::warn!(provider, "sign-in failed: {}", format_error_chain(&error));
        Failure::from(error)
    })?;
    // Do not create a session that the next request would reject.
    let admitted = principals.resume(&session, sessions.authenticator.now());
    admitted.await.map_err(|_| FailureReason::AccessDenied)?;
    let random = sessions.authenticator.random_bytes();
    seal.seal(Purpose::Session, &session, random)
        .ok_or_else(|| FailureReason::Unavailable.into())
}

/// Returns this console's redirect URI.
fn build_redirect_uri(headers: &HeaderMap, is_encrypted: bool) -> Result<String, Problem> {
    let host = single_header(headers, HOST.as_str()).and_then(|host| host.to_str().ok());
    let host = host.and_then(|host| host.parse::<Authority>().ok());
    let host = host.filter(|host| !host.as_str().contains('@'));
    let host = host.ok_or_else(|| {
        let advice = "the request has no valid `Host` header: configure the proxy to forward it";
        Problem::new(Code::InvalidInput, advice)
    })?;
    let scheme = if is_encrypted { "https" } else { "http" };
    Ok(format!("{scheme}://{host}{SIGN_IN_CALLBACK}"))
}

/// Returns `next` if it is a page of this console, and otherwise the home page.
fn safe_return_path(next: &str) -> String {
    let is_valid = next.len() <= NEXT_BYTES_MAX
        && next.starts_with('/')
        && next
            .parse::<PathAndQuery>()
            .is_ok_and(|it| it.as_str() == next && is_page(it.path()));
    if is_valid { next } else { "/" }.to_owned()
}

/// Notes a failed sign-in for the access log, and returns the URL of the page that reports it.
fn report_failure(failure_reason: FailureReason, next: &str) -> String {
    access::note(Access {
        reason: Some(failure_reason.description().to_owned()),
        ..Access::of(AccessKind::SignInFailed)
    });
    let next: String = form_urlencoded::byte_serialize(next.as_bytes()).collect();
    format!("/sign-in?trouble={}&next={next}", failure_reason.as_str())
}

fn redirect(to: &str, cookies: impl IntoIterator<Item = HeaderValue>) -> Response {
    let Ok(location) = HeaderValue::try_from(to) else {
        return HttpRejection::from(Problem::of(Code::Internal)).into_response();
    };
    let mut response = StatusCode::SEE_OTHER.into_response();
    let headers = response.headers_mut();
    headers.insert(LOCATION, location);
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    for cookie in cookies {
        headers.append(SET_COOKIE, cookie);
    }
    response
}
