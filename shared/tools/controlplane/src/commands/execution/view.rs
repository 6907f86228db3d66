//! Fetches an execution and formats it as text.

use client::{failure::format_findings, votes::open_approvals};
use contracts::{
    batch::list_order,
    operations::{
        execution::{ExecutionRecord, StepStatus, StepSummary},
        explanation::Standing,
        trace::StepValues,
    },
    schedule::Occurrence,
    step_error::StepError,
};
use domain::record::explanation::explain_execution;
use terminal::screen::{Screen, count, pretty_json, sanitize_text};

use crate::output::execution::{describe_terms, unknown_outcome_warnings};

/// Formats the inputs and output of a step.
pub fn render_values(screen: Screen, values: &StepValues) -> String {
    let mut lines = vec![screen.bold(&sanitize_text(values.step_id.as_str()))];
    for (topic, value) in [
        ("inputs", &values.inputs),
        ("output", &values.output),
        ("native result", &values.native),
    ] {
        let shown = value.as_ref().map(|value| pretty_json(value, "  "));
        lines.extend(shown.map(|shown| format!("{topic}\n{shown}")));
    }
    for question in values.questions.iter().flatten() {
        lines.push(format!(
            "question {}\n{}",
            question.question_id,
            pretty_json(&question.request, "  ")
        ));
        lines.push(match &question.response {
            Some(response) => format!("answer\n{}", pretty_json(response, "  ")),
            None => "not answered".to_owned(),
        });
    }
    if let Some(deviations) = &values.deviations {
        lines.push("deviations from the output schema".to_owned());
        lines.extend(format_findings(deviations.iter()).map(|line| format!("  {line}")));
    }
    lines.join("\n")
}

/// Formats an execution as text.
pub fn render_execution(screen: Screen, record: &ExecutionRecord) -> String {
    let mut lines = Vec::new();
    let mut add_line = |topic: &str, text: String| {
        if !text.is_empty() {
            lines.push(format!("{} {text}", screen.bold(&format!("{topic:<11}"))));
        }
    };
    add_line("execution", record.execution_id.to_string());
    for warning in unknown_outcome_warnings(record) {
        add_line("warning", screen.alert(&warning));
    }
    add_line("status", screen.state(record.status.as_str()));
    for preview in explain_execution(record)
        .iter()
        .filter(|it| it.kind == Standing::Observed)
    {
        add_line("preview", preview.text.clone());
    }
    add_line(
        "request",
        record
            .text
            .as_deref()
            .map(sanitize_text)
            .unwrap_or_default(),
    );
    add_origin(record, &mut add_line);
    add_line("created", record.created_at.to_string());
    add_line("updated", record.updated_at.to_string());
    if let Some(hash) = &record.plan_hash {
        add_line("plan", hash.to_string());
    }
    if let Some(verdict) = record.verdict {
        let tier = record.risk_tier.map_or("", |tier| tier.as_str());
        add_line(
            "verdict",
            format!(
                "{}{}, risk {}",
                screen.state(verdict.as_str()),
                confirmation_suffix(record),
                screen.state(tier)
            ),
        );
    }
    if let Some(failure) = &record.failure {
        let message = failure
            .message
            .as_deref()
            .map(|text| format!(": {}", sanitize_text(text)));
        let text = format!(
            "{}{}",
            sanitize_text(&failure.code),
            message.unwrap_or_default()
        );
        add_line("failure", screen.alert(&text));
    }
    for held in record.held.iter().flatten() {
        let reason = sanitize_text(held.hold.reason.as_deref().unwrap_or("no reason given"));
        let text = format!("placed by {}: {reason}", held.hold.placed_by);
        add_line("hold", screen.waiting(&text));
    }
    for comment in record.comments.iter().flatten() {
        let by = &comment.by;
        let at = comment.at;
        let text = sanitize_text(&comment.text);
        add_line("comment", format!("{by} at {at}: {text}"));
    }
    for finding in format_findings(record.findings.iter().flatten()) {
        add_line("finding", finding);
    }
    for warning in format_findings(record.warnings.iter().flatten()) {
        add_line("warning", screen.waiting(&warning));
    }
    let steps = record.steps.as_deref().unwrap_or_default();
    if !steps.is_empty() {
        lines.extend(render_steps(screen, record, steps));
    }
    lines.join("\n")
}

