//! Reads the budget totals that earlier releases stored, one message per total.

use contracts::{canonical::Digest, ids::WorkspaceId};

use super::{call::CallError, direct::Batch, journal::JetStreamJournal};
use crate::{
    layout::SPENT,
    spent::{self, SpentTotals},
    stored::Kept,
};

/// The number of totals per request. The broker limits the number of subjects in one response.
const TOTALS_AT_ONCE: usize = 512;

impl JetStreamJournal {
    pub(super) async fn read_totals(
        &self,
        workspace: &WorkspaceId,
        ids: &[Digest],
    ) -> Result<SpentTotals, CallError> {
        let mut totals = SpentTotals::new();
        for ids in ids.chunks(TOTALS_AT_ONCE) {
            let subjects: Vec<_> = ids.iter().map(|id| spent::subject(workspace, id)).collect();
            let Batch::Messages { messages, .. } = self.newest(SPENT, &subjects).await? else {
                return Err(CallError::Answer(
                    "too many budget totals for one response".to_owned(),
                ));
            };
            totals.extend(messages.into_iter().filter_map(|Kept { raw, .. }| {
                Some((raw.subject.rsplit('.').next()?.parse().ok()?, raw.payload))
            }));
        }
        Ok(totals)
    }
}
