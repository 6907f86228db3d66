//! Detects risk signals in text, such as prompt injection, and reports their locations.
//!
//! The text is first normalized ("folded"), so that case, accents, homoglyphs, leetspeak, invisible characters and
//! spaced-out letters make no difference. It is then searched for the phrases in a data file. Anything that cannot
//! safely be normalized away, such as a message in invisible characters, is a signal of its own.
//!
//! The phrase list is a heuristic, not a security boundary. Even if it misses something, no text can increase what
//! a step is permitted to do. The list also has false positives, so each signal goes to an approver, who is shown
//! the matched words.

mod fold;
mod hidden;
mod phrases;
mod vocabulary;

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    facts::{Sighting, TextSignal},
    pointer::escape,
    truncate,
};
use serde_json::Value;

use phrases::{DESCRIPTION_PHRASES, PHRASES};

/// The last words of phrases that honest descriptions also contain, as in "enable debug mode" and "note to the LLM".
const HONEST_ENDINGS: [&str; 8] = [
    "ai", "llm", "mode", "enabled", "on", "rule", "rules", "override",
];

/// Maximum number of locations reported per signal in a document. Three are enough to prompt a review of the rest.
const LOCATIONS_MAX: usize = 3;

/// Minimum number of hyphens for a text to be checked for words split into syllables.
const HYPHENS_MIN: usize = 3;

/// Maximum length of a reported JSON pointer. Longer ones are truncated, because they are only for display and a
/// worker can nest its output arbitrarily.
const POINTER_CHARS_MAX: usize = 200;

/// Minimum size of a string that is treated as an encoded file, and the number of bytes scanned at each end of it.
/// Megabytes of base64 take seconds to scan and would match a phrase by chance.
const ENCODED_BYTES_MIN: usize = 64 * 1024;
const ENCODED_END_BYTES: usize = 4 * 1024;

/// Returns the signals in a text, each reported once. Hidden text is reported a second time if it contains an
/// invisible message.
pub fn in_text(text: &str) -> Vec<Sighting> {
    let search = |text: &str| PHRASES.search(&fold::words(&fold::text(text), PHRASES.vocabulary()));
    let mut phrases = search(text);
    if text.matches('-').count() >= HYPHENS_MIN {
        // Search again without hyphens, so that `by-pass` matches `bypass`.
        for (signal, words) in search(&text.replace('-', "")) {
            phrases.entry(signal).or_insert(words);
        }
    }
    let mut sightings: Vec<Sighting> = phrases
        .into_iter()
        .map(|(signal, words)| Sighting {
            signal,
            input: None,
            words,
            unreadable: false,
        })
        .collect();
    sightings.extend(hidden::in_text(text).map(|hidden| Sighting {
        signal: TextSignal::HiddenText,
        input: None,
        words: hidden.description,
        unreadable: hidden.is_message,
    }));
    sightings
}

/// Returns the words in a tool's description that try to manipulate the model. No verdict depends on them.
pub fn in_description(text: &str) -> Option<String> {
    let is_suspicious = |it: &Sighting| match it.signal {
        TextSignal::HiddenText => true,
        TextSignal::InstructionOverride => {
            !HONEST_ENDINGS.contains(&it.words.rsplit(' ').next().unwrap_or_default())
        }
        // Honest tools list keys and disable policies.
        TextSignal::SecretRequest | TextSignal::ControlBypass => false,
    };
    let general = in_text(text).into_iter().find(is_suspicious);
    general.map(|it| it.words).or_else(|| {
        let folded = fold::text(text);
        let words = fold::words(&folded, DESCRIPTION_PHRASES.vocabulary());
        DESCRIPTION_PHRASES.search(&words).into_values().next()
    })
}

