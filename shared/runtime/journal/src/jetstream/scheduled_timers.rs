//! Lists scheduled timers using the broker's subject index.

use std::collections::BTreeMap;

use contracts::{
    event::Service,
    ids::WorkspaceId,
    subject::{AggregateId, Shard},
};
use serde::Deserialize;
use serde_json::json;

use super::{
    call::{CallError, READ_TIMEOUT},
    inbox::fetch_message,
    journal::JetStreamJournal,
};
use crate::{Unavailable, layout::TIMERS, timer::Timer};

#[derive(Deserialize)]
struct Info {
    /// The number of subjects that match the filter, across all pages.
    #[serde(default)]
    total: usize,
    state: State,
}

#[derive(Deserialize)]
struct State {
    #[serde(default)]
    subjects: Option<BTreeMap<String, u64>>,
}

impl JetStreamJournal {
    /// Lists the executions that have this timer. Queries one shard at a time to keep responses small.
    pub(super) async fn executions_with_timer(
        &self,
        service: Service,
        workspace: &WorkspaceId,
        key: &str,
    ) -> Result<Vec<AggregateId>, Unavailable> {
        let mut executions = Vec::new();
        for shard in Shard::all() {
            let filter = Timer::armed_filter(service, workspace, Some(shard), key);
            let listed = self.timers(&filter).await;
            let subjects = listed.map_err(|error| {
                Unavailable::new(format!("list timers with key `{key}`"), error)
            })?;
            executions.extend(subjects.iter().filter_map(|it| Timer::armed_for(it)));
        }
        Ok(executions)
    }

    /// Lists the first `count` executions that have this timer, in the order of the stream.
    pub(super) async fn first_executions_with_timer(
        &self,
        service: Service,
        workspace: &WorkspaceId,
        key: &str,
        count: usize,
    ) -> Result<Vec<AggregateId>, Unavailable> {
        let filter = Timer::armed_filter(service, workspace, None, key);
        let mut executions = Vec::new();
        let mut next = 1;
        for _ in 0..count {
            let request = json!({ "seq": next, "next_by_subj": filter });
            let found = fetch_message(&self.link, TIMERS, request).await;
            let found = found.map_err(|error| {
                Unavailable::new(format!("read timers with key `{key}`"), error)
            })?;
            let Some(found) = found else { break };
            next = found.seq + 1;
            // A timer that is replaced during the listing appears twice.
            let execution = Timer::armed_for(&found.subject).filter(|it| !executions.contains(it));
            executions.extend(execution);
        }
        Ok(executions)
    }

    pub(super) async fn timer_keys(
        &self,
        service: Service,
        aggregate: &AggregateId,
    ) -> Result<Vec<String>, Unavailable> {
        let listed = self
            .timers(&Timer::aggregate_filter(service, aggregate))
            .await;
        let subjects =
            listed.map_err(|error| Unavailable::new("list the timers of an aggregate", error))?;
        Ok(subjects
            .iter()
            .filter_map(|it| contracts::subject::decode_token(it.rsplit_once('.')?.1))
            .collect())
    }

    async fn timers(&self, filter: &str) -> Result<Vec<String>, CallError> {
        let operation = format!("STREAM.INFO.{TIMERS}");
        let mut timers = Vec::new();
        loop {
            let page = json!({ "subjects_filter": filter, "offset": timers.len() });
            let request = self.link.api_with_retries(&operation, &page, READ_TIMEOUT);
            let Info { total, state } = request.await?;
            let subjects = state.subjects.unwrap_or_default();
            let is_last = subjects.is_empty() || timers.len() + subjects.len() >= total;
            timers.extend(subjects.into_keys());
            if is_last {
                return Ok(timers);
            }
        }
    }
}
