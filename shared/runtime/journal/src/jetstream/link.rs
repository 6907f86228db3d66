//! The journal's requests on a broker connection. They detect connection loss and missing permissions.

use std::{ops::Deref, time::Duration};

use async_nats::{
    HeaderMap, Message, Request, Subscriber, UnsubscribeError, client::RequestErrorKind,
};
use bytes::Bytes;
use connection::Connection;
use contracts::position::StreamId;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::timeout;

use super::{
    call::{ATTEMPT_TIMEOUT, CallError, parse_response, with_retries},
    health_denial::LastDenial,
    replies::{FINAL_REPLY_SUFFIX, PendingReply, Replies},
    suspend::SuspendDetector,
};

/// The `unsubscribe_after` limit that ends a subscription immediately without losing messages in transit. The
/// client keeps receiving up to this limit, but the broker cannot parse numbers longer than nine digits, so it
/// ignores the limit and unsubscribes at once. A broker that could parse it would keep sending until the client
/// drops the subscription.
const UNSUBSCRIBE_NOW: u64 = u64::MAX;

#[derive(Clone)]
pub(super) struct Link {
    connection: Connection,
    pub suspend_detector: SuspendDetector,
    pub health_denial: LastDenial,
    replies: Replies,
    pub pipelines: Replies,
    pub skill_replies: Replies,
}

impl Deref for Link {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        &self.connection
    }
}

impl Link {
    pub fn new(connection: Connection) -> Self {
        Self {
            connection,
            suspend_detector: SuspendDetector::default(),
            health_denial: LastDenial::default(),
            replies: Replies::new(""),
            pipelines: Replies::new(FINAL_REPLY_SUFFIX),
            skill_replies: Replies::new(".>"),
        }
    }

    /// Sends one request. The caller may retry after a transient error. The request fails as soon as the connection
    /// is lost, because its response is lost too. If disconnected, this waits for a connection but does not send
    /// the request.
    pub async fn call(
        &self,
        subject: &str,
        headers: Option<HeaderMap>,
        payload: Bytes,
    ) -> Result<Message, CallError> {
        self.request(subject, headers, payload, ATTEMPT_TIMEOUT)
            .await
    }

    /// Like [`Self::call`], but with a custom timeout for slow requests.
    pub async fn call_within(
        &self,
        time_limit: Duration,
        subject: &str,
        payload: Bytes,
    ) -> Result<Message, CallError> {
        self.request(subject, None, payload, time_limit).await
    }

    async fn request(
        &self,
        subject: &str,
        headers: Option<HeaderMap>,
        payload: Bytes,
        time_limit: Duration,
    ) -> Result<Message, CallError> {
        let mut reconnections = self.reconnections();
        if !self.is_connected() {
            // Do not send while disconnected. The NATS client would buffer the request and send it after
            // reconnecting, possibly long after the caller gave up and other decisions were made. This can still
            // happen in the short interval before the client detects a lost connection.
            self.is_connected_within(ATTEMPT_TIMEOUT).await;
            return Err(CallError::Reconnected);
        }
        // The `timeout` call below enforces the deadline.
        let mut request = Request::new().payload(payload).timeout(None);
        if let Some(headers) = headers {
            request = request.headers(headers);
        }
        tokio::select! {
            response = timeout(time_limit, self.client.send_request(subject.to_owned(), request)) => {
                match response {
                    Ok(Ok(message)) => Ok(message),
                    Ok(Err(error)) => Err(match error.kind() {
                        RequestErrorKind::TimedOut => CallError::Timeout,
                        RequestErrorKind::NoResponders => CallError::NoResponders,
                        RequestErrorKind::InvalidSubject
                        | RequestErrorKind::MaxPayloadExceeded
                        | RequestErrorKind::Other => CallError::Client(error.to_string()),
                    }),
                    Err(_) => Err(CallError::Timeout),
                }
            }
            () = reconnections.next() => Err(CallError::Reconnected),
            text = self.publish_rejected(subject) => Err(CallError::Forbidden(text)),
        }
    }

    /// Sends a request to the JetStream API.
    pub async fn api<T: DeserializeOwned>(
        &self,
        operation: &str,
        request: &Value,
    ) -> Result<T, CallError> {
        let payload = if request.is_null() {
            Bytes::new()
        } else {
            request.to_string().into()
        };
        let response = self
            .call(&format!("$JS.API.{operation}"), None, payload)
            .await?;
        parse_response(&response.payload)
    }

