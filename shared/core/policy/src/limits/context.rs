//! Inputs, time, limits and the task in the form that Cedar evaluates.

use std::collections::BTreeMap;

use cedar_policy::RestrictedExpression as Value;
use contracts::{
    facts::StepFacts,
    limit::{InputValue, LimitStanding, LocalTime},
    task::TaskFacts,
    visible::NormalizedValue,
};

use crate::{
    cedar_values::{RequestBuildError, amount, pair, record, string_value},
    overlay::{Overlay, context::cedar_value},
};

/// The bundle-specific facts of a step, in addition to those that every bundle sees.
#[derive(Debug, Default)]
pub(crate) struct BundleFacts<'a> {
    pub inputs: BTreeMap<&'a str, &'a InputValue>,
    /// One value of each input that the bundle makes visible.
    pub visible: BTreeMap<&'a str, NormalizedValue>,
    pub time: Option<LocalTime>,
    pub limits: BTreeMap<&'a str, &'a LimitStanding>,
    pub task: Option<(&'a StepFacts, &'a TaskFacts)>,
    pub has_caller: bool,
    pub overlay: Option<&'a Overlay>,
    /// For a survey: the only ordered rule to evaluate.
    pub only_rule: Option<&'a str>,
}

impl BundleFacts<'_> {
    /// Returns the context attributes. A bundle that uses no inputs, time or limits gets none.
    pub(crate) fn attributes(&self) -> Result<Vec<(String, Value)>, RequestBuildError> {
        let mut fields = Vec::new();
        if !self.inputs.is_empty() || !self.visible.is_empty() {
            let inputs = self.inputs.iter();
            let mut inputs: Vec<_> = inputs
                .map(|(name, value)| pair(name, input_to_cedar(value)))
                .collect();
            for (name, value) in &self.visible {
                let folders = self.overlay.and_then(|it| it.folders_for(name));
                inputs.push(pair(name, cedar_value(value, folders)?));
            }
            fields.push(pair("inputs", record(inputs)?));
        }
        if let Some(LocalTime {
            hour,
            minute,
            weekday,
        }) = self.time
        {
            let parts = [("hour", hour), ("minute", minute), ("weekday", weekday)];
            let parts = parts.map(|(name, part)| pair(name, Value::new_long(part.into())));
            fields.push(pair("time", record(parts)?));
        }
        if !self.limits.is_empty() {
            let limits: Result<Vec<_>, RequestBuildError> = self
                .limits
                .iter()
                .map(|(name, usage)| Ok(pair(name, limit_to_cedar(usage)?)))
                .collect();
            fields.push(pair("limits", record(limits?)?));
        }
        if let Some((step, task)) = self.task {
            fields.push(pair("task", crate::task_context::cedar_value(step, task)?));
        }
        Ok(fields)
    }
}

fn input_to_cedar(value: &InputValue) -> Value {
    match value {
        InputValue::Boolean(value) => Value::new_bool(*value),
        InputValue::Integer(value) => Value::new_long(*value),
        InputValue::String(value) => string_value(value),
    }
}

fn limit_to_cedar(LimitStanding { tally, .. }: &LimitStanding) -> Result<Value, RequestBuildError> {
    let count = pair("count", Value::new_long(tally.count.into()));
    let sum = match &tally.amount {
        Some(sum) => Some(pair("amount", amount(sum.minor, &sum.currency)?)),
        None => None,
    };
    record([count].into_iter().chain(sum))
}
