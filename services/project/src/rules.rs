//! Compiles rules and budgets to Cedar.
//!
//! Cedar's policies have no order, so each rule's policies exclude the calls that an earlier rule matches.
//!
//! * `scope`: the tools that a rule names; `arguments`: its conditions; `quantity`: its amounts and limits
//! * `clauses`: one rule, applied to one scope; `policies`: their Cedar policies
//! * `protection`: the policies that protect the project's own files
//! * `cedar`: the text of a policy

mod arguments;
mod cedar;
mod clauses;
mod policies;
mod protection;
mod quantity;
mod scope;

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    bundle::{ALL_TOOLS, Bundle},
    operations::several::Several,
};
use serde_json::json;

use self::{
    arguments::Inputs,
    quantity::{AmountTest, Quota},
    scope::Scope,
};
pub(crate) use self::{
    protection::is_protection,
    scope::{Action, Skill},
};
use crate::{
    file::{Condition, ProjectFile, Rule, Trial},
    loaded::Project,
    people::People,
    source::Problem,
    workspace::Location,
};

/// The name of the generated file in the bundle.
pub(crate) const POLICY_FILE: &str = "controlplane-rules.cedar";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Decision {
    Allow,
    Ask,
    Deny,
}

/// What a generated policy comes from.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Origin {
    Budget(String),
    /// The index of a rule.
    Rule(usize),
    /// A call that exceeds the limit of a rule, and that no later rule matches.
    OverLimit(usize),
}

#[derive(Debug, Default)]
pub(crate) struct Compiled {
    /// The generated policies, and the settings that they need.
    pub bundle: Bundle,
    /// By policy ID. Auxiliary policies have none.
    pub origins: BTreeMap<String, Origin>,
    pub warnings: Vec<Problem>,
    /// The rules that an earlier one shadows, by index.
    pub ineffective: BTreeMap<usize, Problem>,
}

struct Compiler<'a> {
    project: &'a Project,
    skills: &'a [Skill],
    people: &'a People,
    location: Location,
    inputs: Inputs,
    policies: Vec<String>,
    compiled: Compiled,
}

pub(crate) fn compile(
    project: &Project,
    skills: &[Skill],
    people: &People,
    location: Location,
) -> Result<Compiled, Vec<Problem>> {
    let mut compiler = Compiler {
        project,
        skills,
        people,
        location,
        inputs: Inputs::default(),
        policies: vec![format!(
            "// Generated from {}. Edit that file instead.",
            crate::FILE_NAME
        )],
        compiled: Compiled::default(),
    };
    let mut problems = Vec::new();
    let mut clauses = Vec::new();
    for (index, rule) in project.file.rules.iter().enumerate() {
        match compiler.clauses(index, rule, &clauses) {
            Ok(own) => clauses.extend(own),
            Err(problem) => problems.push(problem),
        }
    }
    compiler.add_rules(&clauses);
    for (name, budget) in &project.file.budgets {
        problems.extend(compiler.add_budget(name, budget).err());
    }
    match trial(&project.file, skills) {
        Ok(trial) => compiler.compiled.bundle.trial = trial,
        Err(message) => problems.push(Problem::new("/trial", message)),
    }
    compiler.add_protections();
    if !problems.is_empty() {
        return Err(problems);
    }
    let mut output = compiler.compiled;
    output.bundle.visible = compiler.inputs.into_visible();
    output.bundle.policies.insert(
        POLICY_FILE.to_owned(),
        compiler.policies.join("\n\n") + "\n",
    );
    Ok(output)
}

fn trial(file: &ProjectFile, skills: &[Skill]) -> Result<BTreeSet<String>, String> {
    match &file.trial {
        None | Some(Trial::All(false)) => Ok(BTreeSet::new()),
        Some(Trial::All(true)) => Ok([ALL_TOOLS.to_owned()].into()),
        Some(Trial::Tools(patterns)) if patterns.iter().any(|it| it == ALL_TOOLS) => {
            Ok([ALL_TOOLS.to_owned()].into())
        }
        Some(Trial::Tools(patterns)) => {
            let scopes = Scope::resolve_all(patterns, skills)?;
            Ok(scopes
                .iter()
                .flat_map(|it| it.bundle_entries(skills))
                .collect())
        }
    }
}

/// Checks what does not depend on the tools.
pub(crate) fn validate(file: &ProjectFile) -> Vec<Problem> {
    let rules = file.rules.iter().enumerate();
    let rules = rules.filter_map(|(index, rule)| {
        let (field, message) = rule.validate().err()?;
        Some(rule_problem(index, field, message))
    });
    let budgets = file.budgets.iter().filter_map(|(name, budget)| {
        let message = Quota::parse(&budget.limit.to_string()).err()?;
        Some(Origin::Budget(name.clone()).problem(message))
    });
    rules.chain(budgets).collect()
}

/// Reports a problem with a field of a rule, or with the whole rule if `field` is empty.
fn rule_problem(index: usize, field: &str, message: impl std::fmt::Display) -> Problem {
    let at = format!("/rules/{index}/{field}");
    Problem::new(
        at.trim_end_matches('/'),
        format!("rule {}: {message}", index + 1),
    )
}

