//! Compiles rules and budgets to Cedar.
//!
//! A rule becomes one policy for each tool or pattern that it names. The engine [evaluates those in order](policy::ordered).

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    bundle::Bundle,
    rule::{Budget, Decision, Rule},
};
use policy::ordered::POLICIES_MAX;

use crate::{
    coding,
    coverage::Exposure,
    inputs::Inputs,
    paths::Resolver,
    people::Roster,
    problem::Problem,
    quantity::{AmountTest, Quota},
    scope::{Scope, Skill},
};

/// Who runs the servers of the tools.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Location {
    /// `up`, on the machine that has the project file.
    Local,
    Remote,
}

/// What rules are resolved against.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    pub skills: &'a [Skill],
    pub people: &'a Roster,
    pub location: Location,
    pub paths: &'a dyn Resolver,
}

/// What a generated policy comes from.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    Budget(String),
    /// The index of a rule.
    Rule(usize),
    /// A call that exceeds the limit of a rule, and that no later rule matches.
    OverLimit(usize),
}

#[derive(Debug, Default)]
pub struct Compiled {
    /// The generated policies, and the settings that they need.
    pub bundle: Bundle,
    /// By policy ID. Auxiliary policies have none.
    pub origins: BTreeMap<String, Origin>,
    pub warnings: Vec<Problem>,
    /// The rules that an earlier one shadows, by index.
    pub ineffective: BTreeMap<usize, Problem>,
    /// The rules that may match only later tools, by index.
    pub awaiting_tools: BTreeSet<usize>,
    /// Whether some rule or budget has a pattern for every server. Other tools could make it invalid.
    pub names_any_server: bool,
}

pub struct Compiler<'a> {
    pub context: Context<'a>,
    pub inputs: Inputs,
    pub(crate) policies: Vec<String>,
    pub(crate) compiled: Compiled,
    /// The names of the totals to keep, by the index of their rule.
    pub(crate) totals: BTreeMap<usize, String>,
    pub(crate) exposures: Vec<Exposure<'a>>,
    /// The tools that the rules so far allow without any condition.
    pub(crate) always_allowed: BTreeSet<String>,
    /// The scopes of those rules, each with the rule's index.
    pub(crate) open_allows: Vec<(usize, Scope)>,
}

impl<'a> Compiler<'a> {
    /// `heading` is the comment at the start of the generated file.
    pub fn new(context: Context<'a>, heading: &str) -> Self {
        Self {
            context,
            inputs: Inputs::default(),
            policies: vec![format!("// {heading}")],
            compiled: Compiled::default(),
            totals: BTreeMap::new(),
            exposures: Vec::new(),
            always_allowed: BTreeSet::new(),
            open_allows: Vec::new(),
        }
    }

    /// Adds all rules, in their order, and returns their errors. They must have passed [`validate`].
    pub fn add_rules(&mut self, rules: &[Rule]) -> Vec<Problem> {
        let mut problems = Vec::new();
        let mut unconditional = Vec::new();
        let mut count = 0;
        for (index, rule) in rules.iter().enumerate().filter(|it| !it.1.is_unfinished()) {
            let clauses = self
                .clauses(index, rule, &unconditional)
                .map_err(|it| problems.push(it));
            for clause in clauses.unwrap_or_default() {
                self.add_clause(&clause);
                self.warn_of_gaps(&clause);
                count += 1;
                if clause.tests.is_empty() {
                    unconditional.push(clause);
                }
            }
            if count > POLICIES_MAX {
                return vec![too_many(index)];
            }
        }
        self.warn_of_exposures(&unconditional);
        let mut skills = self.context.skills.iter();
        if skills.any(|it| it.key.as_str() == coding::SKILL && !it.is_pinned) {
            self.compiled.warnings.extend(coding::warnings(rules));
        }
        problems
    }

    /// `file` is the name of the generated file in the bundle.
    pub fn finish(self, file: &str) -> Compiled {
        let mut compiled = self.compiled;
        compiled.bundle.visible = self.inputs.0;
        compiled.bundle.teams = self.context.people.bundle_teams();
        let text = self.policies.join("\n\n") + "\n";
        compiled.bundle.policies.insert(file.to_owned(), text);
        compiled
    }
}

/// Checks what does not depend on the tools.
pub fn validate(rules: &[Rule], budgets: &BTreeMap<String, Budget>) -> Vec<Problem> {
    if rules.len() > POLICIES_MAX {
        return vec![too_many(POLICIES_MAX)];
    }
    let rules = rules.iter().enumerate().filter_map(|(index, rule)| {
        let (field, message) = validate_rule(rule).err()?;
        Some(rule_problem(index, field, message))
    });
    let budgets = budgets.iter().filter_map(|(name, budget)| {
        let message = Quota::parse(&budget.limit.to_string()).err()?;
        Some(Origin::Budget(name.clone()).problem(message))
    });
    rules.chain(budgets).collect()
}

fn too_many(index: usize) -> Problem {
    rule_problem(
        index,
        "",
        format!(
            "there are more than {POLICIES_MAX} rules, counting each tool in a list: combine them with `*`, or list several values in one condition"
        ),
    )
}

fn validate_rule(rule: &Rule) -> Result<(), (&'static str, String)> {
    let Some((decision, _)) = rule.decision() else {
        return Err((
            "",
            "set exactly one of `allow`, `ask` and `deny`".to_owned(),
        ));
    };
    let misplaced = [
        ("limit", rule.limit.is_some(), Decision::Allow, "allow"),
        ("approvers", rule.approvers.is_some(), Decision::Ask, "ask"),
        ("quorum", rule.quorum.is_some(), Decision::Ask, "ask"),
    ];
    for (field, is_set, owner, name) in misplaced {
        if is_set && decision != owner {
            return Err((
                field,
                format!("`{field}` applies only to `{name}`: move it to an `{name}` rule"),
            ));
        }
    }
    if let Some(limit) = &rule.limit {
        Quota::parse(&limit.to_string()).map_err(|it| ("limit", it))?;
    }
    if let Some(amount) = &rule.amount {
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

/// Reports a problem with a field of a rule, or with the whole rule if `field` is empty.
pub(crate) fn rule_problem(index: usize, field: &str, message: impl std::fmt::Display) -> Problem {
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
