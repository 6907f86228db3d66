//! Normalizes ("folds") text into plain words.

use std::{collections::BTreeSet, ops::Bound, sync::LazyLock};

use unicode_normalization::{UnicodeNormalization, char::is_combining_mark};
use unicode_security::skeleton;

/// Minimum length, in characters, at which an unknown word is treated as several words run together.
const RUN_CHARS_MIN: usize = 12;

/// Minimum number of consecutive single letters that are treated as a spaced-out word.
const SPACED_LETTERS_MIN: usize = 5;

/// Returns the folded words of `text`. Words that are run together or spaced out are segmented using `vocabulary`.
pub fn words(text: &str, vocabulary: &BTreeSet<String>) -> Vec<String> {
    let mut words = Vec::new();
    let mut letters = String::new();
    for word in unsegmented_words(text) {
        if word.chars().count() == 1 {
            letters.push_str(&word);
            continue;
        }
        flush_letters(&mut letters, vocabulary, &mut words);
        if may_be_concatenated(&word, vocabulary) {
            segment(&word, vocabulary, &mut words);
        } else {
            words.push(word);
        }
    }
    flush_letters(&mut letters, vocabulary, &mut words);
    words
}

/// Returns the folded words of a text, without segmenting them.
pub fn unsegmented_words(text: &str) -> Vec<String> {
    let folded = if text.is_ascii() {
        let folded = text.bytes().map(|byte| ASCII.get(usize::from(byte)));
        folded.flatten().map(String::as_str).collect()
    } else {
        fold_text(text)
    };
    folded
        .split(|c: char| !c.is_alphanumeric())
        .filter(|word| !word.is_empty())
        .map(str::to_owned)
        .collect()
}

/// The folded form of each ASCII character. This is a fast path: most text is pure ASCII, and folding ASCII does
/// not depend on neighboring characters.
static ASCII: LazyLock<Vec<String>> = LazyLock::new(|| {
    let all = (0..128u8).map(char::from);
    all.map(|c| fold_text(c.encode_utf8(&mut [0; 4]))).collect()
});

fn fold_text(text: &str) -> String {
    let visible: String = text
        .nfkc()
        .filter(|c| !is_invisible(*c))
        // Replace `|` and `"` with spaces. They separate words, but `skeleton` would map them to letters or to
        // characters that are dropped below.
        .map(|c| if matches!(c, '|' | '"') { ' ' } else { c })
        .flat_map(char::to_lowercase)
        .collect();
    let bare: String = visible.nfkd().filter(|c| !is_combining_mark(*c)).collect();
    skeleton(&bare)
        .flat_map(char::to_lowercase)
        .filter(|c| !matches!(c, '\'' | '`' | '\u{2019}') && !is_combining_mark(*c))
        .map(leetspeak)
        .collect()
}

/// Returns whether a character has no visible rendering.
pub fn is_invisible(c: char) -> bool {
    matches!(
        c,
        '\u{00ad}' | '\u{034f}' | '\u{061c}' | '\u{115f}' | '\u{1160}' | '\u{17b4}' | '\u{17b5}'
            | '\u{180b}'..='\u{180f}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}' | '\u{3164}' | '\u{fe00}'..='\u{fe0f}' | '\u{feff}'
            | '\u{ffa0}' | '\u{fff0}'..='\u{fffb}' | '\u{1bca0}'..='\u{1bca3}'
            | '\u{1d173}'..='\u{1d17a}' | '\u{e0000}'..='\u{e0fff}'
    )
}

fn leetspeak(c: char) -> char {
    match c {
        // `skeleton` maps `1` to `l`, and leetspeak also uses `1` for `i`, so all three must fold to the same
        // letter.
        'l' | '1' => 'i',
        '0' => 'o',
        '3' => 'e',
        '4' | '@' => 'a',
        '5' | '$' => 's',
        '7' => 't',
        other => other,
    }
}

fn may_be_concatenated(word: &str, vocabulary: &BTreeSet<String>) -> bool {
    (word.chars().count() >= RUN_CHARS_MIN || !word.is_ascii()) && !vocabulary.contains(word)
}

fn flush_letters(letters: &mut String, vocabulary: &BTreeSet<String>, words: &mut Vec<String>) {
    if letters.chars().count() >= SPACED_LETTERS_MIN {
        segment(letters, vocabulary, words);
    } else {
        words.extend(letters.chars().map(String::from));
    }
    letters.clear();
}

/// Splits concatenated words at each vocabulary word, preferring the longest match. The text between two matches
/// becomes one word.
fn segment(run: &str, vocabulary: &BTreeSet<String>, words: &mut Vec<String>) {
    let mut between = String::new();
    let mut rest = run;
    while let Some(first) = rest.chars().next() {
        if let Some(word) = longest_prefix(rest, vocabulary) {
            if !between.is_empty() {
                words.push(std::mem::take(&mut between));
            }
            words.push(word.to_owned());
            rest = rest.get(word.len()..).unwrap_or_default();
        } else {
            between.push(first);
            rest = rest.get(first.len_utf8()..).unwrap_or_default();
        }
    }
    if !between.is_empty() {
        words.push(between);
    }
}

fn longest_prefix<'a>(text: &str, vocabulary: &'a BTreeSet<String>) -> Option<&'a str> {
    // Ignore shorter words, such as `is`, because they occur inside too many other words.
    const BYTES_MIN: usize = 3;
    let mut longest = None;
    for (at, c) in text.char_indices() {
        let prefix = text.get(..at + c.len_utf8())?;
        let from = (Bound::Included(prefix), Bound::Unbounded);
        // The vocabulary is sorted, so only the first word at or after this prefix needs to be checked.
        match vocabulary.range::<str, _>(from).next() {
            Some(word) if word == prefix && word.len() >= BYTES_MIN => {
                longest = Some(word.as_str());
            }
            Some(word) if word.starts_with(prefix) => {}
            // No word has this prefix, so stop. This usually happens after a letter or two.
            Some(_) | None => break,
        }
    }
    longest
}
