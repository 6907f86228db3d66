//! The auditor's model of one step and its attempts.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    canonical::Digest,
    concurrency::ConcurrencyLimit,
    events::executor::{EffectOutcome, StepStarted},
    facts::{Actor, ApprovalRule, StepVerdict},
    ids::{ActionName, BlockId, EventId, Incarnation, Pin, PrincipalId, StepId},
    plan::{Condition, PlanStep, Poll, RetryPolicy, RiskTier},
    time::Timestamp,
};
use serde_json::Value;

use super::batches::item_filter;

#[expect(
    clippy::struct_excessive_bools,
    reason = "the flags are independent and do not form a state machine"
)]
pub(super) struct Step {
    pub uses: Pin,
    pub action: ActionName,
    pub needs: Vec<StepId>,
    pub after: Vec<StepId>,
    pub when: Option<Condition>,
    pub is_batch: bool,
    /// The batch that this step is an item of.
    pub item_of: Option<StepId>,
    /// True if a person decided to repeat the step after an unknown outcome.
    pub is_repeated: bool,
    pub continues_on_failure: bool,
    /// The error of the last failed attempt.
    pub error: Value,
    /// True if the step failed and the run continued.
    pub is_continued: bool,
    /// True if the step was resolved as not done after its run had ended, and has not been corrected or retried since.
    pub is_given_up: bool,
    pub poll: Option<Box<Poll>>,
    /// The number of unsatisfied polls in this run.
    pub polls: u32,
    /// The inputs that a person supplied to replace the planned ones.
    pub corrected: Option<Value>,
    /// True if a step whose output this step uses, or that this step compensates, was reopened after the inputs
    /// were corrected.
    pub is_correction_outdated: bool,
    /// The number of the last attempt before the step was reopened, or before its current poll.
    pub reopened_after: u32,
    /// The step that this one compensates.
    pub compensates: Option<StepId>,
    pub is_compensated: bool,
    pub is_read: bool,
    /// True if the step still requires approval, because it was corrected or retried after approval had been
    /// requested.
    pub keeps_approval: bool,
    /// The outputs of all steps when this one was reopened.
    pub earlier_outputs: BTreeMap<contracts::ids::StepId, Value>,
    pub was_blocked: bool,
    /// Whether the end user confirmed the step, in any run.
    pub answer: Option<bool>,
    /// The version of the event that finished the last attempt.
    pub finished_version: u64,
    /// The value of `finished_version` when the step was last reopened after completing.
    pub earlier_finished_version: u64,
    /// The attempts that may have had an effect, regardless of later decisions.
    pub possible_effects: BTreeSet<u32>,
    /// True if an input is bound to the output of another step.
    pub is_bound: bool,
    /// The planned inputs, with unresolved bindings.
    pub with: Value,
    /// The output, as reported by the worker or by a person.
    pub output: Option<Value>,
    pub retry: RetryPolicy,
    /// True if a person must decide whether the step is repeated after an unknown outcome.
    pub needs_repeat_decision: bool,
    /// The attempts with an unknown outcome that nobody has decided to repeat.
    pub unknown_outcomes: BTreeSet<u32>,
    /// The time since which no worker has been available for this step.
    pub awaits_worker_since: Option<Timestamp>,
    pub timeout_ms: u64,
    pub state: State,
    /// The attempts of all runs, by number.
    pub attempts: BTreeMap<u32, Attempt>,
    /// The number of starts in this run, excluding takeovers and calls that found no worker.
    pub tries: u32,
    pub key: Option<Digest>,
    /// The idempotency keys from before the step was reopened.
    pub old_keys: BTreeSet<Digest>,
    /// The request for a policy evaluation that is waiting for its verdict.
    pub proposal: Option<Proposal>,
    pub evaluation: Option<StepEvaluation>,
    /// The latest approval request.
    pub block: Option<Block>,
    /// Everyone who approved in any of the step's approval requests. If a person voted on behalf of another, both
    /// are listed.
    pub voters: BTreeSet<PrincipalId>,
    pub was_rejected: bool,
    /// True if the step is waiting for a hold to be lifted.
    pub is_held: bool,
    /// The skill or action whose concurrency limit the step is waiting for.
    pub queued_for: Option<String>,
    /// The concurrency limit that the last attempt counts toward, with the highest value that can have admitted it.
    pub slot: Option<ConcurrencyLimit>,
    /// The earliest time for the next try, as recorded by the last failure.
    pub not_before: Option<Timestamp>,
    /// The numbers of the runs after which a person resolved the step.
    pub resolved_after: BTreeSet<u32>,
    /// True if a person resolved the step as done.
    pub is_resolved_as_done: bool,
    /// The number of externally reported results.
    pub reports: u32,
    /// True if a result was reported and no completion or failure has been recorded since.
    pub is_reported: bool,
    /// The output in the latest report.
    pub reported_output: Option<Value>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    /// The step is waiting for its first or next attempt.
    Waiting,
    /// An attempt is running.
    Started(u32),
    /// A worker has accepted an attempt, and will report its result asynchronously.
    Accepted(u32),
    Completed,
    Failed,
    Skipped,
}

