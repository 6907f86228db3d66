//! Decodes text files: UTF-8 with or without a byte-order mark, or UTF-16 with one, as written by Windows. The
//! encoding is never guessed.

use std::borrow::Cow;

/// U+FEFF in UTF-8.
pub const BOM_UTF8: &[u8] = &[0xEF, 0xBB, 0xBF];

/// U+FEFF in UTF-16, little-endian and big-endian.
const BOM_UTF16_LE: &[u8] = &[0xFF, 0xFE];
const BOM_UTF16_BE: &[u8] = &[0xFE, 0xFF];

/// The reason a file cannot be decoded as text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TextDecodeError {
    #[error("line {line} is not valid UTF-8; save the file as UTF-8")]
    NotUtf8 { line: usize },
    #[error("the file is UTF-16 without a byte-order mark; save it as UTF-8")]
    MissingBom,
    #[error("the file has a UTF-16 byte-order mark but is not valid UTF-16; save it as UTF-8")]
    NotUtf16,
}

/// Returns the text of a file, without its byte-order mark.
pub fn decode_text(bytes: &[u8]) -> Result<Cow<'_, str>, TextDecodeError> {
    if let Some(units) = bytes.strip_prefix(BOM_UTF16_LE) {
        return utf16(units, u16::from_le_bytes).map(Cow::Owned);
    }
    if let Some(units) = bytes.strip_prefix(BOM_UTF16_BE) {
        return utf16(units, u16::from_be_bytes).map(Cow::Owned);
    }
    if is_utf16_without_bom(bytes) {
        return Err(TextDecodeError::MissingBom);
    }
    let bytes = bytes.strip_prefix(BOM_UTF8).unwrap_or(bytes);
    str::from_utf8(bytes).map(Cow::Borrowed).map_err(|error| {
        let before = bytes.get(..error.valid_up_to()).unwrap_or_default();
        TextDecodeError::NotUtf8 {
            line: before.split(|byte| *byte == b'\n').count(),
        }
    })
}

/// Returns whether exactly one of the first two bytes is zero, as in ASCII text encoded as UTF-16.
pub(super) fn is_utf16_without_bom(bytes: &[u8]) -> bool {
    matches!(bytes, [0, low, ..] | [low, 0, ..] if *low != 0)
}

/// Returns whether the bytes start with a UTF-16 byte-order mark.
pub(super) fn has_utf16_bom(bytes: &[u8]) -> bool {
    bytes.starts_with(BOM_UTF16_LE) || bytes.starts_with(BOM_UTF16_BE)
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, TextDecodeError> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let units = pairs.iter().map(|pair| unit(*pair));
    let text: Result<String, _> = char::decode_utf16(units).collect();
    match text {
        // A leading NUL character indicates UTF-32, whose byte-order mark starts with the same two bytes.
        Ok(text) if rest.is_empty() && !text.starts_with('\0') => Ok(text),
        Ok(_) | Err(_) => Err(TextDecodeError::NotUtf16),
    }
}
