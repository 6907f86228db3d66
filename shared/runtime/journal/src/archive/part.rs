//! Encodes the archive's *parts*: messages that each contain the events of one aggregate from one window (a fixed
//! range of stream sequences).

use std::{borrow::Cow, collections::HashMap};

use bytes::Bytes;
use contracts::{
    canonical::Digest,
    position::StreamId,
    subject::{AggregateId, ROOT},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::PARTS_ROOT;
use crate::stored::{Raw, StoredMessage};

/// The current archive part format: a list of events compressed together with LZ4. Compression halves the data that
/// a broker reads when it restarts after a crash. Stream-level compression would instead make the broker decompress
/// everything during that restart.
const FORMAT: u32 = 2;

/// The older, uncompressed format. The archive may still contain such parts.
const FORMAT_PLAIN: u32 = 1;

/// The maximum uncompressed size of a part: half the broker's message limit. A larger event gets its own part.
const PART_BYTES_MAX: usize = 512 * 1024;

/// A bound on the decompressed size, larger than any message that a broker accepts.
const EVENTS_BYTES_MAX: usize = 128 * 1024 * 1024;

/// The size of a part excluding its events.
const PART_FRAME_BYTES: usize = 32;

/// The subject token that replaces the workspace ID for messages that belong to no aggregate. It is not a valid
/// workspace ID.
pub(crate) const STRAYS: &str = "_stray";

#[derive(Serialize, Deserialize)]
struct EncodedPart {
    format: u32,
    /// The uncompressed size of the events, in bytes.
    length: usize,
    events: Bytes,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct EncodedEvent<'a> {
    sequence: u64,
    /// Unix time in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    stored_at: Option<i64>,
    subject: Cow<'a, str>,
    headers: Cow<'a, [(String, String)]>,
    payload: Bytes,
}

impl<'a> From<&'a StoredMessage> for EncodedEvent<'a> {
    fn from(message: &'a StoredMessage) -> Self {
        Self {
            sequence: message.sequence,
            stored_at: message.stored_at.map(Timestamp::as_millis),
            subject: Cow::Borrowed(&message.raw.subject),
            headers: Cow::Borrowed(&message.raw.headers),
            payload: message.raw.payload.clone(),
        }
    }
}

impl From<EncodedEvent<'_>> for StoredMessage {
    fn from(encoded: EncodedEvent<'_>) -> Self {
        Self {
            sequence: encoded.sequence,
            stored_at: encoded.stored_at.map(Timestamp::from_millis),
            raw: Raw {
                subject: encoded.subject.into_owned(),
                headers: encoded.headers.into_owned(),
                payload: encoded.payload,
            },
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidPart {
    #[error("malformed archive part")]
    Malformed(#[from] rmp_serde::decode::Error),
    #[error(
        "the archive part uses format {0}, but the latest supported format is {FORMAT}: upgrade `controlplane`"
    )]
    Newer(u32),
    #[error("cannot decompress the part's events")]
    Decompression(#[from] lz4_flex::block::DecompressError),
    #[error("the part is too large: {0} bytes when decompressed")]
    TooLarge(usize),
}

/// Decodes the events of a part, in sequence order.
pub(crate) fn decode_events(bytes: &[u8]) -> Result<Vec<StoredMessage>, InvalidPart> {
    #[derive(Deserialize)]
    struct Format {
        format: u32,
    }
    #[derive(Deserialize)]
    struct Plain<'a> {
        #[serde(borrow)]
        events: Vec<EncodedEvent<'a>>,
    }
    let Format { format } = rmp_serde::from_slice(bytes)?;
    let events: Vec<EncodedEvent<'_>> = match format {
        FORMAT_PLAIN => rmp_serde::from_slice::<Plain<'_>>(bytes)?.events,
        FORMAT => {
            let part: EncodedPart = rmp_serde::from_slice(bytes)?;
            if part.length > EVENTS_BYTES_MAX {
                return Err(InvalidPart::TooLarge(part.length));
            }
            let events = lz4_flex::block::decompress(&part.events, part.length)?;
            rmp_serde::from_slice(&events)?
        }
        _ => return Err(InvalidPart::Newer(format)),
    };
    Ok(events.into_iter().map(StoredMessage::from).collect())
}

/// Returns `true` if two parts contain the same events. Their bytes may differ, because versions may encode them
/// differently.
pub(crate) fn has_same_events(one: &[u8], other: &[u8]) -> bool {
    one == other
        || matches!((decode_events(one), decode_events(other)), (Ok(one), Ok(other)) if one == other)
}

/// An encoded archive message, ready to be published. `first` and `last` are the log sequences of its first and
/// last event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Part {
    pub subject: String,
    pub first: u64,
    pub last: u64,
    pub bytes: Bytes,
}

