//! `policy activate|simulate|check|explain|list|get|default`
//!
//! * [`files`]: bundles as files
//! * [`simulate`]: how a bundle would have judged past executions

use std::path::{Path, PathBuf};

use contracts::{
    bundle::{Bundle, BundleFinding},
    canonical::Digest,
    ids::{ExecutionId, StepId},
    operations::policy::{
        ActivateInput, ActivateOutput, BundleSummary, ExplainInput, ExplainOutput, GetInput,
        GetOutput, ListInput, ListOutput, Reevaluation,
    },
    position::Positions,
    registry::OperationName,
    time::Timestamp,
};
use serde_json::{Value, json};

use crate::{
    api::Api,
    failure::Failure,
    screen::{Screen, count, plain, pretty},
    session::Global,
    user::missing,
};

mod files;
pub mod references;
mod simulate;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Make a bundle the one that decides
    Activate {
        /// A directory of `*.cedar` and `bundle.json` (thresholds, trust), a whole bundle as one
        /// JSON file, or the hash of one that `policy list` shows
        bundle: String,
    },
    /// Judge what is on record by another bundle, and say what comes out otherwise
    Simulate(simulate::Args),
    /// Validate a bundle, and compare its names with the installed skills if a control plane is reachable
    Check {
        /// A directory of `*.cedar` and `bundle.json`, or a whole bundle as one JSON file
        bundle: PathBuf,
    },
    /// Say why the verdict on a plan or a step is what it is
    Explain {
        /// Its id
        execution: ExecutionId,
        /// One step; the whole plan where it is left out
        step: Option<StepId>,
        /// With what the policies saw
        #[arg(long)]
        facts: bool,
    },
    /// List the bundles that were asked for, the last one first
    List {
        /// At most so many
        #[arg(long, default_value_t = 20)]
        limit: u32,
        /// Show nothing older than this position, as an earlier answer names it
        #[arg(long, value_name = "POSITION")]
        at_least: Option<Positions>,
    },
    /// Show a bundle as it was asked for
    Get {
        /// Its hash, as `policy list` shows it; the active one where it is left out
        hash: Option<Digest>,
        /// Write it into this directory, to be changed and activated
        #[arg(long, value_name = "DIR")]
        write: Option<PathBuf>,
        /// Show nothing older than this position, as an earlier answer names it
        #[arg(long, value_name = "POSITION")]
        at_least: Option<Positions>,
    },
    /// The bundle that comes with this build
    Default {
        /// Write it into this directory, to be changed and activated
        #[arg(long, value_name = "DIR")]
        write: Option<PathBuf>,
    },
}

pub async fn run(command: Command, global: &Global) -> Result<(), Failure> {
    match command {
        Command::Activate { bundle } => {
            let session = global.session("admin")?;
            let bundle = named(&session.api, &bundle).await?;
            let screen = session.screen;
            let unknown = references::warnings(&session.api, &bundle).await;
            for warning in warnings(&bundle, global).into_iter().chain(unknown) {
                screen.line(&screen.waiting(&format!("warning: {warning}")));
            }
            let output = activate(&session.api, bundle).await?;
            screen.answer(&output, || {
                format!("{}  {}", screen.good("activated"), output.hash)
            });
            Ok(())
        }
        Command::Simulate(args) => simulate::run(args, global).await,
        Command::Check { bundle } => check(global, &files::read(&bundle)?).await,
        Command::Explain {
            execution,
            step,
            facts,
        } => {
            let session = global.session("admin")?;
            let output = explain(&session.api, execution, step).await?;
            let screen = session.screen;
            screen.answer(&output, || explained(screen, &output, facts));
            Ok(())
        }
        Command::List { limit, at_least } => list(global, limit, at_least).await,
        Command::Get {
            hash,
            write,
            at_least,
        } => {
            let session = global.session("admin")?;
            let output = get(&session.api, hash, at_least).await?;
            if let Some(directory) = write {
                return files::write(global, &directory, &output.bundle);
            }
            let screen = session.screen;
            screen.answer(&output, || {
                let summary = shown(screen, &output.summary);
                let found = output.findings.iter().map(|it| finding(screen, it));
                let lines: Vec<_> = [summary].into_iter().chain(found).collect();
                format!("{}\n\n{}", lines.join("\n"), texts(&output.bundle))
            });
            Ok(())
        }
        Command::Default { write } => default(global, write.as_deref()),
    }
}

