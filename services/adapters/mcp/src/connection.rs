//! The control plane of a stdio server. Its client starts the server once, but the control plane may start later, and
//! may restart at another address.

use std::{
    pin::Pin,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use client::{api::Api, failure::Failure, feed::Feed};
use contracts::registry::OperationName;
use serde_json::{Value, json};

/// The feed of events that change the set of offered actions.
pub const LIST_CHANGES: &str = "/v1/events?type=skill.installed,skill.disabled,policy.activated";

const RECONNECT_AFTER: Duration = Duration::from_millis(500);

type Starting = Pin<Box<dyn Future<Output = ()> + Send>>;

pub struct Connection {
    /// Returns a client for the current address and token.
    source: Box<dyn Fn() -> Result<Api, Failure> + Send + Sync>,
    /// Starts a stopped control plane, if that is allowed.
    starter: Option<Box<dyn Fn() -> Starting + Send + Sync>>,
    /// Whether the agent's lists may be out of date.
    has_missed_changes: AtomicBool,
}

impl Connection {
    pub fn new(source: impl Fn() -> Result<Api, Failure> + Send + Sync + 'static) -> Self {
        Self {
            source: Box::new(source),
            starter: None,
            has_missed_changes: AtomicBool::new(false),
        }
    }

    #[must_use]
    pub fn with_starter<F: Future<Output = ()> + Send + 'static>(
        self,
        start: impl Fn() -> F + Send + Sync + 'static,
    ) -> Self {
        Self {
            starter: Some(Box::new(move || Box::pin(start()))),
            ..self
        }
    }

    /// Returns at once if the control plane is running.
    pub async fn start(&self) {
        if let Some(start) = &self.starter {
            start().await;
        }
    }

    pub fn api(&self) -> Result<Api, Failure> {
        (self.source)()
    }

    /// Checks whether an outage caused a failure. If so, the lists are announced as changed once it ends.
    pub async fn is_down(&self) -> bool {
        let probe = async {
            self.api()?
                .call::<Value>(OperationName::ActionList, &json!({ "limit": 1 }))
                .await
        };
        let is_down = probe.await.is_err_and(|it| it.is_outcome_unknown());
        self.has_missed_changes.fetch_or(is_down, Ordering::Relaxed);
        is_down
    }

    /// Calls `announce` whenever the offered actions may have changed. Returns if the caller may not follow them.
    pub async fn follow_changes<F: Future<Output = ()>>(&self, announce: impl Fn() -> F) {
        loop {
            let followed = async {
                let api = self.api()?;
                let mut changes = Feed::until_disconnected(&api, LIST_CHANGES.to_owned());
                changes.connect().await?;
                if self.has_missed_changes.swap(false, Ordering::Relaxed) {
                    announce().await;
                }
                while changes.next().await?.is_some() {
                    announce().await;
                }
                Ok::<_, Failure>(())
            };
            if followed.await.is_err_and(|it| it.status() == Some(403)) {
                return;
            }
            self.has_missed_changes.store(true, Ordering::Relaxed);
            tokio::time::sleep(RECONNECT_AFTER).await;
        }
    }
}