/// The version and hash of an aggregate's last archived event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ChainHead {
    version: u64,
    hash: Digest,
}

impl ChainHead {
    /// Returns the version and hash of an event, or `None` if its subject has no version.
    pub fn of(raw: &Raw) -> Option<Self> {
        let (_, version) = parse_event_subject(&raw.subject)?;
        Some(Self {
            version,
            hash: raw.stored_hash(),
        })
    }

    fn is_followed_by(head: Option<&Self>, raw: &Raw, version: u64) -> bool {
        let prev = raw.header("ce-prevhash");
        match head {
            None => version == 1 && prev.is_none(),
            Some(head) => {
                version == head.version + 1
                    && (prev == Some(head.hash.to_string().as_str()) || raw.stub().is_some())
            }
        }
    }
}

/// The events of one aggregate in an archive window, or the window's messages that belong to no aggregate.
#[derive(Debug)]
pub(crate) struct Group {
    stream: StreamId,
    /// The common prefix of the aggregate's subjects, or `None` if the messages belong to no aggregate.
    prefix: Option<String>,
    events: Vec<StoredMessage>,
}

impl Group {
    /// Groups the events of a window, ordered by each group's first event.
    pub fn all(stream: StreamId, events: Vec<StoredMessage>) -> Vec<Self> {
        let mut groups: Vec<Self> = Vec::new();
        let mut known: HashMap<Option<String>, usize> = HashMap::new();
        for event in events {
            let prefix =
                parse_event_subject(&event.raw.subject).map(|(prefix, _)| prefix.to_owned());
            let index = known.get(&prefix).copied().unwrap_or_else(|| {
                known.insert(prefix.clone(), groups.len());
                groups.push(Self {
                    stream,
                    prefix,
                    events: Vec::new(),
                });
                groups.len() - 1
            });
            if let Some(group) = groups.get_mut(index) {
                group.events.push(event);
            }
        }
        groups
    }

    /// Returns a filter for the archived parts of the aggregate's history, or `None` if the history starts in this
    /// window.
    pub fn predecessor_filter(&self) -> Option<String> {
        let first = self.events.first()?;
        let (_, version) = parse_event_subject(&first.raw.subject)?;
        (version > 1).then(|| self.history_filter()).flatten()
    }

    pub fn history_filter(&self) -> Option<String> {
        let prefix = self.prefix.as_ref()?;
        Some(format!("{}.*", archived_prefix(prefix)))
    }

    /// Splits the events into archive parts. `head` is the aggregate's last event in earlier windows. Also returns
    /// the subjects of any events that break the version order or the hash chain.
    pub fn parts(&self, mut head: Option<ChainHead>) -> (Vec<Part>, Vec<String>) {
        let Some(prefix) = &self.prefix else {
            let name = |first: &StoredMessage| {
                let stream = self.stream.name();
                let sequence = first.sequence;
                format!("{PARTS_ROOT}.{STRAYS}.{stream}.{sequence}")
            };
            let events: Vec<_> = self.events.iter().collect();
            return (split(&events, name), Vec::new());
        };
        let mut history = Vec::new();
        let mut detached = Vec::new();
        for event in &self.events {
            let version = version_of(event);
            if ChainHead::is_followed_by(head.as_ref(), &event.raw, version) {
                head = ChainHead::of(&event.raw);
                history.push(event);
            } else {
                detached.push(event);
            }
        }
        let prefix = archived_prefix(prefix);
        let subjects = detached.iter().map(|event| event.raw.subject.clone());
        let subjects = subjects.collect();
        let mut parts = split(&history, |first| format!("{prefix}.{}", version_of(first)));
        parts.extend(split(&detached, |first| {
            format!("{prefix}.{}.{}", version_of(first), first.sequence)
        }));
        (parts, subjects)
    }
}

/// Returns an upper bound on the encoded size of an event, including `MessagePack` type and length markers.
fn encoded_size_max(event: &StoredMessage) -> usize {
    const FIELDS: usize = 100;
    const HEADER: usize = 16;
    FIELDS + event.raw.headers.len() * HEADER + event.raw.bytes()
}

/// Splits the events into parts, filling each up to the size limit.
fn split(events: &[&StoredMessage], name: impl Fn(&StoredMessage) -> String) -> Vec<Part> {
    let size_max: usize = events.iter().copied().map(encoded_size_max).sum();
    if size_max + PART_FRAME_BYTES <= PART_BYTES_MAX {
        // Fast path: all events fit in one part.
        return build_part(events, name).into_iter().collect();
    }
    let mut parts = Vec::new();
    let mut batch: Vec<&StoredMessage> = Vec::new();
    let mut bytes: usize = PART_FRAME_BYTES;
    for &event in events {
        let size = encode(&EncodedEvent::from(event)).len();
        if bytes + size > PART_BYTES_MAX {
            parts.extend(build_part(&batch, &name));
            batch.clear();
            bytes = PART_FRAME_BYTES;
        }
        batch.push(event);
        bytes += size;
    }
    parts.extend(build_part(&batch, &name));
    parts
}

