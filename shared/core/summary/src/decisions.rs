//! Who rejected a call or cancelled its execution, and why. An execution's state has this only as a message.

use std::collections::BTreeMap;

use contracts::{
    event::Event,
    ids::{PrincipalId, StepId},
    time::Timestamp,
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Decision {
    pub by: PrincipalId,
    pub at: Timestamp,
    pub reason: Option<String>,
}

#[derive(Debug, Default)]
pub struct Decisions {
    /// The first rejection of each step since it last requested approval or started.
    pub(crate) rejections: BTreeMap<StepId, Decision>,
    pub(crate) cancellation: Option<Decision>,
}

impl Decisions {
    /// Applies the next event of a valid history.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no other event makes or outdates a decision"
    )]
    pub fn apply(&mut self, event: &Event) {
        match event {
            Event::ExecutionRejected(it) => {
                let entry = self.rejections.entry(it.step_id.clone());
                entry.or_insert_with(|| Decision {
                    by: it.by.id.clone(),
                    at: it.rejected_at,
                    reason: Some(it.reason.clone()),
                });
            }
            Event::CancelRequested(it) => {
                self.cancellation = Some(Decision {
                    by: it.by.id.clone(),
                    at: it.requested_at,
                    reason: it.reason.clone(),
                });
            }
            Event::StepBlocked(it) => {
                self.rejections.remove(&it.step_id);
            }
            Event::StepStarted(it) => {
                self.rejections.remove(&it.step_id);
            }
            _ => {}
        }
    }
}
