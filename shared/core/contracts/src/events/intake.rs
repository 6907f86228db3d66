//! Events written by intake, which records all external input.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{
    bundle::Bundle,
    canonical::Digest,
    facts::Actor,
    hold::HoldScope,
    ids::{
        BlockId, DestinationName, DraftId, ExecutionId, InstallationId, IntentId, PlanId,
        QuestionId, RunId, ScheduleId, SignalName, SkillKey, SkillVersion, StepId, WorkspaceId,
    },
    manifest::SkillManifest,
    notice::NoticeRule,
    plan::{Mode, Start},
    schedule::{Occurrence, Overlap},
    time::Timestamp,
};

/// The attributes that identify a publisher's event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CloudEventKey {
    pub source: String,
    pub id: String,
}

payload! {
    /// An intent was accepted. This is the first event of every execution.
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
        /// A plan draft submitted with the intent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        draft: Option<Value>,
        /// The digest of the request, used to detect reuse of an idempotency key with a different body.
        request_digest: Digest,
        start: Start,
        mode: Mode,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        deadline_at: Option<Timestamp>,
        /// The schedule that submitted the intent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        schedule: Option<Occurrence>,
        /// Set if a request with `join` repeats a call that was rejected or cancelled, or that moved money.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        repeats: Option<crate::task::RepeatedCall>,
        /// The confirmation that a host offered in `call.authorize`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        confirmation: Option<crate::confirmation::Confirmation>,
        /// The time of the last restore, for a request with `join`. It is part of the idempotency keys, because an execution
        /// that the restore lost may have had the same ID.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Timestamp>,
        /// The caller's own ID for the request.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        request_id: Option<crate::ids::Fingerprint>,
        /// Identifies the local MCP client that made the call. It is a digest, so that a reader cannot act as that client.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        local_client: Option<crate::ids::Fingerprint>,
        /// Equal for local clients that give a server the same variables and folders.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        local_environment: Option<crate::ids::Fingerprint>,
        /// The event that the intent was published as.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(extend("x-pii" = true))]
        cloud_event: Option<CloudEventKey>,
    }

    /// An external planner submitted a draft.
    PlanDrafted {
        execution_id: ExecutionId,
        draft_id: DraftId,
        draft: Value,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        planner_model: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        prompt_digest: Option<Digest>,
        /// Why the planner cannot plan the intent. If present, `draft` is empty.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        declined: Option<String>,
        by: Actor,
        drafted_at: Timestamp,
    }

    /// Re-evaluation of the plan was requested before it started.
    PlanVerificationRequested {
        execution_id: ExecutionId,
        plan_id: PlanId,
        by: Actor,
        requested_at: Timestamp,
    }

    /// A manual start of a run was requested.
    ExecutionStartRequested {
        execution_id: ExecutionId,
        plan_id: PlanId,
        mode: Mode,
        by: Actor,
        requested_at: Timestamp,
    }

    /// An approver voted to approve a blocked step.
    ExecutionApproved {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        block_id: BlockId,
        by: Actor,
        /// The plan hash as sent by the approver. The server never fills it in.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        plan_hash: Option<Digest>,
        /// The inputs digest as sent by the approver. The server never fills it in.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        inputs_digest: Option<Digest>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        note: Option<String>,
        /// Present if the approver also allows later calls in the same task.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        standing: Option<crate::task::StandingRequest>,
        approved_at: Timestamp,
    }

    /// An approver voted to reject a blocked step, which ends the run.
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

    /// The end user of a task confirmed a blocked step, or declined it, which ends the run. This is not a vote.
    StepAnswered {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        block_id: BlockId,
        /// The inputs that the question was about.
        inputs_digest: Digest,
        confirmed: bool,
        /// The person that the host named when it opened the task.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(extend("x-pii" = true))]
        end_user: Option<String>,
        channel: crate::confirmation::ConfirmationChannel,
        /// The principal that reported the answer.
        by: Actor,
        answered_at: Timestamp,
    }

    /// The requester is ready to run an offered step. It may do so only after the step has started under this claim.
    StepClaimed {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        /// The hash of the token that the requester will report the result with.
        token_hash: Digest,
        /// The digest of the request's `callId`, by which a resumed run finds this step.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        call_digest: Option<Digest>,
        by: Actor,
        claimed_at: Timestamp,
        /// The time after which the step cannot start under this claim.
        expires_at: Timestamp,
    }

    /// The result of an asynchronous step was reported.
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
        /// A stable error code, for a step that did not take effect.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        error_code: Option<String>,
        /// Whether a retry may succeed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        retryable: Option<bool>,
        /// Whether a step that failed may still have taken effect.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        may_have_been_done: bool,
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

    /// A retry was requested. The failed run resumes from its failed step.
    RetryRequested {
        execution_id: ExecutionId,
        run_id: RunId,
        by: Actor,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from: Option<StepId>,
        /// The steps with an unknown outcome that the operator agreed to run again.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        confirmed: Vec<StepId>,
        /// The compensation steps to run again. Present if the retry resumes the rollback instead of the plan.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        compensations: Vec<StepId>,
        /// The failed batch items that are dropped instead of run again.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        dropped: Vec<StepId>,
        requested_at: Timestamp,
    }

    /// A user corrected a step's inputs, either before the step was approved or after the run failed.
    StepCorrected {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        /// The complete inputs. Secrets appear as references.
        inputs: Value,
        by: Actor,
        reason: String,
        corrected_at: Timestamp,
    }

    /// A finished step was reopened after its run failed, and will run again.
    StepReopened {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        by: Actor,
        reopened_at: Timestamp,
    }

    /// An external signal was received, for a step that is waiting for it or will wait for it later.
    ExecutionSignalled {
        execution_id: ExecutionId,
        name: SignalName,
        /// The signal's payload. Defaults to `null`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        data: Option<Value>,
        by: Actor,
        signalled_at: Timestamp,
    }

    /// The requester answered a tool's question. The tool receives the answer only after this event is stored.
    QuestionAnswered {
        execution_id: ExecutionId,
        run_id: RunId,
        step_id: StepId,
        question_id: QuestionId,
        /// Omitted if the requester cannot answer.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        response: Option<Value>,
        by: Actor,
        answered_at: Timestamp,
    }

    /// A comment was added to give approvers more context about the request. It does not affect the execution.
    ExecutionCommented {
        execution_id: ExecutionId,
        text: String,
        by: Actor,
        commented_at: Timestamp,
    }

    /// The requester reported whether it is still waiting for the result or has received it.
    CallerReported {
        execution_id: ExecutionId,
        state: CallerState,
        /// The caller's own ID for the request that the report is about.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        request_id: Option<crate::ids::Fingerprint>,
        by: Actor,
        reported_at: Timestamp,
    }

    /// An operator recorded the outcome of a step, during a rollback or after the run failed. This is a separate
    /// event, not a field of `execution.retry.requested`, because an older service would ignore the field and
    /// repeat the step.
    StepResolved {
        execution_id: ExecutionId,
        /// The run that failed.
        run_id: RunId,
        step_id: StepId,
        resolution: Resolution,
        /// The step's output, if it was resolved as done.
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
        /// The justification for declaring a lower effect or risk than an installed version.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        lowering_reason: Option<String>,
        by: Actor,
        requested_at: Timestamp,
    }

    SkillDisabled {
        skill_key: SkillKey,
        /// The version to disable. If omitted, all versions are disabled.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        version: Option<SkillVersion>,
        by: Actor,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
        disabled_at: Timestamp,
    }

    PolicyActivationRequested {
        /// The SHA-256 digest of the bundle's canonical JSON.
        hash: Digest,
        bundle: Bundle,
        by: Actor,
        requested_at: Timestamp,
        /// What the bundle changes, and why.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        message: Option<String>,
    }

    /// The workspace's notification rules were replaced. The event contains the complete set.
    NoticesSet {
        notices: Vec<NoticeRule>,
        by: Actor,
        set_at: Timestamp,
    }

    /// A test notification was requested, to check that a destination accepts messages.
    NoticeTestRequested {
        destination: DestinationName,
        by: Actor,
        requested_at: Timestamp,
    }

    /// A hold was placed. No new work starts within its scope until it is lifted.
    HoldPlaced {
        scope: HoldScope,
        by: Actor,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
        /// Present if a restore placed the hold.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        restore: Option<crate::restore::Restore>,
        placed_at: Timestamp,
    }

    HoldLifted {
        scope: HoldScope,
        /// Present if the hold was placed by a revocation of the principal in `scope`: the number of that revocation.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        revocation: Option<u32>,
        by: Actor,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
        /// The number of held executions to resume per second.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        per_second: Option<u32>,
        /// Whether steps that may have run before the restore are sent again.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        go_on: bool,
        lifted_at: Timestamp,
    }

    /// A schedule was created or replaced. It submits an intent at the specified times on behalf of `by`.
    ScheduleCreated {
        schedule_id: ScheduleId,
        /// Present if the payload is stored outside the catalog, where it can be erased without a restart.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        workspace_id: Option<WorkspaceId>,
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
        /// The time limit for each run, in milliseconds.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        deadline_after_ms: Option<u64>,
        overlap: Overlap,
        /// The catch-up window in milliseconds: how late a missed run may still be submitted.
        catch_up_ms: u64,
        /// Whether a restore recreated the schedule. `by` is then its owner, who took no action.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        restored: bool,
        by: Actor,
        /// The user administrator who created the schedule for the agent `by`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        created_by: Option<Actor>,
        created_at: Timestamp,
    }

    /// A schedule was disabled and will submit no more intents.
    ScheduleDisabled {
        schedule_id: ScheduleId,
        /// Present if the payload is stored outside the catalog, where it can be erased without a restart.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        workspace_id: Option<WorkspaceId>,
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

/// The reported outcome of an asynchronous step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReportedOutcome {
    Completed,
    Failed,
}

/// An operator's resolution of a step that failed or has an unknown outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Resolution {
    /// The step took effect. The execution resumes with the output that the operator provides.
    Done,
    /// The step is confirmed not to have taken effect, and runs again.
    NotDone,
    /// The step runs again, even though it may have taken effect.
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

    /// Returns the phrase that follows "the step" in a message.
    pub const fn told(self) -> &'static str {
        match self {
            Self::Done => "was done",
            Self::NotDone => "was not done",
            Self::Retry => "should be repeated",
        }
    }
}

/// The state of the client that submitted an execution.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CallerState {
    /// The client disconnected before the execution finished. This is shown to approvers.
    Disconnected,
    /// The client is waiting for the result again.
    Waiting,
    /// The client has received the result of the finished execution. An identical request is now treated as a new
    /// one.
    Collected,
}

impl StepAnswered {
    /// Describes the answer. The text contains the end user's name, which is personal data.
    pub fn describe(&self) -> String {
        let verb = if self.confirmed {
            "confirmed"
        } else {
            "declined"
        };
        let user = self.end_user.as_deref().unwrap_or("the end user");
        format!("{verb} by {user}, as reported by {}", self.by.id)
    }
}
