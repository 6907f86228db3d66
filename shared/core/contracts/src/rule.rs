//! Rules and budgets, as a project file and the console write them. The crate `rules` compiles them to Cedar.

use std::{collections::BTreeMap, fmt};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Number, json};

use crate::{ids::PrincipalId, limit::InputValue, operations::several::Several};

/// A rule. Set one of `allow`, `ask` and `deny` to tools such as `files/write_file`, `files/read_*` or `"*"`. All other
/// conditions must hold too.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct Rule {
    /// Runs the calls automatically.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow: Option<Several<String>>,
    /// Requires approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ask: Option<Several<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deny: Option<Several<String>>,
    /// Matches only the tools that read, or only all others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub only: Option<Access>,
    /// Conditions by argument. `body.country` is a nested argument.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub when: BTreeMap<String, Condition>,
    /// `up to 50 EUR`, or `over 50 EUR`, which also matches other currencies and unknown amounts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount: Option<Text>,
    /// The agents or people that make the call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent: Option<Several<PrincipalId>>,
    /// The people or teams who make the call, or whom its agent acts for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<Several<String>>,
    /// The project's channels from which the call comes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub channel: Option<Several<String>>,
    /// For `allow`: `20 per hour`, `500 EUR per day` or `5 per month per agent`. Further calls do not match.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<Text>,
    /// For `ask`: the teams and people who decide. The default is any approver.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approvers: Option<Several<String>>,
    /// For `ask`: the number of approvers who must agree.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 20))]
    pub quorum: Option<u32>,
    /// The explanation that agents and approvers see.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 250))]
    pub reason: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "RuleAccess")]
pub enum Access {
    Reads,
    Writes,
}

/// A value, a list of values, or tests. An argument that is absent does not match.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "RuleCondition")]
pub enum Condition {
    Values(Several<InputValue>),
    Tests(Tests),
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
#[schemars(rename = "RuleTests")]
pub struct Tests {
    /// A path that is one of these folders, or inside one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub under: Option<Several<String>>,
    /// A URL or an email address in one of these domains, or in a subdomain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub domain: Option<Several<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub starts_with: Option<Several<String>>,
    /// The smallest number that matches, such as 5 or 0.25. The argument may also be a string that contains a number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min: Option<Number>,
    /// The largest number that matches.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max: Option<Number>,
    /// `read` matches one SQL statement that only reads, and `write` matches all other text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sql: Option<SqlAccess>,
    /// `true` leaves this argument free. Otherwise, a condition on one recipient, path or account covers the call's others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub any: Option<bool>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum SqlAccess {
    Read,
    Write,
}

impl SqlAccess {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
        }
    }
}

impl Condition {
    /// Returns whether this is `{ any: true }`.
    pub fn is_free(&self) -> bool {
        *self
            == Self::Tests(Tests {
                any: Some(true),
                ..Tests::default()
            })
    }

    /// Returns predicates such as `is under ./data`.
    pub fn describe(&self) -> Vec<String> {
        let tests = match self {
            Self::Values(values) => {
                return vec![format!("is {}", any_of(values.iter().map(|it| json!(it))))];
            }
            Self::Tests(tests) => tests,
        };
        let mut parts = Vec::new();
        for (verb, values) in [
            ("is under", &tests.under),
            ("is in the domain", &tests.domain),
            ("starts with", &tests.starts_with),
        ] {
            parts.extend(
                values
                    .iter()
                    .map(|it| format!("{verb} {}", any_of(it.iter()))),
            );
        }
        for (limit, bound) in [("least", &tests.min), ("most", &tests.max)] {
            parts.extend(bound.iter().map(|it| format!("is at {limit} {it}")));
        }
        parts.extend(tests.sql.map(|it| match it {
            SqlAccess::Read => "is SQL that only reads".to_owned(),
            SqlAccess::Write => "is SQL that may write".to_owned(),
        }));
        parts.extend(tests.any.map(|_| "is anything".to_owned()));
        parts
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Decision {
    Allow,
    Ask,
    Deny,
}

impl Decision {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Allow => "allow",
            Self::Ask => "ask",
            Self::Deny => "deny",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Budget {
    /// The tools whose calls count, as in a rule.
    pub tools: Several<String>,
    /// As in a rule, but approved calls count too, and further calls are denied.
    pub limit: Text,
}

/// A string. A number or a boolean needs no quotes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "ScalarText")]
pub enum Text {
    String(String),
    Integer(i64),
    Boolean(bool),
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::String(it) => it.fmt(f),
            Self::Integer(it) => it.fmt(f),
            Self::Boolean(it) => it.fmt(f),
        }
    }
}

impl Rule {
    /// Identifies the rule by what it decides. Its position and its `reason` make no difference.
    pub fn id(&self) -> String {
        let content = Self {
            reason: None,
            ..self.clone()
        };
        crate::truncate::chars(&crate::facts::facts_digest(&content).to_string(), 12)
    }

    /// Returns whether the rule has an empty value, which a project file's reader records as an empty `amount`.
    pub fn is_unfinished(&self) -> bool {
        self.amount == Some(Text::String(String::new()))
    }

    /// Returns `None` unless the rule has exactly one decision.
    pub fn decision(&self) -> Option<(Decision, &Several<String>)> {
        match (&self.allow, &self.ask, &self.deny) {
            (Some(tools), None, None) => Some((Decision::Allow, tools)),
            (None, Some(tools), None) => Some((Decision::Ask, tools)),
            (None, None, Some(tools)) => Some((Decision::Deny, tools)),
            _ => None,
        }
    }

    /// Returns whether the rule matches only some calls to its tools, apart from its limit.
    pub fn is_conditional(&self) -> bool {
        !self.when.is_empty()
            || self.amount.is_some()
            || self.agent.is_some()
            || self.user.is_some()
            || self.channel.is_some()
    }

    /// Describes the conditions in the file's own words.
    pub fn describe_conditions(&self) -> String {
        let mut parts = Vec::new();
        for (name, condition) in &self.when {
            parts.extend(condition.describe().iter().map(|it| format!("{name} {it}")));
        }
        parts.extend(self.amount.as_ref().map(|it| format!("the amount is {it}")));
        parts.extend(
            self.agent
                .as_ref()
                .map(|it| format!("the agent is {}", any_of(it.iter()))),
        );
        parts.extend(
            self.user
                .as_ref()
                .map(|it| format!("the user is {}", any_of(it.iter()))),
        );
        parts.extend(
            self.channel
                .iter()
                .map(|it| format!("the channel is {}", any_of(it.iter()))),
        );
        parts.extend(self.limit.as_ref().map(|it| format!("up to {it}")));
        parts.join(", ")
    }

    pub fn describe(&self) -> String {
        let Some((decision, tools)) = self.decision() else {
            return String::new();
        };
        let verb = decision.as_str();
        let tools: Vec<_> = tools.iter().map(String::as_str).collect();
        let details = [
            self.only.map(|it| format!("only {it:?}").to_lowercase()),
            Some(self.describe_conditions()).filter(|it| !it.is_empty()),
            self.approvers
                .as_ref()
                .map(|it| format!("approvers: {}", any_of(it.iter()))),
            self.quorum.map(|it| format!("{it} votes")),
        ];
        let details: Vec<_> = details.into_iter().flatten().collect();
        let rule = format!("{verb} {}", tools.join(", "));
        if details.is_empty() {
            rule
        } else {
            format!("{rule} ({})", details.join(", "))
        }
    }
}

fn any_of(values: impl Iterator<Item = impl ToString>) -> String {
    values
        .map(|it| it.to_string())
        .collect::<Vec<_>>()
        .join(" or ")
}
