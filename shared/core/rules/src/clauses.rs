//! Resolves a rule against the known tools and people.

use std::collections::BTreeSet;

use contracts::{
    facts::{Eligible, facts_digest},
    ids::Fingerprint,
    limit::Limit,
    operations::several::Several,
    pointer,
    rule::{Access, Condition, Decision, Rule},
    truncate,
    visible::ValueType,
    wording::NO_CURRENCY,
};

use crate::{
    arguments::{Argument, Site, Test, field_names, identifier},
    cedar::{any, literal, set},
    compile::{Compiler, Location, rule_problem},
    problem::{Problem, alternatives},
    quantity::{AmountTest, Quota},
    scope::{Action, Scope, Skill},
};

/// One rule, applied to one of its scopes.
#[derive(Debug, Clone)]
pub struct Clause<'a> {
    /// The ID of its main policy.
    pub id: String,
    pub index: usize,
    pub rule: &'a Rule,
    pub decision: Decision,
    pub scope: Scope,
    /// The conditions, apart from the limit.
    pub tests: Vec<String>,
    pub within_limit: Option<String>,
    /// The inputs that the conditions confine.
    pub confined: Vec<String>,
    pub approvers: BTreeSet<Eligible>,
}

impl Clause<'_> {
    /// Returns whether this clause matches every call in a scope.
    pub fn decides(&self, scope: &Scope) -> bool {
        self.tests.is_empty() && self.within_limit.is_none() && self.scope.covers(scope)
    }

    /// Returns the test that this clause matches a call, which is known to be in `scope`.
    pub fn test_within(&self, scope: &Scope) -> String {
        let own = (!self.scope.covers(scope)).then(|| self.scope.test());
        let all: Vec<_> = own
            .iter()
            .chain(&self.tests)
            .chain(&self.within_limit)
            .cloned()
            .collect();
        all.join(" && ")
    }
}

