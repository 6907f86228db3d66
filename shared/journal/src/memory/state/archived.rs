//! Live and archived messages, as seen by readers and by concurrency checks.

use contracts::position::StreamId;

use super::{State, StreamMessage};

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

    /// Like [`Self::messages_with_prefix`], but returns only live messages, which are all that concurrency checks see.
    pub fn live_with_prefix(&self, prefix: &str) -> Vec<(u64, &StreamMessage)> {
        let live = self.subjects.range(prefix.to_owned()..);
        let live = live.take_while(|(subject, _)| subject.starts_with(prefix));
        let mut found = self.messages_at(live.map(|(_, at)| *at));
        found.sort_by_key(|(sequence, _)| *sequence);
        found
    }

    fn messages_at(
        &self,
        places: impl Iterator<Item = (StreamId, u64)>,
    ) -> Vec<(u64, &StreamMessage)> {
        places
            .filter_map(|(stream, sequence)| self.after(stream, sequence - 1).next())
            .collect()
    }

    /// Archives messages up to a sequence, but only those that consumers have acknowledged. At least one message
    /// stays live. Returns the last purged sequence.
    pub fn archive(&mut self, stream: StreamId, through: u64) -> u64 {
        let floors = self.consumers.values().filter_map(|consumer| {
            let held = consumer.unacknowledged.keys();
            let mut held = held.filter(|(of, _)| *of == Some(stream));
            let reached = consumer.cursors.get(&stream).copied().unwrap_or(0);
            let wanted = self.after(stream, reached);
            let waiting = wanted.filter(|(_, stored)| consumer.wants(&stored.raw));
            let waiting = waiting.map(|(sequence, _)| sequence).next();
            held.next().map(|(_, sequence)| *sequence).or(waiting)
        });
        let awaited = floors.min().unwrap_or(u64::MAX);
        let end = self.end(stream).saturating_sub(1);
        let through = through.min(awaited - 1).min(end);
        let gone = |at: &(StreamId, u64)| at.0 == stream && at.1 <= through;
        let gone = self.subjects.extract_if(.., |_, at| gone(at));
        let gone = gone.map(|(subject, (stream, sequence))| ((subject, sequence), stream));
        self.archived.extend(gone);
        let purged = self.purged.entry(stream).or_default();
        *purged = (*purged).max(through);
        *purged
    }
}
