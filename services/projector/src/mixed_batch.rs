//! The amounts of a batch in several currencies. Its verdict records none, because they have no single total.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    batch::{ItemRef, item_inputs},
    facts::Amount,
    manifest::AmountPointer,
    operations::{approval::ApprovalImpact, execution::BatchProgress},
    wording::format_money,
};
use serde_json::Value;

/// Sets the amount of each item, and returns the totals that the vote covers, such as `9.50 EUR + 500 JPY`. Does neither
/// if an amount is unreadable.
pub fn add_amounts(
    impact: &mut ApprovalImpact,
    pointer: &AmountPointer,
    inputs: &Value,
    batch: &BatchProgress,
) -> Option<String> {
    let dropped = batch
        .dropped
        .iter()
        .filter_map(|it| Some(ItemRef::parse(&it.step_id)?.index));
    let excluded: BTreeSet<_> = dropped
        .chain(impact.uncovered_items.iter().flatten().copied())
        .collect();
    let mut texts = Vec::new();
    let mut totals = BTreeMap::<String, i64>::new();
    for (index, inputs) in (0..).zip(item_inputs(inputs)) {
        let amount = policy::amount::extract_resolved(pointer, inputs).amount;
        texts.push(amount.as_ref().map(format_money).unwrap_or_default());
        if !inputs.is_null() && !excluded.contains(&index) {
            let Amount { minor, currency } = amount?;
            let total = totals.entry(currency).or_default();
            *total = total.checked_add(minor)?;
        }
    }
    impact.item_amounts = Some(texts);
    let totals = totals
        .into_iter()
        .map(|(currency, minor)| format_money(&Amount { minor, currency }));
    totals.reduce(|all, next| format!("{all} + {next}"))
}
