//! The state of services and workers, from what the broker knows.

use std::time::Duration;

use serde::Deserialize;
use serde_json::json;

use crate::{Journal, permissions::LISTENERS_QUESTION, request::Request};

/// The broker's time limit for counting subscribers. It answers from memory.
const COUNTED_WITHIN: Duration = Duration::from_millis(500);

/// What is known of one service. Everything is absent that the broker does not tell.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Presence {
    /// Connections of its processes. Each process has one or two.
    pub connections: Option<u64>,
    /// Messages that no process has received yet. Absent for a service that consumes none.
    pub waiting: Option<u64>,
    /// Messages that were received and are not finished.
    pub under_way: Option<u64>,
}

/// Whether any connection subscribes to a subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subscribed {
    Yes,
    No,
    /// The first server of a cluster to respond has no such connection. Another one may.
    NotOnThisServer,
}

/// Queries the broker for subscribers. Returns `None` if it does not respond.
pub async fn subscribed(journal: &dyn Journal, subject: &str) -> Option<Subscribed> {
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
        subject: LISTENERS_QUESTION.to_owned(),
        headers: Vec::new(),
        payload: query.to_string().into(),
        timeout: COUNTED_WITHIN,
        apart: false,
    };
    let reply = journal.request(request).await.ok()?;
    let Report { server, data } = serde_json::from_slice(&reply.payload).ok()?;
    Some(match (data.num_connections, server.cluster) {
        (0, Some(_)) => Subscribed::NotOnThisServer,
        (0, None) => Subscribed::No,
        _ => Subscribed::Yes,
    })
}
