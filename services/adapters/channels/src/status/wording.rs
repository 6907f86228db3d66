//! Status messages. Policy does not evaluate them, so they contain only what it would let a reply contain.

use client::feed::CloudEvent;
use contracts::{
    connection::ConnectionNeed,
    event::EventName,
    operations::{
        execution::{ExecutionRecord, GetOutput, StepStatus, StepSummary},
        explanation::Standing,
        intent,
    },
    plan::{Status, Verdict},
};

use crate::{
    channel::{Channel, is_personal},
    server_paths::without_directories,
};

pub const NOT_UNDERSTOOD: &str =
    "the message matches no command or playbook, and no drafter is running";

/// Returns a status and its message, or `None` if the event is outdated or needs no message.
pub fn describe(
    channel: &Channel,
    event: &CloudEvent,
    found: &GetOutput,
) -> Option<(&'static str, String)> {
    let record = &found.execution;
    let request = format!("Request {}", record.execution_id.short());
    let steps = record.steps.as_deref().unwrap_or_default();
    let name = event.event_name()?;
    if Status::UNFINISHED.contains(&record.status) {
        if name == EventName::ConnectionRequested {
            let id = event.string_field("stepId")?;
            let step = steps.iter().find(|it| it.id.as_str() == id)?;
            return Some((
                "waiting",
                describe_need(step.awaited_connection.as_ref()?, &request),
            ));
        }
        // Several steps can be blocked at once. Only the last one is reported.
        let waiting = steps
            .iter()
            .filter(|it| it.approval.is_some())
            .max_by_key(|it| it.blocked_at);
        let is_held = found
            .explanation
            .iter()
            .flatten()
            .any(|it| it.kind == Standing::Held);
        return match waiting {
            Some(step)
                if name == EventName::StepBlocked
                    && event.string_field("stepId") == Some(step.id.as_str()) =>
            {
                let purpose = if is_reply(step) {
                    " to post its result here"
                } else if step.corrected.is_some() {
                    " again, because an approver has corrected it"
                } else {
                    ""
                };
                Some((
                    "waiting",
                    format!("{request} is waiting for approval{purpose}."),
                ))
            }
            None if name == EventName::IntentReceived
                && !steps.iter().any(|it| is_reply(it) && it.attempts > 0) =>
            {
                let obstacle = if is_held { ", but is on hold" } else { "" };
                Some(("accepted", format!("{request} was accepted{obstacle}.")))
            }
            Some(_) | None => None,
        };
    }
    if record.status != Status::Completed {
        return event
            .is_terminal()
            .then(|| unsuccessful(channel, found, &request));
    }
    // A person needs no second message after a result that concludes the plan.
    let last = steps
        .iter()
        .filter(|it| it.status == StepStatus::Completed)
        .max_by_key(|it| it.ended_at);
    let text = if steps.iter().any(is_reply) && !may_show_results(channel, record) {
        format!("{request} is done. Its result was sent privately.")
    } else if last.is_some_and(is_reply) && !channel.settings.is_webhook() {
        return None;
    } else {
        format!("{request} is done.")
    };
    (name == EventName::ExecutionCompleted).then_some(("done", text))
}

fn describe_need(need: &ConnectionNeed, request: &str) -> String {
    let account = format!("your {} account", need.skill);
    let action = if !need.must_connect {
        format!("let this channel use {account}")
    } else if need.was_rejected {
        format!("reconnect {account}")
    } else {
        format!("connect {account}")
    };
    format!("{request} is waiting for you to {action}, under Connected accounts in the console.")
}

/// Returns whether the thread may get what the request's tools have returned.
fn may_show_results(channel: &Channel, record: &ExecutionRecord) -> bool {
    !is_personal(record) || record.message.iter().any(|it| channel.is_private(it))
}

fn unsuccessful(channel: &Channel, found: &GetOutput, request: &str) -> (&'static str, String) {
    let record = &found.execution;
    // A channel cancels only the messages that nobody can plan.
    let decided_by = found.summary.as_ref().and_then(|it| it.decided_by.as_ref());
    let is_not_understood = decided_by == Some(&channel.api.principal);
    let (replies, work): (Vec<_>, Vec<_>) =
        record.steps.iter().flatten().partition(|it| is_reply(it));
    let finding = record
        .findings
        .iter()
        .flatten()
        .next()
        .map(|it| it.message.as_str());
    let reason = finding.or_else(|| record.failure.as_ref()?.message.as_deref());
    if work.iter().all(|it| it.attempts == 0) {
        let text = match reason {
            _ if is_not_understood => {
                format!("{request} was not understood. {}", channel.help(false))
            }
            Some(reason) if is_confidential(channel, record) => {
                format!("{request} was denied: {}", without_directories(reason))
            }
            Some(_) | None => format!("{request} was denied."),
        };
        return ("denied", text);
    }
    let is_done = |it: &&StepSummary| match it.undoes {
        Some(_) => it.attempts == 0,
        None => {
            it.status == StepStatus::Completed
                || it.skipped_because.is_some()
                || it.is_isolated_failure()
        }
    };
    if !replies.is_empty() && work.iter().all(is_done) {
        let is_unknown = replies.iter().any(|it| it.may_have_been_done.is_some());
        let result = if is_unknown {
            "may not have been"
        } else {
            "was not"
        };
        return (
            "done",
            format!("{request} is done, but its result {result} posted."),
        );
    }
    let code = record.failure.as_ref().map_or("", |it| &it.code);
    let has_effect =
        |it: &&StepSummary| it.status == StepStatus::Completed && it.completed_read != Some(true);
    let advice = if work.iter().any(|it| it.may_have_been_done.is_some()) {
        " Its outcome is unknown: check what it has done before you repeat it."
    } else if work.iter().any(has_effect) {
        " Check what it has done before you repeat it."
    } else {
        ""
    };
    let cause = match (work.as_slice(), replies.as_slice()) {
        // Policy has allowed the thread to get this call's result.
        (
            [
                StepSummary {
                    error_message: Some(error),
                    ..
                },
            ],
            [reply],
        ) if reply.verdict == Some(Verdict::Autonomous)
            && is_confidential(channel, record)
            && may_show_results(channel, record) =>
        {
            without_directories(error.trim_end_matches('.'))
        }
        _ => code.replace('_', " ").to_lowercase(),
    };
    (
        "failed",
        format!("{request} did not finish: {cause}.{advice}"),
    )
}

fn is_reply(step: &StepSummary) -> bool {
    intent::is_reply(&step.uses, &step.action)
}

/// Returns whether the thread may learn why its request was denied.
fn is_confidential(channel: &Channel, record: &ExecutionRecord) -> bool {
    let settings = &channel.settings;
    let is_linked = record
        .message
        .as_ref()
        .is_some_and(|it| settings.users.contains_key(&it.sender));
    let is_public = record
        .channel_key
        .as_ref()
        .is_some_and(|it| it != channel.name.as_str());
    (is_linked || settings.is_webhook()) && !is_public
}
