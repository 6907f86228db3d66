//! The totals of the rules that have a `limit`.

use std::cmp::Reverse;

use contracts::{
    bundle::Bundle,
    facts::facts_digest,
    limit::Limit,
    operations::several::Several,
    rule::{Condition, Rule},
};
use policy::ordered::labels::ConditionKind;

use crate::{
    arguments::identifier,
    clauses::{Clause, Test, policy_id},
    compile::Compiler,
    quantity::Quota,
};

/// What a rule's total counts, whatever its maximum is.
struct Counted {
    /// The start of the total's name. It follows from the tools, the period and the unit.
    stem: String,
    /// The rule without its limit and its reason.
    calls: Rule,
}

impl Counted {
    fn of(rule: &Rule) -> Option<Self> {
        let Limit { by, per, .. } = Quota::parse(&rule.limit.as_ref()?.to_string())
            .ok()?
            .limit([].into());
        let tool = rule.allow.iter().flat_map(Several::iter).next()?;
        let digest = facts_digest(&(&rule.allow, by, per)).to_string();
        Some(Self {
            stem: format!("limit_{}_{digest:.6}", identifier(tool)),
            calls: Rule {
                limit: None,
                reason: None,
                ..rule.clone()
            },
        })
    }

    /// Ranks how likely it is that this rule is an edit of `earlier`. Returns `None` if they count different things, such as
    /// the payments to two suppliers.
    fn likeness(&self, earlier: &Self) -> Option<(bool, usize, usize)> {
        let [new, old] = [&self.calls, &earlier.calls];
        let shared = || {
            new.when
                .iter()
                .filter_map(|(name, it)| Some((it, old.when.get(name)?)))
        };
        if self.stem != earlier.stem || shared().any(|(one, other)| is_disjoint(one, other)) {
            return None;
        }
        let others = [
            new.user == old.user,
            new.agent == old.agent,
            new.channel == old.channel,
            new.amount == old.amount,
        ];
        Some((
            new == old,
            shared().filter(|it| it.0 == it.1).count(),
            others.into_iter().filter(|it| *it).count(),
        ))
    }
}

fn is_disjoint(one: &Condition, other: &Condition) -> bool {
    if let Condition::Values(one) = one
        && let Condition::Values(other) = other
    {
        return one.iter().all(|it| other.iter().all(|other| it != other));
    }
    false
}

impl Compiler<'_> {
    /// Gives each total in the active bundle, which was compiled from `earlier`, to the one of `rules` that is most like its
    /// rule. A rule therefore keeps its total if it is moved or edited.
    pub fn keep_totals(&mut self, active: &Bundle, earlier: &[Rule], rules: &[Rule]) {
        let totals = earlier.iter().enumerate().filter_map(|(index, rule)| {
            let counted = Counted::of(rule)?;
            let id = policy_id(index, 0);
            let (name, _) = active
                .limits
                .iter()
                .find(|it| it.1.matching.contains(&id))?;
            Some((name, counted))
        });
        let totals: Vec<_> = totals.collect();
        let mut pairs = Vec::new();
        for (index, rule) in rules.iter().enumerate() {
            let Some(new) = Counted::of(rule) else {
                continue;
            };
            let ranked = totals
                .iter()
                .enumerate()
                .filter_map(|(position, (name, old))| {
                    Some((Reverse(new.likeness(old)?), index, position, *name))
                });
            pairs.extend(ranked);
        }
        pairs.sort();
        for (_, index, _, name) in pairs {
            if !self.totals.contains_key(&index) && !self.is_kept(name) {
                self.totals.insert(index, name.clone());
            }
        }
    }

    fn is_kept(&self, name: &str) -> bool {
        self.totals.values().any(|it| it == name)
    }

    /// Adds the budget that the clauses of one rule share.
    pub(crate) fn add_limit(&mut self, clauses: &mut [Clause<'_>]) -> Result<(), String> {
        let Some((index, rule)) = clauses.first().map(|it| (it.index, it.rule)) else {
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
            patterns: self.later_patterns(&scopes, &quota),
            ..quota.limit(
                scopes
                    .iter()
                    .flat_map(|it| it.bundle_entries(self.context.skills))
                    .collect(),
            )
        };
        let name = self.total_name(index, rule);
        let test = Test::new(
            quota.test(&name),
            ConditionKind::Limit,
            "",
            &written.to_string(),
        );
        for clause in clauses {
            clause
                .tests
                .push(test.clone().in_currency(quota.currency()));
        }
        self.compiled.bundle.limits.insert(name, limit);
        Ok(())
    }

    /// The name identifies the total in the log. A new one follows from the rule's content, and never from its position.
    fn total_name(&self, index: usize, rule: &Rule) -> String {
        if let Some(kept) = self.totals.get(&index) {
            return kept.clone();
        }
        let Some(Counted { stem, calls }) = Counted::of(rule) else {
            unreachable!("the rule has a valid limit")
        };
        let name = |attempt| format!("{stem}_{:.6}", facts_digest(&(&calls, attempt)).to_string());
        let is_free =
            |it: &String| !self.compiled.bundle.limits.contains_key(it) && !self.is_kept(it);
        let Some(name) = (0..u32::MAX).map(name).find(is_free) else {
            unreachable!("there are more candidates than totals")
        };
        name
    }
}
