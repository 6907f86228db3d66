//! Normalizes ("folds") text into plain words.

use std::{borrow::Cow, sync::LazyLock};

use unicode_normalization::{UnicodeNormalization, char::is_combining_mark};
use unicode_security::skeleton;

use super::vocabulary::Vocabulary;

/// Minimum length, in characters, at which an unknown word is treated as several words run together.
const RUN_CHARS_MIN: usize = 12;

/// Minimum number of consecutive single letters that are treated as a spaced-out word.
const SPACED_LETTERS_MIN: usize = 5;

/// Minimum size of a word that is found inside another one. Shorter words, such as `is`, occur inside too many.
const SEGMENT_BYTES_MIN: usize = 3;

/// Splits folded text into words. Words that are run together or spaced out are segmented using `vocabulary`.
pub fn words<'a>(folded: &'a str, vocabulary: &Vocabulary) -> Vec<Cow<'a, str>> {
    let mut words = Vec::new();
    let mut letters = Vec::new();
    for word in unsegmented_words(folded) {
        if word.chars().nth(1).is_none() {
            letters.push(word);
            continue;
        }
        if !letters.is_empty() {
            flush_letters(&mut letters, vocabulary, &mut words);
        }
        if may_be_concatenated(word, vocabulary) {
            segment(word, vocabulary, |it| words.push(it.into()));
        } else {
            words.push(word.into());
        }
    }
    flush_letters(&mut letters, vocabulary, &mut words);
    words
}

/// Folds a word of a phrase. If folding splits it, as it can for other scripts, the parts are joined again.
pub fn word(original: &str) -> String {
    unsegmented_words(&text(original)).collect()
}

fn unsegmented_words(folded: &str) -> impl Iterator<Item = &str> {
    folded
        .split(|c: char| !c.is_alphanumeric())
        .filter(|word| !word.is_empty())
}

/// Folds a text. Normalization never reaches across a space, so only the parts with other characters than ASCII need it.
pub fn text(original: &str) -> String {
    let mut folded = String::with_capacity(original.len());
    let table = &*ASCII;
    let mut append = |part: &str| {
        if !part.is_ascii() {
            return folded.push_str(&fold_text(part));
        }
        for form in part.bytes().filter_map(|it| table.get(usize::from(it))) {
            match form.as_bytes() {
                [byte] => folded.push(char::from(*byte)),
                _ => folded.push_str(form),
            }
        }
    };
    if original.is_ascii() {
        append(original);
    } else {
        original.split_inclusive(' ').for_each(append);
    }
    folded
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

fn may_be_concatenated(word: &str, vocabulary: &Vocabulary) -> bool {
    (word.len() >= RUN_CHARS_MIN || !word.is_ascii()) && !vocabulary.contains(word)
}

fn flush_letters<'a>(
    letters: &mut Vec<&'a str>,
    vocabulary: &Vocabulary,
    words: &mut Vec<Cow<'a, str>>,
) {
    if letters.len() >= SPACED_LETTERS_MIN {
        segment(&letters.concat(), vocabulary, |it| {
            words.push(it.to_owned().into());
        });
    } else {
        words.extend(letters.iter().copied().map(Cow::from));
    }
    letters.clear();
}

/// Splits concatenated words at each vocabulary word, preferring the longest match. The text between two matches
/// becomes one word.
fn segment<'a>(mut run: &'a str, vocabulary: &Vocabulary, mut emit: impl FnMut(&'a str)) {
    while !run.is_empty() {
        let found = run.char_indices().find_map(|(at, _)| {
            let (before, rest) = run.split_at_checked(at)?;
            let word = vocabulary
                .longest_prefix(rest)
                .filter(|it| it.bytes >= SEGMENT_BYTES_MIN)?;
            Some((before, rest.split_at_checked(word.bytes)?))
        });
        let (before, (word, rest)) = found.unwrap_or((run, ("", "")));
        [before, word]
            .into_iter()
            .filter(|it| !it.is_empty())
            .for_each(&mut emit);
        run = rest;
    }
}
