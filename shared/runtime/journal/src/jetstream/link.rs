//! The broker connection. Its requests detect connection loss and missing permissions.

use std::{
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use async_nats::{
    Client, Event, HeaderMap, Message, Request, ServerAddr, ServerError, Subscriber,
    UnsubscribeError, client::RequestErrorKind,
};
use bytes::Bytes;
use contracts::position::StreamId;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::{sync::watch, time::timeout};

use super::{
    call::{ATTEMPT_TIMEOUT, CallError, parse_response, with_retries},
    options::{ConnectOptions, is_jwt_credentials},
    replies::{FINAL_REPLY_SUFFIX, PendingReply, Replies},
    suspend::SuspendDetector,
    write_errors::LastDenial,
};

/// The idle time after which the client pings the broker. After two missed pings, 9 s after the last data from the
/// broker, the client closes the connection. Without pings, a lost host would go unnoticed until the 15-minute TCP
/// timeout, because it sends no reset.
const PING_INTERVAL: Duration = Duration::from_secs(3);

/// The timeout for connecting to one address, including TLS, before trying the next. If a name resolves to several
/// addresses, they are tried in order.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum delay between reconnection attempts. It bounds how long a restarted broker waits for its clients.
const RECONNECT_DELAY_MAX: Duration = Duration::from_millis(500);

/// The `unsubscribe_after` limit that ends a subscription immediately without losing messages in transit. The
/// client keeps receiving up to this limit, but the broker cannot parse numbers longer than nine digits, so it
/// ignores the limit and unsubscribes at once. A broker that could parse it would keep sending until the client
/// drops the subscription.
const UNSUBSCRIBE_NOW: u64 = u64::MAX;

/// The number of messages that a subscription buffers. This exceeds what the broker sends without a flow control
/// response (at most 32 MiB).
pub(super) const SUBSCRIPTION_MESSAGES: usize = 65_536;

#[derive(Clone)]
pub(super) struct Link {
    pub client: Client,
    epoch: watch::Receiver<u64>,
    rejection: watch::Receiver<String>,
    connected: Arc<AtomicBool>,
    pub suspend_detector: SuspendDetector,
    pub health_denial: LastDenial,
    replies: Replies,
    pub pipelines: Replies,
    pub skill_replies: Replies,
}

impl Link {
    pub async fn open(options: &ConnectOptions) -> Result<Self, async_nats::ConnectError> {
        let (epoch, epoch_receiver) = watch::channel(0);
        let (refusal, rejection_receiver) = watch::channel(String::new());
        let connected = Arc::new(AtomicBool::new(false));
        let state = Arc::new((epoch, refusal, Arc::clone(&connected)));
        let mut broker = async_nats::ConnectOptions::new()
            .name(&options.name)
            .custom_inbox_prefix(&options.inbox_prefix)
            .max_reconnects(None)
            .subscription_capacity(SUBSCRIPTION_MESSAGES)
            .ping_interval(PING_INTERVAL)
            .connection_timeout(CONNECT_TIMEOUT)
            .reconnect_delay_callback(|attempts| {
                let attempts = u32::try_from(attempts).unwrap_or(u32::MAX);
                Duration::from_millis(20)
                    .saturating_mul(attempts)
                    .min(RECONNECT_DELAY_MAX)
            })
            .event_callback(move |event| {
                let state = Arc::clone(&state);
                async move {
                    let (epoch, refusal, connected) = state.as_ref();
                    observe(event, epoch, refusal, connected);
                }
            });
        if let (Some(user), Some(password)) = (&options.user, &options.password) {
            broker = if is_jwt_credentials(password) {
                // The parser needs the trailing newline, which callers trim.
                broker.credentials(&format!("{password}\n"))?
            } else {
                broker.user_and_password(user.clone(), password.clone())
            };
        }
        if options.requires_tls() {
            broker = broker.require_tls(true);
        }
        if let Some(file) = &options.tls.ca_file {
            broker = broker.add_root_certificates(file.clone());
        }
        if let Some((cert, key)) = &options.tls.client {
            broker = broker.add_client_certificate(cert.clone(), key.clone());
        }
        let addresses = options
            .url
            .split(',')
            .map(str::parse)
            .collect::<Result<Vec<ServerAddr>, _>>()?;
        let client = broker.connect(addresses).await?;
        // The NATS client emits its `Connected` event shortly after `connect` returns. Wait for that event, or the
        // first request would mistake it for a reconnection.
        let mut epoch_receiver = epoch_receiver;
        let _ = timeout(ATTEMPT_TIMEOUT, epoch_receiver.changed()).await;
        Ok(Self {
            client,
            epoch: epoch_receiver,
            rejection: rejection_receiver,
            connected,
            suspend_detector: SuspendDetector::default(),
            health_denial: LastDenial::default(),
            replies: Replies::new(""),
            pipelines: Replies::new(FINAL_REPLY_SUFFIX),
            skill_replies: Replies::new(".>"),
        })
    }

    pub fn epoch(&self) -> u64 {
        *self.epoch.borrow()
    }

    /// Waits until the connection has been reestablished since `epoch`.
    pub async fn reconnected(&self, epoch: u64) {
        let mut now = self.epoch.clone();
        if now.wait_for(|now| *now != epoch).await.is_err() {
            // The client has shut down and will not reconnect.
            pending::<()>().await;
        }
    }

    /// Returns `true` if the client has shut down and will not reconnect. The epoch sender is dropped with the
    /// client.
    pub fn is_closed(&self) -> bool {
        self.epoch.has_changed().is_err()
    }

    /// Waits until the client has shut down.
    pub async fn closed(&self) {
        let mut epoch = self.epoch.clone();
        while epoch.changed().await.is_ok() {}
    }

    /// Subscribes to future reconnections.
    pub fn reconnections(&self) -> Reconnections {
        let mut epoch = self.epoch.clone();
        epoch.mark_unchanged();
        Reconnections(epoch)
    }

    pub fn is_connected(&self) -> bool {
        self.connected.load(Ordering::Relaxed)
    }

    /// Waits for a lost connection to be restored, up to the given time limit. Returns `true` if connected.
    pub async fn is_connected_within(&self, time_limit: Duration) -> bool {
        let mut reconnections = self.reconnections();
        self.is_connected() || timeout(time_limit, reconnections.next()).await.is_ok()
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
        let rejection = self.rejection.clone();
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
            text = wait_for_rejection(rejection, subject) => Err(CallError::Forbidden(text)),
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

    /// Waits until the broker rejects a publish to this subject.
    pub async fn publish_rejected(&self, subject: &str) -> String {
        wait_for_rejection(self.rejection.clone(), subject).await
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

    /// Closes the connection without waiting for the last messages to be processed.
    pub async fn disconnect(&self) {
        if let Err(error) = self.client.drain().await {
            tracing::debug!(%error, "the connection was closed before it was drained");
        }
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

pub(super) struct Reconnections(watch::Receiver<u64>);

impl Reconnections {
    pub async fn next(&mut self) {
        if self.0.changed().await.is_err() {
            // The client has shut down and will not reconnect.
            pending::<()>().await;
        }
    }
}

/// Waits until the broker rejects a publish to this subject.
async fn wait_for_rejection(mut rejection: watch::Receiver<String>, subject: &str) -> String {
    rejection.mark_unchanged();
    while rejection.changed().await.is_ok() {
        let text = rejection.borrow_and_update().clone();
        if text.contains(&format!("Publish to \"{subject}\"")) {
            return text;
        }
    }
    pending().await
}

fn observe(
    event: Event,
    epoch: &watch::Sender<u64>,
    rejection: &watch::Sender<String>,
    connected: &AtomicBool,
) {
    match event {
        Event::Connected => {
            connected.store(true, Ordering::Relaxed);
            epoch.send_modify(|epoch| *epoch += 1);
            tracing::info!("connected to the broker");
        }
        Event::Disconnected => {
            connected.store(false, Ordering::Relaxed);
            tracing::warn!("lost the connection to the broker; reconnecting");
        }
        Event::Closed => connected.store(false, Ordering::Relaxed),
        Event::ServerError(ServerError::Other(text)) => {
            tracing::warn!(error = text, "the broker reported an error");
            rejection.send_replace(text);
        }
        Event::ServerError(error) => tracing::warn!(%error, "the broker reported an error"),
        Event::SlowConsumer(subscription) => {
            tracing::warn!(subscription, "slow consumer: messages were dropped");
        }
        Event::ClientError(error) => tracing::debug!(%error, "NATS client error"),
        Event::LameDuckMode | Event::Draining => {}
    }
}
