//! `retention`: manages the retention period and legal holds of a workspace.

use client::{api::Api, failure::Failure};
use contracts::{
    erasure::Target,
    ids::{ExecutionId, LegalHoldName, TaskId},
    operations::{
        erasure::{ListInput, ListOutput},
        retention::{GetInput, HoldInput, ReleaseInput, RetentionOutput, SetInput},
    },
    registry::OperationName,
    retention::{HELD_PER_REQUEST_MAX, describe_period},
};
use erasure::search::Search;
use terminal::{screen::sanitize_text, session::GlobalArgs};

use crate::{
    arguments::{parse_duration_ms, parse_reason},
    output::describe_deletion,
    subject_search,
};

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Show the retention period and the legal holds
    Show,
    /// Set how long finished executions and tasks are kept
    Set {
        /// A duration such as 90d or 7y, or `forever`
        #[arg(value_parser = parse_period)]
        period: Period,
        /// Allow a period of less than a day
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        reason: Reason,
    },
    /// Place a legal hold that prevents erasure, or extend the one with this name
    Hold {
        /// Name of the hold, such as case-12
        name: LegalHoldName,
        /// Execution to keep; can be repeated
        #[arg(long, value_name = "ID")]
        execution: Vec<ExecutionId>,
        /// Task to keep, with all of its executions; can be repeated
        #[arg(long, value_name = "ID")]
        task: Vec<TaskId>,
        /// Keep all present and later data that contains this value; can be repeated
        #[arg(long, value_name = "VALUE", conflicts_with_all = ["execution", "task"])]
        containing: Vec<String>,
        /// Keep everything in the workspace
        #[arg(long, required_unless_present_any = ["execution", "task", "containing"], conflicts_with_all = ["execution", "task", "containing"])]
        all: bool,
        #[command(flatten)]
        reason: Reason,
    },
    /// Release a legal hold
    Release {
        /// Name of the hold
        name: LegalHoldName,
        #[command(flatten)]
        reason: Reason,
    },
}

#[derive(Debug, clap::Args)]
pub struct Reason {
    /// Reason for the permanent record
    #[arg(long = "reason", value_parser = parse_reason)]
    text: Option<String>,
}

#[derive(Debug, Clone, Copy)]
pub struct Period(Option<u64>);

fn parse_period(text: &str) -> Result<Period, String> {
    if let Some(Ok(years)) = text.strip_suffix('y').map(str::parse::<u16>) {
        // Count every possible leap day, so that data never expires early.
        return Ok(Period(Some((u64::from(years) * 1461).div_ceil(4) * DAY_MS)));
    }
    (text != "forever")
        .then(|| parse_duration_ms(text))
        .transpose()
        .map(Period)
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let api = &session.api;
    let output: RetentionOutput = match command {
        Command::Show => api.call(OperationName::RetentionGet, &GetInput {}).await?,
        Command::Set {
            period,
            reason,
            force,
        } => {
            if !force && period.0.is_some_and(|it| it < DAY_MS) {
                return Err(Failure::Usage("this period is less than a day (`m` means minutes): specify days, such as 90d, or pass `--force`".to_owned()));
            }
            api.call(
                OperationName::RetentionSet,
                &SetInput {
                    keep_ms: period.0,
                    reason: reason.text,
                },
            )
            .await?
        }
        Command::Hold {
            name,
            containing,
            reason,
            ..
        } if !containing.is_empty() => hold_matches(api, name, containing, reason).await?,
        Command::Hold {
            name,
            execution,
            task,
            reason,
            ..
        } => {
            let input = HoldInput {
                name,
                execution_ids: Some(execution).filter(|it| !it.is_empty()),
                task_ids: Some(task).filter(|it| !it.is_empty()),
                containing: None,
                reason: reason.text,
            };
            api.call(OperationName::RetentionHold, &input).await?
        }
        Command::Release { name, reason } => {
            for request in waiting_requests(api, &name).await.unwrap_or_default() {
                eprintln!(
                    "warning: the request `{request}` can now erase the held data within seconds: to keep it, run `erasure cancel {request}`"
                );
            }
            api.call(
                OperationName::RetentionRelease,
                &ReleaseInput {
                    name,
                    reason: reason.text,
                },
            )
            .await?
        }
    };
    let delay = delay(api, &output).await;
    session
        .screen
        .print_result(&output, || render(api, &output, delay.as_deref()));
    Ok(())
}

