//! Limits over time: what a bundle counts, and how a step stands in them.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::facts::Amount;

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
