//! The status of each service according to the broker: whether it is connected, and the size of its backlog. The
//! services themselves are not queried.

use std::{collections::BTreeMap, pin::pin, time::Duration};

use contracts::event::Service;
use futures::{StreamExt as _, TryStreamExt as _, future::join_all, stream};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout, timeout_at};

use super::{JetStreamJournal, call::CallError, link::Link};
use crate::{
    delivery::{log_consumers, name_for},
    permissions::{CONNECTIONS_QUERY, inbox_prefix},
    presence::Presence,
};

/// How long to wait for the servers of a cluster to respond. A single server responds immediately.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);

/// The timeout for collecting all counts for one service.
const COUNT_TIMEOUT: Duration = Duration::from_secs(2);

/// The number of consumers queried concurrently.
const CONCURRENT_QUERIES: usize = 16;

/// The maximum number of connections counted per server.
const CONNECTIONS_MAX: u16 = 1024;

#[derive(Deserialize)]
struct ConnectionReport {
    server: Server,
    data: Connections,
}

#[derive(Deserialize)]
struct Server {
    /// Absent if there is only one server.
    cluster: Option<String>,
}

#[derive(Deserialize)]
struct Connections {
    num_connections: u64,
    #[serde(rename = "connections")]
    clients: Option<Vec<Client>>,
}

#[derive(Deserialize)]
struct Client {
    name: Option<String>,
}

#[derive(Deserialize)]
struct ConsumerReport {
    num_pending: u64,
    num_ack_pending: u64,
}

impl JetStreamJournal {
    pub(super) async fn service_statuses(&self) -> BTreeMap<Service, Presence> {
        let queries = Service::ALL.into_iter().map(async |service| {
            let counts = timeout(COUNT_TIMEOUT, self.count_backlog(service));
            let (connections, counts) = futures::join!(connections(&self.link, service), counts);
            let backlog = counts.ok().and_then(Result::ok).flatten();
            let presence = Presence {
                connections,
                pending: backlog.map(|(waiting, _)| waiting),
                in_flight: backlog.map(|(_, under_way)| under_way),
            };
            (service, presence)
        });
        join_all(queries).await.into_iter().collect()
    }

    /// Counts a service's pending and in-progress messages. Returns `None` if it has no consumers.
    async fn count_backlog(&self, service: Service) -> Result<Option<(u64, u64)>, CallError> {
        let consumers = log_consumers().filter(|(of, _, _)| *of == service);
        let consumers: Vec<_> = consumers
            .flat_map(|(_, purpose, event)| {
                let streams = self.count.streams_of(event).into_iter();
                streams.map(move |stream| (stream.name(), name_for(service, purpose, event)))
            })
            .collect();
        if consumers.is_empty() {
            return Ok(None);
        }
        let queries = consumers.into_iter().map(async |(stream, consumer)| {
            let info = self.link.consumer(&stream, &consumer, COUNT_TIMEOUT).await;
            info.map(|info: Option<ConsumerReport>| {
                info.map_or((0, 0), |info| (info.num_pending, info.num_ack_pending))
            })
        });
        let queries: Vec<_> = queries.collect();
        let counts: Vec<(u64, u64)> = stream::iter(queries)
            .buffer_unordered(CONCURRENT_QUERIES)
            .try_collect()
            .await?;
        let (pending, in_flight): (Vec<u64>, Vec<u64>) = counts.into_iter().unzip();
        Ok(Some((pending.iter().sum(), in_flight.iter().sum())))
    }
}

/// Counts a service's broker connections, identified by their subscription to the service's reply inbox. Returns
/// `None` if the broker does not report connections.
async fn connections(link: &Link, service: Service) -> Option<u64> {
    let inbox_filter = format!("{}.>", inbox_prefix(service.as_str()));
    count_subscribers(link, &inbox_filter, u64::MAX).await
}

/// Counts the connections that subscribe to a subject. Stops waiting for further servers once there are `enough`.
pub(super) async fn count_subscribers(link: &Link, subject: &str, enough: u64) -> Option<u64> {
    query_subscribers(link, subject, enough, |_| {}).await
}

/// Lists the connected services, and whether each has a process of a release that cannot read a storage.
pub(super) async fn running_services(link: &Link) -> BTreeMap<Service, bool> {
    let queries = Service::ALL.into_iter().map(async |service| {
        let inbox_filter = format!("{}.>", inbox_prefix(service.as_str()));
        let mut is_outdated = false;
        let visit = |it: Client| is_outdated |= it.name.as_deref() == Some(service.as_str());
        let count = query_subscribers(link, &inbox_filter, u64::MAX, visit).await?;
        (count > 0).then_some((service, is_outdated))
    });
    join_all(queries).await.into_iter().flatten().collect()
}

async fn query_subscribers(
    link: &Link,
    subject: &str,
    enough: u64,
    mut visit: impl FnMut(Client),
) -> Option<u64> {
    let query: Value = json!({ "filter_subject": subject, "limit": CONNECTIONS_MAX });
    let mut responses = link.reserve_reply().await.ok()?;
    let reply_subject = Some(responses.subject.clone());
    let query = query.to_string().into();
    let queries = link.send(CONNECTIONS_QUERY.to_owned(), reply_subject, query);
    queries.await.ok()?;
    let deadline = Instant::now() + RESPONSE_TIMEOUT;
    let mut rejection = pin!(link.publish_rejected(CONNECTIONS_QUERY));
    let mut connections = None;
    loop {
        let response = tokio::select! {
            biased;
            response = timeout_at(deadline, responses.next()) => response,
            _ = &mut rejection => return None,
        };
        let Ok(Some(message)) = response else { break };
        let Ok(report) = serde_json::from_slice::<ConnectionReport>(&message.payload) else {
            continue;
        };
        *connections.get_or_insert(0) += report.data.num_connections;
        for client in report.data.clients.into_iter().flatten() {
            visit(client);
        }
        if report.server.cluster.is_none() || connections >= Some(enough) {
            break;
        }
    }
    connections
}
