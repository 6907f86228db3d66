//! The state of one step of a run.

use std::{collections::BTreeMap, sync::Arc};

use contracts::{
    canonical::Digest,
    events::{
        executor::{EffectOutcome, StepBlocked, StepFailed},
        intake::{ReportedOutcome, Resolution, StepCorrected, StepReported, StepResolved},
        verifier::StepJudged,
    },
    facts::ApprovalRule,
    hold::Hold,
    ids::{EventId, ExecutionId, Incarnation, PrincipalId, RunId, StepId},
    operations::approval::EarlierEffect,
    plan::{PlanStep, RiskTier},
    time::Timestamp,
    wording::plain,
};
use serde_json::Value;

use super::{influence::Influence, reservation::Reservations};
use crate::binding::Given;

/// The code of an attempt that was not sent because a skill or policy changed while its start was
/// being stored.
pub const FACTS_CHANGED: &str = "FACTS_CHANGED";

/// The time for which a verdict lets a step start if it depends on the time of day or on a limit. It is
/// longer than an executor takes to start a step or to try it again at once, and short enough for office
/// hours.
pub const MOMENT_MS: u64 = 5 * 60 * 1000;

/// The code of an attempt whose call was lost. Its effect may have happened.
pub const CALL_LOST: &str = "CALL_LOST";

#[derive(Debug, Clone, PartialEq)]
pub struct Step {
    pub state: StepState,
    /// The step that this one undoes.
    pub undoes: Option<StepId>,
    /// True once another step has undone this one.
    pub undone: bool,
    /// The version of the event that ended the step. What ended last is undone first.
    pub over_at: u64,
    /// The same for the last effect that it completed before it was reopened.
    pub earlier_over_at: u64,
    /// The inputs that a person gave in place of the plan's.
    pub corrected: Option<Arc<StepCorrected>>,
    /// A step that feeds or is reversed by this one, and was reopened after the correction.
    pub correction_outdated_by: Option<StepId>,
    /// Its corrections, and who supplied its output, oldest first.
    pub influences: Vec<Arc<Influence>>,
    /// The approval that the step required before it was corrected, retried as a compensation, or lost its approval. It
    /// applies if policy now requires none.
    pub kept_approval: Option<ApprovalRule>,
    /// True if an amount in the plan may have changed since the step's verdict.
    pub needs_verdict: bool,
    /// The effects that it completed before it was reopened.
    pub earlier_effects: Vec<EarlierEffect>,
    /// The outputs of all steps when this one was last reopened after completing. Its compensation reads them
    /// until it completes again, or may have.
    pub earlier_outputs: Option<Arc<BTreeMap<StepId, Arc<Value>>>>,
    /// How often an operator had it repeated although it may have taken effect.
    pub unknown_effects: u32,
    /// The number of its attempts when that was first requested.
    pub repeated_after: Option<u32>,
    /// The time at which it last completed.
    pub completed_at: Option<Timestamp>,
    /// True if an approver rejected this compensation step.
    pub is_rejected: bool,
    /// How often it was done again after it had been over. Each time it has a key of its own.
    pub generation: u32,
    /// The last attempt before that. No result of it counts any more.
    pub reopened_after: u32,
    /// The number of the last attempt, over all runs.
    pub attempts: u32,
    /// Attempts of this run that count as tries: takeovers do not.
    pub tries: u32,
    /// The answer to the last proposal, if there was one.
    pub judgement: Option<Judgement>,
    pub reservations: Reservations,
    /// The last block of the step, either open or passed by enough votes.
    pub block: Option<Block>,
    /// Number of times that the step was blocked, over all runs.
    pub blocks: u32,
    /// The hashes of the completion tokens of its attempts, over all runs.
    pub tokens: BTreeMap<u32, Digest>,
    /// The report from outside. It may come before or after the end of its attempt.
    pub report: Option<Arc<StepReported>>,
    /// Attempts whose effect may have happened. An attempt stays here until one attempt succeeds or
    /// its own outcome is reported. A later failure of another attempt settles nothing.
    pub doubts: BTreeMap<u32, Doubt>,
    /// The last failed attempt, as long as the step is not done.
    pub failure: Option<Arc<StepFailed>>,
    /// The time since which calls have reached no worker, or no tool.
    pub awaits_worker_since: Option<Timestamp>,
    /// The hold that kept the step from going on when the executor last looked.
    pub held: Option<Arc<Hold>>,
    /// The last resolution of the step.
    pub resolved: Option<Arc<StepResolved>>,
    /// Set if that resolution came during a rollback.
    pub resolved_during: Option<Rollback>,
}

