//! Defines which events make up the evidence of an execution. The party that shows evidence and the
//! party that checks its completeness use the same rule.
//!
//! No proof can show that nothing was left out. But a checkpoint that is signed for some evidence
//! states that it is complete, and anyone who has the whole log can hold the signer to that.

use contracts::{
    canonical::Digest,
    ids::{ExecutionId, WorkspaceId},
    record::Recorded,
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};

/// Largest expected difference between the clocks of two services. Some decisions do not name the
/// catalogue position that they were made on, so their part of the catalogue is found by time.
const CLOCKS_APART_MS: u64 = 60_000;

/// A statement that certain events are the complete evidence of an execution.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shown {
    pub workspace: WorkspaceId,
    pub execution: ExecutionId,
    pub events: u64,
    /// SHA-256 of the hashes of the events: those of the catalogue first, each stream in its order.
    pub digest: Digest,
}

/// The part of the evidence that an event belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// Events that decisions rest on: skills, policies and holds of the workspace, and shared ones.
    Catalogue,
    /// The execution itself, and incidents about it.
    Execution,
}

/// The end of the part of the catalogue that belongs to the evidence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DecidedOn {
    pub sequence: u64,
    pub until: Timestamp,
}

impl Shown {
    pub fn new(workspace: WorkspaceId, execution: ExecutionId, events: &[Digest]) -> Self {
        let hashes: Vec<u8> = events.iter().flat_map(Digest::bytes).copied().collect();
        Self {
            workspace,
            execution,
            events: events.len() as u64,
            digest: Digest::of(&hashes),
        }
    }
}

impl Part {
    /// Returns `None` if the aggregate is not part of the evidence.
    pub fn of(
        workspace: &WorkspaceId,
        execution: ExecutionId,
        aggregate: &AggregateId,
    ) -> Option<Self> {
        let owner = aggregate.workspace();
        match aggregate.kind() {
            AggregateKind::Execution | AggregateKind::Incident => {
                let is_its = owner == workspace && aggregate.execution_id() == Some(execution);
                is_its.then_some(Self::Execution)
            }
            // Nothing is decided on them.
            AggregateKind::Policy if aggregate.is_notices() => None,
            AggregateKind::Skill | AggregateKind::Policy | AggregateKind::Hold => {
                (owner == workspace || owner.is_global()).then_some(Self::Catalogue)
            }
            // These name other executions.
            AggregateKind::Budget | AggregateKind::Schedule => None,
        }
    }
}

impl DecidedOn {
    pub fn nothing() -> Self {
        Self {
            sequence: 0,
            until: Timestamp::from_millis(0),
        }
    }

    /// Extends the part of the catalogue to cover the decision of one more event of the execution.
    pub fn add(&mut self, event: &Recorded) {
        let named = event.event.catalogue().unwrap_or(0);
        self.sequence = self.sequence.max(named);
        self.until = self.until.max(event.time().plus_ms(CLOCKS_APART_MS));
    }

    /// Returns whether an event of the catalogue is part of the evidence. An event that cannot be
    /// read has no time.
    pub fn takes(&self, sequence: u64, time: Option<Timestamp>) -> bool {
        sequence <= self.sequence || time.is_some_and(|time| time <= self.until)
    }
}
