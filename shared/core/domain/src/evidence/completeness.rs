//! Defines which events make up the evidence of an execution. The exporter and the auditor who checks completeness
//! use the same rule.
//!
//! A Merkle proof cannot show that no event was omitted. Instead, the checkpoint signed for the evidence asserts
//! that the set of events is complete, and anyone with the full log can verify that assertion.

use std::collections::BTreeSet;

use compiler::rules::Rules;
use contracts::{
    canonical::Digest,
    event::Event,
    facts::StepFacts,
    ids::{ExecutionId, PrincipalId, WorkspaceId},
    record::RecordedEvent,
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};

/// Maximum expected clock skew between services. Some decisions do not record the catalog position that they used,
/// so the relevant catalog events are selected by time.
const CLOCK_SKEW_MS_MAX: u64 = 60_000;

/// An assertion that a set of events is the complete evidence of an execution.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompletenessClaim {
    pub workspace: WorkspaceId,
    pub execution: ExecutionId,
    pub events: u64,
    /// SHA-256 of the event hashes: catalog events first, and each stream in order.
    pub digest: Digest,
}

/// The part of the evidence that an event belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EvidencePart {
    /// Events that decisions depend on: the workspace's own and shared skills, policies and holds.
    Catalogue,
    /// The events of a principal, which belong to the catalog part only if it requested or approved the execution.
    Principal(PrincipalId),
    /// The execution's own events and its incidents.
    Execution,
}

/// The upper bound of the catalog events that belong to the evidence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CatalogueBound {
    pub sequence: u64,
    pub until: Timestamp,
    /// The requester and the approvers.
    pub principals: BTreeSet<PrincipalId>,
}

impl CompletenessClaim {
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

impl EvidencePart {
    /// Returns `None` if the aggregate is not part of the evidence.
    pub fn of(
        workspace: &WorkspaceId,
        execution: ExecutionId,
        aggregate: &AggregateId,
    ) -> Option<Self> {
        let owner = aggregate.workspace();
        match aggregate.kind() {
            AggregateKind::Execution | AggregateKind::Incident => {
                let is_same_execution =
                    owner == workspace && aggregate.execution_id() == Some(execution);
                is_same_execution.then_some(Self::Execution)
            }
            AggregateKind::Policy if aggregate.is_workspace_setting() => None,
            AggregateKind::Skill | AggregateKind::Policy | AggregateKind::Hold => {
                (owner == workspace || owner.is_global()).then_some(Self::Catalogue)
            }
            AggregateKind::Principal => {
                if owner != workspace {
                    return None;
                }
                aggregate.id().parse().ok().map(Self::Principal)
            }
            // Exclude budget, task and schedule events, because they reference other executions.
            AggregateKind::Budget | AggregateKind::Task | AggregateKind::Schedule => None,
        }
    }
}

impl CatalogueBound {
    pub fn empty() -> Self {
        Self {
            sequence: 0,
            until: Timestamp::from_millis(0),
            principals: BTreeSet::new(),
        }
    }

    /// Extends the bound to include the catalog events that `event`, an event of the execution, may depend on.
    pub fn add(&mut self, event: &RecordedEvent) {
        let position = event.event.catalogue_position().unwrap_or(0);
        self.sequence = self.sequence.max(position);
        self.until = self.until.max(event.time().plus_ms(CLOCK_SKEW_MS_MAX));
        if let Event::IntentReceived(intent) = &event.event {
            self.principals.extend(intent.actor.names().cloned());
        } else if let Event::ExecutionApproved(vote) = &event.event {
            self.principals.extend(vote.by.names().cloned());
        }
        self.principals.extend(account_principals(&event.event));
    }

    /// Returns whether a catalog event is part of the evidence. `time` is `None` for an unreadable event.
    pub fn includes(&self, sequence: u64, time: Option<Timestamp>) -> bool {
        sequence <= self.sequence || time.is_some_and(|time| time <= self.until)
    }
}

/// Returns the principals, other than the requester, whose histories decide with which account a step runs.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "no other event names an end user or a drafter"
)]
fn account_principals(event: &Event) -> Vec<PrincipalId> {
    let applies = |rules| Rules::recorded(rules).use_personal_accounts();
    let end_user = |facts: &StepFacts| facts.any_task()?.end_user.as_ref()?.trim().parse().ok();
    match event {
        Event::PlanDrafted(it) if applies(it.rules) => it.by.names().cloned().collect(),
        Event::PlanVerified(it) if applies(it.rules) => {
            it.facts.steps.values().filter_map(end_user).collect()
        }
        Event::StepJudged(it) if applies(it.rules) => end_user(&it.facts).into_iter().collect(),
        _ => Vec::new(),
    }
}
