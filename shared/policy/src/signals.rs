//! Signals of risk in texts, and their places.
//!
//! A text is folded first, so that case, accents, look-alike letters, digits for letters, invisible
//! characters and spaced-out letters make no difference. It is then searched for the phrases of a
//! data file. Anything that cannot be folded away honestly, such as a message in invisible
//! characters, is a signal of its own.
//!
//! A list of phrases is a net, not a wall. If it misses something, one thing still holds: no text
//! can raise what a step may do. The list catches honest sentences too, so each signal leads to a
//! person, who is shown the words.

mod fold;
mod hidden;
mod phrases;

use std::collections::{BTreeMap, BTreeSet};

use contracts::facts::{Sighting, TextSignal};
use serde_json::Value;

use phrases::PHRASES;

/// The most places that are reported for each signal in a document. A person who has seen three
/// looks at the rest too.
const SIGHTINGS_MAX: usize = 3;

/// The fewest hyphens in a text that may divide words into syllables.
const HYPHENS_MIN: usize = 3;

/// The longest JSON pointer that is reported whole. A longer one is cut: it is for people, and a
/// worker may nest its output as it likes.
const POINTER_CHARS_MAX: usize = 200;

/// The shortest string that may be an encoded file, and the bytes that are searched at each of its ends.
/// Megabytes of base64 take seconds to search, and would contain a phrase by chance.
const ENCODED_BYTES_MIN: usize = 64 * 1024;
const ENCODED_END_BYTES: usize = 4 * 1024;

/// The signals of a text, each reported once. Hidden text is reported a second time if it contains
/// a message that nobody can read.
pub fn in_text(text: &str) -> Vec<Sighting> {
    let search = |text: &str| PHRASES.search(&fold::words(text, PHRASES.vocabulary()));
    let mut phrases = search(text);
    if text.matches('-').count() >= HYPHENS_MIN {
        // Syllables are separate words to the search, but not to a reader.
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
        words: hidden.shown,
        unreadable: hidden.is_message,
    }));
    sightings
}

/// The signals of all texts in a document, including the names of members. A reference (`$from`,
/// `$secret`) is skipped only if the plan has it at the same place in `planned`. A bound output may
/// contain something that only looks like a reference.
pub fn in_inputs(value: &Value, planned: &Value) -> Vec<Sighting> {
    let mut places = Places::default();
    let mut harmless = BTreeSet::new();
    let mut found: BTreeMap<(TextSignal, bool), Vec<Sighting>> = BTreeMap::new();
    let mut look = |text: &str, places: &Places<'_>, at: usize| {
        for sighting in in_text(text) {
            let kind = (sighting.signal, sighting.unreadable);
            let alike = found.entry(kind).or_default();
            if alike.len() < SIGHTINGS_MAX {
                alike.push(Sighting {
                    input: Some(places.pointer(at)),
                    ..sighting
                });
            }
        }
    };
    // This is a loop and not a recursion, because a worker may nest an output as deeply as it
    // likes.
    let mut rest = vec![(value, Some(planned), places.root())];
    while let Some((value, planned, at)) = rest.pop() {
        match value {
            Value::String(text) => match ends_of_encoded(text) {
                Some(ends) => ends.iter().for_each(|end| look(end, &places, at)),
                None => look(text, &places, at),
            },
            Value::Array(items) => {
                // The last item on the stack is searched first.
                for (index, item) in items.iter().enumerate().rev() {
                    let planned = planned.and_then(|it| it.get(index));
                    rest.push((item, planned, places.below(at, Step::Item(index))));
                }
            }
            Value::Object(_) if is_reference(value) && planned == Some(value) => {}
            Value::Object(members) => {
                // Members are sorted, so that the order in which somebody wrote them decides
                // nothing.
                let members: BTreeMap<_, _> = members.iter().collect();
                for (name, member) in members.into_iter().rev() {
                    let at = places.below(at, Step::Member(name));
                    // The rows of a table repeat the same few names.
                    if !harmless.contains(name) {
                        if in_text(name).is_empty() {
                            harmless.insert(name);
                        } else {
                            look(name, &places, at);
                        }
                    }
                    rest.push((member, planned.and_then(|it| it.get(name)), at));
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
    found.into_values().flatten().collect()
}

/// Returns the beginning and the end of a long string in base64, which may be a `data:` URL.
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

pub fn of(sightings: &[Sighting]) -> BTreeSet<TextSignal> {
    sightings.iter().map(|sighting| sighting.signal).collect()
}

/// An example text for each phrase, with the signal of the phrase. A test uses them to show that no
/// line of the data file is dead.
pub fn examples() -> Vec<(TextSignal, String)> {
    PHRASES.examples()
}

pub(crate) fn is_reference(value: &Value) -> bool {
    value.as_object().is_some_and(|members| {
        members.len() == 1
            && members
                .iter()
                .all(|(name, to)| matches!(name.as_str(), "$from" | "$secret") && to.is_string())
    })
}

/// The path to each value, kept as a step from the value around it.
#[derive(Default)]
struct Places<'a>(Vec<(usize, Step<'a>)>);

enum Step<'a> {
    Root,
    Member(&'a str),
    Item(usize),
}

impl<'a> Places<'a> {
    fn root(&mut self) -> usize {
        self.below(0, Step::Root)
    }

    fn below(&mut self, around: usize, step: Step<'a>) -> usize {
        self.0.push((around, step));
        self.0.len() - 1
    }

    fn pointer(&self, mut at: usize) -> String {
        let mut steps = Vec::new();
        while let Some((around, step)) = self.0.get(at) {
            match step {
                Step::Root => break,
                Step::Member(name) => steps.push(name.replace('~', "~0").replace('/', "~1")),
                Step::Item(index) => steps.push(index.to_string()),
            }
            at = *around;
        }
        let mut pointer = String::new();
        for step in steps.iter().rev() {
            pointer.extend(["/", step]);
            if pointer.chars().count() > POINTER_CHARS_MAX {
                return pointer
                    .chars()
                    .take(POINTER_CHARS_MAX)
                    .chain(['…'])
                    .collect();
            }
        }
        pointer
    }
}
