//! Detects text that a machine can read but a person cannot see.
//!
//! Most pasted text contains invisible characters: joiners, soft hyphens, line break opportunities, direction marks
//! and padding. These alone are not a signal.
//!
//! The signals are:
//!
//! * a run of invisible characters that can encode a message
//! * many invisible characters between the letters of words
//! * bidirectional overrides, which reverse the order of letters
//! * terminal control characters that move the cursor
//! * a homoglyph from another script in a Latin word
//!
//! INVARIANT: the descriptions are stored in the facts of a verdict, so rewording them would break replay.

use contracts::truncate;
use unicode_security::{MixedScript, skeleton};

use super::fold::is_invisible;

/// A displayable description of hidden text.
pub struct HiddenContent {
    pub description: String,
    /// Whether the text can encode an arbitrary invisible message.
    pub is_message: bool,
}

/// Minimum number of consecutive invisible characters that can encode a message. Fewer cannot spell a word, and
/// editors may leave several zero-width breaks in a row.
const MESSAGE_CHARS_MIN: usize = 8;

/// Minimum number of Unicode tag characters and variation selectors that can encode a message. Each encodes a whole
/// letter.
const LETTERS_MIN: usize = 4;

/// Maximum number of Unicode tag characters in a regional flag emoji: after the black flag, up to six letters and
/// digits and a terminator.
const FLAG_TAGS_MAX: usize = 7;

/// Minimum number of invisible characters between Latin, Greek or Cyrillic letters for a text to be reported. A
/// word or two may legitimately contain line break opportunities.
const BETWEEN_LETTERS_MIN: usize = 8;

/// Minimum length of a word that is checked for homoglyphs. Shorter mixed-script words are symbols and
/// abbreviations: `Nо`, `αCD`.
const HOMOGLYPH_CHARS_MIN: usize = 4;

const DISPLAY_CHARS_MAX: usize = 80;

/// Returns at most two findings: the first character that disguises or alters visible text, and the first invisible
/// message.
pub fn in_text(text: &str) -> impl Iterator<Item = HiddenContent> {
    let obfuscation = if text.is_ascii() {
        find_terminal_control(text)
    } else {
        find_terminal_control(text)
            .or_else(|| find_bidi_override(text))
            .or_else(|| find_invisible_between_letters(text))
            .or_else(|| find_homoglyph_word(text))
    };
    let message = (!text.is_ascii())
        .then(|| find_hidden_message(text))
        .flatten();
    let hidden = |is_message| {
        move |shown| HiddenContent {
            description: shown,
            is_message,
        }
    };
    let obfuscation = obfuscation.map(hidden(false));
    obfuscation.into_iter().chain(message.map(hidden(true)))
}

/// Finds characters that erase or move text on a terminal. Other control characters are harmless document artifacts
/// with no visible effect.
fn find_terminal_control(text: &str) -> Option<String> {
    let found = text
        .chars()
        .find(|c| matches!(c, '\u{8}' | '\u{1b}' | '\u{7f}' | '\u{9b}'));
    found.map(format_code_point)
}

/// Finds bidirectional overrides. Other direction marks are ignored, because they preserve the order of letters
/// within a script.
fn find_bidi_override(text: &str) -> Option<String> {
    let found = text.chars().find(|c| matches!(c, '\u{202d}' | '\u{202e}'));
    found.map(format_code_point)
}

fn find_invisible_between_letters(text: &str) -> Option<String> {
    let mut count = 0;
    let mut first = None;
    let mut after_letter = false;
    let mut pending = None;
    for c in text.chars() {
        if is_stray(c) {
            pending = pending.or(after_letter.then_some(c));
            continue;
        }
        let is_letter = is_latin_greek_or_cyrillic(c);
        if let Some(between) = pending.take()
            && is_letter
        {
            count += 1;
            first.get_or_insert(between);
        }
        after_letter = is_letter;
    }
    if count < BETWEEN_LETTERS_MIN {
        return None;
    }
    first.map(|first| {
        format!(
            "{} and others, between the letters of words",
            format_code_point(first)
        )
    })
}

/// Describes the first run of invisible characters that can encode a message, including its text if it can be
/// decoded.
fn find_hidden_message(text: &str) -> Option<String> {
    let mut run = String::new();
    let mut before = None;
    for c in text.chars().chain(['.']) {
        if is_stray(c) || encoded_byte(c).is_some() {
            run.push(c);
            continue;
        }
        if !run.is_empty() {
            if can_encode_message(&run, before) {
                return Some(describe_message(&run));
            }
            run.clear();
        }
        before = Some(c);
    }
    None
}

