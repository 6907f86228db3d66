//! `policy test`: runs test cases against a bundle, without a server.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::{failure::Failure, input::InputText};
use offline::{
    junit,
    suite::{CaseResult, Suite},
};
use serde_json::json;
use terminal::screen::{Screen, count, sanitize_text};

use crate::{bundle_files, offline_files, output::policy_references::unmatched_rule_warnings};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// A directory with `*.cedar` files and `bundle.json`, or a single JSON bundle file
    bundle: PathBuf,
    /// JSON or YAML files of test cases
    #[arg(required = true)]
    cases: Vec<PathBuf>,
    /// Also write the results to this `.xml` file, in JUnit format
    #[arg(long, value_name = "FILE", value_parser = parse_report_path)]
    junit: Option<PathBuf>,
    /// Fail if there is a rule that no case exercises, or a warning
    #[arg(long)]
    strict: bool,
}

/// Requires the extension, so that `--junit cases/*.yaml` cannot overwrite an input.
fn parse_report_path(text: &str) -> Result<PathBuf, &'static str> {
    let is_xml = Path::new(text)
        .extension()
        .is_some_and(|it| it.eq_ignore_ascii_case("xml"));
    is_xml
        .then(|| text.into())
        .ok_or("use a file name that ends in `.xml`")
}

pub async fn run(args: &Args, screen: Screen) -> Result<(), Failure> {
    let Outcome {
        mut results,
        untested,
        warnings,
    } = match run_cases(args).await {
        Ok(outcome) => outcome,
        Err(failure) => {
            // Replace the report of an earlier run, which CI would otherwise display.
            write_report(
                args,
                &[bundle_failure(
                    args,
                    "the files are valid",
                    &failure.chain(),
                )],
            )?;
            return Err(failure);
        }
    };
    if args.strict && !untested.is_empty() {
        let message = format!(
            "no case exercises {}",
            untested.iter().cloned().collect::<Vec<_>>().join(", ")
        );
        results.push(bundle_failure(args, "every rule is exercised", &message));
    }
    if args.strict && !warnings.is_empty() {
        results.push(bundle_failure(
            args,
            "every rule can match",
            &warnings.join("\n"),
        ));
    }
    let failed = results.iter().filter(|it| !it.failures.is_empty()).count();
    let passed = results.len() - failed;
    let report = json!({ "passed": passed, "failed": failed, "cases": results, "untestedRules": untested, "warnings": warnings });
    screen.print_result(&report, || {
        let mut lines: Vec<_> = results
            .iter()
            .flat_map(|it| render_case(screen, it))
            .collect();
        if !args.strict && !untested.is_empty() {
            lines.push(screen.waiting(&format!(
                "\n{} that no case exercises:",
                count(untested.len() as u64, "rule")
            )));
            lines.extend(untested.iter().map(|it| format!("  {it}")));
        }
        if !args.strict {
            for warning in &warnings {
                lines.push(screen.waiting(&format!("warning: {}", sanitize_text(warning))));
            }
        }
        lines.push(format!("\n{passed} passed, {failed} failed"));
        lines.join("\n")
    });
    write_report(args, &results)?;
    match failed {
        0 => Ok(()),
        _ => Err(Failure::Unsuccessful(format!(
            "{} failed",
            count(failed as u64, "case")
        ))),
    }
}

struct Outcome {
    results: Vec<CaseResult>,
    /// The rules that no case exercises.
    untested: BTreeSet<String>,
    /// The bundle's references to actions and inputs that none of the skills has.
    warnings: Vec<String>,
}

async fn run_cases(args: &Args) -> Result<Outcome, Failure> {
    let mut results = Vec::new();
    let mut untested = BTreeSet::new();
    let mut exempt = BTreeSet::new();
    let mut actions = BTreeMap::new();
    for file in &args.cases {
        let suite = read_suite(file)?;
        let workspace = offline_files::workspace(Some(&args.bundle), &suite.skills)?;
        untested = workspace.rules();
        results.extend(
            suite
                .cases
                .iter()
                .map(|it| it.run(&workspace, &file.to_string_lossy())),
        );
        actions.extend(
            workspace
                .actions()
                .into_iter()
                .map(|it| (it.uses.clone(), it)),
        );
        exempt.extend(suite.exempt_rules);
    }
    untested
        .retain(|rule| !exempt.contains(rule) && !results.iter().any(|it| it.rules.contains(rule)));
    let warnings = unmatched_rule_warnings(
        async { Some(actions.into_values().collect()) },
        &bundle_files::read(&args.bundle)?,
    )
    .await;
    Ok(Outcome {
        results,
        untested,
        warnings,
    })
}

/// Reads a file of cases, resolves its paths, and loads its drafts.
fn read_suite(file: &Path) -> Result<Suite, Failure> {
    let mut suite: Suite = InputText::read_file(file)?.document(&Suite::schema())?;
    let directory = file.with_file_name("");
    suite.skills = suite.skills.iter().map(|it| directory.join(it)).collect();
    for request in suite.requests_mut() {
        if let Some(path) = request.draft_file.take()
            && request
                .draft
                .replace(InputText::read_file(&directory.join(path))?.object()?)
                .is_some()
        {
            return Err(Failure::Usage(format!(
                "a request in `{}` has both `draft` and `draftFile`: remove one",
                file.display()
            )));
        }
    }
    Ok(suite)
}

fn bundle_failure(args: &Args, name: &str, message: &str) -> CaseResult {
    CaseResult {
        file: args.bundle.display().to_string(),
        name: name.to_owned(),
        failures: message.lines().map(str::to_owned).collect(),
        details: Vec::new(),
        rules: BTreeSet::new(),
    }
}

fn write_report(args: &Args, results: &[CaseResult]) -> anyhow::Result<()> {
    let Some(file) = &args.junit else {
        return Ok(());
    };
    fs::create_dir_all(file.with_file_name(""))
        .and_then(|()| fs::write(file, junit::document(results)))
        .with_context(|| format!("cannot write `{}`", file.display()))
}

fn render_case(screen: Screen, case: &CaseResult) -> Vec<String> {
    let name = sanitize_text(&case.name);
    if case.failures.is_empty() {
        return vec![format!("{}    {name}", screen.success("ok"))];
    }
    let heading = format!(
        "{}  {name} ({})",
        screen.alert("FAIL"),
        sanitize_text(&case.file)
    );
    let lines = case
        .failures
        .iter()
        .chain(&case.details)
        .map(|it| format!("        {}", sanitize_text(it)));
    [heading].into_iter().chain(lines).collect()
}
