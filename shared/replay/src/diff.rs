//! The differences between two JSON documents.

use domain::diff;
use serde_json::Value;

use crate::report::Change;

/// The number of changes that are listed for an event: enough to see what was done to it.
const CHANGES_MAX: usize = 32;

/// Differences of `found` from `expected`, by JSON pointer.
pub fn changes(expected: &Value, found: &Value) -> Vec<Change> {
    let differences = diff::between(expected, found, CHANGES_MAX).into_iter();
    let changes = differences.map(|it| Change {
        path: it.path,
        expected: it.before.cloned(),
        found: it.after.cloned(),
    });
    changes.collect()
}
