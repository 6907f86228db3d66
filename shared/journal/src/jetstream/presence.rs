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
}

#[derive(Deserialize)]
struct ConsumerReport {
    num_pending: u64,
    num_ack_pending: u64,
}

impl JetStreamJournal {
    pub(super) async fn service_statuses(&self) -> BTreeMap<Service, Presence> {
        let asked = Service::ALL.into_iter().map(async |service| {
            let counted = timeout(COUNT_TIMEOUT, self.count_backlog(service));
            let (connections, counted) = futures::join!(connections(&self.link, service), counted);
            let work = counted.ok().and_then(Result::ok).flatten();
            let presence = Presence {
                connections,
                pending: work.map(|(waiting, _)| waiting),
                in_flight: work.map(|(_, under_way)| under_way),
            };
            (service, presence)
        });
        join_all(asked).await.into_iter().collect()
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
        let asked = consumers.into_iter().map(async |(stream, consumer)| {
            let info = self.link.consumer(&stream, &consumer, COUNT_TIMEOUT).await;
            info.map(|info: Option<ConsumerReport>| {
                info.map_or((0, 0), |info| (info.num_pending, info.num_ack_pending))
            })
        });
        let asked: Vec<_> = asked.collect();
        let counts: Vec<(u64, u64)> = stream::iter(asked)
            .buffer_unordered(CONCURRENT_QUERIES)
            .try_collect()
            .await?;
        let (waiting, under_way): (Vec<u64>, Vec<u64>) = counts.into_iter().unzip();
        Ok(Some((waiting.iter().sum(), under_way.iter().sum())))
    }
}

/// Counts the connections on which a service receives responses. Returns `None` if the broker does not report them.
async fn connections(link: &Link, service: Service) -> Option<u64> {
    let answered_at = format!("{}.>", inbox_prefix(service.as_str()));
    let question: Value = json!({ "filter_subject": answered_at, "limit": CONNECTIONS_MAX });
    let mut answers = link.reserve_reply().await.ok()?;
    let place = Some(answers.subject.clone());
    let question = question.to_string().into();
    let asked = link.send(CONNECTIONS_QUERY.to_owned(), place, question);
    asked.await.ok()?;
    let due = Instant::now() + RESPONSE_TIMEOUT;
    let mut refused = pin!(link.publish_rejected(CONNECTIONS_QUERY));
    let mut connections = None;
    loop {
        let answer = tokio::select! {
            biased;
            answer = timeout_at(due, answers.next()) => answer,
            _ = &mut refused => return None,
        };
        let Ok(Some(message)) = answer else { break };
        let Ok(report) = serde_json::from_slice::<ConnectionReport>(&message.payload) else {
            continue;
        };
        *connections.get_or_insert(0) += report.data.num_connections;
        if report.server.cluster.is_none() {
            break;
        }
    }
    connections
}
