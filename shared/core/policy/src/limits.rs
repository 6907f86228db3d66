//! Budgets (a bundle's `limits`): which steps they cover, and how much of each budget a step uses.
//!
//! Each limit has one counter per key value and time window. A [`BudgetCounter`] identifies one such counter, and a
//! [`domain::budget::Budget`] records its usage.
//!
//! * [`window`]: hours, days and months in a time zone
//! * [`backtest`]: evaluates past steps against the limits of a different bundle
//! * [`resets`]: budgets that a new bundle would reset to zero
//! * [`thresholds`]: the numbers that policies compare totals with
//! * `check`: validates a bundle's limits and generates their Cedar types
//! * `context`: converts limits to Cedar context attributes
//! * [`describe`]: human-readable descriptions of limits

pub mod backtest;
pub(crate) mod check;
pub(crate) mod context;
pub mod describe;
pub mod resets;
pub mod thresholds;
pub mod window;

use contracts::{
    canonical::Digest,
    facts::{Actor, StepFacts},
    ids::{ActionName, SkillKey},
    limit::{InputValue, Limit, LocalTime, Tally},
    pattern::matches_action,
    time::Timestamp,
};
use unicode_normalization::UnicodeNormalization as _;

use crate::{engine::Engine, resource::resource_id};

/// The built-in keys that a limit can count by, in addition to inputs.
pub(crate) const ACTOR: &str = "actor";
pub(crate) const SKILL: &str = "skill";
pub(crate) const CURRENCY: &str = "currency";
pub const BUILT_IN_KEYS: [&str; 3] = [ACTOR, SKILL, CURRENCY];

/// One counter of a limit, such as one actor's usage today.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct BudgetCounter {
    /// The counter's ID, which is unique within its workspace.
    pub digest: Digest,
    /// The counter's ID without key normalization, if it differs. Earlier releases stored totals under this ID.
    pub exact: Option<Digest>,
    /// The name of the limit.
    pub name: String,
    /// The hour, day or month, in the format of [`contracts::limit::LimitStanding`].
    pub window: String,
}

/// Returns whether a limit counts the calls to an action.
pub fn counts(limit: &Limit, (skill, action): (&SkillKey, &ActionName), moves_money: bool) -> bool {
    let matches = |pattern: &String| matches_action(pattern, skill, action);
    limit.of.contains(skill.as_str())
        || limit.of.contains(&resource_id(skill, action))
        || (limit.patterns.iter().any(matches) && (moves_money || !limit.by.contains(CURRENCY)))
}

impl Engine {
    /// Returns the limits that cover a step, ordered by name.
    pub(crate) fn covering_limits<'a>(
        &'a self,
        step: &'a StepFacts,
    ) -> impl Iterator<Item = (&'a String, &'a Limit)> {
        self.limits.iter().filter(move |(_, limit)| {
            counts(limit, (&step.uses.key, &step.action), step.moves_money())
                && self.listed_values.may_count(limit, step)
        })
    }

    /// Returns the counters that a step counts against, each with its limit. Counters whose key is unknown are
    /// omitted.
    pub(crate) fn counters<'a>(
        &'a self,
        actor: &'a Actor,
        step: &'a StepFacts,
        now: Timestamp,
    ) -> impl Iterator<Item = (BudgetCounter, &'a Limit)> {
        let limits = self.covering_limits(step);
        limits.filter_map(move |(name, limit)| {
            Some((self.counter(name, limit, actor, step, now).ok()?, limit))
        })
    }

    /// Returns the totals that a batch would reach if `added` ran, for display. `at` is the time of its verdict. Omits the
    /// budgets whose totals the verdict did not record, or whose keys differ between items.
    pub fn batch_totals(
        &self,
        actor: &Actor,
        batch: &StepFacts,
        added: &Tally,
        at: Timestamp,
    ) -> Vec<(BudgetCounter, Tally)> {
        let totals = self.counters(actor, batch, at).filter_map(|(counter, _)| {
            let total = batch
                .batch
                .as_ref()?
                .budgets
                .get(&counter.digest)?
                .plus(added);
            Some((counter, total))
        });
        totals.collect()
    }

    /// Returns the local time, if any of the step's policies reads it.
    pub(crate) fn local_time_for(&self, step: &StepFacts, now: Timestamp) -> Option<LocalTime> {
        self.reads_time(step)
            .then(|| window::local_time(&self.zone, now))
    }

    /// Returns the counter that a step counts against, or the name of the key whose value is unknown.
    fn counter<'a>(
        &self,
        name: &str,
        limit: &'a Limit,
        actor: &Actor,
        step: &StepFacts,
        now: Timestamp,
    ) -> Result<BudgetCounter, &'a str> {
        let window = window::name_at(&self.zone, limit.per, now);
        let mut parts = vec!["limit".to_owned(), name.to_owned(), window.clone()];
        let mut exact_parts = parts.clone();
        for by in &limit.by {
            let value = self.key_value(by, actor, step).ok_or(by.as_str())?;
            let is_exact = limit.exact_keys || BUILT_IN_KEYS.contains(&by.as_str());
            let key = if is_exact {
                value.clone()
            } else {
                normalize_key(&value)
            };
            parts.extend([by.clone(), key]);
            exact_parts.extend([by.clone(), value]);
        }
        let digest = |parts: &[String]| Digest::of_parts(parts.iter().map(String::as_bytes));
        Ok(BudgetCounter {
            digest: digest(&parts),
            exact: (exact_parts != parts).then(|| digest(&exact_parts)),
            name: name.to_owned(),
            window,
        })
    }

    /// Returns the value of a limit key for a step.
    pub(crate) fn key_value(&self, by: &str, actor: &Actor, step: &StepFacts) -> Option<String> {
        match by {
            ACTOR => Some(actor.id.to_string()),
            SKILL => Some(step.uses.key.to_string()),
            CURRENCY => step.amount.as_ref().map(|it| it.currency.clone()),
            input if !self.inputs.contains_key(input) => {
                Some(self.overlay.single_value(input, step)?.text())
            }
            input => self.input(input, step).map(|value| match value {
                InputValue::Boolean(value) => value.to_string(),
                InputValue::Integer(value) => value.to_string(),
                InputValue::String(value) => value.clone(),
            }),
        }
    }

    /// Returns the value of an input declared in the bundle, if it has the declared type.
    pub(crate) fn input<'a>(&self, name: &str, step: &'a StepFacts) -> Option<&'a InputValue> {
        let kind = self.inputs.get(name)?;
        step.inputs.get(name).filter(|value| value.kind() == *kind)
    }
}

/// Normalizes a key: Unicode NFKC, lowercase, trimmed, and with single spaces between words.
fn normalize_key(key: &str) -> String {
    let key = key.nfkc().collect::<String>().to_lowercase();
    key.split_whitespace().collect::<Vec<_>>().join(" ")
}
