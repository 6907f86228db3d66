//! The auditor's model of one execution, and checks for events that are not specific to a step.

use std::collections::{BTreeMap, BTreeSet};

use compiler::{binding::StepResult, condition};
use contracts::{
    canonical::Digest,
    event::Event,
    events::executor::{ExecutionStarted, FailureCode},
    facts::{Actor, StepVerdict},
    ids::{ExecutionId, PlanId, RunId, SignalName, StepId},
    plan::{Mode, Start, Verdict},
    record::RecordedEvent,
    subject::AggregateId,
    time::Timestamp,
};
use serde_json::Value;

use super::{
    batches::Batch,
    confirmation::Pauses,
    decision_time::DecisionTime,
    rule::{Check, Rule, ensure, require, violated},
    shared_state::SharedState,
    step::{State, Step},
};

pub(super) struct Execution {
    pub id: ExecutionId,
    pub aggregate: AggregateId,
    pub requester: Actor,
    /// The start type, mode and deadline that the intent specified.
    pub start: Start,
    pub mode: Mode,
    pub deadline: Option<Timestamp>,
    pub stage: Stage,
    /// The number of drafts requested.
    pub drafts: u32,
    /// The last draft, or null if there is none.
    pub draft: Value,
    pub plan: Option<Plan>,
    pub verdict: Option<PlanVerdict>,
    /// The number of verdicts on the plan.
    pub verdicts: u32,
    /// The mode of the next run, taken from a manual start or from the run that is being retried.
    pub next_mode: Option<Mode>,
    /// The number of runs started.
    pub runs: u32,
    /// The mode of the active run.
    pub run_mode: Mode,
    pub paused: bool,
    /// The pause state and counters of each run that was ever paused, by run number.
    pub pauses: BTreeMap<u32, Pauses>,
    /// The numbers of the runs for which a retry was requested.
    pub retries: BTreeSet<u32>,
    pub stop: Option<FailureCode>,
    pub cancelled: bool,
    /// The step whose compensation was started last.
    pub compensating: Option<StepId>,
    pub steps: BTreeMap<StepId, Step>,
    pub batches: BTreeMap<StepId, Batch>,
    /// The received signals, by name.
    pub signals: BTreeMap<SignalName, (Value, Timestamp)>,
    /// The latest catalog position specified in an event.
    pub latest_catalogue: u64,
    /// The earliest time at which the current event can have been decided.
    pub decision_time: DecisionTime,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// Waiting for the planner. `min_catalogue` is the oldest catalog position that the planner may use.
    Received {
        min_catalogue: u64,
    },
    AwaitingDraft {
        expires_at: Timestamp,
    },
    Drafted {
        min_catalogue: u64,
    },
    DraftRejected,
    /// Waiting for the verifier. `min_catalogue` is the oldest catalog position that the verifier may use.
    Compiled {
        min_catalogue: u64,
    },
    Verified,
    Running,
    Ended(ExecutionEnd),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ExecutionEnd {
    Completed,
    Rejected,
    Failed(FailureCode),
}

pub(super) struct Plan {
    pub id: PlanId,
    pub hash: Digest,
}

pub(super) struct PlanVerdict {
    pub verdict: Verdict,
    pub steps: BTreeMap<StepId, StepVerdict>,
    pub policy: Option<Digest>,
    pub verified_at: Timestamp,
}

impl Execution {
    pub fn received(recorded: &RecordedEvent, shared: &SharedState) -> Check<Self> {
        let Event::IntentReceived(event) = &recorded.event else {
            let name = recorded.event.name();
            return violated(
                Rule::WrongState,
                format!("an execution starts with `{name}`"),
            );
        };
        let aggregate = recorded.subject.aggregate.clone();
        let id = event.execution_id;
        let is_own = aggregate.execution_id() == Some(id);
        ensure(is_own, Rule::WrongState, || {
            format!("the intent of {id} is stored under {aggregate}")
        })?;
        Ok(Self {
            id,
            aggregate,
            requester: event.actor.clone(),
            start: event.start,
            mode: event.mode,
            deadline: event.deadline_at,
            stage: Stage::Received {
                min_catalogue: shared.min_catalogue(),
            },
            drafts: 0,
            draft: event.draft.clone().unwrap_or_default(),
            plan: None,
            verdict: None,
            verdicts: 0,
            next_mode: None,
            runs: 0,
            run_mode: event.mode,
            paused: false,
            pauses: BTreeMap::new(),
            retries: BTreeSet::new(),
            stop: None,
            cancelled: false,
            compensating: None,
            steps: BTreeMap::new(),
            batches: BTreeMap::new(),
            signals: BTreeMap::new(),
            latest_catalogue: 0,
            decision_time: DecisionTime::at(shared.now),
        })
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each event")]
    pub fn apply(&mut self, recorded: &RecordedEvent, shared: &mut SharedState) -> Check {
        self.decision_time.apply(recorded, shared.now);
        self.check_event_allowed(recorded)?;
        self.check_catalogue_monotonic(recorded)?;
        self.check_not_held(recorded, shared)?;
        self.check_owner(recorded, &shared.principals)?;
        match &recorded.event {
            Event::DraftRequested(event) => self.on_draft_requested(event),
            Event::PlanDrafted(event) => self.on_drafted(recorded, event, shared),
            Event::PlanCompiled(event) => self.on_compiled(event, shared),
            Event::PlanRejected(event) => self.on_plan_rejected(recorded, event, shared),
            Event::PlanVerified(event) => self.on_verified(event, shared),
            Event::PlanVerificationRequested(event) => {
                self.on_verification_requested(event, shared)
            }
            Event::ExecutionStartRequested(event) => self.on_start_requested(event),
            Event::ExecutionStarted(event) => self.on_started(event),
            Event::ExecutionHeld(event) => self.on_held(event, shared),
            Event::StepProposed(event) => self.on_step_proposed(recorded.version(), event, shared),
            Event::StepJudged(event) => self.on_step_evaluated(event, shared),
            Event::StepBlocked(event) => self.on_step_blocked(event, shared),
            Event::VoteLapsed(event) => self.on_vote_lapsed(event, shared),
            Event::StepQueued(event) => self.on_step_queued(event, shared),
            Event::StepStarted(event) => self.on_step_started(recorded, event, shared),
            Event::BatchStarted(event) => self.on_batch_started(event, shared),
            Event::BatchFinished(event) => self.on_batch_finished(event),
            Event::StepAccepted(event) => self.on_step_accepted(event),
            Event::StepReported(event) => self.on_step_reported(event),
            Event::StepCompleted(event) => {
                let is_late = self.step(&event.step_id)?.in_flight().is_none();
                self.on_step_completed(event, shared)?;
                if is_late {
                    self.withdraw_pending_compensations(&event.step_id);
                }
                self.step(&event.step_id)?.finished_version = recorded.version();
                Ok(())
            }
            Event::StepResolved(event) => self.on_step_resolved(event, recorded.version()),
            Event::StepFailed(event) => {
                self.on_step_failed(event, shared)?;
                self.apply_failure(event)?;
                self.step(&event.step_id)?.finished_version = recorded.version();
                Ok(())
            }
            Event::StepSkipped(event) if self.stop.is_some() => {
                self.on_compensation_abandoned(recorded, event, shared)
            }
            Event::StepSkipped(event) => self.on_step_skipped(&event.step_id),
            Event::StepCompensated(event) => self.on_step_compensated(event),
            Event::ExecutionApproved(event) => self.on_approved(recorded, event),
            Event::StepAnswered(event) => self.on_answered(recorded, event),
            Event::ExecutionRejected(event) => self.on_rejected(recorded, event),
            Event::CancelRequested(_) => {
                self.stop = Some(FailureCode::Cancelled);
                self.cancelled = true;
                Ok(())
            }
            Event::StepCorrected(event) => self.on_step_corrected(event),
            Event::StepReopened(event) => self.on_step_reopened(event),
            Event::ExecutionSignalled(event) => {
                let data = event.data.clone().unwrap_or_default();
                let earlier = self
                    .signals
                    .insert(event.name.clone(), (data, event.signalled_at));
                ensure(earlier.is_none(), Rule::Signal, || {
                    format!("signal `{}` was already received", event.name)
                })
            }
            Event::ExecutionCommented(_)
            | Event::CallerReported(_)
            | Event::ApproversChanged(_)
            | Event::StepCompared(_)
            | Event::QuestionAsked(_)
            | Event::QuestionAnswered(_)
            | Event::ConnectionRequested(_)
            | Event::StepOffered(_)
            | Event::StepClaimed(_) => Ok(()),
            Event::Paused(_) => self.set_paused(true),
            Event::Resumed(_) => self.set_paused(false),
            Event::ExecutionStopping(event) => self.on_stopping(recorded, event, shared),
            Event::ExecutionCompleted(event) => self.on_completed(event),
            Event::ExecutionFailed(event) => self.on_failed(recorded, event, shared),
            Event::RetryRequested(event) => self.on_retry_requested(recorded, event),
            Event::IntentReceived(_)
            | Event::SkillInstallRequested(_)
            | Event::SkillDisabled(_)
            | Event::SkillInstalled(_)
            | Event::SkillRejected(_)
            | Event::PolicyActivationRequested(_)
            | Event::PolicyActivated(_)
            | Event::PolicyRefused(_)
            | Event::HoldPlaced(_)
            | Event::HoldLifted(_)
            | Event::ScheduleCreated(_)
            | Event::ScheduleDisabled(_)
            | Event::PrincipalAdded(_)
            | Event::PrincipalChanged(_)
            | Event::PrincipalTokensChanged(_)
            | Event::ConnectionChanged(_)
            | Event::PrincipalRevoked(_)
            | Event::SlotsUpdated(_)
            | Event::RepeatsUpdated(_)
            | Event::NoticesSet(_)
            | Event::NoticeTestRequested(_)
            | Event::WorkspaceCreated(_)
            | Event::RetentionChanged(_)
            | Event::BackupWaitSet(_)
            | Event::ErasureRequested(_)
            | Event::ErasureCancelled(_)
            | Event::ErasureCompleted(_)
            | Event::ErasureRecorded(_)
            | Event::NoticesReported(_)
            | Event::TaskOpened(_)
            | Event::TaskContinued(_)
            | Event::SubtaskOpened(_)
            | Event::TaskDeclared(_)
            | Event::TaskApprovalRevoked(_)
            | Event::TaskClosed(_)
            | Event::TaskCallRecorded(_)
            | Event::TaskValuesAttempted(_)
            | Event::TaskResultRecorded(_)
            | Event::BudgetUpdated(_)
            | Event::IncidentRaised(_)
            | Event::IncidentResolved(_) => self.out_of_order(recorded),
        }
    }

    fn check_catalogue_monotonic(&mut self, recorded: &RecordedEvent) -> Check {
        let Some(position) = recorded.event.catalogue_position() else {
            return Ok(());
        };
        let (name, version) = (recorded.event.name(), recorded.version());
        let last = self.latest_catalogue;
        ensure(position >= last, Rule::FactsBackwards, || {
            format!("`{name}` at version {version} specifies position {position}, after {last}")
        })?;
        self.latest_catalogue = position;
        Ok(())
    }

    pub fn out_of_order<T>(&self, recorded: &RecordedEvent) -> Check<T> {
        let (name, version, stage) = (recorded.event.name(), recorded.version(), self.stage);
        violated(
            Rule::WrongState,
            format!("`{name}` at version {version} follows {stage:?}"),
        )
    }

    /// Returns the active run, or else the last one.
    pub fn run(&self) -> RunId {
        RunId {
            execution: self.id,
            number: self.runs,
        }
    }

    pub fn plan_id(&self) -> Option<PlanId> {
        self.plan.as_ref().map(|plan| plan.id)
    }

    /// Checks that a decision of the executor is based on a sufficiently recent catalog position.
    pub fn check_fresh_decision(
        &self,
        position: u64,
        shared: &SharedState,
        describe: impl FnOnce() -> String,
    ) -> Check {
        let since = self.decision_time.facts_since();
        let least = shared.catalogue.last_sequence_before(since);
        shared.catalogue.check_fresh(position, least, describe)
    }

    pub fn is_unfinished(&self) -> bool {
        !matches!(self.stage, Stage::Ended(_))
    }

    pub fn step(&mut self, id: &StepId) -> Check<&mut Step> {
        require_step(self.steps.get_mut(id), id)
    }

    /// Returns the current verdict on a step: the verdict on its last proposal, or else its entry in the plan's
    /// verdict.
    pub fn verdict_on<'a>(&'a self, id: &StepId, step: &'a Step) -> Option<&'a StepVerdict> {
        let evaluated = step.evaluation.as_ref().map(|it| &it.verdict);
        evaluated.or_else(|| {
            let planned = &self.verdict.as_ref()?.steps;
            // An item and its compensation have the verdict of the step that they were derived from.
            let template = || id.as_str().rsplit_once('-')?.0.parse::<StepId>().ok();
            planned.get(id).or_else(|| planned.get(&template()?))
        })
    }

    /// Returns whether every step that `step` needs is done.
    pub fn are_dependencies_done(&self, step: &Step) -> bool {
        if let Some(target) = &step.compensates {
            return self.is_next_to_compensate(target);
        }
        (step.needs.iter())
            .chain(&step.after)
            .all(|id| self.steps.get(id).is_some_and(Step::is_done))
    }

    /// Returns the result of a finished step, as later steps see it.
    pub fn step_result(&self, id: &StepId) -> Option<StepResult<'_>> {
        let step = self.steps.get(id)?;
        let output = step.output.as_ref().map(StepResult::Output);
        let output = output.or(step.is_continued.then_some(StepResult::Failed(&step.error)));
        output.or((step.state == State::Skipped).then_some(StepResult::Skipped))
    }

