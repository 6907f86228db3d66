//! What rules and budgets contributed to a verdict, as codes with values.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A rule or budget that decided a call, or the condition that kept an earlier `allow` from matching.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VerdictCause {
    pub code: CauseCode,
    /// The rule's position at the time of the call, starting at 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule: Option<u32>,
    /// Identifies the rule by its content, wherever it is in the list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule_id: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<String>,
    /// The name of the argument. Its value is never included.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub argument: Option<String>,
    /// What the rule or budget requires, such as `up to 50 EUR`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected: Option<String>,
}

/// The kinds of causes. The first three name the deciding rule.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum CauseCode {
    RuleAllows,
    RuleAsks,
    RuleDenies,
    OtherCaller,
    ArgumentMismatch,
    OtherTarget,
    AmountExceeded,
    AmountUnknown,
    OtherCurrency,
    LimitExceeded,
    BudgetExceeded,
}

impl VerdictCause {
    pub const fn new(code: CauseCode) -> Self {
        Self {
            code,
            rule: None,
            rule_id: None,
            budget: None,
            argument: None,
            expected: None,
        }
    }
}
