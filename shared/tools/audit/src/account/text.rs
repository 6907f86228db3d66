//! Renders an audit report as human-readable text.

use contracts::{facts::Actor, operations::execution::StepSummary, plan::Mode};
use serde_json::Value;
use terminal::screen::{Screen, single_line_json, truncate_text};

use super::{AppliedPolicy, AuditReport, PlanRecord, PolicyActivation, Step, Vote};

/// The maximum length of a value in text output. JSON output is not truncated.
const VALUE_CHARS_MAX: usize = 2000;

impl AuditReport {
    /// Renders the report as lines of text.
    pub fn lines(&self, screen: Screen) -> Vec<String> {
        let mut lines = Vec::new();
        let mut add_line = |topic: &str, text: String| lines.push(screen.labeled(topic, &text));
        if let Some(request) = &self.request {
            add_line("request", format!("“{}”", request.text));
            let by = describe_actor(&request.by);
            let at = request.at;
            add_line("requester", format!("{by}, at {at}"));
            if request.mode == Mode::Observe {
                add_line("mode", "observe: a preview, which runs no step".to_owned());
            }
        }
        if let Some(PlanRecord { plan_hash, at, .. }) = &self.plan {
            add_line("plan", format!("{plan_hash}, compiled at {at}"));
        }
        if let Some(evaluation) = &self.verdict {
            let verdict = evaluation.verdict.as_str();
            let tier = evaluation.risk_tier.as_str();
            let at = evaluation.at;
            add_line("verdict", format!("{verdict}, risk {tier}, at {at}"));
            add_line("policy", evaluation.policy.describe());
        }
        for step in &self.steps {
            step.render(&mut add_line);
            if let Some(batch) = &step.summary.batch {
                add_line("", format!("batch of {}", batch.describe()));
                for item in &batch.dropped {
                    add_line(
                        "",
                        format!(
                            "`{}` was dropped by {}: {}",
                            item.step_id, item.by, item.reason
                        ),
                    );
                }
            }
            let planned = self.verdict.as_ref().map(|it| &it.policy);
            if planned.is_some_and(|it| *it != step.policy) {
                add_line("  policy", step.policy.describe());
            }
        }
        for answer in &self.answers {
            let step = &answer.step_id;
            let at = answer.answered_at;
            add_line(
                "answer",
                format!("`{step}` was {} at {at}", answer.describe()),
            );
        }
        for vote in &self.votes {
            vote.render(&mut add_line);
            for item in &vote.dropped {
                add_line("", format!("except `{item}`, which was dropped"));
            }
        }
        if let Some(status) = self.status {
            add_line("status", status.to_owned());
        }
        if let Some(failure) = &self.failure {
            add_line("error", failure.clone());
        }
        lines
    }
}

impl AppliedPolicy {
    fn describe(&self) -> String {
        match (&self.policy_version, &self.policy_activated) {
            (None, _) => "no active policy (denied by default)".to_owned(),
            (Some(hash), None) => format!("version {hash}"),
            (Some(hash), Some(PolicyActivation { by, at })) => {
                let by = describe_actor(by);
                format!("version {hash}, activated by {by} at {at}")
            }
        }
    }
}

impl Step {
    fn render(&self, add_line: &mut impl FnMut(&str, String)) {
        let StepSummary {
            id,
            uses,
            action,
            status,
            verdict,
            tier,
            reasons,
            error_message,
            resolved,
            corrected,
            attempts,
            when,
            skipped_because,
            undoes,
            earlier_effects,
            confirmation,
            ..
        } = &self.summary;
        let label = format!("{}@{}/{action}", uses.key, uses.version);
        add_line("step", format!("`{id}`, {label}: {}", status.as_str()));
        if let Some(connection) = &self.summary.connection {
            add_line("  uses", connection.describe());
        }
        if let Some(when) = when {
            add_line("  condition", when.clone());
        }
        if let Some(compensated) = undoes {
            add_line(
                "  reverses",
                format!("`{compensated}`, if the execution fails"),
            );
        }
        if let Some(reason) = skipped_because {
            add_line("  skipped", reason.clone());
        }
        if let Some(verdict) = verdict
            && let Some(tier) = tier
        {
            let reasons = reasons.iter().flatten().cloned().collect::<Vec<_>>();
            let rules = match self.policy_ids.as_slice() {
                [] => String::new(),
                ids => format!(" ({})", ids.join(", ")),
            };
            let verdict = verdict.as_str();
            let tier = tier.as_str();
            add_line(
                "  verdict",
                format!("{verdict}, risk {tier}: {}{rules}", reasons.join("; ")),
            );
        }
        if let Some(confirmation) = confirmation {
            let text = summary::confirmation::describe(confirmation);
            add_line("  end user", text);
        }
        if let Some(inputs) = &self.inputs {
            add_line("  inputs", format_value(inputs));
        }
        if let Some(correction) = corrected {
            let by = &correction.by;
            let at = correction.at;
            let reason = &correction.reason;
            add_line(
                "  corrected",
                format!("{by} changed the inputs at {at}: “{reason}”"),
            );
        }
        if *attempts > 1 {
            add_line(
                "  attempts",
                format!("{attempts}: the trace lists each one"),
            );
        }
        for effect in earlier_effects.iter().flatten() {
            add_line("  earlier", effect.headline());
        }
        if let Some(output) = &self.output {
            add_line("  output", format_value(output));
        }
        if let Some(message) = error_message {
            add_line("  error", message.clone());
        }
        if let Some(entry) = resolved {
            let text = entry.resolution.told();
            let by = &entry.by;
            let at = entry.at;
            let reason = &entry.reason;
            add_line(
                "  resolved",
                format!("{by} reported at {at} that the step {text}: “{reason}”"),
            );
        }
    }
}

impl Vote {
    fn render(&self, add_line: &mut impl FnMut(&str, String)) {
        let label = if self.approves {
            "approved"
        } else {
            "rejected"
        };
        let by = describe_actor(&self.by);
        let step = &self.step_id;
        let at = self.at;
        add_line("vote", format!("{by} {label} `{step}` at {at}"));
        if let Some(terms) = &self.standing {
            add_line("  standing", terms.describe());
        }
        if let Some(reason) = &self.lapse_reason {
            add_line("  lapsed", reason.clone());
        }
        if let Some(reason) = &self.reason {
            add_line("  reason", reason.clone());
        }
        match (&self.inputs, self.inputs_digest) {
            (Some(inputs), _) => add_line("  inputs", format_value(inputs)),
            (None, Some(digest)) => add_line("  inputs", format!("digest {digest}")),
            (None, None) => {}
        }
        if !self.names_inputs {
            let text = "the vote does not specify which inputs were reviewed";
            add_line("", text.to_owned());
        }
        if let Some(note) = &self.note {
            add_line("  note", format!("“{note}”"));
        }
    }
}

fn describe_actor(actor: &Actor) -> String {
    let via = actor.via.as_ref().map(|via| format!(" (via {via})"));
    let client = actor.client.as_ref();
    let via = via.or(client.map(|it| format!(" (via the agent {it})")));
    let reused = actor
        .name_since
        .map(|since| format!(" (reused name, since catalog event {since})"));
    format!(
        "{}{}{}",
        actor.id,
        via.unwrap_or_default(),
        reused.unwrap_or_default()
    )
}

fn format_value(value: &Value) -> String {
    let text = single_line_json(value);
    if text.chars().count() > VALUE_CHARS_MAX {
        format!(
            "{} (use `--json` for the full value)",
            truncate_text(&text, VALUE_CHARS_MAX)
        )
    } else {
        text
    }
}
