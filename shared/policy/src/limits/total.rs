//! How much of a limit is taken, and the steps that took it last.
//!
//! A total is stored before the verdict of the step that counts in it. If the verdict is lost on the way, the
//! step is judged again: the total then names it, so it counts once and stands as it did.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    canonical::Digest,
    facts::{Amount, StepFacts},
    ids::{ExecutionId, StepId},
    limit::Tally,
};
use serde::{Deserialize, Serialize};

use super::Slot;
use crate::flow;

/// The number of steps that a total remembers, or more if they all belong to one execution. A verdict is lost
/// only if its process dies, and is then given again within seconds. A forgotten step counts twice and cannot be
/// released, so a total is never too low.
const LAST_MAX: usize = 32;

/// The number of hexadecimal digits by which a total remembers a step.
const DIGITS: usize = 32;

/// How much of a count is taken.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Total {
    #[serde(flatten)]
    tally: Tally,
    /// The last steps that counted, the newest last.
    last: Vec<Counted>,
    /// The counts with other spellings of the key, whose totals are included in this one.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    merged: BTreeSet<Digest>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Counted {
    step: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    execution: Option<ExecutionId>,
    /// The step's own part of the sum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    share: Option<Amount>,
    /// Everything up to this step.
    #[serde(flatten)]
    tally: Tally,
}

/// The totals that a decision rests on, by their counts.
pub type Totals = BTreeMap<Digest, Total>;

/// Counts whose totals a decision needs and was not given.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Untold(pub Vec<Slot>);

/// A step as totals remember it. With other inputs it is another step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Taker {
    execution: ExecutionId,
    digits: String,
}

impl Taker {
    /// `reservation` is the number that [`domain::execution::Reservations`] assigns.
    pub(crate) fn new(
        execution: ExecutionId,
        step: &StepId,
        inputs: Digest,
        reservation: u32,
    ) -> Self {
        let (id, number) = (execution.to_string(), reservation.to_be_bytes());
        let parts = [id.as_bytes(), step.as_str().as_bytes(), inputs.bytes()];
        // Totals of released versions name a step without a number.
        let number = (reservation > 0).then_some(number.as_slice());
        let mut digits = Digest::of_parts(parts.into_iter().chain(number)).to_string();
        digits.truncate(DIGITS);
        Self { execution, digits }
    }
}

impl Total {
    pub fn read(bytes: &[u8]) -> Result<Self, serde_json::Error> {
        serde_json::from_slice(bytes)
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        // Numbers and texts are always written.
        serde_json::to_vec(self).unwrap_or_default()
    }

    /// Everything that counts, and the step itself. A step that counts already stands where it did.
    pub(crate) fn with(&self, step: &StepFacts, taker: Option<&Taker>) -> Tally {
        match taker.and_then(|taker| self.of(taker)) {
            Some(tally) => tally.clone(),
            None => plus(&self.tally, step),
        }
    }

    /// Lets the step count. Returns false if it does already.
    pub(crate) fn take(&mut self, step: &StepFacts, taker: &Taker) -> bool {
        if self.of(taker).is_some() {
            return false;
        }
        self.tally = plus(&self.tally, step);
        let execution = Some(taker.execution);
        let mut excess = (self.last.len() + 1).saturating_sub(LAST_MAX);
        self.last.retain(|counted| {
            let is_forgotten = excess > 0 && counted.execution != execution;
            excess -= usize::from(is_forgotten);
            !is_forgotten
        });
        self.last.push(Counted {
            step: taker.digits.clone(),
            execution,
            share: step.amount.clone(),
            tally: self.tally.clone(),
        });
        true
    }

    /// Adds the total of another count, once.
    pub(crate) fn merge(&mut self, count: Digest, other: &Self) {
        if other.tally.count > 0 && self.merged.insert(count) {
            self.tally = sum(&self.tally, &other.tally);
        }
    }

    /// Subtracts a step that had no effect. Returns false if the total does not remember it, so a repeated
    /// release changes nothing.
    pub(crate) fn release(&mut self, taker: &Taker) -> bool {
        let Some(index) = self.last.iter().position(|it| it.step == taker.digits) else {
            return false;
        };
        self.tally = minus(&self.tally, self.last.remove(index).share.as_ref());
        true
    }

    fn of(&self, taker: &Taker) -> Option<&Tally> {
        let counted = self
            .last
            .iter()
            .find(|counted| counted.step == taker.digits);
        counted.map(|counted| &counted.tally)
    }
}

fn plus(tally: &Tally, step: &StepFacts) -> Tally {
    let step = Tally {
        count: 1,
        amount: step.amount.clone(),
        unsummed: moves_unknown(step),
    };
    sum(tally, &step)
}

fn sum(tally: &Tally, other: &Tally) -> Tally {
    let sum = match (&tally.amount, &other.amount) {
        (Some(sum), Some(amount)) => add(sum, amount),
        (sum, amount) => sum.as_ref().or(amount.as_ref()).cloned(),
    };
    let is_lost = tally.amount.is_some() && sum.is_none();
    let unsummed = tally.unsummed || is_lost || other.unsummed;
    Tally {
        count: tally.count.saturating_add(other.count),
        amount: sum.filter(|_| !unsummed),
        unsummed,
    }
}

/// An unknown sum stays unknown while any step counts.
fn minus(tally: &Tally, share: Option<&Amount>) -> Tally {
    let count = tally.count.saturating_sub(1);
    if count == 0 {
        return Tally::default();
    }
    let amount = tally.amount.as_ref().map(|sum| Amount {
        minor: sum.minor.saturating_sub(share.map_or(0, |it| it.minor)),
        currency: sum.currency.clone(),
    });
    Tally {
        count,
        amount,
        unsummed: tally.unsummed,
    }
}

fn add(sum: &Amount, amount: &Amount) -> Option<Amount> {
    let minor = sum.minor.checked_add(amount.minor)?;
    (sum.currency == amount.currency).then(|| Amount {
        minor,
        currency: sum.currency.clone(),
    })
}

/// True if the step moves money, and nobody can tell how much.
pub(crate) fn moves_unknown(step: &StepFacts) -> bool {
    step.amount.is_none() && (flow::moves_money(step) || !step.unread_amount.is_empty())
}
