//! The `controlPlane.call.*` operations, with which an application runs a tool in its own process under policy.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{
    bundle::HookSettings,
    confirmation::Confirmation,
    events::intake::ReportedOutcome,
    ids::{ActionName, ExecutionId, SkillKey},
    operations::execution::WaitingFor,
    plan::Status,
    position::Positions,
    time::Timestamp,
};

/// The longest wait of one request. Together with a claim, it stays below the 30 s after which clients time out.
pub const WAIT_MS_MAX: u64 = 15_000;

pub const TOKEN_CHARS_MIN: usize = 32;
pub const TOKEN_CHARS_MAX: usize = 256;

/// The field of an intent's `metadata` that contains a [`Proposal`].
pub const PROPOSAL_FIELD: &str = "proposal";

/// The field of an intent's `metadata` that is present if the call was authorized with `repeat`.
pub const REPEAT_FIELD: &str = "repeat";

/// The field of an intent's `metadata` that contains the digest of the `callId` that it was submitted for.
pub const CALL_FIELD: &str = "callDigest";

message! {
    /// `controlPlane.call.authorize`: Requests permission to run a tool in the caller's own process. The call becomes
    /// a one-step plan. Run the tool only if the decision is `allowed`, and then send `call.report`.
    input AuthorizeInput {
        /// A skill with the entry point `caller`.
        skill_key: SkillKey,
        action: ActionName,
        #[schemars(extend("x-pii" = true))]
        inputs: Map<String, Value>,
        /// A random string that identifies this call. Use a new one for each call, and the same one when you repeat
        /// the request.
        #[schemars(extend("minLength" = TOKEN_CHARS_MIN, "maxLength" = TOKEN_CHARS_MAX))]
        token: String,
    }, optional {
        /// The execution of an earlier `pending` response, to continue waiting for it.
        execution_id: ExecutionId,
        /// How long to wait for an approver, a hold or a concurrency limit. Defaults to 0.
        #[schemars(extend("maximum" = WAIT_MS_MAX))]
        wait_ms: u64,
        /// Whether to evaluate the call even if an identical one is running or has an unknown outcome. This is always
        /// the case for reads.
        repeat: bool,
        /// The caller's tools. Recorded for an administrator if the action is not installed, or if the installed
        /// action has another schema that rejects the inputs.
        proposal: Proposal,
        /// A file that the active policy bundle must contain, such as `coding.cedar`. If it is missing, the request
        /// is rejected. Use it for tools that the general policies do not restrict enough.
        policy_file: String,
        /// Offers the end user's confirmation instead of an approval. Requires a task token. It is used only if the
        /// response has `confirm`.
        confirmation: Confirmation,
        /// An ID that stays the same when a paused run resumes, such as the model's tool call ID.
        call_id: String,
        /// Whether the call may have been requested before. It then continues the execution of its `callId`, and does
        /// not run twice.
        resume: bool,
        /// If `false`, a call that could run stays `pending` and waits for its `caller`. Defaults to `true`.
        claim: bool,
    }

    output AuthorizeOutput {
        execution_id: ExecutionId,
        decision: CallDecision,
    }, optional {
        /// If `allowed` or `hasRun`: the inputs to run the tool with. An approver may have corrected them.
        #[schemars(extend("x-pii" = true))]
        inputs: Value,
        /// If `allowed`: the time at which a missing report becomes an unknown outcome.
        report_by: Timestamp,
        /// If `allowed`: the number of this attempt. It exceeds 1 after an interruption or a retry.
        attempt: u32,
        /// If `completed`: the recorded output.
        #[schemars(extend("x-pii" = true))]
        output: Value,
        /// Why the tool must not run now, or needs the confirmation.
        reason: String,
        /// If `pending`: present if an identical call is running. Repeating this one later would run the tool again.
        is_duplicate: bool,
        /// If `pending`: present if a hold keeps the call from starting.
        is_held: bool,
        /// If `pending`: what the execution is waiting for.
        waiting_for: Vec<WaitingFor>,
        /// If `pending`: the deciding reason, if the call waits for approval.
        approval_reason: String,
        /// If `completed`: present if this `callId` has already run and reported the output.
        has_run: bool,
        /// If `allowed`: present if the tool may run only with the end user's confirmation. Without it, report the error
        /// `NOT_CONFIRMED`.
        confirm: bool,
        /// The `hook` section of the active bundle. Present if there is one and the request has `policyFile`.
        hook: HookSettings,
        position: Positions,
    }

    /// Tools that an application proposes for installation. It cannot specify their effects or risks.
    input Proposal {
        actions: BTreeMap<ActionName, ProposedAction>,
    }

    /// A tool's signature.
    input ProposedAction {
        /// The JSON Schema of the tool's arguments.
        input: Value,
    }, optional {
        description: String,
    }

    /// `controlPlane.call.report`: Reports the result of a call that `call.authorize` allowed. Only the first report
    /// is used.
    input ReportInput {
        execution_id: ExecutionId,
        /// The token that the call was authorized with.
        token: String,
        outcome: ReportedOutcome,
    }, optional {
        /// The output of a completed call.
        #[schemars(extend("x-pii" = true))]
        output: Value,
        /// A stable error code for a failed call. After `CALLER_INTERRUPTED` without an effect, the call keeps its
        /// approval and can be authorized again.
        error_code: String,
        /// A human-readable error message for a failed call.
        error: String,
        /// For a failed call: `false` if it certainly had no effect, so that it can be repeated. By default, the action's
        /// effect decides: the outcome is unknown only for a payment, a message or an irreversible call.
        may_have_been_done: bool,
    }

    output ReportOutput {
        execution_id: ExecutionId,
        status: Status,
    }, optional {
        position: Positions,
    }
}

/// What the caller must do with a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CallDecision {
    /// Run the tool now, once.
    Allowed,
    /// Do not run the tool yet. Repeat the request with `executionId`.
    Pending,
    /// Do not run the tool. The call was denied, rejected or cancelled, has expired, or is invalid.
    Denied,
    /// Do not run the tool. An identical call may have taken effect, and an operator must resolve it.
    Unknown,
    /// Do not run the tool. The call has already run, or an operator has confirmed that an identical one took effect.
    Completed,
}
