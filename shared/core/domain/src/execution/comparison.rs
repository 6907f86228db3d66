//! Records how many other requests resemble a pending one.

use contracts::{
    event::Event,
    events::{RULES_VERSION, projector::StepCompared},
    ids::{BlockId, StepId},
    time::Timestamp,
};

use super::{Block, ExecutionState};

/// What the projector found for one approval request.
#[derive(Debug, Clone)]
pub struct Comparison {
    pub step: StepId,
    pub block: BlockId,
    pub alike_count: u64,
    pub sent_count: u64,
    pub rejection_count: u64,
}

/// Returns whether a comparison is the first of a request, or the first to find a possible or a sent duplicate.
pub(super) fn is_news(block: &Block, (alike_count, sent_count): (u64, u64)) -> bool {
    block.comparison.as_ref().is_none_or(|it| {
        (it.alike_count == 0 && alike_count > 0) || (it.sent_count == 0 && sent_count > 0)
    })
}

/// Returns no event if the request has ended, or if the comparison adds no warning.
pub fn record(known: &ExecutionState, found: &Comparison, now: Timestamp) -> Vec<Event> {
    let block = known.step(&found.step).and_then(|it| it.open_block());
    let is_due = block.is_some_and(|it| {
        it.opened.block_id == found.block && is_news(it, (found.alike_count, found.sent_count))
    });
    if !is_due || known.stop.is_some() || known.is_finished() {
        return Vec::new();
    }
    let event = StepCompared {
        execution_id: known.id,
        step_id: found.step.clone(),
        block_id: found.block,
        alike_count: found.alike_count,
        sent_count: found.sent_count,
        rejection_count: found.rejection_count,
        compared_at: now,
        rules: RULES_VERSION,
    };
    vec![event.into()]
}
