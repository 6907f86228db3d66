//! What a project's rules decide for each tool.

use contracts::plan::Verdict;
use project::report::{DEFAULT, Row};
use terminal::screen::{Screen, sanitize_text};

/// Lists the rows of each tool that a rule affects, and then the other tools by their result.
pub fn render(screen: Screen, rows: &[Row]) -> String {
    let shown: Vec<_> = rows
        .iter()
        .filter(|it| !is_left_to_hook(it, rows))
        .cloned()
        .collect();
    let has_hook = shown.len() < rows.len();
    let tools = shown.chunk_by(|one, other| one.tool == other.tool);
    let (plain, ruled): (Vec<_>, Vec<_>) =
        tools.partition(|it| matches!(it, [only] if only.by == DEFAULT && only.when.is_empty()));
    let mut lines = Vec::new();
    for rows in ruled {
        lines.extend(rows.first().map(|it| screen.bold(&sanitize_text(&it.tool))));
        for (index, row) in rows.iter().enumerate() {
            let when = match (row.when.as_str(), index) {
                ("", 0) => String::new(),
                ("", _) => ", otherwise".to_owned(),
                (when, _)
                    if ["up to", "for example", "but "]
                        .iter()
                        .any(|it| when.starts_with(it)) =>
                {
                    format!(", {when}")
                }
                (when, _) => format!(", if {when}"),
            };
            let by = screen.faint(&sanitize_text(&format!("[{}]", row.by)));
            lines.push(format!(
                "  {}{}  {by}",
                result(screen, row),
                sanitize_text(&when)
            ));
        }
    }
    let mut plain: Vec<_> = plain.into_iter().flatten().collect();
    plain.sort_by_key(|it| (it.verdict, &it.result));
    for rows in plain.chunk_by(|one, other| one.result == other.result) {
        lines.extend(
            rows.first()
                .map(|it| format!("{} {}", screen.bold("No rule:"), result(screen, it))),
        );
        for own in rows.chunk_by(|one, other| server(one) == server(other)) {
            let names: Vec<_> = own
                .iter()
                .filter_map(|it| Some(it.tool.split_once('/')?.1))
                .collect();
            lines.extend(
                own.first()
                    .map(|it| screen.item(server(it), &names.join(", "))),
            );
        }
    }
    if has_hook {
        lines.push(format!(
            "{} the hook's policy also applies: see `controlplane hook explain`",
            screen.bold("Coding agents:")
        ));
    }
    if lines.is_empty() {
        lines.push("the file has no tools yet".to_owned());
    }
    lines.join("\n")
}

fn is_of_hook(row: &Row) -> bool {
    let parts = row.tool.split_once('/');
    parts.is_some_and(|(skill, action)| {
        skill == hook::preset::SKILL && hook::ACTIONS.contains(&action)
    })
}

/// The hook's presets have a row for each effect of each action, and make some calls that a rule matches stricter.
fn is_left_to_hook(row: &Row, all: &[Row]) -> bool {
    let strictness = |it: &Row| (it.verdict, it.result.len());
    let is_milder =
        |it: &Row| it.tool == row.tool && it.by == row.by && strictness(it) < strictness(row);
    is_of_hook(row)
        && (row.by == DEFAULT || row.by.starts_with("coding-") || all.iter().any(is_milder))
}

/// Counts the tools of each server by what happens to their calls.
pub fn render_counts(screen: Screen, rows: &[Row]) -> String {
    let kinds = [
        (Some(Verdict::Autonomous), "automatic"),
        (Some(Verdict::Assist), "with approval"),
        (Some(Verdict::Blocked), "denied"),
        (None, "depending on the call"),
    ];
    let verdict = |rows: &[Row]| {
        let first = rows.first()?.verdict;
        rows.iter().all(|it| it.verdict == first).then_some(first)
    };
    let mut lines = Vec::new();
    let servers = rows.chunk_by(|one, other| server(one) == server(other));
    for own in servers.filter(|it| !it.iter().all(is_of_hook)) {
        let verdicts: Vec<_> = own
            .chunk_by(|one, other| one.tool == other.tool)
            .map(verdict)
            .collect();
        let describe = |(kind, label): &(Option<Verdict>, &str)| {
            let number = verdicts.iter().filter(|it| *it == kind).count();
            (number > 0).then(|| format!("{number} {label}"))
        };
        let counts: Vec<_> = kinds.iter().filter_map(describe).collect();
        let topic = if lines.is_empty() { "tools" } else { "" };
        let name = own.first().map_or("", server);
        lines.push(screen.labeled(topic, &format!("{name}: {}", counts.join(", "))));
    }
    if lines.is_empty() {
        lines.push(screen.labeled("tools", "the file has no tools yet"));
    }
    lines.join("\n")
}

fn server(row: &Row) -> &str {
    row.tool.split('/').next().unwrap_or_default()
}

fn result(screen: Screen, row: &Row) -> String {
    let text = sanitize_text(&row.result);
    match row.verdict {
        Verdict::Autonomous => screen.success(&text),
        Verdict::Assist => screen.waiting(&text),
        Verdict::Blocked => screen.alert(&text),
    }
}
