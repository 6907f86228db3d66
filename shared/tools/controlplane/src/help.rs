//! The top-level `--help`, which lists the everyday commands first and groups the rest.

use std::fmt::Write as _;

use clap::Command;

/// The first group has no heading. Commands that no group names are listed last.
const GROUPS: [(&str, &[&str]); 6] = [
    (
        "",
        &[
            "init", "up", "down", "check", "status", "open", "log", "approve", "reject", "suggest",
        ],
    ),
    (
        "Connect agents and tools",
        &["mcp", "hook", "skill", "bridge", "drafter", "demo"],
    ),
    (
        "Share a control plane",
        &[
            "login",
            "context",
            "diff",
            "apply",
            "export",
            "policy",
            "user",
            "workspace",
            "notice",
            "schedule",
        ],
    ),
    (
        "Run and repair work",
        &[
            "intent",
            "plan",
            "execution",
            "approvals",
            "task",
            "hold",
            "incident",
            "inbox",
        ],
    ),
    (
        "Audit",
        &[
            "trace",
            "replay",
            "report",
            "evidence",
            "events",
            "access-log",
            "erasure",
            "retention",
        ],
    ),
    (
        "Operate",
        &[
            "doctor",
            "cluster",
            "backup",
            "restore",
            "erase",
            "install",
            "broker-config",
            "service",
            "bench",
        ],
    ),
];

pub fn with_groups(command: Command) -> Command {
    let is_grouped = |name: &str| GROUPS.iter().any(|it| it.1.contains(&name));
    let names: Vec<_> = command.get_subcommands().map(Command::get_name).collect();
    let width = names.iter().map(|it| it.len()).max().unwrap_or(0);
    let others: Vec<_> = names.into_iter().filter(|it| !is_grouped(it)).collect();
    let heading = command.get_styles().get_header();
    let literal = command.get_styles().get_literal();
    let mut list = format!("{heading}Commands:{heading:#}");
    for (title, names) in GROUPS.into_iter().chain([("Other", others.as_slice())]) {
        // Programs that read this list expect it to end at the first empty line.
        if !title.is_empty() {
            let _ = write!(list, "\n {heading}{title}:{heading:#}");
        }
        for name in names {
            let Some(about) = command.find_subcommand(name).and_then(Command::get_about) else {
                unreachable!("`{name}` is a command with a description")
            };
            let _ = write!(list, "\n  {literal}{name:width$}{literal:#}  {about}");
        }
    }
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{list}\n\n{heading}Common options:{heading:#}\n{{options}}{{after-help}}"
    );
    command.help_template(template)
}
