//! Simulates archiving. Readers see archived messages, but concurrency checks do not.

use contracts::position::StreamId;

use super::{Consumer, State, StreamMessage};

impl State {
    /// Returns the live and archived messages whose subjects start with `prefix`, in sequence order.
    pub fn messages_with_prefix(&self, prefix: &str) -> Vec<(u64, &StreamMessage)> {
        let archived = self.archived.range((prefix.to_owned(), 0)..);
        let archived = archived.take_while(|((subject, _), _)| subject.starts_with(prefix));
        let archived = archived.map(|((_, sequence), stream)| (*stream, *sequence));
        let mut found = self.messages_at(archived);
        found.extend(self.live_with_prefix(prefix));
        found.sort_by_key(|(sequence, _)| *sequence);
        found
    }

    /// Like [`Self::messages_with_prefix`], but excludes archived messages, as concurrency checks do.
    pub fn live_with_prefix(&self, prefix: &str) -> Vec<(u64, &StreamMessage)> {
        let live = self.subjects.range(prefix.to_owned()..);
        let live = live.take_while(|(subject, _)| subject.starts_with(prefix));
        let mut found = self.messages_at(live.map(|(_, at)| *at));
        found.sort_by_key(|(sequence, _)| *sequence);
        found
    }

    fn messages_at(
        &self,
        positions: impl Iterator<Item = (StreamId, u64)>,
    ) -> Vec<(u64, &StreamMessage)> {
        positions
            .filter_map(|(stream, sequence)| self.after(stream, sequence - 1).next())
            .collect()
    }

    pub(super) fn first_unacknowledged(
        &self,
        consumer: &Consumer,
        stream: StreamId,
    ) -> Option<u64> {
        let held = consumer.unacknowledged.keys();
        let mut held = held.filter(|(of, _)| *of == Some(stream));
        let cursor = consumer.cursors.get(&stream).copied().unwrap_or(0);
        let wanted = self.after(stream, cursor);
        let waiting = wanted.filter(|(_, stored)| consumer.wants(&stored.raw));
        let waiting = waiting.map(|(sequence, _)| sequence).next();
        held.next().map(|(_, sequence)| *sequence).or(waiting)
    }

    /// Archives and purges messages up to sequence `through`, but only those that consumers have acknowledged. The
    /// last message is never purged. Returns the last purged sequence.
    pub fn archive(&mut self, stream: StreamId, through: u64) -> u64 {
        let floors = self
            .consumers
            .values()
            .filter_map(|it| self.first_unacknowledged(it, stream));
        let first_unacknowledged = floors.min().unwrap_or(u64::MAX);
        let end = self.end(stream).saturating_sub(1);
        let through = through.min(first_unacknowledged - 1).min(end);
        let purgeable = |at: &(StreamId, u64)| at.0 == stream && at.1 <= through;
        let purgeable = self.subjects.extract_if(.., |_, at| purgeable(at));
        let purgeable =
            purgeable.map(|(subject, (stream, sequence))| ((subject, sequence), stream));
        self.archived.extend(purgeable);
        let purged = self.purged.entry(stream).or_default();
        *purged = (*purged).max(through);
        *purged
    }
}