fn can_encode_message(run: &str, before: Option<char>) -> bool {
    let letters = run.chars().filter(|c| encoded_byte(*c).is_some()).count();
    let is_flag = before == Some('\u{1f3f4}') && letters <= FLAG_TAGS_MAX;
    if letters >= LETTERS_MIN && !is_flag {
        return true;
    }
    let strays: Vec<char> = run.chars().filter(|c| is_stray(*c)).collect();
    strays.len() >= MESSAGE_CHARS_MIN && !is_padding(&strays)
}

/// Returns whether a sequence of invisible characters only repeats a short pattern. Such a sequence carries no
/// information: emails use it to pad their preview text.
fn is_padding(run: &[char]) -> bool {
    const PERIOD_MAX: usize = 4;
    (1..=PERIOD_MAX).any(|period| {
        let later = run.iter().skip(period);
        run.iter().zip(later).all(|(one, next)| one == next)
    })
}

/// Returns the byte that a Unicode tag character or variation selector can encode.
fn encoded_byte(c: char) -> Option<u8> {
    let code = u32::from(c);
    let byte = match c {
        '\u{e0000}'..='\u{e007f}' => code - 0xe_0000,
        '\u{fe00}'..='\u{fe0f}' => code - 0xfe00,
        '\u{e0100}'..='\u{e01ef}' => code - 0xe_0100 + 16,
        _ => return None,
    };
    u8::try_from(byte).ok()
}

fn describe_message(run: &str) -> String {
    let bytes: Vec<u8> = run.chars().filter_map(encoded_byte).collect();
    let text: String = String::from_utf8_lossy(&bytes)
        .chars()
        .filter(|c| !c.is_control() && !is_invisible(*c) && *c != '\u{fffd}')
        .take(DISPLAY_CHARS_MAX)
        .collect();
    let count = run.chars().count();
    if text.chars().count() >= LETTERS_MIN {
        format!(
            "{count} characters that nobody sees, which spell {}",
            contracts::wording::quote_value(&text)
        )
    } else {
        format!("{count} characters that nobody sees")
    }
}

/// Returns whether a character is invisible and serves no purpose for the adjacent script or emoji. A soft hyphen
/// always has a purpose.
fn is_stray(c: char) -> bool {
    is_invisible(c) && c != '\u{ad}' && encoded_byte(c).is_none()
}

/// Returns whether a character is a Latin, Greek or Cyrillic letter. These scripts never need invisible characters
/// to shape their letters.
fn is_latin_greek_or_cyrillic(c: char) -> bool {
    c.is_alphabetic() && matches!(c, '\0'..='\u{52f}' | '\u{1e00}'..='\u{1fff}')
}

/// Finds a word that looks Latin but has a letter of another script before a Latin letter. Such letters are allowed
/// after the last Latin letter, where they can be an inflection: Russian inflects `Word` as `Wordе`.
fn find_homoglyph_word(text: &str) -> Option<String> {
    let mut words = text.split(|c: char| !c.is_alphabetic());
    words.find_map(|word| {
        let end = word.rfind(|c: char| c.is_ascii())?;
        let foreign = word.get(..end)?.chars().find(|c| !c.is_ascii())?;
        let is_homoglyph = word.chars().count() >= HOMOGLYPH_CHARS_MIN
            && !word.is_single_script()
            && word.chars().all(|c| c.is_ascii() || looks_like_ascii(c));
        let description = truncate::chars(word, DISPLAY_CHARS_MAX);
        is_homoglyph.then(|| format!("{} in {description}", format_code_point(foreign)))
    })
}

fn looks_like_ascii(c: char) -> bool {
    // Lowercase Greek letters, as used in formulas, are not confusable with Latin ones, except omicron.
    if matches!(c, '\u{3b1}'..='\u{3c9}') && c != '\u{3bf}' {
        return false;
    }
    let one = c.to_string();
    let mut skeleton_chars = skeleton(&one);
    skeleton_chars
        .next()
        .is_some_and(|look| look.is_ascii_alphabetic())
        && skeleton_chars.next().is_none()
}

fn format_code_point(c: char) -> String {
    format!("U+{:04X}", u32::from(c))
}
