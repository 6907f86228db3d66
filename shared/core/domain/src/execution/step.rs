//! The state of one step of a run.

mod block;
mod phase;

use std::{collections::BTreeMap, sync::Arc};

use compiler::binding::StepResult;

use contracts::{
    canonical::Digest,
    concurrency::Queued,
    connection::UsedConnection,
    events::{
        executor::{ConnectionRequested, StepFailed, StepOffered, VoteLapsed},
        intake::{
            ReportedOutcome, Resolution, StepClaimed, StepCorrected, StepReported, StepResolved,
        },
        verifier::StepJudged,
    },
    facts::ApprovalRule,
    hold::Hold,
    ids::{ExecutionId, Fingerprint, RunId, StepId},
    manifest::Effect,
    operations::approval::EarlierEffect,
    plan::PlanStep,
    step_error::StepError,
    task::RepeatedCall,
    time::Timestamp,
    wording::{quote_value, sanitize_text},
};
use serde_json::Value;

pub use self::{
    block::{Block, CountedVote, PriorVote},
    phase::{Attempt, StepState},
};
use super::{influence::Influence, reservation::Reservations};

const MAY_HAVE_EFFECT: &str = "may already have taken effect";

/// How long a verdict remains valid if it depends on the time of day or on a budget. This is long enough for an
/// executor to start or immediately retry the step, and short enough to enforce office hours.
pub const VERDICT_VALID_MS: u64 = 5 * 60 * 1000;

#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
#[derive(Debug, Clone, PartialEq)]
pub struct Step {
    pub state: StepState,
    /// Set if the step is a batch. It stays `Pending` while its items run.
    pub batch: Option<Box<super::batch::BatchState>>,
    /// Whether the success was reported after a run had failed.
    pub completed_after_run: bool,
    /// The attempts with an unknown outcome that an operator resolved as not done.
    pub not_done_attempts: Vec<u32>,
    /// The step before a correction that no attempt has used yet.
    pub before_correction: Option<Arc<Step>>,
    /// The error that other steps see, if the step failed and the run continued. Such a result is final.
    pub continued: Option<Arc<Value>>,
    /// The number of outputs that did not satisfy the step's `poll` condition, across all runs and before this run.
    pub polls: u32,
    pub earlier_polls: u32,
    /// The step that this step compensates.
    pub compensates: Option<StepId>,
    /// Whether this step has been compensated.
    pub compensated: bool,
    /// The version of the event that finished the step. Steps are compensated in reverse order of this version.
    pub finished_version: u64,
    /// Like `finished_version`, for the last time that the step completed before it was reopened.
    pub earlier_finished_version: u64,
    /// The correction that replaces the planned inputs.
    pub corrected: Option<Arc<StepCorrected>>,
    /// Set if a step that this one reads from or compensates was reopened after the correction. Contains the ID of
    /// the reopened step.
    pub correction_outdated_by: Option<StepId>,
    /// Who corrected the step or supplied its output, and what changed, oldest first.
    pub influences: Vec<Arc<Influence>>,
    /// The approval rule that applied before the step was corrected, was retried as a compensation, or had its
    /// approval withdrawn. The rule still applies even if policy now requires no approval.
    pub retained_approval: Option<ApprovalRule>,
    /// Whether a person repeated the step after an unknown outcome. The list of a batch does not show that.
    pub is_repeat: bool,
    /// The call of another execution whose effect the step would repeat. The step then needs approval.
    pub repeats: Option<RepeatedCall>,
    /// Whether the step must be re-evaluated, because an amount in the plan or its task may have changed since its
    /// verdict.
    pub needs_verdict: bool,
    /// The effects that the step completed before it was reopened.
    pub earlier_effects: Vec<EarlierEffect>,
    /// The outputs of all steps at the time that this step was last reopened after completing. The step's
    /// compensation uses these outputs until the step completes again or has an unknown outcome.
    pub earlier_outputs: Option<Arc<BTreeMap<StepId, Arc<Value>>>>,
    /// The number of times that an operator repeated the step despite an unknown outcome.
    pub unknown_effects: u32,
    /// The value of `attempts` when an operator first requested a repetition despite an unknown outcome.
    pub repeated_after: Option<u32>,
    /// Whether an operator retried the step while its outcome was unknown, even if its action is idempotent.
    pub was_retried_unresolved: bool,
    /// The time at which the step last completed.
    pub completed_at: Option<Timestamp>,
    pub last_started_at: Option<Timestamp>,
    /// The time at which an attempt last failed with an unknown outcome, even if that has been resolved.
    pub last_unknown_at: Option<Timestamp>,
    /// Whether an approver rejected this compensation step.
    pub is_rejected: bool,
    /// The number of times that the step was reopened (reset to run again) after finishing. Each generation has its
    /// own idempotency key.
    pub generation: u32,
    /// The last attempt before the step was reopened. Results of attempts up to this one are ignored.
    pub reopened_after: u32,
    /// The number of the last attempt, across all runs.
    pub attempts: u32,
    /// The attempts in this run that count toward the retry limit. Takeovers do not count.
    pub tries: u32,
    /// The verdict on the last proposal, if any.
    pub evaluation: Option<StepEvaluation>,
    pub reservations: Reservations,
    /// The step's last approval request, which is either open or approved.
    pub block: Option<Block>,
    /// The lapse that ended the last approval request, until a new one is opened.
    pub lapse: Option<Arc<VoteLapsed>>,
    /// The number of approval requests opened for the step, across all runs.
    pub blocks: u32,
    /// The completion token hash of each attempt, across all runs.
    pub tokens: BTreeMap<u32, Digest>,
    /// The asynchronously reported result, which may arrive before or after its attempt finishes.
    pub report: Option<Arc<StepReported>>,
    /// Attempts with an unknown outcome. An attempt stays here until any attempt succeeds or its own outcome is
    /// reported. A later failure of another attempt does not resolve it.
    pub unknown_outcomes: BTreeMap<u32, UnknownOutcome>,
    /// The last failed attempt, until the step completes.
    pub failure: Option<Arc<StepFailed>>,
    /// The time of the first of the current series of calls that failed to reach a worker or tool.
    pub awaits_worker_since: Option<Timestamp>,
    /// The hold that blocked the step at the executor's last check.
    pub held: Option<Arc<Hold>>,
    /// Set if the step had to wait for a concurrency limit at the executor's last check.
    pub queued: Option<Queued>,
    /// Set if the step had to wait for its user's account at the executor's last check.
    pub connection_request: Option<Arc<ConnectionRequested>>,
    /// The personal account of the last attempt.
    pub connection: Option<UsedConnection>,
    /// The session that the last attempt was approved or queued for.
    pub session: Option<Fingerprint>,
    /// The session in which the step first waited for its server.
    pub queued_session: Option<Fingerprint>,
    /// Set from when the step is offered to its caller until it starts, or has to wait for something else.
    pub offer: Option<Offer>,
    /// The `call_digest` of the claim that the last attempt started under.
    pub call_digest: Option<Digest>,
    /// Whether a known outcome was reported for the last attempt, even if the report has since been processed.
    pub was_reported: bool,
    /// The last resolution of the step.
    pub resolved: Option<Arc<StepResolved>>,
    /// Set if `resolved` was recorded during a rollback.
    pub resolved_during: Option<Rollback>,
}

