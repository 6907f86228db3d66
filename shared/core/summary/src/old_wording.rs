//! Updates the reasons that releases before rules version 5 recorded to the current wording.

use compiler::rules::Rules;

use crate::{Sources, reason};

/// Earlier phrases and their replacements.
const PHRASES: [(&str, &str); 3] = [
    ("`large_amount_minor`", "the limit for large payments"),
    (
        "the execution's mode is `assist`",
        "this request requires approval for every call",
    ),
    ("taken effect: attempt ", "taken effect; attempt "),
];

pub fn update(sources: Sources<'_>, reasons: Vec<&str>) -> Vec<String> {
    if Rules::recorded(sources.state.intent.rules).record_causes() {
        return reasons.into_iter().map(str::to_owned).collect();
    }
    let mut updated = Vec::new();
    for recorded in reasons.into_iter().map(without_item_markers) {
        let mut text = recorded.to_owned();
        for (earlier, current) in PHRASES {
            text = text.replace(earlier, current);
        }
        if text == recorded {
            updated.push(text);
        } else {
            updated.extend(reason::split(&text).into_iter().map(str::to_owned));
        }
    }
    updated
}

/// Shortens a reason that applies to every item of a batch to the reason itself.
fn without_item_markers(reason: &str) -> &str {
    let reason = reason.strip_prefix("for every item, ").unwrap_or(reason);
    reason
        .rsplit_once(" (details are for `")
        .map_or(reason, |it| it.0)
}
