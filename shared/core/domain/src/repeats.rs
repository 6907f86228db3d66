//! The calls that keep an effect from being repeated without a person: payments, messages and irreversible calls that were
//! rejected, had an unknown outcome, or may have run between a backup and its restore.
//!
//! Each effect has an aggregate, which stays empty while its calls succeed. The executor adds a call before it stores the
//! call's failure, and reads the aggregate before it starts another call with that effect. Later changes, such as a
//! resolution, are read from the call's own execution. Every event lists all calls, so the last one restores the state.

use std::collections::BTreeSet;

use contracts::{
    batch::item_id,
    event::Event,
    events::{
        RULES_VERSION,
        executor::{EffectOutcome, FailureCode, GuardedCall, RepeatsUpdated, StepFailed},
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
    execution::{Execution, ExecutionState},
    task::identical,
};

/// How long a call guards its effect.
pub const GUARD_MS: u64 = 24 * 60 * 60 * 1000;

/// The number of calls that are kept for one effect. Each is loaded before a repetition starts.
const CALLS_MAX: usize = 64;

/// A call that is added again within this time, as after a redelivery, keeps its entry.
const RENEW_AFTER_MS: u64 = 60_000;

#[derive(Debug, Clone, PartialEq, Default)]
pub struct Repeats {
    pub head: Option<Head>,
    calls: Vec<GuardedCall>,
}

impl Repeats {
    #[must_use]
    pub fn evolve(mut self, recorded: &RecordedEvent) -> Self {
        if let Event::RepeatsUpdated(event) = &recorded.event {
            self.calls.clone_from(&event.calls);
        }
        self.head = Some(recorded.head());
        self
    }

    /// Returns the calls that guard the effect, newest first.
    pub fn calls(&self, now: Timestamp) -> impl Iterator<Item = &GuardedCall> {
        let calls = self.calls.iter();
        calls.filter(move |it| now.since_ms(it.since) < GUARD_MS)
    }

    /// Returns the event that adds a call, unless it has just been added.
    pub fn add(
        &self,
        execution_id: ExecutionId,
        step_id: &StepId,
        now: Timestamp,
    ) -> Option<Event> {
        let is_same = |it: &GuardedCall| it.execution_id == execution_id && it.step_id == *step_id;
        if self
            .calls(now)
            .any(|it| is_same(it) && now.since_ms(it.since) < RENEW_AFTER_MS)
        {
            return None;
        }
        let mut calls = vec![GuardedCall {
            execution_id,
            step_id: step_id.clone(),
            since: now,
        }];
        calls.extend(self.calls(now).filter(|it| !is_same(it)).cloned());
        calls.truncate(CALLS_MAX);
        let event = RepeatsUpdated {
            calls,
            updated_at: now,
            rules: RULES_VERSION,
        };
        Some(event.into())
    }
}

/// Returns the aggregate of a step's effect, if its verdict has identified one. Each personal account has its own.
pub fn aggregate(
    known: &ExecutionState,
    id: &StepId,
    catalogue: &Catalogue,
) -> Option<AggregateId> {
    let (judged, effect) = own_effect(known, id)
        .map(|it| (id.clone(), it))
        .or_else(|| {
            let item = known.item_ref(id)?;
            let effect = item_effects(known, &item.batch).get(item.index as usize)?;
            Some((item.batch, effect))
        })?;
    let identity = facts_digest(&(effect, known.account_owner(&judged, catalogue)));
    Some(AggregateId::repeats(known.workspace.clone(), &identity))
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

/// Returns whether a failure that is about to be stored leaves its step with an unknown outcome.
pub fn leaves_unknown(known: &ExecutionState, failure: &StepFailed) -> bool {
    let step = known.step(&failure.step_id);
    failure.outcome == EffectOutcome::Unknown
        || step.is_some_and(|it| !it.unknown_outcomes.is_empty())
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
        rejected.extend(known.steps().into_iter().flatten().map(|it| it.0.clone()));
        for batch in &known.batches {
            rejected.extend(
                (0..item_effects(known, batch).len()).filter_map(|index| item_id(batch, index)),
            );
        }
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
        Some(known) => identical::outcome(known, &call.step_id)?,
        None => RepeatedOutcome::Unknown,
    };
    // A cancelled call that may have happened is reported as unknown.
    (outcome != RepeatedOutcome::Cancelled).then_some(RepeatedCall::new(call.execution_id, outcome))
}
