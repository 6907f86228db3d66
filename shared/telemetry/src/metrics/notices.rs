//! Metrics of the notifier.

use super::described::{Counts, Described, labels};

labels!(
    /// The operator defines the destination names.
    OfNotice { destination: String, outcome: &'static str }
);

/// The outcome of a message or of one delivery attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    Sent,
    /// Delivery failed and will be retried.
    Failed,
    /// The message was not sent, because it was outdated or no longer wanted.
    Outdated,
    /// The message was dropped after a day of retries.
    GivenUp,
}

#[derive(Debug, Default)]
pub struct Notices {
    ended: Counts<OfNotice>,
}

impl Notices {
    pub(super) fn describe(&self, described: &mut Described) {
        described.family(
            "notices",
            "Notifications by destination and outcome: `sent`, `failed` (will be retried), `outdated` \
             (obsolete before delivery), `given_up` (dropped after a day)",
            &self.ended,
        );
    }

    pub fn ended(&self, destination: &str, fate: Fate) {
        let outcome = match fate {
            Fate::Sent => "sent",
            Fate::Failed => "failed",
            Fate::Outdated => "outdated",
            Fate::GivenUp => "given_up",
        };
        let destination = destination.to_owned();
        let of = OfNotice {
            destination,
            outcome,
        };
        self.ended.get_or_create(&of).inc();
    }
}
