//! `schedule create|list|disable`: submits intents at set times.

use client::failure::Failure;
use contracts::{
    ids::ScheduleId,
    operations::schedule::{
        CreateOutput, DisableInput, DisableOutput, ListInput, ListOutput, ScheduleSummary,
    },
    plan::Status,
    registry::OperationName,
    time::Timestamp,
};
use domain::schedule::timing::{self, Timing, UTC};
use host::clock::{Ambient as _, System};
use serde_json::{Map, Value, json};
use terminal::{
    screen::{Screen, count, sanitize_text, shell_quote},
    session::GlobalArgs,
};

use crate::arguments::{PlanArgs, parse_duration_ms, parse_intent_text};

/// The page size: the server's maximum.
const PAGE_SIZE: u32 = 500;

/// The number of run times that a dry run shows: one week for a daily schedule.
const PREVIEW_COUNT: usize = 7;

const EXAMPLES: &str = "Examples:
  controlplane schedule create nightly-report 'Send the daily report' \\
      --cron '30 2 * * MON-FRI' --time-zone Europe/Berlin --dry-run
  controlplane schedule create tidy-up 'Tidy up' --cron '*/15 * * * *' --playbook tidy-up --param days:=30

  minute (0-59)  hour (0-23)  day of the month (1-31)  month (1-12, JAN-DEC)  day of the week (SUN-SAT)
  `*` means every value, `*/15` every 15th, `1-5` a range, `8,20` a list, `L` the last day";

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Create a schedule that submits an intent on your behalf, with the grants that you have at the time of each
    /// run
    #[command(after_help = EXAMPLES)]
    Create(Box<Create>),
    /// List schedules with their next and last runs
    List {
        /// Show only this schedule, even if it is disabled
        schedule: Option<ScheduleId>,
        /// Include disabled schedules
        #[arg(long)]
        disabled: bool,
    },
    /// Disable a schedule; running executions continue
    Disable {
        /// Schedule ID, as shown by `schedule list`
        schedule: ScheduleId,
        /// Reason to record in the audit trail
        #[arg(long)]
        reason: Option<String>,
    },
}

#[derive(Debug, clap::Args)]
pub struct Create {
    /// Schedule name, such as `nightly-report`
    schedule: ScheduleId,
    /// Text of the intent to submit on each run
    #[arg(value_parser = parse_intent_text)]
    text: String,
    /// Five-field cron expression, such as `30 2 * * *` for every day at 02:30, or an alias such as `@hourly` or
    /// `@daily`
    #[arg(long)]
    cron: String,
    /// Time zone of the cron expression, such as `Europe/Berlin`
    #[arg(long, value_name = "PLACE", default_value = UTC)]
    time_zone: String,
    #[command(flatten)]
    planned: PlanArgs,
    /// Start each execution automatically, or wait for `execution start`
    #[arg(long, value_name = "WHEN", value_parser = ["auto", "manual"])]
    start: Option<String>,
    /// Execution mode: follow the policy verdicts, require approval for every step, or evaluate without running
    #[arg(long, value_name = "MODE", value_parser = ["autonomous", "assist", "observe"])]
    mode: Option<String>,
    /// Maximum duration of a run, such as 90m or 4h
    #[arg(long, value_name = "TIME", value_parser = parse_duration_ms)]
    deadline: Option<u64>,
    /// What to do if the previous run has not finished: skip the new run, or allow both
    #[arg(long, value_name = "WHAT", value_parser = ["skip", "allow"])]
    overlap: Option<String>,
    /// Maximum delay for starting a run that was missed during an outage, such as 10m or 7d [default: 1d]
    #[arg(long, value_name = "TIME", value_parser = parse_duration_ms)]
    catch_up: Option<u64>,
    /// Replace an existing schedule with the same name
    #[arg(long)]
    replace: bool,
    /// Show the next run times without creating the schedule
    #[arg(long)]
    dry_run: bool,
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    match command {
        Command::Create(create) if create.dry_run => create.preview(global.screen()),
        Command::Create(create) => create.run(global).await,
        Command::List { schedule, disabled } => list(schedule, disabled, global).await,
        Command::Disable { schedule, reason } => {
            let session = global.session("submitter")?;
            let screen = session.screen;
            let input = DisableInput {
                schedule_id: schedule,
                reason,
            };
            let request = session.api.call(OperationName::ScheduleDisable, &input);
            let output: DisableOutput = request.await?;
            screen.print_result(&output, || {
                let disabled = screen.waiting("disabled");
                let schedule = &output.schedule_id;
                format!(
                    "{disabled}  {schedule}  no new runs start, and running executions continue"
                )
            });
            Ok(())
        }
    }
}

impl Create {
    /// Prints the next run times without contacting the server.
    fn preview(&self, screen: Screen) -> Result<(), Failure> {
        let usage = |error: String| Failure::Usage(error);
        let zone = timing::zone(&self.time_zone).map_err(|error| usage(error.to_string()))?;
        let timing =
            Timing::for_new_schedule(&self.cron, zone).map_err(|error| usage(error.to_string()))?;
        let next: Vec<Timestamp> = timing.times(System.now()).take(PREVIEW_COUNT).collect();
        screen.print_result(&json!({ "next": next }), || {
            let description = describe_schedule(screen, "would run", &timing, &next);
            format!(
                "{description}\n{}",
                screen.faint(
                    "dry run: omit `--dry-run` to create the schedule; only the timing was checked"
                )
            )
        });
        Ok(())
    }

