//! Prepares similar requests for display.

use std::collections::BTreeMap;

use contracts::{
    ids::WorkspaceId,
    operations::approval::{ApprovalSummary, SimilarRejection},
    problem::Problem,
    subject::AggregateId,
    truncate,
};

use crate::{
    log,
    payload_access::{PayloadReader, Viewer},
    query_context::Api,
    secrets,
};

/// A batch repeats a reason for each of its items. The rejected execution has the whole text.
const REASON_CHARS_MAX: usize = 300;

const UNREADABLE_REASON: &str = "(only those who decided that request can read the reason)";

/// Restricts the similar requests for a caller who reads only the calls in whose audience it is. Someone who decides a
/// request must know that similar ones exist. Its requester could use that to test what others have requested.
pub(super) async fn restrict(
    api: &Api,
    viewer: &Viewer,
    reader: &PayloadReader,
    summary: &mut ApprovalSummary,
) -> Result<(), Problem> {
    if reader.is_account_owner() || !reader.may_read() {
        summary.alike = None;
        summary.alike_count = None;
        summary.rejections = None;
        summary.rejection_count = None;
    }
    for rejection in summary.rejections.iter_mut().flatten() {
        let id = rejection.execution_id;
        let execution = AggregateId::execution(viewer.workspace().clone(), id);
        let requester = api.reader.requester(&execution).await?;
        if !viewer
            .of_execution(id, requester.as_ref())
            .await?
            .may_read()
        {
            UNREADABLE_REASON.clone_into(&mut rejection.reason);
        }
    }
    Ok(())
}

/// Masks each reason with the secrets of its own execution and task, and truncates it.
pub(super) async fn mask_reasons(
    api: &Api,
    workspace: &WorkspaceId,
    rejections: Vec<&mut SimilarRejection>,
) -> Result<(), Problem> {
    let mut by_execution = BTreeMap::<_, Vec<_>>::new();
    for rejection in rejections {
        by_execution
            .entry(rejection.execution_id)
            .or_default()
            .push(rejection);
    }
    for (id, rejections) in by_execution {
        let execution = AggregateId::execution(workspace.clone(), id);
        let secrets = log::unless_erased(secrets::of_execution(api, &execution).await)?;
        for SimilarRejection { reason, .. } in rejections {
            match &secrets {
                Some(secrets) => {
                    secrets.mask_text(reason);
                }
                None => "(erased)".clone_into(reason),
            }
            *reason = truncate::with_ellipsis(reason, REASON_CHARS_MAX);
        }
    }
    Ok(())
}
