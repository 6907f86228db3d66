//! The differences between two JSON documents.

use domain::diff;
use serde_json::Value;

use crate::report::Change;

/// The maximum number of changes listed for an event, which is enough to show how it was modified.
const CHANGES_MAX: usize = 32;

/// Returns the differences between `expected` and `found`, by JSON pointer.
pub fn changes(expected: &Value, found: &Value) -> Vec<Change> {
    let differences = diff::between(expected, found, CHANGES_MAX).into_iter();
    let changes = differences.map(|it| Change {
        path: it.path,
        expected: it.before.cloned(),
        found: it.after.cloned(),
    });
    changes.collect()
}