/// Adds who requested an execution, and how.
fn add_origin(record: &ExecutionRecord, add_line: &mut impl FnMut(&str, String)) {
    if let Some(actor) = &record.actor {
        let channel = record
            .channel_key
            .as_deref()
            .map(|key| format!(" via {}", sanitize_text(key)));
        add_line(
            "requester",
            format!("{}{}", actor.id, channel.unwrap_or_default()),
        );
    }
    if let Some(url) = record.message.as_ref().and_then(|it| it.url.as_deref()) {
        add_line("message", sanitize_text(url));
    }
    if let Some(key) = &record.cloud_event {
        add_line(
            "event",
            sanitize_text(&format!("{} from {}", key.id, key.source)),
        );
    }
    if let Some(Occurrence { id, at, .. }) = &record.schedule {
        add_line("schedule", format!("{id}, due at {at}"));
    }
    if let Some(task) = record.task_id {
        add_line("task", task.to_string());
    }
}

fn render_steps(screen: Screen, record: &ExecutionRecord, steps: &[StepSummary]) -> Vec<String> {
    let mut lines = vec![String::new(), steps_table(screen, steps)];
    let rules = steps.iter().filter_map(describe_condition);
    let rules: Vec<String> = rules
        .chain(describe_compensation(record))
        .chain(steps.iter().flat_map(|it| describe_batch(it, steps)))
        .chain(steps.iter().filter_map(describe_tolerated_failure))
        .collect();
    if !rules.is_empty() {
        lines.push(String::new());
        lines.extend(rules);
    }
    let waits = steps.iter().filter_map(describe_awaited_worker);
    let waits = waits.chain(steps.iter().filter_map(describe_schema_mismatch));
    let notes = (waits.map(|line| screen.waiting(&line)))
        .chain(steps.iter().filter_map(describe_correction))
        .chain(steps.iter().flat_map(describe_earlier_runs))
        .chain(steps.iter().filter_map(describe_resolution));
    lines.extend(notes.flat_map(|note| [String::new(), note]));
    for (step, approval) in open_approvals(steps) {
        lines.push(String::new());
        lines.push(format!(
            "{} {}",
            screen.waiting(&format!("`{step}` is waiting for approval:")),
            sanitize_text(&approval.reason)
        ));
        lines.push(describe_terms(approval));
    }
    lines
}

fn steps_table(screen: Screen, steps: &[StepSummary]) -> String {
    let mut steps: Vec<_> = steps.iter().collect();
    steps.sort_by_cached_key(|it| list_order(&it.id));
    let rows: Vec<_> = steps
        .iter()
        .filter(|step| is_displayed(step))
        .map(|step| {
            vec![
                step.id.to_string(),
                format!("{}@{}/{}", step.uses.key, step.uses.version, step.action),
                step.status.as_str().to_owned(),
                step.attempts.to_string(),
                step.verdict
                    .map_or("", |verdict| verdict.as_str())
                    .to_owned(),
                step.tier.map_or("", |tier| tier.as_str()).to_owned(),
                step.error_code.clone().unwrap_or_default(),
            ]
        })
        .collect();
    let headings = [
        "STEP", "USES", "STATUS", "ATTEMPTS", "VERDICT", "RISK", "ERROR",
    ];
    screen.table(&headings, &rows)
}

/// Returns whether a step is displayed. A compensation step is hidden until the rollback reaches it.
fn is_displayed(step: &StepSummary) -> bool {
    let is_omitted = step.status == StepStatus::Skipped && step.skipped_because.is_none();
    let is_idle = is_omitted || step.status == StepStatus::Pending;
    step.undoes.is_none() || !is_idle
}

/// Describes which steps are compensated if the run fails, and which are not.
fn describe_compensation(record: &ExecutionRecord) -> Vec<String> {
    let steps = record.steps.iter().flatten();
    let steps = steps.filter(|step| step.status == StepStatus::Pending && step.item_of.is_none());
    let mut lines: Vec<String> = steps
        .filter_map(|step| {
            let action = format!("{}/{}", step.uses.key, step.action);
            let compensated = step.undoes.as_ref()?;
            Some(format!(
                "`{compensated}` is compensated by {action} if the run fails"
            ))
        })
        .collect();
    if !lines.is_empty()
        && let Some(ids) = &record.not_undone
    {
        let ids: Vec<String> = ids.iter().map(|id| format!("`{id}`")).collect();
        lines.push(format!("no compensation for {}", ids.join(", ")));
    }
    lines
}