fn build_part(events: &[&StoredMessage], name: impl Fn(&StoredMessage) -> String) -> Option<Part> {
    let first = events.first()?;
    let last = events.last()?;
    Some(Part {
        subject: name(first),
        first: first.sequence,
        last: last.sequence,
        bytes: encode_events(events.iter().copied()),
    })
}

pub(crate) fn encode_events<'a>(events: impl Iterator<Item = &'a StoredMessage>) -> Bytes {
    let events = encode(&events.map(EncodedEvent::from).collect::<Vec<_>>());
    encode(&EncodedPart {
        format: FORMAT,
        length: events.len(),
        events: lz4_flex::block::compress(&events).into(),
    })
    .into()
}

#[expect(
    clippy::expect_used,
    reason = "encoding strings, numbers and bytes as MessagePack in memory cannot fail"
)]
pub(crate) fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    rmp_serde::to_vec_named(value).expect("encoding plain data in memory cannot fail")
}

fn version_of(event: &StoredMessage) -> u64 {
    parse_event_subject(&event.raw.subject).map_or(0, |(_, version)| version)
}

/// Parses the aggregate prefix and version from an event subject, including for unknown event types. Returns `None`
/// if the subject has a different form.
pub(crate) fn parse_event_subject(subject: &str) -> Option<(&str, u64)> {
    let mut dots = subject.match_indices('.').map(|(index, _)| index);
    let end = dots.nth(4)?;
    let version_end = dots.next()?;
    let prefix = subject.get(..end)?;
    let text = subject.get(end + 1..version_end)?;
    let version: u64 = text.parse().ok()?;
    // Accept only the canonical representation of a version.
    let is_canonical = version > 0 && version.to_string() == text;
    is_canonical.then_some((prefix, version))
}

fn archived_prefix(prefix: &str) -> String {
    let rest = prefix.strip_prefix(ROOT).unwrap_or(prefix);
    format!("{PARTS_ROOT}{rest}")
}

/// The archive parts that exist for an aggregate, each identified by the version of its first event.
#[derive(Debug, Default)]
pub(crate) struct PartIndex {
    prefix: String,
    /// The parts that form the contiguous history, in order.
    history: Vec<u64>,
    /// The parts whose events break the version order or the hash chain, as the version and sequence of each part's
    /// first event.
    detached: Vec<(u64, u64)>,
}

impl PartIndex {
    /// Returns a filter for all parts of an aggregate.
    pub fn filter(aggregate: &AggregateId) -> String {
        format!("{}.>", archived_prefix(aggregate.prefix()))
    }

    pub fn of<'a>(aggregate: &AggregateId, subjects: impl IntoIterator<Item = &'a String>) -> Self {
        let prefix = archived_prefix(aggregate.prefix());
        let mut history = Vec::new();
        let mut aside = Vec::new();
        for subject in subjects {
            let rest = subject.strip_prefix(&prefix);
            let Some(rest) = rest.and_then(|rest| rest.strip_prefix('.')) else {
                continue;
            };
            let mut numbers = rest.split('.').map(str::parse);
            match (numbers.next(), numbers.next()) {
                (Some(Ok(version)), None) => history.push(version),
                (Some(Ok(version)), Some(Ok(sequence))) => aside.push((version, sequence)),
                (Some(Ok(_) | Err(_)) | None, _) => {}
            }
        }
        history.sort_unstable();
        aside.sort_unstable();
        Self {
            prefix,
            history,
            detached: aside,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.history.is_empty() && self.detached.is_empty()
    }

    /// Returns `true` if any archived event breaks the version order or the hash chain.
    pub fn is_broken(&self) -> bool {
        !self.detached.is_empty()
    }

    pub fn all_subjects(&self) -> Vec<String> {
        let detached = self.detached.iter();
        let detached = detached.map(|(version, at)| format!("{}.{version}.{at}", self.prefix));
        self.history().chain(detached).collect()
    }

    pub fn history(&self) -> impl Iterator<Item = String> {
        let versions = self.history.iter();
        versions.map(|version| format!("{}.{version}", self.prefix))
    }

    /// Returns the subjects of the archive parts, starting with the part that contains `version`.
    pub fn history_since(&self, version: u64) -> Vec<String> {
        let later = self.history.iter().filter(|first| **first > version);
        let skipped = (self.history.len() - later.count()).saturating_sub(1);
        self.history().skip(skipped).collect()
    }
}
