//! Prepares users' text for a message.

use contracts::wording::sanitize_text;

/// The maximum length of the reason in a notification. The console shows the full text.
const REASON_CHARS_MAX: usize = 500;

pub(crate) fn truncate(text: &str) -> String {
    sanitize_text(&contracts::truncate::with_ellipsis(text, REASON_CHARS_MAX))
}
