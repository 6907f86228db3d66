//! The context that an approver needs before voting: amounts, changes, comments and similar steps.

use contracts::{
    operations::{
        approval::ApprovalSummary, intent::called_action, similar::SimilarRequests,
        summary::CallSummary,
    },
    task::{Evidence, ScopeKind},
    time::Timestamp,
    wording::{format_money, quote_value},
};
use terminal::screen::{Screen, sanitize_text, single_line_json, truncate_text};

/// Items per page: the server's maximum.
pub const PAGE_SIZE: u32 = 500;

const BRIEF_CHARS_MAX: usize = 200;

/// Identifies a pending call on one line.
pub fn render_brief(item: &ApprovalSummary) -> String {
    let subject = match &item.summary {
        Some(summary) => super::call::title(summary),
        None => item.text.clone().unwrap_or_default(),
    };
    // Without a target, only the inputs distinguish two calls of a tool.
    let has_target = item
        .summary
        .as_ref()
        .is_some_and(|it| it.target.is_some() || it.items.is_some());
    let subject = match &item.inputs {
        Some(inputs) if !has_target => format!("{subject}  {inputs}"),
        Some(_) | None => subject,
    };
    let requester = item.actor_id.as_ref().map(|it| match &item.actor_via {
        Some(via) => format!("{it} via {via}  "),
        None if item.actor_client.is_some() => format!("{it}'s agent  "),
        None => format!("{it}  "),
    });
    let flag = evidence(item)
        .next()
        .map(|it| format!("[{}]  ", it.kind.label()));
    let line = format!(
        "{}  {}{}{subject}",
        item.execution_id.short(),
        flag.unwrap_or_default(),
        requester.unwrap_or_default()
    );
    truncate_text(&sanitize_text(&line), BRIEF_CHARS_MAX)
}

fn evidence(item: &ApprovalSummary) -> impl Iterator<Item = &Evidence> {
    item.impact
        .iter()
        .flat_map(|it| it.evidence.iter().flatten())
}

/// Describes the later calls that each available scope covers.
pub fn describe_scopes(item: &ApprovalSummary) -> impl Iterator<Item = (ScopeKind, String)> {
    let scopes = item.standing.iter().flat_map(|it| &it.scopes);
    scopes.filter_map(|scope| {
        let tool = format!("{}/{}", item.uses.as_ref()?.key, item.action.as_ref()?);
        let kind = scope.kind.as_str();
        let values: Vec<_> = scope.values.iter().map(|it| quote_value(it)).collect();
        let target = if values.is_empty() {
            format!("the same {kind}")
        } else {
            format!("the {kind} {}", values.join(" and "))
        };
        Some((
            scope.kind,
            format!("later calls of `{tool}` for {target}, with any content"),
        ))
    })
}

/// Suggests each scope, unless there are signs of an attack.
pub fn render_scope_hints(screen: Screen, item: &ApprovalSummary) -> Vec<String> {
    if evidence(item).next().is_some() {
        return Vec::new();
    }
    let hints = describe_scopes(item)
        .map(|(kind, calls)| format!("`--scope {}` also approves {calls}", kind.as_str()));
    hints.map(|it| screen.labeled("hint", &it)).collect()
}

/// Returns the lines that say what is being approved: the call, and the requester's own description if it has one.
pub fn render_subject(
    screen: Screen,
    summary: Option<&CallSummary>,
    request: Option<&str>,
) -> Vec<String> {
    let title = summary.map(|it| screen.labeled("call", &it.title.text));
    let request = request.filter(|it| summary.is_none() || called_action(it).is_none());
    title
        .into_iter()
        .chain(request.map(|it| screen.labeled("request", it)))
        .collect()
}