/// Gets a bundle by its hash, or reads it from files.
async fn named(api: &Api, name: &str) -> Result<Bundle, Failure> {
    let path = Path::new(name);
    match name.parse() {
        Ok(hash) if !path.exists() => Ok(get(api, Some(hash), None).await?.bundle),
        Ok(_) | Err(_) => files::read(path),
    }
}

pub(crate) async fn get(
    api: &Api,
    hash: Option<Digest>,
    at_least: Option<Positions>,
) -> Result<GetOutput, Failure> {
    let input = GetInput { hash, at_least };
    api.ask(OperationName::PolicyGet, &input).await
}

async fn list(global: &Global, limit: u32, at_least: Option<Positions>) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let input = ListInput {
        limit: Some(limit),
        cursor: None,
        at_least,
    };
    let output: ListOutput = session.api.ask(OperationName::PolicyList, &input).await?;
    let screen = session.screen;
    screen.answer(&output, || {
        let row = |item: &BundleSummary| {
            let instant = |at: Option<Timestamp>| at.map_or(String::new(), |at| at.to_string());
            vec![
                item.status.as_str().to_owned(),
                item.requested_by.to_string(),
                instant(item.answered_at),
                instant(item.replaced_at),
                item.hash.to_string(),
            ]
        };
        let rows: Vec<_> = output.items.iter().map(row).collect();
        let headings = ["STATUS", "ASKED FOR BY", "FROM", "UNTIL", "HASH"];
        let table = screen.table(&headings, &rows);
        let told = format!("{} of {}", rows.len(), output.total);
        format!("{table}\n{}", screen.faint(&told))
    });
    Ok(())
}

fn shown(screen: Screen, bundle: &BundleSummary) -> String {
    let by = plain(bundle.requested_by.as_str());
    let (status, at) = (bundle.status.as_str(), bundle.requested_at);
    format!(
        "{}  {}\nasked for by {by} at {at}",
        screen.state(status),
        bundle.hash
    )
}

/// The policies, each with the name of its file.
fn texts(bundle: &Bundle) -> String {
    let policies = bundle.policies.iter();
    let texts: Vec<_> = policies
        .map(|(name, text)| {
            let lines: Vec<_> = text.lines().map(plain).collect();
            format!("// {}\n{}\n", plain(name), lines.join("\n"))
        })
        .collect();
    texts.join("\n")
}

fn finding(screen: Screen, found: &BundleFinding) -> String {
    let (path, code) = (plain(&found.path), screen.alert(&found.code));
    format!("{path}  {code}  {}", plain(&found.message))
}

async fn check(global: &Global, bundle: &Bundle) -> Result<(), Failure> {
    let screen = global.screen();
    let mut findings = ::policy::bounds::findings(bundle);
    if findings.is_empty() {
        let loaded = ::policy::engine::Engine::load(bundle);
        findings = loaded.err().unwrap_or_default();
    }
    let hash = bundle.hash().ok();
    let mut warnings = warnings(bundle, global);
    if findings.is_empty() {
        warnings.extend(references::if_reachable(global, bundle).await);
    }
    let limits = ::policy::limits::told::of_bundle(bundle);
    let report =
        json!({ "hash": hash, "findings": findings, "warnings": warnings, "limits": limits });
    screen.answer(&report, || {
        let mut lines: Vec<_> = warnings.iter().map(|it| screen.waiting(it)).collect();
        for found in &findings {
            lines.push(finding(screen, found));
        }
        if let (Some(hash), true) = (hash, findings.is_empty()) {
            let policies = count(bundle.policies.len() as u64, "file");
            lines.push(format!("{}  {hash}, {policies}", screen.good("sound")));
            lines.extend(
                limits
                    .iter()
                    .map(|it| format!("{}  {it}", screen.bold("limit"))),
            );
        }
        lines.join("\n")
    });
    if findings.is_empty() {
        return Ok(());
    }
    Err(Failure::Unsuccessful("it would be refused".to_owned()))
}

