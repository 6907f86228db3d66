//! Counts the cases that the simulations covered. A case that never occurs is a coverage gap.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use contracts::{
    event::EventName,
    events::executor::{CompletionOutcome, FailureCode},
};
use domain::execution::{Execution, ExecutionState, Run, Stage, StepState};
use serde_json::{Value, json};

use crate::{
    features::Feature,
    script::{Action, CrashSite},
};

#[derive(Debug, Clone, Default)]
pub struct Coverage {
    /// Actions, by verb.
    pub actions: BTreeMap<String, u64>,
    pub events: BTreeMap<String, u64>,
    /// Commands, by name, execution state and response.
    pub commands: BTreeMap<(String, String, String), u64>,
    pub worker_behaviors: BTreeMap<String, u64>,
    /// Process crashes, by crash point.
    pub crashes: BTreeMap<String, u64>,
    /// Finished executions, by outcome.
    pub outcomes: BTreeMap<String, u64>,
    /// Executions, by each pair of features that they used.
    pub pairs: BTreeMap<(Feature, Feature), u64>,
}

impl Coverage {
    pub fn add(&mut self, other: &Self) {
        fn merge<K: Ord + Clone>(into: &mut BTreeMap<K, u64>, from: &BTreeMap<K, u64>) {
            for (key, count) in from {
                *into.entry(key.clone()).or_default() += count;
            }
        }
        merge(&mut self.actions, &other.actions);
        merge(&mut self.events, &other.events);
        merge(&mut self.commands, &other.commands);
        merge(&mut self.worker_behaviors, &other.worker_behaviors);
        merge(&mut self.crashes, &other.crashes);
        merge(&mut self.outcomes, &other.outcomes);
        merge(&mut self.pairs, &other.pairs);
    }

    fn named_pairs(&self) -> BTreeMap<String, u64> {
        let count = |pair| self.pairs.get(&pair).copied().unwrap_or(0);
        let named = Feature::pairs()
            .map(|(one, other)| (format!("{one:?} + {other:?}"), count((one, other))));
        named.collect()
    }

    pub fn to_json(&self) -> Value {
        let commands: Vec<Value> = self
            .commands
            .iter()
            .map(|((command, state, response), count)| {
                json!({ "command": command, "state": state, "answer": response, "count": count })
            })
            .collect();
        json!({
            "actions": self.actions,
            "events": self.events,
            "commands": commands,
            "workers": self.worker_behaviors,
            "deaths": self.crashes,
            "ends": self.outcomes,
            "pairs": self.named_pairs(),
        })
    }
}

pub fn count(into: &mut BTreeMap<String, u64>, name: &str) {
    *into.entry(name.to_owned()).or_default() += 1;
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut table = |title: &str, rows: &BTreeMap<String, u64>| {
            writeln!(f, "{title}")?;
            for (name, count) in rows {
                writeln!(f, "  {count:>10}  {name}")?;
            }
            Ok(())
        };
        table("actions", &self.actions)?;
        table("events", &self.events)?;
        table("execution outcomes", &self.outcomes)?;
        table(
            "executions that used a pair of features",
            &self.named_pairs(),
        )?;
        table("worker behaviors", &self.worker_behaviors)?;
        table("crash points", &self.crashes)?;
        writeln!(f, "commands, by execution state and response")?;
        for ((command, state, response), count) in &self.commands {
            writeln!(f, "  {count:>10}  {command:<28} {state:<24} {response}")?;
        }
        Ok(())
    }
}

/// The kinds of states in which an execution can receive a command.
pub const PHASES: [&str; 25] = [
    "nothing",
    "received",
    "awaiting a draft",
    "drafted",
    "draft refused",
    "compiled",
    "verified",
    "verified, by hand",
    "verified, blocked",
    "running, blocked",
    "running, proposed",
    "running, started",
    "running, waits",
    "running, accepted",
    "running, to retry",
    "running, between",
    "stopping, in flight",
    "stopping",
    "rejected",
    "completed",
    "observed",
    "failed",
    "cancelled",
    "paused",
    "corrupt",
];

pub fn phase(state: &Execution) -> &'static str {
    match state {
        Execution::NeverReceived => "nothing",
        Execution::Corrupt(_) => "corrupt",
        Execution::Valid(execution) => known_phase(execution),
    }
}

