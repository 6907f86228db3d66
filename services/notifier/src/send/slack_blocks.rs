//! Lays out a notification in Slack's Block Kit. Everything from users and tools is `plain_text`, in which Slack
//! interprets no mentions, links or formatting.

use serde_json::{Value, json};
use slack::{
    text::{self, limited, neutralize_markup, plain},
    vote::{APPROVE_ACTION, NOTE_FIELD, REJECT_ACTION},
};

use crate::{card::Card, notice::Notice};

const CONFIRMATION_CHARS_MAX: usize = 300;
const NOTE_CHARS_MAX: usize = 500;

pub fn of(notice: &Notice) -> Vec<Value> {
    let title = json!({ "type": "mrkdwn", "text": format!("*{}*", neutralize_markup(&notice.title)), "verbatim": true });
    let mut blocks = vec![json!({ "type": "section", "text": title })];
    for (label, text) in notice.card.iter().flat_map(|it| &it.sections) {
        blocks.extend([
            json!({ "type": "context", "elements": [plain(label)] }),
            section(text),
        ]);
    }
    let details: Vec<_> = notice
        .lines()
        .iter()
        .map(|(label, text)| format!("{label}: {text}"))
        .collect();
    blocks.extend([json!({ "type": "divider" }), section(&details.join("\n"))]);
    let mut buttons = Vec::new();
    if let Some(card) = &notice.card {
        blocks.extend(card.obstacle.map(section));
        blocks.push(json!({
            "type": "input", "block_id": NOTE_FIELD, "optional": true, "label": plain("Note or reason"),
            "hint": plain("Stored in the audit trail. The reason for a rejection can appear in notifications."),
            "element": { "type": "plain_text_input", "action_id": NOTE_FIELD, "max_length": NOTE_CHARS_MAX },
        }));
        if card.obstacle.is_none() {
            buttons.push(vote_button(
                card,
                (APPROVE_ACTION, "Approve", "primary"),
                &card.title,
            ));
        }
        buttons.push(vote_button(
            card,
            (REJECT_ACTION, "Reject", "danger"),
            &card.on_rejection,
        ));
    }
    if let Some(url) = &notice.url {
        buttons.push(json!({ "type": "button", "action_id": "open", "text": plain("Open in the console"), "url": url }));
    }
    if !buttons.is_empty() {
        blocks.push(json!({ "type": "actions", "elements": buttons }));
    }
    blocks
}

fn vote_button(
    card: &Card,
    (action, label, style): (&str, &str, &str),
    confirmation: &str,
) -> Value {
    json!({
        "type": "button", "action_id": action, "text": plain(label), "style": style,
        "value": json!(card.target).to_string(),
        "confirm": {
            "title": plain(&format!("{label} this step?")), "text": limited(confirmation, CONFIRMATION_CHARS_MAX),
            "confirm": plain(label), "deny": plain("Back"), "style": style,
        },
    })
}

fn section(content: &str) -> Value {
    text::section(&plain(content))
}