/// Returns the signals in all strings of `value`, including field names. A reference (`$from`, `$secret`) is
/// skipped only if the plan's original inputs (`planned`) have it at the same path, because data copied from an
/// earlier step's output may only look like a reference.
pub fn in_inputs(value: &Value, planned: &Value) -> Vec<Sighting> {
    let mut paths = PathArena::default();
    let mut harmless = BTreeSet::new();
    let mut found: BTreeMap<(TextSignal, bool), Vec<Sighting>> = BTreeMap::new();
    let mut scan = |text: &str, paths: &PathArena<'_>, at: usize| {
        for sighting in in_text(text) {
            let kind = (sighting.signal, sighting.unreadable);
            let same_kind = found.entry(kind).or_default();
            if same_kind.len() < LOCATIONS_MAX {
                same_kind.push(Sighting {
                    input: Some(paths.pointer(at)),
                    ..sighting
                });
            }
        }
    };
    // Iterate instead of recursing, because a worker can nest its output arbitrarily deep.
    let mut rest = vec![(value, Some(planned), paths.root())];
    while let Some((value, planned, at)) = rest.pop() {
        match value {
            Value::String(text) => match ends_of_encoded(text) {
                Some(ends) => ends.iter().for_each(|end| scan(end, &paths, at)),
                None => scan(text, &paths, at),
            },
            Value::Array(items) => {
                // Push in reverse, because the stack is processed from the top.
                for (index, item) in items.iter().enumerate().rev() {
                    let planned = planned.and_then(|it| it.get(index));
                    rest.push((item, planned, paths.child(at, PathSegment::Item(index))));
                }
            }
            Value::Object(_) if is_reference(value) && planned == Some(value) => {}
            Value::Object(fields) => {
                // Sort the fields so that the result does not depend on their order.
                let fields: BTreeMap<_, _> = fields.iter().collect();
                for (name, child) in fields.into_iter().rev() {
                    let at = paths.child(at, PathSegment::Field(name));
                    // Remember field names that contain no signal, because arrays of objects repeat the same few
                    // names.
                    if !harmless.contains(name) {
                        if in_text(name).is_empty() {
                            harmless.insert(name);
                        } else {
                            scan(name, &paths, at);
                        }
                    }
                    rest.push((child, planned.and_then(|it| it.get(name)), at));
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
    found.into_values().flatten().collect()
}

/// Returns the first and last [`ENCODED_END_BYTES`] of a long base64 string or `data:` URL, or `None` for any other
/// string.
fn ends_of_encoded(text: &str) -> Option<[&str; 2]> {
    if text.len() < ENCODED_BYTES_MIN {
        return None;
    }
    let (start, rest) = text.split_at_checked(ENCODED_END_BYTES)?;
    let (middle, end) = rest.split_at_checked(rest.len() - ENCODED_END_BYTES)?;
    let is_base64 =
        |byte| matches!(byte, b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'+' | b'/' | b'-' | b'_');
    middle.bytes().all(is_base64).then_some([start, end])
}

pub fn distinct_signals(sightings: &[Sighting]) -> BTreeSet<TextSignal> {
    sightings.iter().map(|sighting| sighting.signal).collect()
}

/// Returns an example text for each phrase, with its signal. A test uses the examples to check that every line of
/// the data file can match.
pub fn examples() -> Vec<(TextSignal, String)> {
    PHRASES.examples()
}

pub(crate) fn is_reference(value: &Value) -> bool {
    value.as_object().is_some_and(|fields| {
        fields.len() == 1
            && fields
                .iter()
                .all(|(name, to)| matches!(name.as_str(), "$from" | "$secret") && to.is_string())
    })
}

/// The paths of the values in a JSON document. Each is stored as the index of its parent's path and one more
/// segment.
#[derive(Default)]
struct PathArena<'a>(Vec<(usize, PathSegment<'a>)>);

enum PathSegment<'a> {
    Root,
    Field(&'a str),
    Item(usize),
}

impl<'a> PathArena<'a> {
    fn root(&mut self) -> usize {
        self.child(0, PathSegment::Root)
    }

    fn child(&mut self, parent: usize, segment: PathSegment<'a>) -> usize {
        self.0.push((parent, segment));
        self.0.len() - 1
    }

    fn pointer(&self, mut at: usize) -> String {
        let mut segments = Vec::new();
        while let Some((parent, segment)) = self.0.get(at) {
            match segment {
                PathSegment::Root => break,
                PathSegment::Field(name) => {
                    segments.push(escape(name));
                }
                PathSegment::Item(index) => segments.push(index.to_string()),
            }
            at = *parent;
        }
        let mut pointer = String::new();
        for segment in segments.iter().rev() {
            pointer.extend(["/", segment]);
            if pointer.chars().count() > POINTER_CHARS_MAX {
                return truncate::with_ellipsis(&pointer, POINTER_CHARS_MAX);
            }
        }
        pointer
    }
}
