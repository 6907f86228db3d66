//! A fake skill worker.

use std::collections::BTreeMap;

use contracts::{events::executor::EffectOutcome, ids::StepId};
use domain::execution::attempt_outcome::{Failure, Outcome};
use serde_json::Value;

/// The responses of a skill's worker, by step. The last response is repeated.
#[derive(Clone)]
pub struct Worker(BTreeMap<String, Vec<Outcome>>);

impl Worker {
    pub fn idle() -> Self {
        Self(BTreeMap::new())
    }

    pub fn answers(self, step: &str, output: Value) -> Self {
        self.responds(step, Outcome::completed(output))
    }

    pub fn fails(self, step: &str, code: &str, retryable: bool) -> Self {
        let failure = Failure {
            code: code.to_owned(),
            message: None,
            retryable,
            outcome: EffectOutcome::NotDone,
            unsent: false,
            unavailable: None,
            native: None,
        };
        self.responds(step, Outcome::Failed(failure))
    }

    /// Accepts the step for asynchronous completion.
    pub fn accepts(self, step: &str) -> Self {
        self.responds(step, Outcome::Accepted { within_ms: 60_000 })
    }

    fn responds(mut self, step: &str, outcome: Outcome) -> Self {
        self.0.entry(step.to_owned()).or_default().push(outcome);
        self
    }

    /// Makes the step time out, so its outcome is unknown.
    pub fn times_out(mut self, step: &str) -> Self {
        self.0
            .insert(step.to_owned(), vec![Outcome::Failed(Failure::timed_out())]);
        self
    }

    /// Marks all failures as calls that were never sent.
    pub fn without_sending(mut self) -> Self {
        for outcome in self.0.values_mut().flatten() {
            if let Outcome::Failed(failure) = outcome {
                failure.unsent = true;
            }
        }
        self
    }

    pub fn call(&mut self, step: &StepId) -> Option<Outcome> {
        // The responses for a prefix such as `pay-` apply to each item that has none of its own.
        let list = step
            .as_str()
            .trim_end_matches(|it: char| it.is_ascii_digit());
        let key = if self.0.contains_key(step.as_str()) {
            step.as_str()
        } else {
            list
        };
        let answers = self.0.get_mut(key)?;
        Some(if answers.len() > 1 {
            answers.remove(0)
        } else {
            answers.first()?.clone()
        })
    }
}
