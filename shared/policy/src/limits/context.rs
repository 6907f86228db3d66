//! Inputs, time and limits in the form that Cedar evaluates.

use std::collections::BTreeMap;

use cedar_policy::RestrictedExpression as Value;
use contracts::{
    facts::StepFacts,
    limit::{InputValue, LimitStanding, LocalTime},
};

use crate::{
    engine::Engine,
    request::{Unaskable, amount, pair, record, text},
};

/// The bundle-specific facts of a step, in addition to those that every bundle sees.
#[derive(Debug, Default)]
pub(crate) struct Seen<'a> {
    pub inputs: BTreeMap<&'a str, &'a InputValue>,
    pub time: Option<LocalTime>,
    pub limits: BTreeMap<&'a str, &'a LimitStanding>,
}

impl Engine {
    pub(crate) fn seen<'a>(&'a self, step: &'a StepFacts) -> Seen<'a> {
        let inputs = self.inputs.keys();
        let inputs = inputs.filter_map(|name| Some((name.as_str(), self.input(name, step)?)));
        let limits = self.covering(step);
        let limits = limits.filter_map(|(name, _)| Some((name.as_str(), step.limits.get(name)?)));
        Seen {
            inputs: inputs.collect(),
            time: step.time,
            limits: limits.collect(),
        }
    }
}

impl Seen<'_> {
    /// Returns the context attributes. A bundle that uses no inputs, time or limits gets none.
    pub(crate) fn members(&self) -> Result<Vec<(String, Value)>, Unaskable> {
        let mut members = Vec::new();
        if !self.inputs.is_empty() {
            let inputs = self.inputs.iter();
            let inputs = inputs.map(|(name, value)| pair(name, of_input(value)));
            members.push(pair("inputs", record(inputs)?));
        }
        if let Some(LocalTime {
            hour,
            minute,
            weekday,
        }) = self.time
        {
            let parts = [("hour", hour), ("minute", minute), ("weekday", weekday)];
            let parts = parts.map(|(name, part)| pair(name, Value::new_long(part.into())));
            members.push(pair("time", record(parts)?));
        }
        if !self.limits.is_empty() {
            let limits: Result<Vec<_>, Unaskable> = self
                .limits
                .iter()
                .map(|(name, standing)| Ok(pair(name, of_limit(standing)?)))
                .collect();
            members.push(pair("limits", record(limits?)?));
        }
        Ok(members)
    }
}

fn of_input(value: &InputValue) -> Value {
    match value {
        InputValue::Boolean(value) => Value::new_bool(*value),
        InputValue::Integer(value) => Value::new_long(*value),
        InputValue::String(value) => text(value),
    }
}

fn of_limit(LimitStanding { tally, .. }: &LimitStanding) -> Result<Value, Unaskable> {
    let count = pair("count", Value::new_long(tally.count.into()));
    let sum = match &tally.amount {
        Some(sum) => Some(pair("amount", amount(sum.minor, &sum.currency)?)),
        None => None,
    };
    record([count].into_iter().chain(sum))
}
