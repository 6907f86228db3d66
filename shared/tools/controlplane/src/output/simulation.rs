//! Evaluates past executions against a bundle, and reports the verdicts that would change.

use std::{
    collections::BTreeMap,
    io::{self, IsTerminal as _, Write as _},
};

use client::failure::Failure;
use contracts::{
    bundle::Bundle,
    canonical::Digest,
    facts::{Amount, Eligible, StepVerdict},
    operations::{
        policy::{Change, ChangedStep, ChangedVerdict, Ruling, SimulateInput, SimulateOutput},
        summary::{CallSummary, Outcome},
    },
    plan::Verdict,
    registry::OperationName,
    wording::format_money,
};
use terminal::{
    screen::{Screen, count, is_closed, sanitize_text},
    session::Session,
};

/// The number of executions per page.
const PAGE_SIZE: u32 = 200;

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
    /// The calls that would start to run without approval.
    automatic: Calls,
    /// Those of them that a person rejected.
    rejected: Calls,
    rejected_examples: Vec<String>,
}

/// A number of calls, and the money that they move.
#[derive(Default)]
struct Calls {
    number: u64,
    /// Minor units, by currency.
    money: BTreeMap<String, i64>,
}

impl Calls {
    fn add(&mut self, call: Option<&CallSummary>) {
        self.number += 1;
        if let Some(amount) = call.and_then(|it| it.amount.as_ref()) {
            let total = self.money.entry(amount.currency.clone()).or_default();
            *total = total.saturating_add(amount.minor);
        }
    }

    fn render(&self) -> String {
        let calls = count(self.number, "call");
        let amounts = self.money.iter().map(|(currency, minor)| {
            format_money(&Amount {
                minor: *minor,
                currency: sanitize_text(currency),
            })
        });
        let amounts: Vec<_> = amounts.collect();
        if amounts.is_empty() {
            calls
        } else {
            format!("{calls} for {}", amounts.join(" and "))
        }
    }
}

/// Returns the request for all executions.
pub const fn input(bundle: Bundle) -> SimulateInput {
    SimulateInput {
        bundle,
        execution_id: None,
        skill_key: None,
        created_from: None,
        created_to: None,
        limit: Some(PAGE_SIZE),
        cursor: None,
        at_least: None,
    }
}

/// Prints the report with up to `shown_max` examples, and returns the number of executions with another result. With a
/// `baseline`, results are compared with those under that bundle instead of the recorded ones.
pub async fn run(
    session: &Session,
    mut input: SimulateInput,
    baseline: Option<Bundle>,
    shown_max: usize,
) -> Result<u64, Failure> {
    let screen = session.screen;
    let mut totals = SimulationTotals::default();
    let baseline = baseline.map(|bundle| SimulateInput {
        bundle,
        ..input.clone()
    });
    let result = simulate_all_pages(session, &mut input, baseline, &mut totals, shown_max).await;
    show_progress(screen, 0);
    if totals.evaluated > 0 || result.is_ok() {
        screen.line(&totals.render(screen, shown_max));
    }
    if result.is_err() && totals.evaluated > 0 {
        screen.line(
            &screen.alert("the simulation stopped early, so older executions were not evaluated"),
        );
    }
    result.map(|()| totals.changed.values().sum())
}

