//! The `controlPlane.intent.*` operations, which submit intents.

use serde_json::{Map, Value};

use super::{bounds::TEXT_BYTES_MAX, call::WAIT_MS_MAX, execution::GetOutput};
pub use crate::join::Join;
use crate::{
    ids::{ActionName, ExecutionId, IntentId, Pin, PrincipalId, WorkspaceId},
    plan::{Mode, Start, Status},
    position::Positions,
    time::Timestamp,
};

/// The ID of the only step of an intent that calls a single action.
pub const CALL_STEP: &str = "call";

/// The action that posts a result in the thread of an intent's message.
pub const REPLY_ACTION: &str = "channel/reply";

pub fn is_reply(skill: &Pin, action: &ActionName) -> bool {
    REPLY_ACTION.split_once('/') == Some((skill.key.as_str(), action.as_str()))
}

/// The field of `metadata` that stores an intent's [`SourceMessage`].
pub const MESSAGE_FIELD: &str = "message";

/// The field of `metadata` with the reason why a channel has not accepted a message. Such an intent only records that, and
/// is rejected.
pub const DENIAL_FIELD: &str = "controlPlane.denied";

/// The channel of the intents that request confirmation of an edit to the project file.
pub const CONFIRMATION_CHANNEL: &str = "project";

/// Returns whether a call requests the confirmation of an edit. An agent can name any channel, but cannot disguise a
/// call with it, because `core.echo` has no effect.
pub fn is_confirmation(channel: Option<&str>, skill: &crate::ids::SkillKey) -> bool {
    channel == Some(CONFIRMATION_CHANNEL) && skill.as_str() == "core.echo"
}

const CALL_TEXT_PREFIX: &str = "An agent calls `";

/// Returns the text of an intent that calls a single action, given as `skill.key/action`.
pub fn call_text(uses: &str) -> String {
    format!("{CALL_TEXT_PREFIX}{uses}`.")
}

/// Returns the action in a text from [`call_text`].
pub fn called_action(text: &str) -> Option<&str> {
    text.strip_prefix(CALL_TEXT_PREFIX)?.strip_suffix("`.")
}

message! {
    /// `controlPlane.intent.submit`: Submits an intent, which creates an execution.
    input SubmitInput {
        /// The workspace. It must match the workspace of the caller's credential.
        workspace_id: WorkspaceId,
        /// The text of the intent, up to 64 KiB in UTF-8.
        #[schemars(extend("x-pii" = true, "maxLength" = TEXT_BYTES_MAX))]
        text: String,
    }, optional {
        /// The principal on whose behalf the intent is submitted. Specifying anyone other than the caller requires
        /// the `act-as` grant.
        actor_id: PrincipalId,
        channel_key: String,
        /// Additional data. Set `playbook` and `params` to use a playbook of an installed skill.
        metadata: Map<String, Value>,
        /// A trace ID of 32 lowercase hexadecimal digits. If `traceparent` is also specified, it takes precedence.
        trace_id: String,
        /// A plan draft. If omitted, a playbook or an external planner provides the draft.
        draft: Map<String, Value>,
        start: Start,
        mode: Mode,
        /// The deadline. After this time, the execution fails with `DEADLINE_EXCEEDED`.
        deadline_at: Timestamp,
        /// Deduplicates identical requests. Instead of creating an execution, the operation returns the execution
        /// of the caller's most recent identical request. This applies while that execution is unfinished, and for
        /// 24 hours after it finishes unless its result was collected with `execution.caller.report`. If a `draft`
        /// is specified, `text` is not compared. Ignored if the request has an idempotency key.
        join: Join,
        /// The caller's own ID for this request, by which `execution.list` finds a new execution. It is not compared with
        /// that of an identical request.
        request_id: crate::ids::Fingerprint,
        /// The secret of a local MCP client, whose environment and roots apply to tools with `inherit`. Only `controlplane
        /// mcp` has one. It is not compared with that of an identical request.
        local_client_key: crate::ids::Fingerprint,
        /// Identifies that client's variables and folders. A request never joins one that has another value.
        local_environment: crate::ids::Fingerprint,
        /// How long to wait for the execution to finish, so that the response contains its `result`. The wait ends
        /// early if the execution needs an approver, a worker or other outside input. The server does not wait if
        /// it is busy, or if the caller cannot read the execution.
        #[schemars(extend("maximum" = WAIT_MS_MAX))]
        wait_ms: u64,
        /// The message that the intent comes from. One sender's messages in a thread share a task, which this opens if
        /// necessary. Requires the `task.open` grant and an idempotency key.
        message: MessageInput,
    }

    input MessageInput {
        /// Identifies the conversation, in up to 256 characters.
        #[schemars(extend("x-pii" = true))]
        thread: String,
        /// The provider's ID for the sender, in up to 128 characters.
        #[schemars(extend("x-pii" = true))]
        sender: String,
        /// The words that the task trusts, as in `task.open`. Empty for an unknown sender.
        #[schemars(extend("x-pii" = true))]
        request: String,
    }, optional {
        /// An `https:` link to the message, of up to 2,048 characters.
        url: String,
    }

    /// The message that an intent came from.
    output SourceMessage {
        #[schemars(extend("x-pii" = true))]
        thread: String,
        #[schemars(extend("x-pii" = true))]
        sender: String,
    }, optional {
        url: String,
    }

    output SubmitOutput {
        execution_id: ExecutionId,
        intent_id: IntentId,
        status: Status,
        received_at: Timestamp,
    }, optional {
        /// Present if `join` returned the execution of an earlier request.
        joined: bool,
        /// The response of `execution.get` with payloads. Present if the execution finished within `waitMs`.
        result: GetOutput,
        position: Positions,
    }
}

/// The `channelKey` of the intents that agents submit over MCP.
pub const MCP_CHANNEL: &str = "mcp";

/// The `channelKey` of the intents that `call.authorize` submits.
pub const CALLER_CHANNEL: &str = "caller";