/// Formats the context of an approval: the amount, input changes, earlier effects, comments, warnings, and
/// possible duplicates.
pub fn render_context(screen: Screen, item: &ApprovalSummary, now: Timestamp) -> Vec<String> {
    // Older servers do not send `amount_text`.
    let amount = item
        .amount_text
        .clone()
        .or_else(|| item.amount.as_ref().map(format_money));
    let mut lines: Vec<String> = amount
        .map(|amount| screen.labeled("amount", &amount))
        .into_iter()
        .collect();
    lines.extend(item.approval.batch.as_ref().map(|it| {
        screen.labeled(
            "batch",
            &format!(
                "{}; to drop one, reject `{}-<index>`",
                it.describe(),
                item.step_id
            ),
        )
    }));
    lines.extend(task_lines(screen, item));
    for change in item.changes.iter().flatten() {
        let reason = change
            .reason
            .as_ref()
            .map(|it| format!(": {it}"))
            .unwrap_or_default();
        let text = format!(
            "{} {} ago{reason}",
            change.headline(),
            format_age(change.at, now)
        );
        lines.push(screen.labeled("changed", &text));
        lines.extend(change.fields.iter().flatten().map(|field| {
            let shown =
                |value: &Option<_>| value.as_ref().map_or("(none)".to_owned(), single_line_json);
            screen.labeled(
                "",
                &format!(
                    "{}: {} -> {}",
                    field.path,
                    shown(&field.before),
                    shown(&field.after)
                ),
            )
        }));
        lines.extend(
            change
                .has_more_fields
                .map(|_| screen.labeled("", "and more fields")),
        );
    }
    for id in item.approval.excluded.iter().flatten() {
        lines.push(screen.labeled(
            "excluded",
            &format!("`{id}` influenced the inputs or requested the call, and cannot approve"),
        ));
    }
    let earlier = item.earlier_effects.iter().flatten();
    lines.extend(earlier.map(|it| screen.labeled("earlier", &it.headline())));
    let comments = item.comments.as_deref().unwrap_or_default();
    let older = (item.comment_count.unwrap_or(0) as usize).saturating_sub(comments.len());
    if older > 0 {
        lines.push(screen.labeled(
            "comments",
            &format!("{older} older: run `execution get` to list them"),
        ));
    }
    lines.extend(comments.iter().map(|it| {
        screen.labeled(
            "comment",
            &format!("`{}`, {} ago: {}", it.by, format_age(it.at, now), it.text),
        )
    }));
    if let Some(at) = item.caller_disconnected_at {
        let ago = format_age(at, now);
        let text = format!("disconnected {ago} ago and may never see the result");
        lines.push(screen.labeled("caller", &text));
    }
    lines.extend(warnings(item).map(|it| screen.waiting(&format!("warning: {it}"))));
    lines.extend(similar_lines(screen, item, now));
    lines.extend(
        evidence(item)
            .map(|it| screen.alert(&format!("WARNING: {}", sanitize_text(&it.describe())))),
    );
    lines
}

fn similar_lines(screen: Screen, item: &ApprovalSummary, now: Timestamp) -> Vec<String> {
    let similar = SimilarRequests::of(item);
    let when = |at| format!("{} ago", format_age(at, now));
    let warnings = [
        ("rejected", similar.rejection_warning(when)),
        ("duplicates", similar.duplicate_warning(when)),
    ];
    let mut lines = Vec::new();
    for (label, warning) in warnings {
        let Some(warning) = warning else { continue };
        lines.push(screen.labeled(label, &format!("{}:", warning.headline)));
        lines.extend(warning.lines.iter().map(|it| screen.labeled("", it)));
    }
    lines
}

/// Formats the step's personal account and its task, with the user's first and latest message.
fn task_lines(screen: Screen, item: &ApprovalSummary) -> Vec<String> {
    let id = item.task_id.map(|it| it.to_string());
    let task = item.task.as_ref();
    let lines = [
        (
            "uses",
            item.summary.as_ref().and_then(|it| it.account.as_ref()),
        ),
        ("task", id.as_ref()),
        ("end user", task.and_then(|it| it.end_user.as_ref())),
        ("prompt", task.and_then(|it| it.request.as_ref())),
        (
            "last prompt",
            task.and_then(|it| it.latest_request.as_ref()),
        ),
    ];
    lines
        .into_iter()
        .filter_map(|(topic, text)| Some(screen.labeled(topic, text.filter(|it| !it.is_empty())?)))
        .collect()
}

fn warnings(item: &ApprovalSummary) -> impl Iterator<Item = &'static str> {
    let revoked = if item.actor_via.is_some() {
        "the requester, or the principal that acted on their behalf, has been revoked"
    } else {
        "the requester has been revoked"
    };
    let ended = if item.runs_in_caller == Some(true) {
        "the task has ended, so its agent can no longer run the call"
    } else {
        "the task has ended; an approved step still runs, but its agent will not receive the result"
    };
    let warnings = [
        (item.task.as_ref().map(|it| it.status.has_ended()), ended),
        (item.requester_revoked, revoked),
        (
            item.held,
            "the step is on hold, and will not start until an operator lifts the hold",
        ),
        (
            item.quorum_unreachable,
            "too few users can approve this step: give a user its grant, or cancel it and submit it again under the current rules",
        ),
    ];
    let warnings = warnings.into_iter();
    warnings.filter_map(|(applies, text)| (applies == Some(true)).then_some(text))
}

/// Formats the time from `since` to `now` in the largest whole unit.
pub fn format_age(since: Timestamp, now: Timestamp) -> String {
    let seconds = now.since_ms(since) / 1000;
    let units = [("d", 86_400), ("h", 3600), ("min", 60)];
    let (unit, length) = units
        .into_iter()
        .find(|(_, length)| seconds >= *length)
        .unwrap_or(("s", 1));
    format!("{} {unit}", seconds / length)
}
