//! The connection of a worker. The worker leaves a silent broker for another address, and loses no received
//! call when it stops.

use std::{path::PathBuf, sync::Arc, time::Duration};

use async_nats::{
    Client, ConnectError, ConnectOptions, Event, Request, ServerError, Subscriber, UnsubscribeError,
};
use bytes::Bytes;
use tokio::{
    sync::{Mutex, watch},
    time::{error::Elapsed, timeout},
};

/// The silence after which the client pings the broker. The client gives the connection up when two pings
/// have no answer after the same time again: 9 s after the last sign of the broker.
const PING_INTERVAL: Duration = Duration::from_secs(3);

/// The time limit for connecting to one address before the next one is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The number of messages that wait in a subscription. Messages beyond it are dropped, and their callers try
/// again with the same key.
const WAITING_MAX: usize = 4096;

/// A request for the connection's own user. The configuration that `controlplane broker-config` writes allows
/// it.
const QUESTION: &str = "$SYS.REQ.USER.INFO";

/// The broker's time limit for answering [`QUESTION`].
const ANSWERED_WITHIN: Duration = Duration::from_secs(2);

/// The message limit that ends a subscription at once. The client goes on delivering messages up to this
/// number. The broker reads no number of more than nine digits and treats this one as no number, so it stops
/// sending immediately. A broker that could read it would go on sending until the client forgets the
/// subscription.
const AT_ONCE: u64 = u64::MAX;

/// The broker did not confirm that it has received everything.
#[derive(Debug, thiserror::Error)]
pub enum Unanswered {
    #[error("the broker does not answer")]
    Silent(#[from] Elapsed),
    #[error("the connection was closed")]
    Closed(#[from] UnsubscribeError),
}

#[derive(Debug, Clone)]
pub(crate) struct Link {
    pub client: Client,
    /// The number of times the broker has refused [`QUESTION`]. The lock allows one question at a time, so a
    /// refusal always belongs to the current one.
    refused: Arc<Mutex<watch::Receiver<u64>>>,
}

/// Files in PEM for a connection with encryption.
#[derive(Debug, Clone, Default)]
pub struct Tls {
    /// The authorities that vouch for the broker, beside those of the machine.
    pub ca_file: Option<PathBuf>,
    /// A certificate and its key, for a broker that asks for one.
    pub client: Option<(PathBuf, PathBuf)>,
}

impl Link {
    /// Connects to one address or several, separated by commas. `password` may be the content of a `.creds`
    /// file.
    pub async fn open(
        url: &str,
        user: &str,
        password: &str,
        tls: Tls,
    ) -> Result<Self, ConnectError> {
        let (refusals, refused) = watch::channel(0);
        let addresses: Vec<&str> = url.split(',').map(str::trim).collect();
        let mut options = if password.contains("BEGIN NATS USER JWT") {
            // The parser needs the final line break, which callers trim.
            ConnectOptions::with_credentials(&format!("{password}\n"))?
        } else {
            ConnectOptions::with_user_and_password(user.to_owned(), password.to_owned())
        };
        if let Some(ca_file) = tls.ca_file {
            options = options.add_root_certificates(ca_file);
        }
        if let Some((certificate, key)) = tls.client {
            options = options.add_client_certificate(certificate, key);
        }
        let client = options
            .name("worker")
            .custom_inbox_prefix(format!("_INBOX_{user}"))
            .subscription_capacity(WAITING_MAX)
            .max_reconnects(None)
            .ping_interval(PING_INTERVAL)
            .connection_timeout(CONNECT_TIMEOUT)
            .event_callback(move |event| {
                if let Event::ServerError(ServerError::Other(text)) = event
                    && text.contains(QUESTION)
                {
                    refusals.send_modify(|count| *count += 1);
                }
                std::future::ready(())
            })
            .connect(addresses)
            .await?;
        Ok(Self {
            client,
            refused: Arc::new(Mutex::new(refused)),
        })
    }

    /// Waits until the broker has processed everything that was sent. The client's own flush returns as soon
    /// as the bytes are written.
    ///
    /// The broker processes the messages of a connection in order. Its answer to a question therefore comes
    /// after it has processed everything sent before, and after everything it had sent itself. A broker with
    /// an older configuration refuses the question, and the refusal proves the same.
    pub async fn flush(&self) -> Result<(), Unanswered> {
        let mut refused = self.refused.lock().await;
        refused.mark_unchanged();
        let request = Request::new().payload(Bytes::new()).timeout(None);
        let answered = async {
            tokio::select! {
                // The broker's error that nobody answers also counts as an answer.
                _ = self.client.send_request(QUESTION, request) => {}
                _ = refused.changed() => {}
            }
        };
        Ok(timeout(ANSWERED_WITHIN, answered).await?)
    }

    /// Ends a subscription without losing a call. The calls that the broker sent before it knew of the end
    /// can still be read; then the subscription yields nothing more.
    ///
    /// The client's own `drain` forgets the subscription as soon as the request is written, and drops the
    /// messages on the way.
    pub async fn end(&self, subscriber: &mut Subscriber) -> Result<(), Unanswered> {
        subscriber.unsubscribe_after(AT_ONCE).await?;
        let flushed = self.flush().await;
        subscriber.unsubscribe().await?;
        flushed
    }
}
