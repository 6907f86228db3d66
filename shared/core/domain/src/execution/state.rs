//! The state of an execution, and its basic accessors.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use compiler::{
    binding::StepResult,
    rules::{FIRST_COMPILER_WITH_CONFIRMATION, Rules},
};
use contracts::{
    canonical::Digest,
    event::EventName,
    events::{
        executor::{CompletionOutcome, FailureCode},
        intake::{
            CallerState, ExecutionCommented, ExecutionSignalled, IntentReceived, PlanDrafted,
        },
        planner::{PlanCompiled, RejectionCause},
        verifier::PlanVerified,
    },
    facts::{Actor, StepFacts, StepVerdict},
    ids::{ExecutionId, Fingerprint, RunId, SignalName, StepId, TaskId, WorkspaceId},
    manifest::Effect,
    plan::{Finding, Mode, PlanStep, Start, Status},
    record::Head,
    time::Timestamp,
};

use super::step::Step;

/// The state of an execution after some of its events.
#[derive(Debug, Clone, PartialEq)]
pub enum Execution {
    NeverReceived,
    Valid(Box<ExecutionState>),
    Corrupt(Corruption),
}

/// The first illegal event in a history, and why it is illegal.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{event}` at version {version} is illegal: {reason}")]
pub struct Corruption {
    pub version: u64,
    pub event: EventName,
    pub reason: String,
}

#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct ExecutionState {
    pub workspace: WorkspaceId,
    pub id: ExecutionId,
    pub head: Head,
    /// The latest catalog sequence used by a decision in this history. Later decisions never use an earlier
    /// sequence. Otherwise two processes with different catalog versions could keep reversing each other's
    /// decisions.
    pub catalogue: u64,
    pub intent: Arc<IntentReceived>,
    /// The intent's deadline. A retry requested after the deadline clears it.
    pub deadline_at: Option<Timestamp>,
    /// The trace that the caller's request belongs to.
    pub traceparent: Option<String>,
    pub tracestate: Option<String>,
    pub stage: Stage,
    /// The plan's batches.
    pub batches: Vec<StepId>,
    /// Set by the event that stops the execution. No new work starts after that.
    pub stop: Option<Stop>,
    /// The signals received, by name.
    pub signals: BTreeMap<SignalName, Arc<ExecutionSignalled>>,
    /// The most recent comments, oldest first, and the total number of comments.
    pub comments: VecDeque<Arc<ExecutionCommented>>,
    pub comment_count: u32,
    /// The external planner that submitted the last draft.
    pub drafted_by: Option<Actor>,
    pub caller: Caller,
    /// The latest requests that `execution.caller.report` has named, oldest first, each with its last state.
    pub requests: VecDeque<(Fingerprint, CallerState)>,
    /// Whether a step has ever been blocked by a hold.
    pub was_held: bool,
    /// Whether someone other than the requester cancelled the execution.
    pub is_cancelled_by_other: bool,
    pub is_cancelled_by_restore: bool,
    /// Whether a restore found the execution unfinished, and left it for an operator to review.
    pub is_under_review: bool,
    /// The restore before which the last failed run may have continued without a record.
    pub restored_at: Option<Timestamp>,
    /// When [`Self::stop`] was set.
    pub stopping_since: Option<Timestamp>,
    /// The rules for the next decision: the newest, unless replay is re-deriving an older decision.
    pub rules: Rules,
}

/// The requester's last reported state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Caller {
    /// The requester has reported nothing, or has reported that it is waiting again.
    Waiting,
    Disconnected {
        at: Timestamp,
    },
    Collected {
        at: Timestamp,
        /// The time of the execution's last event before the result was collected.
        ended_at: Timestamp,
    },
}

impl ExecutionState {
    /// Returns the execution's task: that of the requester's token, or the implicit one that its verdict used.
    pub fn task_id(&self) -> Option<TaskId> {
        let implicit = || {
            let step = self.evaluated_plan()?.verdict.facts.steps.values().next()?;
            step.task.as_ref().map(|it| it.id)
        };
        self.requester().task.map(|it| it.id).or_else(implicit)
    }

    /// Returns the time of the last change. Collecting the result does not count as a change.
    pub fn updated_at(&self) -> Timestamp {
        match self.caller {
            Caller::Collected { ended_at, .. } => ended_at,
            Caller::Waiting | Caller::Disconnected { .. } => self.head.time,
        }
    }

    /// Returns when the requester disconnected, if it has not reconnected and the execution is unfinished.
    pub fn caller_disconnected_at(&self) -> Option<Timestamp> {
        match self.caller {
            Caller::Disconnected { at } if !self.is_finished() => Some(at),
            Caller::Disconnected { .. } | Caller::Waiting | Caller::Collected { .. } => None,
        }
    }