/// The offer of a step to its caller.
#[derive(Debug, Clone, PartialEq)]
pub struct Offer {
    pub offered: Arc<StepOffered>,
    /// The last claim, which may have expired.
    pub claim: Option<Arc<StepClaimed>>,
}

impl Offer {
    /// Returns the claim that the step can start under.
    pub fn valid_claim(&self, now: Timestamp) -> Option<&StepClaimed> {
        self.claim.as_deref().filter(|it| now < it.expires_at)
    }
}

/// The rollback during which a step was resolved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rollback {
    Current,
    /// The rollback was abandoned, and the plan resumed.
    Abandoned,
}

/// An attempt with an unknown outcome: its effect may have happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnknownOutcome {
    pub since: Timestamp,
    /// The attempt's error code.
    pub code: String,
    /// Whether this attempt makes the compensation of other steps require approval. False under older rules.
    pub delays_compensation: bool,
}

/// A step-level verdict, for specific inputs under a specific policy.
#[derive(Debug, Clone, PartialEq)]
pub struct StepEvaluation {
    pub event: Arc<StepJudged>,
    /// The time from which the step must be re-evaluated before it starts. `None` if the verdict does not expire.
    pub until: Option<Timestamp>,
}

impl Step {
    /// Returns whether the step's verdict relies on a declared step, a standing approval or trusted targets. These
    /// can end without an event in the execution, so the step needs a new verdict after a wait.
    pub fn relies_on_task(&self) -> bool {
        let Some(facts) = self.evaluation.as_ref().map(|it| &it.event.facts) else {
            return false;
        };
        facts.task.as_ref().is_some_and(|task| {
            let is_trusted_write =
                facts.effect != Effect::Read && task.targets.as_ref().is_some_and(|it| it.trusted);
            task.call.is_some()
                && (task.declared.is_some() || task.standing.is_some() || is_trusted_write)
        })
    }

