//! Finds the secrets in a log as it is read, so that output for people can mask them.

use std::collections::VecDeque;

use contracts::{
    record::RecordedEvent,
    subject::{AggregateId, AggregateKind},
};
use domain::catalogue::Catalogue;
use masking::{SecretCollector, Secrets};
use serde_json::Value;

/// The number of histories whose secrets are remembered. Most histories have none, and are not counted.
const HISTORIES_MAX: usize = 1024;

pub struct LogSecrets {
    catalogue: Catalogue,
    /// The history with the latest event is last.
    histories: VecDeque<(AggregateId, SecretCollector)>,
}

impl Default for LogSecrets {
    fn default() -> Self {
        Self {
            catalogue: Catalogue::empty(),
            histories: VecDeque::new(),
        }
    }
}

impl LogSecrets {
    /// Applies the next event. The catalog must come first, because its schemas mark secrets.
    pub fn apply(&mut self, recorded: &RecordedEvent) {
        let aggregate = &recorded.subject.aggregate;
        if aggregate.kind().in_catalogue() {
            self.catalogue
                .apply(self.catalogue.sequence() + 1, recorded);
        }
        let index = self.histories.iter().rposition(|it| it.0 == *aggregate);
        let known = index.and_then(|it| self.histories.remove(it));
        let mut collector = known.map(|it| it.1).unwrap_or_default();
        collector.apply(recorded, &self.catalogue);
        if collector.is_empty() {
            return;
        }
        if self.histories.len() == HISTORIES_MAX {
            self.histories.pop_front();
        }
        self.histories.push_back((aggregate.clone(), collector));
    }

    /// Masks the `CloudEvent` of the latest event, and returns whether it contained a secret. Manifests and policies are not
    /// masked.
    pub fn mask(&self, recorded: &RecordedEvent, cloud_event: &mut Value) -> bool {
        let history = &recorded.subject.aggregate;
        let data = cloud_event.get_mut("data").and_then(Value::as_object_mut);
        !matches!(history.kind(), AggregateKind::Skill | AggregateKind::Policy)
            && data.is_some_and(|it| self.of(history).mask_fields(it))
    }

    /// Returns the secrets of a history, as far as it has been read.
    pub fn of(&self, history: &AggregateId) -> Secrets {
        let found = self.histories.iter().rfind(|it| it.0 == *history);
        found.map(|it| it.1.secrets.clone()).unwrap_or_default()
    }
}
