//! `task list`

use client::failure::Failure;
use contracts::{
    ids::PrincipalId,
    operations::task::{ListInput, ListOutput, TaskOverview, TaskStatus},
    position::Positions,
    registry::OperationName,
};
use terminal::session::Session;

use crate::{arguments::parse_enum, output::approval::PAGE_SIZE};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Filter by status: open, closed or expired
    #[arg(long, value_parser = parse_status)]
    status: Option<TaskStatus>,
    /// Filter by agent
    #[arg(long, value_name = "ID")]
    agent: Option<PrincipalId>,
    /// Filter by the person that the agent acts for
    #[arg(long, value_name = "NAME")]
    end_user: Option<String>,
    /// Maximum number of tasks to list
    #[arg(long, default_value_t = 20, conflicts_with = "all")]
    limit: u32,
    /// List all matching tasks; with `--json`, prints one API response per line
    #[arg(long)]
    all: bool,
    /// Return data at least as recent as this log position, taken from an earlier response
    #[arg(long, value_name = "POSITION")]
    at_least: Option<Positions>,
}

pub(super) async fn run(args: Args, session: &Session) -> Result<(), Failure> {
    let mut input = ListInput {
        status: args.status,
        agent_id: args.agent,
        end_user: args.end_user,
        limit: Some(if args.all { PAGE_SIZE } else { args.limit }),
        cursor: None,
        at_least: args.at_least,
    };
    let screen = session.screen;
    let mut shown = 0;
    loop {
        let output: ListOutput = session.api.call(OperationName::TaskList, &input).await?;
        shown += output.items.len();
        screen.print_result(&output, || {
            let headings = ["TASK", "STATUS", "OPENED", "AGENT", "END USER", "REQUEST"];
            screen.table(&headings, &output.items.iter().map(row).collect::<Vec<_>>())
        });
        if !args.all || output.next_cursor.is_none() {
            screen.line(&screen.faint(&format!("{shown} of {}", output.total)));
            return Ok(());
        }
        input.cursor = output.next_cursor;
        input.at_least = output.position;
    }
}

fn row(task: &TaskOverview) -> Vec<String> {
    vec![
        task.task_id.to_string(),
        task.status.as_str().to_owned(),
        task.opened_at.to_string(),
        task.agent_id.to_string(),
        task.end_user.clone().unwrap_or_default(),
        task.request.clone().unwrap_or_default(),
    ]
}

fn parse_status(text: &str) -> Result<TaskStatus, String> {
    if text == TaskStatus::Implicit.as_str() {
        return Err("implicit tasks are not listed: use `task show --of <principal>`".to_owned());
    }
    parse_enum(text, "use open, closed or expired")
}
