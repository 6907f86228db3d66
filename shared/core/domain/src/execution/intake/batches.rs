//! How a retry can change a batch.

use std::{collections::BTreeSet, sync::Arc};

use contracts::{batch::ItemRef, event::Event, ids::StepId};

use super::{
    rejection::{Decision, Rejection},
    resolutions::check_may_resolve,
};
use crate::execution::state::{ExecutionState, Run};

/// Adds the failed items to drop to the `events` of a retry. The plan then continues without their effects, so the
/// caller must be eligible to resolve them.
pub fn drop_failed_items(
    known: &ExecutionState,
    mut events: Vec<Event>,
    items: &[StepId],
) -> Decision {
    let Some(run) = known.run() else {
        return Ok(events);
    };
    let Some(Event::RetryRequested(retry)) = events.last_mut() else {
        return Ok(events);
    };
    for id in BTreeSet::from_iter(items) {
        let has_failed =
            run.is_denied_item(id) || known.step(id).is_some_and(|it| it.failure.is_some());
        let is_retried = |batch: &StepId| {
            retry.compensations.is_empty()
                && (run.step_result(batch).is_none() || retry.from.as_ref() == Some(batch))
        };
        if !known
            .item_ref(id)
            .is_some_and(|it| has_failed && is_retried(&it.batch) && known.may_drop(&it))
        {
            return Err(Rejection::NotFailedItem(id.clone()));
        }
        check_may_resolve(known, run, id, &retry.by)?;
        Arc::make_mut(retry).dropped.push(id.clone());
    }
    Ok(events)
}

/// Checks that the reopened steps change no fixed list and repeat no item. A batch that continued after failed items can
/// be reopened, which retries only those.
pub(super) fn check_lists_unchanged(
    run: &Run,
    reopened: &BTreeSet<&StepId>,
) -> Result<(), Rejection> {
    let changed = run.steps_with_state().find_map(|(step, state)| {
        let (batch, own) = match (&step.item, &state.batch) {
            (Some(item), _) => (&item.batch, Some(&step.id)),
            (None, Some(batch)) if batch.is_list_fixed() => {
                (&step.id, state.continued.is_none().then_some(&step.id))
            }
            (None, _) => return None,
        };
        step.needs
            .iter()
            .chain(&step.after)
            .chain(own)
            .any(|it| reopened.contains(it))
            .then_some(batch)
    });
    changed.map_or(Ok(()), |batch| Err(Rejection::BatchIsFixed(batch.clone())))
}

/// Returns the rejection for an ID that is not a step of the run. It may be an item outside the window.
pub(super) fn not_in_run(run: &Run, id: &StepId) -> Rejection {
    let has_item = |it: ItemRef| {
        Some(it.index)
            < run
                .steps
                .get(&it.batch)
                .and_then(|it| it.batch.as_ref()?.size)
    };
    if ItemRef::parse(id).is_some_and(has_item) {
        Rejection::ItemNotActive(id.clone())
    } else {
        Rejection::StepNotFound(id.clone())
    }
}
