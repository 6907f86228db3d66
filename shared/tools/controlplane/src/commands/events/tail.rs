//! `events tail`: follows a workspace's events in real time.

use client::{
    failure::Failure,
    feed::{CloudEvent, Feed},
};
use contracts::{ids::ExecutionId, plan::Status, position::Positions, registry::FeedName};
use terminal::{
    screen::{Screen, is_closed, sanitize_text},
    session::GlobalArgs,
};

use crate::{arguments::parse_status, output::watch};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Filter by event type, such as `execution.completed`, or by prefix, such as `execution.step.*`; may be
    /// repeated
    #[arg(long = "type", value_name = "EVENT", value_delimiter = ',', value_parser = parse_event_type)]
    types: Vec<String>,
    /// Filter by execution
    #[arg(long, value_name = "EXECUTION")]
    execution: Option<ExecutionId>,
    /// Filter by the execution's status after the event; may be repeated
    #[arg(long, value_name = "STATUS", value_delimiter = ',', value_parser = parse_status)]
    status: Vec<Status>,
    /// Start after this log position, taken from an earlier response, instead of now; `v1` starts at the beginning
    #[arg(long, value_name = "POSITION")]
    after: Option<Positions>,
    /// Show only events that change the pending approvals
    #[arg(long, conflicts_with_all = ["types", "execution", "status"])]
    approvals: bool,
}

/// Prints events until Ctrl-C. A disconnected feed reconnects and resumes from its last position.
pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let default_role = if args.approvals { "approver" } else { "admin" };
    let session = global.session(default_role)?;
    let screen = session.screen;
    let mut feed = Feed::endless(&session.api, args.path(), !screen.is_json());
    while let Some(event) = feed.next().await? {
        screen.print_result(&event, || render_line(screen, &event));
        if is_closed() {
            break;
        }
    }
    Ok(())
}

impl Args {
    /// Returns the feed's path and query string. No value needs URL encoding: see [`parse_event_type`].
    fn path(&self) -> String {
        let mut query: Vec<String> = Vec::new();
        if !self.types.is_empty() {
            query.push(format!("type={}", self.types.join(",")));
        }
        if let Some(execution) = &self.execution {
            query.push(format!("executionId={execution}"));
        }
        if !self.status.is_empty() {
            let words: Vec<_> = self.status.iter().map(|status| status.as_str()).collect();
            query.push(format!("status={}", words.join(",")));
        }
        if let Some(after) = &self.after {
            query.push(format!("after={after}"));
        }
        let feed = if self.approvals {
            FeedName::Approvals
        } else {
            FeedName::Workspace
        };
        format!("{}?{}", feed.entry().path, query.join("&"))
    }
}

/// Formats an event on one line: its time, correlation ID, name and details.
fn render_line(screen: Screen, event: &CloudEvent) -> String {
    let correlation_id = event.others.get("correlationid");
    let correlation_id = correlation_id
        .and_then(serde_json::Value::as_str)
        .unwrap_or_default();
    format!(
        "{}  {}  {}",
        screen.faint(&event.time.to_string()),
        sanitize_text(correlation_id),
        watch::render_event(screen, event)
    )
}

/// Validates the characters of an event name or prefix. Only the server knows which names exist.
pub fn parse_event_type(text: &str) -> Result<String, String> {
    let known = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '*');
    if !text.is_empty() && text.chars().all(known) {
        Ok(text.to_owned())
    } else {
        Err("use an event name such as plan.compiled, or a prefix followed by `*`".to_owned())
    }
}
