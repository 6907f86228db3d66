//! How the executor gets a call's turn in the queue of an MCP server, before it starts the step.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{
    canonical::Digest,
    ids::{ActionName, Fingerprint, SkillKey, SkillVersion},
};

/// The last token of the subject of a [`TurnRequest`].
pub const SUBJECT_TOKEN: &str = "turn";

/// The longest time that a bridge delays its reply to [`TurnCommand::Wait`].
pub const WAIT_MAX: Duration = Duration::from_secs(10);

/// How long a bridge keeps a turn for a call that has not arrived, or a place for which no request is open.
pub const RESERVATION: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TurnRequest {
    pub command: TurnCommand,
    pub skill: SkillKey,
    pub version: SkillVersion,
    pub action: ActionName,
    pub idempotency_key: String,
    /// The call's [`Requester::session`](crate::requester::Requester::session).
    pub session: Digest,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub local_client: Option<Fingerprint>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum TurnCommand {
    /// Joins the queue, or keeps the call's place or turn.
    Join,
    /// The same, but the reply waits for the turn.
    Wait,
    Leave,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TurnReply {
    pub is_granted: bool,
    /// As in a [`SessionReply`](crate::requester::SessionReply).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<Fingerprint>,
}

impl TurnReply {
    pub const GRANTED: Self = Self {
        is_granted: true,
        session: None,
    };
}
