//! The encodings in which tools commonly carry text.

use base64::{
    Engine as _,
    alphabet::STANDARD,
    engine::{GeneralPurpose, general_purpose::NO_PAD},
};
use contracts::ids::PrincipalId;
use percent_encoding::percent_decode_str;

/// Shorter sequences of base64 characters are usually words.
const BASE64_CHARS_MIN: usize = 12;

/// In binary data, short values would match by chance. Only text of this length is searched.
const EMBEDDED_TEXT_BYTES_MIN: usize = 16;

const BASE64: GeneralPurpose =
    GeneralPurpose::new(&STANDARD, NO_PAD.with_decode_allow_trailing_bits(true));

/// Decodes the text as embedded JSON, as a URL, as form data, as a principal's ID and as base64.
pub(super) fn forms(text: &str) -> Vec<String> {
    let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let unescaped = text.contains('\\').then(|| unescape(text));
    let mut forms = base64_texts(unescaped.as_deref().unwrap_or(text));
    forms.extend(without_controls(unescaped.as_deref().unwrap_or(text)));
    forms.extend(unescaped);
    forms.extend(text.contains('%').then(|| decode(text)));
    forms.extend(text.contains('+').then(|| decode(&text.replace('+', " "))));
    // The ID of a person from an identity provider escapes a byte as `+` and two hexadecimal digits.
    if text.contains('+') && text.parse::<PrincipalId>().is_ok() {
        forms.push(decode(&text.replace('+', "%")));
    }
    forms
}

/// Removes terminal color codes, and the NUL characters that remain when a tool reads UTF-16 as UTF-8.
fn without_controls(text: &str) -> Option<String> {
    text.contains(['\0', '\x1b']).then(|| {
        let mut parts = text.split("\x1b[");
        let first = parts.next();
        let rest = parts.map(|it| {
            it.split_once(|it: char| it.is_ascii_alphabetic())
                .map_or(it, |it| it.1)
        });
        first
            .into_iter()
            .chain(rest)
            .flat_map(str::chars)
            .filter(|it| *it != '\0')
            .collect()
    })
}

/// Accepts both alphabets and wrapped lines. Every alignment is tried, because a word or a path may precede the data.
fn base64_texts(text: &str) -> Vec<String> {
    let runs = text.split(|it: char| !it.is_ascii_alphanumeric() && !"+/-_\r\n".contains(it));
    let mut texts = Vec::new();
    for run in runs.filter(|it| it.len() >= BASE64_CHARS_MIN) {
        let run = run
            .replace(['\r', '\n'], "")
            .replace('-', "+")
            .replace('_', "/");
        for aligned in (0..4).filter_map(|it| run.get(it..)) {
            let whole = aligned
                .split_at(aligned.len() - usize::from(aligned.len() % 4 == 1))
                .0;
            let bytes = BASE64.decode(whole).unwrap_or_default();
            texts.extend(utf16(&bytes));
            let parts = bytes.utf8_chunks().map(|it| it.valid());
            texts.extend(
                parts
                    .filter(|it| it.len() >= EMBEDDED_TEXT_BYTES_MIN.min(bytes.len()))
                    .map(str::to_owned),
            );
        }
    }
    texts
}

/// Decodes bytes that start with a UTF-16 byte-order mark, or with ASCII in UTF-16. They may be truncated.
pub(super) fn utf16(bytes: &[u8]) -> Option<String> {
    let unit = match bytes {
        [0xff, 0xfe, ..] | [_, 0, _, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, _, 0, _, ..] => u16::from_be_bytes,
        _ => return None,
    };
    Some(String::from_utf16_lossy(
        &bytes
            .as_chunks()
            .0
            .iter()
            .copied()
            .map(unit)
            .collect::<Vec<_>>(),
    ))
}

/// Resolves JSON escapes, however often the text was quoted.
fn unescape(text: &str) -> String {
    let mut parts = text.split('\\');
    let mut units: Vec<u16> = parts.next().unwrap_or_default().encode_utf16().collect();
    for part in parts {
        let unit = || {
            let (digits, rest) = part.strip_prefix('u')?.split_at_checked(4)?;
            Some((u16::from_str_radix(digits, 16).ok()?, rest))
        };
        let escape = part
            .strip_prefix(['n', 'r', 't'])
            .map(|rest| (u16::from(b'\n'), rest))
            .or_else(unit);
        units.extend(escape.map(|it| it.0));
        units.extend(escape.map_or(part, |it| it.1).encode_utf16());
    }
    String::from_utf16_lossy(&units)
}