    /// Returns whether the step is running, has completed, or has an unknown outcome.
    pub fn may_have_taken_effect(&self) -> bool {
        self.in_flight() || self.output().is_some() || self.describe_unknown_attempts().is_some()
    }

    /// Returns the value of `tries` after an attempt failed with this code. An attempt that was never sent does not
    /// count toward the retry limit.
    pub(super) fn tries_after(&self, code: &str, unsent: bool) -> u32 {
        self.tries
            .saturating_sub(u32::from(is_unsent(code, unsent)))
    }

    /// Releases the step's budget reservation if the step had no effect. This also expires the verdict, so the step
    /// needs a new verdict before it can start.
    pub(super) fn release_unused_budgets(&mut self) {
        let has_effect = self.output().is_some() || self.report.is_some();
        if !has_effect
            && self.reservations.release_if_unused()
            && let Some(evaluation) = &mut self.evaluation
        {
            evaluation.until = Some(Timestamp::from_millis(0));
        }
    }

    /// Returns whether the step was not corrected, repeated or skipped, and so runs once with its planned inputs.
    pub fn runs_as_planned(&self) -> bool {
        let is_repeated = self.generation > 0 || self.unknown_effects > 0;
        !is_repeated && self.corrected.is_none() && !matches!(self.state, StepState::Skipped { .. })
    }

    /// Returns the output if the step has completed.
    pub fn output(&self) -> Option<&Value> {
        match &self.state {
            StepState::Completed { output, .. } => Some(output),
            StepState::Pending
            | StepState::Proposed { .. }
            | StepState::Started(_)
            | StepState::Accepted { .. }
            | StepState::RetryWait { .. }
            | StepState::Failed { .. }
            | StepState::Skipped { .. } => None,
        }
    }

