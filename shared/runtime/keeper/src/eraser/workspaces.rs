//! The retention and erasure requests of each workspace that has any. Only new events are read.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use contracts::{
    erasure::Target,
    event::Event,
    ids::WorkspaceId,
    position::Position,
    record::RecordedEvent,
    retention::RetentionChange,
    subject::{AggregateId, Subject},
    time::Timestamp,
};
use domain::retention::Retention;
use host::{
    aggregate::{check_rules_version, events_after},
    process::Host,
};
use journal::{
    erased::PendingErasure,
    history::{LoadError, ReadConsistency},
};
use tokio::sync::watch;

pub(super) type States = BTreeMap<WorkspaceId, Arc<State>>;

pub(super) struct Workspaces {
    host: Arc<Host>,
    states: watch::Sender<States>,
}

#[derive(Clone, Default)]
pub(super) struct State {
    pub retention: Retention,
    pub period_set_at: Option<Timestamp>,
    /// The catalog sequence of the last event.
    pub sequence: u64,
    /// The epoch of the connection that the events were read on.
    pub epoch: u64,
    /// The catalog sequence of each incomplete record, by version.
    records: BTreeMap<u64, u64>,
}

impl Workspaces {
    pub fn new(host: Arc<Host>) -> Self {
        Self {
            host,
            states: watch::Sender::default(),
        }
    }

    pub fn subscribe(&self) -> watch::Receiver<States> {
        self.states.subscribe()
    }

    /// Returns a workspace's state, confirmed by the catalog's leader.
    pub async fn load(&self, workspace: &WorkspaceId) -> Result<Arc<State>, LoadError> {
        let journal = self.host.journal.as_ref();
        let aggregate = AggregateId::erasures(workspace.clone());
        let epoch = journal.epoch();
        let known = self
            .states
            .borrow()
            .get(workspace)
            .cloned()
            .unwrap_or_default();
        let head = known.retention.head.as_ref();
        let (mut state, events) = match events_after(journal, &aggregate, head, known.epoch).await?
        {
            Some(events) if events.is_empty() => return Ok(known),
            Some(events) => (State::clone(&known), events),
            None => (
                State::default(),
                journal.load(&aggregate, ReadConsistency::Confirmed).await?,
            ),
        };
        state.epoch = epoch;
        for (position, recorded) in &events {
            check_rules_version(recorded)?;
            state = state.evolve(*position, recorded);
        }
        let state = Arc::new(state);
        self.states.send_modify(|states| {
            let known = states.entry(workspace.clone()).or_default();
            // A concurrent call may have read further.
            if known.sequence <= state.sequence {
                *known = Arc::clone(&state);
            }
            let deadlines = states
                .values()
                .flat_map(|it| it.retention.deleting().values());
            self.host
                .metrics
                .archiving
                .set_erasure_deadline(deadlines.min().copied());
        });
        Ok(state)
    }
}

impl State {
    pub fn requested(&self) -> BTreeSet<Target> {
        self.retention.requests.pending().map(|it| it.0).collect()
    }

    /// Returns the catalog sequence of the record with this version, unless it is complete.
    pub fn incomplete_record(&self, version: u64) -> Option<u64> {
        self.records.get(&version).copied()
    }

    /// Returns whether the erasure is one of the workspace's incomplete ones.
    pub fn is_deleting(&self, workspace: &WorkspaceId, erasure: &PendingErasure) -> bool {
        erasure.subject.parse::<Subject>().is_ok_and(|it| {
            it.aggregate.workspace() == workspace && self.records.contains_key(&it.version)
        })
    }

    fn evolve(mut self, position: Position, recorded: &RecordedEvent) -> Self {
        self.retention = self.retention.evolve(recorded);
        self.sequence = position.sequence;
        self.records.insert(recorded.version(), position.sequence);
        self.records
            .retain(|version, _| self.retention.deleting().contains_key(version));
        if let Event::RetentionChanged(event) = &recorded.event
            && matches!(event.change, RetentionChange::KeepMs(_))
        {
            self.period_set_at = Some(event.changed_at);
        }
        self
    }
}
