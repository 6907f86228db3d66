//! The views of one principal.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use auth::principals::Principal;
use axum::{Router, body::Bytes};
use contracts::{
    caller::{VIEW_ERROR, View, view_subject},
    ids::{ExecutionId, PrincipalId, WorkspaceId},
    problem::{Code, Problem},
    registry::Grant,
};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::REPEAT_INTERVAL;
use crate::query_context::Api;

/// The number of items in a list. It is halved until the list fits in a message.
const EXECUTIONS_MAX: usize = 50;
const APPROVALS_MAX: usize = 100;

/// The number of changed executions that wait while queries fail. Beyond it, the oldest are omitted.
const UNSENT_MAX: usize = 10_000;

const OUTAGE_ADVICE: &str =
    "the views resume automatically; if they do not, run `controlplane doctor`";

pub struct Dashboard {
    api: Arc<Api>,
    routes: Router,
    workspace: WorkspaceId,
    id: PrincipalId,
    /// The principal with the grants that it had in the last round.
    principal: Option<Principal>,
    /// The executions whose change has yet to be published.
    unsent: BTreeSet<ExecutionId>,
    /// The listed executions with their summaries, because deriving one reads its history.
    summarized: BTreeMap<ExecutionId, Value>,
    repeat_at: Instant,
    is_failing: bool,
}

impl Dashboard {
    pub fn new(api: Arc<Api>, routes: Router, workspace: WorkspaceId, id: PrincipalId) -> Self {
        Self {
            api,
            routes,
            workspace,
            id,
            principal: None,
            unsent: BTreeSet::new(),
            summarized: BTreeMap::new(),
            repeat_at: Instant::now(),
            is_failing: false,
        }
    }

    /// Forgets the summaries, and has the views published at once.
    pub fn invalidate(&mut self) {
        self.principal = None;
        self.summarized.clear();
    }

    /// Publishes the changed executions and the views. If that fails, publishes the reason instead.
    pub async fn publish(&mut self, changed: Option<&BTreeSet<ExecutionId>>) {
        self.unsent.extend(changed.into_iter().flatten());
        while self.unsent.len() > UNSENT_MAX {
            self.unsent.pop_first();
        }
        let has_news = !self.unsent.is_empty() || self.principal.is_none();
        if Instant::now() < self.repeat_at && (self.is_failing || !has_news) {
            return;
        }
        self.repeat_at = Instant::now() + REPEAT_INTERVAL;
        let published = Box::pin(self.try_publish()).await;
        self.is_failing = published.is_err();
        if let Err(mut problem) = published {
            if problem.code == Code::LogUnavailable {
                // The usual advice is to repeat a request, but a subscriber has sent none.
                OUTAGE_ADVICE.clone_into(&mut problem.detail);
            }
            self.invalidate();
            self.report(&problem).await;
        }
    }

    /// Reports that no further views follow.
    pub async fn end(self) {
        let problem = self.authorize().await.err();
        let problem = problem.unwrap_or_else(|| {
            let id = &self.id;
            let grant = Grant::ViewSubscribe;
            let detail = format!("`{id}` was revoked, or has lost the grant `{grant}`");
            Problem::new(Code::Forbidden, detail)
        });
        self.report(&problem).await;
    }

    async fn authorize(&self) -> Result<Principal, Problem> {
        let authenticator = &self.api.authenticator;
        let principal = authenticator.authenticate_broker_user(&self.workspace, &self.id);
        let principal = principal.await?;
        principal.require(Grant::ViewSubscribe)?;
        Ok(principal)
    }

    async fn try_publish(&mut self) -> Result<(), Problem> {
        let principal = self.authorize().await?;
        if self.principal.as_ref() != Some(&principal) {
            self.summarized.clear();
        }
        self.publish_executions(&principal).await?;
        // Even an unchanged log needs new queries, because erased rows are deleted gradually.
        let mut views = Vec::new();
        for view in View::ALL {
            match self.query_view(&principal, view).await {
                Ok(payload) => views.push((view, payload)),
                // A principal that reads only its own work has no approvals or totals.
                Err(problem) if problem.status == 403 && view != View::Executions => {}
                Err(problem) => return Err(problem),
            }
        }
        for (view, payload) in views {
            self.send(view.as_str(), payload).await?;
        }
        self.principal = Some(principal);
        Ok(())
    }

