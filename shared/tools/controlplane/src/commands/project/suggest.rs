//! `suggest`: prints rules that would have saved approvals. It changes nothing.

use client::failure::Failure;
use contracts::time::Timestamp;
use project::{
    loaded::Project,
    suggest::{self, Report, SAVED_MIN, Suggestion},
    workspace::Workspace,
};
use terminal::{
    screen::{Screen, count, sanitize_text},
    session::GlobalArgs,
};

use crate::arguments::{ProjectArgs, parse_timestamp};

#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    project: ProjectArgs,
    /// Read the calls since this time
    #[arg(long, value_name = "WHEN", default_value = "7d", value_parser = parse_timestamp)]
    since: Timestamp,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let file = &args.project.existing();
    let project = Project::load(file)?;
    let session = global.session("admin")?;
    let workspace = Workspace::fetch(&session.api, super::location_of(global, file), None).await?;
    let report = suggest::report(&session.api, &project, &workspace, args.since).await?;
    let screen = session.screen;
    screen.print_result(&report, || render(screen, &report, &project.file_name()));
    Ok(())
}

fn render(screen: Screen, report: &Report, file: &str) -> String {
    let mut lines = vec![format!(
        "{} in {} since {}",
        count(report.approvals, "approval"),
        count(report.requests, "request"),
        report.since
    )];
    lines.extend(
        report
            .warnings
            .iter()
            .map(|it| screen.waiting(&format!("warning: {it}"))),
    );
    if report.suggestions.is_empty() {
        lines.push(if report.approvals < SAVED_MIN {
            "no rules to suggest yet: approve some calls first, or look further back with `--since 30d`".to_owned()
        } else {
            format!("no new rule would have saved {SAVED_MIN} of them: `controlplane log ID` shows why a call needed approval")
        });
        return lines.join("\n");
    }
    lines.push(format!(
        "Nothing was changed. Paste one rule per tool into {file}. The narrowest is listed first."
    ));
    let mut tool = "";
    for suggestion in &report.suggestions {
        if suggestion.tool != tool {
            tool = &suggestion.tool;
            lines.push(format!("\n{}", screen.bold(&sanitize_text(tool))));
        }
        lines.push(format!("\n{}", render_suggestion(screen, suggestion)));
    }
    lines.join("\n")
}

/// Everything but the rule is a YAML comment, so that the whole block can be pasted.
fn render_suggestion(screen: Screen, suggestion: &Suggestion) -> String {
    let comment = |text: &str| format!("  # {}", sanitize_text(text));
    let position = match suggestion.before_rule {
        Some(number) => format!("above rule {number}"),
        None => "at the end of `rules:`".to_owned(),
    };
    let saved = count(suggestion.saved, "approval");
    let mut lines = vec![comment(&format!(
        "Would have saved {saved}. Add it {position}."
    ))];
    if suggestion.rejected.is_empty() && suggestion.unchecked.is_empty() {
        lines.push(comment(
            "Every rejected call would still have been stopped, by a rule or by its task.",
        ));
    }
    for (label, calls) in [
        ("WOULD HAVE ALLOWED", &suggestion.rejected),
        ("MAY HAVE ALLOWED", &suggestion.unchecked),
    ] {
        lines.extend(calls.iter().map(|it| {
            screen.alert(&comment(&format!(
                "{label} {}  {} ({})",
                it.execution_id.short(),
                it.title,
                it.outcome
            )))
        }));
    }
    lines.extend(
        suggestion
            .warnings
            .iter()
            .map(|it| screen.waiting(&comment(it))),
    );
    lines.push(suggestion.yaml.trim_end().to_owned());
    lines.join("\n")
}
