//! `plan check`: compiles and evaluates a draft without a server.

use std::{collections::BTreeMap, path::PathBuf};

use client::{
    failure::{Failure, format_findings},
    input::InputText,
};
use contracts::{
    facts::ActorType,
    ids::{PrincipalId, StepId},
    plan::Verdict,
    time::Timestamp,
};
use host::clock::{Ambient as _, System};
use offline::{
    diagram,
    dry_run::DryRun,
    report::{Report, StepReport},
    request::{Request, Requester},
};
use serde_json::{Value, json};
use terminal::screen::{Screen, count, sanitize_text};

use crate::{
    arguments::{parse_enum, parse_future_time, parse_parameter},
    offline_files,
};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Compile a draft and show its verdicts and a diagram, without a server
    Check(Box<Args>),
}

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Plan draft: a file, `-` for standard input, or inline JSON
    #[arg(required_unless_present_any = ["playbook", "text"], conflicts_with_all = ["playbook", "params"])]
    draft: Option<String>,
    /// Manifest file, or a directory of them; may be repeated
    #[arg(long, value_name = "PATH")]
    skills: Vec<PathBuf>,
    /// Policy bundle: a directory or a file [default: the default bundle]
    #[arg(long, value_name = "PATH")]
    policy: Option<PathBuf>,
    /// Check this playbook instead of a draft
    #[arg(long, value_name = "NAME")]
    playbook: Option<String>,
    /// Playbook parameter: `name=text` for a string, or `name:=JSON` for other types
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = parse_parameter)]
    params: Vec<(String, Value)>,
    /// Text of the intent; without a draft, it selects the playbook
    #[arg(long)]
    text: Option<String>,
    /// Sample outputs by step ID, to evaluate the steps that read them
    #[arg(long, value_name = "FILE|JSON")]
    outputs: Option<String>,
    /// Principal that submits the plan [default: submitter]
    #[arg(long, value_name = "ID")]
    actor: Option<PrincipalId>,
    /// Type of that principal: user, agent or service [default: user]
    #[arg(long, value_name = "TYPE", value_parser = |text: &str| parse_enum::<ActorType>(text, "use user, agent or service"))]
    actor_type: Option<ActorType>,
    /// Additional grant of that principal; may be repeated
    #[arg(long = "grant", value_name = "GRANT")]
    grants: Vec<String>,
    /// Channel that the intent comes from
    #[arg(long, value_name = "NAME")]
    channel: Option<String>,
    /// Time of the submission: a date, a timestamp, or a duration from now [default: now]
    #[arg(long, value_name = "WHEN", value_parser = parse_future_time)]
    at: Option<Timestamp>,
    /// Step that fails, optionally with its error code; may be repeated
    #[arg(long = "fail", value_name = "STEP[=CODE]", value_parser = parse_failure)]
    failures: Vec<(StepId, String)>,
    /// Print only the diagram, as a Mermaid flowchart
    #[arg(long)]
    mermaid: bool,
}

fn parse_failure(text: &str) -> Result<(StepId, String), String> {
    let (step, code) = text.split_once('=').unwrap_or((text, "FAILED"));
    Ok((
        step.parse().map_err(|error| format!("{error}"))?,
        code.to_owned(),
    ))
}

pub fn run(command: Command, screen: Screen) -> Result<(), Failure> {
    let Command::Check(args) = command;
    let workspace = offline_files::workspace(args.policy.as_deref(), &args.skills)?;
    let report =
        DryRun::new(&workspace, args.at.unwrap_or_else(|| System.now())).submit(&args.request()?);
    let report = report.map_err(|error| Failure::Usage(format!("{error:#}")))?;
    if !report.findings.is_empty() {
        screen.print_json_page(&report);
        let mut lines = vec!["the draft does not compile".to_owned()];
        lines.extend(format_findings(report.findings.iter()));
        lines.extend(args.skills.is_empty().then(|| {
            "only built-in skills are available: add manifests with `--skills`".to_owned()
        }));
        return Err(Failure::Unsuccessful(lines.join("\n")));
    }
    if args.mermaid {
        let chart = diagram::mermaid(&report);
        screen.print_result(&json!({ "mermaid": chart }), || chart);
    } else {
        screen.print_result(&report, || render(screen, &report));
    }
    match report.failure {
        Some(failure) => Err(Failure::Unsuccessful(format!(
            "the run would fail: {failure}\nonly these steps would start: {}",
            if report.started.is_empty() {
                "none".to_owned()
            } else {
                join_ids(&report.started)
            }
        ))),
        None if report.verdict == Some(Verdict::Blocked) => {
            Err(Failure::Unsuccessful(match report.started.as_slice() {
                [] => "policy blocks the plan before any step starts".to_owned(),
                started => format!(
                    "policy stops the run, but only after these steps have started: {}",
                    join_ids(started)
                ),
            }))
        }
        None => Ok(()),
    }
}

