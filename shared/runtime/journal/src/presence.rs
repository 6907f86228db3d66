//! The status of services and workers, according to the broker.

use std::time::Duration;

use serde::Deserialize;
use serde_json::json;

use crate::{Journal, permissions::CONNECTIONS_QUERY, request::Request};

/// The timeout for counting subscribers. The broker responds from memory.
const COUNT_TIMEOUT: Duration = Duration::from_millis(500);

/// The status of one service. Fields that the broker does not report are `None`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Presence {
    /// The number of connections from its processes. Each process has one or two.
    pub connections: Option<u64>,
    /// The number of messages not yet delivered to any process. `None` for a service without consumers.
    pub pending: Option<u64>,
    /// The number of messages delivered but not yet finished.
    pub in_flight: Option<u64>,
}

/// Whether any connection subscribes to a subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SubscriptionStatus {
    Yes,
    No,
    /// The first cluster server to respond has no such connection, but another server may.
    NotOnThisServer,
}

/// Queries the broker for subscribers. Returns `None` if it does not respond.
pub async fn query_subscribers(journal: &dyn Journal, subject: &str) -> Option<SubscriptionStatus> {
    #[derive(Deserialize)]
    struct Report {
        server: Server,
        data: Connections,
    }
    #[derive(Deserialize)]
    struct Server {
        cluster: Option<String>,
    }
    #[derive(Deserialize)]
    struct Connections {
        num_connections: u64,
    }
    let query = json!({ "filter_subject": subject, "limit": 1 });
    let request = Request {
        subject: CONNECTIONS_QUERY.to_owned(),
        headers: Vec::new(),
        payload: query.to_string().into(),
        timeout: COUNT_TIMEOUT,
        dedicated_connection: false,
    };
    let reply = journal.request(request).await.ok()?;
    let Report { server, data } = serde_json::from_slice(&reply.payload).ok()?;
    Some(match (data.num_connections, server.cluster) {
        (0, Some(_)) => SubscriptionStatus::NotOnThisServer,
        (0, None) => SubscriptionStatus::No,
        _ => SubscriptionStatus::Yes,
    })
}