    /// Returns the result as seen by other steps, once this step has finished.
    pub fn result(&self) -> Option<StepResult<'_>> {
        match &self.state {
            StepState::Skipped { .. } => Some(StepResult::Skipped),
            StepState::Completed { .. }
            | StepState::Pending
            | StepState::Proposed { .. }
            | StepState::Started(_)
            | StepState::Accepted { .. }
            | StepState::RetryWait { .. } => self.output().map(StepResult::Output),
            StepState::Failed { .. } => {
                let error = self.continued.as_deref()?;
                let output = self
                    .batch
                    .as_ref()
                    .and_then(|it| it.partial_output.as_deref());
                Some(
                    output.map_or(StepResult::Failed(error), |output| StepResult::Partial {
                        error,
                        output,
                    }),
                )
            }
        }
    }

    /// Estimates the memory used by the step's values, in bytes.
    pub(super) fn memory_size(&self) -> usize {
        let own = match &self.state {
            StepState::Completed { weight, .. } | StepState::Proposed { weight, .. } => *weight,
            StepState::Pending
            | StepState::Started(_)
            | StepState::Accepted { .. }
            | StepState::RetryWait { .. }
            | StepState::Failed { .. }
            | StepState::Skipped { .. } => 0,
        };
        own + self.batch.as_ref().map_or(0, |it| it.memory_size())
    }

    pub(super) fn pending(planned: &PlanStep) -> Self {
        Self {
            state: StepState::Pending,
            compensates: planned.undoes.clone(),
            batch: planned.batch.as_ref().map(|_| Box::default()),
            completed_after_run: false,
            not_done_attempts: Vec::new(),
            before_correction: None,
            continued: None,
            polls: 0,
            earlier_polls: 0,
            compensated: false,
            finished_version: 0,
            earlier_finished_version: 0,
            corrected: None,
            correction_outdated_by: None,
            influences: Vec::new(),
            retained_approval: None,
            is_repeat: false,
            repeats: None,
            needs_verdict: false,
            earlier_effects: Vec::new(),
            earlier_outputs: None,
            unknown_effects: 0,
            repeated_after: None,
            was_retried_unresolved: false,
            completed_at: None,
            last_started_at: None,
            last_unknown_at: None,
            is_rejected: false,
            generation: 0,
            reopened_after: 0,
            attempts: 0,
            tries: 0,
            evaluation: None,
            reservations: Reservations::default(),
            block: None,
            lapse: None,
            blocks: 0,
            tokens: BTreeMap::new(),
            report: None,
            unknown_outcomes: BTreeMap::new(),
            failure: None,
            awaits_worker_since: None,
            held: None,
            queued: None,
            connection_request: None,
            connection: None,
            session: None,
            queued_session: None,
            offer: None,
            call_digest: None,
            was_reported: false,
            resolved: None,
            resolved_during: None,
        }
    }

    /// Returns the attempt that a process is currently running.
    pub fn attempt(&self) -> Option<&Attempt> {
        match &self.state {
            StepState::Started(attempt) => Some(attempt),
            StepState::Pending
            | StepState::Proposed { .. }
            | StepState::Accepted { .. }
            | StepState::RetryWait { .. }
            | StepState::Completed { .. }
            | StepState::Failed { .. }
            | StepState::Skipped { .. } => None,
        }
    }

    /// Returns the hold that blocks the step.
    pub fn awaited_hold(&self) -> Option<&Arc<Hold>> {
        if !self.is_waiting_to_start() {
            return None;
        }
        self.held.as_ref()
    }

    /// Returns the concurrency limit that the step is waiting for.
    pub fn awaited_slot(&self) -> Option<&Queued> {
        if !self.is_waiting_to_start() {
            return None;
        }
        self.queued.as_ref()
    }

    /// Returns the offer that the step's caller can claim.
    pub fn open_offer(&self) -> Option<&Offer> {
        if !self.is_waiting_to_start() {
            return None;
        }
        self.offer.as_ref()
    }

    /// Returns whether the step is waiting for a hold, a slot or an account, in which case its own retry time has passed.
    pub fn is_delayed(&self) -> bool {
        self.held.is_some() || self.queued.is_some() || self.connection_request.is_some()
    }

    /// Forgets the hold, limit or account that the step was waiting for.
    pub(super) fn clear_delay(&mut self) {
        self.held = None;
        self.queued = None;
        self.connection_request = None;
    }

    /// Returns whether the step is waiting for its first or next attempt, and not for a verdict.
    pub fn is_waiting_to_start(&self) -> bool {
        matches!(self.state, StepState::Pending | StepState::RetryWait { .. })
    }

    /// The same, but the step may also be waiting for a verdict.
    pub fn is_before_start(&self) -> bool {
        self.is_waiting_to_start() || matches!(self.state, StepState::Proposed { .. })
    }

    /// Returns whether an attempt is running, either as a call or asynchronously in the worker.
    pub fn in_flight(&self) -> bool {
        matches!(
            self.state,
            StepState::Started(_) | StepState::Accepted { .. }
        )
    }

    /// Returns whether a successful attempt is accepted in this state. It is also accepted between attempts and
    /// after the last one, because the effect has happened.
    pub fn accepts_success(&self) -> bool {
        match self.state {
            StepState::Started(_)
            | StepState::Accepted { .. }
            | StepState::RetryWait { .. }
            | StepState::Pending
            | StepState::Proposed { .. }
            | StepState::Failed { .. } => self.continued.is_none(),
            StepState::Completed { .. } | StepState::Skipped { .. } => false,
        }
    }

    /// Returns whether a failure report for `attempt` is accepted in this state. It is accepted for the current
    /// attempt, and after the last attempt if the outcome of `attempt` is unknown.
    pub fn accepts_failure(&self, attempt: u32) -> bool {
        match self.state {
            StepState::Started(_) | StepState::Accepted { .. } => attempt == self.attempts,
            StepState::Failed { .. } => self.unknown_outcomes.contains_key(&attempt),
            StepState::RetryWait { .. }
            | StepState::Pending
            | StepState::Proposed { .. }
            | StepState::Completed { .. }
            | StepState::Skipped { .. } => false,
        }
    }

    /// Returns the report that determines the step's result: a success of any attempt, or a failure of the current
    /// attempt.
    pub fn last_report(&self) -> Option<&StepReported> {
        self.report.as_deref().filter(|report| {
            let is_success = report.outcome == ReportedOutcome::Completed;
            is_success || report.attempt == self.attempts
        })
    }

    /// Describes the attempts with an unknown outcome. Returns `None` if there are none.
    pub fn describe_unknown_attempts(&self) -> Option<String> {
        let attempts = self.list_unknown_attempts()?;
        Some(format!("{MAY_HAVE_EFFECT}: {attempts}"))
    }

    fn list_unknown_attempts(&self) -> Option<String> {
        let (first, unknown) = self.unknown_outcomes.first_key_value()?;
        let code = &unknown.code;
        let attempts = match self.unknown_outcomes.len() {
            1 => format!("attempt {first} failed with `{code}`"),
            several => format!("{several} attempts failed, the first with `{code}`"),
        };
        Some(format!("{attempts}, and the outcome is unknown"))
    }

    /// Like [`Self::describe_unknown_attempts`], but distinguishes a tool's error from a missing response. The text is never stored.
    pub fn describe_unknown_outcome(&self) -> Option<String> {
        let is_tool_error = |it: &Arc<StepFailed>| {
            it.native.is_some() && self.unknown_outcomes.keys().eq([&it.attempt])
        };
        if self.failure.as_ref().is_some_and(is_tool_error) {
            return Some(
                "may have had a partial effect, because its tool reported an error".to_owned(),
            );
        }
        self.describe_unknown_attempts()
    }

    /// Warns an approver of an unknown outcome. The attempts and the last error are a reason of their own.
    pub(crate) fn describe_unknown_with_error(&self) -> Option<String> {
        let attempts = self.list_unknown_attempts()?;
        Some(match self.quote_unknown_error() {
            Some(error) => format!("{MAY_HAVE_EFFECT}; {attempts} (the error was: {error})"),
            None => format!("{MAY_HAVE_EFFECT}; {attempts}"),
        })
    }

    /// Quotes the last error, if its outcome is unknown. An approver needs it to decide whether the effect happened.
    pub fn quote_unknown_error(&self) -> Option<String> {
        let failure = self.failure.as_ref();
        let failure = failure.filter(|it| self.unknown_outcomes.contains_key(&it.attempt))?;
        Some(quote_value(&sanitize_text(
            failure.error_message.as_deref()?,
        )))
    }

    /// Returns whether an operator can resolve the step after its run has failed. A step that never started has
    /// nothing to resolve.
    pub fn may_be_resolved(&self) -> bool {
        match self.state {
            StepState::Completed { .. } | StepState::Skipped { .. } => false,
            StepState::Failed { .. } => self.continued.is_none(),
            StepState::Pending
            | StepState::Proposed { .. }
            | StepState::Started(_)
            | StepState::Accepted { .. }
            | StepState::RetryWait { .. } => !self.unknown_outcomes.is_empty(),
        }
    }

    /// Returns the step's resolution for this run.
    pub fn resolved_after(&self, run: RunId) -> Option<&StepResolved> {
        self.resolved
            .as_deref()
            .filter(|resolved| resolved.run_id == run)
    }

    /// Returns whether an operator resolved the step to be repeated after this run, despite its unknown outcome.
    pub fn is_resolved_to_repeat(&self, run: RunId) -> bool {
        self.resolved_after(run)
            .is_some_and(|resolved| resolved.resolution == Resolution::Retry)
    }

    /// Returns the existing report that takes precedence over a new one for `attempt`. After the last attempt, each
    /// attempt may be reported once, until one is reported as completed.
    pub fn earlier_report(&self, attempt: u32) -> Option<&StepReported> {
        if matches!(self.state, StepState::Failed { .. }) {
            self.report.as_deref().filter(|report| {
                report.outcome == ReportedOutcome::Completed || report.attempt == attempt
            })
        } else {
            self.last_report()
        }
    }

    /// Returns whether approvers have approved this very step, and so have seen the warnings about similar calls.
    pub fn is_reviewed(&self) -> bool {
        let block = self.block.as_ref();
        block.is_some_and(|it| it.has_quorum() && !it.is_confirmed())
    }

    /// Returns the approval request that is awaiting votes, if any.
    pub fn open_block(&self) -> Option<&Block> {
        self.block
            .as_ref()
            .filter(|block| !block.has_quorum() && self.state == StepState::Pending)
    }
}

/// Returns whether an attempt that failed with this code and `unsent` flag never reached a worker or tool.
pub(super) fn is_unsent(code: &str, unsent: bool) -> bool {
    unsent || code == StepError::FactsChanged.as_str()
}

/// Derives a step's idempotency key, which ensures that its effect happens at most once. The key is the same for
/// every attempt, but differs between executions of a plan and changes when the step is reopened.
pub fn idempotency_key(execution: ExecutionId, step: &StepId, generation: u32) -> Digest {
    // Each list item is a separate step, so the item index is always zero.
    let zero = 0_u32.to_be_bytes();
    Digest::of_parts([
        execution.to_string().as_bytes(),
        step.as_str().as_bytes(),
        b"run",
        &zero,
        &generation.to_be_bytes(),
    ])
}
