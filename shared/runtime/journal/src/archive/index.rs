//! The index of the archive in the storage: the windows that contain each aggregate.
//!
//! The index stays in the broker, so duplicates are detected while the storage is unavailable. It has a fixed number of
//! buckets, one message each, so the broker's memory does not grow with the number of aggregates.

use std::collections::BTreeMap;

use bytes::Bytes;
use contracts::canonical::Digest;
use serde::{Deserialize, Serialize};

/// The prefix of the index's subjects. Its last token is not a valid workspace ID.
pub(crate) const INDEX_ROOT: &str = "cp.archive._index";

const KEY_BYTES: usize = 14;

/// Beyond this number of ranges, the last one grows to include windows that lack the aggregate.
const RANGES_MAX: usize = 256;

/// A hash of an aggregate's subject prefix.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Key(Bytes);

pub(crate) type Bucket = BTreeMap<Key, IndexEntry>;

/// The versions of an aggregate in one or more windows.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Versions {
    pub first: u64,
    pub last: u64,
    /// Whether a version is missing or repeated.
    pub is_broken: bool,
}

/// Encoded without field names, so the order of the fields is part of the format.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct IndexEntry {
    /// Inclusive ranges of windows, in order.
    ranges: Vec<(u64, u64)>,
    pub versions: Versions,
}

impl Key {
    pub fn of(prefix: &str) -> Self {
        let digest = Digest::of(prefix.as_bytes());
        Self(digest.bytes().iter().copied().take(KEY_BYTES).collect())
    }

    /// Returns the subject of one of 65,536 buckets.
    pub fn subject(&self) -> String {
        let bucket = self.0.first_chunk().copied().map_or(0, u16::from_be_bytes);
        format!("{INDEX_ROOT}.bucket.{bucket:04x}")
    }
}

impl Versions {
    pub fn only(version: u64) -> Self {
        Self {
            first: version,
            last: version,
            is_broken: false,
        }
    }

    pub fn extend(&mut self, next: Self) {
        self.is_broken |= next.is_broken || self.last.checked_add(1) != Some(next.first);
        self.last = next.last;
    }
}

impl IndexEntry {
    pub fn new(window: u64, versions: Versions) -> Self {
        Self {
            ranges: vec![(window, window)],
            versions,
        }
    }

    /// Windows must be added in order. Adding one again changes nothing.
    pub fn add(&mut self, window: u64, versions: Versions) {
        let is_full = self.ranges.len() >= RANGES_MAX;
        match self.ranges.last_mut() {
            Some((_, last)) if window <= *last => return,
            Some((_, last)) if is_full || window == *last + 1 => *last = window,
            Some(_) | None => self.ranges.push((window, window)),
        }
        self.versions.extend(versions);
    }

    pub fn windows(&self) -> Vec<u64> {
        self.ranges
            .iter()
            .flat_map(|&(first, last)| first..=last)
            .collect()
    }
}
