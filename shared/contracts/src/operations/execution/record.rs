//! An execution and its steps, as readers see them.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    canonical::Digest,
    events::intake::Resolution,
    facts::{Actor, DeputyPeriod, Eligible},
    hold::HeldSteps,
    ids::{
        ActionName, BlockId, ExecutionId, IntentId, Pin, PlanId, PrincipalId, RunId, ScheduleId,
        SignalName, StepId,
    },
    operations::explanation::Pause,
    plan::{Finding, Mode, RiskTier, Start, Status, Verdict},
    schedule::Occurrence,
    time::Timestamp,
};

message! {
    /// One execution as the fold of its events.
    output ExecutionRecord {
        execution_id: ExecutionId,
        status: Status,
        created_at: Timestamp,
        updated_at: Timestamp,
    }, optional {
        /// The steps whose effect may have happened, with nobody knowing: until one succeeds, or
        /// it is reported what became of it.
        may_have_been_done: Vec<StepId>,
        intent_id: IntentId,
        plan_id: PlanId,
        run_id: RunId,
        risk_tier: RiskTier,
        requires_approval: bool,
        lane: LaneState,
        #[schemars(extend("x-pii" = true))]
        text: String,
        /// Who asked for it.
        actor: Actor,
        channel_key: String,
        start: Start,
        mode: Mode,
        deadline_at: Timestamp,
        /// The schedule that submitted it.
        schedule: Occurrence,
        /// The plan's deterministic hash.
        plan_hash: Digest,
        verdict: Verdict,
        policy_version: Digest,
        /// In the order of their ids.
        steps: Vec<StepSummary>,
        /// The steps that change something and that nothing undoes, in a plan that undoes others.
        not_undone: Vec<StepId>,
        /// Set if it failed and its rollback is incomplete: the compensation steps that a retry runs again.
        unfinished_compensations: Vec<StepId>,
        /// What it cannot go on without, where that is not its services' next move.
        waiting_for: Vec<WaitingFor>,
        /// Set while its run is paused.
        paused: Pause,
        /// The holds that its steps wait for.
        held: Vec<HeldSteps>,
        /// What people said about it, the last fifty, oldest first.
        comments: Vec<Comment>,
        /// When the requester disconnected, if it has not returned and the execution is unfinished.
        caller_disconnected_at: Timestamp,
        /// When the requester collected the result.
        collected_at: Timestamp,
        /// The instant when the wait for a draft or for a start by hand ends by itself.
        due_at: Timestamp,
        /// The reason why it stops, while steps under way still end.
        stopping: Failure,
        /// Set if it failed: whether a retry may follow.
        may_retry: bool,
        failure: Failure,
        /// Why its plan was refused.
        findings: Vec<Finding>,
        /// How many events it is folded from.
        version: u64,
    }

    output ExecutionSummary {
        execution_id: ExecutionId,
        status: Status,
        updated_at: Timestamp,
    }, optional {
        /// Whether a step may have been done, with nobody knowing; `execution.get` says which.
        may_have_been_done: bool,
        risk_tier: RiskTier,
        lane: LaneState,
        created_at: Timestamp,
        #[schemars(extend("x-pii" = true))]
        text: String,
        actor_id: PrincipalId,
        requires_approval: bool,
        error_code: String,
        verdict: Verdict,
        channel_key: String,
        waiting_for: Vec<WaitingFor>,
        /// How it is driven; in mode `observe` it was judged, and nothing of it ran.
        mode: Mode,
        /// The schedule that submitted it.
        schedule_id: ScheduleId,
    }

    /// Part of the reference contract; this control plane has no lanes and never sets it.
    output LaneState {
    }, optional {
        lane_key: String,
        lane_status: String,
        lane_phase: String,
        owner_role: String,
        evidence_bundle_count: u32,
        pending_approval_count: u32,
        recommended_next_lane: String,
    }

    output StepSummary {
        id: StepId,
        uses: Pin,
        action: ActionName,
        status: StepStatus,
        /// Attempts made, takeovers included.
        attempts: u32,
    }, optional {
        /// Set while its effect may have happened, and nobody knows.
        may_have_been_done: Doubt,
        verdict: Verdict,
        tier: RiskTier,
        /// Why the verdict is what it is.
        reasons: Vec<String>,
        inputs_digest: Digest,
        /// Set while the step waits for votes.
        approval: OpenApproval,
        next_attempt_at: Timestamp,
        /// The last instant for the end of the attempt under way, or the end of a step that lets time pass.
        due_at: Timestamp,
        /// Of its last attempt that failed, also while it waits for the next one; `NO_WORKER` while
        /// it waits for a worker. Where the run has stopped by the step, why it did.
        error_code: String,
        error_message: String,
        /// The place in the plan, from 0: each step comes after those that it waits for.
        order: u32,
        /// The steps that have to be completed before it begins.
        needs: Vec<StepId>,
        /// The steps that have to be over before it begins, completed or skipped.
        after: Vec<StepId>,
        /// Its condition. If that is false, the step is skipped.
        when: String,
        /// The step that this one undoes, if the run fails or is cancelled after that was done.
        undoes: StepId,
        /// Set if its condition was false, or a step that it needs was skipped: which of both.
        skipped_because: String,
        /// The time since which the step waits for votes, or last did. This member and the next ones
        /// describe the run under way, or an earlier run that completed the step.
        blocked_at: Timestamp,
        /// The time when the first attempt began.
        started_at: Timestamp,
        /// The time when the step was completed or skipped, or failed for good.
        ended_at: Timestamp,
        /// The votes that it was given when it was last blocked, also after the decision.
        votes: Vec<CastVote>,
        /// Whether a person may say with `execution.resolve` what became of it.
        may_resolve: bool,
        /// What a person last said of it.
        resolved: Resolved,
        /// Set if a person gave it other inputs than the plan.
        corrected: Corrected,
        /// Set if the step completed with an output that deviates from the action's output schema:
        /// the number of deviations. `includePayloads` lists them.
        output_deviations: u32,
        /// Set while the step waits for a tool that is unreachable or limits the rate of calls.
        awaits_tool: bool,
        /// Set if the step is a completed read, which leaves no effect behind.
        completed_read: bool,
        /// Set while the step waits for a signal: its name.
        awaited_signal: SignalName,
        /// The effects that the step completed before `execution.retry` ran it again, oldest first.
        earlier_effects: Vec<crate::operations::approval::EarlierEffect>,
    }

    /// Who gave a step other inputs, and why.
    output Corrected {
        by: PrincipalId,
        at: Timestamp,
        reason: String,
    }

    /// What somebody said about an execution.
    output Comment {
        by: PrincipalId,
        at: Timestamp,
        #[schemars(extend("x-pii" = true))]
        text: String,
    }

    /// What a person said of a step that failed or may have been done.
    output Resolved {
        resolution: Resolution,
        by: PrincipalId,
        at: Timestamp,
        reason: String,
        /// The run that had failed.
        run_id: RunId,
    }

    /// A vote for or against a step.
    output CastVote {
        /// The person who voted, also where somebody else acted under that name.
        by: PrincipalId,
        approves: bool,
        at: Timestamp,
    }

    /// Attempts of a step that may have been done.
    output Doubt {
        /// Each that got no answer, or none that says so.
        attempts: Vec<u32>,
        /// Since the first of them ended.
        since: Timestamp,
        /// The doubt, and what to do about it, in words.
        message: String,
    }

    /// What a voter has to know, and to name in the vote.
    output OpenApproval {
        block_id: BlockId,
        plan_hash: Digest,
        inputs_digest: Digest,
        /// How many different people must approve.
        quorum: u32,
        eligible: BTreeSet<Eligible>,
        /// Whether a vote must name the plan's hash.
        plan_hash_required: bool,
        votes: Vec<Vote>,
        expires_at: Timestamp,
        reason: String,
    }, optional {
        /// Further voters, each for a part of the time.
        deputies: Vec<DeputyPeriod>,
        /// The principals who cannot approve because they wrote or changed the inputs. The requester is not listed.
        excluded: BTreeSet<PrincipalId>,
    }

    output Vote {
        by: PrincipalId,
        approved_at: Timestamp,
    }

    /// How an execution ended that did not complete.
    output Failure {
        /// Of `execution.failed`, or the cause of a refused plan.
        code: String,
    }, optional {
        message: String,
        step_id: StepId,
    }
}

