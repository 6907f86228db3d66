//! `policy activate|simulate|test|check|explain|list|get|default`
//!
//! * [`simulate`]: evaluates past executions against a bundle
//! * [`test`]: runs test cases without a server

mod simulate;
mod test;

use std::path::{Path, PathBuf};

use client::{
    api::Api,
    calls::{activate_policy, policy, untrusted_skills},
    failure::Failure,
};
use contracts::{
    bundle::Bundle,
    canonical::Digest,
    ids::{ExecutionId, StepId},
    operations::policy::{
        BundleSummary, ExplainInput, ExplainOutput, GetOutput, ListInput, ListOutput, Reevaluation,
    },
    position::Positions,
    problem::Code,
    registry::OperationName,
    time::Timestamp,
};
use domain::policy::NO_POLICY;
use serde_json::{Value, json};
use terminal::{
    screen::{Screen, count, pretty_json, sanitize_text},
    session::GlobalArgs,
};

use crate::{
    base_version,
    output::approvers,
    output::{bundle_findings, policy_references},
};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Activate a policy bundle
    Activate {
        /// A directory with `*.cedar` files and `bundle.json` (thresholds, trust), a single JSON bundle file, or a
        /// hash from `policy list`
        bundle: String,
        /// Fail unless this bundle is active [default: the one that was active at `policy get --write`]
        #[arg(long, value_name = "HASH")]
        based_on: Option<Digest>,
        /// What the bundle changes, and why, for `policy list` and the console
        #[arg(long, short, value_name = "TEXT")]
        message: Option<String>,
    },
    /// Evaluate past executions against a bundle and report the verdicts that would change
    Simulate(simulate::Args),
    /// Validate a bundle and, if a control plane is reachable, check its references to installed skills
    Check {
        /// A directory with `*.cedar` files and `bundle.json`, or a single JSON bundle file
        bundle: PathBuf,
        /// Exit with 1 if there are warnings, such as a misspelled action name
        #[arg(long)]
        strict: bool,
    },
    /// Run test cases against a bundle, without a server
    Test(test::Args),
    /// Explain the verdict on a plan or step
    Explain {
        /// Execution ID
        execution: ExecutionId,
        /// Step to explain; defaults to the whole plan
        step: Option<StepId>,
        /// Include the facts that the policies were evaluated on
        #[arg(long)]
        facts: bool,
    },
    /// List submitted bundles, newest first
    List {
        /// Maximum number of bundles to list
        #[arg(long, default_value_t = 20)]
        limit: u32,
        /// Return data at least as recent as this log position, taken from an earlier response
        #[arg(long, value_name = "POSITION")]
        at_least: Option<Positions>,
    },
    /// Show a bundle as it was submitted
    Get {
        /// Bundle hash, as shown by `policy list`; defaults to the active bundle
        hash: Option<Digest>,
        /// Write the bundle to this directory, so that you can edit and activate it
        #[arg(long, value_name = "DIR")]
        write: Option<PathBuf>,
        /// Return data at least as recent as this log position, taken from an earlier response
        #[arg(long, value_name = "POSITION")]
        at_least: Option<Positions>,
    },
    /// Show the default bundle included in this build
    Default {
        /// Write the bundle to this directory, so that you can edit and activate it
        #[arg(long, value_name = "DIR")]
        write: Option<PathBuf>,
    },
}

