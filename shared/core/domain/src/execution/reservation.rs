//! A step's reservations in the budgets that cover it.
//!
//! The verdict that allows a step to start makes the reservation. It is released if the run fails before any call
//! for the step was sent, or if the step's inputs change after it failed without effect. Each additional effect of
//! the step needs a separate reservation.

use std::sync::Arc;

use contracts::{canonical::Digest, events::verifier::StepJudged};

#[derive(Debug, Clone, PartialEq, Default)]
pub struct Reservations {
    /// The verdict that made the current reservation.
    current: Option<Arc<StepJudged>>,
    /// The number of the last released reservation, and the verdict that made it.
    released: Option<(u32, Arc<StepJudged>)>,
    /// The number of the current or next reservation. Each reservation has its own number, so that a delayed
    /// release of an earlier reservation cannot release this one.
    number: u32,
    /// The number of attempts that reached, or may still reach, a worker or tool since the last reservation was
    /// released or consumed.
    sent_attempts: u32,
    /// The attempts since then that a worker accepted for later completion.
    accepted_attempts: Vec<u32>,
}

impl Reservations {
    pub const fn number(&self) -> u32 {
        self.number
    }

    /// Returns the verdict that made the current reservation.
    pub fn current(&self) -> Option<&StepJudged> {
        self.current.as_deref()
    }

    /// Returns the number of the last released reservation, and the verdict that made it.
    pub fn released(&self) -> Option<(u32, &StepJudged)> {
        let (number, verdict) = self.released.as_ref()?;
        Some((*number, verdict))
    }

    pub(super) fn record_verdict(&mut self, verdict: &Arc<StepJudged>) {
        if !verdict.counts.is_empty() {
            self.current = Some(Arc::clone(verdict));
        }
    }

    pub(super) const fn record_attempt(&mut self) {
        self.sent_attempts += 1;
    }

    pub(super) fn record_accepted_attempt(&mut self, attempt: u32) {
        self.accepted_attempts.push(attempt);
    }

    pub(super) fn has_accepted(&self, attempts: &[u32]) -> bool {
        self.accepted_attempts
            .iter()
            .any(|it| attempts.contains(it))
    }

    pub(super) const fn record_unsent_attempt(&mut self) {
        self.sent_attempts = self.sent_attempts.saturating_sub(1);
    }

    /// Releases the current reservation if none of the step's attempts was sent. Returns whether it was released.
    pub(super) fn release_if_unused(&mut self) -> bool {
        let is_unused = self.current.is_some() && self.sent_attempts == 0;
        if is_unused {
            self.release();
        }
        is_unused
    }

    /// Ends the current reservation if it was made for inputs other than `inputs`. It is consumed if the step may
    /// have taken effect, and released otherwise.
    pub(super) fn replace_inputs(&mut self, inputs: Digest, may_have_happened: bool) {
        if self
            .current
            .as_ref()
            .is_none_or(|it| it.inputs_digest == inputs)
        {
            return;
        }
        if may_have_happened {
            self.consume();
        } else {
            self.release();
        }
    }

    /// Ends the current reservation without releasing it, so that it counts against its budgets permanently.
    pub(super) fn consume(&mut self) {
        self.current = None;
        self.number += 1;
        self.sent_attempts = 0;
        self.accepted_attempts.clear();
    }

    fn release(&mut self) {
        let Some(verdict) = self.current.take() else {
            unreachable!("only a current reservation is released")
        };
        self.released = Some((self.number, verdict));
        self.consume();
    }
}