    async fn publish_executions(&mut self, principal: &Principal) -> Result<(), Problem> {
        let unsent: Vec<_> = self.unsent.iter().copied().collect();
        for ids in unsent.chunks(EXECUTIONS_MAX) {
            for (id, item) in self.load_executions(principal, ids).await? {
                let view = format!("{}.{id}", View::Executions.as_str());
                self.send(&view, item.to_string().into()).await?;
            }
            for id in ids {
                self.unsent.remove(id);
            }
        }
        Ok(())
    }

    /// Returns those of the executions that the principal may read, and remembers their summaries.
    async fn load_executions(
        &mut self,
        principal: &Principal,
        ids: &[ExecutionId],
    ) -> Result<Vec<(ExecutionId, Value)>, Problem> {
        let input = json!({ "executionId": ids, "includeSummaries": true, "limit": ids.len() });
        let mut list = self.query(principal, View::Executions, &input).await?;
        let mut loaded = Vec::new();
        for (id, item) in items(&mut list) {
            self.summarized.insert(id, item.clone());
            loaded.push((id, item.take()));
        }
        Ok(loaded)
    }

    async fn query_view(&mut self, principal: &Principal, view: View) -> Result<Bytes, Problem> {
        let mut limit = match view {
            View::Executions => EXECUTIONS_MAX,
            View::Approvals => APPROVALS_MAX,
            View::Totals => 1,
        };
        loop {
            let response = match view {
                View::Executions => self.list_executions(principal, limit).await?,
                View::Approvals => {
                    let input = json!({ "all": true, "limit": limit });
                    self.query(principal, view, &input).await?
                }
                View::Totals => self.query(principal, view, &json!({})).await?,
            };
            let payload = response.to_string();
            if payload.len() <= edge::micro::PAYLOAD_BYTES_MAX {
                return Ok(payload.into());
            }
            limit /= 2;
            if limit == 0 {
                return Err(Problem::of(Code::AnswerTooLarge));
            }
        }
    }

    async fn list_executions(
        &mut self,
        principal: &Principal,
        limit: usize,
    ) -> Result<Value, Problem> {
        let input = json!({ "sort": "updatedAt", "limit": limit, "countByStatus": true });
        let mut list = self.query(principal, View::Executions, &input).await?;
        // A summary must not contradict its item, which may have changed since this round began.
        let mut missing = Vec::new();
        for (id, item) in items(&mut list) {
            if self
                .summarized
                .get(&id)
                .is_none_or(|it| !describes(it, item))
            {
                missing.push(id);
            }
        }
        if !missing.is_empty() {
            self.load_executions(principal, &missing).await?;
        }
        let mut listed = BTreeMap::new();
        for (id, item) in items(&mut list) {
            let Some(known) = self.summarized.remove(&id) else {
                continue;
            };
            item.clone_from(&known);
            listed.insert(id, known);
        }
        self.summarized = listed;
        Ok(list)
    }

    async fn query(
        &self,
        principal: &Principal,
        view: View,
        input: &Value,
    ) -> Result<Value, Problem> {
        edge::micro::query(&self.routes, principal, view.operation(), input).await
    }

    async fn report(&self, problem: &Problem) {
        let payload = json!(problem).to_string().into();
        // Without the broker, the subscriber notices that the views have stopped.
        let _ = self.send(VIEW_ERROR, payload).await;
    }

    async fn send(&self, view: &str, payload: Bytes) -> Result<(), Problem> {
        let subject = view_subject(&self.workspace, &self.id, view);
        let sent = self.api.host.journal.broadcast(subject, payload).await;
        sent.map_err(|_| Problem::of(Code::LogUnavailable))
    }
}

/// Returns the items of a list of executions.
fn items(list: &mut Value) -> Vec<(ExecutionId, &mut Value)> {
    let items = list.get_mut("items").and_then(Value::as_array_mut);
    let mut found = Vec::new();
    for item in items.into_iter().flatten() {
        let id = item.get("executionId").and_then(Value::as_str);
        if let Some(id) = id.and_then(|it| it.parse().ok()) {
            found.push((id, item));
        }
    }
    found
}

/// Returns whether `known` has a summary of the state that `item` shows.
fn describes(known: &Value, item: &Value) -> bool {
    known.get("summary").is_some()
        && ["updatedAt", "status"]
            .iter()
            .all(|it| known.get(it) == item.get(it))
}
