//! The state of each aggregate after the events that have been read so far.
//!
//! Memory use is bounded by the number of concurrently running executions, at roughly ten kilobytes each. For a
//! permanently finished execution, only the [`Head`] (the version, hash and time of its last event) is kept, which
//! takes about a hundred bytes.

use std::collections::{HashMap, HashSet};

use compiler::rules::Rules;
use contracts::{
    canonical::Digest,
    ids::{ExecutionId, WorkspaceId},
    record::{Head, RecordedEvent},
    subject::{AggregateId, AggregateKind},
};
use domain::{
    budget::Budget,
    execution::{Execution, ExecutionState, Stage},
    hold::Holds,
    policy::Policy,
    schedule::Schedule,
    skill::Skill,
};

use crate::{
    blame::{ChainMismatch, EventSummary},
    decision_time::Timeline,
};

/// The state of one aggregate after the events that have been read so far.
pub struct History {
    pub head: Option<Head>,
    /// A summary of the aggregate's most recent event.
    pub last: Option<EventSummary>,
    /// A hash chain mismatch between two events, kept until the next event shows which of the two was modified.
    pub pending_mismatch: Option<ChainMismatch>,
    pub timeline: Timeline,
    pub fold: Fold,
}

pub enum Fold {
    Execution(Execution),
    Skill(Skill),
    Policy(Policy),
    Hold(Holds),
    Schedule(Schedule),
    Budget(Budget),
    /// An aggregate whose events are not re-derived during the walk.
    Unfolded,
    /// A permanently finished execution. The only event that may follow records that its result was collected.
    Finished,
    /// An aggregate whose remaining events cannot be re-derived, with the reason.
    Broken(&'static str),
}

#[derive(Default)]
pub struct Histories {
    active: HashMap<AggregateId, Box<History>>,
    finished: HashMap<ExecutionKey, Head>,
    /// The histories that begin with a stub, as the digests of their subject prefixes.
    erased: HashSet<Digest>,
    /// Interned workspace IDs. There are few workspaces, each referenced by very many executions.
    workspaces: HashMap<WorkspaceId, u32>,
}

/// A compact key for an execution.
#[derive(PartialEq, Eq, Hash)]
struct ExecutionKey {
    workspace: u32,
    execution: [u8; 16],
}

impl Histories {
    /// Marks a history as erased. Returns false if it already has an event or a stub.
    pub fn begin_erased(&mut self, aggregate: &AggregateId) -> bool {
        let Some(history) = self.take(aggregate) else {
            return self
                .erased
                .insert(Digest::of(aggregate.prefix().as_bytes()));
        };
        self.put(aggregate, history);
        false
    }

    pub fn is_erased(&self, aggregate: &AggregateId) -> bool {
        !self.erased.is_empty()
            && self
                .erased
                .contains(&Digest::of(aggregate.prefix().as_bytes()))
    }

    /// Removes and returns an aggregate's history, which [`Self::put`] stores again. Returns `None` for a new
    /// aggregate.
    pub fn take(&mut self, aggregate: &AggregateId) -> Option<Box<History>> {
        if let Some(history) = self.active.remove(aggregate) {
            return Some(history);
        }
        let execution = execution_id_bytes(aggregate)?;
        let workspace = *self.workspaces.get(aggregate.workspace())?;
        let head = self.finished.remove(&ExecutionKey {
            workspace,
            execution,
        })?;
        Some(Box::new(History {
            head: Some(head),
            last: None,
            pending_mismatch: None,
            timeline: Timeline::default(),
            fold: Fold::Finished,
        }))
    }

    pub fn put(&mut self, aggregate: &AggregateId, history: Box<History>) {
        if matches!(history.fold, Fold::Finished)
            && history.pending_mismatch.is_none()
            && let Some(head) = history.head
            && let Some(execution) = execution_id_bytes(aggregate)
        {
            let key = ExecutionKey {
                workspace: self.intern_workspace(aggregate.workspace()),
                execution,
            };
            self.finished.insert(key, head);
            return;
        }
        self.active.insert(aggregate.clone(), history);
    }

    /// Removes and returns the hash chain mismatches that are still pending at the end of the log, where no later
    /// event can resolve them.
    pub fn take_pending_mismatches(
        &mut self,
    ) -> impl Iterator<Item = (&AggregateId, ChainMismatch)> {
        let active = self.active.iter_mut();
        active
            .filter_map(|(aggregate, history)| Some((aggregate, history.pending_mismatch.take()?)))
    }

