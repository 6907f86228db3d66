//! `approvals`: the steps that wait for votes, with everything a voter weighs.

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
    /// Only those of this execution
    #[arg(long, value_name = "EXECUTION")]
    execution: Option<ExecutionId>,
    /// Also what waits for the votes of others
    #[arg(long)]
    all: bool,
    /// Show nothing older than this position, as an earlier answer names it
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
        return screen.faint("nothing waits for a vote");
    }
    let now = System.now();
    let items = output.items.iter().map(|item| shown(screen, item, now));
    let vote = format!("{} execution approve <execution> <step>", session.typed);
    let all: Vec<String> = items.chain([screen.faint(&vote)]).collect();
    all.join("\n\n")
}

/// A waiting step, with everything a voter weighs.
fn shown(screen: Screen, item: &ApprovalSummary, now: Timestamp) -> String {
    let id = screen.bold(&item.execution_id.to_string());
    let mut lines = vec![format!("{id} {}", plain(item.step_id.as_str()))];
    let mut say = |topic: &str, text: String| lines.push(screen.told(topic, &text));
    if let Some(text) = &item.text {
        say("asked", text.clone());
    }
    if let Some(actor) = &item.actor_id {
        say("by", actor.to_string());
    }
    if let (Some(uses), Some(action)) = (&item.uses, &item.action) {
        let risk = item.risk_tier.as_str();
        say(
            "does",
            format!("{}@{}/{action}, risk {risk}", uses.key, uses.version),
        );
    }
    if let Some(inputs) = &item.inputs {
        let cut = if item.inputs_are_cut == Some(true) {
            " (cut short: `execution approve` shows all)"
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
        ", none of them yours"
    };
    let until = item.approval.expires_at;
    say(
        "votes",
        format!("{votes} of {quorum}{whose}, until {until}"),
    );
    lines.extend(weighed(screen, item, now));
    lines.join("\n")
}

/// The money that a step moves, a disconnected caller, and earlier steps with the same action and inputs.
pub fn weighed(screen: Screen, item: &ApprovalSummary, now: Timestamp) -> Vec<String> {
    let amount = item.amount.as_ref().map(money);
    let mut lines: Vec<String> = amount
        .map(|amount| screen.told("amount", &amount))
        .into_iter()
        .collect();
    if let Some(at) = item.caller_disconnected_at {
        let ago = ago(at, now);
        let text = format!("disconnected {ago} ago and may never see the result");
        lines.push(screen.told("caller", &text));
    }
    let Some(alike) = &item.alike else {
        return lines;
    };
    lines.push(screen.told("alike", "same action, same inputs:"));
    lines.extend(alike.iter().map(|step| {
        let ago = ago(step.since, now);
        let stands = match step.status {
            AlikeStatus::Waiting => format!("waits too, for {ago}"),
            AlikeStatus::Started => format!("began {ago} ago"),
            AlikeStatus::Completed => format!("done {ago} ago"),
            AlikeStatus::MayHaveBeenDone => format!("may have been done, {ago} ago"),
        };
        screen.told(
            "",
            &format!("{} {}: {stands}", step.execution_id, step.step_id),
        )
    }));
    lines
}

/// The time from `since` to `now`, in the largest unit that fits into it.
fn ago(since: Timestamp, now: Timestamp) -> String {
    let seconds = now.since_ms(since) / 1000;
    let units = [("d", 86_400), ("h", 3600), ("min", 60)];
    let (unit, length) = units
        .into_iter()
        .find(|(_, length)| seconds >= *length)
        .unwrap_or(("s", 1));
    format!("{} {unit}", seconds / length)
}