pub async fn run(command: Command, global: &GlobalArgs) -> Result<(), Failure> {
    match command {
        Command::Activate {
            bundle,
            based_on,
            message,
        } => activate(global, &bundle, based_on, message.as_deref()).await,
        Command::Simulate(args) => simulate::run(args, global).await,
        Command::Test(args) => test::run(&args, global.screen()).await,
        Command::Check { bundle, strict } => {
            check(global, &crate::bundle_files::read(&bundle)?, strict).await
        }
        Command::Explain {
            execution,
            step,
            facts,
        } => {
            let session = global.session("admin")?;
            let output = explain(&session.api, execution, step).await?;
            let screen = session.screen;
            screen.print_result(&output, || render_explanation(screen, &output, facts));
            Ok(())
        }
        Command::List { limit, at_least } => list(global, limit, at_least).await,
        Command::Get {
            hash,
            write,
            at_least,
        } => {
            let session = global.session("admin")?;
            let output = policy(&session.api, hash, at_least).await?;
            if let Some(directory) = write {
                let active = match hash {
                    None => Some(output.summary.hash),
                    Some(_) => find_bundle(&session.api, None)
                        .await?
                        .map(|it| it.summary.hash),
                };
                crate::bundle_files::write(global, &directory, &output.bundle, active)?;
                return base_version::write_original(&directory, output.summary.hash);
            }
            let screen = session.screen;
            screen.print_result(&output, || {
                let summary = render_bundle(screen, &output.summary);
                let found = output
                    .findings
                    .iter()
                    .map(|it| bundle_findings::render(&output.bundle, it));
                let lines: Vec<_> = [summary].into_iter().chain(found).collect();
                format!(
                    "{}\n\n{}",
                    lines.join("\n"),
                    render_policies(&output.bundle)
                )
            });
            Ok(())
        }
        Command::Default { write } => default(global, write.as_deref()),
    }
}

async fn activate(
    global: &GlobalArgs,
    name: &str,
    based_on: Option<Digest>,
    message: Option<&str>,
) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let api = &session.api;
    let screen = session.screen;
    let path = Path::new(name);
    let written = load_bundle(api, name).await?;
    let mut bundle = written.clone();
    if path.exists()
        && let Some(keys) = global.context()?.keys
        && local::up::bootstrap::adopt_bundle(&mut bundle, &keys)?
    {
        let text =
            "the bundle is for development, so it also trusts this control plane's development key";
        screen.with_notes_to_stderr().note("trust", text);
    }
    let unknown = policy_references::warnings(api, &bundle).await;
    for warning in warnings(&bundle, global).await.into_iter().chain(unknown) {
        screen.line(&screen.waiting(&format!("warning: {warning}")));
    }
    // An activation needs neither the projector nor the grant to read policies.
    let active = find_bundle(api, None).await.ok();
    let current = active
        .as_ref()
        .map(|found| found.as_ref().map_or(NO_POLICY, |it| it.summary.hash));
    let based_on = match based_on {
        Some(hash) => Some(hash),
        None => exported_base(api, path, &written).await?,
    };
    let based_on = based_on.or(current);
    let output = activate_policy(api, bundle.clone(), based_on, message)
        .await
        .map_err(|failure| base_version::explain_conflict(failure, "policy get --write DIR"))?;
    base_version::advance(screen, path, output.hash);
    if let Some(replaced) = active.flatten() {
        warn_about_removed_files(screen, &replaced, &bundle);
        for call in policy_references::newly_automatic(api, &replaced.bundle, &bundle).await {
            screen
                .with_notes_to_stderr()
                .note("automatic", &format!("now runs without approval: {call}"));
        }
    }
    screen.print_result(&output, || {
        format!("{}  {}", screen.success("activated"), output.hash)
    });
    // Ignore errors: the bundle is already active, even if this identity cannot list skills.
    if let Ok(Some(untrusted)) = untrusted_skills(api).await {
        super::skill::warn_about_untrusted(screen, &untrusted);
    }
    Ok(())
}

/// Returns the bundle that an export is based on. There is none if the export is unedited, which makes its activation
/// a rollback, or if it comes from another workspace, such as a staging one.
async fn exported_base(
    api: &Api,
    export: &Path,
    bundle: &Bundle,
) -> Result<Option<Digest>, Failure> {
    if bundle
        .hash()
        .is_ok_and(|hash| base_version::is_original(export, hash))
    {
        return Ok(None);
    }
    let base = base_version::read(export)?;
    if base.is_some() && matches!(find_bundle(api, base).await, Ok(None)) {
        return Ok(None);
    }
    Ok(base)
}

/// Returns the bundle with this hash, or the active one.
async fn find_bundle(api: &Api, hash: Option<Digest>) -> Result<Option<GetOutput>, Failure> {
    match policy(api, hash, None).await {
        Err(failure) if failure.has_code(Code::PolicyNotFound) => Ok(None),
        found => found.map(Some),
    }
}

