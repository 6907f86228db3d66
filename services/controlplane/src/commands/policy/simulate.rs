//! `policy simulate`: evaluates past executions against a bundle before it is activated.

use std::{
    collections::BTreeMap,
    io::{self, IsTerminal as _, Write as _},
};

use client::failure::Failure;
use contracts::{
    canonical::Digest,
    facts::{Eligible, StepVerdict},
    ids::{ExecutionId, SkillKey},
    operations::policy::{
        Change, ChangedStep, ChangedVerdict, Ruling, SimulateInput, SimulateOutput,
    },
    registry::OperationName,
    time::Timestamp,
};
use terminal::{
    screen::{Screen, count, is_closed, sanitize_text},
    session::{GlobalArgs, Session},
};

use super::load_bundle;
use crate::{arguments::parse_timestamp, output::approvers};

/// The number of executions per page.
const PAGE_SIZE: u32 = 200;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// A directory with `*.cedar` files and `bundle.json`, a single JSON bundle file, or a hash from `policy list`
    bundle: String,
    /// Evaluate only this execution
    #[arg(long, value_name = "ID")]
    execution: Option<ExecutionId>,
    /// Only executions whose plan uses this skill
    #[arg(long, value_name = "KEY")]
    skill: Option<SkillKey>,
    /// Only executions created at or after this time: a timestamp, or a relative time such as 90m, 24h or 7d
    #[arg(long, value_name = "WHEN", value_parser = parse_timestamp)]
    since: Option<Timestamp>,
    /// Only executions created before this time: a timestamp or a relative time
    #[arg(long, value_name = "WHEN", value_parser = parse_timestamp)]
    until: Option<Timestamp>,
    /// Number of changes to show, with more permissive ones first; `--json` prints all of them, one API response per line
    #[arg(long, value_name = "N", default_value_t = 10)]
    show: usize,
}

/// The simulation results, accumulated across all pages.
#[derive(Default)]
struct SimulationTotals {
    hash: Option<Digest>,
    evaluated: u64,
    provisional: u64,
    not_evaluated: BTreeMap<String, u64>,
    /// The number of executions for each change of verdict and risk tier. More permissive changes sort first.
    changed: BTreeMap<(Change, String, String), u64>,
    /// The most recent executions whose verdict became looser or stricter, shown as examples.
    examples: BTreeMap<Change, Vec<ChangedVerdict>>,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let screen = session.screen;
    let mut input = SimulateInput {
        bundle: load_bundle(&session.api, &args.bundle).await?,
        execution_id: args.execution,
        skill_key: args.skill,
        created_from: args.since,
        created_to: args.until,
        limit: Some(PAGE_SIZE),
        cursor: None,
        at_least: None,
    };
    let unknown = crate::output::policy_references::warnings(&session.api, &input.bundle).await;
    for warning in approvers::approver_warnings(&input.bundle, global)
        .await
        .into_iter()
        .chain(unknown)
    {
        screen.line(&screen.waiting(&format!("warning: {warning}")));
    }
    let mut totals = SimulationTotals::default();
    let result = simulate_all_pages(&session, &mut input, &mut totals, args.show).await;
    show_progress(screen, 0);
    if totals.evaluated > 0 || result.is_ok() {
        screen.line(&totals.render(screen, args.show));
    }
    if result.is_err() && totals.evaluated > 0 {
        screen.line(
            &screen.alert("the simulation stopped early, so older executions were not evaluated"),
        );
    }
    result?;
    match totals.changed.values().sum() {
        0 => Ok(()),
        changed => Err(Failure::Unsuccessful(format!(
            "{} would have had a different result",
            count(changed, "execution")
        ))),
    }
}

async fn simulate_all_pages(
    session: &Session,
    input: &mut SimulateInput,
    totals: &mut SimulationTotals,
    shown_max: usize,
) -> Result<(), Failure> {
    loop {
        let request = session.api.call(OperationName::PolicySimulate, input);
        let output: SimulateOutput = request.await?;
        session.screen.print_json_page(&output);
        // Later pages must be at least as recent as this one.
        input.at_least.clone_from(&output.position);
        input.cursor.clone_from(&output.next_cursor);
        totals.add(output, shown_max);
        if input.cursor.is_none() || is_closed() {
            return Ok(());
        }
        show_progress(session.screen, totals.evaluated);
    }
}

/// Shows progress if standard error is a terminal. A count of 0 clears the line.
fn show_progress(screen: Screen, evaluated: u64) {
    if screen.is_json() || !io::stderr().is_terminal() {
        return;
    }
    let text = match evaluated {
        0 => String::new(),
        evaluated => format!("{} evaluated so far", count(evaluated, "execution")),
    };
    let _ = write!(io::stderr().lock(), "\r\u{1b}[K{text}");
}

