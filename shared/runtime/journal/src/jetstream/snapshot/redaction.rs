//! Removes erased content from a snapshot while it is exported. Every remaining message keeps its sequence.

use std::{
    io::{self, Read, Write},
    ops::RangeInclusive,
};

use contracts::{caller::OUTCOME_STREAM_PREFIX, canonical::Digest, position::StreamId};
use serde_json::{Value, json};

use super::{
    Stage,
    format::{Reader, Record, Writer},
};
use crate::{
    archive::{PARTS_ROOT, part},
    erased::Redaction,
    layout::{ARCHIVE, OBJECTS, REJECTED, TIMERS},
    outbox::Origin,
    timer::Timer,
};

impl Redaction {
    /// Rewrites a snapshot, and returns the number of deleted messages.
    pub(super) fn rewrite(
        &self,
        stream: &str,
        input: impl Read,
        output: impl Write,
    ) -> io::Result<u64> {
        let (mut reader, mut first) = Reader::open(input)?;
        let mut state = serde_json::from_slice(&first.payload)?;
        let appended = self.reserve_records(stream, &mut state);
        first.payload = state.to_string().into();
        let mut writer = Writer::start(output, &first)?;
        let mut deleted = 0;
        while let Some(message) = reader.next_message()? {
            match self.apply(stream, message)? {
                Some(message) => writer.write(&message)?,
                None => deleted += 1,
            }
        }
        for (sequence, record) in appended.into_iter().flatten().zip(&self.records) {
            writer.write(&Record::message(sequence, self.at, record.clone()))?;
        }
        writer.finish()?;
        Ok(deleted)
    }

    fn apply(&self, stream: &str, mut message: Record) -> io::Result<Option<Record>> {
        let subject = &message.subject;
        let is_kept = match stream {
            // `cp.timer.<state>.<service>.<aggregate>…`
            TIMERS => self.tombstone(subject, 4).is_none() || Timer::outlives_erasure(subject),
            REJECTED => !self.rejected_messages.contains(&message.sequence),
            outbox if outbox.starts_with(OUTCOME_STREAM_PREFIX) => Origin::of(&message.content())
                .is_none_or(|it| !it.is_erased(&self.tombstones, &self.rejected_messages)),
            // `cp.object.<digest>.<piece>`
            OBJECTS => subject
                .split('.')
                .nth(2)
                .and_then(|it| it.parse().ok())
                .is_some_and(|it: Digest| self.objects.contains(&it)),
            // `cp.archive.<aggregate>…`
            ARCHIVE if subject.starts_with(PARTS_ROOT) => {
                if let Some(tombstone) = self.tombstone(subject, 2) {
                    let mut events =
                        part::decode_events(&message.payload).map_err(io::Error::other)?;
                    for event in &mut events {
                        event.raw = event.raw.erased(tombstone);
                    }
                    message.payload = part::encode_events(events.iter());
                }
                true
            }
            _ => {
                if matches!(Stage::of(stream), Stage::Log | Stage::Catalogue)
                    && let Some(tombstone) = self.tombstone(subject, 1)
                {
                    let stub = message.content().erased(tombstone);
                    message = message.with_content(stub);
                }
                true
            }
        };
        Ok(is_kept.then_some(message))
    }

    /// Adds the records to the state of the catalog, and returns their sequences. Other streams are unchanged.
    pub(super) fn reserve_records(
        &self,
        stream: &str,
        state: &mut Value,
    ) -> Option<RangeInclusive<u64>> {
        if stream != StreamId::Catalogue.name() {
            return None;
        }
        let count = self.records.len() as u64;
        update(state, "first_seq", |it| it.max(1));
        update(state, "messages", |it| it + count);
        update(state, "last_seq", |it| it + count).map(|last| last + 1 - count..=last)
    }
}

pub(super) fn update(
    state: &mut Value,
    field: &str,
    change: impl FnOnce(u64) -> u64,
) -> Option<u64> {
    let value = state.get_mut(field)?;
    *value = json!(change(value.as_u64()?));
    value.as_u64()
}
