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

#[derive(Debug, Serialize)]
pub struct Report {
    wrong: usize,
    groups: Vec<Group>,
}

/// Runs all checks. Exits with 0 if there are no problems, 1 if there are any, and 3 if nothing is reachable.
pub async fn run(args: Args, global: &GlobalArgs) -> Result<ExitCode, Failure> {
    let local_context_file = (!global.is_logged_in()).then(|| global.context_file());
    let setup = Setup::resolve(args, global.context(), local_context_file.as_deref())?;
    let probes = addresses::probe_all(&setup).await;
    let broker = broker::inspect(&setup).await?;
    let is_reached = broker.is_reachable() || probes.iter().any(addresses::Probe::is_reachable);
    let clocks = clocks::collect_readings(&probes, &broker);
    let mut groups = vec![
        Group {
            about: "addresses",
            findings: addresses::evaluate(&probes),
        },
        Group {
            about: "certificates",
            findings: certificates::check(&setup).await,
        },
        Group {
            about: "broker",
            findings: broker::evaluate(&broker),
        },
    ];
    if is_reached {
        groups.extend([
            Group {
                about: "permissions",
                findings: permissions::check(&setup, &broker).await?,
            },
            Group {
                about: "clocks",
                findings: clocks::evaluate(&clocks),
            },
            Group {
                about: "disk",
                findings: disk::check(&setup, &broker),
            },
            Group {
                about: "backup",
                findings: Box::pin(backup::check(&setup, &broker)).await?,
            },
            Group {
                about: "restore",
                findings: Vec::from_iter(restore::check(&setup).await),
            },
            Group {
                about: "evidence",
                findings: checkpoints::check(&setup).await.into_iter().collect(),
            },
            Group {
                about: "people",
                findings: access::check(&setup, &broker, &global.command_prefix()).await?,
            },
            Group {
                about: "agents",
                findings: ops::doctor::agents::check(&setup).await,
            },
            Group {
                about: "publishers",
                findings: publishers::check(&setup).await,
            },
            Group {
                about: "policy",
                findings: ops::doctor::trial::check(&setup)
                    .await
                    .into_iter()
                    .collect(),
            },
            Group {
                about: "workers",
                findings: workers::check(&setup).await,
            },
            Group {
                about: "drafts",
                findings: ops::doctor::planners::check(&setup)
                    .await
                    .into_iter()
                    .collect(),
            },
            Group {
                about: "notices",
                findings: notices::check(&setup).await,
            },
            Group {
                about: "incidents",
                findings: incidents::check(&setup).await.into_iter().collect(),
            },
            Group {
                about: "erasure",
                findings: ops::doctor::erasure::check(&setup)
                    .await
                    .unwrap_or_default(),
            },
            Group {
                about: "workspaces",
                findings: unchecked_workspaces(global),
            },
        ]);
    }
    Ok(print_report(global.screen(), groups, is_reached))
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
