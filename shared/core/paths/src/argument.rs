//! Reads the POSIX path in an argument. A path that tools interpret in different ways is rejected.

use unicode_normalization::UnicodeNormalization as _;

/// The maximum number of names in a path. Policies see every parent directory, which takes quadratic space.
const DEPTH_MAX: usize = 64;

const SEPARATORS: [char; 2] = ['/', '\\'];

/// Returns the normalized path, in Unicode NFC. A relative path starts at `base`.
pub fn normalize(text: &str, base: Option<&str>) -> Result<String, &'static str> {
    let is_trimmed = |c: char| c.is_whitespace() || matches!(c, '"' | '\'' | '\u{feff}');
    let lowercase = text.to_ascii_lowercase();
    if text.contains(|c: char| c.is_control() || c == '\\') {
        return Err("the path contains a backslash or a control character");
    }
    if text.starts_with(is_trimmed) || text.ends_with(is_trimmed) {
        return Err("the path starts or ends with a space or a quote");
    }
    if ["%2e", "%2f", "%5c", "%25"]
        .iter()
        .any(|it| lowercase.contains(it))
    {
        return Err("the path is percent-encoded");
    }
    let starts_variable = |c: char| c.is_alphanumeric() || matches!(c, '_' | '{' | '(');
    if text
        .split('$')
        .skip(1)
        .any(|it| it.starts_with(starts_variable))
    {
        return Err("the path contains a variable");
    }
    let base = match base {
        _ if text.starts_with('/') => "",
        Some(base) if is_plain_relative(text) => base,
        Some(_) => {
            return Err("the start of the relative path is ambiguous; start it with `./` or `/`");
        }
        None => return Err("the path is not absolute; start it with `/`"),
    };
    let path = crate::normalize(&format!("{base}/{text}"));
    if path.matches('/').count() > DEPTH_MAX {
        return Err("the path is more than 64 directories deep");
    }
    Ok(path.nfc().collect())
}

/// Returns whether the values that were inserted into a path or a URL lead out of its directory.
pub fn leaves_template(filled: &str, template: &str) -> bool {
    template.contains(SEPARATORS) && count_parents(filled) > count_parents(template)
}

/// Counts the parts of a path or a URL that select the parent directory.
fn count_parents(path: &str) -> usize {
    let decoded = path
        .to_ascii_lowercase()
        .replace("%2e", ".")
        .replace("%2f", "/")
        .replace("%5c", "/");
    // URL parsers ignore these characters.
    let decoded = decoded.replace(['\t', '\r', '\n'], "");
    let parts = decoded
        .split(SEPARATORS)
        .flat_map(|it| it.split(['?', '#']));
    parts.filter(|it| *it == "..").count()
}

/// Returns false for what a tool may treat as a home directory, variable, option, drive, URL or JSON document.
fn is_plain_relative(text: &str) -> bool {
    let first = text.split('/').next().unwrap_or_default();
    let is_plain = |c: char| c.is_alphanumeric() || matches!(c, '.' | '_');
    text.is_empty() || (first.starts_with(is_plain) && !first.contains(':'))
}
