//! Opens a connection, and tracks whether it is established.

use std::{future::pending, sync::Arc, time::Duration};

use async_nats::{Client, Event, ServerError};
use tokio::{sync::watch, time::timeout};

use crate::options::Options;

/// The idle time after which the client pings the broker. After two missed pings, 9 s after the last data from the
/// broker, the client closes the connection. Without pings, a lost host would go unnoticed until the 15-minute TCP
/// timeout, because it sends no reset.
const PING_INTERVAL: Duration = Duration::from_secs(3);

/// The timeout for connecting to one address, including TLS, before trying the next. If a name resolves to several
/// addresses, they are tried in order.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum delay between reconnection attempts. It bounds how long a restarted broker waits for its clients.
const RECONNECT_DELAY_MAX: Duration = Duration::from_millis(500);

/// The number of messages that a subscription buffers. This exceeds what the broker sends without a flow control
/// response (at most 32 MiB).
const SUBSCRIPTION_MESSAGES: usize = 65_536;

/// How long to wait for the NATS client to report a connection that it has already established.
const CONNECTED_EVENT_TIMEOUT: Duration = Duration::from_secs(2);

/// A connection that reconnects automatically. Clones share it.
#[derive(Clone)]
pub struct Connection {
    pub client: Client,
    epoch: watch::Receiver<u64>,
    rejection: watch::Receiver<String>,
    connected: watch::Receiver<bool>,
}

impl Connection {
    /// Connects without checking that the broker is supported.
    pub async fn open(options: &Options) -> Result<Self, async_nats::ConnectError> {
        let (epoch, epoch_receiver) = watch::channel(0);
        let (refusal, rejection_receiver) = watch::channel(String::new());
        let (connected, connected_receiver) = watch::channel(false);
        let state = Arc::new((epoch, refusal, connected));
        let login = options.user.as_deref().zip(options.password.as_deref());
        let (user, password) = login.unwrap_or_default();
        let mut broker = crate::authenticated(&options.url, user, password)?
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
        if options.tls.is_required(&options.url) {
            broker = broker.require_tls(true);
        }
        if let Some(file) = &options.tls.ca_file {
            broker = broker.add_root_certificates(file.clone());
        }
        if let Some((cert, key)) = &options.tls.client {
            broker = broker.add_client_certificate(cert.clone(), key.clone());
        }
        let client = Box::pin(crate::log_in(broker, &options.url)).await?;
        // The NATS client emits its `Connected` event shortly after `connect` returns. Wait for that event, or the
        // first request would mistake it for a reconnection.
        let mut epoch_receiver = epoch_receiver;
        let _ = timeout(CONNECTED_EVENT_TIMEOUT, epoch_receiver.changed()).await;
        Ok(Self {
            client,
            epoch: epoch_receiver,
            rejection: rejection_receiver,
            connected: connected_receiver,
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
        *self.connected.borrow()
    }

    /// Waits until the connection of `epoch` is lost.
    pub async fn lost(&self, epoch: u64) {
        let mut connected = self.connected.clone();
        tokio::select! {
            _ = connected.wait_for(|it| !it) => {}
            () = self.reconnected(epoch) => {}
        }
    }

    /// Waits for a lost connection to be restored, up to the given time limit. Returns `true` if connected.
    pub async fn is_connected_within(&self, time_limit: Duration) -> bool {
        let mut reconnections = self.reconnections();
        self.is_connected() || timeout(time_limit, reconnections.next()).await.is_ok()
    }

    /// Waits until the broker rejects a publish to this subject.
    pub async fn publish_rejected(&self, subject: &str) -> String {
        let mut rejection = self.rejection.clone();
        rejection.mark_unchanged();
        while rejection.changed().await.is_ok() {
            let text = rejection.borrow_and_update().clone();
            if text.contains(&format!("Publish to \"{subject}\"")) {
                return text;
            }
        }
        pending().await
    }

    /// Closes the connection without waiting for the last messages to be processed.
    pub async fn disconnect(&self) {
        if let Err(error) = self.client.drain().await {
            tracing::debug!(%error, "the connection was closed before it was drained");
        }
    }
}

pub struct Reconnections(watch::Receiver<u64>);

impl Reconnections {
    pub async fn next(&mut self) {
        if self.0.changed().await.is_err() {
            // The client has shut down and will not reconnect.
            pending::<()>().await;
        }
    }
}

fn observe(
    event: Event,
    epoch: &watch::Sender<u64>,
    rejection: &watch::Sender<String>,
    connected: &watch::Sender<bool>,
) {
    match event {
        Event::Connected => {
            connected.send_replace(true);
            epoch.send_modify(|epoch| *epoch += 1);
            tracing::info!("connected to the broker");
        }
        Event::Disconnected => {
            connected.send_replace(false);
            tracing::warn!("lost the connection to the broker; reconnecting");
        }
        Event::Closed => {
            connected.send_replace(false);
        }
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
