//! Proposes rules that would have saved approvals. Each one is compiled as an edit of the project file, and the server
//! simulates the result.
//!
//! * `history`: the calls that people decided
//! * `candidates`: the rules to try
//! * `simulation`: which of those calls a bundle allows

mod candidates;
mod history;
mod simulation;

use std::{cmp::Reverse, collections::BTreeSet};

use client::{api::Api, failure::Failure};
use contracts::{
    ids::ExecutionId,
    manifest::Effect,
    pointer,
    rule::{Access, Rule},
    time::Timestamp,
    wording::count,
};
use rules::{
    ownership::ConsoleRules,
    scope::{Action, Scope, Skill},
};
use serde::Serialize;

use self::{
    history::{Call, Decision, History},
    simulation::Verdicts,
};
use crate::{
    loaded::Project,
    plan::{Plan, known_skills},
    workspace::Workspace,
};

/// A single approval is not a pattern.
pub const SAVED_MIN: u64 = 2;

/// The number of tools for which rules are simulated.
const TOOLS_MAX: usize = 20;

#[derive(Debug, Serialize)]
pub struct Report {
    pub since: Timestamp,
    pub requests: u64,
    pub approvals: u64,
    /// Grouped by tool, with the most approved tool and its narrowest rule first.
    pub suggestions: Vec<Suggestion>,
    pub warnings: Vec<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Suggestion {
    pub tool: String,
    pub rule: Rule,
    pub yaml: String,
    /// The number of the rule that this one must precede, starting at 1. `None` puts it last.
    pub before_rule: Option<usize>,
    pub saved: u64,
    /// The calls that would have run although an approver or the end user rejected them.
    pub rejected: Vec<RejectedCall>,
    /// The rejected calls of the tool that cannot be simulated.
    pub unchecked: Vec<RejectedCall>,
    pub warnings: Vec<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RejectedCall {
    pub execution_id: ExecutionId,
    pub title: String,
    pub outcome: String,
}

pub async fn report(
    api: &Api,
    project: &Project,
    workspace: &Workspace,
    since: Timestamp,
) -> Result<Report, Failure> {
    let plan = Plan::new(project, workspace)?;
    let skills = known_skills(project, &plan.tools, workspace, &plan.earlier);
    let history = History::read(api, since).await?;
    let mut warnings = Vec::new();
    if history.is_truncated {
        warnings.push(format!(
            "only the latest {} requests were read",
            history.requests
        ));
    }
    if project.file.rules.is_empty() && !ConsoleRules::of(&workspace.bundle).rules.is_empty() {
        warnings.push("a rule in the file replaces all rules from the console: first copy them with `controlplane export`".to_owned());
    }
    let all = Scope::all();
    let tools = all.actions(&skills).filter_map(|(skill, action)| {
        let calls = history.calls.get(&action.tool.name())?;
        let targets = targets(&plan, action);
        (approvals(calls) >= SAVED_MIN).then_some(Tool {
            skill,
            action,
            calls,
            targets,
        })
    });
    let mut tools: Vec<_> = tools.collect();
    tools.sort_by_key(|it| Reverse(approvals(it.calls)));
    if tools.len() > TOOLS_MAX {
        warnings.push(format!(
            "only the {TOOLS_MAX} tools with the most approvals were considered"
        ));
    }
    let mut suggestions = Vec::new();
    for tool in tools.iter().take(TOOLS_MAX) {
        let simulate = |bundle| Verdicts::simulate(api, bundle, &tool.skill.key, &history);
        let current = simulate(plan.bundle.clone()).await?;
        let rules = &project.file.rules;
        // Denials and conditional rules are deliberate exceptions, so they stay ahead.
        let index = rules.iter().position(|it| {
            it.ask.is_some() && !it.is_conditional() && tool.is_named_by(it, &skills)
        });
        let position = index.unwrap_or(rules.len());
        let limited = rules
            .iter()
            .take(position)
            .position(|it| it.limit.is_some() && tool.is_named_by(it, &skills));
        for rule in candidates::of(tool, &project.root) {
            let mut edited = project.clone();
            edited.file.rules.insert(position, rule.clone());
            // `check` rejects an edit that is invalid, or that leaves a rule without effect.
            let edited = Plan::new(&edited, workspace).ok();
            let Some(edited) = edited.filter(|it| it.ineffective.is_empty()) else {
                continue;
            };
            let mut suggestion = tool.assess(rule, &current, &simulate(edited.bundle).await?);
            suggestion.before_rule = index.map(|it| it + 1);
            suggestion
                .warnings
                .extend(limited.map(|it| {
                    format!("It also allows calls beyond the limit of rule {}.", it + 1)
                }));
            if suggestion.saved >= SAVED_MIN {
                suggestions.push(suggestion);
            }
        }
    }
    Ok(Report {
        since: history.since,
        requests: history.requests as u64,
        approvals: history.calls.values().map(|it| approvals(it)).sum(),
        suggestions,
        warnings,
    })
}

fn approvals(calls: &[Call]) -> u64 {
    calls.iter().filter(|it| it.is_approved()).count() as u64
}

/// Returns the arguments that select an action's target, as a rule names them.
fn targets(plan: &Plan, action: &Action) -> BTreeSet<String> {
    let tool = &action.tool;
    let mut manifests = plan.tools.values().flat_map(|it| &it.manifests);
    let manifest = manifests.find(|it| it.skill.key == tool.skill.as_str());
    let defined = manifest.and_then(|it| it.skill_metadata().ok()?.actions.remove(&tool.action));
    let marks = defined.and_then(|it| it.sensitive_inputs.or(it.targets));
    let marks = marks
        .into_iter()
        .flatten()
        .filter(|it| it.1.base() != "links");
    let name = |at: &str| {
        pointer::tokens(at)
            .filter(|it| it != "*")
            .collect::<Vec<_>>()
            .join(".")
    };
    marks.map(|it| name(&it.0)).collect()
}

/// A tool with its decided calls.
struct Tool<'a> {
    skill: &'a Skill,
    action: &'a Action,
    calls: &'a [Call],
    targets: BTreeSet<String>,
}

impl Tool<'_> {
    fn name(&self) -> String {
        format!("{}/{}", self.skill.name, self.action.tool.action)
    }