impl SimulationTotals {
    fn add(&mut self, output: SimulateOutput, shown_max: usize) {
        self.hash = Some(output.hash);
        self.evaluated += u64::from(output.judged);
        self.provisional += u64::from(output.provisional);
        for it in output.not_judged {
            *self.not_evaluated.entry(it.reason).or_default() += 1;
        }
        for changed in output.changed {
            let ruling =
                |it: &Ruling| format!("{}, {}", it.verdict.as_str(), it.risk_tier.as_str());
            let key = (changed.change, ruling(&changed.was), ruling(&changed.now));
            *self.changed.entry(key).or_default() += 1;
            let shown = self.examples.entry(changed.change).or_default();
            if shown.len() < shown_max {
                shown.push(changed);
            }
        }
    }

    fn render(&self, screen: Screen, shown_max: usize) -> String {
        let changed: u64 = self.changed.values().sum();
        let hash = self
            .hash
            .map(|hash| format!("{} {hash}", screen.bold("bundle     ")));
        let mut lines: Vec<_> = hash.into_iter().collect();
        lines.push(format!(
            "{} {}, {changed} with a different result",
            screen.bold("evaluated  "),
            count(self.evaluated, "execution"),
        ));
        if self.provisional > 0 {
            lines.push(format!(
                "{} {}: the inputs of some steps were never known, so their actual verdicts may be stricter",
                screen.bold("provisional"),
                count(self.provisional, "execution"),
            ));
        }
        for (reason, number) in &self.not_evaluated {
            lines.push(format!(
                "{} {}: {}",
                screen.bold("skipped    "),
                count(*number, "execution"),
                sanitize_text(reason)
            ));
        }
        if !self.changed.is_empty() {
            lines.push(String::new());
            lines.push(self.table(screen));
        }
        // More permissive changes come first, so that accidental ones stand out.
        let shown = self.examples.values().flatten().take(shown_max);
        for one in shown.clone() {
            lines.push(String::new());
            lines.extend(self::render_change(screen, one));
        }
        let rest = changed.saturating_sub(shown.count() as u64);
        if rest > 0 {
            lines.push(String::new());
            let hint = format!("{rest} more: use `--show` or `--json` to see them");
            lines.push(screen.faint(&hint));
        }
        lines.join("\n")
    }

    fn table(&self, screen: Screen) -> String {
        let row = |((change, was, now), number): (&(Change, String, String), &u64)| {
            let change = match change {
                Change::Looser => "looser",
                Change::Stricter => "stricter",
            };
            vec![
                change.to_owned(),
                was.clone(),
                now.clone(),
                number.to_string(),
            ]
        };
        let rows: Vec<_> = self.changed.iter().map(row).collect();
        screen.table(&["CHANGE", "WAS", "WOULD BE", "EXECUTIONS"], &rows)
    }
}

fn render_change(screen: Screen, changed: &ChangedVerdict) -> Vec<String> {
    let id = screen.bold(&changed.execution_id.to_string());
    let mut lines = vec![format!("{id}  {}", changed.created_at)];
    for (step, ChangedStep { was, now }) in &changed.steps {
        lines.push(format!(
            "  {step}: {} -> {}",
            render_verdict(screen, was),
            render_verdict(screen, now)
        ));
        let reasons = now.reasons.iter();
        lines.extend(reasons.map(|reason| screen.faint(&format!("    {}", sanitize_text(reason)))));
    }
    lines
}

fn render_verdict(screen: Screen, verdict: &StepVerdict) -> String {
    let mut parts = vec![
        screen.state(verdict.verdict.as_str()),
        screen.state(verdict.tier.as_str()),
    ];
    parts.extend(verdict.approval.as_ref().map(|rule| {
        let eligible = rule.eligible.iter().map(|eligible| match eligible {
            Eligible::Grant(grant) => format!("anyone with `{}`", sanitize_text(grant)),
            Eligible::Principal(id) => sanitize_text(id.as_str()),
        });
        let deputies = rule
            .deputies
            .iter()
            .map(|it| sanitize_text(&it.to_string()));
        let eligible: Vec<_> = eligible.chain(deputies).collect();
        let within = match rule.expires_after_ms / 1000 {
            seconds if seconds % 3600 == 0 => format!("{} h", seconds / 3600),
            seconds if seconds % 60 == 0 => format!("{} min", seconds / 60),
            seconds => format!("{seconds} s"),
        };
        let votes = count(u64::from(rule.quorum), "vote");
        format!("{votes} from {} within {within}", eligible.join(" or "))
    }));
    if verdict.dynamic {
        parts.push("provisional".to_owned());
    }
    parts.join(", ")
}