impl Args {
    fn request(&self) -> Result<Request, Failure> {
        let outputs = match &self.outputs {
            Some(outputs) => InputText::read_argument(outputs, "--outputs")?
                .document(&json!({ "type": "object" }))?,
            None => BTreeMap::new(),
        };
        let draft = self
            .draft
            .as_ref()
            .map(|it| InputText::read_argument(it, "the draft")?.object());
        Ok(Request {
            draft: draft.transpose()?,
            playbook: self.playbook.clone(),
            params: (!self.params.is_empty()).then(|| self.params.iter().cloned().collect()),
            outputs,
            text: self.text.clone(),
            failures: self.failures.iter().cloned().collect(),
            actor: Some(Requester {
                via: None,
                id: self.actor.clone(),
                kind: self.actor_type,
                grants: self.grants.iter().cloned().collect(),
            }),
            channel: self.channel.clone(),
            ..Request::default()
        })
    }
}

fn render(screen: Screen, report: &Report) -> String {
    let mut parts = vec![diagram::text(report)];
    parts.extend(report.steps.iter().map(|it| render_step(screen, it)));
    if let Some(verdict) = report.verdict
        && let Some(risk) = report.risk
        && let Some(hash) = report.plan_hash
    {
        parts.push(format!(
            "plan {hash}\n{}\n{}, risk {}",
            sanitize_text(&report.request),
            screen.state(verdict.as_str()),
            screen.state(risk.as_str())
        ));
    }
    parts.extend(
        format_findings(report.warnings.iter()).map(|it| screen.waiting(&format!("warning: {it}"))),
    );
    if !report.missing_outputs.is_empty() {
        let steps = join_ids(&report.missing_outputs);
        parts.push(screen.waiting(&format!(
            "the result is provisional: pass `--outputs` with a sample for {steps}"
        )));
    }
    parts.join("\n\n")
}

fn render_step(screen: Screen, step: &StepReport) -> String {
    let mut details = Vec::new();
    details.extend(
        step.compensates
            .as_ref()
            .map(|it| ("reverses", format!("{it}, in a rollback"))),
    );
    details.extend([
        ("needs", join_ids(&step.needs)),
        ("after", join_ids(&step.after)),
    ]);
    details.extend(step.when.clone().map(|it| ("when", it)));
    details.extend([
        ("control", step.control.join("; ")),
        ("fails", step.error.clone().unwrap_or_default()),
    ]);
    let mut result = screen.state(step.result());
    if !step.skipped {
        let note = if step.provisional {
            " (provisional)"
        } else {
            ""
        };
        result = format!("{result}, risk {}{note}", screen.state(step.risk.as_str()));
        details.push(("rules", step.rules.join(", ")));
        details.extend(step.reasons.iter().map(|it| ("reason", it.clone())));
        details.extend(step.approval.as_ref().map(|rule| {
            let eligible: Vec<_> = rule.eligible.iter().map(ToString::to_string).collect();
            (
                "approval",
                format!(
                    "{} from {}",
                    count(rule.quorum.into(), "vote"),
                    eligible.join(", ")
                ),
            )
        }));
    }
    let mut lines = vec![format!(
        "{}  {}  {result}",
        screen.bold(step.id.as_str()),
        step.uses
    )];
    let details = details.iter().filter(|(_, text)| !text.is_empty());
    lines.extend(details.map(|(label, text)| format!("  {label:<9}{}", sanitize_text(text))));
    lines.join("\n")
}

fn join_ids(ids: &[StepId]) -> String {
    ids.iter()
        .map(StepId::as_str)
        .collect::<Vec<_>>()
        .join(", ")
}
