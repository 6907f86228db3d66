//! Limits over time: what a bundle counts, and how a step stands in them.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    canonical::Digest,
    facts::Amount,
    ids::{ExecutionId, StepId},
};

/// A number of steps, and the money that they move, in each hour, day or month.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Limit {
    /// What counts: `skill.key` for all its actions, or `skill.key/action`.
    pub of: BTreeSet<String>,
    /// What has a count of its own: each `actor`, `skill` or `currency`, or each value of an input that
    /// the bundle names in `inputs`. Without any there is one count for the whole workspace.
    #[serde(default)]
    pub by: BTreeSet<String>,
    pub per: Window,
    /// Whether only steps count that run by themselves. What a person approved then leaves the count as it
    /// is.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub autonomous: bool,
    /// Whether input values are compared exactly. By default, letter case, whitespace and Unicode forms are
    /// normalised, so `Ann ` and `ann` share a total.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub exact_keys: bool,
}

/// The time after which a limit begins anew, in the time zone of the bundle.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Window {
    Hour,
    Day,
    Month,
}

/// The type of an input that policies see.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum InputType {
    String,
    /// A whole number.
    Integer,
    Boolean,
}

/// The value of an input that policies may see.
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

/// The values that policies may see, by the names that the manifest gives them.
pub type VisibleInputs = BTreeMap<String, InputValue>;

/// The time of a verdict, in the time zone of the bundle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LocalTime {
    pub hour: u32,
    pub minute: u32,
    /// From 1, Monday, to 7, Sunday.
    pub weekday: u32,
}

/// How a step stands in a limit: everything that counts so far, and the step itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LimitStanding {
    /// The hour, day or month: `2026-03-02T14+01:00`, `2026-03-02` or `2026-03`.
    pub window: String,
    #[serde(flatten)]
    pub tally: Tally,
    /// Where the log records the total. Absent in predictions, and in verdicts of earlier releases.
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
    /// 0 if the aggregate had no event yet.
    pub version: u64,
}

/// What changed a budget's total.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum BudgetChange {
    /// A step is about to be allowed to start.
    Reserved(Reservation),
    /// A step had no effect.
    Released(Reservation),
    /// The total of an earlier release with this id was copied into the log.
    Imported(Digest),
}

/// The share of a budget that one effect uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Reservation {
    pub execution_id: ExecutionId,
    pub step_id: StepId,
    /// Distinguishes the reservations of a step that runs again, or whose inputs change.
    pub number: u32,
    pub share: Tally,
}

/// A number of steps, and the money that they move together.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Tally {
    pub count: u32,
    /// Absent if none of them moves money, or if the sum is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<Amount>,
    /// Whether the sum is not known: an amount could not be read, or there are several currencies.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unsummed: bool,
}

impl Tally {
    /// The sum of two tallies. The amount is unknown if either is, or if their currencies differ.
    #[must_use]
    pub fn plus(&self, other: &Self) -> Self {
        let amount = match (&self.amount, &other.amount) {
            (Some(sum), Some(more)) => (sum.minor.checked_add(more.minor))
                .filter(|_| sum.currency == more.currency)
                .map(|minor| Amount {
                    minor,
                    currency: sum.currency.clone(),
                }),
            (sum, more) => sum.as_ref().or(more.as_ref()).cloned(),
        };
        let is_lost = self.amount.is_some() && amount.is_none();
        let unsummed = self.unsummed || other.unsummed || is_lost;
        Self {
            count: self.count.saturating_add(other.count),
            amount: amount.filter(|_| !unsummed),
            unsummed,
        }
    }

    /// Subtracts a part of this tally. An unknown amount stays unknown while any step counts.
    #[must_use]
    pub fn minus(&self, part: &Self) -> Self {
        let count = self.count.saturating_sub(part.count);
        if count == 0 {
            return Self::default();
        }
        let less = part.amount.as_ref().map_or(0, |it| it.minor);
        Self {
            count,
            amount: self.amount.as_ref().map(|sum| Amount {
                minor: sum.minor.saturating_sub(less),
                currency: sum.currency.clone(),
            }),
            unsummed: self.unsummed,
        }
    }
}
