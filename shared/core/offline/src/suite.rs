//! Policy test cases: their file format, and the comparison with a dry run.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    path::PathBuf,
};

use anyhow::{Context as _, bail, ensure};
use contracts::{
    ids::StepId,
    plan::{RiskTier, Verdict},
    time::Timestamp,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{Workspace, dry_run::DryRun, report::Report, request::Request};

/// The time of a case without `at`: Wednesday, 2030-01-02, at 12:00 UTC. A result must not depend on the clock.
const DEFAULT_TIME_MS: i64 = 1_893_585_600_000;

/// A file of policy test cases.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Suite {
    /// Rules that need no case.
    #[serde(default)]
    pub exempt_rules: BTreeSet<String>,
    /// Manifest files, or directories of them, relative to this file.
    #[serde(default)]
    pub skills: Vec<PathBuf>,
    #[schemars(length(min = 1))]
    pub cases: Vec<Case>,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct Case {
    #[schemars(length(min = 1))]
    name: String,
    /// Requests that have completed earlier. They inherit the case's `actor`, `channel` and `at`.
    #[serde(default)]
    before: Vec<EarlierRequest>,
    #[serde(flatten)]
    request: Request,
    /// The expected verdict. For a plan, that of its strictest step.
    expect: Verdict,
    /// The expected risk tier.
    risk: Option<RiskTier>,
    /// Rules that must be among those that determine the verdict.
    #[serde(default)]
    rules: BTreeSet<String>,
    /// The expected number of approvals. For a plan, the largest of its steps.
    quorum: Option<u32>,
    /// All expected approvers, such as `grant:finance` or `principal:treasurer`.
    approvers: Option<BTreeSet<String>>,
    /// The expected verdicts of individual steps, or `skipped`.
    #[serde(default)]
    steps: BTreeMap<StepId, String>,
    /// All steps that are expected to start.
    started: Option<BTreeSet<StepId>>,
    /// Text that the error must contain. Specify it if the run is expected to fail for a reason other than policy.
    fails: Option<String>,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
struct EarlierRequest {
    #[serde(flatten)]
    request: Request,
    /// How often the request is made. Defaults to 1.
    #[schemars(range(min = 1, max = 1000))]
    times: Option<u32>,
}

#[derive(Debug, Serialize)]
pub struct CaseResult {
    pub file: String,
    pub name: String,
    /// Empty if the case passed.
    pub failures: Vec<String>,
    /// The verdict on each step, with its reasons.
    pub details: Vec<String>,
    /// The rules that determined a final verdict.
    pub rules: BTreeSet<String>,
}

impl Suite {
    pub fn requests_mut(&mut self) -> impl Iterator<Item = &mut Request> {
        self.cases.iter_mut().flat_map(|case| {
            case.before
                .iter_mut()
                .map(|it| &mut it.request)
                .chain([&mut case.request])
        })
    }

    pub fn schema() -> Value {
        schemars::schema_for!(Self).to_value()
    }
}

impl Case {
    pub fn run(&self, workspace: &Workspace, file: &str) -> CaseResult {
        let (report, failures) = match self.evaluate(workspace) {
            Ok(report) => {
                let failures = self.compare(&report);
                (report, failures)
            }
            Err(error) => (Report::default(), vec![format!("{error:#}")]),
        };
        let details = report.deciding_steps().map(|it| {
            format!(
                "step `{}` is {}: {}",
                it.id,
                it.result(),
                it.reasons.join("; ")
            )
        });
        CaseResult {
            file: file.to_owned(),
            name: self.name.clone(),
            failures,
            details: details
                .chain(report.verdict.map(|_| report.request.clone()))
                .collect(),
            rules: report
                .deciding_steps()
                .filter(|it| !it.provisional)
                .flat_map(|it| it.rules.clone())
                .collect(),
        }
    }

    fn evaluate(&self, workspace: &Workspace) -> anyhow::Result<Report> {
        let at = self
            .request
            .at
            .unwrap_or_else(|| Timestamp::from_millis(DEFAULT_TIME_MS));
        let mut times = self
            .before
            .iter()
            .map(|it| it.request.at.unwrap_or(at))
            .chain([at]);
        ensure!(
            times.clone().is_sorted(),
            "the requests in `before` must be in order of time, and not after {at}"
        );
        let is_undated =
            self.request.at.is_none() && self.before.iter().any(|it| it.request.at.is_some());
        ensure!(
            !is_undated,
            "a request in `before` has `at`, so the case needs it too"
        );
        let mut run = DryRun::new(workspace, times.next().unwrap_or(at));
        let mut submit = |request: &Request, fails: Option<&str>| {
            let request = Request {
                actor: request.actor.clone().or_else(|| self.request.actor.clone()),
                channel: request
                    .channel
                    .clone()
                    .or_else(|| self.request.channel.clone()),
                at: request.at.or(Some(at)),
                ..request.clone()
            };
            run.submit(&request)
                .and_then(|it| require_conclusive(it, fails))
        };
        for (number, earlier) in (1_usize..).zip(&self.before) {
            for _ in 0..earlier.times.unwrap_or(1) {
                let report = submit(&earlier.request, None)
                    .with_context(|| format!("request {number} of `before`"))?;
                if let Some(step) = report
                    .steps
                    .iter()
                    .find(|it| it.verdict == Verdict::Blocked)
                {
                    bail!(
                        "request {number} of `before` is blocked: {}",
                        step.reasons.join("; ")
                    );
                }
            }
        }
        submit(&self.request, self.fails.as_deref())
    }

    fn compare(&self, report: &Report) -> Vec<String> {
        let approvals = || {
            report
                .deciding_steps()
                .filter_map(|it| it.approval.as_ref())
        };
        let approvers: BTreeSet<_> = approvals()
            .flat_map(|it| &it.eligible)
            .map(ToString::to_string)
            .collect();
        let mut failures = vec![
            difference(
                "started steps",
                self.started.as_ref().map(list),
                &list(BTreeSet::from_iter(&report.started)),
            ),
            difference(
                "verdict",
                Some(self.expect.as_str()),
                &report.verdict.map_or("none", Verdict::as_str),
            ),
            difference(
                "risk",
                self.risk.map(RiskTier::as_str),
                &report.risk.map_or("none", RiskTier::as_str),
            ),
            difference(
                "quorum",
                self.quorum,
                &approvals().map(|it| it.quorum).max().unwrap_or(0),
            ),
            difference(
                "approvers",
                self.approvers.as_ref().map(list),
                &list(&approvers),
            ),
        ];
        let rules: BTreeSet<_> = report
            .deciding_steps()
            .filter(|it| !it.provisional)
            .flat_map(|it| it.rules.clone())
            .collect();
        if !self.rules.is_subset(&rules) {
            failures.push(difference("rules", Some(list(&self.rules)), &list(&rules)));
        }
        for (id, expected) in &self.steps {
            let actual = match report.steps.iter().find(|it| it.id == *id) {
                None if contracts::batch::ItemRef::parse(id)
                    .is_some_and(|item| report.steps.iter().any(|it| it.id == item.batch)) =>
                {
                    "a batch item: expect a verdict for its batch, or use `started`"
                }
                None => "no such step",
                Some(step) if step.provisional => "only a provisional verdict",
                Some(step) => step.result(),
            };
            failures.push(difference(
                &format!("step `{id}`"),
                Some(expected.as_str()),
                &actual,
            ));
        }
        failures.into_iter().flatten().collect()
    }
}

/// Fails unless policy alone determined how the request ended, or the run failed as expected.
fn require_conclusive(report: Report, fails: Option<&str>) -> anyhow::Result<Report> {
    let findings: Vec<_> = report
        .findings
        .iter()
        .map(|it| format!("`{}`: {}", it.path, it.message))
        .collect();
    ensure!(
        findings.is_empty(),
        "the request does not compile: {}",
        findings.join("; ")
    );
    match (&report.failure, fails) {
        (Some(failure), _) if fails.is_none_or(|it| !failure.contains(it)) => {
            bail!("the run fails: {failure}")
        }
        (None, Some(expected)) if report.missing_outputs.is_empty() => {
            bail!("the run does not fail with `{expected}`")
        }
        _ => {}
    }
    ensure!(
        report.missing_outputs.is_empty(),
        "later steps read the output of {}: add a sample to `outputs`",
        list(&report.missing_outputs)
    );
    Ok(report)
}

fn difference<T: PartialEq + Display>(
    what: &str,
    expected: Option<T>,
    actual: &T,
) -> Option<String> {
    expected
        .filter(|it| it != actual)
        .map(|it| format!("{what}: expected {it}, got {actual}"))
}

fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    let items: Vec<_> = items.into_iter().map(|it| format!("`{it}`")).collect();
    if items.is_empty() {
        "none".to_owned()
    } else {
        items.join(", ")
    }
}
