//! The Cedar policies of rules and budgets.

use std::collections::BTreeSet;

use contracts::{
    bundle::ALL_TOOLS,
    rule::{Access, Budget, Decision, Rule},
    truncate,
};

use crate::{
    arguments::identifier,
    cedar::{ANY_ACTION, AUTOMATICALLY, Policy, WITH_APPROVAL},
    clauses::Clause,
    compile::{Compiler, Origin},
    problem::Problem,
    quantity::Quota,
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

    pub(crate) fn add_clauses(&mut self, clauses: &[Clause<'_>]) {
        for clause in clauses {
            let earlier = clauses.iter().filter(|it| it.index < clause.index);
            let mut policy = clause.policy(earlier);
            let origin = Some(Origin::Rule(clause.index));
            match clause.decision {
                Decision::Allow => {
                    self.add_exceeded_limit(clause, &policy, clauses);
                    policy.when.extend(clause.within_limit.clone());
                    policy
                        .annotations
                        .push(("lowersRisk", self.lowered_action(clause)));
                    policy
                        .annotations
                        .push(("confines", clause.confined.join(", ")));
                    self.add(&policy, origin);
                }
                Decision::Ask => {
                    let approval = Policy {
                        id: format!("{}.approval", clause.id),
                        action: WITH_APPROVAL,
                        ..policy.clone()
                    };
                    let approvers: Vec<_> =
                        clause.approvers.iter().map(ToString::to_string).collect();
                    policy.annotations.push(("approvers", approvers.join(", ")));
                    policy
                        .annotations
                        .extend(clause.rule.quorum.map(|it| ("quorum", it.to_string())));
                    policy.is_permit = false;
                    policy.action = AUTOMATICALLY;
                    self.add(&policy, origin);
                    self.add(&approval, None);
                }
                Decision::Deny => {
                    policy.is_permit = false;
                    self.add(&policy, origin);
                }
            }
        }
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

    /// Explains a call that exceeds a limit. It requires approval unless a later rule decides, because the default
    /// policy might let it run.
    fn add_exceeded_limit(&mut self, clause: &Clause<'_>, allow: &Policy, all: &[Clause<'_>]) {
        let Some((within, limit)) = clause.within_limit.as_ref().zip(clause.rule.limit.as_ref())
        else {
            return;
        };
        let mut policy = Policy {
            id: format!("{}.limit", clause.id),
            annotations: vec![
                ("description", format!("more than {limit}")),
                (
                    "reason",
                    format!("rule {} allows only {limit}", clause.index + 1),
                ),
            ],
            action: WITH_APPROVAL,
            ..allow.clone()
        };
        policy.unless.push(within.clone());
        self.add(&policy, None);
        let later = all
            .iter()
            .filter(|it| it.index > clause.index && it.scope.may_overlap(&clause.scope));
        if later.clone().any(|it| it.decides(&clause.scope)) {
            return;
        }
        policy.id = format!("{}.over-limit", clause.id);
        policy.is_permit = false;
        policy.action = AUTOMATICALLY;
        policy
            .unless
            .extend(later.map(|it| it.test_within(&clause.scope)));
        self.add(&policy, Some(Origin::OverLimit(clause.index)));
    }

    pub fn add_budget(&mut self, name: &str, budget: &Budget) -> Result<(), Problem> {
        let origin = Origin::Budget(name.to_owned());
        let problem = |message: String| origin.problem(message);
        let quota = Quota::parse(&budget.limit.to_string()).map_err(problem)?;
        let scopes = Scope::resolve_all(&budget.tools, self.context.skills).map_err(problem)?;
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
        let missing = self.missing_currencies(&scopes, quota.currency());
        self.compiled
            .warnings
            .extend(missing.into_iter().map(problem));
        let total = format!("budget_{}", identifier(name));
        for (number, entry) in of.iter().enumerate() {
            let scope = match entry.split_once('/') {
                Some((key, action)) => key.parse().map(|key| Scope::Action(key, action.to_owned())),
                None => entry.parse().map(|key| Scope::Pattern(key, "*".to_owned())),
            };
            let policy = Policy {
                id: format!("budget-{}.{}", identifier(name), number + 1),
                annotations: vec![
                    ("description", format!("more than {}", budget.limit)),
                    (
                        "reason",
                        format!("the budget {name} allows only {}", budget.limit),
                    ),
                ],
                is_permit: false,
                action: ANY_ACTION,
                resource: scope.map_err(|it| problem(it.to_string()))?.constraint(),
                when: Vec::new(),
                unless: vec![quota.test(&total)],
            };
            self.add(&policy, Some(origin.clone()));
        }
        self.compiled.bundle.limits.insert(total, quota.limit(of));
        Ok(())
    }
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

    /// Returns a permit for the calls that this clause matches, apart from its limit, and that no earlier one does.
    fn policy<'a>(&self, earlier: impl Iterator<Item = &'a Clause<'a>>) -> Policy {
        let number = self.index + 1;
        let reason = match &self.rule.reason {
            Some(reason) => format!(
                "rule {number}: {}",
                reason.split_whitespace().collect::<Vec<_>>().join(" ")
            ),
            None => format!(
                "rule {number} {}",
                self.predicate().replace(char::is_control, " ")
            ),
        };
        let overlapping = earlier.filter(|it| it.scope.may_overlap(&self.scope));
        Policy {
            id: self.id.clone(),
            annotations: vec![
                ("description", self.rule.describe_conditions()),
                ("reason", truncate::with_ellipsis(&reason, REASON_CHARS_MAX)),
            ],
            is_permit: true,
            action: ANY_ACTION,
            resource: self.scope.constraint(),
            when: self
                .scope
                .remaining_test()
                .into_iter()
                .chain(self.tests.clone())
                .collect(),
            unless: overlapping.map(|it| it.test_within(&self.scope)).collect(),
        }
    }
}
