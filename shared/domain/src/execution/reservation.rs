//! A step's share of the budgets that cover it.
//!
//! The verdict that allows a step to start reserves the share. If the run fails before any call of the step was
//! sent, the share is released, and a retry must reserve it again.

use std::sync::Arc;

use contracts::events::verifier::StepJudged;

#[derive(Debug, Clone, PartialEq, Default)]
pub struct Reservations {
    /// The verdict that made the current reservation.
    current: Option<Arc<StepJudged>>,
    /// The verdict that made the last released reservation.
    released: Option<Arc<StepJudged>>,
    /// The number of the current or next reservation. A late release cannot affect it, because each
    /// reservation has its own number.
    number: u32,
    /// The attempts of all runs that did not reach a worker or tool.
    unsent_attempts: u32,
}

impl Reservations {
    pub const fn number(&self) -> u32 {
        self.number
    }

    /// The number of the last released reservation, and the verdict that made it.
    pub fn released(&self) -> Option<(u32, &StepJudged)> {
        Some((self.number.checked_sub(1)?, self.released.as_deref()?))
    }

    pub(super) fn record_verdict(&mut self, verdict: &Arc<StepJudged>) {
        if !verdict.counts.is_empty() {
            self.current = Some(Arc::clone(verdict));
        }
    }

    pub(super) const fn record_unsent_attempt(&mut self) {
        self.unsent_attempts += 1;
    }

    /// Releases the current reservation if none of the step's attempts was sent. Returns whether it did.
    pub(super) fn release_if_unused(&mut self, attempts: u32) -> bool {
        let is_unused = self.current.is_some() && attempts == self.unsent_attempts;
        if is_unused {
            self.released = self.current.take();
            self.number += 1;
        }
        is_unused
    }
}
