//! Single-pass phrase matching. A phrase is a sequence of `Part`s, each of which matches one word from a list of
//! alternatives. `..` in the data file allows other words between two parts.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use contracts::facts::TextSignal;

use super::{fold, vocabulary::Vocabulary};

pub static PHRASES: LazyLock<Phrases> =
    LazyLock::new(|| Phrases::parse(include_str!("../../data/phrases.txt")));

pub static DESCRIPTION_PHRASES: LazyLock<Phrases> =
    LazyLock::new(|| Phrases::parse(include_str!("../../data/descriptions.txt")));

/// Maximum number of arbitrary words that a plain `..` in a phrase matches.
const GAP_WORDS: usize = 3;

pub struct Phrases {
    all: Vec<Phrase>,
    vocabulary: Vocabulary,
    /// The occurrences of each word of the vocabulary, by its number.
    occurrences: Vec<Occurrences>,
}

/// Where the phrases match a word. The parts of a phrase are in reverse order, so that one word cannot match two of them.
struct Occurrences {
    whole: Vec<WordPosition>,
    /// The prefix patterns (`word*`) that match a longer word that starts with it.
    extended: Vec<WordPosition>,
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
        let words: BTreeSet<_> = exact.keys().chain(beginnings.keys()).collect();
        let occurrences = words.iter().map(|word| {
            let prefixes = (1..=word.len()).filter_map(|end| beginnings.get(word.get(..end)?));
            let mut extended: Vec<_> = prefixes.flatten().copied().collect();
            let mut whole = exact.get(*word).cloned().unwrap_or_default();
            whole.extend(&extended);
            for positions in [&mut whole, &mut extended] {
                positions.sort_by_key(|it| (it.phrase, std::cmp::Reverse(it.part)));
            }
            Occurrences { whole, extended }
        });
        Self {
            all: phrases,
            occurrences: occurrences.collect(),
            vocabulary: Vocabulary::new(words.into_iter()),
        }
    }

    pub fn vocabulary(&self) -> &Vocabulary {
        &self.vocabulary
    }

    /// Finds the first matching phrase for each signal and returns the matched words. The search is linear in the
    /// number of words, because only the latest match of each `Part` is kept: any word close enough to an earlier
    /// match is also close enough to the latest.
    pub fn search(&self, words: &[Cow<'_, str>]) -> BTreeMap<TextSignal, String> {
        let mut found = BTreeMap::new();
        // The latest partial matches, keyed by phrase index and part index. Empty for almost all text.
        let mut latest: BTreeMap<(usize, usize), PartialMatch> = BTreeMap::new();
        for (at, word) in words.iter().enumerate() {
            for position in self.positions(word).unwrap_or_default() {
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

    fn positions(&self, word: &str) -> Option<&[WordPosition]> {
        let prefix = self.vocabulary.longest_prefix(word)?;
        let found = self.occurrences.get(prefix.word)?;
        Some(if prefix.bytes == word.len() {
            &found.whole
        } else {
            &found.extended
        })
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
    /// Parses a word of the data file.
    fn parse(text: &str) -> Self {
        match text.strip_suffix('*') {
            Some(prefix) => Self {
                display: format!("{prefix}…"),
                folded: WordPattern::Prefix(fold::word(prefix)),
            },
            None => Self {
                display: text.to_owned(),
                folded: WordPattern::Exact(fold::word(text)),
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
