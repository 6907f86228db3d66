//! Slack incoming webhooks. Mattermost, Rocket.Chat and others accept the same format.

use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderValue};
use serde_json::json;

use super::{SendError, post};
use crate::{destinations::Endpoint, notice::Notice, text::escape};

pub async fn send(endpoint: &Endpoint, notice: &Notice) -> Result<(), SendError> {
    let mut headers = HeaderMap::new();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    // These options stop Slack from linking and previewing URLs, which it does even in code spans.
    let body = json!({
        "text": text(notice), "parse": "none", "unfurl_links": false, "unfurl_media": false,
    });
    post(endpoint, headers, body.to_string()).await
}

fn text(notice: &Notice) -> String {
    let mut lines = vec![format!("*{}*", neutralize_markup(&notice.title))];
    let details = notice.lines().into_iter();
    lines.extend(details.map(|(name, text)| format!("{name}: {}", neutralize_markup(&text))));
    if let Some(url) = &notice.url {
        lines.push(format!("<{}|Open in the console>", escape(url)));
    }
    lines.join("\n")
}

/// Neutralizes mentions, links and formatting in a string. Slack's mrkdwn and Mattermost's Markdown have no common
/// escape character, but both treat code spans literally, so every word that is not plain text is wrapped in one.
pub(super) fn neutralize_markup(text: &str) -> String {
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