/// Warns about files that only the replaced bundle has.
fn warn_about_removed_files(screen: Screen, active: &GetOutput, bundle: &Bundle) {
    let removed = active
        .bundle
        .policies
        .keys()
        .filter(|it| !bundle.policies.contains_key(*it));
    let names: Vec<_> = removed
        .map(|it| format!("`{}`", sanitize_text(it)))
        .collect();
    if !names.is_empty() {
        let warning = format!(
            "this bundle removes {}: to undo the activation, run `policy activate {}`",
            names.join(", "),
            active.summary.hash
        );
        screen.with_notes_to_stderr().note("warning", &warning);
    }
}

/// Fetches a bundle by hash, or reads it from files.
async fn load_bundle(api: &Api, name: &str) -> Result<Bundle, Failure> {
    let path = Path::new(name);
    match name.parse() {
        Ok(hash) if !path.exists() => Ok(policy(api, Some(hash), None).await?.bundle),
        Ok(_) | Err(_) => crate::bundle_files::read(path),
    }
}

async fn list(global: &GlobalArgs, limit: u32, at_least: Option<Positions>) -> Result<(), Failure> {
    let session = global.session("admin")?;
    let input = ListInput {
        limit: Some(limit),
        cursor: None,
        at_least,
    };
    let output: ListOutput = session.api.call(OperationName::PolicyList, &input).await?;
    let screen = session.screen;
    screen.print_result(&output, || {
        let row = |item: &BundleSummary| {
            let format_time = |at: Option<Timestamp>| at.map_or(String::new(), |at| at.to_string());
            vec![
                item.status.as_str().to_owned(),
                item.requested_by.to_string(),
                format_time(item.answered_at),
                format_time(item.replaced_at),
                item.hash.to_string(),
                sanitize_text(item.message.as_deref().unwrap_or_default()),
            ]
        };
        let rows: Vec<_> = output.items.iter().map(row).collect();
        let headings = ["STATUS", "REQUESTED BY", "FROM", "UNTIL", "HASH", "MESSAGE"];
        let table = screen.table(&headings, &rows);
        let summary = format!("{} of {}", rows.len(), output.total);
        format!("{table}\n{}", screen.faint(&summary))
    });
    Ok(())
}

fn render_bundle(screen: Screen, bundle: &BundleSummary) -> String {
    let by = sanitize_text(bundle.requested_by.as_str());
    let status = bundle.status.as_str();
    let at = bundle.requested_at;
    let message = bundle.message.as_deref();
    let message = message.map_or(String::new(), |it| format!(": {}", sanitize_text(it)));
    format!(
        "{}  {}\nrequested by {by} at {at}{message}",
        screen.state(status),
        bundle.hash
    )
}

/// Formats the policies, each headed by its file name.
fn render_policies(bundle: &Bundle) -> String {
    let policies = bundle.policies.iter();
    let texts: Vec<_> = policies
        .map(|(name, text)| {
            let lines: Vec<_> = text.lines().map(sanitize_text).collect();
            format!("// {}\n{}\n", sanitize_text(name), lines.join("\n"))
        })
        .collect();
    texts.join("\n")
}

async fn check(global: &GlobalArgs, bundle: &Bundle, strict: bool) -> Result<(), Failure> {
    let screen = global.screen();
    let findings = bundle_findings::find(bundle);
    let hash = bundle.hash().ok();
    let mut warnings = warnings(bundle, global).await;
    if findings.is_empty() {
        warnings.extend(policy_references::warnings_if_reachable(global, bundle).await);
    }
    let limits = ::policy::limits::describe::bundle_budgets(bundle);
    let report =
        json!({ "hash": hash, "findings": findings, "warnings": warnings, "limits": limits });
    screen.print_result(&report, || {
        let mut lines: Vec<_> = warnings.iter().map(|it| screen.waiting(it)).collect();
        for found in &findings {
            lines.push(bundle_findings::render(bundle, found));
        }
        if findings.is_empty() && let Some(hash) = hash {
            let policies = count(bundle.policies.len() as u64, "file");
            if global.is_logged_in() {
                lines.push(screen.faint("approvers and principals were not checked: the principals file is on the control plane's machine"));
            }
            let warned = match warnings.len() {
                0 => String::new(),
                number => format!(", {}", count(number as u64, "warning")),
            };
            lines.push(format!(
                "{}  {hash}, {policies}{warned}",
                screen.success("valid")
            ));
            lines.extend(
                limits
                    .iter()
                    .map(|it| format!("{}  {it}", screen.bold("limit"))),
            );
        }
        lines.join("\n")
    });
    let message = if !findings.is_empty() {
        "the bundle is invalid and would be rejected"
    } else if strict && !warnings.is_empty() {
        "the bundle has warnings, which `--strict` treats as errors"
    } else {
        return Ok(());
    };
    Err(Failure::Unsuccessful(message.to_owned()))
}

