//! Formats the summary of a call. The server words it, and has escaped its invisible characters.

use contracts::operations::summary::{CallSummary, Outcome};
use terminal::screen::{Screen, count, sanitize_text};

/// Returns what a call does, and how many other calls its execution has.
pub fn title(call: &CallSummary) -> String {
    let title = sanitize_text(&call.title.text);
    match call.other_calls {
        Some(others) => format!("{title}, and {}", count(others.into(), "other call")),
        None => title,
    }
}

pub fn outcome(screen: Screen, call: &CallSummary) -> String {
    let text = sanitize_text(&call.outcome_text);
    match call.outcome {
        Outcome::Unknown
        | Outcome::Failed
        | Outcome::Denied
        | Outcome::Rejected
        | Outcome::Expired => screen.alert(&text),
        Outcome::Waiting | Outcome::Held => screen.waiting(&text),
        Outcome::Done if call.trial.is_some() => screen.waiting(&text),
        Outcome::Done => screen.success(&text),
        Outcome::Cancelled
        | Outcome::Running
        | Outcome::Undone
        | Outcome::Previewed
        | Outcome::NotRun => text,
    }
}

pub fn reason(call: &CallSummary) -> Option<String> {
    call.reason.as_ref().map(|it| sanitize_text(&it.text))
}

/// Returns the labeled lines that start the view of an execution.
pub fn headline(screen: Screen, call: &CallSummary) -> Vec<String> {
    let next = call.next.as_ref().map(|it| sanitize_text(&it.text));
    let lines = [
        ("call", Some(title(call))),
        ("outcome", Some(outcome(screen, call))),
        ("reason", reason(call)),
        ("uses", call.account.as_deref().map(sanitize_text)),
        ("next", next),
    ];
    let label = |(topic, text): (&str, Option<String>)| {
        Some(format!(
            "{} {}",
            screen.bold(&format!("{topic:<11}")),
            text?
        ))
    };
    lines.into_iter().filter_map(label).collect()
}
