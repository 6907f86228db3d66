//! The order of keys in a signed object. It is the order of JavaScript's `localeCompare` in the root locale (the
//! CLDR root collation), wherever all implementations agree.
//!
//! There are two cases in which they do not, and both are reported as [`AmbiguousOrder`]:
//!
//! * Ideographs. ICU builds order them either by radical and stroke, as Node.js does, or by code point. The
//!   radical-and-stroke order also changes with the Unicode version.
//! * Different keys that compare as equal. They stay in the order in which the signer inserted them.

use std::{array, cmp::Ordering, fmt, sync::LazyLock};

use icu_collator::{
    Collator, CollatorBorrowed, CollatorPreferences,
    options::{CollatorOptions, Strength},
};
use unicode_normalization::UnicodeNormalization as _;

/// The reason why the signing order of two keys is ambiguous.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AmbiguousOrder {
    Equal,
    Ideographs,
}

impl fmt::Display for AmbiguousOrder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Equal => "sort as equal, so their signing order is ambiguous",
            Self::Ideographs => {
                "first differ in an ideograph, and implementations sort ideographs differently"
            }
        })
    }
}

/// Compares two different keys in an object.
pub fn compare(left: &str, right: &str) -> Result<Ordering, AmbiguousOrder> {
    if array_index(left).is_some() || array_index(right).is_some() {
        return Ok(total_order(left, right));
    }
    if differ_in_ideographs(left, right) {
        return Err(AmbiguousOrder::Ideographs);
    }
    let order = collate(left, right);
    if order.is_eq() && left != right {
        return Err(AmbiguousOrder::Equal);
    }
    Ok(order)
}

/// Compares keys by a total order that agrees with [`compare`] wherever that succeeds.
pub(super) fn total_order(left: &str, right: &str) -> Ordering {
    // JavaScript lists array-index keys first, in numeric order, regardless of insertion order. Only the other
    // keys keep their sorted order.
    match (array_index(left), array_index(right)) {
        (Some(left), Some(right)) => left.cmp(&right),
        (Some(_), None) => Ordering::Less,
        (None, Some(_)) => Ordering::Greater,
        (None, None) => collate(left, right).then_with(|| left.cmp(right)),
    }
}

/// The largest ECMAScript array index: 2³² − 2.
const ARRAY_INDEX_MAX: u32 = u32::MAX - 1;

fn array_index(key: &str) -> Option<u32> {
    let index: u32 = key.parse().ok()?;
    (index <= ARRAY_INDEX_MAX && index.to_string() == key).then_some(index)
}

/// Compares two keys by the root collation. Nearly all keys are printable ASCII. They are compared without Unicode
/// tables, so that a Unicode upgrade cannot change the manifest digests that plans refer to.
fn collate(left: &str, right: &str) -> Ordering {
    if is_printable_ascii(left) && is_printable_ascii(right) {
        return collate_ascii(left, right);
    }
    FULL_COLLATOR
        .as_ref()
        .map_or(Ordering::Equal, |collator| collator.compare(left, right))
}

/// The root collation. It is `None` if the build omits the collation data, in which case the order of non-ASCII
/// keys is reported as ambiguous.
static FULL_COLLATOR: LazyLock<Option<CollatorBorrowed<'static>>> =
    LazyLock::new(|| collator(Strength::Tertiary));

/// The root collation, ignoring accents and case.
static PRIMARY_COLLATOR: LazyLock<Option<CollatorBorrowed<'static>>> =
    LazyLock::new(|| collator(Strength::Primary));

fn collator(strength: Strength) -> Option<CollatorBorrowed<'static>> {
    let mut options = CollatorOptions::default();
    options.strength = Some(strength);
    Collator::try_new(CollatorPreferences::default(), options).ok()
}

fn is_printable_ascii(text: &str) -> bool {
    text.bytes().all(|byte| matches!(byte, b' '..=b'~'))
}

/// The printable ASCII characters in CLDR root collation order, with each letter listed once.
const ROOT_ORDER: &[u8; 69] =
    b" _-,;:!?.'\"()[]{}@*/\\&#%`^+<=>|~$0123456789abcdefghijklmnopqrstuvwxyz";

/// The position of each character in [`ROOT_ORDER`]. A letter has the same position in upper and
/// lower case.
static WEIGHTS: LazyLock<[Option<usize>; 128]> = LazyLock::new(|| {
    array::from_fn(|character| {
        let cases = |known: &u8| [*known, known.to_ascii_uppercase()].map(usize::from);
        ROOT_ORDER
            .iter()
            .position(|known| cases(known).contains(&character))
    })
});

/// Compares the whole strings case-insensitively. Ties are broken at the first difference in case, with lower case
/// first.
fn collate_ascii(left: &str, right: &str) -> Ordering {
    let weights = &*WEIGHTS;
    let weight = |byte: u8| weights.get(usize::from(byte)).copied().flatten();
    let upper = |byte: u8| byte.is_ascii_uppercase();
    let primary = left.bytes().map(weight).cmp(right.bytes().map(weight));
    primary.then_with(|| left.bytes().map(upper).cmp(right.bytes().map(upper)))
}

/// Returns true if the first differing letters are ideographs in both keys. Accents and case matter only if all
/// letters are equal.
fn differ_in_ideographs(left: &str, right: &str) -> bool {
    if left.is_ascii() || right.is_ascii() {
        return false;
    }
    let left: String = left.nfkd().collect();
    let right: String = right.nfkd().collect();
    let mut left = left.as_str();
    let mut right = right.as_str();
    while let Some((before, ideograph, rest)) = split_at_ideograph(left)
        && let Some((other_before, other, other_rest)) = split_at_ideograph(right)
    {
        let same = PRIMARY_COLLATOR
            .as_ref()
            .is_none_or(|letters| letters.compare(before, other_before).is_eq());
        if !same {
            return false;
        }
        if ideograph != other {
            return true;
        }
        left = rest;
        right = other_rest;
    }
    false
}

fn split_at_ideograph(text: &str) -> Option<(&str, char, &str)> {
    let (at, ideograph) = text.char_indices().find(|(_, c)| is_ideograph(*c))?;
    let (before, rest) = text.split_at(at);
    Some((before, ideograph, rest.get(ideograph.len_utf8()..)?))
}

/// Returns true for characters of the Han script, including radicals and numerals. The text must be in NFKD.
fn is_ideograph(c: char) -> bool {
    matches!(
        c,
        '\u{2E80}'..='\u{2FDF}'
            | '\u{3005}'..='\u{3007}'
            | '\u{3021}'..='\u{3029}'
            | '\u{3038}'..='\u{303B}'
            | '\u{3400}'..='\u{4DBF}'
            | '\u{4E00}'..='\u{9FFF}'
            | '\u{F900}'..='\u{FAFF}'
            | '\u{16FF0}'..='\u{16FFF}'
            | '\u{20000}'..='\u{3FFFF}'
    )
}
