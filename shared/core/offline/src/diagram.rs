//! Draws a plan as text or as a Mermaid flowchart.

use std::collections::BTreeMap;

use contracts::{ids::StepId, wording::sanitize_text};

use crate::report::Report;

/// Draws one line for each stage. A step is in the stage after the last of its dependencies, and names them unless it
/// waits for that whole stage.
pub fn text(report: &Report) -> String {
    let mut stage_of: BTreeMap<&StepId, usize> = BTreeMap::new();
    let mut placed = Vec::new();
    let mut stages: BTreeMap<usize, Vec<String>> = BTreeMap::new();
    for step in report.steps.iter().filter(|it| it.compensates.is_none()) {
        let earlier = step
            .needs
            .iter()
            .chain(&step.after)
            .filter_map(|it| stage_of.get(it));
        let stage = earlier.max().map_or(0, |it| it + 1);
        let dependencies: Vec<_> = step
            .needs
            .iter()
            .chain(&step.after)
            .map(StepId::as_str)
            .collect();
        placed.push((stage, step, dependencies));
        stage_of.insert(&step.id, stage);
    }
    for (stage, step, dependencies) in placed {
        let mut previous = stage_of.iter().filter(|(_, it)| **it + 1 == stage);
        let waits_for_all = previous.all(|(id, _)| dependencies.contains(&id.as_str()));
        let source = if waits_for_all {
            String::new()
        } else {
            format!(" ← {}", dependencies.join(", "))
        };
        let mark = if step.when.is_some() { "?" } else { "" };
        stages
            .entry(stage)
            .or_default()
            .push(format!("[{}{mark}{source}]", step.id));
    }
    let lines: Vec<_> = stages.values().map(|it| it.join(" ")).collect();
    lines.join("\n  ↓\n")
}

pub fn mermaid(report: &Report) -> String {
    // Nodes are numbered, because a step ID such as `end` is a Mermaid keyword.
    let numbers: BTreeMap<_, _> = report
        .steps
        .iter()
        .map(|it| &it.id)
        .zip(0_usize..)
        .collect();
    let mut lines = vec!["flowchart TD".to_owned()];
    for (number, step) in report.steps.iter().enumerate() {
        let mut label = vec![escape(step.id.as_str()), escape(&step.uses)];
        label.extend(step.when.as_ref().map(|it| format!("when {}", escape(it))));
        label.extend(step.control.iter().map(|it| escape(it)));
        label.push(format!(
            "{}{}",
            step.result(),
            if step.provisional {
                " (provisional)"
            } else {
                ""
            }
        ));
        lines.push(format!(
            "  s{number}[\"{}\"]:::{}",
            label.join("<br>"),
            step.result()
        ));
        let edges: Vec<_> = match &step.compensates {
            Some(original) => vec![(original, "-. rollback .->")],
            None => step
                .needs
                .iter()
                .map(|it| (it, "-->"))
                .chain(step.after.iter().map(|it| (it, "-. after .->")))
                .collect(),
        };
        lines.extend(edges.into_iter().filter_map(|(from, arrow)| {
            Some(format!("  s{} {arrow} s{number}", numbers.get(from)?))
        }));
    }
    let colors = [
        ("autonomous", "#2da44e"),
        ("assist", "#bf8700"),
        ("blocked", "#cf222e"),
        ("skipped", "#8c959f"),
    ];
    lines.extend(
        colors.map(|(class, color)| format!("  classDef {class} stroke:{color},stroke-width:2px")),
    );
    lines.join("\n")
}

/// Replaces the characters that Mermaid, Markdown or HTML could interpret with entity codes.
fn escape(text: &str) -> String {
    let escape = |it: char| {
        if it.is_ascii_punctuation() && !"./-,=".contains(it) {
            format!("#{};", u32::from(it))
        } else {
            it.to_string()
        }
    };
    sanitize_text(text).chars().map(escape).collect()
}