async fn simulate_all_pages(
    session: &Session,
    input: &mut SimulateInput,
    mut baseline: Option<SimulateInput>,
    totals: &mut SimulationTotals,
    shown_max: usize,
) -> Result<(), Failure> {
    loop {
        let request = session.api.call(OperationName::PolicySimulate, input);
        let mut output: SimulateOutput = request.await?;
        if let Some(baseline) = &mut baseline {
            baseline.at_least.clone_from(&output.position);
            let known: SimulateOutput = session
                .api
                .call(OperationName::PolicySimulate, baseline)
                .await?;
            baseline.cursor = known.next_cursor;
            output.changed = rebased(output.changed, known.changed);
        }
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

/// Turns two lists of differences from the recorded verdicts into the differences of `new` from `baseline`.
fn rebased(new: Vec<ChangedVerdict>, baseline: Vec<ChangedVerdict>) -> Vec<ChangedVerdict> {
    let mut baseline: BTreeMap<_, _> = baseline
        .into_iter()
        .map(|it| (it.execution_id, it))
        .collect();
    let mut changes = Vec::new();
    for mut changed in new {
        if let Some(known) = baseline.remove(&changed.execution_id) {
            changed.was = known.now;
            for (id, step) in known.steps {
                let unchanged = ChangedStep {
                    call: step.call,
                    was: step.now.clone(),
                    now: step.was,
                };
                changed.steps.entry(id).or_insert(unchanged).was = step.now;
            }
        }
        changes.push(changed);
    }
    // These return to their recorded verdicts.
    for mut known in baseline.into_values() {
        std::mem::swap(&mut known.was, &mut known.now);
        for step in known.steps.values_mut() {
            std::mem::swap(&mut step.was, &mut step.now);
        }
        changes.push(known);
    }
    changes.retain_mut(|changed| {
        changed.steps.retain(|_, it| {
            (it.was.verdict, it.was.tier, &it.was.approval)
                != (it.now.verdict, it.now.tier, &it.now.approval)
        });
        let is_looser = changed
            .steps
            .values()
            .any(|it| policy::survey::is_looser(&it.now, &it.was));
        changed.change = if is_looser {
            Change::Looser
        } else {
            Change::Stricter
        };
        !changed.steps.is_empty()
    });
    changes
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
            self.add_automatic(&changed, shown_max);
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

    fn add_automatic(&mut self, changed: &ChangedVerdict, shown_max: usize) {
        for step in changed.steps.values() {
            if step.was.verdict == Verdict::Autonomous || step.now.verdict != Verdict::Autonomous {
                continue;
            }
            self.automatic.add(step.call.as_ref());
            let Some(call) = step
                .call
                .as_ref()
                .filter(|it| it.outcome == Outcome::Rejected)
            else {
                continue;
            };
            self.rejected.add(Some(call));
            if self.rejected_examples.len() < shown_max {
                self.rejected_examples.push(format!(
                    "{}  {}",
                    changed.execution_id,
                    render_call(call)
                ));
            }
        }
    }

    fn render_automatic(&self, screen: Screen) -> Vec<String> {
        let mut lines = Vec::new();
        if self.automatic.number > 0 {
            let calls = self.automatic.render();
            lines.push(format!(
                "{} {calls} would run without approval",
                screen.bold("automatic  ")
            ));
        }
        if self.rejected.number > 0 {
            let calls = self.rejected.render();
            lines.push(format!(
                "{} this includes {calls} that a person rejected",
                screen.alert("rejected   ")
            ));
            lines.extend(self.rejected_examples.iter().map(|it| format!("  {it}")));
        }
        lines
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
        lines.extend(self.render_automatic(screen));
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
    for (step, ChangedStep { was, now, call }) in &changed.steps {
        lines.push(format!(
            "  {step}: {} -> {}",
            render_verdict(screen, was),
            render_verdict(screen, now)
        ));
        lines.extend(call.iter().map(|it| format!("    {}", render_call(it))));
        let reasons = now.reasons.iter();
        lines.extend(reasons.map(|reason| screen.faint(&format!("    {}", sanitize_text(reason)))));
    }
    lines
}

fn render_call(call: &CallSummary) -> String {
    sanitize_text(&format!("{} ({})", call.title.text, call.outcome_text))
}

fn render_verdict(screen: Screen, verdict: &StepVerdict) -> String {
    let mut parts = vec![
        screen.state(verdict.verdict.as_str()),
        screen.state(verdict.tier.as_str()),
    ];
    if verdict.confirmation.is_some() {
        parts.push("if the end user confirms".to_owned());
    }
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
