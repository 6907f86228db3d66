//! What a worker learns about the requester of a call, and about the session that the requester's calls share.

use serde::{Deserialize, Serialize};

use crate::{
    canonical::Digest,
    ids::{
        ActionName, ConnectionId, ExecutionId, Fingerprint, PrincipalId, SkillKey, SkillVersion,
    },
    selection::Reliance,
};

/// The header of a call that contains its [`Requester`], as JSON.
pub const REQUESTER_HEADER: &str = "Cp-Requester";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Requester {
    /// The principal that sent the request.
    pub principal: PrincipalId,
    /// The user for whom the call is made, if they signed in or allowed the host to act for them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<PrincipalId>,
    /// The connection of `user` whose credential the call must use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connection_id: Option<ConnectionId>,
    /// Calls may share state, such as a session, only if this value is equal. It differs between principals, end users
    /// and connections.
    pub session: Digest,
    /// The MCP client on the owner's machine that made the call.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub local_client: Option<Fingerprint>,
    /// The [`SessionReply::session`] that the call was approved or queued for. It must not run in another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approved_session: Option<Fingerprint>,
    /// How long ago the call was requested. Only the calls of MCP servers have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub age_ms: Option<u64>,
    /// Whether a recent restore may have lost the fact that the requester has selected something in an MCP server's session.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_after_restore: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relies_on: Option<Reliance>,
}

/// Returns the ID of the local client that has this secret key.
pub fn local_client_id(key: &Fingerprint) -> Fingerprint {
    Fingerprint::of(Digest::of(key.as_str().as_bytes()))
}

/// The last token of the subject of a [`SessionRequest`].
pub const SESSION_TOKEN: &str = "session";

/// Has a bridge keep a requester's session for a call that waits for approval.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SessionRequest {
    pub skill: SkillKey,
    pub version: SkillVersion,
    pub action: ActionName,
    pub requester: Requester,
    pub execution_id: ExecutionId,
    /// Replaces the time of the execution's earlier request, so 0 withdraws that one.
    pub keep_ms: u64,
    /// For a call that waits for anything but an approval. The session is then not kept, and is returned only if a tool has
    /// selected something in it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_with_selection: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionReply {
    /// Identifies the session and what is selected in it. Absent if the call does not depend on either.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<Fingerprint>,
}
