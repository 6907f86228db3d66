//! The targets of imported tools, and the tools that need a review.

use contracts::{ids::ActionName, task::FieldKinds};
use project::tools::review::Protection;
use terminal::screen::{Screen, sanitize_text};

/// Limits on text output. JSON output is not truncated.
const TOOLS_MAX: usize = 15;
const INPUTS_MAX: usize = 6;

/// Returns no lines if there is nothing to show.
pub fn render(screen: Screen, skills: &[Protection]) -> Vec<String> {
    let mut lines = Vec::new();
    let mut section = |title, explanation, tools: fn(&Protection) -> Vec<String>| {
        let listed = skills.iter().map(|it| (&it.skill, tools(it)));
        let listed = listed.filter(|it| !it.1.is_empty());
        let items: Vec<_> = listed
            .map(|(skill, tools)| screen.item(skill, &shorten(tools, TOOLS_MAX)))
            .collect();
        if !items.is_empty() {
            lines.push(format!("{} {explanation}", screen.bold(title)));
            lines.extend(items);
        }
    };
    section(
        "Targets:",
        "checked for injection in tasks (`task open`), not for plain clients",
        |it| it.targets.iter().map(describe).collect(),
    );
    section(
        "Unprotected:",
        "no target is known, so no origin is checked; set `targets`",
        |it| it.unprotected.iter().map(ToString::to_string).collect(),
    );
    section(
        "Assumed reads:",
        "the server gives no hints; confirm or correct `effect`",
        |it| it.assumed_reads.iter().map(ToString::to_string).collect(),
    );
    if !lines.is_empty() {
        lines.insert(0, String::new());
    }
    lines
}

pub fn render_warnings(screen: Screen, warnings: &[String]) -> impl Iterator<Item = String> {
    warnings
        .iter()
        .map(move |it| screen.waiting(&format!("warning: {}", sanitize_text(it))))
}

fn describe((tool, targets): (&ActionName, &FieldKinds)) -> String {
    let inputs = targets.iter().map(|(pointer, kind)| {
        let name = pointer
            .replace("/*", "")
            .trim_start_matches('/')
            .replace('/', ".");
        if kind.base() == "links" {
            format!("links in {name}")
        } else {
            name
        }
    });
    format!("{tool} ({})", shorten(inputs.collect(), INPUTS_MAX))
}

fn shorten(mut names: Vec<String>, max: usize) -> String {
    if names.len() > max {
        let more = names.split_off(max).len();
        names.push(format!("{more} more in `--json`"));
    }
    names.join(", ")
}
