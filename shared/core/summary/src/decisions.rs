//! Who approved or rejected a call, or cancelled its execution. An execution's state has a rejection only as a message, and
//! forgets votes when it is retried.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    event::Event,
    ids::{PrincipalId, StepId},
    time::Timestamp,
};
use domain::execution::ExecutionState;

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
    /// The approvers under whose votes a step last started. A batch has those of all its items, and an item has an entry
    /// only if it had its own approval request.
    pub(crate) approvers: BTreeMap<StepId, BTreeSet<PrincipalId>>,
    pub(crate) cancellation: Option<Decision>,
}

impl Decisions {
    /// Applies the next event of a valid history, given the state after it.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no other event makes or outdates a decision"
    )]
    pub fn apply(&mut self, event: &Event, execution: &ExecutionState) {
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
                self.record_approvers(execution, &it.step_id);
            }
            _ => {}
        }
    }

    fn record_approvers(&mut self, execution: &ExecutionState, id: &StepId) {
        let Some((run, step)) = execution.run().zip(execution.effective(id)) else {
            return;
        };
        let approved = run.approval_requests(step.planned);
        let votes = approved
            .filter(|it| it.has_quorum())
            .flat_map(|it| it.votes.values());
        let approvers: BTreeSet<_> = votes.map(|it| it.by.id.clone()).collect();
        if let Some(item) = &step.planned.item {
            let all = self.approvers.entry(item.batch.clone()).or_default();
            all.extend(approvers.iter().cloned());
        }
        if step.state.is_some_and(|it| it.block.is_some()) {
            self.approvers.insert(id.clone(), approvers);
        } else {
            self.approvers.remove(id);
        }
    }
}
