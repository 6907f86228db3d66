//! Prepares similar requests for display.

use std::collections::BTreeMap;

use contracts::{
    ids::WorkspaceId, operations::approval::SimilarRejection, problem::Problem,
    subject::AggregateId, truncate,
};

use crate::{log, query_context::Api, secrets};

/// A batch repeats a reason for each of its items. The rejected execution has the whole text.
const REASON_CHARS_MAX: usize = 300;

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
