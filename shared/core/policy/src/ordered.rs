//! Rules that are evaluated in order. Each is one Cedar policy with `@rule`, and only the first that matches a call takes
//! part in its verdict. A `forbid` without `@rule` overrides all of them.
//!
//! | Policy | Decision |
//! | --- | --- |
//! | `permit` of both actions | `allow` |
//! | `forbid` of `runAutonomous` | `ask`, which also permits `runAssisted` |
//! | `forbid` of both actions | `deny` |
//!
//! * [`labels`]: the annotations of a rule; `loading`: builds the list
//! * `selection`: finds the deciding rule; `wording`: explains it
//! * `comparison`: shows that an edit loosens nothing; `implication`: when one condition implies another
//! * `limits`: which calls read the total of a rule's limit
//! * `standalone`: a rule as a policy without an order

mod comparison;
mod implication;
pub mod labels;
pub(crate) mod limits;
pub(crate) mod loading;
pub(crate) mod selection;
mod standalone;
pub(crate) mod wording;

use std::{collections::BTreeMap, sync::OnceLock};

use cedar_policy::{Expression, Policy, PolicySet};
use contracts::{
    bundle::Bundle,
    ids::{ActionName, SkillKey},
    rule::Decision,
};

use self::labels::{ConditionLabel, RuleLabel};
use crate::resource::resource_id;

/// The maximum number of policies with `@rule`, in addition to a bundle's others.
pub const POLICIES_MAX: usize = 2_000;

/// The maximum size of all policy text in a bundle that has such policies.
pub(crate) const BYTES_MAX: usize = 3 * 1024 * 1024;

#[derive(Debug, Default)]
pub(crate) struct OrderedRules {
    rules: Vec<OrderedRule>,
    /// The indices of the rules by their [`OrderedRule::scope`].
    by_scope: BTreeMap<String, Vec<usize>>,
}

#[derive(Debug)]
pub(crate) struct OrderedRule {
    pub id: String,
    /// For a rule with a limit: the ID under which it requires approval for further calls.
    pub over_limit_id: Option<String>,
    pub decision: Decision,
    pub policy: Policy,
    label: RuleLabel,
    /// A skill or an action. Empty for all tools.
    scope: String,
    alone: PolicySet,
    conditions: Vec<Condition>,
}

/// One `when` clause.
#[derive(Debug)]
struct Condition {
    /// Absent if the clause only selects tools.
    label: Option<ConditionLabel>,
    text: String,
    /// Parsed on first use, because a call that its rule allows needs no explanation.
    expression: OnceLock<Option<Expression>>,
}

/// Returns the number of ordered rules, without parsing the policies.
pub(crate) fn count(bundle: &Bundle) -> usize {
    bundle
        .policies
        .values()
        .map(|it| it.matches("\n@rule(\"").count())
        .sum()
}

pub(crate) fn is_used_by(bundle: &Bundle) -> bool {
    bundle.pending.is_some() || count(bundle) > 0
}

impl OrderedRules {
    pub fn iter(&self) -> impl Iterator<Item = &OrderedRule> {
        self.rules.iter()
    }

    /// Returns the rules that can match a call to an action, in their order.
    pub fn for_action(&self, skill: &SkillKey, action: &ActionName) -> Vec<&OrderedRule> {
        if self.rules.is_empty() {
            return Vec::new();
        }
        let action = resource_id(skill, action);
        let lists = ["", skill.as_str(), &action]
            .map(|it| self.by_scope.get(it).map(Vec::as_slice).unwrap_or_default());
        let mut indices = lists.concat();
        indices.sort_unstable();
        indices
            .into_iter()
            .filter_map(|it| self.rules.get(it))
            .collect()
    }
}

/// Returns whether two scopes have an action in common.
fn overlap(one: &str, other: &str) -> bool {
    let covers = |outer: &str, inner: &str| {
        outer.is_empty()
            || inner
                .strip_prefix(outer)
                .is_some_and(|it| it.is_empty() || it.starts_with('/'))
    };
    covers(one, other) || covers(other, one)
}
