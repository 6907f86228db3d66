//! Resolves a rule against the known tools and people.

use std::collections::BTreeSet;

use contracts::{
    currency::known_code,
    facts::{ApproverList, Eligible},
    pointer,
    rule::{Access, Condition, Decision, Rule},
    truncate,
    wording::NO_CURRENCY,
};
use policy::ordered::labels::{ConditionKind, ConditionLabel};

use crate::{
    arguments::Argument,
    compile::{Compiler, Location, rule_problem},
    coverage::Reach,
    later::{condition_by_kind, is_misspelled},
    problem::Problem,
    quantity::{AmountTest, MOVES_MONEY, Quota},
    scope::{Action, Scope, Skill},
};

/// Verdicts repeat what a condition expects.
const EXPECTED_CHARS_MAX: usize = 200;

/// One rule, applied to one of its scopes.
#[derive(Debug, Clone)]
pub struct Clause<'a> {
    /// The ID of its policy.
    pub id: String,
    pub index: usize,
    pub rule: &'a Rule,
    pub decision: Decision,
    pub scope: Scope,
    /// In the order of [`ConditionKind`].
    pub tests: Vec<Test>,
    /// The inputs that the conditions confine.
    pub confined: Vec<String>,
    /// The other arguments that the conditions cover, because they are targets of the same kind.
    pub covered: BTreeSet<String>,
    pub approvers: ApproverList,
    /// Whether it finds its arguments in each call, and not in the schemas.
    pub is_for_later_tools: bool,
}

impl Clause<'_> {
    pub(crate) fn add_covered<'p>(&mut self, pointers: impl IntoIterator<Item = &'p String>) {
        for at in pointers {
            let names: Vec<_> = pointer::tokens(at).filter(|it| it != "*").collect();
            self.covered.insert(names.join("."));
        }
    }
}

/// One condition of a clause.
#[derive(Debug, Clone)]
pub struct Test {
    pub cedar: String,
    /// Absent if it only selects tools.
    pub label: Option<ConditionLabel>,
}

impl Test {
    pub fn new(cedar: String, kind: ConditionKind, name: &str, expected: &str) -> Self {
        let expected =
            truncate::with_ellipsis(&expected.replace(char::is_control, " "), EXPECTED_CHARS_MAX);
        let label = ConditionLabel {
            kind,
            name: name.replace(char::is_control, " "),
            currency: String::new(),
            expected,
        };
        Self {
            cedar,
            label: Some(label),
        }
    }

    pub(crate) fn of_argument(cedar: String, (name, condition): (&str, &Condition)) -> Self {
        Self::new(
            cedar,
            ConditionKind::Argument,
            name,
            &condition.describe().join(" and "),
        )
    }

    pub fn of_tools(cedar: impl Into<String>) -> Self {
        Self {
            cedar: cedar.into(),
            label: None,
        }
    }

    pub fn in_currency(mut self, currency: Option<&str>) -> Self {
        if let Some((label, currency)) = self.label.as_mut().zip(currency) {
            currency.clone_into(&mut label.currency);
        }
        self
    }
}

/// Returns the ID of a policy, given the index of its rule and of its clause.
pub fn policy_id(rule: usize, clause: usize) -> String {
    match clause {
        0 => format!("rule-{}", rule + 1),
        _ => format!("rule-{}.{}", rule + 1, clause + 1),
    }
}

