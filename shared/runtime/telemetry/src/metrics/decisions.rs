//! Decision counts by input and outcome.

use super::registry::{Counts, MetricRegistry, labels};

labels!(OfDecision {
    input: &'static str,
    outcome: &'static str
});

/// The outcome of a decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// Events were stored.
    Appended,
    /// There was nothing to do, or it had already been done.
    Nothing,
    /// The request was rejected.
    Rejected,
}

/// The number of decisions, by input and outcome.
#[derive(Debug, Default)]
pub struct Decisions(Counts<OfDecision>);

impl Decisions {
    pub(super) fn register(&self, registry: &mut MetricRegistry) {
        registry.family(
            "decisions",
            "Decisions by input (the triggering event, `timer`, or the command) and outcome: `appended`, \
             `nothing` or `rejected`",
            &self.0,
        );
    }

    pub fn record(&self, input: &'static str, outcome: Outcome) {
        let outcome = match outcome {
            Outcome::Appended => "appended",
            Outcome::Nothing => "nothing",
            Outcome::Rejected => "rejected",
        };
        self.0.get_or_create(&OfDecision { input, outcome }).inc();
    }
}