    fn is_named_by(&self, rule: &Rule, skills: &[Skill]) -> bool {
        let tool = &self.action.tool;
        let own = Scope::Action(tool.skill.clone(), tool.action.to_string());
        let scopes = rule
            .decision()
            .and_then(|it| Scope::resolve_all(it.1, skills).ok());
        rule.only
            .is_none_or(|it| (it == Access::Reads) == (tool.effect == Effect::Read))
            && scopes.iter().flatten().any(|it| it.covers(&own))
    }

    fn assess(&self, rule: Rule, current: &Verdicts, edited: &Verdicts) -> Suggestion {
        let mut suggestion = Suggestion {
            tool: self.name(),
            yaml: candidates::yaml(&self.name(), &rule),
            warnings: self.warnings(&rule),
            rule,
            before_rule: None,
            saved: 0,
            rejected: Vec::new(),
            unchecked: Vec::new(),
        };
        let mut waived = 0;
        for call in self
            .calls
            .iter()
            .filter(|it| current.allows(it) != Some(true))
        {
            match (call.is_approved(), edited.allows(call)) {
                (true, Some(true)) => {
                    suggestion.saved += 1;
                    waived += u64::from(call.decision == Decision::Waived);
                }
                (false, Some(true)) => suggestion.rejected.push(call.describe()),
                (false, None) => suggestion.unchecked.push(call.describe()),
                (true, None) | (_, Some(false)) => {}
            }
        }
        if waived > 0 {
            suggestion.warnings.push(format!(
                "This counts {} that nobody reviewed: see `controlplane log --trial`.",
                count(waived, "call")
            ));
        }
        suggestion
    }

    fn warnings(&self, rule: &Rule) -> Vec<String> {
        let open = self
            .targets
            .iter()
            .filter(|it| !rule.when.contains_key(*it));
        let open: Vec<_> = open.map(String::as_str).collect();
        let mut warnings = Vec::new();
        if !open.is_empty() {
            warnings.push(format!("It does not restrict `{}`.", open.join("`, `")));
        }
        if self.action.tool.is_declared_high() {
            warnings.push("It lowers the high risk that the tool declares.".to_owned());
        }
        if self.action.tool.effect == Effect::Money {
            warnings
                .push("It allows any number of payments: consider adding a `limit`.".to_owned());
        }
        warnings
    }
}
