//! Bloom filters that show whether a search can match any of a set of events, without reading them.
//!
//! A filter contains each sequence of 4 and of 8 bytes in the searched strings, and each name and identifier as a whole.
//! It can report a match that does not exist, but never misses one.

use std::{
    collections::HashSet,
    hash::{DefaultHasher, Hasher as _},
};

use contracts::canonical::Digest;
use journal::stored::Entry;

use super::{
    BYTES_MIN, Search, SearchValue, forms, names, normalize,
    texts::{self, TextKind},
};

/// Change the number whenever a search finds more, or the layout changes. Every release also builds new filters.
const FORMAT: &str = concat!("2 ", env!("CARGO_PKG_VERSION"));

/// The longer sequences distinguish numbers, because a few thousand of those contain every sequence of four digits.
const GRAM_BYTES: [usize; 2] = [BYTES_MIN, 8];

/// The size of a filter, in words of 64 bits. The maximum, 1 MiB, suffices for about a megabyte of random text.
const WORDS_MIN: usize = 16;
const WORDS_MAX: usize = 1 << 17;

/// The keyed hash function of filters. Without a key, a filter would reveal the secrets in its events one byte at a time.
#[derive(Clone)]
pub struct FilterKey(DefaultHasher);

pub struct FilterBuilder {
    key: FilterKey,
    words: Vec<u64>,
    /// The events of an execution repeat most of their strings.
    added: HashSet<(TextKind, String)>,
}

/// The hashes of a search's values.
pub struct Probe(Vec<ValueHashes>);

struct ValueHashes {
    whole: u64,
    grams: Vec<u64>,
}

impl FilterKey {
    pub fn new(secret: Digest) -> Self {
        let mut hasher = DefaultHasher::new();
        hasher.write(secret.bytes());
        Self(hasher)
    }

    /// Identifies the secret, the hash function and the format. A filter is valid only for the same ID.
    pub fn id(&self) -> u64 {
        self.hash(FORMAT.as_bytes())
    }

    fn hash(&self, bytes: &[u8]) -> u64 {
        let mut hasher = self.0.clone();
        hasher.write(bytes);
        hasher.finish()
    }

    fn grams(&self, text: &str) -> impl Iterator<Item = u64> {
        let sizes = GRAM_BYTES.into_iter();
        sizes
            .flat_map(|size| text.as_bytes().windows(size))
            .map(|it| self.hash(it))
    }
}

impl FilterBuilder {
    pub fn new(key: FilterKey) -> Self {
        Self {
            key,
            words: vec![0; WORDS_MAX],
            added: HashSet::new(),
        }
    }

    pub fn add(&mut self, entry: &Entry) {
        texts::in_entry(entry, &mut |kind, text| {
            self.add_text(kind, text);
            None
        });
    }

    pub(super) fn add_text(&mut self, kind: TextKind, text: &str) {
        if !self.added.insert((kind, text.to_owned())) {
            return;
        }
        let whole = match kind {
            TextKind::Content => Vec::new(),
            TextKind::Identifier => vec![normalize(text)],
            TextKind::Name => names(text).collect(),
        };
        for name in whole {
            set(&mut self.words, whole_bits(self.key.hash(name.as_bytes())));
        }
        if kind != TextKind::Identifier {
            for form in forms(text) {
                set(&mut self.words, self.key.grams(&form).flat_map(gram_bits));
            }
        }
    }

    /// Returns the filter. It is folded in half for as long as at most half of its bits are then set.
    pub fn finish(self) -> Vec<u8> {
        let mut words = self.words;
        while words.len() > WORDS_MIN {
            let (low, high) = words.split_at(words.len() / 2);
            let folded: Vec<u64> = low.iter().zip(high).map(|(low, high)| low | high).collect();
            let ones: usize = folded.iter().map(|it| it.count_ones() as usize).sum();
            if ones > folded.len() * 32 {
                break;
            }
            words = folded;
        }
        words.into_iter().flat_map(u64::to_le_bytes).collect()
    }
}

impl Probe {
    pub fn new(key: &FilterKey, search: &Search) -> Self {
        let hashes = search.values.iter().map(|SearchValue(value)| ValueHashes {
            whole: key.hash(value.as_bytes()),
            grams: key.grams(value).collect(),
        });
        Self(hashes.collect())
    }

    /// Returns false if the search finds nothing in the filter's events.
    pub fn may_match(&self, filter: &[u8]) -> bool {
        let is_set = |bit: usize| {
            let byte = filter.get(bit / 8 % filter.len().max(1));
            byte.is_none_or(|it| it & (1 << (bit % 8)) != 0)
        };
        self.0.iter().any(|ValueHashes { whole, grams }| {
            whole_bits(*whole).all(is_set)
                || (!grams.is_empty() && grams.iter().copied().flat_map(gram_bits).all(is_set))
        })
    }
}

fn set(words: &mut [u64], bits: impl Iterator<Item = usize>) {
    for bit in bits {
        let Some(word) = words.get_mut(bit / 64 % WORDS_MAX) else {
            unreachable!("a filter has its maximum size until it is finished");
        };
        *word |= 1 << (bit % 64);
    }
}

/// A few bits suffice, because a value must match with all of its sequences.
fn gram_bits(hash: u64) -> impl Iterator<Item = usize> {
    whole_bits(hash).take(3)
}

/// Derives the positions of bits from the two halves of a hash.
#[expect(
    clippy::cast_possible_truncation,
    reason = "only the low bits of a position are used"
)]
fn whole_bits(hash: u64) -> impl Iterator<Item = usize> {
    let step = (hash >> 32) | 1;
    (0..16).map(move |index| hash.wrapping_add(index * step) as usize)
}