/// The rollback during which a step was resolved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rollback {
    Current,
    /// The plan has resumed since.
    Abandoned,
}

/// An attempt with an unknown outcome: its effect may have happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Doubt {
    pub since: Timestamp,
    /// The code that the attempt ended with.
    pub code: String,
    /// True if the compensation of other steps requires approval because of it. False under older rules.
    pub delays_compensation: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub enum StepState {
    Pending,
    /// A second verdict is awaited.
    Proposed {
        /// The version of the proposal event.
        version: u64,
        inputs: Arc<Value>,
        /// The memory that the inputs take, in bytes.
        weight: usize,
        inputs_digest: Digest,
    },
    Started(Attempt),
    /// Accepted by the worker, to be completed from outside.
    Accepted {
        attempt: u32,
        expires_at: Timestamp,
    },
    RetryWait {
        at: Timestamp,
    },
    Completed {
        output: Arc<Value>,
        /// The memory that the result takes, in bytes. Every decision needs it, so it is measured only once.
        weight: usize,
        /// The number of deviations from the output schema.
        deviations: usize,
    },
    Failed {
        code: String,
        message: Option<String>,
        outcome: EffectOutcome,
    },
    /// Its condition was false, or a step that it needs was skipped.
    Skipped {
        reason: Arc<str>,
    },
}

/// An attempt whose end is not stored yet.
#[derive(Debug, Clone, PartialEq)]
pub struct Attempt {
    pub number: u32,
    pub owner: Incarnation,
    /// The wake-up that led to the attempt. A process that is given the same wake-up again may take
    /// the attempt over.
    pub wake: Option<EventId>,
    pub started_at: Timestamp,
    pub timeout_at: Timestamp,
    pub inputs_digest: Digest,
    pub token_hash: Digest,
}

/// A second verdict, for these inputs under this policy.
#[derive(Debug, Clone, PartialEq)]
pub struct Judgement {
    pub event: Arc<StepJudged>,
    /// The instant from which the step is judged again before it starts. Absent if the verdict lasts.
    pub until: Option<Timestamp>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Block {
    pub opened: Arc<StepBlocked>,
    /// The tier of the verdict that the block was opened for.
    pub tier: RiskTier,
    /// Votes that count, by voter.
    pub votes: BTreeMap<PrincipalId, Timestamp>,
}

impl Block {
    /// Returns whether enough people have approved.
    pub fn is_passed(&self) -> bool {
        u32::try_from(self.votes.len()).unwrap_or(u32::MAX) >= self.opened.approval.quorum
    }
}

impl Step {
    /// The number of tries after an attempt failed with this code. An attempt that was never sent
    /// is not a try.
    pub(super) fn tries_after(&self, code: &str, unsent: bool) -> u32 {
        self.tries
            .saturating_sub(u32::from(is_unsent(code, unsent)))
    }

    /// Releases the step's share of budgets if it had no effect. Its verdict then no longer allows it to start.
    pub(super) fn release_unused_budgets(&mut self) {
        let has_effect = self.output().is_some() || self.report.is_some();
        if !has_effect
            && self.reservations.release_if_unused()
            && let Some(judgement) = &mut self.judgement
        {
            judgement.until = Some(Timestamp::from_millis(0));
        }
    }