    async fn run(&self, global: &GlobalArgs) -> Result<(), Failure> {
        let session = global.session("submitter")?;
        let screen = session.screen;
        let api = &session.api;
        let body = self.body()?;
        let output: CreateOutput = api.call(OperationName::ScheduleCreate, &body).await?;
        screen.print_result(&output, || {
            let schedule = &output.schedule;
            let state = if output.created {
                "created"
            } else {
                "unchanged"
            };
            let named = screen.labeled(state, schedule.schedule_id.as_str());
            match timing_of(schedule) {
                Some(timing) => {
                    format!(
                        "{named}\n{}",
                        describe_schedule(screen, "runs", &timing, &schedule.next)
                    )
                }
                None => named,
            }
        });
        if self.planned.is_unspecified() {
            screen.line(&screen.waiting(
                "warning: no `--draft` or `--playbook`: unless the text matches a playbook, each run waits for an \
                 external planner",
            ));
        }
        let id = shell_quote(self.schedule.as_str());
        screen.line(&screen.faint(&format!(
            "list its runs with: {} execution list --schedule {id}",
            global.command_prefix()
        )));
        Ok(())
    }

    fn body(&self) -> Result<Map<String, Value>, Failure> {
        let mut body = Map::new();
        let fields = [
            ("scheduleId", Some(json!(self.schedule))),
            ("cron", Some(json!(self.cron))),
            ("timeZone", Some(json!(self.time_zone))),
            ("text", Some(json!(self.text))),
            ("start", self.start.as_ref().map(|start| json!(start))),
            ("mode", self.mode.as_ref().map(|mode| json!(mode))),
            ("deadlineAfterMs", self.deadline.map(|ms| json!(ms))),
            (
                "overlap",
                self.overlap.as_ref().map(|overlap| json!(overlap)),
            ),
            ("catchUpMs", self.catch_up.map(|ms| json!(ms))),
            ("replace", self.replace.then(|| json!(true))),
        ];
        let fields = fields.into_iter();
        body.extend(fields.filter_map(|(field, value)| Some((field.to_owned(), value?))));
        self.planned.add_to_body(&mut body)?;
        Ok(body)
    }
}

async fn list(
    schedule: Option<ScheduleId>,
    disabled: bool,
    global: &GlobalArgs,
) -> Result<(), Failure> {
    let session = global.session("submitter")?;
    let screen = session.screen;
    let mut input = ListInput {
        schedule_id: schedule,
        include_disabled: disabled.then_some(true),
        include_payloads: None,
        limit: Some(PAGE_SIZE),
        cursor: None,
        at_least: None,
    };
    loop {
        let request = session.api.call(OperationName::ScheduleList, &input);
        let output: ListOutput = request.await?;
        screen.print_result(&output, || render_schedules(screen, &output.items));
        let Some(next) = output.next_cursor else {
            if output.total > 0 {
                screen.line(&screen.faint(&count(output.total, "schedule")));
            }
            return Ok(());
        };
        input.cursor = Some(next);
        input.at_least = output.position;
    }
}

fn timing_of(schedule: &ScheduleSummary) -> Option<Timing> {
    let zone = timing::zone(&schedule.time_zone).ok()?;
    Timing::new(&schedule.cron, zone).ok()
}

/// Describes the schedule in words and lists its next run times in its time zone.
fn describe_schedule(screen: Screen, label: &str, timing: &Timing, next: &[Timestamp]) -> String {
    let described = timing.describe().replacen("At every", "Every", 1);
    let described = described.trim_end_matches('.');
    let (first, rest) = described.split_at(described.chars().next().map_or(0, char::len_utf8));
    let mut lines = vec![screen.labeled(label, &format!("{}{rest}", first.to_lowercase()))];
    let mut topic = "next";
    for at in next {
        lines.push(screen.labeled(topic, &timing.format_local(*at)));
        topic = "";
    }
    lines.join("\n")
}

fn render_schedules(screen: Screen, items: &[ScheduleSummary]) -> String {
    if items.is_empty() {
        return screen.success("no schedules");
    }
    let row = |item: &ScheduleSummary| {
        let timing = timing_of(item);
        let local = |at: Timestamp| match &timing {
            Some(timing) => timing.format_local(at),
            None => at.to_string(),
        };
        let next = item.next.first().map(|at| local(*at));
        let last = item.last_run.as_ref();
        vec![
            item.schedule_id.to_string(),
            item.cron.clone(),
            if item.disabled_at.is_some() {
                "disabled".to_owned()
            } else if item.owner_revoked == Some(true) {
                "owner revoked".to_owned()
            } else {
                next.unwrap_or_default()
            },
            last.map(|run| local(run.at)).unwrap_or_default(),
            last.map_or("", |run| Status::as_str(run.status)).to_owned(),
            item.owner.to_string(),
            sanitize_text(&item.text),
        ]
    };
    let rows: Vec<_> = items.iter().map(row).collect();
    let headings = [
        "SCHEDULE", "CRON", "NEXT", "LAST", "STATUS", "OWNER", "TEXT",
    ];
    screen.table(&headings, &rows)
}
