//! Renders an audit report as human-readable text.

use contracts::{facts::Actor, operations::execution::StepSummary};
use serde_json::Value;
use terminal::screen::{Screen, single_line_json, truncate_text};

use super::{AuditReport, PlanEvaluation, PolicyActivation, Step, Vote};

/// The maximum length of a value in text output. JSON output is not truncated.
const VALUE_CHARS_MAX: usize = 2000;

impl AuditReport {
    /// Renders the report as lines of text.
    pub fn lines(&self, screen: Screen) -> Vec<String> {
        let mut lines = Vec::new();
        let mut say = |topic: &str, text: String| lines.push(screen.labeled(topic, &text));
        if let Some(asked) = &self.asked {
            say("request", format!("“{}”", asked.text));
            say(
                "requester",
                format!("{}, at {}", describe_actor(&asked.by), asked.at),
            );
        }
        if let Some(plan) = &self.plan {
            say(
                "plan",
                format!("{}, compiled at {}", plan.plan_hash, plan.at),
            );
        }
        if let Some(judged) = &self.verdict {
            let (verdict, tier) = (judged.verdict.as_str(), judged.risk_tier.as_str());
            say(
                "verdict",
                format!("{verdict}, risk {tier}, at {}", judged.at),
            );
            say("policy", judged.rules());
        }
        for step in &self.steps {
            step.render(&mut say);
        }
        for vote in &self.votes {
            vote.render(&mut say);
        }
        if let Some(status) = self.status {
            say("status", status.to_owned());
        }
        if let Some(failure) = &self.failure {
            say("error", failure.clone());
        }
        lines
    }
}

impl PlanEvaluation {
    fn rules(&self) -> String {
        match (&self.policy_version, &self.policy_activated) {
            (None, _) => "no active policy (denied by default)".to_owned(),
            (Some(hash), None) => format!("version {hash}"),
            (Some(hash), Some(PolicyActivation { by, at })) => {
                format!(
                    "version {hash}, activated by {} at {at}",
                    describe_actor(by)
                )
            }
        }
    }
}

impl Step {
    fn render(&self, say: &mut impl FnMut(&str, String)) {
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
            when,
            skipped_because,
            undoes,
            ..
        } = &self.summary;
        let did = format!("{}@{}/{action}", uses.key, uses.version);
        say("step", format!("`{id}`, {did}: {}", status.as_str()));
        if let Some(when) = when {
            say("  condition", when.clone());
        }
        if let Some(undone) = undoes {
            say("  reverses", format!("`{undone}`, if the execution fails"));
        }
        if let Some(reason) = skipped_because {
            say("  skipped", reason.clone());
        }
        if let (Some(verdict), Some(tier)) = (verdict, tier) {
            let reasons = reasons.iter().flatten().cloned().collect::<Vec<_>>();
            let rules = match self.policy_ids.as_slice() {
                [] => String::new(),
                ids => format!(" ({})", ids.join(", ")),
            };
            let (verdict, tier) = (verdict.as_str(), tier.as_str());
            say(
                "  verdict",
                format!("{verdict}, risk {tier}: {}{rules}", reasons.join("; ")),
            );
        }
        if let Some(inputs) = &self.inputs {
            say("  inputs", format_value(inputs));
        }
        if let Some(output) = &self.output {
            say("  output", format_value(output));
        }
        if let Some(message) = error_message {
            say("  error", message.clone());
        }
        if let Some(said) = resolved {
            let what = said.resolution.told();
            let (by, at, reason) = (&said.by, said.at, &said.reason);
            say(
                "  resolved",
                format!("{by} reported at {at} that the step {what}: “{reason}”"),
            );
        }
    }
}

impl Vote {
    fn render(&self, say: &mut impl FnMut(&str, String)) {
        let did = if self.approves {
            "approved"
        } else {
            "rejected"
        };
        let (by, step, at) = (describe_actor(&self.by), &self.step_id, self.at);
        say("vote", format!("{by} {did} `{step}` at {at}"));
        if let Some(reason) = &self.reason {
            say("  reason", reason.clone());
        }
        match (&self.inputs, self.inputs_digest) {
            (Some(inputs), _) => say("  inputs", format_value(inputs)),
            (None, Some(digest)) => say("  inputs", format!("digest {digest}")),
            (None, None) => {}
        }
        if !self.names_inputs {
            let what = "the vote does not specify which inputs were reviewed";
            say("", what.to_owned());
        }
        if let Some(note) = &self.note {
            say("  note", format!("“{note}”"));
        }
    }
}

fn describe_actor(actor: &Actor) -> String {
    match &actor.via {
        Some(via) => format!("{} (via {via})", actor.id),
        None => actor.id.to_string(),
    }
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