/// What an execution waits for from outside its services.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum WaitingFor {
    /// An outside planner's draft.
    Draft,
    /// A start by hand.
    Start,
    /// Votes.
    Approval,
    /// That a pause is lifted.
    Resume,
    /// The time of a step's next attempt.
    Retry,
    /// That whoever accepted a step completes it.
    Completion,
    /// That the time of a step that only waits has passed.
    Time,
    /// That a hold is lifted.
    Hold,
    /// A message from outside.
    Signal,
}

impl WaitingFor {
    pub const ALL: [Self; 9] = [
        Self::Draft,
        Self::Start,
        Self::Approval,
        Self::Resume,
        Self::Retry,
        Self::Completion,
        Self::Time,
        Self::Hold,
        Self::Signal,
    ];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Draft => "draft",
            Self::Start => "start",
            Self::Approval => "approval",
            Self::Resume => "resume",
            Self::Retry => "retry",
            Self::Completion => "completion",
            Self::Time => "time",
            Self::Hold => "hold",
            Self::Signal => "signal",
        }
    }
}

/// How a step stands.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum StepStatus {
    Pending,
    /// Asked for a verdict on what is now known.
    Proposed,
    /// May start as soon as what it needs is completed.
    Permitted,
    /// Waits for votes.
    Blocked,
    Started,
    RetryWait,
    /// Accepted by its skill, to be completed later.
    Waiting,
    Completed,
    Failed,
    /// Left out: `skippedBecause` says why. Without it, the run has stopped before the step began, or
    /// there was nothing for it to undo. Then only a retry may still run it.
    Skipped,
    Compensated,
}

impl StepStatus {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Proposed => "proposed",
            Self::Permitted => "permitted",
            Self::Blocked => "blocked",
            Self::Started => "started",
            Self::RetryWait => "retry_wait",
            Self::Waiting => "waiting",
            Self::Completed => "completed",
            Self::Failed => "failed",
            Self::Skipped => "skipped",
            Self::Compensated => "compensated",
        }
    }
}

impl StepSummary {
    /// Returns whether the step had an effect that was not compensated, and that a new run would repeat.
    pub fn has_lasting_effect(&self) -> bool {
        let is_write = self.undoes.is_none() && self.completed_read.is_none();
        self.earlier_effects.is_some() || (self.status == StepStatus::Completed && is_write)
    }
}
