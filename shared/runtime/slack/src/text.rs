//! Converts between users' text and Slack's markup.

use contracts::truncate;
use serde_json::{Value, json};

/// Slack rejects a whole message if one text exceeds its limit.
pub const SECTION_CHARS_MAX: usize = 3000;

/// Escapes Slack's control characters. Slack and Mattermost interpret `<…>` even inside code spans.
pub fn escape(text: &str) -> String {
    let text = text.replace('&', "&amp;");
    text.replace('<', "&lt;").replace('>', "&gt;")
}

/// Returns a text object in which Slack interprets no mentions, links or formatting.
pub fn plain(text: &str) -> Value {
    limited(text, SECTION_CHARS_MAX)
}

/// Like [`plain`], for a field with a lower limit.
pub fn limited(text: &str, limit: usize) -> Value {
    let mut text = escape(text);
    if text.len() > limit {
        text = format!("{}…", truncate::bytes(&text, limit - 1));
    }
    already_escaped(&text)
}

/// Like [`plain`], for a text that the caller has escaped and shortened.
pub fn already_escaped(text: &str) -> Value {
    json!({ "type": "plain_text", "text": text, "emoji": false })
}

/// Returns a block with a text object. Without `expand`, Slack hides the end of a long section.
pub fn section(text: &Value) -> Value {
    json!({ "type": "section", "text": text, "expand": true })
}

/// Neutralizes mentions, links and formatting in a string. Slack's mrkdwn and Mattermost's Markdown have no common
/// escape character, but both treat code spans literally, so every word that is not plain text is wrapped in one.
pub fn neutralize_markup(text: &str) -> String {
    let words = text.split_whitespace().map(|word| {
        let rest = word.trim_start_matches(['(', '"']);
        let core = rest.trim_end_matches(['.', ',', ':', ';', '!', '?', ')', '"']);
        if is_plain(core) {
            return word.to_owned();
        }
        let (before, after) = word.split_once(core).unwrap_or_default();
        let quoted = core.strip_prefix('`').and_then(|it| it.strip_suffix('`'));
        let content = quoted.filter(|it| !it.is_empty()).unwrap_or(core);
        format!("{before}`{}`{after}", escape(&content.replace('`', "'")))
    });
    words.collect::<Vec<_>>().join(" ")
}

fn is_plain(word: &str) -> bool {
    let is_number = word
        .chars()
        .all(|c| c.is_ascii_digit() || ".,:".contains(c))
        && word.matches('.').count() <= 1;
    let is_text = word
        .chars()
        .all(|c| c.is_alphanumeric() || "-'’…_%$".contains(c));
    is_number || is_text && word.trim_matches(['_', '$']) == word
}

/// Returns the text of a received message. `format_link` gets the target and the label of each link.
pub fn without_markup(markup: &str, format_link: fn(&str, &str) -> String) -> String {
    let mut text = String::new();
    let mut rest = markup;
    while let Some((before, after)) = rest.split_once('<')
        && let Some((link, after)) = after.split_once('>')
    {
        text += before;
        let (target, label) = link.split_once('|').unwrap_or((link, link));
        text += &format_link(target, label);
        rest = after;
    }
    text += rest;
    text.replace("&lt;", "<")
        .replace("&gt;", ">")
        .replace("&amp;", "&")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_text_is_unchanged() {
        for text in [
            "`support.refunds/refund` of 24.50 EUR needs 1 vote",
            "Execution failed at step `look`: STEP_FAILED",
            "2026-03-02 14:05 UTC (a human's Größe)",
        ] {
            assert_eq!(neutralize_markup(text), text);
        }
    }

    #[test]
    fn mentions_links_and_markup_become_code() {
        for (text, expected) in [
            ("hi @channel, ~sales #x", "hi `@channel`, `~sales` `#x`"),
            ("<!here> R&D", "`&lt;!here&gt;` `R&amp;D`"),
            (
                "[Pay here](https://a.example)",
                "`[Pay` `here](https://a.example`)",
            ),
            (
                "see a.example or (www.b.example).",
                "see `a.example` or (`www.b.example`).",
            ),
            ("` @all ``` x`@all`y \\", "`'` `@all` `'` `x'@all'y` `\\`"),
            ("a\n# b *c* _d_", "a `#` b `*c*` `_d_`"),
        ] {
            assert_eq!(neutralize_markup(text), expected);
        }
    }
}