/// The values cover all matches. The present ones are also listed by ID, so that the hold shows what it began with.
async fn hold_matches(
    api: &Api,
    name: LegalHoldName,
    values: Vec<String>,
    reason: Reason,
) -> Result<RetentionOutput, Failure> {
    let permanent = format!("{name} {}", reason.text.as_deref().unwrap_or_default());
    if Search::parse(&values).is_ok_and(|it| it.in_text(&permanent).is_some()) {
        eprintln!("warning: the hold's name or reason contains a value, and can never be erased");
    }
    let hold = async |execution_ids, task_ids, containing| {
        let input = HoldInput {
            name: name.clone(),
            execution_ids,
            task_ids,
            containing,
            reason: reason.text.clone(),
        };
        api.call::<RetentionOutput>(OperationName::RetentionHold, &input)
            .await
    };
    let mut output = hold(None, None, Some(values.clone())).await?;
    let mut executions = Vec::new();
    let mut tasks = Vec::new();
    let mut has_matches = false;
    for found in subject_search::containing(api, values).await? {
        match found.id.parse() {
            _ if !found.is_target => continue,
            _ if found.is_partial == Some(true) && found.is_eligible.is_none() => {
                eprintln!(
                    "warning: skipped {}, where the value is only part of a longer word",
                    sanitize_text(&found.id)
                );
                continue;
            }
            Ok(Target::Execution(id)) => executions.push(id),
            Ok(Target::Task(id)) => tasks.push(id),
            Ok(Target::Message(_) | Target::Schedule(_)) | Err(_) => {}
        }
        has_matches = true;
    }
    for ids in executions.chunks(HELD_PER_REQUEST_MAX) {
        output = hold(Some(ids.to_vec()), None, None).await?;
    }
    for ids in tasks.chunks(HELD_PER_REQUEST_MAX) {
        output = hold(None, Some(ids.to_vec()), None).await?;
    }
    if !has_matches {
        eprintln!(
            "warning: these values have no matches yet, so the hold covers only later data: check their spelling"
        );
    }
    Ok(output)
}

async fn waiting_requests(api: &Api, hold: &LegalHoldName) -> Result<Vec<String>, Failure> {
    let list = async |name| {
        api.call::<ListOutput>(OperationName::ErasureList, &ListInput { name })
            .await
    };
    let mention = format!("legal hold `{hold}`");
    let mut waiting = Vec::new();
    for request in list(None)
        .await?
        .items
        .iter()
        .filter(|it| !it.pending.is_empty())
    {
        let candidates = list(Some(request.name.clone()))
            .await?
            .obstacles
            .unwrap_or_default();
        if candidates
            .iter()
            .filter_map(|it| it.obstacle.as_ref())
            .any(|it| it.contains(&mention))
        {
            waiting.push(request.name.to_string());
        }
    }
    Ok(waiting)
}

/// Ignores a failed query, because the command itself has succeeded.
async fn delay(api: &Api, output: &RetentionOutput) -> Option<String> {
    if output.keep_ms.is_none() && output.delete_by.is_none() {
        return None;
    }
    let listed: ListOutput = api
        .call(OperationName::ErasureList, &ListInput { name: None })
        .await
        .ok()?;
    listed.delay
}

fn render(api: &Api, output: &RetentionOutput, delay: Option<&str>) -> String {
    let mut lines = vec![format!(
        "retention period of `{}`: {}",
        api.workspace,
        describe_period(output.keep_ms)
    )];
    lines.extend(output.keep_ms.map(|_| {
        "expired data that is not held is erased daily at 03:00 UTC, unless `--erase-at` is set"
            .to_owned()
    }));
    lines.extend(output.legal_holds.iter().map(|it| {
        let reason = it
            .reason
            .as_deref()
            .map(|it| format!(": {}", sanitize_text(it)))
            .unwrap_or_default();
        format!(
            "legal hold `{}`: {}\n  first placed by {} at {}{reason}",
            it.hold.name,
            it.hold.describe_scope(),
            it.placed_by,
            it.placed_at
        )
    }));
    lines.extend(
        output
            .legal_holds
            .is_empty()
            .then(|| "no legal holds".to_owned()),
    );
    lines.extend(
        output
            .last_erased_at
            .map(|it| format!("last erasure: {it}")),
    );
    lines.extend(
        output
            .delete_by
            .map(|it| format!("the erased data is unreadable; {}", describe_deletion(it))),
    );
    lines.extend(delay.map(|it| format!("delayed: {}", sanitize_text(it))));
    lines.join("\n")
}