/// Describes the items of a batch.
fn describe_batch(step: &StepSummary, all: &[StepSummary]) -> Vec<String> {
    let Some(batch) = &step.batch else {
        return Vec::new();
    };
    let is_finished =
        |it: &&StepSummary| matches!(it.status, StepStatus::Completed | StepStatus::Compensated);
    let listed = all
        .iter()
        .filter(|it| it.item_of.as_ref() == Some(&step.id) && it.undoes.is_none())
        .filter(is_finished)
        .count();
    let note = if listed < (batch.completed + batch.compensated) as usize {
        "; only the latest are listed: use `trace` for all"
    } else {
        ""
    };
    let dropped = batch.dropped.iter().map(|it| {
        format!(
            "`{}` was dropped by {}: {}",
            it.step_id,
            it.by,
            sanitize_text(&it.reason)
        )
    });
    [format!("`{}` has {}{note}", step.id, batch.describe())]
        .into_iter()
        .chain(dropped)
        .collect()
}

/// Describes the failure of a batch item, or of a step after which the run continued.
fn describe_tolerated_failure(step: &StepSummary) -> Option<String> {
    if !step.is_isolated_failure() {
        return None;
    }
    let message = step.error_message.as_deref()?;
    Some(format!("`{}` failed: {}", step.id, sanitize_text(message)))
}

/// Describes why a step was skipped, or else its condition.
fn describe_condition(step: &StepSummary) -> Option<String> {
    let id = &step.id;
    if !is_displayed(step) {
        return None;
    }
    if let Some(reason) = &step.skipped_because {
        return Some(format!("`{id}` was skipped: {}", sanitize_text(reason)));
    }
    let when = step.when.as_deref()?;
    Some(format!("`{id}` has the condition {}", sanitize_text(when)))
}

/// Describes a step that is waiting for a worker and will run as soon as one connects.
fn describe_awaited_worker(step: &StepSummary) -> Option<String> {
    let next = step.next_attempt_at?;
    let is_awaited = step.error_code.as_deref() == Some(StepError::NoWorker.as_str());
    is_awaited.then(|| {
        let cause = step
            .error_message
            .as_deref()
            .map(sanitize_text)
            .unwrap_or_default();
        format!(
            "`{}` is waiting for a worker: {cause}; next attempt at {next}",
            step.id
        )
    })
}

/// Warns about an output that was kept although it does not match its schema.
fn describe_schema_mismatch(step: &StepSummary) -> Option<String> {
    let deviations = count(step.output_deviations?.into(), "deviation");
    Some(format!(
        "the output of `{}` has {deviations} from its schema: list them with `--payloads`",
        step.id
    ))
}

/// Describes who corrected a step's inputs.
fn describe_correction(step: &StepSummary) -> Option<String> {
    let entry = step.corrected.as_ref()?;
    let by = &entry.by;
    let at = entry.at;
    let reason = sanitize_text(&entry.reason);
    Some(format!(
        "{by} corrected the inputs of `{}` at {at}: {reason}",
        step.id
    ))
}

/// Describes the effects of the step's earlier runs.
fn describe_earlier_runs(step: &StepSummary) -> impl Iterator<Item = String> {
    let effects = step.earlier_effects.iter().flatten();
    effects.map(|effect| format!("`{}`, in an earlier run: {}", step.id, effect.headline()))
}

/// Describes how an operator resolved a step.
fn describe_resolution(step: &StepSummary) -> Option<String> {
    let entry = step.resolved.as_ref()?;
    let outcome = entry.resolution.told();
    let by = &entry.by;
    let at = entry.at;
    let reason = sanitize_text(&entry.reason);
    Some(format!(
        "{by} reported at {at} that `{}` {outcome}: {reason}",
        step.id
    ))
}

/// Returns the condition of a verdict, to follow its name.
fn confirmation_suffix(record: &ExecutionRecord) -> &'static str {
    let mut steps = record.steps.iter().flatten();
    if steps.any(|it| it.confirmation.is_some() && it.blocked_at.is_none()) {
        " if the end user confirms"
    } else {
        ""
    }
}
