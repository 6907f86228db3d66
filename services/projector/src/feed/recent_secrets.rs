//! The secrets of the executions that a workspace feed has sent events of most recently.

use std::{collections::VecDeque, sync::Arc};

use contracts::{
    event::EventName,
    facts::Actor,
    problem::Problem,
    record::RecordedEvent,
    subject::{AggregateId, AggregateKind},
};
use host::process::Host;
use masking::{SecretCollector, Secrets};

use crate::{
    database::{read::Reader, rows::StateAfterEvent},
    query_context::Api,
    secrets,
};

/// The limits of the cache. The latest execution is kept regardless of its size.
const EXECUTIONS_MAX: usize = 64;
const BYTES_MAX: usize = 16 * 1024 * 1024;

pub struct RecentSecrets {
    host: Arc<Host>,
    reader: Reader,
    /// The most recently used execution is last.
    executions: VecDeque<(AggregateId, SecretCollector)>,
    /// The secrets of the current event, if they are not cached.
    current: SecretCollector,
}

impl RecentSecrets {
    pub fn new(api: &Api) -> Self {
        Self {
            host: Arc::clone(&api.host),
            reader: api.reader.clone(),
            executions: VecDeque::new(),
            current: SecretCollector::default(),
        }
    }

    /// Returns the secrets to mask in an event that the read model has stored. Manifests and policies are not masked.
    pub async fn for_event(
        &mut self,
        event: &RecordedEvent,
        state: Option<&StateAfterEvent>,
        requester: Option<&Actor>,
    ) -> Result<Option<&Secrets>, Problem> {
        let aggregate = &event.subject.aggregate;
        self.current = SecretCollector::default();
        if matches!(
            aggregate.kind(),
            AggregateKind::Skill | AggregateKind::Policy
        ) {
            return Ok(None);
        }
        let workspace = aggregate.workspace();
        let task = secrets::task_of(requester);
        if matches!(
            event.event.name(),
            EventName::TaskOpened | EventName::TaskContinued | EventName::SubtaskOpened
        ) {
            secrets::add_task(
                &self.host,
                &self.reader,
                workspace,
                aggregate.id().parse().ok(),
                &mut self.current.secrets,
            )
            .await?;
        }
        if aggregate.kind() != AggregateKind::Execution {
            secrets::add_event(&self.host, &mut self.current, event).await?;
        } else if task.is_some() || state.is_none_or(|it| it.may_have_secrets) {
            let index = self.executions.iter().position(|(id, _)| id == aggregate);
            let mut collector = index
                .and_then(|it| self.executions.remove(it))
                .map(|(_, it)| it)
                .unwrap_or_default();
            if index.is_none() {
                secrets::add_task(
                    &self.host,
                    &self.reader,
                    workspace,
                    task,
                    &mut collector.secrets,
                )
                .await?;
            }
            secrets::catch_up(&self.host, &self.reader, aggregate, &mut collector).await?;
            if !collector.is_empty() {
                self.make_room();
                self.executions.push_back((aggregate.clone(), collector));
                return Ok(self.executions.back().map(|(_, it)| &it.secrets));
            }
        }
        Ok(Some(&self.current.secrets))
    }

    fn make_room(&mut self) {
        while self.executions.len() >= EXECUTIONS_MAX
            || self
                .executions
                .iter()
                .map(|(_, it)| it.secrets.memory_size())
                .sum::<usize>()
                > BYTES_MAX
        {
            self.executions.pop_front();
        }
    }
}
