//! The values that a policy compares the facts of a call with.

use std::collections::{BTreeMap, BTreeSet};

use contracts::facts::ActorType;
use serde_json::Value;

use crate::dependencies::{accessed_path, nodes};

/// Stands for any text that no policy mentions.
pub(super) const OTHER: &str = "…";

const COMPARISONS: [&str; 9] = [
    "==",
    "!=",
    "<",
    "<=",
    ">",
    ">=",
    "contains",
    "containsAny",
    "containsAll",
];

#[derive(Debug, Default)]
pub(super) struct Literals {
    /// Each compared attribute of the context, as a path, with a string or an integer.
    pub compared: Vec<(Vec<String>, Value)>,
    pub principals: BTreeSet<(ActorType, String)>,
    /// Whether the policy treats all calls to a tool alike, regardless of its publisher.
    pub is_unconditional: bool,
}

impl Literals {
    /// `tree` is a policy in Cedar's JSON format.
    pub fn of(tree: &Value, thresholds: &BTreeMap<String, i64>) -> Self {
        let mut literals = Self {
            is_unconditional: tree.pointer("/principal/op").is_some_and(|it| it == "All"),
            ..Self::default()
        };
        for node in nodes(tree) {
            let reads_call = node.get("Var").is_some_and(|it| it != "resource");
            let reads_release = node
                .get("attr")
                .is_some_and(|it| it == "publisher" || it == "version");
            literals.is_unconditional &= !(reads_call || reads_release);
            literals.principals.extend(principal(node));
            if let Some(like) = node.get("like") {
                literals.add(like.get("left"), like.get("pattern").map(matching_text));
            }
            if let Some(operands) = COMPARISONS.iter().find_map(|it| node.get(it)) {
                for (one, other) in [("left", "right"), ("right", "left")] {
                    let values = operands.get(other).map(|it| values(it, thresholds));
                    literals.add(operands.get(one), values.unwrap_or_default());
                }
            }
        }
        literals
    }

    fn add(&mut self, operand: Option<&Value>, values: impl IntoIterator<Item = Value>) {
        let Some(path) = operand.and_then(context_path) else {
            return;
        };
        let path: Vec<String> = path.into_iter().map(str::to_owned).collect();
        self.compared
            .extend(values.into_iter().map(|it| (path.clone(), it)));
    }
}

fn context_path(operand: &Value) -> Option<Vec<&str>> {
    accessed_path(operand.get(".")?)
}

fn values(operand: &Value, thresholds: &BTreeMap<String, i64>) -> Vec<Value> {
    if let Some(items) = operand.get("Set").and_then(Value::as_array) {
        return items.iter().flat_map(|it| values(it, thresholds)).collect();
    }
    let value = if let Some(["thresholds", name]) = context_path(operand).as_deref() {
        thresholds.get(*name).map(|it| Value::from(*it))
    } else if let Some(negated) = operand.pointer("/neg/arg/Value").and_then(Value::as_i64) {
        Some(negated.saturating_neg().into())
    } else {
        operand.get("Value").cloned()
    };
    value.into_iter().collect()
}

/// Returns a string that a `like` pattern matches.
fn matching_text(pattern: &Value) -> Value {
    let elements = pattern.as_array().into_iter().flatten();
    let parts = elements.map(|it| it.get("Literal").and_then(Value::as_str).unwrap_or(OTHER));
    parts.collect::<String>().into()
}

fn principal(node: &Value) -> Option<(ActorType, String)> {
    let kind = match node.get("type")?.as_str()? {
        "User" => ActorType::User,
        "Service" => ActorType::Service,
        "Agent" => ActorType::Agent,
        _ => return None,
    };
    Some((kind, node.get("id")?.as_str()?.to_owned()))
}
