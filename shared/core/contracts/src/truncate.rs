//! Limits the length of untrusted text, without splitting a character.

/// Returns at most the first `chars_max` characters.
pub fn chars(text: &str, chars_max: usize) -> String {
    text.chars().take(chars_max).collect()
}

/// Returns at most the first `chars_max` characters, followed by `…` if any were omitted.
pub fn with_ellipsis(text: &str, chars_max: usize) -> String {
    let mut kept = chars(text, chars_max);
    if kept.len() < text.len() {
        kept.push('…');
    }
    kept
}

/// Returns the longest prefix that has at most `bytes_max` bytes.
pub fn bytes(text: &str, bytes_max: usize) -> &str {
    let (kept, _) = text.split_at(text.floor_char_boundary(bytes_max));
    kept
}
