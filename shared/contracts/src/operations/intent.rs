//! `controlPlane.intent.*`

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::bounds::TEXT_BYTES_MAX;
use crate::{
    ids::{ExecutionId, IntentId, PrincipalId, WorkspaceId},
    plan::{Mode, Start, Status},
    position::Positions,
    time::Timestamp,
};

message! {
    /// `controlPlane.intent.submit`: an intent becomes an execution.
    input SubmitInput {
        /// Must be the workspace of the credential.
        workspace_id: WorkspaceId,
        /// At most 64 KiB in UTF-8.
        #[schemars(extend("x-pii" = true, "maxLength" = TEXT_BYTES_MAX))]
        text: String,
    }, optional {
        /// On whose behalf; anyone but the caller needs the grant `act-as`.
        actor_id: PrincipalId,
        channel_key: String,
        /// `playbook` and `params` name a playbook of an installed skill.
        metadata: Map<String, Value>,
        /// 32 lower-case hexadecimal digits; `traceparent` is preferred where both are given.
        trace_id: String,
        /// A plan draft; without one, a playbook or an outside planner gives it.
        draft: Map<String, Value>,
        start: Start,
        mode: Mode,
        /// After this instant the execution ends with `DEADLINE_EXCEEDED`.
        deadline_at: Timestamp,
        /// Returns the execution of the caller's last identical request, instead of a new one, while that
        /// execution is unfinished, or for 24 hours after its end while its result is not collected with
        /// `execution.caller.report`. With a `draft`, `text` is not compared. Ignored if the request has an idempotency key.
        join: Join,
    }

    output SubmitOutput {
        execution_id: ExecutionId,
        intent_id: IntentId,
        status: Status,
        received_at: Timestamp,
    }, optional {
        /// Set if `join` returned the execution of an earlier request.
        joined: bool,
        position: Positions,
    }
}

/// Which earlier executions an identical request may join.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Join {
    /// Any execution. Use this for requests with side effects.
    Always,
    /// Only an execution that requires approval. Use this for reads, whose results must be current.
    IfApprovalRequired,
}

/// The `channelKey` of the intents that agents submit over MCP.
pub const MCP_CHANNEL: &str = "mcp";
