//! Finds a sensitive value in a message of the user.

use contracts::{ids::ValueKind, truncate};
use paths::requested;

use super::{
    values::normalize,
    words::{
        QUOTES, grouped_numbers, ibans, is_closing, is_opening, mail_addresses, trim, web_urls,
    },
};

/// A shorter number in a request may be a date or an amount.
const NUMBER_DIGITS_MIN: usize = 6;

/// Returns whether the request contains the value as a whole.
pub fn contains(request: &str, kind: &ValueKind, text: &str) -> bool {
    let value = normalize(kind, text);
    let is_value = |it: &str| normalize(kind, it) == value;
    match kind.base() {
        _ if !value.contains(char::is_alphanumeric) => false,
        "url" | "links" => request
            .split_whitespace()
            .map(trim)
            .chain(web_urls(request))
            .any(is_value),
        "recipient" => {
            contains_whole(&request.to_ascii_lowercase(), &value)
                || mail_addresses(request).any(is_value)
        }
        "path" => contains_path(request, kind, &value),
        "account" => {
            contains_whole(request, &value)
                || grouped_numbers(request).contains(&value)
                || ibans(request).contains(&value)
        }
        _ => contains_whole(request, &value),
    }
}

/// Returns whether the request names a folder: as a path, or as in "the drafts folder".
pub(super) fn contains_folder(request: &str, kind: &ValueKind, folder: &str) -> bool {
    if !request.contains(folder) {
        return false;
    }
    let words: Vec<_> = request.split_whitespace().map(trim).collect();
    let is_described = words.array_windows().any(|&[article, name, noun]| {
        matches!(article, "the" | "my" | "our")
            && name == folder
            && matches!(noun, "folder" | "directory")
    });
    let with_separator = format!("{folder}{}", requested::separator(folder));
    is_described
        || contains_path(request, kind, folder)
        || contains_path(request, kind, &with_separator)
}

/// Returns whether the request names an ID as a part of `owner/name#12`, or after the noun in its input's name, as
/// "issue 12" does for `issue_number`.
pub(super) fn contains_record(request: &str, input: &str, id: &str) -> bool {
    const NOUN_BYTES_MIN: usize = 3;
    if !id.contains(char::is_alphanumeric) || !request.contains(id) {
        return false;
    }
    let input = input.to_ascii_lowercase();
    let words: Vec<_> = request.split_whitespace().map(trim).collect();
    let follows_noun = words.array_windows().any(|&[noun, word]| {
        let noun = noun.to_ascii_lowercase();
        word == id
            && noun.len() >= NOUN_BYTES_MIN
            && input.split('/').any(|it| it.starts_with(&noun))
    });
    let is_part = |word: &&str| {
        let (name, number) = word.split_once('#').unwrap_or((word, ""));
        name.split_once('/').is_some_and(|(owner, rest)| {
            owner.contains(char::is_alphabetic)
                && !rest.contains('/')
                && [name, owner, rest, number].contains(&id)
        })
    };
    follows_noun || words.iter().any(is_part)
}

fn contains_whole(request: &str, value: &str) -> bool {
    let is_boundary = |next: Option<char>| next.is_none_or(char::is_whitespace);
    let is_short_number =
        value.len() < NUMBER_DIGITS_MIN && value.bytes().all(|it| it.is_ascii_digit());
    request.match_indices(value).any(|(at, _)| {
        let (before, rest) = request.split_at(at);
        let after = rest.strip_prefix(value).unwrap_or_default();
        let after = ["'s", "’s"]
            .iter()
            .find_map(|it| after.strip_prefix(it))
            .unwrap_or(after);
        is_boundary(before.trim_end_matches(is_opening).chars().next_back())
            && is_boundary(after.trim_start_matches(is_closing).chars().next())
            && (!is_short_number || introduces_identifier(before))
    })
}

/// A quoted text counts only as a whole. Outside quotes, a path is one word with a letter, and a separator or a period.
fn contains_path(request: &str, kind: &ValueKind, path: &str) -> bool {
    let is_path = |word: &str| {
        word.contains(['/', '\\', '.'])
            && word.contains(char::is_alphabetic)
            && normalize(kind, word) == path
    };
    let is_named = |text: &str| text.split_whitespace().map(trim).any(is_path);
    let mut rest = request;
    while let Some((before, quoted, after)) = split_quoted(rest) {
        if normalize(kind, quoted) == path || is_named(before) {
            return true;
        }
        rest = after;
    }
    is_named(rest)
}

/// Splits a text at its first quotation, which must begin a word and end on the same line.
fn split_quoted(text: &str) -> Option<(&str, &str, &str)> {
    const PAIRS: [(char, char); 5] = [('"', '"'), ('\'', '\''), ('`', '`'), ('“', '”'), ('‘', '’')];
    const PATH_BYTES_MAX: usize = 1024;
    text.char_indices().find_map(|(at, opening)| {
        let (_, closing) = PAIRS.iter().find(|(it, _)| *it == opening)?;
        let (before, rest) = text.split_at(at);
        let rest = rest.strip_prefix(opening)?;
        let previous = before.chars().next_back();
        previous
            .is_none_or(|it| it.is_whitespace() || is_opening(it))
            .then_some(())?;
        let near = truncate::bytes(rest, PATH_BYTES_MAX);
        let (quoted, after) = rest.split_at(near.find([*closing, '\n'])?);
        let after = after.strip_prefix(*closing)?;
        let is_end = after
            .chars()
            .next()
            .is_none_or(|it| it.is_whitespace() || is_closing(it));
        is_end.then_some((before, quoted, after))
    })
}

/// Returns whether a number after this text is an identifier, as in `ID 13`, `#13` and `'13'`.
fn introduces_identifier(before: &str) -> bool {
    let word = trim(before.split_whitespace().next_back().unwrap_or_default());
    before.ends_with(|c| c == '#' || QUOTES.contains(&c))
        || ["id", "number"]
            .iter()
            .any(|it| word.eq_ignore_ascii_case(it))
}
