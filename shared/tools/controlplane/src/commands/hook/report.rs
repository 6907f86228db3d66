//! `hook report`: how often each developer was interrupted, and why.

use std::{cmp::Reverse, collections::BTreeMap};

use client::{api::Api, calls, failure::Failure};
use contracts::{
    ids::ExecutionId,
    operations::{
        execution::{GetOutput, ListOutput},
        overview::{self, HostInterruptions, InterruptionCause, Interruptions},
    },
    registry::OperationName,
    time::Timestamp,
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use hook::preset::SKILL;
use serde::Serialize;
use serde_json::{Value, json};
use terminal::{
    screen::{Screen, count},
    session::GlobalArgs,
};

use crate::arguments::parse_timestamp;

/// The number of causes and of programs that are shown without `--json`.
const LISTED_MAX: usize = 10;

/// The number of recent interruptions whose programs are counted. Each costs a request: commands are payloads, so the
/// statistics do not contain them.
const SAMPLE_MAX: usize = 100;
const PARALLEL_REQUESTS: usize = 4;

#[derive(Debug, clap::Args)]
pub struct ReportArgs {
    /// Count the calls since this time: `today`, a date, or a duration
    #[arg(long, value_name = "WHEN", default_value = "7d", value_parser = parse_timestamp)]
    since: Timestamp,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Report {
    from: Timestamp,
    /// The most interrupted first.
    developers: Vec<HostInterruptions>,
    causes: Vec<InterruptionCause>,
    /// Absent if the reader may not see payloads.
    #[serde(skip_serializing_if = "Option::is_none")]
    sample: Option<Sample>,
}

/// The programs in the latest interruptions.
#[derive(Serialize)]
struct Sample {
    interruptions: usize,
    programs: Vec<Program>,
}

#[derive(Serialize)]
struct Program {
    name: String,
    effect: String,
    count: u64,
}

pub async fn report(args: ReportArgs, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let input = json!({ "periods": 1, "skillKey": SKILL, "since": args.since });
    let api = &session.api;
    let overview: overview::GetOutput = api.call(OperationName::OverviewGet, &input).await?;
    let Some(found) = overview.interruptions else {
        return Err(anyhow::anyhow!("the server does not count interruptions: upgrade it").into());
    };
    let sample = calls::if_permitted(sample(api, &found).await)?;
    let mut developers = found.hosts;
    developers.sort_by_key(|it| Reverse(interruptions(it)));
    let report = Report {
        from: found.from,
        causes: total_causes(&developers),
        developers,
        sample,
    };
    let screen = session.screen;
    screen.print_result(&report, || report.render(screen));
    Ok(())
}

fn interruptions(host: &HostInterruptions) -> u64 {
    host.prompts + host.approvals + host.denials + host.trial
}

fn total_causes(hosts: &[HostInterruptions]) -> Vec<InterruptionCause> {
    let mut by_policy: BTreeMap<_, InterruptionCause> = BTreeMap::new();
    for cause in hosts.iter().flat_map(|it| &it.causes) {
        by_policy
            .entry(&cause.policy_id)
            .and_modify(|it| it.count += cause.count)
            .or_insert_with(|| cause.clone());
    }
    let mut causes: Vec<_> = by_policy.into_values().collect();
    causes.sort_by_key(|it| Reverse(it.count));
    causes
}

async fn sample(api: &Api, found: &Interruptions) -> Result<Sample, Failure> {
    let input = json!({ "segment": found.segment, "createdFrom": found.from, "limit": SAMPLE_MAX });
    let page: ListOutput = api.call(OperationName::ExecutionList, &input).await?;
    let ids: Vec<_> = page.items.iter().map(|it| it.execution_id).collect();
    let calls: Vec<Value> = stream::iter(ids)
        .map(|id| fetch_inputs(api, id))
        .buffer_unordered(PARALLEL_REQUESTS)
        .try_collect()
        .await?;
    let mut counts: BTreeMap<_, u64> = BTreeMap::new();
    for program in calls.iter().filter_map(deciding_program) {
        *counts.entry(program).or_default() += 1;
    }
    let programs = counts.into_iter().map(|((name, effect), count)| Program {
        name: name.to_owned(),
        effect: effect.to_owned(),
        count,
    });
    let mut programs: Vec<_> = programs.collect();
    programs.sort_by_key(|it| Reverse(it.count));
    Ok(Sample {
        interruptions: calls.len(),
        programs,
    })
}

async fn fetch_inputs(api: &Api, id: ExecutionId) -> Result<Value, Failure> {
    let input = json!({ "executionId": id, "includePayloads": true });
    let found: GetOutput = api.call(OperationName::ExecutionGet, &input).await?;
    let mut values = found.values.into_iter().flatten();
    Ok(values.find_map(|it| it.inputs).unwrap_or_default())
}

/// Returns the subcommand and the effect of the most harmful part of a command.
fn deciding_program(inputs: &Value) -> Option<(&str, &str)> {
    inputs.get("command")?;
    let effect = inputs.get("effect")?;
    let mut parts = inputs.get("parts")?.as_array()?.iter();
    let part = parts.find(|it| it.get("effect") == Some(effect))?;
    Some((part.get("text")?.as_str()?, effect.as_str()?))
}

impl Report {
    fn render(&self, screen: Screen) -> String {
        let time = self.from.to_string();
        let time = time.split('.').next().unwrap_or_default().replace('T', " ");
        let calls: u64 = self.developers.iter().map(|it| it.calls).sum();
        if calls == 0 {
            return format!("No coding agent has made a call since {time} UTC.");
        }
        let interrupted: u64 = self.developers.iter().map(interruptions).sum();
        let mut headline = format!(
            "{} in {} ({}) since {time} UTC.",
            count(interrupted, "interruption"),
            count(calls, "call"),
            rate(interrupted, calls)
        );
        let trial: u64 = self.developers.iter().map(|it| it.trial).sum();
        if trial > 0 {
            headline = format!("{headline} Trial mode prevented {trial} of them.");
        }
        let mut sections = vec![headline, self.render_developers(screen, trial > 0)];
        if !self.causes.is_empty() {
            sections.push(self.render_causes(screen));
        }
        let sample = self.sample.as_ref().filter(|it| !it.programs.is_empty());
        sections.extend(sample.map(|it| it.render(screen)));
        sections.join("\n\n")
    }

    fn render_developers(&self, screen: Screen, has_trial: bool) -> String {
        let mut headings = vec!["DEVELOPER", "CALLS", "PROMPTS", "APPROVALS", "DENIALS"];
        headings.extend(has_trial.then_some("TRIAL"));
        headings.extend(["RATE", "TOP CAUSE"]);
        let row = |it: &HostInterruptions| {
            let mut numbers = vec![it.calls, it.prompts, it.approvals, it.denials];
            numbers.extend(has_trial.then_some(it.trial));
            let mut cells = vec![it.host.to_string()];
            cells.extend(numbers.iter().map(u64::to_string));
            cells.push(rate(interruptions(it), it.calls));
            cells.push(it.causes.first().map(name_cause).unwrap_or_default());
            cells
        };
        let rows: Vec<_> = self.developers.iter().map(row).collect();
        screen.table(&headings, &rows)
    }

    fn render_causes(&self, screen: Screen) -> String {
        let row = |it: &InterruptionCause| {
            let reason = it.reason.clone().unwrap_or_default();
            vec![it.count.to_string(), name_cause(it), reason]
        };
        let rows: Vec<_> = self.causes.iter().take(LISTED_MAX).map(row).collect();
        screen.table(&["COUNT", "CAUSE", "REASON"], &rows)
    }
}

impl Sample {
    fn render(&self, screen: Screen) -> String {
        let row = |it: &Program| vec![it.count.to_string(), it.name.clone(), it.effect.clone()];
        let rows: Vec<_> = self.programs.iter().take(LISTED_MAX).map(row).collect();
        format!(
            "Commands in the last {}:\n{}",
            count(self.interruptions as u64, "interruption"),
            screen.table(&["COUNT", "COMMAND", "EFFECT"], &rows)
        )
    }
}

fn name_cause(cause: &InterruptionCause) -> String {
    let name = cause.policy_id.as_deref();
    name.unwrap_or("(built-in rule)").to_owned()
}

/// Formats a share as a percentage with one decimal place.
fn rate(part: u64, total: u64) -> String {
    let tenths = (part * 1000 + total / 2).checked_div(total).unwrap_or(0);
    format!("{}.{}%", tenths / 10, tenths % 10)
}
