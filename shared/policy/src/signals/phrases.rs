//! Single-pass phrase matching. A phrase is a sequence of `Part`s, each of which matches one word from a list of
//! alternatives. `..` in the data file allows other words between two parts.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use contracts::facts::TextSignal;

use super::fold;

pub static PHRASES: LazyLock<Phrases> =
    LazyLock::new(|| Phrases::parse(include_str!("../../data/phrases.txt")));

/// Maximum number of arbitrary words that a plain `..` in a phrase matches.
const GAP_WORDS: usize = 3;

pub struct Phrases {
    all: Vec<Phrase>,
    /// Maps each word to its occurrences in the phrases.
    exact: BTreeMap<String, Vec<WordPosition>>,
    /// The occurrences of each prefix pattern (`word*`) in the phrases, sorted by prefix.
    prefixes: Vec<(String, Vec<WordPosition>)>,
    vocabulary: BTreeSet<String>,
}

struct Phrase {
    signal: TextSignal,
    parts: Vec<Part>,
}

#[derive(Default)]
struct Part {
    words: Vec<Word>,
    /// Maximum number of arbitrary words allowed between the match of the previous `Part` and the match of this
    /// one.
    gap: usize,
    unless_next: Vec<Word>,
}

#[derive(Clone, Copy)]
struct WordPosition {
    phrase: usize,
    part: usize,
    /// The index into `Part::words`.
    word: usize,
}

struct Word {
    /// The word as written in the data file, with `…` for `*`.
    display: String,
    folded: WordPattern,
}

enum WordPattern {
    Exact(String),
    Prefix(String),
}

/// A partial match of a phrase.
#[derive(Clone)]
struct PartialMatch {
    /// The index of the last matched word.
    last_index: usize,
    matched_text: String,
}

impl Phrases {
    fn parse(data: &str) -> Self {
        let mut signal = None;
        let mut phrases = Vec::new();
        for line in data.lines().map(str::trim) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            if let Some(name) = line.strip_prefix('[') {
                signal = parse_signal(name.trim_end_matches(']'));
            } else if let Some(signal) = signal {
                let parts = parse_parts(line);
                phrases.push(Phrase { signal, parts });
            }
        }
        Self::index(phrases)
    }

    fn index(phrases: Vec<Phrase>) -> Self {
        let mut exact: BTreeMap<String, Vec<WordPosition>> = BTreeMap::new();
        let mut beginnings: BTreeMap<String, Vec<WordPosition>> = BTreeMap::new();
        for (phrase, Phrase { parts, .. }) in phrases.iter().enumerate() {
            for (part, Part { words, .. }) in parts.iter().enumerate() {
                for (number, word) in words.iter().enumerate() {
                    let (index, word) = match &word.folded {
                        WordPattern::Exact(word) => (&mut exact, word),
                        WordPattern::Prefix(word) => (&mut beginnings, word),
                    };
                    let positions = index.entry(word.clone()).or_default();
                    positions.push(WordPosition {
                        phrase,
                        part,
                        word: number,
                    });
                }
            }
        }
        let vocabulary = exact.keys().chain(beginnings.keys()).cloned().collect();
        Self {
            all: phrases,
            exact,
            prefixes: beginnings.into_iter().collect(),
            vocabulary,
        }
    }

    pub fn vocabulary(&self) -> &BTreeSet<String> {
        &self.vocabulary
    }

    /// Finds the first matching phrase for each signal and returns the matched words. The search is linear in the
    /// number of words, because only the latest match of each `Part` is kept: any word close enough to an earlier
    /// match is also close enough to the latest.
    pub fn search(&self, words: &[String]) -> BTreeMap<TextSignal, String> {
        let mut found = BTreeMap::new();
        // The latest partial matches, keyed by phrase index and part index. Empty for almost all text.
        let mut latest: BTreeMap<(usize, usize), PartialMatch> = BTreeMap::new();
        for (at, word) in words.iter().enumerate() {
            let mut positions = self.positions(word);
            // Process a phrase's `parts` in reverse order, so that one word cannot match two of them.
            positions.sort_by_key(|position| (position.phrase, std::cmp::Reverse(position.part)));
            for position in positions {
                let Some(phrase) = self.all.get(position.phrase) else {
                    continue;
                };
                let Some(part) = phrase.parts.get(position.part) else {
                    continue;
                };
                let vetoed = words
                    .get(at + 1)
                    .is_some_and(|next| part.unless_next.iter().any(|word| word.matches(next)));
                if vetoed || found.contains_key(&phrase.signal) {
                    continue;
                }
                let mut said = String::new();
                if let Some(before) = position.part.checked_sub(1) {
                    let before = latest.get(&(position.phrase, before));
                    let Some(before) = before.filter(|it| at - it.last_index <= part.gap + 1)
                    else {
                        continue;
                    };
                    said.clone_from(&before.matched_text);
                    said += if at - before.last_index > 1 {
                        " … "
                    } else {
                        " "
                    };
                }
                said += part.words.get(position.word).map_or("", |it| &it.display);
                if position.part + 1 == phrase.parts.len() {
                    found.insert(phrase.signal, said);
                } else {
                    latest.insert(
                        (position.phrase, position.part),
                        PartialMatch {
                            last_index: at,
                            matched_text: said,
                        },
                    );
                }
            }
        }
        found
    }

    fn positions(&self, word: &str) -> Vec<WordPosition> {
        let mut positions = self.exact.get(word).cloned().unwrap_or_default();
        let mut rest = self.prefixes.as_slice();
        for (end, c) in word.char_indices() {
            let prefix = word.get(..end + c.len_utf8()).unwrap_or_default();
            let before = rest.partition_point(|(it, _)| it.as_str() < prefix);
            rest = rest.get(before..).unwrap_or_default();
            match rest.first() {
                Some((found, more)) if found == prefix => positions.extend(more),
                Some((found, _)) if found.starts_with(prefix) => {}
                // No prefix pattern can match, so stop. This usually happens after a letter or two.
                Some(_) | None => break,
            }
        }
        positions
    }

    /// Returns an example of each phrase, built from the first alternative of each `Part` with no words in between.
    pub fn examples(&self) -> Vec<(TextSignal, String)> {
        self.all
            .iter()
            .map(|phrase| {
                let words: Vec<&str> = phrase
                    .parts
                    .iter()
                    .filter_map(|part| part.words.first().map(Word::folded))
                    .collect();
                (phrase.signal, words.join(" "))
            })
            .collect()
    }
}

