//! The calls that keep an effect from being repeated without a person: payments, messages and irreversible calls that were
//! rejected, had an unknown outcome, completed in a run that failed, or may have run between a backup and its restore.
//!
//! Each effect has an aggregate, which stays empty while its calls succeed. The executor adds a call before it stores the
//! call's failure, and reads the aggregate before it starts another call with that effect. Later changes, such as a
//! resolution, are read from the call's own execution. Every event lists all calls, so the last one restores the state.
//!
//! A call that failed without an effect guards nothing. But once its agent has made it again, an operator's retry would be
//! the repetition. The calls that start after a failure are therefore listed too, as its successors.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    batch::item_id,
    event::Event,
    events::{
        RULES_VERSION,
        executor::{
            EffectOutcome, ExecutionFailed, FailureCode, GuardedCall, RepeatsUpdated, StepFailed,
        },
    },
    facts::facts_digest,
    ids::{ExecutionId, Fingerprint, StepId},
    record::{Head, RecordedEvent},
    subject::AggregateId,
    task::{RepeatedCall, RepeatedOutcome},
    time::Timestamp,
};

use crate::{
    catalogue::Catalogue,
    execution::{Execution, ExecutionState, Step, steps},
    task::identical,
};

/// How long a call guards its effect.
pub const GUARD_MS: u64 = 24 * 60 * 60 * 1000;

/// The number of calls that are kept for one effect. Each is loaded before a repetition starts.
const CALLS_MAX: usize = 64;

/// The number of successors that are kept. It also limits how many are stored within `RENEW_AFTER_MS`, as in a burst. A full
/// list may lack the one that took effect, so it stops every retry.
const SUCCESSORS_MAX: usize = 8;

/// A call that is added again within this time, as after a redelivery, keeps its entry.
const RENEW_AFTER_MS: u64 = 60_000;

#[derive(Debug, Clone, PartialEq, Default)]
pub struct Repeats {
    pub head: Option<Head>,
    calls: Vec<GuardedCall>,
    failed_at: Option<Timestamp>,
    successors: Vec<GuardedCall>,
}

/// What an effect's aggregate must record about a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It guards the effect.
    Guard,
    /// Its run fails, and a retry would start it.
    Retryable,
    /// It is about to start.
    Successor,
}

impl Repeats {
    #[must_use]
    pub fn evolve(mut self, recorded: &RecordedEvent) -> Self {
        if let Event::RepeatsUpdated(event) = &recorded.event {
            self.calls.clone_from(&event.calls);
            self.failed_at = event.failed_at;
            self.successors.clone_from(&event.successors);
        }
        self.head = Some(recorded.head());
        self
    }

    /// Returns the calls that guard the effect, newest first.
    pub fn calls(&self, now: Timestamp) -> impl Iterator<Item = &GuardedCall> {
        current(&self.calls, now)
    }

    /// Returns the calls that started after a failure, newest first.
    pub fn successors(&self, now: Timestamp) -> impl Iterator<Item = &GuardedCall> {
        current(&self.successors, now)
    }

    /// Returns the obstacle to a retry if successors may be missing from the list.
    pub fn untracked_successor(&self, now: Timestamp) -> Option<RepeatedCall> {
        self.successors(now).nth(SUCCESSORS_MAX - 1)?;
        let latest = self.successors(now).next()?;
        Some(RepeatedCall::new(
            latest.execution_id,
            RepeatedOutcome::Untracked,
        ))
    }

    /// Returns the event that records a step, unless that is unnecessary.
    pub fn add(
        &self,
        (execution_id, step_id): (ExecutionId, &StepId),
        role: Role,
        now: Timestamp,
    ) -> Option<Event> {
        let call = GuardedCall {
            execution_id,
            step_id: step_id.clone(),
            since: now,
        };
        let mut event = RepeatsUpdated {
            calls: self.calls(now).cloned().collect(),
            failed_at: self.failed_at.filter(|it| now.since_ms(*it) < GUARD_MS),
            successors: self.successors(now).cloned().collect(),
            updated_at: now,
            rules: RULES_VERSION,
        };
        let is_changed = match role {
            Role::Guard => prepend(&mut event.calls, call, CALLS_MAX),
            Role::Retryable => !event
                .failed_at
                .replace(now)
                .is_some_and(|it| is_recent(it, now)),
            Role::Successor => {
                let oldest = event.successors.get(SUCCESSORS_MAX - 1);
                event.failed_at.is_some()
                    && !oldest.is_some_and(|it| is_recent(it.since, now))
                    && prepend(&mut event.successors, call, SUCCESSORS_MAX)
            }
        };
        is_changed.then(|| event.into())
    }
}

