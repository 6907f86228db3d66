//! An amount of money.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A monetary amount in minor units. For example, 12.50 EUR is 1250.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Amount {
    pub minor: i64,
    /// The ISO 4217 currency code.
    pub currency: String,
}
