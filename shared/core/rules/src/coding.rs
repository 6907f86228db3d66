//! The skill through which the hook governs coding agents, and the unexpected effects that a rule for `"*"` has on it.

use contracts::{
    bundle::{ALL_TOOLS, Bundle},
    rule::{Access, Condition, Decision, Rule},
};

use crate::{compile::rule_problem, outdated::written, problem::Problem, scope::split};

pub const SKILL: &str = "coding";
pub const VERSION: &str = "1.2.0";

/// The skill's metadata.
pub const ACTIONS: &str = include_str!("coding/actions.json");

const STOPS_ROUTINE_WORK: &str = "it also stops a coding agent's routine work, because even `ls` counts as a write: to let that \
    run, add `- { allow: coding/*, when: { effect: [inspect, build, change, history] } }` above it";

const MISSES_SHELL: &str = "it does not keep a coding agent's shell or project-wide search out of the folder: deny it in the agent's sandbox too";

/// Returns whether a rule names the hook's skill.
pub fn is_named_by(rule: &Rule) -> bool {
    let mut patterns = rule.decision().into_iter().flat_map(|it| it.1.iter());
    patterns.any(|it| split(it).0 == SKILL)
}

/// Returns the warnings for the rules that a bundle was compiled from.
pub fn warnings_of(bundle: &Bundle) -> Vec<Problem> {
    warnings(&written(bundle).rules)
}

pub(crate) fn warnings(rules: &[Rule]) -> Vec<Problem> {
    // The author of such a rule knows of the hook.
    let mut unaware = rules.iter().take_while(|it| !is_named_by(it));
    let stopping = unaware.position(stops_routine_work);
    let missing = rules.iter().position(denies_folder);
    [(stopping, STOPS_ROUTINE_WORK), (missing, MISSES_SHELL)]
        .into_iter()
        .filter_map(|(index, message)| Some(rule_problem(index?, "", message)))
        .collect()
}

/// A plain `deny` is meant to stop everything.
fn stops_routine_work(rule: &Rule) -> bool {
    let is_stopping = match decision_for_all(rule) {
        Some(Decision::Ask) => rule.only != Some(Access::Reads),
        Some(Decision::Deny) => rule.only == Some(Access::Writes),
        Some(Decision::Allow) | None => false,
    };
    is_stopping && !rule.is_conditional()
}

fn denies_folder(rule: &Rule) -> bool {
    let is_folder = |it: &Condition| matches!(it, Condition::Tests(it) if it.under.is_some());
    decision_for_all(rule) == Some(Decision::Deny) && rule.when.values().any(is_folder)
}

fn decision_for_all(rule: &Rule) -> Option<Decision> {
    let (decision, patterns) = rule.decision()?;
    let mut patterns = patterns.iter();
    patterns
        .any(|it| split(it) == (ALL_TOOLS, ALL_TOOLS))
        .then_some(decision)
}
