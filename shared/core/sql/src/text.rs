//! Databases disagree about where strings and comments end. What is a string to the parser could then be a second
//! statement to the database, so only the syntax that all of them share is accepted.

const BYTES_MAX: usize = 16 * 1024;

/// It bounds the depth of the syntax tree.
const TOKENS_MAX: usize = 2_000;

/// Words with an effect that a parser can take for a name. SQL Server needs no `;` before the next statement.
const EFFECTS: &str = "into insert update delete merge drop alter create truncate grant revoke deny exec execute \
                       shutdown kill checkpoint reconfigure dbcc commit rollback revert setuser use waitfor nextval";

const AMBIGUOUS: [&str; 8] = ["u&\"", "\\'", "\\\"", "\\`", "\"\"\"", "/*!", "/*m!", "/*+"];

pub(crate) fn is_plain(sql: &str) -> bool {
    if sql.len() > BYTES_MAX {
        return false;
    }
    let sql = sql.to_ascii_lowercase().replace("\r\n", "\n");
    let is_unusual = |it: char| {
        (it.is_control() && !matches!(it, '\n' | '\t')) || matches!(it, '\u{2028}' | '\u{2029}')
    };
    if sql.contains(is_unusual) || AMBIGUOUS.iter().any(|it| sql.contains(it)) {
        return false;
    }
    let mut rest = sql.trim_start();
    for _ in 0..TOKENS_MAX {
        match after_token(rest).map(str::trim_start) {
            None => return false,
            Some("") => return true,
            Some(after) => rest = after,
        }
    }
    false
}

/// Returns `None` unless the text starts with an accepted token.
fn after_token(text: &str) -> Option<&str> {
    if let Some(comment) = text.strip_prefix("--") {
        // Without the space, MySQL reads two minus signs.
        return comment
            .starts_with([' ', '\t', '\n'])
            .then(|| comment.split_once('\n').map_or("", |it| it.1));
    }
    if let Some(comment) = text.strip_prefix("/*") {
        let (inside, after) = comment.split_once("*/")?;
        return (!inside.contains("/*") && !inside.ends_with('/')).then_some(after);
    }
    if ["//", ":=", "'''"].iter().any(|it| text.starts_with(it)) {
        return None;
    }
    let mut characters = text.chars();
    let first = characters.next()?;
    let rest = characters.as_str();
    match first {
        '\'' | '"' => Some(rest.split_once(first)?.1),
        '`' | '[' => after_quoted_name(rest, if first == '[' { ']' } else { first }),
        '$' => rest
            .starts_with(|it: char| it.is_ascii_digit())
            .then_some(rest),
        '#' | '\\' | '{' | ']' => None,
        // Some databases read `1e1into` as a number and a word.
        '0'..='9' => {
            let after = rest.trim_start_matches(|it: char| it.is_ascii_digit() || it == '.');
            (!after.starts_with(char::is_alphabetic)).then_some(after)
        }
        _ if first.is_alphabetic() || first == '_' => after_word(text),
        _ => first.is_ascii().then_some(rest),
    }
}

/// Only some databases have these quotes, so their content must be harmless as code too.
fn after_quoted_name(text: &str, closing: char) -> Option<&str> {
    let (inside, after) = text.split_once(closing)?;
    let is_name = inside
        .chars()
        .all(|it| it.is_alphanumeric() || " _.,:-'".contains(it));
    (is_name && !inside.contains("--") && inside.matches('\'').count() % 2 == 0).then_some(after)
}

fn after_word(text: &str) -> Option<&str> {
    let end = text.find(|it: char| !it.is_alphanumeric() && it != '_');
    let (word, after) = text.split_at(end.unwrap_or(text.len()));
    // In Oracle, such a string chooses its own delimiter.
    let is_special_string = matches!(word, "q" | "nq") && after.starts_with('\'');
    (!is_special_string && EFFECTS.split(' ').all(|it| it != word)).then_some(after)
}
