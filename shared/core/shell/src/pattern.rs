//! Patterns with the wildcards `*` and `?`.

/// Returns whether the text matches one of the alternatives in `a|b*`.
pub(crate) fn matches_any(alternatives: &str, text: &str) -> bool {
    alternatives.split('|').any(|it| matches(it, text))
}

pub(crate) fn matches(pattern: &str, text: &str) -> bool {
    let pattern = pattern.as_bytes();
    let text = text.as_bytes();
    let mut in_pattern = 0;
    let mut in_text = 0;
    // The positions after the last `*`, from which it can take one more byte.
    let mut retry = None;
    while let Some(byte) = text.get(in_text) {
        match pattern.get(in_pattern) {
            Some(b'*') => {
                in_pattern += 1;
                retry = Some((in_pattern, in_text));
            }
            Some(expected) if expected == byte || *expected == b'?' => {
                in_pattern += 1;
                in_text += 1;
            }
            Some(_) | None => {
                let Some((after_star, taken)) = retry else {
                    return false;
                };
                in_pattern = after_star;
                in_text = taken + 1;
                retry = Some((in_pattern, in_text));
            }
        }
    }
    pattern.iter().skip(in_pattern).all(|it| *it == b'*')
}

pub(crate) fn has_wildcard(text: &str) -> bool {
    text.contains(['*', '?'])
}

/// Replaces each bracket expression of a shell pattern, such as `[a-z]`, with `?`.
pub(crate) fn without_brackets(pattern: &str) -> String {
    let mut plain = String::new();
    let mut rest = pattern;
    while let Some((before, inside)) = rest.split_once('[')
        && let Some((_, after)) = inside.split_once(']')
    {
        plain.push_str(before);
        plain.push('?');
        rest = after;
    }
    plain + rest
}