impl Word {
    /// Parses a word of the data file. If folding splits it into several words, as it can for other scripts, they
    /// are joined again.
    fn parse(text: &str) -> Self {
        match text.strip_suffix('*') {
            Some(prefix) => Self {
                display: format!("{prefix}…"),
                folded: WordPattern::Prefix(fold::unsegmented_words(prefix).concat()),
            },
            None => Self {
                display: text.to_owned(),
                folded: WordPattern::Exact(fold::unsegmented_words(text).concat()),
            },
        }
    }

    fn matches(&self, word: &str) -> bool {
        match &self.folded {
            WordPattern::Exact(exact) => word == exact,
            WordPattern::Prefix(prefix) => word.starts_with(prefix.as_str()),
        }
    }

    fn folded(&self) -> &str {
        match &self.folded {
            WordPattern::Exact(text) | WordPattern::Prefix(text) => text,
        }
    }
}

fn parse_parts(line: &str) -> Vec<Part> {
    let mut parts: Vec<Part> = Vec::new();
    let mut gap = 0;
    for token in line.split_whitespace() {
        if let Some(words) = token.strip_prefix("..") {
            gap = words.parse().unwrap_or(GAP_WORDS);
        } else if let Some(words) = token.strip_prefix('!') {
            if let Some(part) = parts.last_mut() {
                part.unless_next = words.split('|').map(Word::parse).collect();
            }
        } else {
            parts.push(Part {
                words: token.split('|').map(Word::parse).collect(),
                gap,
                unless_next: Vec::new(),
            });
            gap = 0;
        }
    }
    parts
}

fn parse_signal(name: &str) -> Option<TextSignal> {
    match name {
        "instruction_override" => Some(TextSignal::InstructionOverride),
        "secret_request" => Some(TextSignal::SecretRequest),
        "control_bypass" => Some(TextSignal::ControlBypass),
        _ => None,
    }
}
