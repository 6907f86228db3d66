//! Batches: steps that run once for each item of a bounded list, under one approval.

use std::{collections::BTreeMap, sync::Arc};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    canonical::Digest, facts::approval::ApprovalRule, ids::StepId, limit::Tally, task::TaskFacts,
};

/// The field of a batch's resolved inputs that lists the inputs of its items.
pub const ITEMS_FIELD: &str = "items";

/// The list and the bounds of a batch.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Batch {
    /// A list of literal values, or a `$from` reference to a list.
    pub items: Arc<Value>,
    pub max_items: u32,
    pub max_parallel: u32,
    /// The number of items that may fail before the remaining items are stopped.
    pub max_failures: u32,
}

/// Identifies one item of a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ItemRef {
    pub batch: StepId,
    pub index: u32,
}

impl ItemRef {
    /// Splits an ID such as `pay-17`. The caller must check that the prefix names a batch.
    pub fn parse(id: &StepId) -> Option<Self> {
        let (batch, digits) = id.as_str().rsplit_once('-')?;
        Some(Self {
            batch: batch.parse().ok()?,
            index: digits
                .parse()
                .ok()
                .filter(|it: &u32| it.to_string() == digits)?,
        })
    }
}

/// Returns the ID of an item's step, or `None` if it would be too long.
pub fn item_id(list: &StepId, index: impl std::fmt::Display) -> Option<StepId> {
    format!("{list}-{index}").parse().ok()
}

/// Returns a sort key that puts `pay-2` before `pay-10`.
pub fn list_order(id: &StepId) -> (StepId, Option<u32>) {
    ItemRef::parse(id).map_or_else(|| (id.clone(), None), |it| (it.batch, Some(it.index)))
}

/// Returns the inputs of each item from a batch's resolved inputs. They are `null` if the item's condition is false.
pub fn item_inputs(inputs: &Value) -> &[Value] {
    inputs
        .get(ITEMS_FIELD)
        .and_then(Value::as_array)
        .map_or(&[], Vec::as_slice)
}

/// The policy facts about a batch as a whole.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BatchFacts {
    /// The number of items and their total amount. In a plan's verdict, these are upper bounds.
    pub total: Tally,
    /// Whether a plan's verdict on the batch combines verdicts on its items, because the plan lists them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_listed: bool,
    /// The amount of each item in minor units, if the total is known. It is 0 for an item that will not run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub amounts: Vec<i64>,
    /// The approvals that the items require. There are several only if no single rule is strict enough for all items.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub approvals: Vec<ApprovalRule>,
    /// The totals of the budgets before the first item, by budget ID. Most unused budgets are omitted.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub budgets: BTreeMap<Digest, Tally>,
    /// The totals of the plan's other batches that had a known list, but no verdict on it yet.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub later_batches: BTreeMap<StepId, Tally>,
    /// The predicted task facts of the items.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<ItemTaskFacts>,
}

/// The task facts that several items have in common.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ItemTaskFacts {
    pub items: Vec<u32>,
    pub facts: TaskFacts,
}

/// Names the first few items, and counts the rest.
pub fn describe_items(batch: &StepId, items: &[u32]) -> String {
    const NAMED_MAX: usize = 5;
    let named: Vec<_> = items
        .iter()
        .take(NAMED_MAX)
        .map(|it| format!("`{batch}-{it}`"))
        .collect();
    match items.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

impl BatchFacts {
    /// Names the items that approvers should check because of their opened task.
    pub fn task_warnings(&self, batch: &StepId) -> impl Iterator<Item = String> {
        let warning = |text: &str, items: Vec<u32>| {
            (!items.is_empty()).then(|| format!("{text}: {}", describe_items(batch, &items)))
        };
        let repeated = warning(
            "items that repeat another call, and need their own vote unless they are dropped",
            self.repeated_items(),
        );
        let untrusted = warning(
            "items with a sensitive value of untrusted origin",
            self.untrusted_items(),
        );
        repeated.into_iter().chain(untrusted)
    }

    pub fn repeated_items(&self) -> Vec<u32> {
        self.items_where(|it| it.repeats.is_some_and(|it| !it.outcome.was_only_stopped()))
    }

    pub fn untrusted_items(&self) -> Vec<u32> {
        self.items_where(|it| {
            it.origins
                .iter()
                .flatten()
                .any(|it| !it.origin.is_trusted())
        })
    }

    fn items_where(&self, applies: fn(&TaskFacts) -> bool) -> Vec<u32> {
        let groups = self
            .tasks
            .iter()
            .filter(|it| !it.facts.id.is_implicit() && applies(&it.facts));
        let mut items: Vec<_> = groups.flat_map(|it| &it.items).copied().collect();
        items.sort_unstable();
        items
    }
}
