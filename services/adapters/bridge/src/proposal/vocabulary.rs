//! The word lists that several heuristics share.

use serde_json::Value;
use skills::shape::Shape;

use super::words::{has_any, words};

pub const DELETING_VERBS: &str = "delete destroy purge erase wipe truncate redact";

pub const LOCATOR_WORDS: &str = "url uri href link endpoint host hostname domain website webhook";

/// Words that mark a field as a secret when they end its name. `token` is excluded, because most tokens are for
/// pagination.
pub const SECRET_FIELDS: &str = "secret password passphrase credential";

pub fn is_locator(name: &str, field: &Shape<'_>) -> bool {
    let mut formats = field.keyword("format").filter_map(Value::as_str);
    let kinds = field.types();
    let may_be_text = kinds.is_empty() || kinds.iter().any(|it| matches!(*it, "string" | "array"));
    formats.any(|it| it.starts_with("ur") || it.starts_with("iri") || it == "hostname")
        || (may_be_text && has_any(words(name).pop().as_slice(), LOCATOR_WORDS))
}
