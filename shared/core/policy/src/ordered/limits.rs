//! Which calls read the total of a rule's limit. One tool can have a limit for each of many suppliers, so a call reads only
//! those whose rules list its values.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{facts::StepFacts, limit::Limit, visible::InputReading};
use serde_json::Value;

use super::{OrderedRules, comparison::clauses, implication::listed};
use crate::{bundle_error::BundleError, limits::check::LIMITS_MAX, pending::SUFFIX};

/// The values that a rule lists, by input.
type Lists = BTreeMap<String, BTreeSet<String>>;

/// The lists of each rule that has both a list and a limit, by policy ID.
#[derive(Debug, Default)]
pub(crate) struct ListedValues(BTreeMap<String, Lists>);

impl ListedValues {
    pub fn of(rules: &OrderedRules) -> Self {
        let mut all = BTreeMap::new();
        for rule in rules.iter().filter(|it| it.over_limit_id.is_some()) {
            let lists: Lists = clauses(&rule.policy).0.iter().filter_map(list).collect();
            if !lists.is_empty() {
                all.insert(rule.id.clone(), lists);
            }
        }
        Self(all)
    }

    pub fn add_pending(&mut self, pending: &Self) {
        let renamed = pending
            .0
            .iter()
            .map(|(id, it)| (format!("{id}{SUFFIX}"), it.clone()));
        self.0.extend(renamed);
    }

    /// Returns false if no rule that counts toward the limit can match the step.
    pub fn may_count(&self, limit: &Limit, step: &StepFacts) -> bool {
        let may_match = |lists: &Lists| {
            lists.iter().all(|(input, values)| {
                step.bundle_inputs
                    .get(input)
                    .is_some_and(|it| may_contain(it, values))
            })
        };
        !step.inputs_known
            || limit.matching.is_empty()
            || limit
                .matching
                .iter()
                .any(|id| self.0.get(id).is_none_or(may_match))
    }

    /// Fails if every call to some tool would read too many totals.
    pub fn check(&self, limits: &BTreeMap<String, Limit>) -> Result<(), BundleError> {
        let is_general = |limit: &&Limit| {
            limit.matching.is_empty() || !limit.matching.iter().all(|id| self.0.contains_key(id))
        };
        let mut counts = BTreeMap::<&str, usize>::new();
        for tool in limits.values().filter(is_general).flat_map(|it| &it.of) {
            *counts.entry(tool).or_default() += 1;
        }
        let of_server = |tool: &str| {
            tool.split_once('/')
                .and_then(|it| counts.get(it.0))
                .copied()
                .unwrap_or(0)
        };
        if counts
            .iter()
            .any(|(tool, own)| own + of_server(tool) > LIMITS_MAX)
        {
            return Err(BundleError::TooManyItems {
                what: "limits and budgets for one tool, apart from the rules that list an argument's values",
                max: LIMITS_MAX,
            });
        }
        Ok(())
    }
}

fn may_contain(reading: &InputReading, values: &BTreeSet<String>) -> bool {
    let own = reading.values.iter().map(|it| &it.value);
    let others = reading.others.iter().filter_map(|it| it.value.as_ref());
    reading.unreadable.is_some() || own.chain(others).any(|it| values.contains(&it.text()))
}

/// Reads `["a", "b"].contains(context.inputs.name)`, in which `.text` can follow the name.
fn list(test: &Value) -> Option<(String, BTreeSet<String>)> {
    let (mut operand, values) = listed(test)?;
    if operand.pointer("/./attr")? == "text" {
        operand = operand.pointer("/./left")?;
    }
    if operand.pointer("/./left/./attr")? != "inputs"
        || operand.pointer("/./left/./left/Var")? != "context"
    {
        return None;
    }
    let values: Option<_> = values
        .into_iter()
        .map(|it| it.as_str().map(str::to_owned))
        .collect();
    Some((operand.pointer("/./attr")?.as_str()?.to_owned(), values?))
}