    /// Returns when the requester collected the result.
    pub const fn collected_at(&self) -> Option<Timestamp> {
        match self.caller {
            Caller::Collected { at, .. } => Some(at),
            Caller::Waiting | Caller::Disconnected { .. } => None,
        }
    }
}

/// The reason why an execution stops before its plan is done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stop {
    pub code: FailureCode,
    pub step: Option<StepId>,
    pub message: String,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Stage {
    Received,
    AwaitingDraft {
        attempt: u32,
        expires_at: Timestamp,
    },
    Drafted {
        attempt: u32,
        draft: Arc<PlanDrafted>,
    },
    /// A draft did not compile, and another may be submitted.
    DraftRejected {
        attempt: u32,
        findings: Vec<Finding>,
    },
    /// The plan is waiting for a verdict.
    Compiled {
        compiled: Arc<PlanCompiled>,
    },
    Verified(VerifiedPlan),
    Running(Run),
    Rejected {
        cause: RejectionCause,
        findings: Vec<Finding>,
        evaluated: Option<EvaluatedPlan>,
    },
    Completed {
        run_id: RunId,
        mode: Mode,
        outcome: CompletionOutcome,
        evaluated: EvaluatedPlan,
        steps: BTreeMap<StepId, Step>,
    },
    Failed {
        stop: Stop,
        /// `None` if the execution failed before it ran.
        run: Option<Run>,
        /// The number of a requested run that never started because the execution failed first.
        never_begun: Option<u32>,
        /// The plan and its verdict, if the execution had them when it failed.
        compiled: Option<Arc<PlanCompiled>>,
        evaluated: Option<EvaluatedPlan>,
    },
}

/// A plan with its verdict.
#[derive(Debug, Clone, PartialEq)]
pub struct EvaluatedPlan {
    pub compiled: Arc<PlanCompiled>,
    pub verdict: Arc<PlanVerified>,
}

/// A plan that has a verdict but is not running yet.
#[derive(Debug, Clone, PartialEq)]
pub struct VerifiedPlan {
    pub evaluated: EvaluatedPlan,
    /// The mode requested by a manual start or a retry.
    pub start: Option<Mode>,
    /// The steps of the run being retried.
    pub retried: Option<RetriedRun>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct RetriedRun {
    pub number: u32,
    pub steps: BTreeMap<StepId, Step>,
}

#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub struct Run {
    /// The run number, starting at 1.
    pub number: u32,
    pub mode: Mode,
    pub evaluated: EvaluatedPlan,
    /// The state of every step of the plan.
    pub steps: BTreeMap<StepId, Step>,
    pub paused: bool,
    /// Whether the run has ever been paused.
    pub was_paused: bool,
    /// The time at which a step of this run last finished successfully, or the time of the verdict if none has.
    pub last_success_at: Timestamp,
    /// The most recently started compensation step. It must finish before another one starts.
    pub compensating: Option<StepId>,
    /// Whether a restore cancelled or commented on the run. The log then lacks whatever the run did after the backup.
    pub was_restored: bool,
    /// Whether the run stopped at a reply after all other steps had finished. It is then not rolled back.
    pub lacks_only_replies: bool,
    pub(super) agenda: Option<Box<super::agenda::Agenda>>,
}

impl VerifiedPlan {
    /// Returns the mode of the run, or `None` while the plan is waiting for a manual start.
    pub fn mode(&self, intent: &IntentReceived) -> Option<Mode> {
        self.start.or(match (intent.start, intent.mode) {
            // Mode `observe` runs nothing, so it needs no manual start.
            (Start::Auto, mode) | (Start::Manual, mode @ Mode::Observe) => Some(mode),
            (Start::Manual, Mode::Autonomous | Mode::Assist) => None,
        })
    }

    /// Returns the ID of the next run.
    pub fn run_id(&self, execution: ExecutionId) -> RunId {
        RunId {
            execution,
            number: self.retried.as_ref().map_or(1, |retried| retried.number),
        }
    }

    pub(super) fn run(&self, mode: Mode) -> Run {
        let pending = || {
            let steps = self.evaluated.compiled.plan.steps.iter();
            steps
                .map(|step| (step.id.clone(), Step::pending(step)))
                .collect()
        };
        let (number, steps) = match &self.retried {
            Some(retried) => (retried.number, retried.steps.clone()),
            None => (1, pending()),
        };
        Run {
            number,
            mode,
            evaluated: self.evaluated.clone(),
            steps,
            paused: false,
            was_paused: false,
            last_success_at: self.evaluated.verdict.verified_at,
            compensating: None,
            was_restored: false,
            lacks_only_replies: false,
            agenda: None,
        }
    }

    /// Returns the run that is being retried.
    pub(super) fn last_run(&self) -> Option<Run> {
        self.retried.as_ref()?;
        let Some(mode) = self.start else {
            unreachable!("a retry keeps the mode of the failed run")
        };
        let next = self.run(mode);
        Some(Run {
            number: next.number - 1,
            ..next
        })
    }
}