    /// Returns the unfinished executions, sorted by aggregate ID.
    pub fn unfinished(&self) -> Vec<(&AggregateId, &ExecutionState)> {
        let mut unfinished: Vec<_> = (self.active.iter())
            .filter_map(|(aggregate, history)| match &history.fold {
                Fold::Execution(Execution::Valid(execution_state))
                    if !execution_state.is_finished() =>
                {
                    Some((aggregate, execution_state.as_ref()))
                }
                Fold::Execution(_)
                | Fold::Skill(_)
                | Fold::Policy(_)
                | Fold::Hold(_)
                | Fold::Schedule(_)
                | Fold::Budget(_)
                | Fold::Unfolded
                | Fold::Finished
                | Fold::Broken(_) => None,
            })
            .collect();
        unfinished.sort_by_key(|(aggregate, _)| *aggregate);
        unfinished
    }

    fn intern_workspace(&mut self, workspace: &WorkspaceId) -> u32 {
        if let Some(number) = self.workspaces.get(workspace) {
            return *number;
        }
        let number = u32::try_from(self.workspaces.len()).unwrap_or(u32::MAX);
        self.workspaces.insert(workspace.clone(), number);
        number
    }
}

/// Returns the bytes of an execution ID, if it is in canonical form.
fn execution_id_bytes(aggregate: &AggregateId) -> Option<[u8; 16]> {
    if aggregate.kind() != AggregateKind::Execution {
        return None;
    }
    let id: ExecutionId = aggregate.id().parse().ok()?;
    (id.to_string() == aggregate.id()).then(|| *id.uuid().as_bytes())
}

impl History {
    pub fn new(aggregate: &AggregateId) -> Self {
        Self {
            head: None,
            last: None,
            pending_mismatch: None,
            timeline: Timeline::default(),
            fold: Fold::of(aggregate),
        }
    }
}

impl Fold {
    fn of(aggregate: &AggregateId) -> Self {
        match aggregate.kind() {
            AggregateKind::Policy if aggregate.is_workspace_setting() => Self::Unfolded,
            AggregateKind::Execution => Self::Execution(Execution::NeverReceived),
            AggregateKind::Skill => Self::Skill(Skill::default()),
            AggregateKind::Policy => Self::Policy(Policy::default()),
            AggregateKind::Hold => Self::Hold(Holds::default()),
            AggregateKind::Schedule => Self::Schedule(Schedule::default()),
            AggregateKind::Budget => Self::Budget(Budget::default()),
            AggregateKind::Incident | AggregateKind::Principal | AggregateKind::Task => {
                Self::Unfolded
            }
        }
    }

    /// Returns the state after the event, or the reason why the event is an invalid transition.
    pub fn evolve(self, recorded: &RecordedEvent) -> Result<Self, String> {
        match self {
            Self::Execution(state) => match state.evolve(recorded) {
                Execution::Corrupt(corruption) => Err(corruption.reason),
                Execution::Valid(execution_state) if is_permanently_finished(&execution_state) => {
                    Ok(Self::Finished)
                }
                state @ (Execution::NeverReceived | Execution::Valid(_)) => {
                    Ok(Self::Execution(state))
                }
            },
            Self::Skill(state) => Ok(Self::Skill(state.evolve(recorded))),
            Self::Policy(state) => Ok(Self::Policy(state.evolve(recorded))),
            Self::Hold(state) => Ok(Self::Hold(state.evolve(recorded))),
            Self::Schedule(state) => Ok(Self::Schedule(state.evolve(recorded))),
            Self::Budget(state) => Ok(Self::Budget(state.evolve(recorded))),
            Self::Unfolded | Self::Finished | Self::Broken(_) => Ok(self),
        }
    }

    /// Sets the version of the decision rules with which an execution's next event is re-derived.
    pub fn set_rules(&mut self, rules: Rules) {
        if let Self::Execution(state) = self {
            state.set_rules(rules);
        }
    }

    pub fn trace(&self) -> Option<&str> {
        match self {
            Self::Execution(Execution::Valid(execution_state)) => {
                execution_state.traceparent.as_deref()
            }
            Self::Execution(_)
            | Self::Skill(_)
            | Self::Policy(_)
            | Self::Hold(_)
            | Self::Schedule(_)
            | Self::Budget(_)
            | Self::Unfolded
            | Self::Finished
            | Self::Broken(_) => None,
        }
    }
}

/// Returns true if the execution has finished, cannot be retried, and cannot receive a late step result.
fn is_permanently_finished(execution_state: &ExecutionState) -> bool {
    match &execution_state.stage {
        Stage::Rejected { .. } | Stage::Completed { .. } | Stage::Failed { run: None, .. } => true,
        Stage::Failed {
            stop,
            run: Some(run),
            ..
        } => {
            let mut steps = run.steps.values();
            !stop.code.may_retry()
                && run.unfinished_compensations().next().is_none()
                && !steps.any(|step| step.attempts > 0 && step.accepts_success())
        }
        Stage::Received
        | Stage::AwaitingDraft { .. }
        | Stage::Drafted { .. }
        | Stage::DraftRejected { .. }
        | Stage::Compiled { .. }
        | Stage::Verified(_)
        | Stage::Running(_) => false,
    }
}
