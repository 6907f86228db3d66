//! Encodes *seals*. A seal marks a window (a fixed range of stream sequences) as archived, and lists the archive
//! messages that contain its events.

use bytes::Bytes;
use contracts::{canonical::Digest, position::StreamId};
use serde::{Deserialize, Serialize};

use super::{SEALS_ROOT, Window};

/// The format version, which allows future changes.
const FORMAT: u32 = 1;

/// The location of one archive part and the range of log sequences that it covers. The range may also include
/// events of other aggregates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Span {
    pub first: u64,
    pub last: u64,
    /// The part's sequence in the archive.
    pub archive_sequence: u64,
}

/// The message that marks a window as archived.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Seal {
    pub events: u64,
    /// The parts, sorted by first event.
    pub parts: Vec<Span>,
    pub digest: Digest,
}

#[derive(Serialize, Deserialize)]
struct EncodedSeal {
    format: u32,
    stream: String,
    first: u64,
    last: u64,
    events: u64,
    /// For each part: its sequence in the archive, then its first and last sequence in the log.
    parts: Vec<(u64, u64, u64)>,
    digest: Digest,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidSeal {
    #[error("malformed seal")]
    Malformed(#[from] rmp_serde::decode::Error),
    #[error(
        "the archive seal uses format {0}, but the latest supported format is {FORMAT}: upgrade `controlplane`"
    )]
    Newer(u32),
    #[error("the seal's sequence range does not match its subject")]
    RangeMismatch,
}

impl Seal {
    pub fn subject(stream: StreamId, window: Window) -> String {
        format!("{SEALS_ROOT}.{}.{}", stream.name(), window.index)
    }

    /// Returns a filter for all seals of a stream.
    pub fn filter(stream: StreamId) -> String {
        format!("{SEALS_ROOT}.{}.*", stream.name())
    }

    /// Parses the window index from a seal's subject.
    pub fn index_of(subject: &str) -> Option<u64> {
        subject.rsplit('.').next()?.parse().ok()
    }

    pub fn to_bytes(&self, stream: StreamId, window: Window) -> Bytes {
        let parts = self.parts.iter();
        super::part::encode(&EncodedSeal {
            format: FORMAT,
            stream: stream.name(),
            first: window.first,
            last: window.last,
            events: self.events,
            parts: parts
                .map(
                    |Span {
                         first,
                         last,
                         archive_sequence: at,
                     }| (*at, *first, *last),
                )
                .collect(),
            digest: self.digest,
        })
        .into()
    }

    pub fn from_bytes(bytes: &[u8], stream: StreamId, window: Window) -> Result<Self, InvalidSeal> {
        #[derive(Deserialize)]
        struct Format {
            format: u32,
        }
        let Format { format } = rmp_serde::from_slice(bytes)?;
        if format > FORMAT {
            return Err(InvalidSeal::Newer(format));
        }
        let encoded: EncodedSeal = rmp_serde::from_slice(bytes)?;
        let is_match = encoded.stream == stream.name()
            && encoded.first == window.first
            && encoded.last == window.last;
        if !is_match {
            return Err(InvalidSeal::RangeMismatch);
        }
        let parts = encoded.parts.into_iter();
        Ok(Self {
            events: encoded.events,
            parts: parts
                .map(|(at, first, last)| Span {
                    first,
                    last,
                    archive_sequence: at,
                })
                .collect(),
            digest: encoded.digest,
        })
    }
}

/// Computes the digest of a window's event hashes, in sequence order.
pub(crate) fn digest<'a>(hashes: impl IntoIterator<Item = &'a Digest>) -> Digest {
    let bytes: Vec<u8> = hashes
        .into_iter()
        .flat_map(|hash| hash.bytes().iter().copied())
        .collect();
    Digest::of(&bytes)
}
