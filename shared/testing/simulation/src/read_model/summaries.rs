//! Checks the summaries of each execution against its events, halfway through its history and at the end.

use std::collections::BTreeMap;

use contracts::{
    event::Event,
    ids::PrincipalId,
    operations::summary::{Action, CallSummary, Outcome, PartKind},
    plan::{Status, Verdict},
    record::RecordedEvent,
    subject::AggregateKind,
};
use domain::{catalogue::Catalogue, execution::Execution, record};
use journal::stored::Entry;
use masking::Secrets;
use summary::Summaries;

use super::difference::Difference;

pub fn check(entries: &[Entry]) -> Result<(), Difference> {
    let mut catalogue = Catalogue::empty();
    let mut histories = BTreeMap::<_, Vec<RecordedEvent>>::new();
    for entry in entries {
        let Ok(recorded) = &entry.recorded else {
            continue;
        };
        let aggregate = &recorded.subject.aggregate;
        if aggregate.kind() == AggregateKind::Execution {
            histories
                .entry(aggregate)
                .or_default()
                .push(recorded.clone());
        } else if aggregate.kind() == AggregateKind::Skill {
            catalogue.apply(entry.position.sequence, recorded);
        }
    }
    for (aggregate, events) in histories {
        let (half, _) = events.split_at(events.len().div_ceil(2));
        for events in [half, &events] {
            check_history(events, &catalogue).map_err(|problem| Difference::Summary {
                execution: aggregate.clone(),
                version: events.len(),
                problem,
            })?;
        }
    }
    Ok(())
}

fn check_history(events: &[RecordedEvent], catalogue: &Catalogue) -> Result<(), String> {
    let execution = Execution::fold(events);
    let Some(state) = execution.valid_state() else {
        return Ok(());
    };
    let record = record::record(state);
    let summaries = Summaries::of_history(events, catalogue, &Secrets::default());
    let summaries = summaries.ok_or("is missing")?;
    let whole = &summaries.execution;
    let is_unknown = whole.outcome == Outcome::Unknown;
    let may_be_unknown = record.may_have_been_done.is_some() || record.unchecked.is_some();
    if (is_unknown && !may_be_unknown) || (!is_unknown && record.may_have_been_done.is_some()) {
        return Err(format!("disagrees about an unknown outcome: {whole:?}"));
    }
    let is_stopped = matches!(
        whole.outcome,
        Outcome::Denied | Outcome::Rejected | Outcome::Expired | Outcome::Cancelled
    );
    // A denial stops the execution with its next event.
    let is_denied = record.verdict == Some(Verdict::Blocked);
    if is_stopped
        && !is_denied
        && !matches!(
            record.status,
            Status::Stopping | Status::Failed | Status::Rejected
        )
    {
        return Err(format!(
            "reports a stop while {:?}: {whole:?}",
            record.status
        ));
    }
    for call in summaries.calls.iter().chain([whole]) {
        let is_open = matches!(
            call.outcome,
            Outcome::Waiting | Outcome::Held | Outcome::Running
        );
        if is_open && record.status.is_terminal() {
            return Err(format!("is unfinished while {:?}: {call:?}", record.status));
        }
        check_call(call, events).map_err(|problem| format!("{problem}: {call:?}"))?;
    }
    Ok(())
}

fn check_call(call: &CallSummary, events: &[RecordedEvent]) -> Result<(), &'static str> {
    let parts = call.title.parts.iter();
    let parts = parts.chain(call.reason.iter().flat_map(|it| &it.parts));
    let words = parts
        .filter(|it| it.kind == PartKind::Text)
        .map(|it| &it.text);
    let is_code = |word: &str| word.contains('_') && !word.contains(char::is_lowercase);
    let is_technical = |text: &String| {
        text.contains('`') || text.contains("\"assist\"") || text.split(' ').any(is_code)
    };
    if words.chain([&call.outcome_text]).any(is_technical) {
        return Err("has a backtick, a mode or an error code in a headline");
    }
    let action = call.next.as_ref().map(|it| it.action);
    if call.outcome == Outcome::Unknown
        && matches!(action, None | Some(Action::Retry | Action::Resubmit))
    {
        return Err("has no safe action for an unknown outcome");
    }
    let mut all = events.iter().map(|it| &it.event);
    let is_rejection = |it: &Event| matches!(it, Event::ExecutionRejected(vote) if Some(&vote.by.id) == call.decided_by.as_ref());
    if call.outcome == Outcome::Rejected && !all.any(is_rejection) {
        return Err("names someone who rejected nothing");
    }
    let has_voted = |id: &PrincipalId| {
        let mut all = events.iter().map(|it| &it.event);
        all.any(|it| matches!(it, Event::ExecutionApproved(vote) if vote.by.id == *id))
    };
    let is_standing = call.outcome_text.contains("standing");
    if call.outcome == Outcome::Done
        && !is_standing
        && !call.approved_by.iter().flatten().all(has_voted)
    {
        return Err("names someone who approved nothing");
    }
    Ok(())
}