/// The default bundle, with the keys of this control plane's publishers as its trust.
fn default(global: &Global, write: Option<&Path>) -> Result<(), Failure> {
    let mut bundle = ::policy::shipped::default_bundle();
    let keys = global.context().ok().and_then(|context| context.keys);
    if let Some(keys) = keys {
        bundle.trust = crate::skill::signing::trust_of(&keys)?;
    }
    if let Some(directory) = write {
        return files::write(global, directory, &bundle);
    }
    global.screen().answer(&bundle, || texts(&bundle));
    Ok(())
}

/// Warnings about parts that a bundle may lack, but might lack by mistake.
fn warnings(bundle: &Bundle, global: &Global) -> Vec<String> {
    let policies = bundle.policies.is_empty();
    let policies = policies.then_some("this bundle has no policy: everything is denied under it");
    let trust = bundle.trust.publishers.is_empty();
    let trust =
        trust.then_some("this bundle trusts no publisher: no skill can be installed under it, and installed skills are denied");
    let lacks = policies.into_iter().chain(trust).map(str::to_owned);
    lacks.chain(missing::approvers(bundle, global)).collect()
}

pub async fn activate(api: &Api, bundle: Bundle) -> Result<ActivateOutput, Failure> {
    let input = ActivateInput {
        bundle,
        activated_by: None,
    };
    api.ask(OperationName::PolicyActivate, &input).await
}

pub async fn explain(
    api: &Api,
    execution_id: ExecutionId,
    step_id: Option<StepId>,
) -> Result<ExplainOutput, Failure> {
    let input = ExplainInput {
        execution_id,
        step_id,
        at_least: None,
    };
    api.ask(OperationName::PolicyExplain, &input).await
}

fn explained(screen: Screen, output: &ExplainOutput, facts: bool) -> String {
    let mut lines = vec![format!(
        "{} {}, risk {}",
        screen.bold("verdict    "),
        screen.state(output.verdict.as_str()),
        screen.state(output.risk_tier.as_str())
    )];
    for reason in output.reasons.iter().flatten() {
        lines.push(format!("{} {}", screen.bold("reason     "), plain(reason)));
    }
    lines.push(format!(
        "{} {}",
        screen.bold("bundle     "),
        plain(&output.policy_version)
    ));
    if let Some(again) = &output.reevaluation {
        lines.push(format!(
            "{} {}",
            screen.bold("again      "),
            judged_again(screen, again)
        ));
    }
    for policy in output.policies.iter().flatten() {
        lines.push(String::new());
        lines.push(screen.bold(&plain(&policy.id)));
        for (name, said) in policy.annotations.iter().flatten() {
            lines.push(screen.faint(&format!("  @{}: {}", plain(name), plain(said))));
        }
        for line in policy.text.as_deref().unwrap_or_default().lines() {
            lines.push(format!("  {}", plain(line)));
        }
    }
    if let Some(seen) = output.facts.as_ref().filter(|_| facts) {
        lines.push(String::new());
        lines.push(screen.bold("facts"));
        lines.push(pretty(&Value::Object(seen.clone()), "  "));
    }
    lines.join("\n")
}

fn judged_again(screen: Screen, again: &Reevaluation) -> String {
    match (again.same, &again.reason) {
        (Some(true), _) => screen.good("the same comes out of the recorded facts"),
        (Some(false), _) => {
            let verdict = again.verdict.map_or("", |verdict| verdict.as_str());
            let steps = again.steps.iter().flatten();
            let steps: Vec<_> = steps.map(ToString::to_string).collect();
            screen.alert(&format!(
                "it comes out otherwise: {verdict} {}",
                steps.join(", ")
            ))
        }
        (None, reason) => plain(reason.as_deref().unwrap_or("it cannot be told")),
    }
}
