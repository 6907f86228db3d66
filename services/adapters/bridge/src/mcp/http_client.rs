//! The HTTP client underlying the MCP transport. It adds the current credentials to each request and detects
//! sessions that the server has lost.
//!
//! The specification requires status 404 for an unknown session, but real servers send 400, 401, 500 or a JSON-RPC
//! error. After any failed request in a session, the client therefore sends a ping to check whether the session
//! still exists.

mod exact;
pub mod sse;

use std::{
    collections::HashMap,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::{StreamExt as _, TryStreamExt as _, future::ready, stream::BoxStream};
use reqwest::{
    StatusCode, Url,
    header::{HeaderName, HeaderValue},
};
use rmcp::{
    ServiceError,
    model::{
        ClientJsonRpcMessage, ClientRequest, ErrorCode, GetExtensions as _, JsonRpcMessage,
        PingRequest, RequestId,
    },
    transport::streamable_http_client::{
        SseError, StreamableHttpClient, StreamableHttpError, StreamableHttpPostResponse,
        StreamableHttpResponseLimits,
    },
};
use sse_stream::Sse;
use tokio::time::timeout;

use super::{
    routing::{CallMessage, Listener, log_message},
    size::MESSAGE_BYTES_MAX,
};
use crate::{
    credentials_error::CredentialsError,
    remote::{Connection, Credentials},
};

const PING_TIMEOUT: Duration = Duration::from_secs(5);

pub type Error = StreamableHttpError<reqwest::Error>;
type Headers = HashMap<HeaderName, HeaderValue>;
type PostResult = Result<StreamableHttpPostResponse, Error>;

#[derive(Clone)]
pub struct HttpClient {
    pub connection: Connection,
    /// Set once the server has lost the session.
    pub is_lost: Arc<AtomicBool>,
    /// Set once a message has been sent in a session. Without one, the server keeps nothing for this client.
    pub has_session: Arc<AtomicBool>,
    /// Where messages are posted if the server uses the HTTP+SSE transport.
    pub messages_url: Option<Url>,
}

impl HttpClient {
    /// Returns the current credentials, and the URL and headers with the credentials applied.
    async fn authorize(
        &self,
        mut headers: Headers,
    ) -> Result<(Credentials, Arc<str>, Headers), Error> {
        let credentials = self.connection.credentials().await;
        let credentials = credentials.map_err(|error| Error::Io(io::Error::other(error)))?;
        let own = credentials.headers.iter();
        headers.extend(own.map(|(name, value)| (name.clone(), value.clone())));
        let url = self.messages_url.as_ref().unwrap_or(self.connection.url());
        let url = credentials.url(url).as_str().into();
        Ok((credentials, url, headers))
    }

    /// Posts a message. Retries once if the server rejected credentials that have since been renewed.
    async fn post(
        &self,
        message: &ClientJsonRpcMessage,
        session: Option<&Arc<str>>,
        headers: &Headers,
    ) -> PostResult {
        let client = self.connection.client();
        if session.is_some() || self.messages_url.is_some() {
            self.has_session.store(true, Ordering::Relaxed);
        }
        let mut limits = StreamableHttpResponseLimits::default();
        limits.max_json_response_size = MESSAGE_BYTES_MAX;
        limits.max_sse_event_size = MESSAGE_BYTES_MAX;
        let mut rejected: Option<(Credentials, PostResult)> = None;
        loop {
            let (credentials, url, headers) = self.authorize(headers.clone()).await?;
            let is_retry = rejected.is_some();
            if let Some((_, posted)) = rejected.take_if(|(old, _)| *old == credentials) {
                return posted;
            }
            let posted = if self.messages_url.is_some() {
                exact::post_one_way(&client, &url, message, headers).await
            } else if let Some(body) = exact::body(message) {
                exact::post(&client, &url, body, session.map(AsRef::as_ref), headers).await
            } else {
                let message = message.clone();
                let session = session.cloned();
                client
                    .post_message_with_response_limits(url, message, session, None, headers, limits)
                    .await
            };
            if let Ok(StreamableHttpPostResponse::Sse(events, session)) = posted {
                return Ok(StreamableHttpPostResponse::Sse(
                    divert_logs(message, exact::tag_events(events)),
                    session,
                ));
            }
            let posted = posted.map_err(without_url);
            if is_retry || !posted.as_ref().is_err_and(is_unauthorized) {
                return posted;
            }
            self.connection.invalidate(&credentials);
            rejected = Some((credentials, posted));
        }
    }

    /// Returns whether the server is reachable and rejects a ping in this session.
    async fn has_lost_session(&self, session: &Arc<str>, headers: &Headers) -> bool {
        let request = ClientRequest::PingRequest(PingRequest::default());
        let ping = JsonRpcMessage::request(request, RequestId::String("session-check".into()));
        let pinged = timeout(PING_TIMEOUT, self.post(&ping, Some(session), headers)).await;
        match pinged {
            Ok(Ok(StreamableHttpPostResponse::Json(JsonRpcMessage::Error(failure), _))) => {
                failure.error.code != ErrorCode::METHOD_NOT_FOUND
            }
            Ok(Err(Error::HttpStatus(response))) => response.status != 429,
            Ok(Ok(_) | Err(Error::Client(_) | Error::Io(_))) | Err(_) => false,
            Ok(Err(_)) => true,
        }
    }
}

impl StreamableHttpClient for HttpClient {
    type Error = reqwest::Error;

    async fn post_message(
        &self,
        _: Arc<str>,
        message: ClientJsonRpcMessage,
        session: Option<Arc<str>>,
        _: Option<String>,
        headers: Headers,
    ) -> PostResult {
        let posted = self.post(&message, session.as_ref(), &headers).await;
        let Some(session) = session else {
            return posted;
        };
        // An internal error may have occurred after the effect, so it never allows a retry.
        let was_rejected = match &posted {
            Ok(StreamableHttpPostResponse::Json(JsonRpcMessage::Error(failure), _)) => {
                failure.error.code != ErrorCode::INTERNAL_ERROR
            }
            Err(Error::HttpStatus(response)) if response.status != 429 => false,
            Err(Error::UnexpectedServerResponse(text)) if text.starts_with("HTTP 4") => true,
            Err(Error::AuthRequired(_)) => true,
            Err(Error::SessionExpired) => {
                self.is_lost.store(true, Ordering::Relaxed);
                return posted;
            }
            Ok(_) | Err(_) => return posted,
        };
        if !self.has_lost_session(&session, &headers).await {
            return posted;
        }
        self.is_lost.store(true, Ordering::Relaxed);
        if was_rejected {
            Err(Error::SessionExpired)
        } else if posted.is_err() {
            posted
        } else {
            // An internal error often has no request ID. Fail the request now, because it would otherwise wait
            // until it times out.
            let message = "the server reported an internal error and lost the session";
            Err(Error::UnexpectedServerResponse(message.into()))
        }
    }

    async fn delete_session(
        &self,
        _: Arc<str>,
        session: Arc<str>,
        _: Option<String>,
        headers: Headers,
    ) -> Result<(), Error> {
        if self.is_lost.load(Ordering::Relaxed) {
            return Ok(());
        }
        let (_, url, headers) = self.authorize(headers).await?;
        let client = self.connection.client();
        let deleted = client.delete_session(url, session, None, headers).await;
        deleted.map_err(without_url)
    }

    async fn get_stream(
        &self,
        _: Arc<str>,
        session: Option<Arc<str>>,
        last_event: Option<String>,
        _: Option<String>,
        headers: Headers,
    ) -> Result<BoxStream<'static, Result<Sse, SseError>>, Error> {
        let (_, url, headers) = self.authorize(headers).await?;
        let client = self.connection.client();
        let size = MESSAGE_BYTES_MAX;
        let stream = client
            .get_stream_with_max_sse_event_size(url, session, last_event, None, headers, size);
        stream.await.map(exact::tag_events).map_err(without_url)
    }
}

