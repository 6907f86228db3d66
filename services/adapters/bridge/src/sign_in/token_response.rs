//! Interprets the responses of token endpoints. Many differ from RFC 6749, which the `oauth2` crate requires.

use futures::future::BoxFuture;
use oauth2::{AsyncHttpClient, HttpRequest, HttpResponse};
use outbound_auth::{Secrets, oauth::request::standardize};
use serde_json::Value;

use super::http::{Http, quote};
use crate::credentials_error::{Cause, CredentialsError};

/// Sends a token request, and returns either a standard response with a token or an error.
pub struct TokenTransport {
    pub http: Http,
    /// The secrets in the request, which an error description could repeat.
    pub secrets: Secrets,
}

impl<'c> AsyncHttpClient<'c> for TokenTransport {
    type Error = CredentialsError;
    type Future = BoxFuture<'c, Result<HttpResponse, CredentialsError>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        Box::pin(async move { normalize(&self.http.send(request).await?, &self.secrets) })
    }
}

fn normalize(response: &HttpResponse, secrets: &Secrets) -> Result<HttpResponse, CredentialsError> {
    let body: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    let text = |name: &str| body.get(name)?.as_str().filter(|it| !it.is_empty());
    if let Some(standard) = standardize(&body) {
        return Ok(standard);
    }
    let status = response.status();
    let cause = match text("error") {
        Some(
            "invalid_grant"
            | "invalid_token"
            | "invalid_refresh_token"
            | "bad_refresh_token"
            | "interaction_required",
        ) => Cause::Expired,
        Some("invalid_client" | "incorrect_client_credentials") => Cause::ClientRejected,
        // A response without an OAuth error is usually from a proxy.
        Some("temporarily_unavailable" | "server_error" | "slow_down") | None => Cause::Transient,
        Some(_) => Cause::Permanent,
    };
    let details = [text("error").unwrap_or("no access token")]
        .into_iter()
        .chain(text("error_description"));
    let details = quote(&secrets.mask(&details.collect::<Vec<_>>().join(": ")));
    Err(cause.error(format!("the token endpoint returned {status} ({details})")))
}
