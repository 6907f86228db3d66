//! Reads the budget totals that earlier releases stored, one message per total.

use contracts::{canonical::Digest, ids::WorkspaceId};

use super::{call::CallError, direct::Batch, journal::JetStreamJournal};
use crate::{
    layout::LEGACY_BUDGETS,
    legacy_budgets::{self, LegacyBudgetTotals},
    stored::StoredMessage,
};

/// The number of totals per request. The broker limits the number of subjects in one response.
const TOTALS_PER_REQUEST: usize = 512;

impl JetStreamJournal {
    pub(super) async fn read_totals(
        &self,
        workspace: &WorkspaceId,
        ids: &[Digest],
    ) -> Result<LegacyBudgetTotals, CallError> {
        let mut totals = LegacyBudgetTotals::new();
        for ids in ids.chunks(TOTALS_PER_REQUEST) {
            let subjects: Vec<_> = ids
                .iter()
                .map(|id| legacy_budgets::subject(workspace, id))
                .collect();
            let Batch::Messages { messages, .. } = self.newest(LEGACY_BUDGETS, &subjects).await?
            else {
                return Err(CallError::UnexpectedResponse(
                    "too many budget totals for one response".to_owned(),
                ));
            };
            totals.extend(
                messages
                    .into_iter()
                    .filter_map(|StoredMessage { raw, .. }| {
                        Some((raw.subject.rsplit('.').next()?.parse().ok()?, raw.payload))
                    }),
            );
        }
        Ok(totals)
    }
}
