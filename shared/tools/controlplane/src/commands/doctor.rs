//! `doctor`: runs the health checks and prints their findings.

use std::{collections::BTreeSet, fs::DirEntry, io, process::ExitCode};

use client::{context::WorkspaceCredentials, failure::Failure};
use contracts::ids::WorkspaceId;
use ops::doctor::{
    access, addresses, backup, broker, certificates, checkpoints, clocks, disk,
    finding::{Finding, State},
    incidents, notices, permissions, publishers, restore,
    setup::{Args, Setup},
    workers,
};
use serde::Serialize;
use terminal::{
    screen::{Screen, count, sanitize_text},
    session::GlobalArgs,
};

/// The findings of one group of checks.
#[derive(Debug, Serialize)]
pub struct Group {
    about: &'static str,
    findings: Vec<Finding>,
}

impl Group {
    fn new(about: &'static str, findings: impl IntoIterator<Item = Finding>) -> Self {
        let findings = findings.into_iter().collect();
        Self { about, findings }
    }
}

#[derive(Debug, Serialize)]
pub struct Report {
    wrong: usize,
    groups: Vec<Group>,
}

/// Runs all checks. Exits with 0 if there are no problems, 1 if there are any, and 3 if nothing is reachable.
pub async fn run(args: Args, global: &GlobalArgs) -> Result<ExitCode, Failure> {
    let local_context_file = (!global.is_logged_in()).then(|| global.context_file());
    let mut setup = Setup::resolve(args, global.context(), local_context_file.as_deref())?;
    let probes = addresses::probe_all(&setup).await;
    let broker = broker::inspect(&setup).await?;
    let is_reached = broker.is_reachable() || probes.iter().any(addresses::Probe::is_reachable);
    let clocks = clocks::collect_readings(&probes, &broker);
    let mut groups = vec![
        Group::new("addresses", addresses::evaluate(&probes)),
        Group::new("certificates", certificates::check(&setup).await),
        Group::new("broker", broker::evaluate(&broker)),
    ];
    if let Some(api) = setup.api("admin").filter(|_api| is_reached) {
        let findings = ops::doctor::services::findings(&api).await;
        setup.is_api_failing = findings.is_err();
        let mut findings = findings.unwrap_or_else(|it| vec![it]);
        if !setup.is_api_failing {
            let is_local = setup.directory.is_some();
            findings.extend(ops::doctor::services::hosts(&api, is_local).await);
        }
        groups.push(Group::new("services", findings));
    }
    if is_reached {
        groups.extend([
            Group::new("permissions", permissions::check(&setup, &broker).await?),
            Group::new("clocks", clocks::evaluate(&clocks)),
            Group::new("disk", Box::pin(disk::check(&setup, &broker)).await),
            Group::new("backup", Box::pin(backup::check(&setup, &broker)).await?),
            Group::new("restore", restore::check(&setup).await),
            Group::new("evidence", checkpoints::check(&setup).await),
            Group::new(
                "people",
                access::check(&setup, &broker, &global.command_prefix()).await?,
            ),
            Group::new("agents", ops::doctor::agents::check(&setup).await),
            Group::new("publishers", publishers::check(&setup).await),
            Group::new("policy", ops::doctor::trial::check(&setup).await),
            Group::new(
                "workers",
                [workers::check(&setup).await, unavailable_tools(global)].concat(),
            ),
            Group::new("drafts", ops::doctor::planners::check(&setup).await),
            Group::new("channels", ops::doctor::channels::check(&setup).await),
            Group::new("notices", notices::check(&setup).await),
            Group::new("incidents", incidents::check(&setup).await),
            Group::new(
                "erasure",
                ops::doctor::erasure::check(&setup)
                    .await
                    .unwrap_or_default(),
            ),
            Group::new("workspaces", unchecked_workspaces(global)),
        ]);
    }
    Ok(print_report(global.screen(), groups, is_reached))
}

/// Reports the tools that `up` runs without, because they have never started.
fn unavailable_tools(global: &GlobalArgs) -> Vec<Finding> {
    let problems = local::up::project::unavailable::saved_problems(&global.context_sibling(""));
    let finding = |text: String| Finding {
        state: State::Wrong,
        text: terminal::screen::sanitize_text(
            &text.split_whitespace().collect::<Vec<_>>().join(" "),
        ),
        advice: None,
    };
    problems.into_values().map(finding).collect()
}

fn print_report(screen: Screen, mut groups: Vec<Group>, is_reached: bool) -> ExitCode {
    groups.retain(|group| !group.findings.is_empty());
    let findings = groups.iter().flat_map(|group| &group.findings);
    let wrong = findings.filter(|it| it.state == State::Wrong).count();
    let report = Report { wrong, groups };
    screen.print_result(&report, || render_report(screen, &report));
    ExitCode::from(match (is_reached, wrong) {
        (false, _) => 3,
        (true, 0) => 0,
        (true, _) => 1,
    })
}

/// Reports the other workspaces of a local control plane, because most checks cover only the context's workspace.
fn unchecked_workspaces(global: &GlobalArgs) -> Vec<Finding> {
    let Ok(context) = global.context() else {
        return Vec::new();
    };
    let saved = WorkspaceCredentials::file(&global.context_sibling(""), &context.workspace);
    let entries = saved
        .parent()
        .and_then(|it| it.read_dir().ok())
        .into_iter()
        .flatten();
    let name = |entry: io::Result<DirEntry>| {
        entry
            .ok()?
            .file_name()
            .to_str()?
            .strip_suffix(".json")?
            .parse()
            .ok()
    };
    let mut others: BTreeSet<WorkspaceId> = entries.filter_map(name).collect();
    others.remove(&context.workspace);
    let unchecked = |it| {
        Finding::unknown(format!(
            "`{it}` was not checked: run `doctor` again with `-w {it}`"
        ))
    };
    others.into_iter().map(unchecked).collect()
}

pub fn render_report(screen: Screen, report: &Report) -> String {
    let mut lines = Vec::new();
    for Group { about, findings } in &report.groups {
        let mut about = *about;
        for finding in findings {
            let mark = match finding.state {
                State::Well => screen.success("ok     "),
                State::Wrong => screen.alert("FAIL   "),
                State::Warning => screen.waiting("warning"),
                State::Unknown => screen.faint("unknown"),
            };
            let topic = screen.bold(&format!("{about:<12}"));
            lines.push(format!("{topic} {mark} {}", sanitize_text(&finding.text)));
            if let Some(advice) = &finding.advice {
                lines.push(format!("{:21}fix: {}", "", sanitize_text(advice)));
            }
            about = "";
        }
    }
    lines.push(render_total(screen, report));
    lines.join("\n")
}

fn render_total(screen: Screen, report: &Report) -> String {
    let findings = report.groups.iter().flat_map(|group| &group.findings);
    let warnings = findings.filter(|it| it.state == State::Warning).count();
    match (report.wrong as u64, warnings as u64) {
        (0, 0) => screen.success("no problems found"),
        (0, warnings) => screen.waiting(&format!("passed with {}", count(warnings, "warning"))),
        (wrong, _) => screen.alert(&format!("{} found", count(wrong, "problem"))),
    }
}
