//! `execution list`: lists the executions that match filters, with pagination.

use client::{api::Api, calls, failure::Failure};
use contracts::{
    ids::{PrincipalId, ScheduleId, SkillKey, TaskId},
    operations::{
        execution::{ListInput, ListOutput, WaitingFor},
        several::Several,
    },
    plan::{Mode, RiskTier, Status, Verdict},
    position::Positions,
    registry::OperationName,
    time::Timestamp,
};
use serde_json::json;
use terminal::session::GlobalArgs;

use crate::{
    arguments::{parse_enum, parse_status, parse_timestamp},
    output::execution_list::table,
};

/// The page size for `--all`: the server's maximum.
const PAGE_SIZE: u32 = 500;

/// Execution filters. An execution must match every filter, and any one of a filter's values.
#[derive(Debug, Default, Clone, PartialEq, clap::Args)]
pub struct Filter {
    /// Filter by status, such as `blocked`; may be repeated
    #[arg(long, value_name = "STATUS", value_delimiter = ',', value_parser = parse_status)]
    pub status: Vec<Status>,
    /// Filter by error code, such as `STEP_FAILED`; may be repeated
    #[arg(long, value_name = "CODE", value_delimiter = ',')]
    error: Vec<String>,
    /// Filter by verdict: autonomous, assist or blocked; may be repeated
    #[arg(long, value_name = "VERDICT", value_delimiter = ',', value_parser = parse_verdict)]
    verdict: Vec<Verdict>,
    /// Filter by risk tier: low, medium, high or blocked; may be repeated
    #[arg(long, value_name = "TIER", value_delimiter = ',', value_parser = parse_tier)]
    tier: Vec<RiskTier>,
    /// Filter by a skill that the plan uses
    #[arg(long, value_name = "KEY")]
    skill: Option<SkillKey>,
    /// Filter by requester
    #[arg(long, value_name = "PRINCIPAL")]
    actor: Option<PrincipalId>,
    /// Like `--actor`, but also match what the principal requested on behalf of others, and the tasks that act for them
    #[arg(long, value_name = "PRINCIPAL")]
    owner: Option<PrincipalId>,
    /// Filter by the channel specified in the intent
    #[arg(long, value_name = "CHANNEL")]
    channel: Option<String>,
    /// Filter by the schedule that submitted the execution
    #[arg(long, value_name = "SCHEDULE")]
    schedule: Option<ScheduleId>,
    /// Filter by task, as shown by `task list`
    #[arg(long, value_name = "TASK")]
    task: Option<TaskId>,
    /// Filter by what the execution is waiting for: draft, start, approval, resume, retry, completion, time, hold,
    /// capacity, backup, signal or caller; may be repeated
    #[arg(long, value_name = "WHAT", value_delimiter = ',', value_parser = parse_waiting_for)]
    waiting_for: Vec<WaitingFor>,
    /// Filter by mode: autonomous, assist or observe; may be repeated
    #[arg(long, value_name = "MODE", value_delimiter = ',', value_parser = parse_mode)]
    mode: Vec<Mode>,
    /// Filter by words in the intent's text, ignoring case
    #[arg(long, value_name = "WORDS")]
    text: Option<String>,
    /// Like `--text`, but also match execution IDs, and the inputs, amounts and event IDs that you may read
    #[arg(long, value_name = "WORDS")]
    search: Option<String>,
    /// Only executions that have a step with an unknown outcome
    #[arg(long)]
    outcome_unknown: bool,
    /// Only executions created at or after this time: a timestamp, or a relative time such as 90m, 24h or 7d
    #[arg(long, value_name = "WHEN", value_parser = parse_timestamp)]
    since: Option<Timestamp>,
    /// Only executions created before this time: a timestamp or a relative time
    #[arg(long, value_name = "WHEN", value_parser = parse_timestamp)]
    until: Option<Timestamp>,
}

#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    filter: Filter,
    /// Maximum number of executions to list
    #[arg(long, default_value_t = 20, conflicts_with = "all")]
    limit: u32,
    /// Number of executions to skip
    #[arg(long, conflicts_with = "all")]
    offset: Option<u32>,
    /// List all matching executions; with `--json`, prints one API response per line
    #[arg(long)]
    all: bool,
    /// Return data at least as recent as this log position, taken from an earlier response
    #[arg(long, value_name = "POSITION")]
    at_least: Option<Positions>,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let all = args.all;
    let screen = session.screen;
    let mut input = args.input();
    let mut shown = 0;
    loop {
        let output: ListOutput = if screen.is_json() {
            fetch_page(&session.api, &input).await?
        } else {
            calls::with_summaries(&session.api, OperationName::ExecutionList, &input).await?
        };
        shown += output.items.len();
        let next = if all {
            output.next_cursor.clone()
        } else {
            None
        };
        screen.print_result(&output, || table(screen, &output.items));
        let Some(next) = next else {
            let summary = format!("{shown} of {}", output.total);
            screen.line(&screen.faint(&summary));
            return Ok(());
        };
        input.cursor = Some(next);
        // Later pages must be at least as recent as this one.
        input.at_least = output.position;
    }
}

pub async fn fetch_page(api: &Api, input: &ListInput) -> Result<ListOutput, Failure> {
    api.call(OperationName::ExecutionList, input).await
}

impl Args {
    fn input(self) -> ListInput {
        ListInput {
            offset: self.offset,
            at_least: self.at_least,
            ..self
                .filter
                .input(if self.all { PAGE_SIZE } else { self.limit })
        }
    }
}

impl Filter {
    /// Builds the request for the first page.
    pub fn input(self, limit: u32) -> ListInput {
        ListInput {
            request_id: None,
            workspace_id: None,
            status: None,
            statuses: Several::of(self.status),
            limit: Some(limit),
            offset: None,
            cursor: None,
            verdict: Several::of(self.verdict),
            risk_tier: Several::of(self.tier),
            skill_key: self.skill,
            actor_id: self.actor,
            owner_id: self.owner,
            drafter_id: None,
            channel_key: self.channel,
            schedule_id: self.schedule,
            task_id: self.task,
            waiting_for: Several::of(self.waiting_for),
            mode: Several::of(self.mode),
            text: self.text,
            search: self.search,
            segment: None,
            may_have_been_done: self.outcome_unknown.then_some(true),
            created_from: self.since,
            created_to: self.until,
            updated_from: None,
            updated_to: None,
            execution_id: None,
            error_code: Several::of(self.error),
            sort: None,
            count_by_status: None,
            include_summaries: None,
            at_least: None,
        }
    }
}

fn parse_verdict(text: &str) -> Result<Verdict, String> {
    parse_enum(text, "use autonomous, assist or blocked")
}

fn parse_tier(text: &str) -> Result<RiskTier, String> {
    parse_enum(text, "use low, medium, high or blocked")
}

fn parse_waiting_for(text: &str) -> Result<WaitingFor, String> {
    let known = WaitingFor::ALL.map(WaitingFor::as_str).join(", ");
    parse_enum(text, &format!("use one of {known}"))
}

pub fn parse_mode(text: &str) -> Result<Mode, String> {
    serde_json::from_value(json!(text)).map_err(|_| "use autonomous, assist or observe".to_owned())
}