    /// Like [`Self::api`], but retries transient failures up to the given time limit.
    pub async fn api_with_retries<T: DeserializeOwned>(
        &self,
        operation: &str,
        request: &Value,
        time_limit: Duration,
    ) -> Result<T, CallError> {
        with_retries(time_limit, || self.api(operation, request)).await
    }

    /// Returns the state of a durable consumer, or `None` if it was never created.
    pub async fn consumer<T: DeserializeOwned>(
        &self,
        stream: &str,
        consumer: &str,
        time_limit: Duration,
    ) -> Result<Option<T>, CallError> {
        /// "consumer not found"
        const NOT_FOUND: u16 = 10014;
        let operation = format!("CONSUMER.INFO.{stream}.{consumer}");
        match self
            .api_with_retries(&operation, &Value::Null, time_limit)
            .await
        {
            Ok(info) => Ok(Some(info)),
            Err(error) if error.api_code() == Some(NOT_FOUND) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Waits, with a timeout, until the broker has processed everything sent so far.
    ///
    /// The client's own flush returns as soon as the bytes are written, so this function sends a request instead.
    /// The broker processes a connection's messages in order. Any response, even an error, therefore proves that
    /// all earlier messages were processed, and it arrives after everything that the broker sent earlier.
    pub async fn flush(&self) -> Result<(), CallError> {
        let subject = format!("$JS.API.STREAM.INFO.{}", StreamId::Catalogue.name());
        match self.call(&subject, None, Bytes::new()).await {
            Ok(_) | Err(CallError::NoResponders | CallError::Forbidden(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Ends a subscription without losing messages. Messages that the broker sent before processing the unsubscribe
    /// can still be read, after which the subscription finishes.
    ///
    /// The client's own `drain` drops the subscription as soon as the request is written, and so loses messages in
    /// transit.
    pub async fn end_subscription(&self, subscriber: &mut Subscriber) -> Result<(), CallError> {
        let failed = |error: UnsubscribeError| CallError::Client(error.to_string());
        subscriber
            .unsubscribe_after(UNSUBSCRIBE_NOW)
            .await
            .map_err(failed)?;
        let flushed = self.flush().await;
        subscriber.unsubscribe().await.map_err(failed)?;
        flushed
    }

    pub async fn close(&self) {
        if let Err(error) = self.flush().await {
            tracing::debug!(%error, "the broker may not have received the last messages");
        }
        self.disconnect().await;
    }

    /// Reserves a reply subject for a multi-message response.
    pub async fn reserve_reply(&self) -> Result<PendingReply, CallError> {
        self.replies.reserve(&self.client).await
    }

    /// Subscribes to a new inbox subject followed by `suffix`, such as `.*`. Returns the inbox subject without the
    /// suffix, and the subscriber.
    pub async fn inbox(&self, suffix: &str) -> Result<(String, Subscriber), CallError> {
        let inbox = self.client.new_inbox();
        match self.client.subscribe(format!("{inbox}{suffix}")).await {
            Ok(subscriber) => Ok((inbox, subscriber)),
            Err(error) => Err(CallError::Client(error.to_string())),
        }
    }

    /// Publishes without waiting for a response. The optional reply subject may carry parameters for the broker.
    /// Fails if disconnected, so that nothing is sent later than intended.
    pub async fn publish(
        &self,
        subject: String,
        reply: Option<String>,
        headers: HeaderMap,
        payload: Bytes,
    ) -> Result<(), CallError> {
        if !self.is_connected() {
            return Err(CallError::Reconnected);
        }
        let client = &self.client;
        let sent = match reply {
            Some(reply) => {
                client
                    .publish_with_reply_and_headers(subject, reply, headers, payload)
                    .await
            }
            None => client.publish_with_headers(subject, headers, payload).await,
        };
        sent.map_err(|error| CallError::Client(error.to_string()))
    }

    pub async fn send(
        &self,
        subject: String,
        reply: Option<String>,
        payload: Bytes,
    ) -> Result<(), CallError> {
        self.publish(subject, reply, HeaderMap::new(), payload)
            .await
    }
}
