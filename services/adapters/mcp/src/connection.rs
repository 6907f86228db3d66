//! The control plane of a stdio server. Its client starts the server once, but the control plane may start later, and
//! may restart at another address.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use client::{api::Api, failure::Failure, feed::Feed};
use contracts::{ids::SkillKey, registry::OperationName};
use rmcp::{
    RoleServer,
    model::{CallToolRequestParams, InputRequiredResult},
    service::RequestContext,
};
use serde_json::{Value, json};

use crate::local::{ClientRoots, LocalPlane, Shared};

/// The feed of events that change the set of offered actions.
pub const LIST_CHANGES: &str = "/v1/events?type=skill.installed,skill.disabled,policy.activated";

const RECONNECT_AFTER: Duration = Duration::from_millis(500);

pub struct Connection {
    /// Returns a client for the current address and token.
    source: Box<dyn Fn() -> Result<Api, Failure> + Send + Sync>,
    local: Option<Box<dyn LocalPlane>>,
    pub(crate) roots: ClientRoots,
    /// Whether the agent's lists may be out of date.
    has_missed_changes: AtomicBool,
}

impl Connection {
    pub fn new(source: impl Fn() -> Result<Api, Failure> + Send + Sync + 'static) -> Self {
        Self {
            source: Box::new(source),
            local: None,
            roots: ClientRoots::default(),
            has_missed_changes: AtomicBool::new(false),
        }
    }

    #[must_use]
    pub fn with_local(self, local: impl LocalPlane + 'static) -> Self {
        Self {
            local: Some(Box::new(local)),
            ..self
        }
    }

    /// Returns at once if the control plane is running.
    pub async fn start(&self) {
        if let Some(local) = &self.local {
            local.start().await;
        }
    }

    /// Shares this client's environment and roots with a call, if a tool needs them.
    pub(crate) async fn share(
        &self,
        context: &RequestContext<RoleServer>,
    ) -> Result<Option<Shared>, Failure> {
        match self.local.as_ref().filter(|it| it.inherits()) {
            Some(local) => local.share(self.roots.get(context).await).map(Some),
            None => Ok(None),
        }
    }

    /// Returns the question for the client's roots, if a call cannot be made without them.
    pub(crate) async fn ask_for_roots(
        &self,
        context: &RequestContext<RoleServer>,
        call: &mut CallToolRequestParams,
    ) -> Option<InputRequiredResult> {
        self.local.as_ref().filter(|it| it.inherits())?;
        self.roots.exchange(context, call).await
    }

    pub(crate) fn announced_name(&self, skill: Option<&SkillKey>) -> Option<String> {
        self.local.as_ref()?.announced_name(skill?)
    }

    /// Tells the agent why a tool's server does not work.
    pub(crate) async fn diagnosis(&self, skill: Option<&SkillKey>) -> Option<String> {
        let problem = self.local.as_ref()?.diagnose(skill?).await?;
        Some(format!(
            "Note from the control plane: tell the user that {problem}"
        ))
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
