//! Budgets: the `limits` that a bundle defines, and a step's usage of them.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    canonical::Digest,
    facts::amount::Amount,
    ids::{ExecutionId, StepId},
};

/// A budget, which tracks the number of steps and the money they move per hour, day or month.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Limit {
    /// The actions to count: `skill.key` for all actions of a skill, or `skill.key/action` for one.
    pub of: BTreeSet<String>,
    /// The dimensions to group by: `actor`, `skill`, `currency`, or an input declared in the bundle's `inputs`.
    /// Each combination of values has its own total. If empty, there is one total for the whole workspace.
    #[serde(default)]
    pub by: BTreeSet<String>,
    pub per: Window,
    /// Whether to count only steps that run without approval. If true, approved steps do not count against the
    /// budget.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub autonomous: bool,
    /// Whether input values are compared exactly. By default, case, whitespace and Unicode forms are normalized, so
    /// `Ann ` and `ann` share a total.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub exact_keys: bool,
    /// The IDs of policies. If there are any, only steps that one of them matches are counted.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub matching: BTreeSet<String>,
    /// Patterns for further actions to count, such as those that are installed later: `skill.key/refund_*`, or `*/*` for all
    /// that are not built in. If `by` has `currency`, only those that move money count.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub patterns: BTreeSet<String>,
}

impl Limit {
    /// Returns whether both list one of the same actions or patterns.
    pub fn overlaps(&self, other: &Self) -> bool {
        !self.of.is_disjoint(&other.of) || !self.patterns.is_disjoint(&other.patterns)
    }
}

/// The period after which a budget resets, in the bundle's time zone.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Window {
    Hour,
    Day,
    Month,
}

/// The type of an input that is visible to policies.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum InputType {
    String,
    /// An integer.
    Integer,
    Boolean,
}

/// The value of an input that is visible to policies.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(untagged)]
pub enum InputValue {
    Boolean(bool),
    Integer(i64),
    String(String),
}

impl InputValue {
    pub const fn kind(&self) -> InputType {
        match self {
            Self::Boolean(_) => InputType::Boolean,
            Self::Integer(_) => InputType::Integer,
            Self::String(_) => InputType::String,
        }
    }
}

/// The input values that are visible to policies, keyed by the names that the manifest assigns.
pub type VisibleInputs = BTreeMap<String, InputValue>;

/// The time of a verdict, in the bundle's time zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LocalTime {
    pub hour: u32,
    pub minute: u32,
    /// The day of the week, from 1 (Monday) to 7 (Sunday).
    pub weekday: u32,
}

/// The usage of a budget in the current window, including the step being evaluated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LimitStanding {
    /// The hour, day or month: `2026-03-02T14+01:00`, `2026-03-02` or `2026-03`.
    pub window: String,
    #[serde(flatten)]
    pub tally: Tally,
    /// The location of the total in the log. Omitted in predictions and in verdicts written by earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<BudgetVersion>,
}

/// The version of a budget aggregate that a verdict is based on. It includes the step's reservation, if any.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub struct BudgetVersion {
    pub id: Digest,
    /// The aggregate's version, or 0 if it had no events yet.
    pub version: u64,
}

/// The cause of a change to a budget's total.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum BudgetChange {
    /// Part of the budget was reserved for a step, just before a verdict allows the step to start.
    Reserved(Reservation),
    /// A reservation was released because the step had no effect.
    Released(Reservation),
    /// The total with this ID, stored by an earlier release, was imported into the log.
    Imported(Digest),
}

/// The part of a budget that one step reserves before it runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Reservation {
    pub execution_id: ExecutionId,
    pub step_id: StepId,
    /// Distinguishes the reservations of a step that runs again, or whose inputs change.
    pub number: u32,
    pub share: Tally,
}

/// A number of steps and the total amount of money they move.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Tally {
    pub count: u32,
    /// The total amount. Omitted if no step moves money or the total is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<Amount>,
    /// Whether the total is unknown, because an amount could not be read or the currencies differ.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unsummed: bool,
}

impl Tally {
    /// Adds two tallies. The amount is unknown if either amount is unknown or the currencies differ.
    #[must_use]
    pub fn plus(&self, other: &Self) -> Self {
        let amount = match (&self.amount, &other.amount) {
            (Some(sum), Some(more)) if sum.currency != more.currency => None,
            (Some(sum), Some(more)) => sum.minor.checked_add(more.minor).map(|minor| Amount {
                minor,
                currency: sum.currency.clone(),
            }),
            (sum, more) => sum.as_ref().or(more.as_ref()).cloned(),
        };
        let is_sum_unknown = self.amount.is_some() && amount.is_none();
        let unsummed = self.unsummed || other.unsummed || is_sum_unknown;
        Self {
            count: self.count.saturating_add(other.count),
            amount: if unsummed { None } else { amount },
            unsummed,
        }
    }

    /// Subtracts a part of this tally. An unknown amount remains unknown until the count reaches zero.
    #[must_use]
    pub fn minus(&self, part: &Self) -> Self {
        let count = self.count.saturating_sub(part.count);
        if count == 0 {
            return Self::default();
        }
        let subtracted = part.amount.as_ref().map_or(0, |it| it.minor);
        Self {
            count,
            amount: self.amount.as_ref().map(|sum| Amount {
                minor: sum.minor.saturating_sub(subtracted),
                currency: sum.currency.clone(),
            }),
            unsummed: self.unsummed,
        }
    }
}
