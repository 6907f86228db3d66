//! Events that intake writes: everything that comes from outside.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{
    bundle::Bundle,
    canonical::Digest,
    facts::Actor,
    hold::HoldScope,
    ids::{
        BlockId, DestinationName, DraftId, ExecutionId, InstallationId, IntentId, PlanId, RunId,
        ScheduleId, SignalName, SkillKey, SkillVersion, StepId,
    },
    manifest::SkillManifest,
    notice::NoticeRule,
    plan::{Mode, Start},
    schedule::{Occurrence, Overlap},
    time::Timestamp,
};

payload! {
    /// An intent was accepted: the first event of every execution.
    IntentReceived {
        execution_id: ExecutionId,
        intent_id: IntentId,
        received_at: Timestamp,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        actor_id: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        channel_key: Option<String>,
        actor: Actor,
        #[schemars(extend("x-pii" = true))]
        text: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        metadata: Option<Map<String, Value>>,
        /// A plan draft that came with the intent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        draft: Option<Value>,
        /// Of the request, so that another body under one idempotency key is told apart.
        request_digest: Digest,
        start: Start,
        mode: Mode,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        deadline_at: Option<Timestamp>,
        /// The schedule that submitted the intent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        schedule: Option<Occurrence>,
    }

    /// An outside planner offered a draft.
    PlanDrafted {
        execution_id: ExecutionId,
        draft_id: DraftId,
        draft: Value,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        planner_model: Option<String>,
        by: Actor,
        drafted_at: Timestamp,
    }

    /// The plan is to be judged again, before it starts.
    PlanVerificationRequested {
        execution_id: ExecutionId,
        plan_id: PlanId,
        by: Actor,
        requested_at: Timestamp,
    }

    /// A run is started by hand.
    ExecutionStartRequested {
        execution_id: ExecutionId,
        plan_id: PlanId,
        mode: Mode,
        by: Actor,
        requested_at: Timestamp,
    }

    /// One vote for a blocked step.
    ExecutionApproved {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        block_id: BlockId,
        by: Actor,
        /// As the voter sent it, never filled in.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        plan_hash: Option<Digest>,
        /// As the voter sent it, never filled in.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        inputs_digest: Option<Digest>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        note: Option<String>,
        approved_at: Timestamp,
    }

    /// One vote against a blocked step: it ends the run.
    ExecutionRejected {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        block_id: BlockId,
        by: Actor,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        plan_hash: Option<Digest>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        inputs_digest: Option<Digest>,
        reason: String,
        rejected_at: Timestamp,
    }

    /// A step that was accepted for later was completed from outside.
    StepReported {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        attempt: u32,
        outcome: ReportedOutcome,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        output: Option<Value>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        error: Option<String>,
        /// Stable, where the effect did not happen.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        error_code: Option<String>,
        /// Whether the same may succeed later.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        retryable: Option<bool>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<Actor>,
        reported_at: Timestamp,
    }

    CancelRequested {
        execution_id: ExecutionId,
        by: Actor,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
        requested_at: Timestamp,
    }

    Paused {
        execution_id: ExecutionId,
        run_id: RunId,
        by: Actor,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
        paused_at: Timestamp,
    }

    Resumed {
        execution_id: ExecutionId,
        run_id: RunId,
        by: Actor,
        resumed_at: Timestamp,
    }

    /// A failed run goes on from its failed step.
    RetryRequested {
        execution_id: ExecutionId,
        run_id: RunId,
        by: Actor,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from: Option<StepId>,
        /// Steps that may have been done, and are to be done again all the same.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        confirmed: Vec<StepId>,
        /// Set if the retry resumes the rollback instead of the plan: the compensation steps that run again.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        compensations: Vec<StepId>,
        requested_at: Timestamp,
    }

    /// A person gave a step other inputs: before they were voted on, or after its run had failed.
    StepCorrected {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        /// All of them, with secrets as references.
        inputs: Value,
        by: Actor,
        reason: String,
        corrected_at: Timestamp,
    }

    /// A step that was over is to be done again, after its run had failed.
    StepReopened {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        by: Actor,
        reopened_at: Timestamp,
    }

    /// Something happened outside that a step waits for, or will.
    ExecutionSignalled {
        execution_id: ExecutionId,
        name: SignalName,
        /// What is to be known about it; `null` where it is absent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        data: Option<Value>,
        by: Actor,
        signalled_at: Timestamp,
    }

    /// Somebody said more about what was asked for, to whoever decides on it. Nothing follows from it.
    ExecutionCommented {
        execution_id: ExecutionId,
        text: String,
        by: Actor,
        commented_at: Timestamp,
    }

    /// The requester reported whether it still waits for the result, or has received it.
    CallerReported {
        execution_id: ExecutionId,
        state: CallerState,
        by: Actor,
        reported_at: Timestamp,
    }

    /// An operator recorded the outcome of a step, during a rollback or after the run failed. It is not a field
    /// of the retry that follows, because an older service would ignore the field and repeat the step.
    StepResolved {
        execution_id: ExecutionId,
        /// The run that failed.
        run_id: RunId,
        step_id: StepId,
        resolution: Resolution,
        /// What the step would have brought, where it was done.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        output: Option<Value>,
        by: Actor,
        reason: String,
        resolved_at: Timestamp,
    }

    SkillInstallRequested {
        installation_id: InstallationId,
        skill_key: SkillKey,
        version: SkillVersion,
        artifact_digest: String,
        manifest: SkillManifest,
        /// Why this version may declare a lower effect or risk than an installed one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        lowering_reason: Option<String>,
        by: Actor,
        requested_at: Timestamp,
    }

    SkillDisabled {
        skill_key: SkillKey,
        /// One version; all of them where it is absent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        version: Option<SkillVersion>,
        by: Actor,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
        disabled_at: Timestamp,
    }

    PolicyActivationRequested {
        /// SHA-256 of the bundle's canonical bytes.
        hash: Digest,
        bundle: Bundle,
        by: Actor,
        requested_at: Timestamp,
    }

    /// Whom to tell of what, from now on: all rules of the workspace.
    NoticesSet {
        notices: Vec<NoticeRule>,
        by: Actor,
        set_at: Timestamp,
    }

    /// A message is to be sent to a destination, to see whether it takes any.
    NoticeTestRequested {
        destination: DestinationName,
        by: Actor,
        requested_at: Timestamp,
    }

    /// Nothing new begins of what the hold covers, until it is lifted.
    HoldPlaced {
        scope: HoldScope,
        by: Actor,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
        placed_at: Timestamp,
    }

    HoldLifted {
        scope: HoldScope,
        by: Actor,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
        /// How many of the executions that wait go on each second.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        per_second: Option<u32>,
        lifted_at: Timestamp,
    }

    /// An intent is submitted at set times from now on, in the name of `by`. This replaces what the
    /// schedule was before.
    ScheduleCreated {
        schedule_id: ScheduleId,
        cron: String,
        time_zone: String,
        #[schemars(extend("x-pii" = true))]
        text: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        metadata: Option<Map<String, Value>>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        draft: Option<Map<String, Value>>,
        start: Start,
        mode: Mode,
        /// How long each run may take.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        deadline_after_ms: Option<u64>,
        overlap: Overlap,
        /// How late a run that was missed is still made up for.
        catch_up_ms: u64,
        by: Actor,
        created_at: Timestamp,
    }

    /// Nothing more is submitted for the schedule.
    ScheduleDisabled {
        schedule_id: ScheduleId,
        by: Actor,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
        disabled_at: Timestamp,
    }

    IncidentResolved {
        code: String,
        by: Actor,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
        resolved_at: Timestamp,
    }
}

/// How a step ended that was completed from outside.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReportedOutcome {
    Completed,
    Failed,
}

/// What a person says of a step that may have been done, or that failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Resolution {
    /// Its effect happened: the execution goes on with the output that the person gives.
    Done,
    /// Its effect did not happen: the step runs again, and nothing is in doubt.
    NotDone,
    /// It is done again, although its effect may have happened.
    Retry,
}

impl Resolution {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::NotDone => "not_done",
            Self::Retry => "retry",
        }
    }

    /// The words for it after "the step".
    pub const fn told(self) -> &'static str {
        match self {
            Self::Done => "was done",
            Self::NotDone => "was not done",
            Self::Retry => "is to be done again",
        }
    }
}

/// The state of the client that submitted an execution.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CallerState {
    /// It disconnected before the execution ended. Approvers see this.
    Disconnected,
    /// It waits for the result again.
    Waiting,
    /// It has received the result of the finished execution. An identical request is now a new one.
    Collected,
}
