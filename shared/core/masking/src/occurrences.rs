//! Finds known secrets in a text, including those that were encoded or truncated.

use std::{
    collections::BTreeSet,
    ops::{Bound, Range},
};

/// Shorter secrets occur in ordinary text by chance.
pub(crate) const SEARCHED_BYTES_MIN: usize = 4;

/// Shorter secrets match only as whole words. A truncated secret matches if this much of it remains.
const DISTINCTIVE_BYTES: usize = 8;

/// Longer secrets are split into pieces of this size, which bounds the cost of each comparison.
const PIECE_BYTES: usize = 64;

/// Longer secrets are searched for only as they are.
const ENCODED_BYTES_MAX: usize = 4096;

/// A sorted set rather than an automaton, because every event may add a secret.
#[derive(Debug, Clone, Default)]
pub(crate) struct Patterns(BTreeSet<Vec<u8>>);

impl Patterns {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn add(&mut self, secret: &str) {
        if self.0.contains(secret.as_bytes()) {
            return;
        }
        self.add_pieces(secret.as_bytes());
        if secret.len() <= ENCODED_BYTES_MAX {
            let mut encoded = encodings::of(secret);
            encoded.extend([secret.replace('\\', ""), unicode_escaped(secret)]);
            for form in encoded.iter().filter(|it| it.len() >= DISTINCTIVE_BYTES) {
                self.add_pieces(form.as_bytes());
            }
        }
    }

    fn add_pieces(&mut self, bytes: &[u8]) {
        let pieces = bytes
            .chunks_exact(PIECE_BYTES)
            .chain(bytes.rchunks(PIECE_BYTES).take(1));
        self.0.extend(pieces.map(<[u8]>::to_vec));
    }

    /// Returns the matches, which may overlap. Each layer of quoting adds backslashes, so they are also ignored.
    pub fn find(&self, text: &str) -> Vec<Range<usize>> {
        let mut found: Vec<_> = self.find_exactly(text).collect();
        if !self.0.is_empty() && text.contains('\\') {
            let removed_at: Vec<_> = text
                .match_indices('\\')
                .enumerate()
                .map(|(earlier, (at, _))| at - earlier)
                .collect();
            let original = |at: usize| at + removed_at.partition_point(|it| *it <= at);
            found.extend(
                self.find_exactly(&text.replace('\\', ""))
                    .map(|it| original(it.start)..original(it.end - 1) + 1),
            );
        }
        found
    }

    fn find_exactly<'a>(&'a self, text: &'a str) -> impl Iterator<Item = Range<usize>> + 'a {
        let bytes = if self.0.is_empty() {
            &[]
        } else {
            text.as_bytes()
        };
        let is_word = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
        (0..bytes.len()).filter_map(move |start| {
            let (before, rest) = bytes.split_at(start);
            let length = self.complete_match(rest).max(self.truncated_match(rest))?;
            let is_inside_word = is_word(before.last()) || is_word(rest.get(length));
            (length >= DISTINCTIVE_BYTES || !is_inside_word)
                .then(|| text.floor_char_boundary(start)..text.ceil_char_boundary(start + length))
        })
    }

    /// Returns the length of the longest pattern that the text starts with.
    fn complete_match(&self, mut text: &[u8]) -> Option<usize> {
        while text.len() >= SEARCHED_BYTES_MIN {
            let nearest = self
                .0
                .range::<[u8], _>((Bound::Unbounded, Bound::Included(text)))
                .next_back()?;
            let common = common_prefix(nearest, text);
            if common == nearest.len() {
                return Some(common);
            }
            text = text.get(..common)?;
        }
        None
    }

    /// Returns the length of the start of a pattern, if the text continues with an ellipsis.
    fn truncated_match(&self, text: &[u8]) -> Option<usize> {
        let longest_prefix = |text: &[u8]| {
            let next = self
                .0
                .range::<[u8], _>((Bound::Included(text), Bound::Unbounded))
                .next();
            next.map_or(0, |it| common_prefix(it, text))
        };
        let starts =
            (DISTINCTIVE_BYTES..PIECE_BYTES).map_while(|length| text.split_at_checked(length));
        let (start, _) = starts
            .take_while(|(start, _)| longest_prefix(start) == start.len())
            .find(|(_, rest)| rest.starts_with("…".as_bytes()) || rest.starts_with(b"..."))?;
        Some(start.len())
    }
}

fn common_prefix(one: &[u8], other: &[u8]) -> usize {
    one.iter()
        .zip(other)
        .take_while(|(one, other)| one == other)
        .count()
}

/// Returns a secret as ASCII-only JSON encodes it, without the backslashes.
fn unicode_escaped(secret: &str) -> String {
    let units = secret.encode_utf16().map(|unit| match u8::try_from(unit) {
        Ok(b'\\') => String::new(),
        Ok(byte) if byte.is_ascii() => char::from(byte).to_string(),
        Ok(_) | Err(_) => format!("u{unit:04x}"),
    });
    units.collect()
}