pub(super) struct Attempt {
    pub owner: Incarnation,
    pub wake: Option<EventId>,
    pub is_takeover: bool,
    pub stored_at: Timestamp,
    pub started_at: Timestamp,
    pub timeout_at: Timestamp,
    pub inputs_digest: Digest,
    /// The catalog position that the decision to start the attempt was based on.
    pub catalogue: u64,
    pub was_taken_over: bool,
    pub end: Option<AttemptEnd>,
    /// True if the outcome was ever recorded as unknown, even if it became known later.
    pub was_unknown: bool,
    /// The time at which the attempt was taken over or finished, whichever happened first.
    pub finished_at: Option<Timestamp>,
    /// The number of requests to the worker. `in_progress` counts the worker's busy responses, and `effects` the
    /// effects that it performed.
    pub dispatched: u32,
    pub in_progress: u32,
    pub effects: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AttemptEnd {
    Completed,
    Failed(EffectOutcome),
}

pub(super) struct Proposal {
    pub version: u64,
    pub inputs_digest: Digest,
    /// The oldest catalog position that the verdict may be based on.
    pub min_catalogue: u64,
}

pub(super) struct StepEvaluation {
    pub inputs_digest: Digest,
    pub policy: Option<Digest>,
    pub verdict: StepVerdict,
}

pub(super) struct Block {
    pub id: BlockId,
    pub rule: ApprovalRule,
    pub plan_hash: Digest,
    pub inputs_digest: Digest,
    /// The risk tier in the verdict that led to this approval request.
    pub tier: RiskTier,
    /// The policies in that verdict.
    pub policy_ids: BTreeSet<String>,
    pub expires_at: Timestamp,
    /// The approvers whose votes count.
    pub approved: BTreeMap<PrincipalId, Actor>,
    pub is_confirmed: bool,
}

impl Step {
    pub fn planned(step: &PlanStep) -> Self {
        let is_bound = step.has_bindings();
        Self {
            uses: step.uses.clone(),
            action: step.action.clone(),
            needs: step.needs.clone(),
            after: step.after.clone(),
            when: step.when.clone().filter(|_| item_filter(step).is_none()),
            is_batch: step.batch.is_some(),
            item_of: None,
            is_repeated: false,
            continues_on_failure: step.continues_on_failure,
            error: Value::Null,
            is_continued: false,
            is_given_up: false,
            poll: step.poll.clone(),
            polls: 0,
            corrected: None,
            is_correction_outdated: false,
            reopened_after: 0,
            compensates: step.undoes.clone(),
            is_compensated: false,
            is_read: false,
            keeps_approval: false,
            earlier_outputs: BTreeMap::new(),
            was_blocked: false,
            answer: None,
            finished_version: 0,
            earlier_finished_version: 0,
            possible_effects: BTreeSet::new(),
            output: None,
            is_bound,
            with: step.with.clone(),
            retry: step.retry,
            needs_repeat_decision: step.ask_before_repeat,
            unknown_outcomes: BTreeSet::new(),
            awaits_worker_since: None,
            timeout_ms: step.timeout_ms,
            state: State::Waiting,
            attempts: BTreeMap::new(),
            tries: 0,
            key: None,
            old_keys: BTreeSet::new(),
            proposal: None,
            evaluation: None,
            block: None,
            voters: BTreeSet::new(),
            was_rejected: false,
            is_held: false,
            queued_for: None,
            slot: None,
            not_before: None,
            resolved_after: BTreeSet::new(),
            is_resolved_as_done: false,
            reports: 0,
            is_reported: false,
            reported_output: None,
        }
    }

