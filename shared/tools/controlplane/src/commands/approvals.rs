//! `approvals`: lists pending approvals with the details that an approver needs to decide.

use client::failure::Failure;
use contracts::{
    ids::ExecutionId,
    operations::approval::{ApprovalSummary, ListInput, ListOutput},
    position::Positions,
    registry::OperationName,
    time::Timestamp,
};
use host::clock::{Ambient as _, System};
use terminal::{
    screen::{Screen, sanitize_text, single_line_json},
    session::{GlobalArgs, Session},
};

use crate::output::approval::{PAGE_SIZE, render_context, render_subject};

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
pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session("approver")?;
    let mut input = ListInput {
        omit_payloads: None,
        all: Some(args.all),
        execution_id: args.execution,
        limit: Some(PAGE_SIZE),
        cursor: None,
        at_least: args.at_least,
    };
    loop {
        let request = session.api.call(OperationName::ApprovalList, &input);
        let output: ListOutput = request.await?;
        session
            .screen
            .print_result(&output, || render_approvals(&session, &output, args.all));
        let Some(next) = output.next_cursor else {
            return Ok(());
        };
        input.cursor = Some(next);
        input.at_least = output.position;
    }
}

fn render_approvals(session: &Session, output: &ListOutput, all: bool) -> String {
    let screen = session.screen;
    if output.items.is_empty() {
        return screen.faint(if all {
            "no pending approvals"
        } else {
            "no pending approvals for you: `--all` includes those of other approvers"
        });
    }
    let now = System.now();
    let items = output
        .items
        .iter()
        .map(|item| render_approval(screen, item, now));
    let vote = format!(
        "{} execution approve <execution> <step>",
        session.command_prefix
    );
    let parts: Vec<String> = items.chain([screen.faint(&vote)]).collect();
    parts.join("\n\n")
}

/// Formats a pending approval with all of its details.
pub fn render_approval(screen: Screen, item: &ApprovalSummary, now: Timestamp) -> String {
    let id = screen.bold(&item.execution_id.to_string());
    let mut lines = vec![format!("{id} {}", sanitize_text(item.step_id.as_str()))];
    lines.extend(render_subject(
        screen,
        item.summary.as_ref(),
        item.text.as_deref(),
    ));
    let mut add_line = |topic: &str, text: String| lines.push(screen.labeled(topic, &text));
    if let Some(actor) = &item.actor_id {
        let via = item.actor_via.as_ref().map(|it| format!(" (via {it})"));
        let client = item.actor_client.as_ref();
        let via = via.or(client.map(|it| format!(" (via the agent {it})")));
        add_line("requester", format!("{actor}{}", via.unwrap_or_default()));
    }
    if let Some(uses) = &item.uses
        && let Some(action) = &item.action
    {
        let risk = item.risk_tier.as_str();
        add_line(
            "action",
            format!("{}@{}/{action}, risk {risk}", uses.key, uses.version),
        );
    }
    if let Some(inputs) = &item.inputs {
        let truncation_note = if item.inputs_are_cut == Some(true) {
            " (truncated: `execution approve` shows the full inputs)"
        } else {
            ""
        };
        add_line(
            "inputs",
            format!("{}{truncation_note}", single_line_json(inputs)),
        );
    }
    add_line("reason", item.approval.reason.clone());
    let votes = item.approval.votes.len();
    let quorum = item.approval.quorum;
    let eligibility_note = if item.may_vote {
        ""
    } else {
        " (you cannot approve)"
    };
    let until = item.approval.expires_at;
    add_line(
        "votes",
        format!("{votes} of {quorum}{eligibility_note}, expires at {until}"),
    );
    lines.extend(render_context(screen, item, now));
    lines.join("\n")
}
