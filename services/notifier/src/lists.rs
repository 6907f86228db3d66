//! Combines the approval requests of a `forEach` list into one message. A list without `maxItems` becomes separate steps,
//! and each requests its own approval.
//!
//! A request's message is dropped if another request of the list follows closely. The message of the last one reports
//! all that are open, so none is omitted, however late a message is delivered.

use std::{collections::BTreeMap, time::Duration};

use contracts::{
    batch::ItemRef,
    event::Event,
    events::executor::StepBlocked,
    facts::Amount,
    record::RecordedEvent,
    time::Timestamp,
    wording::{count, format_money},
};
use domain::{
    execution::{Block, ExecutionState},
    record::open_approvals,
};

/// How long a message waits for the next request of its list.
const GAP_MS: u64 = 3000;

/// Returns how long the first message about a request must wait.
pub fn delay(blocked: &StepBlocked) -> Duration {
    ItemRef::parse(&blocked.step_id).map_or(Duration::ZERO, |_| Duration::from_millis(GAP_MS))
}

/// Returns the open requests that the message about `blocked` reports. `later` contains the events that follow it.
pub fn reported_by<'a>(
    blocked: &StepBlocked,
    later: &[RecordedEvent],
    state: &'a ExecutionState,
    now: Timestamp,
) -> Vec<&'a Block> {
    let list_of = |it: &StepBlocked| {
        let step = state.effective(&it.step_id)?.planned;
        Some((ItemRef::parse(&it.step_id)?.batch, &step.uses, &step.action))
    };
    let list = list_of(blocked);
    // Requests with other terms have their reminders and escalations at other times.
    let timing = |it: &StepBlocked| {
        (
            it.expires_at.since_ms(it.blocked_at),
            it.approval.escalates_at(Timestamp::from_millis(0)),
        )
    };
    let is_sibling =
        |it: &StepBlocked| list.is_some() && list_of(it) == list && timing(it) == timing(blocked);
    let has_successor = later.iter().any(|it| matches!(&it.event, Event::StepBlocked(next) if next.blocked_at.since_ms(blocked.blocked_at) <= GAP_MS && is_sibling(next)));
    if has_successor {
        return Vec::new();
    }
    let open = open_approvals(state)
        .into_values()
        .filter(|it| now < it.opened.expires_at && it.opened.blocked_at <= blocked.blocked_at);
    open.filter(|it| it.opened.block_id == blocked.block_id || is_sibling(&it.opened))
        .collect()
}

/// Describes several requests, such as “30 steps, 912.00 EUR in total”.
pub fn describe(state: &ExecutionState, requests: &[&Block]) -> String {
    let steps = count(requests.len() as u64, "step");
    let mut totals = BTreeMap::<String, i64>::new();
    for request in requests {
        // A partial total would mislead.
        let Some(step) = state.effective(&request.opened.step_id) else {
            return steps;
        };
        let Some(amount) = step.amount() else {
            return steps;
        };
        let total = totals.entry(amount.currency).or_default();
        *total = total.saturating_add(amount.minor);
    }
    let totals: Vec<_> = totals
        .into_iter()
        .map(|(currency, minor)| format_money(&Amount { minor, currency }))
        .collect();
    format!("{steps}, {} in total", totals.join(" + "))
}
