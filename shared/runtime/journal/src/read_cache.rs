//! Keeps the messages that a process receives while it tails the log, until its backup has stored their window.
//!
//! INVARIANT: all cached messages were received in one connection epoch, so they belong to one history of the broker.

use std::{
    collections::BTreeMap,
    ops::RangeInclusive,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use bytes::Bytes;
use contracts::position::StreamId;

use crate::stored::StoredMessage;

/// Enough for about three windows of small events. The backup reads anything more from the broker.
const BYTES_MAX: usize = 32 * 1024 * 1024;

/// It stays empty until a shipper uses it.
#[derive(Default)]
pub struct ReadCache(Mutex<State>);

#[derive(Default)]
struct State {
    epoch: u64,
    /// The first sequence to keep. Other streams are not cached.
    wanted_from: BTreeMap<StreamId, u64>,
    messages: BTreeMap<(StreamId, u64), Arc<StoredMessage>>,
    bytes: usize,
}

impl ReadCache {
    /// Returns the size of the cached messages.
    pub fn bytes(&self) -> usize {
        self.lock().bytes
    }

    pub(crate) fn add(&self, stream: StreamId, epoch: u64, messages: &[StoredMessage]) {
        let mut state = self.lock();
        if epoch < state.epoch {
            return;
        }
        if epoch > state.epoch {
            state.epoch = epoch;
            state.messages.clear();
            state.bytes = 0;
        }
        let Some(&first) = state.wanted_from.get(&stream) else {
            return;
        };
        for message in messages.iter().filter(|it| it.sequence >= first) {
            let key = (stream, message.sequence);
            let bytes = state.bytes + message.raw.bytes();
            if bytes <= BYTES_MAX && !state.messages.contains_key(&key) {
                let mut copy = message.clone();
                // The original would keep the connection's whole read buffer in memory.
                copy.raw.payload = Bytes::copy_from_slice(&message.raw.payload);
                state.messages.insert(key, Arc::new(copy));
                state.bytes = bytes;
            }
        }
    }

    /// Starts caching a stream at a sequence, and drops its earlier messages.
    pub(crate) fn keep_from(&self, stream: StreamId, first: u64) {
        let mut state = self.lock();
        state.wanted_from.insert(stream, first);
        let dropped = state
            .messages
            .extract_if((stream, 0)..(stream, first), |_, _| true);
        let bytes: usize = dropped.map(|(_, it)| it.raw.bytes()).sum();
        state.bytes -= bytes;
    }

    /// Returns the cached messages of a range, in order. There may be gaps.
    pub(crate) fn get(
        &self,
        stream: StreamId,
        range: &RangeInclusive<u64>,
    ) -> Vec<Arc<StoredMessage>> {
        let state = self.lock();
        let found = state
            .messages
            .range((stream, *range.start())..=(stream, *range.end()));
        found.map(|(_, it)| Arc::clone(it)).collect()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