impl Compiler<'_> {
    /// `earlier` has the clauses so far that have no conditions.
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
        let named = Scope::resolve_all(patterns, self.context.skills).map_err(problem)?;
        if named.is_empty() {
            self.compiled.awaiting_tools.insert(index);
            return Ok(Vec::new());
        }
        self.compiled.names_any_server |= named.iter().any(Scope::is_for_any_skill);
        let mut scopes = named.clone();
        if rule.when.values().any(|it| !it.is_free()) {
            let known = named.iter().flat_map(|it| it.by_skill(self.context.skills));
            scopes = known.collect();
        }
        let mut shared = Vec::from_iter(rule.only.map(|it| match it {
            Access::Reads => Test::of_tools(r#"resource.effect == Effect::"read""#),
            Access::Writes => Test::of_tools(r#"resource.effect != Effect::"read""#),
        }));
        let amount = self
            .amount_test(rule, &scopes)
            .map_err(|it| rule_problem(index, "amount", it))?;
        shared.extend(amount.as_ref().map(|_| Test::of_tools(MOVES_MONEY)));
        shared.extend(self.caller_tests(index, rule)?);
        self.warn_of_missing_currencies(index, rule, &scopes);
        let approvers = self.approvers(index, rule)?;
        let awaits_tools = self.note_unmatched(index, rule, &named)?;
        let reach = Reach::of(rule, &scopes, self.context.skills);
        let start = |scope: &Scope, number| Clause {
            id: policy_id(index, number),
            index,
            rule,
            decision,
            scope: scope.clone(),
            tests: shared.clone(),
            confined: Vec::new(),
            covered: BTreeSet::new(),
            is_for_later_tools: false,
            approvers: approvers.clone(),
        };
        let hiding = |scope: &Scope| earlier.iter().find(|it| it.scope.covers(scope));
        let mut clauses = Vec::new();
        let mut shadowing = None;
        for scope in &scopes {
            if let Some(clause) = hiding(scope) {
                shadowing = Some(clause.index + 1);
                continue;
            }
            let mut clause = start(scope, clauses.len());
            if self.add_argument_tests(&mut clause, &reach)? {
                clause.tests.extend(amount.clone());
                clauses.push(clause);
            }
        }
        if clauses.is_empty() && (shadowing.is_some() || !awaits_tools) {
            let number = shadowing.ok_or_else(|| self.missing_arguments(index, rule, &scopes))?;
            let message = format!(
                "it has no effect, because rule {number} matches first: move it up, or remove it"
            );
            self.compiled.ineffective.insert(index, problem(message));
        }
        self.note_exposures(&clauses, &reach);
        self.add_limit(&mut clauses)
            .map_err(|it| rule_problem(index, "limit", it))?;
        for scope in named.iter().filter(|it| hiding(it).is_none()) {
            let mut clause = start(scope, clauses.len());
            if self.add_later_tests(&mut clause, &reach)? {
                clause.tests.extend(amount.clone());
                clauses.push(clause);
            }
        }
        Ok(clauses)
    }

    /// Warns of the patterns and the argument that no known tool has. Returns whether the rule may match no known tool.
    fn note_unmatched(
        &mut self,
        index: usize,
        rule: &Rule,
        named: &[Scope],
    ) -> Result<bool, Problem> {
        let known = self.context.skills;
        let unmatched = self.unmatched_patterns(named);
        let mut warnings: Vec<_> = unmatched
            .iter()
            .map(|it| rule_problem(index, "", it))
            .collect();
        let actions = named.iter().flat_map(|it| it.actions(known));
        let schemas: Vec<_> = actions.map(|it| &it.1.listed.input).collect();
        let missing = condition_by_kind(rule)
            .filter(|(name, _)| schemas.iter().all(|it| Argument::find(it, name).is_none()));
        if let Some((name, _)) = missing {
            if schemas.iter().any(|it| is_misspelled(name, it)) {
                return Err(self.missing_arguments(index, rule, named));
            }
            let message = format!(
                "no tool has the argument `{name}` yet, so it applies to the arguments of the same kind, and to later tools"
            );
            warnings.push(rule_problem(index, &pointer::join("when", name), message));
        }
        let unmatched = named.iter().filter(|it| it.awaits_tools(known));
        let mut allowing =
            unmatched.filter_map(|scope| self.open_allows.iter().find(|it| it.1.covers(scope)));
        if let Some((earlier, _)) = allowing.next().filter(|_earlier| rule.allow.is_none()) {
            let message = format!(
                "rule {} can allow the same later tools, and matches first: move this rule above it",
                earlier + 1
            );
            warnings.push(rule_problem(index, "", message));
        }
        if rule.allow.is_some() && !rule.is_conditional() {
            self.open_allows
                .extend(named.iter().map(|it| (index, it.clone())));
        }
        self.compiled.warnings.extend(warnings);
        let awaits_tools = missing.is_some() || named.iter().all(|it| it.awaits_tools(known));
        if awaits_tools {
            self.compiled.awaiting_tools.insert(index);
        }
        Ok(awaits_tools)
    }

    fn amount_test(&self, rule: &Rule, scopes: &[Scope]) -> Result<Option<Test>, String> {
        let Some(written) = rule.amount.as_ref().map(ToString::to_string) else {
            return Ok(None);
        };
        self.require_money(scopes)?;
        let amount = AmountTest::parse(&written)?;
        Ok(Some(
            Test::new(amount.test(), ConditionKind::Amount, "", &written)
                .in_currency(Some(amount.currency())),
        ))
    }

    pub(crate) fn require_money(&self, scopes: &[Scope]) -> Result<(), String> {
        let mut actions = scopes.iter().flat_map(|it| it.actions(self.context.skills));
        let awaits_tools = scopes.iter().all(|it| it.awaits_tools(self.context.skills));
        if awaits_tools || actions.any(|it| it.1.tool.moves_money()) {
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

    /// Describes a `currency` that is not in use, and the tools that have none. Either makes every call exceed a bound.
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
        let unknown = known_code(currency).is_none().then(|| {
            format!("`{currency}` is not an ISO 4217 currency, and calls in any other count as over this amount: check its spelling")
        });
        unknown.into_iter().chain(missing.map(describe)).collect()
    }

    fn approvers(&mut self, index: usize, rule: &Rule) -> Result<ApproverList, Problem> {
        let problem = |message: String| rule_problem(index, "approvers", message);
        let mut list = ApproverList::default();
        let Some(names) = &rule.approvers else {
            return Ok(list);
        };
        let mut all = BTreeSet::new();
        for name in names.iter() {
            let (eligible, stands_in) = self.context.people.approvers(name).map_err(problem)?;
            if stands_in {
                let message =
                    format!("you approve for `{name}` until you list its members under `teams`");
                self.compiled.warnings.push(problem(message));
            }
            self.context.people.add_to_list(&mut list, name, &eligible);
            all.extend(eligible);
        }
        let voters = self.context.people.voters(&all);
        let quorum = rule.quorum.unwrap_or(1);
        // The users of an identity provider are not listed anywhere, and any of them may hold a grant.
        let people = self.context.people;
        let is_open = people.has_group(&all)
            || (self.context.location == Location::Remote
                && all.iter().any(|it| matches!(it, Eligible::Grant(_))));
        if voters < quorum as usize && !is_open {
            // Removing a person must not fail because a rule needs their vote.
            let removed = people
                .revoked
                .iter()
                .filter(|it| all.contains(&Eligible::Principal((*it).clone())));
            let removed: Vec<_> = removed.map(|it| format!("`{it}`")).collect();
            if people.is_declared && voters + removed.len() >= quorum as usize {
                let message = format!(
                    "too few people can approve without {}, so its calls will wait in vain: add a member to the team",
                    removed.join(" and ")
                );
                self.compiled.warnings.push(problem(message));
                return Ok(list);
            }
            return Err(problem(match voters {
                0 => "nobody could approve: add a member to the team".to_owned(),
                _ => format!(
                    "{quorum} votes are required, but only {voters} could vote: add members, or lower `quorum`"
                ),
            }));
        }
        Ok(list)
    }
}
