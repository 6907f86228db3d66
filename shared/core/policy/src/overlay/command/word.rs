//! Reads one shell word.

use std::{iter::Peekable, str::Chars};

/// Words that the shell treats as syntax when they start a command.
const KEYWORDS: [&str; 21] = [
    "!", "]]", "case", "do", "done", "elif", "else", "end", "esac", "fi", "for", "foreach",
    "function", "if", "in", "repeat", "select", "then", "until", "while", "}",
];

/// Returns a word without its quotes. Returns `None` if the source is not exactly one word, or if its value depends on
/// an expansion. Wildcards and `~` are kept as written.
pub(super) fn literal(source: &str) -> Option<String> {
    let mut word = String::new();
    let mut chars = source.chars().peekable();
    let mut has_brace = false;
    while let Some(c) = chars.next() {
        match c {
            '\'' => loop {
                match chars.next()? {
                    '\'' => break,
                    c => word.push(c),
                }
            },
            '"' => read_double_quoted(&mut chars, &mut word)?,
            '\\' => word.push(chars.next().filter(|it| *it != '\n')?),
            '$' | '`' | ';' | '&' | '|' | '<' | '>' | '(' | ')' | ' ' | '\t' | '\n' => return None,
            c => {
                has_brace |= c == '{';
                word.push(c);
            }
        }
    }
    let is_expanded = has_brace && (word.contains(',') || word.contains(".."));
    (!is_expanded && !source.is_empty() && !source.starts_with('#')).then_some(word)
}

fn read_double_quoted(chars: &mut Peekable<Chars<'_>>, word: &mut String) -> Option<()> {
    loop {
        match chars.next()? {
            '"' => return Some(()),
            '`' => return None,
            '$' if chars.peek() != Some(&'"') => return None,
            '\\' => match chars.next()? {
                '\n' => {}
                c @ ('"' | '$' | '`' | '\\') => word.push(c),
                c => word.extend(['\\', c]),
            },
            c => word.push(c),
        }
    }
}

/// Returns whether the first word of a command is a keyword, an assignment, a pattern or a job.
pub(super) fn is_special_program(word: &str) -> bool {
    KEYWORDS.contains(&word) || word.contains(['=', '*', '?', '[', '{']) || word.starts_with('%')
}
