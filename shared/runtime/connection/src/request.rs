//! Sends a request once and awaits its response.

use std::time::Duration;

use async_nats::{HeaderMap, Message, Request, client::RequestErrorKind};
use bytes::Bytes;

use crate::{
    Connection, Unavailable,
    headers::{encode_headers, header_pairs},
};

/// The minimum message size limit that the broker must have, including headers. Large enough for an object piece,
/// an inline payload, a page of filters, or a request or response.
pub const MESSAGE_BYTES_MAX: usize = 1024 * 1024;

/// How long a request waits for a lost connection to be restored. Other processes take over this process's work a
/// few seconds later.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// How long to wait for the NATS client to report that it has shut down. The client fails its pending requests
/// slightly before it reports the shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Reply {
    pub headers: Vec<(String, String)>,
    pub payload: Bytes,
}

impl Reply {
    /// Converts a response, omitting the headers for which `is_omitted` returns `true`.
    pub fn from_message(message: Message, is_omitted: impl Fn(&str) -> bool) -> Self {
        Self {
            headers: header_pairs(message.headers.as_ref(), is_omitted),
            payload: message.payload,
        }
    }

    /// Returns the value of the first header with this name.
    pub fn header(&self, name: &str) -> Option<&str> {
        let found = self.headers.iter().find(|(header, _)| header == name);
        found.map(|(_, value)| value.as_str())
    }
}

#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// No process received the request, so it was definitely not executed.
    #[error("no process is serving `{subject}`")]
    NoResponders { subject: String },
    /// The request was definitely not sent.
    #[error("cannot send a request to `{subject}`: not connected to the broker")]
    NotConnected { subject: String },
    /// The request may have been executed. A response to this or another request broke the connection.
    #[error("the connection closed before `{subject}` responded")]
    ConnectionClosed { subject: String },
    /// The request may have been executed.
    #[error("no response from `{subject}` within {} ms", timeout.as_millis())]
    Timeout { subject: String, timeout: Duration },
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

/// Sends a request without retrying, because a request that got no response may still have been executed.
pub async fn send(
    connection: &Connection,
    subject: String,
    headers: &[(String, String)],
    payload: Bytes,
    timeout: Duration,
) -> Result<Message, RequestError> {
    let request = Request::new()
        .headers(request_headers(&subject, headers)?)
        .payload(payload)
        .timeout(Some(timeout));
    let exchange = connection.client.send_request(subject.clone(), request);
    complete(connection, subject, timeout, exchange).await
}

/// Converts the headers of a request to `subject`.
pub fn request_headers(
    subject: &str,
    headers: &[(String, String)],
) -> Result<HeaderMap, Unavailable> {
    encode_headers(headers).ok_or_else(|| unavailable(subject, "invalid message header"))
}

/// Runs `exchange`, which sends a request to `subject` and returns its response. It starts only while connected.
pub async fn complete(
    connection: &Connection,
    subject: String,
    timeout: Duration,
    exchange: impl Future<Output = Result<Message, async_nats::RequestError>>,
) -> Result<Message, RequestError> {
    // Do not send while disconnected. The NATS client would buffer the request and might send it long after
    // another process has taken over the work.
    if !connection
        .is_connected_within(timeout.min(RECONNECT_TIMEOUT))
        .await
    {
        return Err(RequestError::NotConnected { subject });
    }
    let response = tokio::select! {
        biased;
        response = tokio::time::timeout(timeout, exchange) => response,
        () = connection.closed() => return Err(RequestError::ConnectionClosed { subject }),
    };
    match response {
        Ok(Ok(message)) => Ok(message),
        Err(_) => Err(RequestError::Timeout { subject, timeout }),
        Ok(Err(error)) => match error.kind() {
            RequestErrorKind::TimedOut => Err(RequestError::Timeout { subject, timeout }),
            RequestErrorKind::NoResponders => Err(RequestError::NoResponders { subject }),
            RequestErrorKind::Other
                if tokio::time::timeout(SHUTDOWN_TIMEOUT, connection.closed())
                    .await
                    .is_ok() =>
            {
                Err(RequestError::ConnectionClosed { subject })
            }
            RequestErrorKind::InvalidSubject
            | RequestErrorKind::MaxPayloadExceeded
            | RequestErrorKind::Other => Err(unavailable(&subject, &error.to_string()).into()),
        },
    }
}

fn unavailable(subject: &str, reason: &str) -> Unavailable {
    Unavailable::new(format!("send a request to `{subject}`"), reason)
}
