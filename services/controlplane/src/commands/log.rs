//! `log`: each call with its arguments, its outcome and who decided.

use client::{api::Api, calls, failure::Failure};
use contracts::{
    ids::{ExecutionId, PrincipalId},
    operations::execution::{ExecutionRecord, GetOutput, ListOutput, StepStatus, StepSummary},
    plan::{Mode, Status, Verdict},
    registry::OperationName,
    time::Timestamp,
};
use serde::Serialize;
use serde_json::{Map, Value, json};
use terminal::{
    screen::{Screen, is_closed, sanitize_text, truncate_text},
    session::GlobalArgs,
};

use crate::arguments::parse_timestamp;

const DEFAULT_LIMIT: usize = 20;
const PAGE_SIZE: u32 = 100;
const ARGUMENTS_CHARS_MAX: usize = 400;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Show only this execution, with its complete arguments
    execution: Option<ExecutionId>,
    /// Show all calls since this time: `today`, `yesterday`, a date, or a duration such as 2h
    #[arg(long, value_name = "WHEN", value_parser = parse_timestamp)]
    since: Option<Timestamp>,
    /// Show only the calls that would have required approval without trial mode
    #[arg(long)]
    trial: bool,
    /// Maximum number of calls [default: 20, or all with `--since`]
    #[arg(long, short = 'n', value_name = "N")]
    limit: Option<usize>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Call {
    at: Timestamp,
    execution_id: ExecutionId,
    /// The action, or the intent's text if it has no plan.
    tool: String,
    caller: Option<PrincipalId>,
    /// Absent if the caller may not read them.
    arguments: Option<Value>,
    outcome: &'static str,
    approved_by: Vec<PrincipalId>,
    rejected_by: Vec<PrincipalId>,
    /// Who recorded the outcome, if the tool did not.
    resolved_by: Option<PrincipalId>,
    reason: Option<String>,
    trial: bool,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let screen = session.screen;
    if let Some(id) = args.execution {
        for call in fetch_calls(&session.api, id).await? {
            screen.print_result(&call, || call.render(screen, usize::MAX));
        }
        return Ok(());
    }
    let limit = args.limit.unwrap_or(if args.since.is_some() {
        usize::MAX
    } else {
        DEFAULT_LIMIT
    });
    let mut input = Map::from_iter([("limit".to_owned(), json!(PAGE_SIZE))]);
    input.extend(args.since.map(|it| ("createdFrom".to_owned(), json!(it))));
    let mut shown = 0;
    loop {
        let page: ListOutput = session
            .api
            .call(OperationName::ExecutionList, &input)
            .await?;
        for execution in &page.items {
            let calls = fetch_calls(&session.api, execution.execution_id).await?;
            for call in calls.iter().filter(|it| it.trial || !args.trial) {
                if shown == limit || is_closed() {
                    screen
                        .line(&screen.faint("older calls are omitted: use `--since` or `--limit`"));
                    return Ok(());
                }
                screen.print_result(call, || call.render(screen, ARGUMENTS_CHARS_MAX));
                shown += 1;
            }
        }
        let Some(cursor) = page.next_cursor else {
            break;
        };
        input.insert("cursor".to_owned(), json!(cursor));
    }
    if shown == 0 {
        screen.line(&screen.faint("no calls"));
    }
    Ok(())
}

/// Returns the calls of an execution, the last one first.
async fn fetch_calls(api: &Api, id: ExecutionId) -> Result<Vec<Call>, Failure> {
    let input = json!({ "executionId": id, "includePayloads": true });
    let found: GetOutput =
        match calls::if_permitted(api.call(OperationName::ExecutionGet, &input).await)? {
            Some(found) => found,
            None => calls::execution(api, id, None).await?,
        };
    let record = &found.execution;
    let steps = record.steps.iter().flatten();
    // A compensation is a call only once it is due.
    let mut steps: Vec<_> = steps
        .filter(|it| it.undoes.is_none() || it.attempts > 0 || it.approval.is_some())
        .collect();
    steps.sort_by_key(|it| std::cmp::Reverse(it.order));
    let call = |step: &&StepSummary| {
        let values = found
            .values
            .iter()
            .flatten()
            .find(|it| it.step_id == step.id);
        Call {
            arguments: values.and_then(|it| it.inputs.clone()),
            ..Call::of_step(record, step)
        }
    };
    Ok(if steps.is_empty() {
        vec![Call::of(record)]
    } else {
        steps.iter().map(call).collect()
    })
}