impl Origin {
    pub fn label(&self) -> String {
        match self {
            Self::Budget(name) => format!("budget {name}"),
            Self::Rule(index) | Self::OverLimit(index) => format!("rule {}", index + 1),
        }
    }

    pub fn problem(&self, message: impl std::fmt::Display) -> Problem {
        match self {
            Self::Budget(name) => Problem::new(
                contracts::pointer::join("/budgets", name),
                format!("budget `{name}`: {message}"),
            ),
            Self::Rule(index) | Self::OverLimit(index) => rule_problem(*index, "", message),
        }
    }
}

impl Rule {
    /// Returns `None` unless the rule has exactly one decision.
    pub(crate) fn decision(&self) -> Option<(Decision, &Several<String>)> {
        match (&self.allow, &self.ask, &self.deny) {
            (Some(tools), None, None) => Some((Decision::Allow, tools)),
            (None, Some(tools), None) => Some((Decision::Ask, tools)),
            (None, None, Some(tools)) => Some((Decision::Deny, tools)),
            _ => None,
        }
    }

    fn validate(&self) -> Result<(), (&'static str, String)> {
        let Some((decision, _)) = self.decision() else {
            return Err((
                "",
                "set exactly one of `allow`, `ask` and `deny`".to_owned(),
            ));
        };
        let misplaced = [
            ("limit", self.limit.is_some(), Decision::Allow, "allow"),
            ("approvers", self.approvers.is_some(), Decision::Ask, "ask"),
            ("quorum", self.quorum.is_some(), Decision::Ask, "ask"),
        ];
        for (field, is_set, owner, name) in misplaced {
            if is_set && decision != owner {
                return Err((
                    field,
                    format!("`{field}` applies only to `{name}`: move it to an `{name}` rule"),
                ));
            }
        }
        if let Some(limit) = &self.limit {
            Quota::parse(&limit.to_string()).map_err(|it| ("limit", it))?;
        }
        if let Some(amount) = &self.amount {
            let test = AmountTest::parse(&amount.to_string()).map_err(|it| ("amount", it))?;
            if test.is_over && decision == Decision::Allow {
                return Err((
                    "amount",
                    "`over` also matches unknown amounts: allow only `up to` an amount".to_owned(),
                ));
            }
        }
        Ok(())
    }

    /// Returns whether the rule matches only some calls to its tools, apart from its limit.
    pub(crate) fn is_conditional(&self) -> bool {
        !self.when.is_empty()
            || self.amount.is_some()
            || self.agent.is_some()
            || self.user.is_some()
    }

    /// Describes the conditions in the file's own words.
    pub(crate) fn describe_conditions(&self) -> String {
        let mut parts = Vec::new();
        for (name, condition) in &self.when {
            match condition {
                Condition::Values(values) => parts.push(format!(
                    "{name} is {}",
                    any_of(values.iter().map(|it| json!(it)))
                )),
                Condition::Tests(tests) => {
                    let lists = [
                        ("is under", &tests.under),
                        ("is in the domain", &tests.domain),
                        ("starts with", &tests.starts_with),
                    ];
                    for (verb, values) in lists {
                        parts.extend(
                            values
                                .as_ref()
                                .map(|it| format!("{name} {verb} {}", any_of(it.iter()))),
                        );
                    }
                    parts.extend(tests.min.map(|it| format!("{name} is at least {it}")));
                    parts.extend(tests.max.map(|it| format!("{name} is at most {it}")));
                }
            }
        }
        parts.extend(self.amount.as_ref().map(|it| format!("the amount is {it}")));
        parts.extend(
            self.agent
                .as_ref()
                .map(|it| format!("the agent is {}", any_of(it.iter()))),
        );
        parts.extend(
            self.user
                .as_ref()
                .map(|it| format!("the user is {}", any_of(it.iter()))),
        );
        parts.extend(self.limit.as_ref().map(|it| format!("up to {it}")));
        parts.join(", ")
    }

    pub(crate) fn describe(&self) -> String {
        let Some((decision, tools)) = self.decision() else {
            return String::new();
        };
        let verb = format!("{decision:?}").to_lowercase();
        let tools: Vec<_> = tools.iter().map(String::as_str).collect();
        let details = [
            self.only.map(|it| format!("only {it:?}").to_lowercase()),
            Some(self.describe_conditions()).filter(|it| !it.is_empty()),
            self.approvers
                .as_ref()
                .map(|it| format!("approvers: {}", any_of(it.iter()))),
            self.quorum.map(|it| format!("{it} votes")),
        ];
        let details: Vec<_> = details.into_iter().flatten().collect();
        let rule = format!("{verb} {}", tools.join(", "));
        if details.is_empty() {
            rule
        } else {
            format!("{rule} ({})", details.join(", "))
        }
    }
}

fn any_of(values: impl Iterator<Item = impl ToString>) -> String {
    values
        .map(|it| it.to_string())
        .collect::<Vec<_>>()
        .join(" or ")
}
