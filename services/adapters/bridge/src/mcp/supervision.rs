//! Learns a server's state: whether it can be reached, and whether its tools are the signed ones.

use std::{collections::BTreeSet, convert::Infallible, time::Duration};

use contracts::{
    ids::ActionName,
    operations::health::{ToolState, ToolStatus},
};
use tokio::time::sleep;

use super::{
    Server,
    connection::McpConnection,
    endpoint::Endpoint,
    health::{self, Phase},
    is_signed,
};

/// The reconnect delay, which doubles after each attempt.
const RECONNECT_MIN: Duration = Duration::from_millis(250);
const RECONNECT_MAX: Duration = Duration::from_secs(15);

/// The number of changed tools that a status names.
const NAMED_MAX: usize = 8;

impl Server {
    /// Waits for the first successful connection, and warns about tools that have changed.
    pub async fn wait_until_connected(&self, report: impl Fn(ToolStatus)) {
        let Some(session) = self.sessions.initial() else {
            return;
        };
        let mut pause = RECONNECT_MIN;
        let connection = loop {
            match session.connection().await {
                Ok(connection) => break connection,
                Err(error) => report(health::status(&session.endpoint, &error)),
            }
            sleep(pause).await;
            pause = (pause * 2).min(RECONNECT_MAX);
        };
        self.compare_tools(&connection).await;
    }

    /// Tries once a server that inherits from its clients. It may need a value that only they have, so calls do not wait for
    /// it to work.
    pub async fn try_without_client(servers: &[&Self]) {
        let endpoint = servers.first().and_then(|first| {
            let server = first.sessions.clients.as_ref()?.server_for_listing().ok()?;
            first.sessions.endpoint.with_server(&server).ok()
        });
        if let Some(endpoint) = endpoint {
            Self::probe(servers, endpoint).await;
        }
    }

    /// Reports each change of the state, and tries a server that has failed until it works. `servers` have the same sessions.
    pub async fn supervise(servers: &[&Self], report: impl Fn(ToolStatus)) -> Infallible {
        let Some(health) = servers.first().map(|it| &it.sessions.health) else {
            report(ToolStatus::new(ToolState::Running));
            return std::future::pending().await;
        };
        let reporting = async {
            let mut changes = health.subscribe();
            loop {
                let outage = changes.borrow_and_update().clone();
                report(match outage {
                    Some(outage) => outage.status,
                    None => Self::status_of_tools(servers).await,
                });
                // The sender outlives this call.
                let _ = changes.changed().await;
            }
        };
        let retrying = async {
            let mut changes = health.subscribe();
            let mut pause = RECONNECT_MIN;
            loop {
                let _ = changes
                    .wait_for(|it| it.as_ref().is_some_and(|it| it.phase == Phase::Down))
                    .await
                    .is_ok();
                sleep(pause).await;
                if let Some(outage) = health.outage().filter(|it| it.phase == Phase::Down) {
                    Self::probe(servers, outage.endpoint).await;
                }
                pause = health
                    .outage()
                    .map_or(RECONNECT_MIN, |_outage| (pause * 2).min(RECONNECT_MAX));
            }
        };
        tokio::select! {
            never = reporting => never,
            never = Box::pin(retrying) => never,
        }
    }

    async fn probe(servers: &[&Self], endpoint: Endpoint) {
        let Some(first) = servers.first() else { return };
        let session = first.sessions.probe(endpoint);
        if let Ok(connection) = session.connection().await {
            for server in servers {
                server.compare_tools(&connection).await;
            }
        }
        session.close().await;
    }

    async fn status_of_tools(servers: &[&Self]) -> ToolStatus {
        let mut names = Vec::new();
        for server in servers {
            names.extend(
                server
                    .changed_actions()
                    .await
                    .iter()
                    .map(|it| format!("`{it}`")),
            );
        }
        if names.is_empty() {
            return ToolStatus::new(ToolState::Running);
        }
        if names.len() > NAMED_MAX {
            let more = names.split_off(NAMED_MAX).len();
            names.push(format!("and {more} more"));
        }
        let reason = format!(
            "{} cannot be called until you have reviewed the difference: run `controlplane check --update`",
            names.join(", ")
        );
        ToolStatus::because(ToolState::Changed, reason)
    }

    /// Returns the actions whose calls fail because their tools have changed.
    pub async fn changed_actions(&self) -> BTreeSet<ActionName> {
        self.changed.lock().await.clone()
    }

    /// Compares all tools with the signed ones, and warns about each one that has changed since the last comparison.
    pub(super) async fn compare_tools(&self, connection: &McpConnection) {
        if self.is_personal {
            // One account may lack a tool that others have.
            return;
        }
        let mut changed = BTreeSet::new();
        for (action, known) in self.actions.iter().filter(|(_, it)| it.method.is_tool()) {
            // Without a list, nothing new is known. The next call reconnects.
            let Ok(listed) = connection.tool(&known.tool).await else {
                return;
            };
            if !is_signed(listed.as_ref(), known) {
                changed.insert(action.clone());
            }
        }
        let mut known = self.changed.lock().await;
        for action in changed.difference(&known) {
            tracing::warn!(%action, "the tool differs from the signed one and will not be called: import it again");
        }
        if *known != changed {
            *known = changed;
            self.sessions.health.notify();
        }
    }
}