    /// Returns whether the step has one effect, with the inputs of the plan.
    pub fn runs_as_planned(&self) -> bool {
        let is_repeated = self.generation > 0 || self.unknown_effects > 0;
        !is_repeated && self.corrected.is_none() && !matches!(self.state, StepState::Skipped { .. })
    }

    /// The output, if the step is completed.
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

    /// The result for other steps, once this one is over.
    pub fn given(&self) -> Option<Given<'_>> {
        match &self.state {
            StepState::Skipped { .. } => Some(Given::Nothing),
            StepState::Completed { .. }
            | StepState::Pending
            | StepState::Proposed { .. }
            | StepState::Started(_)
            | StepState::Accepted { .. }
            | StepState::RetryWait { .. }
            | StepState::Failed { .. } => self.output().map(Given::Output),
        }
    }

    pub(super) fn pending(planned: &PlanStep) -> Self {
        Self {
            state: StepState::Pending,
            undoes: planned.undoes.clone(),
            undone: false,
            over_at: 0,
            earlier_over_at: 0,
            corrected: None,
            correction_outdated_by: None,
            influences: Vec::new(),
            kept_approval: None,
            needs_verdict: false,
            earlier_effects: Vec::new(),
            earlier_outputs: None,
            unknown_effects: 0,
            repeated_after: None,
            completed_at: None,
            is_rejected: false,
            generation: 0,
            reopened_after: 0,
            attempts: 0,
            tries: 0,
            judgement: None,
            reservations: Reservations::default(),
            block: None,
            blocks: 0,
            tokens: BTreeMap::new(),
            report: None,
            doubts: BTreeMap::new(),
            failure: None,
            awaits_worker_since: None,
            held: None,
            resolved: None,
            resolved_during: None,
        }
    }

    /// The attempt that a process is at work on.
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

    /// The hold that the step waits for.
    pub fn awaited_hold(&self) -> Option<&Arc<Hold>> {
        let is_waiting = matches!(self.state, StepState::Pending | StepState::RetryWait { .. });
        self.held.as_ref().filter(|_| is_waiting)
    }

    /// Returns whether an effect may be under way.
    pub fn in_flight(&self) -> bool {
        matches!(
            self.state,
            StepState::Started(_) | StepState::Accepted { .. }
        )
    }

    /// Returns whether the success of an attempt counts in this state. It also counts between two
    /// attempts and after the last one, because the effect has happened.
    pub fn may_succeed(&self) -> bool {
        match self.state {
            StepState::Started(_)
            | StepState::Accepted { .. }
            | StepState::RetryWait { .. }
            | StepState::Pending
            | StepState::Proposed { .. }
            | StepState::Failed { .. } => true,
            StepState::Completed { .. } | StepState::Skipped { .. } => false,
        }
    }

    /// Returns whether a report that `attempt` was not done counts in this state. It counts for the
    /// attempt under way, and after the last attempt if the outcome of `attempt` is unknown.
    pub fn may_fail(&self, attempt: u32) -> bool {
        match self.state {
            StepState::Started(_) | StepState::Accepted { .. } => attempt == self.attempts,
            StepState::Failed { .. } => self.doubts.contains_key(&attempt),
            StepState::RetryWait { .. }
            | StepState::Pending
            | StepState::Proposed { .. }
            | StepState::Completed { .. }
            | StepState::Skipped { .. } => false,
        }
    }

    /// The report that decides the end of the step: a success of any attempt, or a failure of the
    /// attempt under way.
    pub fn last_report(&self) -> Option<&StepReported> {
        self.report.as_deref().filter(|report| {
            let is_success = report.outcome == ReportedOutcome::Completed;
            is_success || report.attempt == self.attempts
        })
    }