/// Prints or writes the default bundle, set to trust the keys of this control plane's publishers.
fn default(global: &GlobalArgs, write: Option<&Path>) -> Result<(), Failure> {
    let mut bundle = ::policy::defaults::default_bundle();
    let keys = global.context().ok().and_then(|context| context.keys);
    if let Some(keys) = keys {
        bundle.trust = ops::keys::load_trust(&keys)?;
    }
    if let Some(directory) = write {
        return crate::bundle_files::write(global, directory, &bundle, None);
    }
    global
        .screen()
        .print_result(&bundle, || render_policies(&bundle));
    Ok(())
}

/// Returns warnings if the bundle lacks policies, trusted publishers or approvers. Such a bundle is valid, but
/// probably a mistake.
async fn warnings(bundle: &Bundle, global: &GlobalArgs) -> Vec<String> {
    let approvers = approvers::approver_warnings(bundle, global).await;
    let engine = offline::diagnostics::load(bundle).ok();
    [
        offline::diagnostics::omissions(bundle, engine.as_ref()),
        approvers,
    ]
    .concat()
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
    api.call(OperationName::PolicyExplain, &input).await
}

fn render_explanation(screen: Screen, output: &ExplainOutput, facts: bool) -> String {
    let mut lines = vec![format!(
        "{} {}, risk {}",
        screen.bold("verdict    "),
        screen.state(output.verdict.as_str()),
        screen.state(output.risk_tier.as_str())
    )];
    for reason in output.reasons.iter().flatten() {
        lines.push(format!(
            "{} {}",
            screen.bold("reason     "),
            sanitize_text(reason)
        ));
    }
    lines.push(format!(
        "{} {}",
        screen.bold("bundle     "),
        sanitize_text(&output.policy_version)
    ));
    if let Some(reevaluation) = &output.reevaluation {
        lines.push(format!(
            "{} {}",
            screen.bold("reevaluated"),
            render_reevaluation(screen, reevaluation)
        ));
    }
    for policy in output.policies.iter().flatten() {
        lines.push(String::new());
        lines.push(screen.bold(&sanitize_text(&policy.id)));
        for (name, value) in policy.annotations.iter().flatten() {
            lines.push(screen.faint(&format!(
                "  @{}: {}",
                sanitize_text(name),
                sanitize_text(value)
            )));
        }
        for line in policy.text.as_deref().unwrap_or_default().lines() {
            lines.push(format!("  {}", sanitize_text(line)));
        }
    }
    if facts && let Some(recorded_facts) = &output.facts {
        lines.push(String::new());
        lines.push(screen.bold("facts"));
        lines.push(pretty_json(&Value::Object(recorded_facts.clone()), "  "));
    }
    lines.join("\n")
}

fn render_reevaluation(screen: Screen, reevaluation: &Reevaluation) -> String {
    match (reevaluation.same, &reevaluation.reason) {
        (Some(true), _) => screen.success("the recorded facts produce the same verdict"),
        (Some(false), _) => {
            let verdict = reevaluation.verdict.map_or("", |verdict| verdict.as_str());
            let steps = reevaluation.steps.iter().flatten();
            let steps: Vec<_> = steps.map(ToString::to_string).collect();
            screen.alert(&format!(
                "the verdict differs: {verdict} {}",
                steps.join(", ")
            ))
        }
        (None, reason) => sanitize_text(
            reason
                .as_deref()
                .unwrap_or("the result cannot be determined"),
        ),
    }
}