    pub fn is_done(&self) -> bool {
        matches!(self.state, State::Completed | State::Skipped) || self.is_continued
    }

    pub fn is_waiting(&self) -> bool {
        self.state == State::Waiting && self.proposal.is_none() && self.open_block().is_none()
    }

    /// Returns the number of the running attempt.
    pub fn in_flight(&self) -> Option<u32> {
        match self.state {
            State::Started(number) | State::Accepted(number) => Some(number),
            State::Waiting | State::Completed | State::Failed | State::Skipped => None,
        }
    }

    /// Returns the approval request that is still waiting for votes, if any.
    pub fn open_block(&self) -> Option<&Block> {
        let waits = self.state == State::Waiting && self.proposal.is_none();
        self.block
            .as_ref()
            .filter(|block| waits && !block.has_quorum())
    }

    /// Returns whether a worker performs the step.
    pub fn is_worker_step(&self) -> bool {
        !is_builtin(&self.uses)
    }

    /// Returns whether the step only waits, with no process working on it.
    pub fn is_wait(&self) -> bool {
        matches!(self.uses.key.as_str(), "core.wait" | "core.date") || self.is_signal_wait()
    }

    /// Returns whether the step waits for a signal.
    pub fn is_signal_wait(&self) -> bool {
        self.uses.key.as_str() == "core.signal"
    }

    pub fn reset_for_retry(&mut self, is_confirmed: bool) {
        if self.is_done() && self.compensates.is_none() {
            return;
        }
        let was_denied = self.block.as_ref().is_some_and(|it| !it.has_quorum());
        self.keeps_approval |= was_denied && self.state == State::Skipped;
        if is_confirmed {
            self.is_repeated |= !self.possible_effects.is_empty();
            self.unknown_outcomes.clear();
            self.block = None;
        }
        self.awaits_worker_since = None;
        self.state = State::Waiting;
        self.tries = 0;
        self.polls = 0;
        self.proposal = None;
        self.not_before = None;
        self.block = self.block.take().filter(Block::has_quorum);
    }
}

impl Attempt {
    pub fn started(event: &StepStarted, wake: Option<EventId>, stored_at: Timestamp) -> Self {
        Self {
            owner: event.owner,
            wake,
            is_takeover: event.takeover,
            started_at: event.started_at,
            stored_at,
            timeout_at: event.timeout_at,
            inputs_digest: event.inputs_digest,
            catalogue: event.catalogue,
            was_taken_over: false,
            end: None,
            was_unknown: false,
            finished_at: None,
            dispatched: 0,
            in_progress: 0,
            effects: 0,
        }
    }

    pub fn mark_taken_over(&mut self, at: Timestamp) {
        self.was_taken_over = true;
        self.finished_at.get_or_insert(at);
    }

    pub fn finish(&mut self, end: AttemptEnd, at: Timestamp) {
        self.end = Some(end);
        self.was_unknown |= end == AttemptEnd::Failed(EffectOutcome::Unknown);
        self.finished_at.get_or_insert(at);
    }

    /// Returns whether the effect happened although it was recorded as definitely not done.
    pub fn has_unexpected_effect(&self) -> bool {
        self.effects > 0 && self.end == Some(AttemptEnd::Failed(EffectOutcome::NotDone))
    }

    /// Returns whether another effect under the same key is acceptable, because the outcome of this
    /// attempt was unknown.
    pub fn is_outcome_unknown(&self) -> bool {
        self.was_taken_over || self.was_unknown
    }
}

impl Block {
    pub fn has_quorum(&self) -> bool {
        self.is_confirmed || self.approved.len() as u64 >= u64::from(self.rule.quorum)
    }
}

/// Returns whether a skill is built in. Built-in skills are never installed or disabled, and need no worker.
pub(super) fn is_builtin(pin: &Pin) -> bool {
    matches!(
        pin.key.as_str(),
        "core.echo" | "core.wait" | "core.signal" | "core.date" | "core.fail"
    )
}
