//! Metrics of the notifier.

use super::registry::{Counts, MetricRegistry, labels};

labels!(
    /// The labels of a notification. `destination` is a name from the operator's configuration.
    OfNotice { destination: String, outcome: &'static str }
);

/// The outcome of a message or of one delivery attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoticeOutcome {
    Sent,
    /// Delivery failed and will be retried.
    Failed,
    /// The message was not sent, because it was outdated or no longer wanted.
    Outdated,
    /// The message was dropped after a day of retries.
    Dropped,
}

#[derive(Debug, Default)]
pub struct Notices {
    outcomes: Counts<OfNotice>,
}

impl Notices {
    pub(super) fn register(&self, registry: &mut MetricRegistry) {
        registry.family(
            "notices",
            "Notifications by destination and outcome: `sent`, `failed` (will be retried), `outdated` \
             (obsolete before delivery), `given_up` (dropped after a day)",
            &self.outcomes,
        );
    }

    pub fn record(&self, destination: &str, result: NoticeOutcome) {
        let outcome = match result {
            NoticeOutcome::Sent => "sent",
            NoticeOutcome::Failed => "failed",
            NoticeOutcome::Outdated => "outdated",
            NoticeOutcome::Dropped => "given_up",
        };
        let destination = destination.to_owned();
        let labels = OfNotice {
            destination,
            outcome,
        };
        self.outcomes.get_or_create(&labels).inc();
    }
}
