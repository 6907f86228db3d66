//! Confirms a restriction only once it is in the backup, because a restore that lacks it would allow too much.
//!
//! The restriction is already in effect while its response waits.

use axum::{http::HeaderValue, response::Response};
use contracts::{operations::WARNING_HEADER, registry::OperationName};

use crate::call::Call;

const RESTRICTIONS: [OperationName; 16] = [
    OperationName::ErasureCancel,
    OperationName::ErasureRequest,
    OperationName::ExecutionAbort,
    OperationName::ExecutionCancel,
    OperationName::ExecutionCancelMany,
    OperationName::ExecutionReject,
    OperationName::ExecutionShutdown,
    OperationName::HoldPlace,
    OperationName::PolicyActivate,
    OperationName::PrincipalChange,
    OperationName::PrincipalRevoke,
    OperationName::PrincipalRotate,
    OperationName::RetentionHold,
    OperationName::RetentionSet,
    OperationName::ScheduleDisable,
    OperationName::SkillDisable,
];

const WARNING: HeaderValue = HeaderValue::from_static(
    "this change is in effect, but not backed up yet, so a restore would lose it: see `controlplane backup --status`",
);

pub(crate) async fn await_backup(call: &Call<'_>, mut response: Response) -> Response {
    if RESTRICTIONS.contains(&call.operation) && call.intake.host.is_backup_behind().await {
        tracing::warn!(
            operation = call.operation.entry().key,
            "a restriction is not backed up yet"
        );
        response.headers_mut().insert(WARNING_HEADER, WARNING);
    }
    response
}