fn current(calls: &[GuardedCall], now: Timestamp) -> impl Iterator<Item = &GuardedCall> {
    calls
        .iter()
        .filter(move |it| now.since_ms(it.since) < GUARD_MS)
}

fn is_recent(at: Timestamp, now: Timestamp) -> bool {
    now.since_ms(at) < RENEW_AFTER_MS
}

/// Returns `false` if the call has just been added.
fn prepend(calls: &mut Vec<GuardedCall>, call: GuardedCall, length_max: usize) -> bool {
    let is_same =
        |it: &GuardedCall| it.execution_id == call.execution_id && it.step_id == call.step_id;
    if calls
        .iter()
        .any(|it| is_same(it) && is_recent(it.since, call.since))
    {
        return false;
    }
    calls.retain(|it| !is_same(it));
    calls.insert(0, call);
    calls.truncate(length_max);
    true
}

/// Returns the aggregate of a step's effect, if its verdict has identified one. Each personal account has its own.
pub fn aggregate(
    known: &ExecutionState,
    id: &StepId,
    catalogue: &Catalogue,
) -> Option<AggregateId> {
    let (judged, effect) = effect_of(known, id)?;
    let identity = facts_digest(&(effect, known.account_owner(&judged, catalogue)));
    Some(AggregateId::repeats(known.workspace.clone(), &identity))
}

/// Returns a step's effect, and the step whose verdict has identified it.
fn effect_of<'a>(known: &'a ExecutionState, id: &StepId) -> Option<(StepId, &'a Fingerprint)> {
    own_effect(known, id)
        .map(|it| (id.clone(), it))
        .or_else(|| {
            let item = known.item_ref(id)?;
            let effect = item_effects(known, &item.batch).get(item.index as usize)?;
            Some((item.batch, effect))
        })
}

fn own_effect<'a>(known: &'a ExecutionState, id: &StepId) -> Option<&'a Fingerprint> {
    match &known.step(id)?.evaluation {
        Some(evaluation) => evaluation.event.effect_id.as_ref(),
        None => known.evaluated_plan()?.verdict.effects.get(id),
    }
}

fn item_effects<'a>(known: &'a ExecutionState, batch: &StepId) -> &'a [Fingerprint] {
    let evaluation = known.step(batch).and_then(|it| it.evaluation.as_ref());
    evaluation.map_or(&[], |it| &it.event.item_effects)
}

/// Returns the IDs of all items, including the retired ones and those that have no step yet.
fn items(known: &ExecutionState) -> impl Iterator<Item = StepId> {
    known.batches.iter().flat_map(|id| {
        let listed = known.step(id).and_then(|it| it.batch.as_ref()?.size);
        let count = item_effects(known, id)
            .len()
            .max(listed.unwrap_or(0) as usize);
        (0..count).filter_map(|index| item_id(id, index))
    })
}

pub(crate) fn steps_and_items(known: &ExecutionState) -> BTreeSet<StepId> {
    let steps = known.steps().into_iter().flat_map(BTreeMap::keys);
    steps.cloned().chain(items(known)).collect()
}

/// Returns the steps that must be recorded before `event` is stored, so that nobody learns of an outcome that is not guarded.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "only a failure makes a caller try again"
)]
pub fn steps_before(known: &ExecutionState, event: &Event) -> Vec<(StepId, Role)> {
    let mut steps = match event {
        Event::StepFailed(failure) if leaves_unknown(known, failure) => {
            vec![(failure.step_id.clone(), Role::Guard)]
        }
        Event::ExecutionFailed(failure) => steps_and_items(known)
            .into_iter()
            .filter_map(|id| role_in_failure(known, &id, failure).map(|it| (id, it)))
            .collect(),
        _ => Vec::new(),
    };
    steps.retain(|(id, _)| effect_of(known, id).is_some());
    steps
}

fn leaves_unknown(known: &ExecutionState, failure: &StepFailed) -> bool {
    let step = known.step(&failure.step_id);
    failure.outcome == EffectOutcome::Unknown
        || step.is_some_and(|it| !it.unknown_outcomes.is_empty())
}