/// Delivers the log messages in a response stream to its call. `rmcp` does not record the stream of a notification.
fn divert_logs(request: &ClientJsonRpcMessage, events: exact::Events) -> exact::Events {
    let JsonRpcMessage::Request(sent) = request else {
        return events;
    };
    let Some(listener) = sent.request.extensions().get::<Listener>().cloned() else {
        return events;
    };
    let others = events.try_filter(move |event| {
        let data = event
            .data
            .as_ref()
            .filter(|it| it.contains("notifications/message"));
        let Some(log) = data.and_then(|it| log_message(&serde_json::from_str(it).ok()?)) else {
            return ready(true);
        };
        listener.notify(CallMessage::Log(log));
        ready(false)
    });
    others.boxed()
}

/// Returns the pause that a server has requested with status 429.
pub fn retry_after(error: &Error) -> Option<Duration> {
    if let Error::HttpStatus(response) = error
        && response.status == StatusCode::TOO_MANY_REQUESTS.as_u16()
    {
        return Duration::try_from_secs_f64(response.retry_after.as_ref()?.trim().parse().ok()?)
            .ok();
    }
    None
}

/// Returns the HTTP error that caused a failed request.
pub fn cause(error: &ServiceError) -> Option<&Error> {
    let ServiceError::TransportSend(sent) = error else {
        return None;
    };
    sent.error.downcast_ref()
}

/// Returns whether a request never reached the server or was rejected because its session is unknown. It can then
/// be resent on a new connection.
pub fn was_not_handled(error: &ServiceError) -> bool {
    cause(error).is_some_and(|cause| {
        matches!(cause, Error::SessionExpired)
            || matches!(cause, Error::Client(it) if it.is_connect())
    })
}

pub fn is_unauthorized(error: &Error) -> bool {
    matches!(error, Error::AuthRequired(_))
        || matches!(error, Error::Client(it) if it.status() == Some(StatusCode::UNAUTHORIZED))
        || matches!(error, Error::UnexpectedServerResponse(text) if text.starts_with("HTTP 401"))
}

/// Returns the credentials error if a request was not sent because no credentials were available.
pub fn missing_credentials(error: &Error) -> Option<&CredentialsError> {
    let Error::Io(error) = error else {
        return None;
    };
    error.get_ref()?.downcast_ref()
}

/// Removes the URL from an error, because its query may contain a secret.
fn without_url(error: Error) -> Error {
    if let Error::Client(error) = error {
        Error::Client(error.without_url())
    } else {
        error
    }
}