fn known_phase(execution: &ExecutionState) -> &'static str {
    if execution.stop.is_some() && !execution.is_finished() {
        return if execution.run().is_some_and(Run::in_flight) {
            "stopping, in flight"
        } else {
            "stopping"
        };
    }
    match &execution.stage {
        Stage::Received => "received",
        Stage::AwaitingDraft { .. } => "awaiting a draft",
        Stage::Drafted { .. } => "drafted",
        Stage::DraftRejected { .. } => "draft refused",
        Stage::Compiled { .. } => "compiled",
        Stage::Verified(verified) => {
            if verified.evaluated.verdict.verdict == contracts::plan::Verdict::Blocked {
                "verified, blocked"
            } else if verified.mode(&execution.intent).is_none() {
                "verified, by hand"
            } else {
                "verified"
            }
        }
        Stage::Running(run) if run.paused => "paused",
        Stage::Running(run) => {
            let any = |is: fn(&StepState) -> bool| run.steps.values().any(|step| is(&step.state));
            if run.steps.values().any(|step| step.open_block().is_some()) {
                "running, blocked"
            } else if any(|state| matches!(state, StepState::Proposed { .. })) {
                "running, proposed"
            } else if any(|state| matches!(state, StepState::RetryWait { .. })) {
                "running, to retry"
            } else if run.steps.iter().any(|(id, step)| {
                matches!(step.state, StepState::Started(_))
                    && (*id.as_str() == *"long" || *id.as_str() == *"short")
            }) {
                "running, waits"
            } else if any(|state| matches!(state, StepState::Accepted { .. })) {
                "running, accepted"
            } else if any(|state| matches!(state, StepState::Started(_))) {
                "running, started"
            } else {
                "running, between"
            }
        }
        Stage::Rejected { .. } => "rejected",
        Stage::Completed { outcome, .. } => match outcome {
            CompletionOutcome::Succeeded => "completed",
            CompletionOutcome::Observed => "observed",
        },
        Stage::Failed { stop, .. } if stop.code == FailureCode::Cancelled => "cancelled",
        Stage::Failed { .. } => "failed",
    }
}

/// The name under which takeovers are counted. They are also included in the count of starts.
pub const TAKEOVER: &str = "execution.step.started (takeover)";

/// The commands that must be exercised in every state, by the names under which they are counted. Signals, comments
/// and corrections are rare, because their responses hardly depend on the state.
const COMMANDS: [&str; 14] = [
    "intent.submit",
    "intent.submit (other body)",
    "plan.compile",
    "plan.compile (draft)",
    "plan.verify",
    "execution.start",
    "execution.approve",
    "execution.reject",
    "execution.cancel",
    "execution.pause",
    "execution.resume",
    "execution.retry",
    "execution.resolve",
    "execution.abort",
];

/// Events that no service emits yet, or that the simulation never causes.
const UNREACHABLE_EVENTS: [EventName; 13] = [
    EventName::QuestionAsked,
    EventName::QuestionAnswered,
    EventName::ConnectionChanged,
    EventName::ConnectionRequested,
    EventName::StepCompared,
    EventName::StepOffered,
    EventName::StepClaimed,
    EventName::WorkspaceCreated,
    EventName::NoticesSet,
    EventName::BackupWaitSet,
    EventName::NoticeTestRequested,
    EventName::NoticesReported,
    EventName::IncidentResolved,
];

impl Coverage {
    /// Returns the reachable cases that never occurred.
    pub fn gaps(&self) -> Vec<String> {
        let mut gaps = Vec::new();
        for verb in Action::VERBS {
            if !self.actions.contains_key(verb) {
                gaps.push(format!("action `{verb}` was never performed"));
            }
        }
        for point in CrashSite::ALL {
            if !self.crashes.contains_key(point.as_str()) {
                gaps.push(format!("no process crashed at `{point}`"));
            }
        }
        for event in EventName::ALL {
            let never = !self.events.contains_key(event.as_str());
            if never && !UNREACHABLE_EVENTS.contains(&event) {
                gaps.push(format!("`{event}` was never stored"));
            }
        }
        for (pair, _) in self.named_pairs().iter().filter(|(_, count)| **count == 0) {
            gaps.push(format!("no execution used {pair}"));
        }
        if !self.events.contains_key(TAKEOVER) {
            gaps.push("no attempt was taken over".to_owned());
        }
        let requested: BTreeSet<(&str, &str)> = self
            .commands
            .keys()
            .map(|(command, state, _)| (command.as_str(), state.as_str()))
            .collect();
        for command in COMMANDS {
            for phase in PHASES {
                if is_reachable(command, phase) && !requested.contains(&(command, phase)) {
                    gaps.push(format!(
                        "`{command}` was never requested in state `{phase}`"
                    ));
                }
            }
        }
        gaps
    }
}

fn is_reachable(command: &str, phase: &str) -> bool {
    match phase {
        // No simulation produces this state. `schemas/answers.md` lists the responses for it.
        "corrupt" => false,
        // These states last only until the planner stores its next event, so other commands hit them only by
        // chance.
        "drafted" | "draft refused" => command.starts_with("plan.compile"),
        // Only a submission with an idempotency key can refer to an execution before it exists.
        "nothing" => command == "intent.submit",
        _ => true,
    }
}
