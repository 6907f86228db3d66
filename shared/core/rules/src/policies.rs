//! The Cedar policies of rules and budgets.

use std::collections::BTreeSet;

use contracts::{
    bundle::ALL_TOOLS,
    limit::Limit,
    rule::{Access, Budget, Decision, Rule},
    truncate,
};
use policy::ordered::labels::{ConditionKind, RuleLabel};

use crate::{
    arguments::identifier,
    cedar::{ANY_ACTION, AUTOMATICALLY, Policy},
    clauses::{Clause, Test},
    compile::{Compiler, Origin},
    problem::Problem,
    quantity::{MOVES_MONEY, Quota},
    scope::Scope,
};

/// The longest reason that a policy can have.
const REASON_CHARS_MAX: usize = 299;

impl Compiler<'_> {
    pub fn add(&mut self, policy: &Policy, origin: Option<Origin>) {
        self.policies.push(policy.text());
        self.compiled
            .origins
            .extend(origin.map(|it| (policy.id.clone(), it)));
    }

    pub(crate) fn add_clause(&mut self, clause: &Clause<'_>) {
        let mut policy = clause.policy();
        match clause.decision {
            Decision::Allow => {
                policy.annotations.extend([
                    ("lowersRisk", self.lowered_action(clause)),
                    ("confines", clause.confined.join(", ")),
                ]);
                if clause.rule.limit.is_some() {
                    self.compiled.origins.insert(
                        format!("{}.over-limit", clause.id),
                        Origin::OverLimit(clause.index),
                    );
                }
            }
            Decision::Ask => {
                let approvers = clause.approvers.to_string();
                policy.annotations.push(("approvers", approvers));
                policy
                    .annotations
                    .extend(clause.rule.quorum.map(|it| ("quorum", it.to_string())));
                policy.action = AUTOMATICALLY;
            }
            Decision::Deny => {}
        }
        self.add(&policy, Some(Origin::Rule(clause.index)));
    }

    /// Returns the action whose declared risk an `allow` lowers. A pattern never lowers one.
    fn lowered_action(&self, clause: &Clause<'_>) -> String {
        let Scope::Action(..) = clause.scope else {
            return String::new();
        };
        let tools = clause
            .scope
            .actions(self.context.skills)
            .map(|it| &it.1.tool);
        tools
            .filter(|it| it.is_declared_high())
            .map(policy::survey::Tool::name)
            .collect()
    }

    pub fn add_budget(&mut self, name: &str, budget: &Budget) -> Result<(), Problem> {
        let origin = Origin::Budget(name.to_owned());
        let problem = |message: String| origin.problem(message);
        let quota = Quota::parse(&budget.limit.to_string()).map_err(problem)?;
        let scopes = Scope::resolve_all(&budget.tools, self.context.skills).map_err(problem)?;
        if scopes.is_empty() && budget.tools.iter().next().is_some() {
            return Ok(());
        }
        self.compiled.names_any_server |= scopes.iter().any(Scope::is_for_any_skill);
        let mut of: BTreeSet<String> = scopes
            .iter()
            .flat_map(|it| it.bundle_entries(self.context.skills))
            .collect();
        if quota.is_money() {
            self.require_money(&scopes).map_err(problem)?;
            let tools = scopes
                .iter()
                .flat_map(|it| it.actions(self.context.skills))
                .map(|it| &it.1.tool);
            of = tools
                .filter(|it| it.moves_money())
                .map(policy::survey::Tool::name)
                .collect();
        }
        let mut missing = self.missing_currencies(&scopes, quota.currency());
        missing.extend(self.unmatched_patterns(&scopes));
        self.compiled
            .warnings
            .extend(missing.into_iter().map(problem));
        let total = format!("budget_{}", identifier(name));
        let test = Test::new(
            quota.test(&total),
            ConditionKind::Budget,
            name,
            &budget.limit.to_string(),
        )
        .in_currency(quota.currency());
        let label = test.label.map(|it| it.to_string()).unwrap_or_default();
        for (number, scope) in widest(&scopes).into_iter().enumerate() {
            let mut when = scope.remaining_tests();
            when.extend(quota.is_money().then(|| MOVES_MONEY.to_owned()));
            let policy = Policy {
                id: format!("budget-{}.{}", identifier(name), number + 1),
                annotations: vec![
                    ("budget", label.clone()),
                    ("description", format!("more than {}", budget.limit)),
                    (
                        "reason",
                        format!("the budget {name} allows only {}", budget.limit),
                    ),
                ],
                is_permit: false,
                action: ANY_ACTION,
                resource: scope.constraint(),
                when,
                unless: vec![test.cedar.clone()],
                labels: Vec::new(),
            };
            self.add(&policy, Some(origin.clone()));
        }
        let limit = Limit {
            patterns: self.later_patterns(&scopes, &quota),
            ..quota.limit(of)
        };
        self.compiled.bundle.limits.insert(total, limit);
        Ok(())
    }
}

