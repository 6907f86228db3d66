//! Detects lost worker connections by querying the broker.
//!
//! A worker can respond to a request only on the connection that delivered it. If that connection is lost, the
//! worker cannot respond, and the caller is not notified. The broker tracks all connections, so this module polls
//! it with one query on behalf of all waiting callers.
//!
//! A worker that shuts down gracefully first unsubscribes and responds to its pending requests, so its disconnect
//! does not count as a loss. A server that is down cannot report its lost connections, but its workers reconnect to
//! other servers. While a server is down, and only then, a new worker connection therefore also indicates a loss.

use std::{collections::BTreeMap, pin::pin};

use contracts::{subject::SKILL_ROOT, time::Timestamp};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{
    sync::Mutex,
    time::{Duration, Instant, sleep, timeout_at},
};

use super::link::Link;
use crate::permissions::CONNECTIONS_QUERY;

/// How long a call waits before the broker is polled, and the polling interval. Most calls finish sooner and cause
/// no polling.
const POLL_INTERVAL: Duration = Duration::from_secs(3);

/// How long to wait for the other servers of a cluster after the first has responded. Each reports its own connections.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);

/// The polling delay after the broker rejects the query, as one with an older configuration does.
const REJECTION_BACKOFF: Duration = Duration::from_hours(1);

/// The time allowed for the clients of a lost server to reconnect elsewhere.
const RECONNECT_GRACE: Duration = Duration::from_mins(1);

/// The maximum number of connections in one server's response: open connections that serve skills, and recently
/// closed connections.
const OPEN_MAX: u16 = 1024;
const CLOSED_MAX: u16 = 256;

/// The last known connections of all workers.
#[derive(Default)]
pub(super) struct WorkerConnections(Mutex<KnownConnections>);

#[derive(Default)]
struct KnownConnections {
    /// When the broker may next be polled. `None` before the first poll.
    next_poll: Option<Instant>,
    /// All known servers by ID. The value is when the server stopped responding, or `None` if it responded to the
    /// last poll.
    servers: BTreeMap<String, Option<Instant>>,
    connections: Vec<ConnectionChange>,
}

/// The most recent state change of a connection: opened or closed.
struct ConnectionChange {
    at: Instant,
    is_closed: bool,
    /// The subjects that this connection serves, or served until it closed.
    subjects: Vec<String>,
}

/// One server's response.
#[derive(Deserialize)]
struct ConnectionReport {
    server: Server,
    data: Connections,
}

#[derive(Deserialize)]
struct Server {
    id: String,
}

#[derive(Deserialize)]
struct Connections {
    now: Timestamp,
    connections: Vec<Connection>,
}

#[derive(Deserialize)]
struct Connection {
    start: Timestamp,
    #[serde(default)]
    stop: Option<Timestamp>,
    #[serde(default, rename = "subscriptions_list")]
    subjects: Vec<String>,
}

impl WorkerConnections {
    /// Waits until a connection that served `subject` is lost after `since`. Never returns if the broker does not report
    /// connections.
    pub async fn wait_for_loss(&self, link: &Link, subject: &str, since: Instant) {
        loop {
            sleep(POLL_INTERVAL).await;
            if self.has_lost(link, subject, since).await {
                return;
            }
        }
    }

    async fn has_lost(&self, link: &Link, subject: &str, since: Instant) -> bool {
        let mut known = self.0.lock().await;
        if known
            .next_poll
            .is_none_or(|next_poll_at| next_poll_at <= Instant::now())
            && link.is_connected()
        {
            // If this future is dropped during the request, the state is unchanged and the next waiting caller
            // polls again.
            let (delay, reports) = poll_servers(link).await;
            known.next_poll = Some(Instant::now() + delay);
            if !reports.is_empty() {
                known.update(reports);
            }
        }
        known.has_lost(subject, since)
    }
}

impl KnownConnections {
    fn has_lost(&self, subject: &str, since: Instant) -> bool {
        let misses_server = self.servers.values().any(Option::is_some);
        let mut lost = self.connections.iter();
        lost.any(|it| {
            let counts = it.is_closed || misses_server;
            counts && it.at >= since && it.subjects.iter().any(|served| served == subject)
        })
    }

    fn update(&mut self, reports: Vec<(ConnectionReport, Instant)>) {
        let now = Instant::now();
        for silent in self.servers.values_mut() {
            silent.get_or_insert(now);
        }
        self.connections.clear();
        for (ConnectionReport { server, data }, received_at) in reports {
            self.servers.insert(server.id, None);
            self.connections
                .extend(data.connections.into_iter().map(|it| {
                    // Compute the age of the change on the broker's clock, then convert it to a local instant.
                    let ago = data.now.since_ms(it.stop.unwrap_or(it.start));
                    let at = received_at.checked_sub(Duration::from_millis(ago));
                    ConnectionChange {
                        at: at.unwrap_or(received_at),
                        is_closed: it.stop.is_some(),
                        subjects: it.subjects,
                    }
                }));
        }
        let is_awaited = |since: &Instant| since.elapsed() < RECONNECT_GRACE;
        self.servers
            .retain(|_, silent| silent.as_ref().is_none_or(is_awaited));
    }
}

/// Polls the servers. Returns the delay before the next poll, and each response with its arrival time.
async fn poll_servers(link: &Link) -> (Duration, Vec<(ConnectionReport, Instant)>) {
    let mut reports = Vec::new();
    let Ok(mut responses) = link.reserve_reply().await else {
        return (POLL_INTERVAL, reports);
    };
    let served = format!("{SKILL_ROOT}.>");
    let queries = [
        json!({ "filter_subject": served, "subscriptions": true, "limit": OPEN_MAX }),
        // The second query lists closed connections.
        json!({ "state": 1, "sort": "stop", "subscriptions": true, "limit": CLOSED_MAX }),
    ];
    for query in queries.iter().map(Value::to_string) {
        let reply_subject = Some(responses.subject.clone());
        let sent = link.send(CONNECTIONS_QUERY.to_owned(), reply_subject, query.into());
        if sent.await.is_err() {
            return (POLL_INTERVAL, reports);
        }
    }
    // A busy broker responds late, and is also the most likely to drop a connection.
    let mut deadline = Instant::now() + POLL_INTERVAL;
    let mut rejection = pin!(link.publish_rejected(CONNECTIONS_QUERY));
    loop {
        let response = tokio::select! {
            biased;
            response = timeout_at(deadline, responses.next()) => response,
            _ = &mut rejection => return (REJECTION_BACKOFF, reports),
        };
        let Ok(Some(message)) = response else { break };
        deadline = deadline.min(Instant::now() + RESPONSE_TIMEOUT);
        if let Ok(response) = serde_json::from_slice::<ConnectionReport>(&message.payload) {
            reports.push((response, Instant::now()));
        }
    }
    (POLL_INTERVAL / 2, reports)
}
