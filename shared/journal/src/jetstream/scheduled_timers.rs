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
            let filter = Timer::armed_filter(service, workspace, shard, key);
            let listed = self.timers(&filter).await;
            let subjects = listed.map_err(|error| {
                Unavailable::new(format!("list timers with key `{key}`"), error)
            })?;
            executions.extend(subjects.iter().filter_map(|it| Timer::armed_for(it)));
        }
        Ok(executions)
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