impl Call {
    fn of(record: &ExecutionRecord) -> Self {
        let finding = record
            .findings
            .iter()
            .flatten()
            .next()
            .map(|it| it.message.clone());
        let text = record.text.as_deref().unwrap_or_default();
        Self {
            at: record.created_at,
            execution_id: record.execution_id,
            tool: contracts::operations::intent::called_action(text)
                .unwrap_or(text)
                .to_owned(),
            caller: record.actor.as_ref().map(|it| it.id.clone()),
            arguments: None,
            outcome: if record.status.is_terminal() {
                "not run"
            } else {
                "waiting"
            },
            approved_by: Vec::new(),
            rejected_by: Vec::new(),
            resolved_by: None,
            reason: finding.or_else(|| {
                record
                    .failure
                    .as_ref()
                    .map(|it| it.message.clone().unwrap_or_else(|| it.code.clone()))
            }),
            trial: false,
        }
    }

    fn of_step(record: &ExecutionRecord, step: &StepSummary) -> Self {
        let voters = |approves: bool| {
            let votes = step
                .votes
                .iter()
                .flatten()
                .filter(move |it| it.approves == approves);
            votes
                .map(|it| it.on_behalf_of.as_ref().unwrap_or(&it.by).clone())
                .collect::<Vec<_>>()
        };
        let mut call = Self {
            approved_by: voters(true),
            rejected_by: voters(false),
            resolved_by: step.resolved.as_ref().map(|it| it.by.clone()),
            trial: step.trial == Some(true),
            ..Self::of(record)
        };
        if !project::is_confirmation(record, step) {
            call.tool = format!("{}/{}", step.uses.key, step.action);
        }
        let policy_reason = step.reasons.as_ref().map(|it| it.join("; "));
        let failure = step.error_message.clone().or_else(|| call.reason.take());
        let is_cancelled = record
            .failure
            .as_ref()
            .is_some_and(|it| it.code == "CANCELLED");
        let is_over = record.status.is_terminal();
        (call.outcome, call.reason) = match step.status {
            _ if step.may_have_been_done.is_some() => ("outcome unknown", failure),
            _ if !call.rejected_by.is_empty() => ("rejected", failure),
            _ if step.verdict == Some(Verdict::Blocked) => ("denied", policy_reason),
            _ if record.mode == Some(Mode::Observe) => ("observed", None),
            StepStatus::Completed if call.trial => ("done", policy_reason),
            StepStatus::Completed if is_cancelled => (
                "done",
                Some("it was sent before the cancellation".to_owned()),
            ),
            StepStatus::Completed => ("done", None),
            StepStatus::Compensated => ("done, then undone", None),
            StepStatus::Failed if step.attempts > 0 => ("failed", failure),
            StepStatus::Failed | StepStatus::Skipped => {
                ("not run", step.skipped_because.clone().or(failure))
            }
            _ if is_over || record.status == Status::Rejected => ("not run", failure),
            StepStatus::Pending
            | StepStatus::Proposed
            | StepStatus::Permitted
            | StepStatus::RetryWait
                if record.held.is_some() =>
            {
                ("on hold", None)
            }
            StepStatus::Blocked => ("waiting for approval", policy_reason),
            StepStatus::Started | StepStatus::Waiting => ("running", None),
            StepStatus::Pending
            | StepStatus::Proposed
            | StepStatus::Permitted
            | StepStatus::RetryWait => ("waiting", failure),
        };
        call
    }

    fn render(&self, screen: Screen, chars_max: usize) -> String {
        let names = |ids: &[PrincipalId]| {
            ids.iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>()
                .join(" and ")
        };
        let outcome = match self.outcome {
            "rejected" => screen.alert(&format!("rejected by {}", names(&self.rejected_by))),
            outcome if let Some(by) = &self.resolved_by => format!("{outcome}, resolved by {by}"),
            "done" if self.trial => {
                screen.waiting("done (trial mode: would have required approval)")
            }
            outcome if !self.approved_by.is_empty() => {
                format!("{outcome}, approved by {}", names(&self.approved_by))
            }
            "done" => screen.success("done automatically"),
            outcome @ ("denied" | "failed" | "outcome unknown") => screen.alert(outcome),
            outcome => outcome.to_owned(),
        };
        let time = self.at.to_string();
        let time = time.split('.').next().unwrap_or_default().replace('T', " ");
        let caller = self
            .caller
            .as_ref()
            .map(|it| format!("  {it}"))
            .unwrap_or_default();
        let prefix = screen.faint(&format!(
            "{time} UTC  {}{}",
            self.execution_id.short(),
            sanitize_text(&caller)
        ));
        let tool = screen.bold(&truncate_text(
            &sanitize_text(&self.tool),
            ARGUMENTS_CHARS_MAX,
        ));
        let mut lines = vec![format!("{prefix}  {tool}  {outcome}")];
        let details = self
            .arguments
            .iter()
            .map(Value::to_string)
            .chain(self.reason.clone());
        lines.extend(
            details.map(|it| format!("    {}", truncate_text(&sanitize_text(&it), chars_max))),
        );
        lines.join("\n")
    }
}