impl Compiler<'_> {
    pub(crate) fn clauses<'r>(
        &mut self,
        index: usize,
        rule: &'r Rule,
        earlier: &[Clause<'_>],
    ) -> Result<Vec<Clause<'r>>, Problem> {
        let Some((decision, patterns)) = rule.decision() else {
            unreachable!("rules are validated before they are compiled")
        };
        let problem = |message: String| rule_problem(index, "", message);
        let mut scopes = Scope::resolve_all(patterns, self.context.skills).map_err(problem)?;
        if !rule.when.is_empty() {
            scopes = scopes
                .into_iter()
                .flat_map(|it| it.by_skill(self.context.skills))
                .collect();
        }
        let shared = self.caller_tests(index, rule, &scopes)?;
        self.warn_of_missing_currencies(index, rule, &scopes);
        let approvers = self.approvers(index, rule)?;
        let mut clauses = Vec::new();
        let mut shadowing = None;
        for scope in &scopes {
            if let Some(clause) = earlier.iter().find(|it| it.decides(scope)) {
                shadowing = Some(clause.index + 1);
                continue;
            }
            let suffix = if clauses.is_empty() {
                String::new()
            } else {
                format!(".{}", clauses.len() + 1)
            };
            let mut clause = Clause {
                id: format!("rule-{}{suffix}", index + 1),
                index,
                rule,
                decision,
                scope: scope.clone(),
                tests: shared.clone(),
                within_limit: None,
                confined: Vec::new(),
                approvers: approvers.clone(),
            };
            if self.add_argument_tests(&mut clause)? {
                clauses.push(clause);
            }
        }
        if clauses.is_empty() {
            let number = shadowing.ok_or_else(|| self.missing_arguments(index, rule, &scopes))?;
            let message = format!(
                "it has no effect, because rule {number} matches first: move it up, or remove it"
            );
            self.compiled.ineffective.insert(index, problem(message));
        }
        self.add_limit(&mut clauses)
            .map_err(|it| rule_problem(index, "limit", it))?;
        Ok(clauses)
    }

    /// Returns the conditions that are the same for all scopes.
    fn caller_tests(
        &self,
        index: usize,
        rule: &Rule,
        scopes: &[Scope],
    ) -> Result<Vec<String>, Problem> {
        let mut tests = Vec::new();
        tests.extend(rule.only.map(|it| match it {
            Access::Reads => r#"resource.effect == Effect::"read""#.to_owned(),
            Access::Writes => r#"resource.effect != Effect::"read""#.to_owned(),
        }));
        if let Some(agents) = &rule.agent {
            let mut is_one = Vec::new();
            for id in agents.iter() {
                let kind = self
                    .context
                    .people
                    .kind(id)
                    .map_err(|it| rule_problem(index, "agent", it))?;
                is_one.push(format!("principal == {kind:?}::{}", literal(id.as_str())));
            }
            tests.push(any(is_one));
        }
        if let Some(users) = &rule.user {
            let users = set(users.iter());
            tests.push(format!("context has task && context.task has endUser && {users}.contains(context.task.endUser)"));
        }
        if let Some(amount) = &rule.amount {
            let test = self
                .require_money(scopes)
                .and_then(|()| AmountTest::parse(&amount.to_string()));
            tests.push(test.map_err(|it| rule_problem(index, "amount", it))?.test());
        }
        Ok(tests)
    }

    pub(crate) fn require_money(&self, scopes: &[Scope]) -> Result<(), String> {
        let mut actions = scopes.iter().flat_map(|it| it.actions(self.context.skills));
        if actions.any(|it| it.1.tool.moves_money()) {
            return Ok(());
        }
        Err("none of its tools is known to move money: set `effect: money` and `amount` in their `overrides`".to_owned())
    }

    fn warn_of_missing_currencies(&mut self, index: usize, rule: &Rule, scopes: &[Scope]) {
        let amount = (rule.amount.as_ref()).and_then(|it| AmountTest::parse(&it.to_string()).ok());
        let limit = (rule.limit.as_ref()).and_then(|it| Quota::parse(&it.to_string()).ok());
        let currencies = [
            ("amount", amount.as_ref().map(AmountTest::currency)),
            ("limit", limit.as_ref().and_then(Quota::currency)),
        ];
        for (field, currency) in currencies {
            let messages = self.missing_currencies(scopes, currency);
            let warnings = messages.iter().map(|it| rule_problem(index, field, it));
            self.compiled.warnings.extend(warnings);
        }
    }

    /// Describes the tools that have no currency, and that therefore exceed every bound in `currency`.
    pub(crate) fn missing_currencies(
        &self,
        scopes: &[Scope],
        currency: Option<&str>,
    ) -> Vec<String> {
        let Some(currency) = currency.filter(|it| *it != NO_CURRENCY) else {
            return Vec::new();
        };
        let actions = scopes.iter().flat_map(|it| it.actions(self.context.skills));
        let missing = actions.filter(|(_, action)| {
            let mut inputs = action.listed.money_inputs.iter().flatten();
            inputs.any(|it| {
                it.currency.is_none() && it.default_currency.as_deref() == Some(NO_CURRENCY)
            })
        });
        let describe = |(skill, action): (&Skill, &Action)| {
            format!(
                "`{}` has no currency, so each of its calls counts as over any amount in {currency}: add \
                 `overrides: {{ {}: {{ amount: {{ defaultCurrency: {currency} }} }} }}` to the tool `{}`",
                action.tool.name(),
                action.tool.action,
                skill.name
            )
        };
        missing.map(describe).collect()
    }

    fn approvers(&mut self, index: usize, rule: &Rule) -> Result<BTreeSet<Eligible>, Problem> {
        let problem = |message: String| rule_problem(index, "approvers", message);
        let Some(names) = &rule.approvers else {
            return Ok(BTreeSet::new());
        };
        let mut all = BTreeSet::new();
        for name in names.iter() {
            let (eligible, stands_in) = self.context.people.approvers(name).map_err(problem)?;
            if stands_in {
                let message =
                    format!("you approve for `{name}` until you list its members under `teams`");
                self.compiled.warnings.push(problem(message));
            }
            all.extend(eligible);
        }
        let voters = self.context.people.voters(&all);
        let quorum = rule.quorum.unwrap_or(1);
        // The users of an identity provider are not listed anywhere, and any of them may hold a grant.
        let is_open = self.context.location == Location::Remote
            && all.iter().any(|it| matches!(it, Eligible::Grant(_)));
        if voters < quorum as usize && !is_open {
            return Err(problem(match voters {
                0 => "nobody could approve: add a member to the team".to_owned(),
                _ => format!(
                    "{quorum} votes are required, but only {voters} could vote: add members, or lower `quorum`"
                ),
            }));
        }
        Ok(all)
    }

    /// Returns false if no action in the clause's scope has all arguments.
    fn add_argument_tests(&mut self, clause: &mut Clause<'_>) -> Result<bool, Problem> {
        let index = clause.index;
        let when = &clause.rule.when;
        let mut matching = Vec::new();
        let mut skipped = Vec::new();
        for (skill, action) in clause.scope.actions(self.context.skills) {
            let arguments = when
                .keys()
                .map(|name| Argument::find(&action.listed.input, name));
            match arguments.collect::<Option<Vec<_>>>() {
                Some(arguments) => matching.push((skill, action, arguments)),
                None => skipped.push(action.tool.name()),
            }
        }
        if matching.is_empty() && matches!(clause.scope, Scope::Action(..)) {
            return Err(self.missing_arguments(
                index,
                clause.rule,
                std::slice::from_ref(&clause.scope),
            ));
        }
        let Some((skill, _, first)) = matching.first() else {
            return Ok(when.is_empty());
        };
        if !skipped.is_empty() && clause.decision != Decision::Allow {
            let skipped = truncate::with_ellipsis(&skipped.join(", "), 200);
            let message =
                format!("it does not apply to these tools, which have other arguments: {skipped}");
            self.compiled
                .warnings
                .push(rule_problem(index, "when", message));
        }
        for (position, ((name, condition), argument)) in when.iter().zip(first).enumerate() {
            let problem = |message: &str| {
                rule_problem(
                    index,
                    &pointer::join("when", name),
                    format!("`{name}`: {message}"),
                )
            };
            let site = Site {
                paths: self.context.paths,
                skill,
                argument,
            };
            let test = Test::of(condition, &site).map_err(|it| problem(&it))?;
            if test.has_local_path && self.context.location == Location::Remote {
                let message = "the path is resolved on this machine: make it absolute, unless the server has the same one";
                self.compiled.warnings.push(problem(message));
            }
            if matches!(condition, Condition::Tests(_)) {
                let warnings = test
                    .missing
                    .iter()
                    .map(|it| problem(&format!("`{it}` does not exist yet")));
                self.compiled.warnings.extend(warnings);
            }
            let base = if test.kind == ValueType::Path {
                skill.paths.base.as_ref()
            } else {
                None
            };
            let mut input = String::new();
            for (_, action, arguments) in &matching {
                let at = arguments
                    .get(position)
                    .map(|it| it.pointer.clone())
                    .unwrap_or_default();
                let reading = (test.kind, base.map(|it| it.display().to_string()));
                input = self.inputs.add(name, reading, action.tool.name(), at);
            }
            clause.tests.push(test.cedar(&input));
            if test.confines {
                clause.confined.push(input);
            }
        }
        Ok(true)
    }

    fn missing_arguments(&self, index: usize, rule: &Rule, scopes: &[Scope]) -> Problem {
        let actions: Vec<_> = scopes
            .iter()
            .flat_map(|it| it.actions(self.context.skills))
            .map(|it| it.1)
            .collect();
        let is_unknown = |name: &&String| {
            actions
                .iter()
                .all(|it| Argument::find(&it.listed.input, name).is_none())
        };
        let Some(name) = rule.when.keys().find(is_unknown) else {
            return rule_problem(index, "when", "no tool has all of these arguments");
        };
        let known = alternatives(
            name,
            actions.iter().flat_map(|it| field_names(&it.listed.input)),
        );
        let subject = match actions.as_slice() {
            [only] => format!("`{}` has no", only.tool.name()),
            _ => "none of its tools has the".to_owned(),
        };
        rule_problem(
            index,
            &pointer::join("when", name),
            format!("{subject} argument `{name}`: {known}"),
        )
    }

    /// Adds the budget that the clauses of one rule share.
    fn add_limit(&mut self, clauses: &mut [Clause<'_>]) -> Result<(), String> {
        let Some(rule) = clauses.first().map(|it| it.rule) else {
            return Ok(());
        };
        let Some(written) = &rule.limit else {
            return Ok(());
        };
        let quota = Quota::parse(&written.to_string())?;
        let scopes: Vec<_> = clauses.iter().map(|it| it.scope.clone()).collect();
        if quota.is_money() {
            self.require_money(&scopes)?;
        }
        let limit = Limit {
            autonomous: true,
            matching: clauses.iter().map(|it| it.id.clone()).collect(),
            ..quota.limit(
                scopes
                    .iter()
                    .flat_map(|it| it.bundle_entries(self.context.skills))
                    .collect(),
            )
        };
        // The name identifies the total. It stays the same if only the rule's conditions or its number are changed, so
        // that such an edit does not reset it.
        let counted = (&rule.allow, &limit.by, limit.per);
        let digest = truncate::chars(Fingerprint::short(facts_digest(&counted)).as_str(), 6);
        let label = identifier(
            rule.allow
                .iter()
                .flat_map(Several::iter)
                .next()
                .map_or("", String::as_str),
        );
        let limits = &mut self.compiled.bundle.limits;
        let stem = format!("limit_{label}_{digest}");
        let name = format!(
            "{stem}_{}",
            limits.keys().filter(|it| it.starts_with(&stem)).count() + 1
        );
        for clause in clauses {
            clause.within_limit = Some(quota.test(&name));
        }
        limits.insert(name, limit);
        Ok(())
    }
}
