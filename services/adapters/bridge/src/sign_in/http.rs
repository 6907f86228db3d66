//! Requests to authorization servers. Their addresses come from the tool's server, so each one is checked.

use std::time::Duration;

use contracts::truncate;
use oauth2::{HttpRequest, HttpResponse, http::request::Builder};
use outbound::{Options, address::PrivateAddressError, proxy::is_loopback};
use reqwest::{Request, StatusCode, Url, header::ACCEPT};
use rmcp::transport::auth::{OAuthHttpClient, OAuthHttpClientFuture, OAuthHttpRequest};

use crate::{
    credentials_error::{Cause, CredentialsError},
    file::Remote,
    server,
};

pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// Metadata and token responses have a few kilobytes.
const RESPONSE_BYTES_MAX: usize = 256 * 1024;

/// The maximum length of a server's text in a message.
const QUOTED_CHARS_MAX: usize = 400;

#[derive(Clone)]
pub struct Http {
    options: Options,
    /// Whether the tool's server itself receives tokens without TLS.
    allows_plaintext: bool,
}

impl Http {
    pub fn new(remote: &Remote, server: &Url) -> Self {
        Self {
            options: server::options(remote),
            allows_plaintext: server.scheme() == "http",
        }
    }

    /// Parses the address of an endpoint that the bridge or a browser will use.
    pub fn parse_url(&self, text: &str) -> Result<Url, CredentialsError> {
        let url = server::parse_url(text).ok();
        let url =
            url.filter(|it| it.scheme() == "https" || self.allows_plaintext || is_loopback(it));
        url.ok_or_else(|| {
            Cause::Permanent.error(format!(
                "invalid sign-in URL `{}`: it must start with `https://`",
                quote(text)
            ))
        })
    }

    /// Returns as soon as the response's headers have arrived.
    pub async fn open(&self, request: HttpRequest) -> Result<reqwest::Response, CredentialsError> {
        let url = self.parse_url(&request.uri().to_string())?;
        let origin = url.origin().ascii_serialization();
        let client = self.options.client(&url);
        let client =
            client.map_err(|it| Cause::Permanent.error(format!("cannot use `{origin}`: {it}")))?;
        let mut request = Request::try_from(request).map_err(|it| request_error(&url, &it))?;
        *request.timeout_mut() = Some(REQUEST_TIMEOUT);
        client
            .execute(request)
            .await
            .map_err(|it| request_error(&url, &it))
    }

    /// Reads the whole response. A status that reports an outage is a transient error.
    pub async fn send(&self, request: HttpRequest) -> Result<HttpResponse, CredentialsError> {
        let mut received = self.open(request).await?;
        let url = received.url().clone();
        let origin = url.origin().ascii_serialization();
        let status = received.status();
        if status.is_server_error()
            || [StatusCode::TOO_MANY_REQUESTS, StatusCode::REQUEST_TIMEOUT].contains(&status)
        {
            return Err(Cause::Transient.error(format!("`{origin}` returned {status}")));
        }
        let mut response = HttpResponse::new(Vec::new());
        *response.status_mut() = status;
        response.headers_mut().clone_from(received.headers());
        // Discovery also requests the MCP endpoint, whose event stream never ends.
        let media_type = received.headers().get(reqwest::header::CONTENT_TYPE);
        if media_type.is_some_and(|it| it.as_bytes().starts_with(b"text/event-stream")) {
            return Ok(response);
        }
        while let Some(chunk) = received
            .chunk()
            .await
            .map_err(|it| request_error(&url, &it))?
        {
            response.body_mut().extend_from_slice(&chunk);
            if response.body().len() > RESPONSE_BYTES_MAX {
                let message =
                    format!("the response of `{origin}` exceeds {RESPONSE_BYTES_MAX} bytes");
                return Err(Cause::Permanent.error(message));
            }
        }
        Ok(response)
    }
}

impl OAuthHttpClient for Http {
    fn execute(&self, request: OAuthHttpRequest) -> OAuthHttpClientFuture<'_> {
        Box::pin(async move { self.send(request.request).await.map_err(Into::into) })
    }
}

/// Starts a request for a JSON response.
pub fn request(method: &str, url: &str) -> Builder {
    Builder::new()
        .method(method)
        .uri(url)
        .header(ACCEPT, "application/json")
}

pub fn with_body(request: Builder, body: &str) -> Result<HttpRequest, CredentialsError> {
    let request = request.body(body.as_bytes().to_vec());
    request.map_err(|it| Cause::Permanent.error(format!("cannot build a sign-in request: {it}")))
}

/// Makes a server's text safe to include in a message.
pub fn quote(text: &str) -> String {
    truncate::with_ellipsis(&text.replace(char::is_control, " "), QUOTED_CHARS_MAX)
}

fn request_error(url: &Url, error: &reqwest::Error) -> CredentialsError {
    let origin = url.origin().ascii_serialization();
    Cause::transient_if(!PrivateAddressError::is_cause_of(error)).error(format!(
        "cannot reach `{origin}`: {}",
        outbound::cause(error)
    ))
}
