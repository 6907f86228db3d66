//! A worker's broker connection. It fails over to another address if the broker is unresponsive, and loses no
//! received calls on shutdown.

use std::{
    collections::BTreeSet,
    path::PathBuf,
    sync::{Arc, PoisonError},
    time::Duration,
};

use async_nats::{Client, ConnectError, Event, Request, ServerError, Subscriber, UnsubscribeError};
use bytes::Bytes;
use connection::{
    BrokerUrl,
    access::{AccountReport, ReportedPermissions},
};
use tokio::{
    sync::{Mutex, watch},
    time::{error::Elapsed, timeout},
};

/// The idle time after which the client pings the broker. The client drops the connection if two pings are still
/// unanswered after another interval, which is 9 s after the last message from the broker.
const PING_INTERVAL: Duration = Duration::from_secs(3);

/// The timeout for connecting to one address before trying the next.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of messages buffered in a subscription. Additional messages are dropped, and their callers
/// retry with the same key.
const WAITING_MAX: usize = 4096;

/// A request for information about the connection's user. The configuration that `controlplane broker-config`
/// generates allows it.
const QUESTION: &str = "$SYS.REQ.USER.INFO";

/// The timeout for the broker's response to [`QUESTION`].
const ANSWERED_WITHIN: Duration = Duration::from_secs(2);

/// The limit to pass to `unsubscribe_after` so that the broker stops sending immediately while the client still
/// delivers the messages in flight. The broker cannot parse numbers with more than nine digits, so it treats this
/// one as a plain unsubscribe. A broker that could parse it would keep sending until the client removes the
/// subscription.
const AT_ONCE: u64 = u64::MAX;

/// The broker did not confirm that it received all messages.
#[derive(Debug, thiserror::Error)]
pub enum Unanswered {
    #[error("the broker did not respond")]
    Silent(#[from] Elapsed),
    #[error("the connection was closed")]
    Closed(#[from] UnsubscribeError),
}

#[derive(Debug, Clone)]
pub(crate) struct Link {
    pub client: Client,
    /// The number of times that the broker has denied [`QUESTION`]. The lock allows one request at a time, so a
    /// denial always belongs to the current request.
    refused: Arc<Mutex<watch::Receiver<u64>>>,
}

/// PEM files for a TLS connection.
#[derive(Debug, Clone, Default)]
pub struct Tls {
    /// The certificate authorities to trust for the broker, in addition to the system's.
    pub ca_file: Option<PathBuf>,
    /// A client certificate and its key, for a broker that requires one.
    pub client: Option<(PathBuf, PathBuf)>,
}

/// The causes that have been logged since the connection was lost. Absent while it is up.
#[derive(Default)]
struct Outage(std::sync::Mutex<Option<BTreeSet<String>>>);

impl Outage {
    fn report(&self, event: &Event) {
        const CAUSES_MAX: usize = 16;
        let mut outage = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match (event, &mut *outage) {
            (Event::Disconnected, None) => *outage = Some(BTreeSet::new()),
            (Event::Connected, Some(_)) => {
                tracing::info!("reconnected to the broker");
                *outage = None;
            }
            (Event::ClientError(_) | Event::ServerError(_), Some(causes)) => {
                let is_new = causes.len() < CAUSES_MAX && causes.insert(event.to_string());
                if is_new {
                    tracing::warn!(reason = %event, "cannot reconnect to the broker, so no calls arrive");
                }
            }
            _ => {}
        }
    }
}

fn report_broker_error(text: &str, denials: &watch::Sender<u64>) {
    if text.contains(QUESTION) {
        denials.send_modify(|count| *count += 1);
    } else if text
        .to_ascii_lowercase()
        .contains("violation for subscription")
    {
        tracing::error!(
            reason = text,
            "the broker denied a subscription, so its calls do not arrive: pass the skill to `broker-config --serves`, \
             reload the broker, and restart this worker"
        );
    } else {
        tracing::warn!(reason = text, "the broker reported an error");
    }
}

impl Link {
    /// For the credentials, see [`connection::authenticated`].
    pub async fn open(
        url: &BrokerUrl,
        user: &str,
        password: &str,
        tls: Tls,
    ) -> Result<Self, ConnectError> {
        let (denial_sender, denials) = watch::channel(0);
        let outage = Outage::default();
        let mut options = connection::authenticated(url, user, password)?;
        if let Some(ca_file) = tls.ca_file {
            options = options.add_root_certificates(ca_file);
        }
        if let Some((certificate, key)) = tls.client {
            options = options.add_client_certificate(certificate, key);
        }
        let options = options
            .name("worker")
            .custom_inbox_prefix(format!("_INBOX_{user}"))
            .subscription_capacity(WAITING_MAX)
            .max_reconnects(None)
            .ping_interval(PING_INTERVAL)
            .connection_timeout(CONNECT_TIMEOUT)
            .event_callback(move |event| {
                if let Event::ServerError(ServerError::Other(text)) = &event {
                    report_broker_error(text, &denial_sender);
                } else {
                    outage.report(&event);
                }
                std::future::ready(())
            });
        let client = Box::pin(connection::log_in(options, url)).await?;
        Ok(Self {
            client,
            refused: Arc::new(Mutex::new(denials)),
        })
    }

    /// Waits until the broker has processed everything that was sent. The client's own flush returns as soon as the
    /// bytes are written.
    ///
    /// The broker processes a connection's messages in order. Its response to a request therefore arrives after it
    /// has processed all earlier messages, and after everything that it had already sent. A broker with an older
    /// configuration denies the request, which gives the same guarantee.
    pub async fn flush(&self) -> Result<(), Unanswered> {
        self.ask().await.map(drop)
    }

    /// Returns `None` if the broker does not report them.
    pub async fn permissions(&self) -> Result<Option<ReportedPermissions>, Unanswered> {
        let response = self.ask().await?;
        let report = response.and_then(|it| serde_json::from_slice::<AccountReport>(&it).ok());
        Ok(report.map(|it| it.data.permissions.unwrap_or_default()))
    }

    /// Returns the broker's response to [`QUESTION`], unless it has refused to give one.
    async fn ask(&self) -> Result<Option<Bytes>, Unanswered> {
        let mut denials = self.refused.lock().await;
        denials.mark_unchanged();
        let request = Request::new().payload(Bytes::new()).timeout(None);
        let responded = async {
            tokio::select! {
                // A "no responders" error from the broker also counts as a response.
                response = self.client.send_request(QUESTION, request) => response.ok().map(|it| it.payload),
                _ = denials.changed() => None,
            }
        };
        Ok(timeout(ANSWERED_WITHIN, responded).await?)
    }

    /// Ends a subscription without losing a call. Calls that the broker sent before it processed the unsubscribe
    /// can still be read, after which the subscription yields nothing more.
    ///
    /// The client's own `drain` removes the subscription as soon as the request is written, and drops in-flight
    /// messages.
    pub async fn end(&self, subscriber: &mut Subscriber) -> Result<(), Unanswered> {
        subscriber.unsubscribe_after(AT_ONCE).await?;
        let flushed = self.flush().await;
        subscriber.unsubscribe().await?;
        flushed
    }
}
