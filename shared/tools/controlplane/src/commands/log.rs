//! `log`: each call with its outcome and who decided.

use client::{api::Api, calls, failure::Failure};
use contracts::{
    ids::{ExecutionId, PrincipalId},
    operations::{
        execution::{GetOutput, ListOutput},
        summary::{CallSummary, Outcome},
    },
    registry::OperationName,
    time::Timestamp,
};
use serde::Serialize;
use serde_json::{Map, Value, json};
use terminal::{
    screen::{Screen, is_closed, sanitize_text, truncate_text},
    session::GlobalArgs,
};

use crate::{arguments::parse_timestamp, output::call};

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
    requested_at: Timestamp,
    /// The calls of a plan share their request, so each is shown with the time of its outcome instead.
    #[serde(skip)]
    shown_at: Timestamp,
    execution_id: ExecutionId,
    caller: Option<PrincipalId>,
    /// The host that the caller works for, such as a developer.
    #[serde(skip_serializing_if = "Option::is_none")]
    via: Option<PrincipalId>,
    /// The text of a message that has no plan.
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
    /// The link to the message that a channel received.
    #[serde(skip_serializing_if = "Option::is_none")]
    message_url: Option<String>,
    /// Absent if the caller may not read them.
    arguments: Option<Value>,
    #[serde(flatten)]
    summary: CallSummary,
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
            for call in calls
                .iter()
                .filter(|it| it.summary.trial.is_some() || !args.trial)
            {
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
    let fetch = async |with_payloads: bool| {
        let input = json!({ "executionId": id, "includePayloads": with_payloads, "includeSummaries": true, "revealSecrets": false });
        api.call::<GetOutput>(OperationName::ExecutionGet, &input)
            .await
    };
    let found = match calls::if_permitted(fetch(true).await)? {
        Some(found) => found,
        None => fetch(false).await?,
    };
    let record = &found.execution;
    let Some(summary) = found.summary else {
        eprintln!(
            "warning: the events of execution {id} are corrupt: see `controlplane incident list`"
        );
        return Ok(Vec::new());
    };
    let calls = found.calls.filter(|it| !it.is_empty());
    let is_plan = calls.as_ref().is_some_and(|it| it.len() > 1);
    let describe = |summary: CallSummary| {
        let mut values = found.values.iter().flatten();
        let values = values.find(|it| Some(&it.step_id) == summary.step_id.as_ref());
        Call {
            requested_at: record.created_at,
            shown_at: if is_plan {
                summary.at
            } else {
                record.created_at
            },
            execution_id: id,
            caller: record.actor.as_ref().map(|it| it.id.clone()),
            via: record.actor.as_ref().and_then(|it| it.via.clone()),
            message: if record.message.is_some() && summary.tool.is_none() {
                record.text.clone()
            } else {
                None
            },
            message_url: record.message.as_ref().and_then(|it| it.url.clone()),
            arguments: values.and_then(|it| it.inputs.clone()),
            summary,
        }
    };
    let calls = calls.unwrap_or_else(|| vec![summary]);
    Ok(calls.into_iter().rev().map(describe).collect())
}

impl Call {
    fn render(&self, screen: Screen, chars_max: usize) -> String {
        let summary = &self.summary;
        let time = crate::local_time::format(self.shown_at);
        let caller = self.caller.as_ref().map(|it| format!("  {it}"));
        let via = self.via.as_ref().map(|it| format!(" via {it}"));
        let prefix = screen.faint(&format!(
            "{time}  {}{}{}",
            self.execution_id.short(),
            caller.unwrap_or_default(),
            via.unwrap_or_default()
        ));
        let title = screen.bold(&call::title(summary));
        let mut lines = vec![format!(
            "{prefix}  {title}  {}",
            call::outcome(screen, summary)
        )];
        let is_complete = chars_max == usize::MAX;
        if is_complete || summary.outcome != Outcome::Done || summary.trial.is_some() {
            lines.extend(call::reason(summary));
        }
        if is_complete || summary.outcome == Outcome::Unknown {
            lines.extend(summary.next.iter().map(|it| sanitize_text(&it.text)));
        }
        let mut details = Vec::from_iter(summary.tool.as_ref().map(|tool| match &self.arguments {
            Some(arguments) => format!("{tool} {arguments}"),
            None => tool.clone(),
        }));
        details.extend(summary.account.iter().map(|it| format!("with {it}")));
        details.extend(self.message.clone());
        details.extend(self.message_url.iter().map(|it| format!("from {it}")));
        if is_complete {
            details.extend(summary.details.iter().flatten().cloned());
        }
        let shorten = |text: &String| truncate_text(&sanitize_text(text), chars_max);
        lines.extend(details.iter().map(|it| screen.faint(&shorten(it))));
        lines.join("\n    ")
    }
}
