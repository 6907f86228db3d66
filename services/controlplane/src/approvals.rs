//! `approvals`: lists pending approvals with the details that an approver needs to decide.

use contracts::{
    ids::ExecutionId,
    operations::approval::{AlikeStatus, ApprovalSummary, ListInput, ListOutput},
    position::Positions,
    registry::OperationName,
    time::Timestamp,
    wording::money,
};
use host::clock::{Ambient as _, System};

use crate::{
    failure::Failure,
    screen::{Screen, plain, spaced},
    session::{Global, Session},
};

/// Items per page: the server's maximum.
pub const PAGE: u32 = 500;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// List only the approvals of this execution
    #[arg(long, value_name = "EXECUTION")]
    execution: Option<ExecutionId>,
    /// Include approvals that are waiting for other approvers
    #[arg(long)]
    all: bool,
    /// Return data at least as recent as this log position, taken from an earlier response
    #[arg(long, value_name = "POSITION")]
    at_least: Option<Positions>,
}

/// Prints all approvals, page by page. With `--json`, each page is one line.
pub async fn run(args: Args, global: &Global) -> Result<(), Failure> {
    let session = global.session("approver")?;
    let mut input = ListInput {
        all: Some(args.all),
        execution_id: args.execution,
        limit: Some(PAGE),
        cursor: None,
        at_least: args.at_least,
    };
    loop {
        let asked = session.api.ask(OperationName::ApprovalList, &input);
        let output: ListOutput = asked.await?;
        session.screen.answer(&output, || told(&session, &output));
        let Some(next) = output.next_cursor else {
            return Ok(());
        };
        input.cursor = Some(next);
        input.at_least = output.position;
    }
}

fn told(session: &Session, output: &ListOutput) -> String {
    let screen = session.screen;
    if output.items.is_empty() {
        return screen.faint("no pending approvals");
    }
    let now = System.now();
    let items = output.items.iter().map(|item| shown(screen, item, now));
    let vote = format!("{} execution approve <execution> <step>", session.typed);
    let all: Vec<String> = items.chain([screen.faint(&vote)]).collect();
    all.join("\n\n")
}

/// Formats a pending approval with all of its details.
fn shown(screen: Screen, item: &ApprovalSummary, now: Timestamp) -> String {
    let id = screen.bold(&item.execution_id.to_string());
    let mut lines = vec![format!("{id} {}", plain(item.step_id.as_str()))];
    let mut say = |topic: &str, text: String| lines.push(screen.told(topic, &text));
    if let Some(text) = &item.text {
        say("request", text.clone());
    }
    if let Some(actor) = &item.actor_id {
        say("requester", actor.to_string());
    }
    if let (Some(uses), Some(action)) = (&item.uses, &item.action) {
        let risk = item.risk_tier.as_str();
        say(
            "action",
            format!("{}@{}/{action}, risk {risk}", uses.key, uses.version),
        );
    }
    if let Some(inputs) = &item.inputs {
        let cut = if item.inputs_are_cut == Some(true) {
            " (truncated: `execution approve` shows the full inputs)"
        } else {
            ""
        };
        say("inputs", format!("{}{cut}", spaced(inputs)));
    }
    say("reason", item.approval.reason.clone());
    let (votes, quorum) = (item.approval.votes.len(), item.approval.quorum);
    let whose = if item.may_vote {
        ""
    } else {
        " (you cannot approve)"
    };
    let until = item.approval.expires_at;
    say(
        "votes",
        format!("{votes} of {quorum}{whose}, expires at {until}"),
    );
    lines.extend(weighed(screen, item, now));
    lines.join("\n")
}

/// Formats the context of an approval: the amount, input changes, earlier effects, comments, whether the caller has
/// disconnected, and possible duplicates.
pub fn weighed(screen: Screen, item: &ApprovalSummary, now: Timestamp) -> Vec<String> {
    // Older servers do not send `amount_text`.
    let amount = item
        .amount_text
        .clone()
        .or_else(|| item.amount.as_ref().map(money));
    let mut lines: Vec<String> = amount
        .map(|amount| screen.told("amount", &amount))
        .into_iter()
        .collect();
    for change in item.changes.iter().flatten() {
        let reason = change
            .reason
            .as_ref()
            .map(|it| format!(": {it}"))
            .unwrap_or_default();
        let text = format!("{} {} ago{reason}", change.headline(), ago(change.at, now));
        lines.push(screen.told("changed", &text));
        lines.extend(change.fields.iter().flatten().map(|field| {
            let shown = |value: &Option<_>| value.as_ref().map_or("(none)".to_owned(), spaced);
            screen.told(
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
                .map(|_| screen.told("", "and more fields")),
        );
    }
    for id in item.approval.excluded.iter().flatten() {
        lines.push(screen.told(
            "excluded",
            &format!("`{id}` influenced the inputs and cannot approve"),
        ));
    }
    let earlier = item.earlier_effects.iter().flatten();
    lines.extend(earlier.map(|it| screen.told("earlier", &it.headline())));
    let comments = item.comments.as_deref().unwrap_or_default();
    let older = (item.comment_count.unwrap_or(0) as usize).saturating_sub(comments.len());
    if older > 0 {
        lines.push(screen.told(
            "comments",
            &format!("{older} older: run `execution get` to list them"),
        ));
    }
    lines.extend(comments.iter().map(|it| {
        screen.told(
            "comment",
            &format!("`{}`, {} ago: {}", it.by, ago(it.at, now), it.text),
        )
    }));
    if let Some(at) = item.caller_disconnected_at {
        let ago = ago(at, now);
        let text = format!("disconnected {ago} ago and may never see the result");
        lines.push(screen.told("caller", &text));
    }
    let Some(alike) = &item.alike else {
        return lines;
    };
    lines.push(screen.told("duplicates", "same action, same inputs:"));
    lines.extend(alike.iter().map(|step| {
        let ago = ago(step.since, now);
        let stands = match step.status {
            AlikeStatus::Waiting => format!("requested {ago} ago, not started"),
            AlikeStatus::Started => format!("started {ago} ago"),
            AlikeStatus::Completed => format!("completed {ago} ago"),
            AlikeStatus::MayHaveBeenDone => format!("outcome unknown, {ago} ago"),
        };
        screen.told(
            "",
            &format!("{} {}: {stands}", step.execution_id, step.step_id),
        )
    }));
    lines
}

/// Formats the time from `since` to `now` in the largest whole unit.
fn ago(since: Timestamp, now: Timestamp) -> String {
    let seconds = now.since_ms(since) / 1000;
    let units = [("d", 86_400), ("h", 3600), ("min", 60)];
    let (unit, length) = units
        .into_iter()
        .find(|(_, length)| seconds >= *length)
        .unwrap_or(("s", 1));
    format!("{} {unit}", seconds / length)
}