    /// Describes the attempts whose effect may have happened. Returns `None` if the outcome of
    /// every attempt is known.
    pub fn in_doubt(&self) -> Option<String> {
        let (first, doubt) = self.doubts.first_key_value()?;
        let code = &doubt.code;
        let attempts = match self.doubts.len() {
            1 => format!("attempt {first} ended with `{code}`"),
            several => format!("{several} attempts ended so, the first with `{code}`"),
        };
        Some(format!(
            "may have been done already: {attempts}, and nobody knows whether its effect happened"
        ))
    }

    /// Like [`Self::in_doubt`], but distinguishes a tool's error from a missing response. It is never stored.
    pub fn unknown_outcome(&self) -> Option<String> {
        let is_tool_error =
            |it: &Arc<StepFailed>| it.native.is_some() && self.doubts.keys().eq([&it.attempt]);
        if self.failure.as_ref().is_some_and(is_tool_error) {
            return Some(
                "may have had a partial effect, because its tool reported an error".to_owned(),
            );
        }
        self.in_doubt()
    }

    /// Like [`Self::in_doubt`], with the message of the last error. An approver needs it to decide whether
    /// the effect happened.
    pub(crate) fn in_doubt_with_error(&self) -> Option<String> {
        let doubt = self.in_doubt()?;
        let failure = self.failure.as_ref();
        let failure = failure.filter(|it| self.doubts.contains_key(&it.attempt));
        Some(match failure.and_then(|it| it.error_message.as_deref()) {
            Some(message) => format!("{doubt} (the error was: “{}”)", plain(message)),
            None => doubt,
        })
    }

    /// Returns whether a person can say what became of the step, once its run has failed. Of a step
    /// that was never begun there is nothing to say.
    pub fn may_be_resolved(&self) -> bool {
        match self.state {
            StepState::Completed { .. } | StepState::Skipped { .. } => false,
            StepState::Failed { .. } => true,
            StepState::Pending
            | StepState::Proposed { .. }
            | StepState::Started(_)
            | StepState::Accepted { .. }
            | StepState::RetryWait { .. } => !self.doubts.is_empty(),
        }
    }

    /// What a person said of the step after this run had failed.
    pub fn resolved_after(&self, run: RunId) -> Option<&StepResolved> {
        self.resolved
            .as_deref()
            .filter(|resolved| resolved.run_id == run)
    }

    /// Returns whether a person wants the step done again after this run, although it may have been
    /// done.
    pub fn is_to_repeat(&self, run: RunId) -> bool {
        self.resolved_after(run)
            .is_some_and(|resolved| resolved.resolution == Resolution::Retry)
    }

    /// The earlier report that counts instead of a new one about `attempt`. After the last attempt,
    /// each attempt may be reported once, until one is reported as done.
    pub fn earlier_report(&self, attempt: u32) -> Option<&StepReported> {
        if matches!(self.state, StepState::Failed { .. }) {
            self.report.as_deref().filter(|report| {
                report.outcome == ReportedOutcome::Completed || report.attempt == attempt
            })
        } else {
            self.last_report()
        }
    }

    /// The block that waits for votes, if there is one.
    pub fn open_block(&self) -> Option<&Block> {
        self.block
            .as_ref()
            .filter(|block| !block.is_passed() && self.state == StepState::Pending)
    }
}

/// Returns whether an attempt that failed with this code and `unsent` flag never reached a worker or tool.
pub(super) fn is_unsent(code: &str, unsent: bool) -> bool {
    unsent || code == FACTS_CHANGED
}

/// The key under which the effect of a step happens at most once: the same for every attempt,
/// never the same for two executions of one plan, nor after a person had the step done again.
pub fn idempotency_key(execution: ExecutionId, step: &StepId, generation: u32) -> Digest {
    // Each item of a list is a step of its own, so the index of an item stays zero.
    let zero = 0_u32.to_be_bytes();
    Digest::of_parts([
        execution.to_string().as_bytes(),
        step.as_str().as_bytes(),
        b"run",
        &zero,
        &generation.to_be_bytes(),
    ])
}
