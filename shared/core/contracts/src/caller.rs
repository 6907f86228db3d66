//! How a principal calls operations over NATS: its broker user, its subjects and the status of a response.

use crate::{
    ids::{PrincipalId, WorkspaceId},
    subject::{API_ROOT, encode_token},
};

/// The prefix of a caller's reply subjects. It is the NATS client default, which is safe because no other user
/// shares the caller's account.
pub const CALLER_INBOX_PREFIX: &str = "_INBOX";

/// The header that contains the HTTP status of a response.
pub const STATUS: &str = "Cp-Status";

/// Returns the subject on which a principal calls an operation. The principal is encoded so that it cannot match
/// another principal's subjects.
pub fn caller_subject(workspace: &WorkspaceId, principal: &PrincipalId, operation: &str) -> String {
    let principal = encode_token(principal.as_str());
    format!("{API_ROOT}.{workspace}.{principal}.{operation}")
}

/// Returns the broker user name for a principal. It includes the workspace so that it is unique.
pub fn caller_name(workspace: &WorkspaceId, principal: &PrincipalId) -> String {
    format!("{workspace}.{}", encode_token(principal.as_str()))
}
