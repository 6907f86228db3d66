//! Separates a sender's own words from what they quote, and keeps replies from becoming markup.

use contracts::canonical::decimal;
use serde_json::Value;

/// Removes code blocks and quoted lines, as chat apps write them.
pub fn without_quotations(text: &str) -> String {
    let outside_code = text.split("```").step_by(2).collect::<Vec<_>>().join("\n");
    let lines = outside_code.lines().map(str::trim);
    // `>>>` quotes the rest of the message.
    let own = lines
        .take_while(|it| !it.starts_with(">>>"))
        .filter(|it| !it.starts_with('>'));
    own.collect::<Vec<_>>().join("\n").trim().to_owned()
}

/// Breaks links and mentions, for an app that has no plain text.
pub fn without_links(text: &str) -> String {
    let mut plain = String::new();
    let text = text.replace("://", "[:]//").replace('@', "[@]");
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        if character == '.' && characters.peek().is_some_and(|it| it.is_alphabetic()) {
            plain.push_str("[.]");
        } else {
            plain.push(character);
        }
    }
    plain
}

/// Returns a string as it is, and any other value as JSON.
pub fn of_value(value: &Value) -> String {
    if let Some(text) = value.as_str() {
        return text.to_owned();
    }
    let json = decimal::untag_bytes(value.to_string().into_bytes());
    String::from_utf8_lossy(&json).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotations_are_not_the_senders_words() {
        for text in [
            "> pay\nown",
            "own\r\n  > pay",
            "own ```pay\npay```",
            "own\n```\npay",
            "own\n>>> pay\npay",
        ] {
            assert_eq!(without_quotations(text), "own", "{text}");
        }
    }

    #[test]
    fn links_are_broken_but_amounts_are_not() {
        assert_eq!(
            without_links("@all: 1.50 at https://a.example. Done."),
            "[@]all: 1.50 at https[:]//a[.]example. Done."
        );
    }
}
