//! Finds the numbers that policies compare budget totals with. They are for display, and never affect a verdict.

use contracts::{
    bundle::Bundle,
    facts::Amount,
    limit::Tally,
    operations::overview::{BudgetThreshold, BudgetUsage},
    wording::{count, format_money},
};
use serde_json::Value;

use crate::{
    dependencies::{accessed_path, nodes, string_comparisons},
    engine::Engine,
};

#[derive(Debug, Default)]
pub struct Thresholds {
    all: Vec<Threshold>,
    /// The budgets that count only automatic steps.
    automatic_only: Vec<String>,
}

#[derive(Debug)]
struct Threshold {
    policy: String,
    budget: String,
    is_amount: bool,
    value: i64,
    /// The currencies that the policy mentions.
    currencies: Vec<String>,
}

impl Thresholds {
    pub fn of(bundle: &Bundle, engine: &Engine) -> Self {
        let trees = engine.syntax_trees();
        Self {
            all: trees
                .flat_map(|(id, tree)| find(bundle, id, tree))
                .collect(),
            automatic_only: bundle
                .limits
                .iter()
                .filter(|it| it.1.autonomous)
                .map(|it| it.0.clone())
                .collect(),
        }
    }

    /// Describes a total. If both its count and its amount have thresholds, reports the one that is more used up.
    pub fn usage(&self, name: &str, window: &str, total: &Tally) -> BudgetUsage {
        let of_count = self.next(name, total.count.into(), None);
        let of_amount = total
            .amount
            .as_ref()
            .and_then(|it| self.next(name, it.minor, Some(&it.currency)));
        BudgetUsage {
            name: name.to_owned(),
            window: window.to_owned(),
            count: total.count,
            automatic_only: self
                .automatic_only
                .iter()
                .any(|it| it == name)
                .then_some(true),
            amount_text: total.amount.as_ref().map(format_money),
            threshold: of_count
                .into_iter()
                .chain(of_amount)
                .max_by_key(|it| it.used_percent),
        }
    }

    fn next(&self, name: &str, used: i64, currency: Option<&String>) -> Option<BudgetThreshold> {
        let candidates = self.all.iter().filter(|it| {
            it.budget == name
                && it.is_amount == currency.is_some()
                && currency
                    .is_none_or(|code| it.currencies.is_empty() || it.currencies.contains(code))
        });
        let next = candidates.min_by_key(|it| (it.value < used, it.value.abs_diff(used)))?;
        Some(BudgetThreshold {
            policy_id: next.policy.clone(),
            label: match currency.cloned() {
                Some(currency) => format_money(&Amount {
                    minor: next.value,
                    currency,
                }),
                None => count(next.value.unsigned_abs(), "step"),
            },
            used_percent: u32::try_from(i128::from(used) * 100 / i128::from(next.value))
                .unwrap_or(u32::MAX),
        })
    }
}

fn find(bundle: &Bundle, policy: &str, tree: &Value) -> Vec<Threshold> {
    let is_currency =
        |operand| context_path(operand).is_some_and(|it| it.last() == Some(&"currency"));
    let mut currencies: Vec<_> = string_comparisons(tree)
        .filter(|it| is_currency(it.0))
        .map(|it| it.1.to_owned())
        .collect();
    currencies.sort_unstable();
    currencies.dedup();
    let threshold = |total: &Value, number: &Value| {
        let (budget, is_amount) = match *context_path(total)? {
            ["limits", name, "count"] => (name, false),
            ["limits", name, "amount", "minor"] => (name, true),
            _ => return None,
        };
        // With several currencies in one policy, it is unknown which of them a number belongs to.
        if is_amount && currencies.len() > 1 {
            return None;
        }
        let value = match context_path(number).as_deref() {
            Some(["thresholds", name]) => *bundle.thresholds.get(*name)?,
            _ => number.get("Value")?.as_i64()?,
        };
        (value > 0).then(|| Threshold {
            policy: policy.to_owned(),
            budget: budget.to_owned(),
            is_amount,
            value,
            currencies: currencies.clone(),
        })
    };
    let comparisons = nodes(tree).filter_map(|node| {
        let operands = ["<", "<=", ">", ">="].iter().find_map(|it| node.get(it))?;
        let left = operands.get("left")?;
        let right = operands.get("right")?;
        threshold(left, right).or_else(|| threshold(right, left))
    });
    comparisons.collect()
}

fn context_path(operand: &Value) -> Option<Vec<&str>> {
    accessed_path(operand.get(".")?)
}
