//! What a principal uses on NATS: its broker user, and the subjects of its requests, outcomes and views.

use crate::{
    canonical::Digest,
    ids::{PrincipalId, WorkspaceId},
    registry::OperationName,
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

/// The prefix of outcome subjects, followed by the workspace, the principal and the kind of outcome.
pub const OUTCOME_ROOT: &str = "cp.outcome";

/// The JetStream API prefix under which a principal reaches its consumer of outcomes. The default prefix belongs to the
/// streams of its own account.
pub const OUTCOME_API_PREFIX: &str = "cp.js";

/// The prefix of the streams of outcomes. It differs from that of the log's streams, because `backup` in earlier releases
/// would mistake such a stream for a partition of the log.
pub const OUTCOME_STREAM_PREFIX: &str = "CP_OUTCOMES_";

/// The broker's limit on the name of a consumer.
const CONSUMER_NAME_BYTES_MAX: usize = 255;

pub fn outcome_stream(workspace: &WorkspaceId) -> String {
    format!("{OUTCOME_STREAM_PREFIX}{workspace}")
}

/// Returns the name of a principal's durable consumer of outcomes.
pub fn outcome_consumer(principal: &PrincipalId) -> String {
    let name = encode_token(principal.as_str());
    if name.len() <= CONSUMER_NAME_BYTES_MAX {
        return name;
    }
    // No encoded ID contains `~`.
    format!("~{}", Digest::of(principal.as_str().as_bytes()))
}

/// The prefix of view subjects, followed by the workspace, the principal and the view.
pub const VIEW_ROOT: &str = "cp.view";

/// The view that reports why the others are no longer published.
pub const VIEW_ERROR: &str = "error";

pub fn view_subject(workspace: &WorkspaceId, principal: &PrincipalId, view: &str) -> String {
    format!("{VIEW_ROOT}.{}.{view}", caller_name(workspace, principal))
}

/// A query whose response is published whenever it changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum View {
    Executions,
    Approvals,
    Totals,
}

impl View {
    pub const ALL: [Self; 3] = [Self::Executions, Self::Approvals, Self::Totals];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Executions => "executions",
            Self::Approvals => "approvals",
            Self::Totals => "totals",
        }
    }

    pub const fn operation(self) -> OperationName {
        match self {
            Self::Executions => OperationName::ExecutionList,
            Self::Approvals => OperationName::ApprovalList,
            Self::Totals => OperationName::OverviewGet,
        }
    }
}
