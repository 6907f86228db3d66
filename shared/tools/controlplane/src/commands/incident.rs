//! `incident list|resolve`: failures that need an operator's attention.

use client::failure::Failure;
use contracts::{
    ids::{ExecutionId, IncidentId},
    operations::{
        incident::{
            IncidentStatus, IncidentSummary, ListInput, ListOutput, ResolveInput, ResolveOutput,
        },
        several::Several,
    },
    position::Positions,
    registry::OperationName,
};
use terminal::{
    screen::{Screen, count},
    session::GlobalArgs,
};

/// The page size for `--all`: the server's maximum.
const PAGE_SIZE: u32 = 500;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// List incidents, newest first
    List {
        /// Include resolved incidents
        #[arg(long)]
        resolved: bool,
        /// Filter by execution
        #[arg(long, value_name = "EXECUTION")]
        execution: Option<ExecutionId>,
        /// Filter by code, such as `POISON_MESSAGE`; may be repeated
        #[arg(long, value_name = "CODE", value_delimiter = ',')]
        code: Vec<String>,
        /// Maximum number of incidents to list
        #[arg(long, default_value_t = 20, conflicts_with = "all")]
        limit: u32,
        /// List all matching incidents; with `--json`, prints one API response per line
        #[arg(long)]
        all: bool,
        /// Return data at least as recent as this log position, taken from an earlier response
        #[arg(long, value_name = "POSITION")]
        at_least: Option<Positions>,
    },
    /// Resolve an incident after fixing its cause, so that the services retry
    Resolve {
        /// Incident ID, as shown by `incident list`
        incident: IncidentId,
        /// Description of the fix, for the audit trail
        #[arg(long)]
        reason: Option<String>,
    },
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let api = &session.api;
    let screen = session.screen;
    match command {
        Command::List {
            resolved,
            execution,
            code,
            limit,
            all,
            at_least,
        } => {
            let mut input = ListInput {
                status: (!resolved).then_some(IncidentStatus::Open),
                execution_id: execution,
                code: Several::of(code),
                limit: Some(if all { PAGE_SIZE } else { limit }),
                cursor: None,
                at_least,
            };
            let mut shown = 0;
            loop {
                let output: ListOutput = api.call(OperationName::IncidentList, &input).await?;
                shown += output.items.len();
                let next = if all {
                    output.next_cursor.clone()
                } else {
                    None
                };
                screen.print_result(&output, || render_incidents(screen, &output.items));
                let Some(next) = next else {
                    let summary = format!("{shown} of {}, {} open", output.total, output.open);
                    screen.line(&screen.faint(&summary));
                    return Ok(());
                };
                input.cursor = Some(next);
                input.at_least = output.position;
            }
        }
        Command::Resolve { incident, reason } => {
            let input = ResolveInput {
                incident_id: incident,
                reason,
                resolved_by: None,
            };
            let output: ResolveOutput = api.call(OperationName::IncidentResolve, &input).await?;
            screen.print_result(&output, || {
                format!(
                    "resolved  {}  at {}",
                    output.incident_id, output.resolved_at
                )
            });
            Ok(())
        }
    }
}

fn render_incidents(screen: Screen, items: &[IncidentSummary]) -> String {
    if items.is_empty() {
        return screen.success(&format!("{} found", count(0, "incident")));
    }
    let items = items.iter().map(|item| render_incident(screen, item));
    items.collect::<Vec<_>>().join("\n\n")
}

fn render_incident(screen: Screen, item: &IncidentSummary) -> String {
    let is_open = item.status == IncidentStatus::Open;
    let code = if is_open {
        screen.alert(&item.code)
    } else {
        screen.faint(&item.code)
    };
    let mut lines = vec![format!(
        "{code}  {}",
        screen.bold(&item.incident_id.to_string())
    )];
    let mut add_line = |topic: &str, text: &str| lines.push(screen.labeled(topic, text));
    add_line("about", &item.about);
    add_line("cause", &item.cause);
    add_line(
        "raised",
        &format!("by {} at {}", item.service, item.raised_at),
    );
    if let Some(by) = &item.resolved_by
        && let Some(at) = item.resolved_at
    {
        let reason = item.reason.as_deref();
        let reason = reason.map_or_else(String::new, |reason| format!(": {reason}"));
        add_line("resolved", &format!("by {by} at {at}{reason}"));
    } else {
        add_line("fix", &item.advice);
    }
    lines.join("\n")
}
