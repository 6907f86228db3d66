//! What a worker learns about the requester of a call.

use serde::{Deserialize, Serialize};

use crate::{
    canonical::Digest,
    ids::{ConnectionId, PrincipalId},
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
}
