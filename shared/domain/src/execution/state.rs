//! The state of an execution, and what can be read from it at once.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use contracts::{
    event::EventName,
    events::{
        executor::{CompletionOutcome, FailureCode},
        intake::{ExecutionCommented, ExecutionSignalled, IntentReceived, PlanDrafted},
        planner::{PlanCompiled, RejectionCause},
        verifier::PlanVerified,
    },
    facts::{Actor, StepVerdict},
    ids::{ExecutionId, RunId, SignalName, StepId, WorkspaceId},
    manifest::Effect,
    plan::{Finding, Mode, PlanStep, Start, Status},
    record::Head,
    time::Timestamp,
};

use super::{
    rules::{COMPILER_THAT_ASKS, Rules},
    step::{Step, StepState},
};
use crate::binding::Given;

/// The state of an execution after some of its events.
#[derive(Debug, Clone, PartialEq)]
pub enum Execution {
    NeverReceived,
    Known(Box<Known>),
    Corrupt(Corruption),
}

/// The first illegal event of a history, and the reason.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{event}` at version {version} is illegal: {reason}")]
pub struct Corruption {
    pub version: u64,
    pub event: EventName,
    pub reason: String,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Known {
    pub workspace: WorkspaceId,
    pub id: ExecutionId,
    pub head: Head,
    /// The latest position of the catalogue that a decision in this history used. Later decisions
    /// never use an earlier position. Otherwise two processes could contradict each other for ever.
    pub catalogue: u64,
    pub intent: Arc<IntentReceived>,
    /// The deadline of the intent. A retry that is requested after the deadline removes it.
    pub deadline_at: Option<Timestamp>,
    /// The trace that the caller's request belongs to.
    pub traceparent: Option<String>,
    pub tracestate: Option<String>,
    pub stage: Stage,
    /// Set by the event that stops the execution. Nothing new starts after that.
    pub stop: Option<Stop>,
    /// What was told of the outside, by name.
    pub signals: BTreeMap<SignalName, Arc<ExecutionSignalled>>,
    /// The last comments, oldest first, and the number of all.
    pub comments: VecDeque<Arc<ExecutionCommented>>,
    pub comment_count: u32,
    /// The outside planner who offered the last draft.
    pub drafted_by: Option<Actor>,
    pub caller: Caller,
    /// True if a step has ever waited for a hold.
    pub was_held: bool,
    /// The rules of the next decision: the newest, unless replay derives an older decision again.
    pub rules: Rules,
}

/// What the requester last reported about itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Caller {
    /// It has reported nothing, or that it waits again.
    Waiting,
    Disconnected {
        at: Timestamp,
    },
    Collected {
        at: Timestamp,
        /// The time of the last event before the report.
        ended_at: Timestamp,
    },
}

impl Known {
    /// The time of the last change. Collecting the result does not change the execution.
    pub fn updated_at(&self) -> Timestamp {
        match self.caller {
            Caller::Collected { ended_at, .. } => ended_at,
            Caller::Waiting | Caller::Disconnected { .. } => self.head.time,
        }
    }

    /// When the requester disconnected, if it has not returned and the execution is unfinished.
    pub fn caller_disconnected_at(&self) -> Option<Timestamp> {
        match self.caller {
            Caller::Disconnected { at } => Some(at).filter(|_| !self.is_ended()),
            Caller::Waiting | Caller::Collected { .. } => None,
        }
    }

    /// When the requester collected the result.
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
    /// A draft did not compile and another one may follow.
    DraftRefused {
        attempt: u32,
        findings: Vec<Finding>,
    },
    /// A verdict is awaited.
    Compiled {
        compiled: Arc<PlanCompiled>,
    },
    Verified(Verified),
    Running(Run),
    Rejected {
        cause: RejectionCause,
        findings: Vec<Finding>,
        judged: Option<Judged>,
    },
    Completed {
        run_id: RunId,
        mode: Mode,
        outcome: CompletionOutcome,
        judged: Judged,
        steps: BTreeMap<StepId, Step>,
    },
    Failed {
        stop: Stop,
        /// Absent if the execution failed before it ran.
        run: Option<Run>,
        /// The number of a requested next run that never began because the execution failed first.
        never_begun: Option<u32>,
        /// The plan and its verdict, if the execution got that far.
        compiled: Option<Arc<PlanCompiled>>,
        judged: Option<Judged>,
    },
}

/// A plan with its verdict.
#[derive(Debug, Clone, PartialEq)]
pub struct Judged {
    pub compiled: Arc<PlanCompiled>,
    pub verdict: Arc<PlanVerified>,
}

