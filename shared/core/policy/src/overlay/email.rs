//! Normalizes lists of email addresses.
//!
//! RFC 5322 allows comments, groups, routes and quoted local parts, on which mail libraries disagree. Only
//! `ann@example.com` and `Ann <ann@example.com>` are accepted.

use super::url::{is_ip_address, normalize_host};

const INVALID: &str = "it is not a list of plain email addresses, such as `Ann <ann@example.com>`";

/// Returns the addresses of a list that is separated by commas or semicolons, in lowercase.
pub(super) fn addresses(text: &str) -> impl Iterator<Item = Result<String, &'static str>> {
    let mut is_quoted = false;
    let entries = text.split(move |c| {
        is_quoted ^= c == '"';
        !is_quoted && matches!(c, ',' | ';')
    });
    entries
        .map(|it| it.trim_matches(' '))
        .filter(|it| !it.is_empty())
        .map(normalize)
}

fn normalize(entry: &str) -> Result<String, &'static str> {
    let (name, address) = match entry.strip_suffix('>') {
        Some(rest) => rest.split_once('<').ok_or(INVALID)?,
        None => ("", entry),
    };
    // A display name must not hide another address, whether plain or as an RFC 2047 encoded word.
    let is_special = |c: char| c.is_control() || "@<>()[]:\\=".contains(c);
    if name.contains(is_special) || name.matches('"').count() % 2 == 1 {
        return Err(INVALID);
    }
    let (local, domain) = address.split_once('@').ok_or(INVALID)?;
    // `%` and `!` are excluded, because some servers route mail by them.
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._+-'=#&".contains(c);
    let domain = normalize_host(domain).map_err(|_| INVALID)?;
    if local.is_empty() || !local.chars().all(is_plain) || is_ip_address(&domain) {
        return Err(INVALID);
    }
    Ok(format!("{}@{domain}", local.to_ascii_lowercase()))
}