/// Returns the scopes that no other one covers.
fn widest(scopes: &[Scope]) -> BTreeSet<&Scope> {
    let mut all = BTreeSet::<&Scope>::new();
    for scope in scopes {
        if !all.iter().any(|it| it.covers(scope)) {
            all.retain(|it| !scope.covers(it));
            all.insert(scope);
        }
    }
    all
}

impl Clause<'_> {
    /// Continues a sentence that starts with the rule's number: `requires approval for all writes`.
    fn predicate(&self) -> String {
        let verb = match self.decision {
            Decision::Allow => "allows",
            Decision::Ask => "requires approval for",
            Decision::Deny => "denies",
        };
        let calls = match self.rule.only {
            None => "calls",
            Some(Access::Reads) => "reads",
            Some(Access::Writes) => "writes",
        };
        let patterns = self.rule.decision().into_iter().flat_map(|it| it.1.iter());
        let tools: Vec<_> = patterns.map(String::as_str).collect();
        let object = if tools.contains(&ALL_TOOLS) {
            format!("all {calls}")
        } else if self.rule.only.is_some() {
            format!("{calls} with {}", tools.join(", "))
        } else {
            tools.join(", ")
        };
        let mut predicate = format!("{verb} {object}");
        if self.rule.is_conditional() {
            let unlimited = Rule {
                limit: None,
                ..self.rule.clone()
            };
            predicate = format!("{predicate} if {}", unlimited.describe_conditions());
        }
        match &self.rule.limit {
            Some(limit) => format!("{predicate}, up to {limit}"),
            None => predicate,
        }
    }

    fn policy(&self) -> Policy {
        let number = self.index + 1;
        let reason = match &self.rule.reason {
            _ if self.is_for_later_tools && self.rule.limit.is_some() => format!(
                "rule {number} has a limit, which covers this new tool once the rules are applied or saved again"
            ),
            Some(reason) => format!(
                "rule {number}: {}",
                reason.split_whitespace().collect::<Vec<_>>().join(" ")
            ),
            None => format!(
                "rule {number} {}",
                self.predicate().replace(char::is_control, " ")
            ),
        };
        let is_permit = self.decision == Decision::Allow;
        let scope = self.scope.remaining_tests().into_iter();
        let scope: Vec<_> = scope.map(Test::of_tools).collect();
        let tests = || scope.iter().chain(&self.tests);
        let labels = (1..)
            .zip(tests())
            .filter_map(|(number, it)| Some((number, it.label.clone()?)));
        let label = RuleLabel {
            number: u32::try_from(number).unwrap_or(u32::MAX),
            id: self.rule.id(),
        };
        let mut description = self.rule.describe_conditions();
        if !self.covered.is_empty() {
            description = format!(
                "{description} (also checks {})",
                Vec::from_iter(self.covered.clone()).join(", ")
            );
        }
        Policy {
            id: self.id.clone(),
            annotations: vec![
                ("rule", label.to_string()),
                ("description", description),
                ("reason", truncate::with_ellipsis(&reason, REASON_CHARS_MAX)),
            ],
            is_permit,
            // Only an `allow` that does not match is explained.
            labels: if is_permit {
                labels.collect()
            } else {
                Vec::new()
            },
            action: ANY_ACTION,
            resource: self.scope.constraint(),
            when: tests().map(|it| it.cedar.clone()).collect(),
            unless: Vec::new(),
        }
    }
}
