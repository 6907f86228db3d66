//! Limits over time: which steps they cover, and how a step stands in them.
//!
//! Each limit has a count for each value that it counts by, in each window. A [`Slot`] is one such count,
//! and a [`domain::budget::Budget`] records how much of it is used.
//!
//! * [`window`]: hours, days and months in a time zone
//! * [`past`]: past steps in the limits of another bundle
//! * [`restarts`]: budgets that a new bundle would restart at zero
//! * `check`: the faults of what a bundle says of limits, and its part of the schema
//! * `context`: what Cedar sees of limits
//! * [`told`]: limits in words

pub(crate) mod check;
pub(crate) mod context;
pub mod past;
pub mod restarts;
pub mod told;
pub mod window;

use contracts::{
    canonical::Digest,
    facts::{Actor, StepFacts},
    limit::{InputValue, Limit, LocalTime},
    time::Timestamp,
};
use unicode_normalization::UnicodeNormalization as _;

use crate::{engine::Engine, request::resource_id};

/// What a limit may count by, apart from inputs.
pub(crate) const ACTOR: &str = "actor";
pub(crate) const SKILL: &str = "skill";
pub(crate) const CURRENCY: &str = "currency";
pub const BUILT_IN_KEYS: [&str; 3] = [ACTOR, SKILL, CURRENCY];

/// One count of a limit, such as that of an actor today.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Slot {
    /// The name of the count, which nothing else has in its workspace.
    pub digest: Digest,
    /// The name of the count without normalised keys, if it differs. Released versions stored totals under it.
    pub exact: Option<Digest>,
    /// The name of the limit.
    pub name: String,
    /// The hour, day or month, as a [`contracts::limit::LimitStanding`] says it.
    pub window: String,
}

impl Engine {
    /// The limits that cover a step, by name.
    pub(crate) fn covering<'a>(
        &'a self,
        step: &'a StepFacts,
    ) -> impl Iterator<Item = (&'a String, &'a Limit)> {
        let skill = step.uses.key.as_str();
        // Most bundles have no limit, and then no name is made.
        let action = (!self.limits.is_empty()).then(|| resource_id(&step.uses.key, &step.action));
        self.limits.iter().filter(move |(_, limit)| {
            let is_action = |action: &String| limit.of.contains(action);
            limit.of.contains(skill) || action.as_ref().is_some_and(is_action)
        })
    }

    /// The counts in which a step stands, each with its limit. Those whose key is unknown are omitted.
    pub(crate) fn slots<'a>(
        &'a self,
        actor: &'a Actor,
        step: &'a StepFacts,
        now: Timestamp,
    ) -> impl Iterator<Item = (Slot, &'a Limit)> {
        let limits = self.covering(step);
        limits.filter_map(move |(name, limit)| {
            Some((self.slot(name, limit, actor, step, now).ok()?, limit))
        })
    }

    /// The local time, if a policy on the step reads it.
    pub(crate) fn time_for(&self, step: &StepFacts, now: Timestamp) -> Option<LocalTime> {
        self.reads_time(step)
            .then(|| window::local_time(&self.zone, now))
    }

    /// The count in which a step stands, or what it counts by and is not known.
    fn slot<'a>(
        &self,
        name: &str,
        limit: &'a Limit,
        actor: &Actor,
        step: &StepFacts,
        now: Timestamp,
    ) -> Result<Slot, &'a str> {
        let window = window::of(&self.zone, limit.per, now);
        let mut parts = vec!["limit".to_owned(), name.to_owned(), window.clone()];
        let mut exact_parts = parts.clone();
        for by in &limit.by {
            let value = self.value(by, actor, step).ok_or(by.as_str())?;
            let is_exact = limit.exact_keys || BUILT_IN_KEYS.contains(&by.as_str());
            let key = if is_exact {
                value.clone()
            } else {
                normalised(&value)
            };
            parts.extend([by.clone(), key]);
            exact_parts.extend([by.clone(), value]);
        }
        let digest = |parts: &[String]| Digest::of_parts(parts.iter().map(String::as_bytes));
        Ok(Slot {
            digest: digest(&parts),
            exact: (exact_parts != parts).then(|| digest(&exact_parts)),
            name: name.to_owned(),
            window,
        })
    }

    /// The value that a limit counts by.
    pub(crate) fn value(&self, by: &str, actor: &Actor, step: &StepFacts) -> Option<String> {
        match by {
            ACTOR => Some(actor.id.to_string()),
            SKILL => Some(step.uses.key.to_string()),
            CURRENCY => step.amount.as_ref().map(|it| it.currency.clone()),
            input => self.input(input, step).map(|value| match value {
                InputValue::Boolean(value) => value.to_string(),
                InputValue::Integer(value) => value.to_string(),
                InputValue::String(value) => value.clone(),
            }),
        }
    }

    /// The value of an input that the bundle names, if it has the type that the bundle says.
    pub(crate) fn input<'a>(&self, name: &str, step: &'a StepFacts) -> Option<&'a InputValue> {
        let kind = self.inputs.get(name)?;
        step.inputs.get(name).filter(|value| value.kind() == *kind)
    }
}

/// A key in Unicode form NFKC and lower case, with single spaces between its words and none around them.
fn normalised(key: &str) -> String {
    let key = key.nfkc().collect::<String>().to_lowercase();
    key.split_whitespace().collect::<Vec<_>>().join(" ")
}
