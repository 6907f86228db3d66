//! Applies an erasure to the in-memory log.

use std::{collections::BTreeMap, sync::Arc};

use contracts::{event::Service, position::StreamId};

use super::StreamMessage;
use crate::{
    erased::{PendingErasure, Redaction},
    memory::MemoryJournal,
    stored::Raw,
    timer::Timer,
};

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

    /// Commits an online erasure: appends its record, and replaces its events with stubs. Processes may be running.
    pub fn hide(&self, erasure: PendingErasure, record: Raw) {
        let mut guard = self.shared.lock();
        let state = &mut *guard;
        state.hidden.erasures.push(Arc::new(erasure));
        for message in state.streams.values_mut().flatten() {
            if let Some(tombstone) = state.hidden.tombstone(&message.raw.subject) {
                *message = StreamMessage::new(message.at, message.raw.erased(tombstone));
            }
        }
        state.store(StreamId::Catalogue, record);
        drop(guard);
        self.shared.changed();
    }

    /// Finishes the online erasures, so that they are no longer listed as hidden.
    pub fn sweep(&self) {
        self.shared.lock().hidden.erasures.clear();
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
