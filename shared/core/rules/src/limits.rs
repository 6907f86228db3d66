//! The totals of the rules that have a `limit`.

use contracts::{
    bundle::Bundle, facts::facts_digest, ids::Fingerprint, limit::Limit,
    operations::several::Several, rule::Rule, truncate,
};
use policy::ordered::labels::ConditionKind;

use crate::{
    arguments::identifier,
    clauses::{Clause, Test, policy_id},
    compile::Compiler,
    quantity::Quota,
};

impl Compiler<'_> {
    /// Lets each of `rules` keep the total that it has in the active bundle, which was compiled from `earlier`. A rule is
    /// recognized wherever it has moved, and whatever its limit is now.
    pub fn keep_totals(&mut self, active: &Bundle, earlier: &[Rule], rules: &[Rule]) {
        let wanted: Vec<_> = rules
            .iter()
            .filter(|it| it.limit.is_some())
            .map(counted_calls)
            .collect();
        for (index, rule) in earlier.iter().enumerate().filter(|it| it.1.limit.is_some()) {
            let calls = counted_calls(rule);
            let total = active
                .limits
                .iter()
                .find(|it| it.1.matching.contains(&policy_id(index, 0)));
            if let Some((name, _)) = total
                && wanted.contains(&calls)
            {
                self.totals.insert(name.clone(), calls);
            }
        }
    }

    /// Adds the budget that the clauses of one rule share.
    pub(crate) fn add_limit(&mut self, clauses: &mut [Clause<'_>]) -> Result<(), String> {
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
        let name = self.total_name(rule, &format!("limit_{label}_{digest}"));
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

    fn total_name(&self, rule: &Rule, stem: &str) -> String {
        let taken = &self.compiled.bundle.limits;
        let calls = counted_calls(rule);
        let mut kept = self.totals.iter();
        if let Some((name, _)) = kept.find(|(name, it)| {
            **it == calls && name.starts_with(stem) && !taken.contains_key(*name)
        }) {
            return name.clone();
        }
        let mut names = (1..=taken.len() + self.totals.len() + 1).map(|it| format!("{stem}_{it}"));
        let Some(name) = names.find(|it| !taken.contains_key(it) && !self.totals.contains_key(it))
        else {
            unreachable!("there are more candidates than totals")
        };
        name
    }
}

fn counted_calls(rule: &Rule) -> String {
    Rule {
        limit: None,
        ..rule.clone()
    }
    .id()
}
