//! The Boolean structure of a policy. Cedar itself evaluates each test that is decidable before a call.

use std::sync::OnceLock;

use cedar_policy::{Policy, PolicySet};
use contracts::canonical::Digest;
use serde_json::{Value, json};

use super::formula::Formula;
use crate::dependencies::{accessed_path, nodes};

/// A condition that is built on first use, because verdicts do not need it.
#[derive(Debug, Default)]
pub(crate) struct LazyCondition(OnceLock<Option<Condition>>);

#[derive(Debug)]
pub(super) enum Condition {
    /// `probe` is absent if the test depends on the call.
    Test {
        id: Digest,
        probe: Option<Box<Probe>>,
    },
    Not(Box<Self>),
    All(Vec<Self>),
    Any(Vec<Self>),
}

/// A policy that matches exactly if one test is true.
#[derive(Debug)]
pub(super) struct Probe {
    pub policy: PolicySet,
    pub reads_end_user: bool,
}

impl LazyCondition {
    pub(super) fn get(&self, policy: &Policy) -> Option<&Condition> {
        self.0.get_or_init(|| Condition::of_policy(policy)).as_ref()
    }
}

impl Condition {
    /// Replaces each test for which `decide` has a result.
    pub fn reduce(&self, decide: &impl Fn(&Probe) -> Option<bool>) -> Formula {
        match self {
            Self::Test { id, probe } => probe
                .as_deref()
                .and_then(decide)
                .map_or(Formula::Unknown(*id), Formula::Known),
            Self::Not(operand) => operand.reduce(decide).negated(),
            Self::All(operands) => Formula::all(operands.iter().map(|it| it.reduce(decide))),
            Self::Any(operands) => Formula::any(operands.iter().map(|it| it.reduce(decide))),
        }
    }

    fn of_policy(policy: &Policy) -> Option<Self> {
        let mut scope = policy.to_json().ok()?;
        let clauses = std::mem::take(scope.get_mut("conditions")?.as_array_mut()?);
        // An `ask` rule names only `runAutonomous`, but decides both actions.
        *scope.get_mut("action")? = json!({ "op": "All" });
        let mut operands = vec![Self::test(scope)];
        for clause in clauses {
            let body = Self::of_expression(clause.get("body")?)?;
            let is_negated = clause.get("kind")? == "unless";
            operands.push(if is_negated {
                Self::Not(Box::new(body))
            } else {
                body
            });
        }
        Some(Self::All(operands))
    }

    fn of_expression(expression: &Value) -> Option<Self> {
        let (operator, operands) = expression.as_object()?.iter().next()?;
        let operand = |name: &str| Self::of_expression(operands.get(name)?);
        let must_split = context_uses(expression) > 0;
        Some(match operator.as_str() {
            "&&" if must_split => Self::All(vec![operand("left")?, operand("right")?]),
            "||" if must_split => Self::Any(vec![operand("left")?, operand("right")?]),
            "!" if must_split => Self::Not(Box::new(operand("arg")?)),
            _ => Self::test(permit_when(expression)),
        })
    }

    fn test(policy: Value) -> Self {
        Self::Test {
            id: Digest::of(policy.to_string().as_bytes()),
            probe: Probe::new(policy).map(Box::new),
        }
    }
}

impl Probe {
    /// Returns `None` if the policy reads a part of the context that differs between calls.
    fn new(policy: Value) -> Option<Self> {
        let count = |operator: &str, path: &[&str]| {
            let paths = nodes(&policy).filter_map(|it| accessed_path(it.get(operator)?));
            paths.filter(|it| it.as_slice() == path).count()
        };
        let end_user = count("has", &["task", "endUser"]) + count(".", &["task", "endUser"]);
        let end_user = end_user + count(".", &["caller"]);
        let channel = count("has", &["channel"]) + count(".", &["channel"]);
        if context_uses(&policy)
            > end_user + channel + count("has", &["task"]) + count("has", &["caller"])
        {
            return None;
        }
        Some(Self {
            policy: PolicySet::from_policies([Policy::from_json(None, policy).ok()?]).ok()?,
            reads_end_user: end_user > 0,
        })
    }
}

fn context_uses(tree: &Value) -> usize {
    nodes(tree)
        .filter_map(|it| it.get("Var"))
        .filter(|it| *it == "context")
        .count()
}

fn permit_when(expression: &Value) -> Value {
    json!({
        "effect": "permit",
        "principal": { "op": "All" },
        "action": { "op": "All" },
        "resource": { "op": "All" },
        "conditions": [{ "kind": "when", "body": expression }],
    })
}
