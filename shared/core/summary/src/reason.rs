//! Turns recorded reasons and messages into one deciding sentence and its details.

use contracts::{
    facts::Amount,
    ids::ExecutionId,
    operations::summary::{PartKind, Sentence, SentencePart},
    truncate,
    wording::{format_money, sanitize_text},
};

use crate::{Sources, proposal::capitalize};

const SENTENCE_CHARS_MAX: usize = 300;
const DETAIL_CHARS_MAX: usize = 600;
const DETAILS_MAX: usize = 12;

#[derive(Debug, Default)]
pub struct Reasons {
    pub deciding: Option<Sentence>,
    details: Vec<String>,
}

impl Reasons {
    /// Takes reasons that the control plane recorded, of which the first one decided.
    pub fn recorded<'a>(sources: Sources<'_>, reasons: impl IntoIterator<Item = &'a str>) -> Self {
        let mut reasons = reasons.into_iter().filter(|it| !it.trim().is_empty());
        let mut result = Self::default();
        if let Some(first) = reasons.next() {
            let headline = match before_citation(first) {
                Some(headline) => {
                    result.add_detail(sources, first);
                    headline
                }
                None => first,
            };
            result.deciding = Some(sentence(&sources.masked(headline)));
        }
        for reason in reasons {
            result.add_detail(sources, reason);
        }
        result
    }

    /// Takes our own words, and optionally those of a person or a tool, which follow them.
    pub fn quoting(sources: Sources<'_>, words: &str, quoted: Option<&str>) -> Self {
        let quoted = quoted.map(str::trim).filter(|it| !it.is_empty());
        let mut parts = vec![SentencePart::new(PartKind::Text, words)];
        if let Some(quoted) = quoted {
            let line = sources.masked(quoted);
            let line = line.split_whitespace().collect::<Vec<_>>().join(" ");
            let line = sanitize_text(&truncate::with_ellipsis(&line, SENTENCE_CHARS_MAX));
            let colon = if words.is_empty() { "" } else { ": " };
            parts.push(SentencePart::new(PartKind::Text, colon));
            parts.push(SentencePart::new(PartKind::Value, line));
        }
        Self {
            deciding: Some(Sentence::of(parts)).filter(|it| !it.text.is_empty()),
            details: Vec::new(),
        }
    }

    pub fn add_detail(&mut self, sources: Sources<'_>, text: &str) {
        let text = truncate::with_ellipsis(&sources.masked(text), DETAIL_CHARS_MAX);
        self.push(plain(&text));
    }

    /// Adds reasons that did not decide the outcome.
    pub fn append(&mut self, other: Self) {
        let deciding = other.deciding.map(|it| it.text);
        for text in deciding.into_iter().chain(other.details) {
            self.push(text);
        }
    }

    pub fn into_parts(self) -> (Option<Sentence>, Option<Vec<String>>) {
        (self.deciding, crate::unless_empty(self.details))
    }

    fn push(&mut self, text: String) {
        if self.details.len() < DETAILS_MAX && !self.details.contains(&text) {
            self.details.push(text);
        }
    }
}

/// Returns the clauses before the first one that cites an execution, because a headline needs no ID.
fn before_citation(reason: &str) -> Option<&str> {
    let is_citation = |clause: &str| {
        clause
            .split(' ')
            .any(|it| it.parse::<ExecutionId>().is_ok())
    };
    reason.match_indices(", ").find_map(|(at, comma)| {
        let (before, rest) = reason.split_at(at);
        let clause = rest.strip_prefix(comma)?.split(", ").next()?;
        is_citation(clause).then_some(before)
    })
}

/// Splits reasons that were recorded as one text. A semicolon inside a quoted value separates nothing.
pub fn split(text: &str) -> Vec<&str> {
    let mut reasons = Vec::new();
    let mut start = 0;
    let mut is_quoted = false;
    for (at, character) in text.char_indices() {
        is_quoted = character == '“' || (is_quoted && character != '”');
        if !is_quoted && text.get(at..).is_some_and(|it| it.starts_with("; ")) {
            reasons.extend(text.get(start..at));
            start = at + "; ".len();
        }
    }
    reasons.extend(text.get(start..));
    reasons
}

/// Puts the names in a recorded text in quotation marks instead of backticks, and starts it with a capital.
pub fn plain(text: &str) -> String {
    let text = capitalize(text.trim());
    let pieces = text.split_inclusive('”').map(|piece| {
        let (own, quoted) = piece.split_at(piece.find('“').unwrap_or(piece.len()));
        own.replace('`', "\"") + quoted
    });
    sanitize_text(&pieces.collect::<String>())
}

fn sentence(text: &str) -> Sentence {
    let text = plain(&truncate::with_ellipsis(text, SENTENCE_CHARS_MAX));
    let mut parts = Vec::new();
    for piece in text.trim_end_matches('.').split_inclusive('”') {
        let (own, quoted) = piece.split_at(piece.find('“').unwrap_or(piece.len()));
        add_words_and_money(&mut parts, own);
        parts.push(SentencePart::new(PartKind::Value, quoted));
    }
    Sentence::of(parts)
}

fn add_words_and_money(parts: &mut Vec<SentencePart>, text: &str) {
    let mut words = String::new();
    let mut rest = text;
    while !rest.is_empty() {
        if let Some(money) = leading_money(rest).map(SentencePart::money) {
            rest = rest.get(money.text.len()..).unwrap_or_default();
            parts.push(SentencePart::new(
                PartKind::Text,
                std::mem::take(&mut words),
            ));
            parts.push(money);
        } else {
            let (word, after) = rest.split_at(rest.find(' ').map_or(rest.len(), |it| it + 1));
            words.push_str(word);
            rest = after;
        }
    }
    parts.push(SentencePart::new(PartKind::Text, words));
}

/// Reads an amount that [`format_money`] wrote.
fn leading_money(text: &str) -> Option<Amount> {
    // A number without a currency cannot be told from other numbers.
    let (number, rest) = text.split_once(' ')?;
    let currency = rest.split(|it: char| !it.is_alphanumeric()).next()?;
    let amount = Amount {
        minor: number.replace('.', "").parse().ok()?,
        currency: currency.to_owned(),
    };
    let is_code = currency.len() == 3 && currency.bytes().all(|it| it.is_ascii_uppercase());
    (is_code && text.starts_with(&format_money(&amount))).then_some(amount)
}