impl Run {
    pub fn id(&self, execution: ExecutionId) -> RunId {
        RunId {
            execution,
            number: self.number,
        }
    }

    /// Returns the plan's steps with their states. Both are sorted by ID, so no lookups are needed.
    pub fn steps_with_state(&self) -> impl Iterator<Item = (&PlanStep, &Step)> {
        let planned = self.evaluated.compiled.plan.steps.iter();
        planned.zip(&self.steps).filter_map(|(step, (id, state))| {
            // Fall back to a lookup if the plan is not sorted, which happens only in a forged plan.
            let state = if *id == step.id {
                state
            } else {
                self.steps.get(&step.id)?
            };
            Some((step, state))
        })
    }

    pub fn in_flight(&self) -> bool {
        self.steps.values().any(Step::in_flight)
    }

    /// Returns whether every step, excluding compensation steps, has a result.
    pub fn is_done(&self) -> bool {
        let is_done = |step: &Step| step.compensates.is_some() || step.result().is_some();
        // An active step usually settles this without a scan.
        self.active_steps().all(|(_, step)| is_done(step)) && self.steps.values().all(is_done)
    }

    /// Returns whether retrying a step with an unknown outcome requires confirmation. Plans from compiler version 1
    /// do not record this, so for those plans the result depends on the step's effect in the policy facts.
    pub fn repeat_needs_confirmation(&self, step: &PlanStep, rules: Rules) -> bool {
        let lacks_flag =
            self.evaluated.compiled.compiler_version < FIRST_COMPILER_WITH_CONFIRMATION;
        let facts = &self.evaluated.verdict.facts.steps;
        let is_unsafe_to_repeat = || {
            facts
                .get(&step.id)
                .is_some_and(|it| it.effect > Effect::Write)
        };
        step.ask_before_repeat
            || (lacks_flag && rules.confirm_before_repeat() && is_unsafe_to_repeat())
    }

    /// Returns whether the run continues after `failed`, which is `step` or one of its items. It never continues after a
    /// write with an unknown outcome, because a fallback could then duplicate the effect.
    pub(super) fn may_continue(&self, step: &PlanStep, failed: &Step) -> bool {
        step.continues_on_failure
            && (failed.unknown_outcomes.is_empty()
                || self.evaluated.verdict.facts.is_read(&step.id))
    }

    /// Returns the current policy verdict on a step: the verdict on its last proposal, or else the plan's verdict.
    pub fn verdict(&self, id: &StepId) -> Option<&StepVerdict> {
        let step_evaluation = self.steps.get(id).and_then(|step| step.evaluation.as_ref());
        step_evaluation
            .map(|evaluation| &evaluation.event.verdict)
            .or_else(|| self.evaluated.verdict.step(id))
    }

    /// Returns the facts of [`Self::verdict`].
    pub fn step_facts(&self, id: &StepId) -> Option<&StepFacts> {
        match self.steps.get(id).and_then(|step| step.evaluation.as_ref()) {
            Some(evaluation) => Some(&evaluation.event.facts),
            None => self.evaluated.verdict.facts.step(id),
        }
    }

    /// Returns the version of the policy that gave the step's current verdict.
    pub fn verdict_policy(&self, id: &StepId) -> Option<Digest> {
        match self.steps.get(id).and_then(|step| step.evaluation.as_ref()) {
            Some(evaluation) => evaluation.event.policy_version,
            None => self.evaluated.verdict.policy_version,
        }
    }

    /// Returns a finished step's result as seen by other steps.
    pub fn step_result(&self, id: &StepId) -> Option<StepResult<'_>> {
        self.steps.get(id)?.result()
    }
}

impl Execution {
    /// Sets the rules that the next decision follows.
    pub fn set_rules(&mut self, rules: Rules) {
        if let Self::Valid(known) = self {
            known.rules = rules;
        }
    }

    pub fn valid_state(&self) -> Option<&ExecutionState> {
        match self {
            Self::Valid(known) => Some(known),
            Self::NeverReceived | Self::Corrupt(_) => None,
        }
    }

    /// Returns the version of the last event, or 0 if there is none.
    pub fn version(&self) -> u64 {
        match self {
            Self::NeverReceived => 0,
            Self::Valid(known) => known.head.version,
            Self::Corrupt(corruption) => corruption.version,
        }
    }

    pub fn head(&self) -> Option<&Head> {
        self.valid_state().map(|known| &known.head)
    }

    pub fn status(&self) -> Option<Status> {
        match self {
            Self::NeverReceived => None,
            Self::Valid(known) => Some(known.status()),
            Self::Corrupt(_) => Some(Status::Corrupt),
        }
    }
}