/// An agent that submits a failed plan again would repeat its completed steps. A schedule repeats them on purpose.
fn role_in_failure(known: &ExecutionState, id: &StepId, failure: &ExecutionFailed) -> Option<Role> {
    match known.step(id).filter(|it| it.output().is_some()) {
        Some(step) => (!step.compensated && known.intent.schedule.is_none()).then_some(Role::Guard),
        None if steps::is_unchecked(known, id, failure.restored_at) => Some(Role::Guard),
        None => failure.error_code.may_retry().then_some(Role::Retryable),
    }
}

/// Returns the steps that may have run between a backup and its restore, including the items that have no step yet.
pub fn restored_steps(known: &ExecutionState, catalogue: &Catalogue) -> BTreeSet<StepId> {
    let restored_at = steps::uncertain_until(known, catalogue).filter(|_at| !known.is_finished());
    let mut restored = steps_and_items(known);
    restored.retain(|id| steps::is_unchecked(known, id, restored_at));
    restored
}

/// Returns whether a step is part of a retry, and no approver has seen what has happened since its failure.
pub fn is_unreviewed_retry(known: &ExecutionState, id: &StepId) -> bool {
    let retry = known.run_id().filter(|it| it.number > 1);
    retry.zip(known.step(id)).is_some_and(|(run, step)| {
        let block = step.block.as_ref().filter(|_block| step.is_reviewed());
        block.is_none_or(|it| it.opened.run_id != run)
    })
}

/// Counts the rejections of an unfinished execution, without visiting its steps.
pub fn rejections(known: &ExecutionState) -> usize {
    if known.is_finished() {
        return 0;
    }
    let batches = known
        .batches
        .iter()
        .filter_map(|id| known.step(id)?.batch.as_ref());
    batches.map(|it| it.dropped.len()).sum::<usize>() + usize::from(is_rejected(known))
}

fn is_rejected(known: &ExecutionState) -> bool {
    known
        .stop_with_code(FailureCode::ApprovalRejected)
        .is_some()
}

/// Returns the rejected steps, including the items of a rejected batch that have no step yet.
pub fn rejected_steps(known: &ExecutionState) -> BTreeSet<StepId> {
    let batches = known
        .batches
        .iter()
        .filter_map(|id| known.step(id)?.batch.as_ref());
    let dropped = batches.flat_map(|it| it.dropped.values());
    let mut rejected: BTreeSet<_> = dropped.map(|it| it.step_id.clone()).collect();
    if is_rejected(known) {
        rejected.extend(steps_and_items(known));
    }
    rejected.retain(|id| {
        matches!(
            identical::outcome(known, id),
            Some(RepeatedOutcome::Rejected | RepeatedOutcome::BatchRejected)
        )
    });
    rejected
}

/// Returns why a guarded call still requires a person for its repetition, if it does.
pub fn obstacle(call: &GuardedCall, execution: &Execution) -> Option<RepeatedCall> {
    let outcome = match execution.valid_state() {
        // A cancelled call that may have happened is reported as unknown.
        Some(known) => identical::outcome(known, &call.step_id)
            .filter(|it| *it != RepeatedOutcome::Cancelled)
            .or_else(|| unreached_outcome(known, &call.step_id))?,
        None => RepeatedOutcome::Unknown,
    };
    Some(RepeatedCall::new(call.execution_id, outcome))
}

/// Returns the outcome of a guarded step that its execution has not reached, as after a restore.
fn unreached_outcome(known: &ExecutionState, id: &StepId) -> Option<RepeatedOutcome> {
    if known.is_finished() {
        steps::is_unchecked(known, id, known.restored_at).then_some(RepeatedOutcome::Unknown)
    } else {
        let is_unreached = known.step(id).is_none_or(Step::is_before_start);
        is_unreached.then_some(RepeatedOutcome::Pending)
    }
}

/// Returns the successor as an obstacle to a retry, unless it certainly has no lasting effect.
pub fn successor_obstacle(call: &GuardedCall, execution: &Execution) -> Option<RepeatedCall> {
    let outcome = match execution.valid_state() {
        None => RepeatedOutcome::Unknown,
        Some(known) => match known.step(&call.step_id) {
            Some(step) if step.output().is_some() && !step.compensated => {
                RepeatedOutcome::TookEffect
            }
            Some(_) | None => identical::outcome(known, &call.step_id)
                .filter(|it| matches!(it, RepeatedOutcome::Pending | RepeatedOutcome::Unknown))?,
        },
    };
    Some(RepeatedCall::new(call.execution_id, outcome))
}
