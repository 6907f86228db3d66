//! Finds the steps of a task that have a similar effect, and decides whether they can be repeated.
//!
//! The task stores only which steps are identical. Their outcomes change without a task event, for example when an
//! operator cancels or resolves one, so the verifier reads them from their executions and cites them in the verdict.

use std::collections::BTreeMap;

use contracts::{
    batch::ItemRef,
    events::executor::FailureCode,
    ids::{ExecutionId, Fingerprint, StepId},
    plan::Status,
    task::{IdenticalStep, RepeatedCall, RepeatedOutcome, TaskCall},
};

use super::call::Call;
use crate::execution::{Execution, ExecutionState, Stage, StepState};

/// The number of steps that a task tracks.
const STEPS_MAX: usize = 16_384;

/// The number of identical steps that a verdict inspects.
const INSPECTED_MAX: usize = 32;

pub type StepRef = (ExecutionId, StepId);

/// The steps that the verifier has inspected for one decision.
pub type Inspected = BTreeMap<StepRef, IdenticalStep>;

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct IdentityIndex {
    /// The steps that have had each identity since a step with it was last allowed to start, oldest first.
    steps: BTreeMap<Fingerprint, Vec<StepRef>>,
    /// The current identity of each step.
    identities: BTreeMap<StepRef, Fingerprint>,
    /// The number of calls that the task had allowed when it first saw each execution.
    submitted_after: BTreeMap<ExecutionId, u64>,
    /// The number of the last allowed call with each identity, for each of the last two executions that made one.
    allowed: BTreeMap<Fingerprint, Vec<(ExecutionId, u64)>>,
}

impl IdentityIndex {
    pub fn is_full(&self) -> bool {
        self.identities.len().max(self.submitted_after.len()) >= STEPS_MAX
    }

    pub fn has_execution(&self, execution: ExecutionId) -> bool {
        self.submitted_after.contains_key(&execution)
    }

    pub fn add_execution(&mut self, execution: ExecutionId, calls: u64) {
        self.submitted_after.entry(execution).or_insert(calls);
    }

    pub fn add_allowed(&mut self, call: &TaskCall, identity: &Fingerprint) {
        self.add_execution(call.execution_id, call.number);
        let latest = self.allowed.entry(identity.clone()).or_default();
        latest.retain(|it| it.0 != call.execution_id);
        latest.truncate(1);
        latest.insert(0, (call.execution_id, call.number));
    }

    pub fn add(&mut self, step: StepRef, identity: &Fingerprint) {
        let steps = self.steps.entry(identity.clone()).or_default();
        if !steps.contains(&step) {
            steps.push(step.clone());
        }

        self.identities.insert(step, identity.clone());
    }

    /// Forgets the identical steps of other executions.
    pub fn clear(&mut self, identity: &Fingerprint, except: ExecutionId) {
        if let Some(steps) = self.steps.get_mut(identity) {
            steps.retain(|(execution, _)| *execution == except);
        }
    }

    /// Returns whether the step is tracked, possibly with other inputs.
    pub fn has_step(&self, call: &Call) -> bool {
        self.identities.contains_key(&call.step())
    }

    /// Returns whether an identical call would find this one.
    pub fn contains(&self, call: &Call) -> bool {
        self.was_tracked(call) && self.identical_to(call).contains(&call.step())
    }

    /// Returns whether the step was tracked with these inputs, even if an identical step has replaced it since.
    pub fn was_tracked(&self, call: &Call) -> bool {
        self.identities.get(&call.step()) == call.identity.as_ref()
    }

    fn identical_to(&self, call: &Call) -> &[StepRef] {
        let steps = call.identity.as_ref().and_then(|it| self.steps.get(it));
        steps.map_or(&[], Vec::as_slice)
    }

    /// Returns the identical steps of other executions, oldest first.
    pub fn others(&self, call: &Call) -> impl Iterator<Item = &StepRef> {
        let own = call.execution_id;
        self.identical_to(call)
            .iter()
            .filter(move |(execution, _)| *execution != own)
    }

    pub fn to_inspect(&self, call: &Call) -> impl Iterator<Item = &StepRef> {
        self.others(call).take(INSPECTED_MAX)
    }

    /// Returns the first identical step that only a vote can allow again. Steps that were only stopped come last.
    pub fn obstacle(&self, call: &Call, inspected: &[IdenticalStep]) -> Option<RepeatedCall> {
        let steps = self.identical_to(call).iter();
        let earlier = steps
            .take_while(|(execution, _)| *execution != call.execution_id)
            .count();
        let found = self.others(call).enumerate().filter_map(|(index, step)| {
            let outcome = if self.identities.get(step) == call.identity.as_ref() {
                inspected
                    .get(index)
                    .map_or(Some(RepeatedOutcome::NotAllowed), |it| it.outcome)?
            } else {
                RepeatedOutcome::Changed
            };
            let applies = match outcome {
                // Of two parallel calls, the first one proceeds.
                RepeatedOutcome::Pending => index < earlier && !call.may_overlap(),
                RepeatedOutcome::Unknown | RepeatedOutcome::TookEffect => !call.may_overlap(),
                RepeatedOutcome::Rejected
                | RepeatedOutcome::BatchRejected
                | RepeatedOutcome::Cancelled
                | RepeatedOutcome::Changed
                | RepeatedOutcome::NotAllowed
                | RepeatedOutcome::Paid
                | RepeatedOutcome::AllowedSince
                | RepeatedOutcome::Retried
                | RepeatedOutcome::Unresolved
                | RepeatedOutcome::Untracked => true,
            };
            applies.then_some(RepeatedCall::new(step.0, outcome))
        });
        found
            .chain(self.allowed_since(call))
            .min_by_key(|it| it.outcome.was_only_stopped())
    }