/// A judged plan that is not running yet.
#[derive(Debug, Clone, PartialEq)]
pub struct Verified {
    pub judged: Judged,
    /// The mode that a manual start or a retry asked for.
    pub start: Option<Mode>,
    /// The steps of the run that is retried.
    pub retried: Option<Retried>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Retried {
    pub number: u32,
    pub steps: BTreeMap<StepId, Step>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Run {
    /// Counts from 1.
    pub number: u32,
    pub mode: Mode,
    pub judged: Judged,
    /// Entries for all steps of the plan.
    pub steps: BTreeMap<StepId, Step>,
    pub paused: bool,
    /// Set if the run is paused or ever was.
    pub was_paused: bool,
    /// The time of the last successful end of a step in this run, or of the verdict if there was
    /// none.
    pub last_end_at: Timestamp,
    /// The compensation step that was started last. It finishes before another one begins.
    pub compensating: Option<StepId>,
}

impl Verified {
    /// The mode of the run, or `None` as long as the plan waits for a manual start.
    pub fn mode(&self, intent: &IntentReceived) -> Option<Mode> {
        self.start.or(match (intent.start, intent.mode) {
            // Mode `observe` runs nothing, so there is nothing to start by hand.
            (Start::Auto, mode) | (Start::Manual, mode @ Mode::Observe) => Some(mode),
            (Start::Manual, Mode::Autonomous | Mode::Assist) => None,
        })
    }

    /// The run that comes next.
    pub fn run_id(&self, execution: ExecutionId) -> RunId {
        RunId {
            execution,
            number: self.retried.as_ref().map_or(1, |retried| retried.number),
        }
    }

    pub(super) fn run(&self, mode: Mode) -> Run {
        let pending = || {
            let steps = self.judged.compiled.plan.steps.iter();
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
            judged: self.judged.clone(),
            steps,
            paused: false,
            was_paused: false,
            last_end_at: self.judged.verdict.verified_at,
            compensating: None,
        }
    }

    /// The run before the one that comes next.
    pub(super) fn last_run(&self) -> Option<Run> {
        self.retried.as_ref()?;
        let next = self.run(self.start?);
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

    /// The steps of the plan with their states. Both are sorted by id, so no step has to be searched for.
    pub fn each_step(&self) -> impl Iterator<Item = (&PlanStep, &Step)> {
        let planned = self.judged.compiled.plan.steps.iter();
        planned.zip(&self.steps).filter_map(|(step, (id, state))| {
            // Only a forged plan is out of order.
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

    /// Returns whether every step is completed or skipped, but for those that undo others.
    pub fn is_done(&self) -> bool {
        let mut steps = self.steps.values().filter(|step| step.undoes.is_none());
        steps.all(|step| {
            matches!(
                step.state,
                StepState::Completed { .. } | StepState::Skipped { .. }
            )
        })
    }

    /// Returns whether a person must agree before a step is attempted again whose effect may have
    /// happened. Plans of the first compiler do not record this, so the judged effect decides for
    /// them.
    pub fn asks_before_repeat(&self, step: &PlanStep, rules: Rules) -> bool {
        let is_silent = self.judged.compiled.compiler_version < COMPILER_THAT_ASKS;
        let facts = &self.judged.verdict.facts.steps;
        let is_final = || {
            facts
                .get(&step.id)
                .is_some_and(|it| it.effect > Effect::Write)
        };
        step.ask_before_repeat || (is_silent && rules.ask_before_repeat() && is_final())
    }

    /// The current verdict of policy on a step: the answer to its last proposal, or the plan's
    /// verdict.
    pub fn verdict(&self, id: &StepId) -> Option<&StepVerdict> {
        let judged = self.steps.get(id).and_then(|step| step.judgement.as_ref());
        judged
            .map(|judgement| &judgement.event.verdict)
            .or_else(|| self.judged.verdict.steps.get(id))
    }

    /// Estimates the memory that the values of the steps take, in bytes.
    pub(super) fn weight(&self) -> usize {
        let of_step = |step: &Step| match &step.state {
            StepState::Completed { weight, .. } | StepState::Proposed { weight, .. } => *weight,
            StepState::Pending
            | StepState::Started(_)
            | StepState::Accepted { .. }
            | StepState::RetryWait { .. }
            | StepState::Failed { .. }
            | StepState::Skipped { .. } => 0,
        };
        self.steps.values().map(of_step).sum()
    }

    /// The result of a step for the others, once it is over.
    pub fn given(&self, id: &StepId) -> Option<Given<'_>> {
        self.steps.get(id)?.given()
    }
}

impl Execution {
    /// Sets the rules that the next decision follows.
    pub fn follow(&mut self, rules: Rules) {
        if let Self::Known(known) = self {
            known.rules = rules;
        }
    }

    pub fn known(&self) -> Option<&Known> {
        match self {
            Self::Known(known) => Some(known),
            Self::NeverReceived | Self::Corrupt(_) => None,
        }
    }

    /// The version of the last event, or 0 before the first.
    pub fn version(&self) -> u64 {
        match self {
            Self::NeverReceived => 0,
            Self::Known(known) => known.head.version,
            Self::Corrupt(corruption) => corruption.version,
        }
    }

    pub fn head(&self) -> Option<&Head> {
        self.known().map(|known| &known.head)
    }

    pub fn status(&self) -> Option<Status> {
        match self {
            Self::NeverReceived => None,
            Self::Known(known) => Some(known.status()),
            Self::Corrupt(_) => Some(Status::Corrupt),
        }
    }
}