    /// Returns whether a step must be skipped.
    pub fn must_skip(&self, step: &Step) -> bool {
        if step.compensates.is_some() {
            return false;
        }
        let has_no_output = |id| {
            matches!(
                self.step_result(id),
                Some(StepResult::Skipped | StepResult::Failed(_))
            )
        };
        let is_false = |when| condition::evaluate(when, |id| self.step_result(id)) == Ok(false);
        step.needs.iter().any(has_no_output)
            || self.join_branches(&step.with).is_none()
            || step.when.as_ref().is_some_and(is_false)
    }

    fn on_started(&mut self, event: &ExecutionStarted) -> Check {
        let verdict = self.verdict.as_ref().map(|verdict| verdict.verdict);
        let permitted = verdict.is_some_and(|verdict| verdict != Verdict::Blocked)
            && self.stage == Stage::Verified
            && self.plan_id() == Some(event.plan_id);
        ensure(permitted, Rule::StartUnpermitted, || {
            format!(
                "run {} started with the verdict {verdict:?} in stage {:?}",
                event.run_id, self.stage
            )
        })?;
        let requested_mode = self
            .next_mode
            .or((self.start == Start::Auto).then_some(self.mode));
        let mode = event.mode;
        let in_mode = requested_mode == Some(mode) && mode >= self.mode && mode != Mode::Observe;
        ensure(in_mode, Rule::StartUnpermitted, || {
            format!(
                "run {} started in mode {mode:?}, expected {requested_mode:?}",
                event.run_id
            )
        })?;
        self.runs += 1;
        ensure(event.run_id == self.run(), Rule::OtherRun, || {
            format!("run {} started, expected {}", event.run_id, self.run())
        })?;
        self.run_mode = mode;
        self.stage = Stage::Running;
        Ok(())
    }

    fn set_paused(&mut self, paused: bool) -> Check {
        ensure(self.paused != paused, Rule::WrongState, || {
            format!("the paused state was already {paused}")
        })?;
        self.paused = paused;
        let of_run = self.pauses.entry(self.runs).or_default();
        of_run.is_paused = paused;
        if paused {
            of_run.pauses += 1;
        } else {
            of_run.resumes += 1;
        }
        Ok(())
    }

    pub fn pauses(&self, run: u32) -> Pauses {
        self.pauses.get(&run).copied().unwrap_or_default()
    }
}

/// Returns the result of looking up a step, which must be in the plan.
pub(super) fn require_step<T>(step: Option<T>, id: &StepId) -> Check<T> {
    require(step, Rule::PlanMismatch, || {
        format!("the plan has no step `{id}`")
    })
}