    /// Returns the identical step that was allowed after this step's plan was submitted. The step's inputs may have been
    /// unknown at that time.
    fn allowed_since(&self, call: &Call) -> Option<RepeatedCall> {
        if call.may_overlap() {
            return None;
        }
        let submitted = self.submitted_after.get(&call.execution_id)?;
        let mut latest = self.allowed.get(call.identity.as_ref()?)?.iter();
        let (execution, _) = latest
            .find(|(execution, number)| *execution != call.execution_id && number > submitted)?;
        Some(RepeatedCall::new(*execution, RepeatedOutcome::AllowedSince))
    }
}

/// Returns the repetition that a step's own execution shows. A step that an earlier verdict found to be a repetition stays one,
/// because it would otherwise start as soon as the identical step has completed.
pub fn known_repetition(known: &ExecutionState, id: &StepId) -> Option<RepeatedCall> {
    let own = known.effective(id).and_then(|step| {
        let state = step.state?;
        // Even an idempotent write can undo a later call of the task.
        if state.generation > 0 || state.unknown_effects > 0 || state.was_retried_unresolved {
            return Some(RepeatedCall::new(known.id, RepeatedOutcome::Retried));
        }
        if state.corrected.is_some() {
            return None;
        }
        let facts = step.facts().or_else(|| step.planned_facts())?;
        facts.task.as_ref()?.repeats
    });
    let mut found = own.or(known.intent.repeats)?;
    // The rejection of an identical plan was not a decision on each of its items.
    if known.item_ref(id).is_some()
        && Some(found) == known.intent.repeats
        && found.outcome == RepeatedOutcome::Rejected
    {
        found.outcome = RepeatedOutcome::BatchRejected;
    }
    Some(found)
}

/// Returns the current state of a step. A step of an unreadable execution has an unknown outcome.
pub fn inspect((execution_id, step_id): &StepRef, execution: &Execution) -> IdenticalStep {
    let known = execution.valid_state();
    IdenticalStep {
        execution_id: *execution_id,
        step_id: step_id.clone(),
        version: known.map_or(0, |it| it.head.version),
        outcome: known.map_or(Some(RepeatedOutcome::Unknown), |it| outcome(it, step_id)),
    }
}

/// Returns why an identical call needs a vote, if it does.
pub fn outcome(known: &ExecutionState, id: &StepId) -> Option<RepeatedOutcome> {
    if let Some(item) = known.item_ref(id)
        && known
            .step(id)
            .is_none_or(|it| it.attempts == 0 && it.blocks == 0 && !it.is_rejected)
    {
        return unstarted_item_outcome(known, &item);
    }
    if let Some(step) = known.step(id) {
        if step.in_flight() {
            return (!step.was_reported).then_some(RepeatedOutcome::Pending);
        }
        if step.output().is_some() && !step.compensated {
            let was_interrupted = has_failed_or_stopped(known) || step.resolved.is_some();
            return was_interrupted.then_some(RepeatedOutcome::TookEffect);
        }
        if step.may_have_taken_effect() && !step.compensated {
            return Some(RepeatedOutcome::Unknown);
        }
        // An approver rejects all pending steps of a plan by rejecting one of them.
        let is_plan_rejected = known
            .stop_with_code(FailureCode::ApprovalRejected)
            .is_some();
        if step.is_rejected || (is_plan_rejected && step.blocks > 0 && !step.compensated) {
            return Some(RepeatedOutcome::Rejected);
        }
        let cannot_run = matches!(
            step.state,
            StepState::Skipped { .. } | StepState::Failed { .. }
        ) || (known.stop.is_some() && step.compensates.is_none());
        if cannot_run && !known.is_cancelled_by_other {
            return None;
        }
    }
    if known.is_cancelled_by_other {
        return Some(RepeatedOutcome::Cancelled);
    }
    (!known.is_finished()).then_some(RepeatedOutcome::Pending)
}

/// An item that has not started shares the outcome of its batch, unless it was dropped.
fn unstarted_item_outcome(known: &ExecutionState, item: &ItemRef) -> Option<RepeatedOutcome> {
    let batch = known.step(&item.batch).and_then(|it| it.batch.as_ref());
    if batch.is_some_and(|it| it.dropped.contains_key(&item.index)) {
        return Some(RepeatedOutcome::Rejected);
    }
    // A retry can replace the list with one that lacks the item.
    if batch.is_some_and(|it| it.size.is_some() && !it.includes(item.index)) {
        return None;
    }
    outcome(known, &item.batch).map(|it| {
        if it == RepeatedOutcome::Rejected {
            RepeatedOutcome::BatchRejected
        } else {
            it
        }
    })
}

/// Returns whether the agent may have seen a failure. It then does not know what a later run has completed.
pub fn has_failed_or_stopped(known: &ExecutionState) -> bool {
    let is_retried = matches!(&known.stage, Stage::Verified(it) if it.retried.is_some())
        || known.run_id().is_some_and(|it| it.number > 1);
    is_retried || known.stop.is_some() || known.status() == Status::Failed
}
