//! Applies an erasure to the in-memory log.

use std::collections::BTreeMap;

use contracts::{event::Service, position::StreamId};

use super::StreamMessage;
use crate::{erased::Redaction, memory::MemoryJournal, timer::Timer};

impl MemoryJournal {
    /// Makes the changes that copying a broker's store with this redaction makes. No process may be running.
    pub fn erase(&self, redaction: &Redaction) {
        let state = &mut *self.shared.lock();
        for message in state.streams.values_mut().flatten() {
            if let Some(tombstone) = redaction.tombstone(&message.raw.subject, 1) {
                *message = StreamMessage::new(message.at, message.raw.erased(tombstone));
            }
        }
        let is_kept = |timer: &Timer| !redaction.tombstones.contains_key(timer.aggregate.prefix());
        state.armed.retain(|_, it| is_kept(&it.timer));
        state.fired.retain(|_, it| is_kept(it));
        for consumer in state.consumers.values_mut() {
            consumer.unacknowledged.retain(|(stream, sequence), _| {
                stream.is_some() || state.fired.contains_key(sequence)
            });
        }
        state.objects.retain(|it, _| redaction.objects.contains(it));
        for record in &redaction.records {
            state.store(StreamId::Catalogue, record.clone());
        }
    }

    /// Returns the first sequence in each stream that the service has yet to acknowledge.
    pub fn unprocessed_from(&self, service: Service) -> BTreeMap<StreamId, u64> {
        let state = self.shared.lock();
        let first = |stream| {
            let consumers = state
                .consumers
                .values()
                .filter(|it| it.spec.service == service);
            Some((
                stream,
                consumers
                    .filter_map(|it| state.first_unacknowledged(it, stream))
                    .min()?,
            ))
        };
        self.count.streams().into_iter().filter_map(first).collect()
    }
}
