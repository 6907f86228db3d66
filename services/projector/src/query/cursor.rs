//! Pagination cursors: opaque strings that identify a list and the last item of the previous page. A cursor grants
//! no access, because the list contains only what the caller may see.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use compiler::schema::findings::INVALID_VALUE;
use contracts::{canonical::Digest, ids::WorkspaceId, registry::OperationName};
use serde::Serialize;
use serde_json::Value;

use super::Findings;

/// The error code for a cursor that belongs to a different list.
const OTHER_FILTERS: &str = "CURSOR_OF_OTHER_FILTERS";

/// The maximum length of a cursor. Real cursors are shorter, because an item's key is only one or two IDs.
const CHARS_MAX: usize = 1024;

/// The number of bytes of the list's digest that a cursor contains.
const LIST_BYTES: usize = 8;

/// The input fields that select a page without changing which list it belongs to.
const PAGINATION_FIELDS: [&str; 4] = ["limit", "offset", "cursor", "atLeast"];

/// The identity of a paginated list: a truncated digest of its operation, workspace and filters.
pub struct ListId([u8; LIST_BYTES]);

impl ListId {
    pub fn of(operation: OperationName, workspace: &WorkspaceId, input: &impl Serialize) -> Self {
        let mut filters = serde_json::to_value(input).unwrap_or_default();
        if let Value::Object(fields) = &mut filters {
            fields.retain(|field, _| !PAGINATION_FIELDS.contains(&field.as_str()));
        }
        let identity = format!("{}\n{workspace}\n{filters}", operation.entry().key);
        let digest = Digest::of(identity.as_bytes());
        let mut list = [0; LIST_BYTES];
        for (byte, digested) in list.iter_mut().zip(digest.bytes()) {
            *byte = *digested;
        }
        Self(list)
    }

    /// Returns the cursor for the items after the one with this key.
    pub fn cursor_after(&self, key: &str) -> String {
        let mut bytes = self.0.to_vec();
        bytes.extend_from_slice(key.as_bytes());
        URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Returns whether the cursor belongs to this list, and the key it contains.
    pub fn key(&self, cursor: &str) -> Option<(bool, String)> {
        let bytes = (cursor.len() <= CHARS_MAX).then(|| URL_SAFE_NO_PAD.decode(cursor));
        let bytes = bytes?.ok()?;
        let (list, key) = bytes.split_at_checked(LIST_BYTES)?;
        Some((list == self.0, std::str::from_utf8(key).ok()?.to_owned()))
    }

    /// Decodes a cursor and returns the key of the previous page's last item, parsed with `parse`. If the cursor is
    /// invalid, adds an error to `findings`.
    pub(super) fn read<T>(
        &self,
        cursor: Option<&str>,
        parse: impl FnOnce(&str) -> Option<T>,
        findings: &mut Findings,
    ) -> Option<T> {
        let key = self
            .key(cursor?)
            .and_then(|(is_own, key)| Some((is_own, parse(&key)?)));
        match key {
            Some((true, key)) => Some(key),
            Some((false, _)) => {
                let message = "the cursor was issued for different filters: repeat the original filters, or omit the cursor";
                findings.add("/cursor", OTHER_FILTERS, message);
                None
            }
            None => {
                let message =
                    "invalid cursor: copy it unchanged from `nextCursor` in an earlier response";
                findings.add("/cursor", INVALID_VALUE, message);
                None
            }
        }
    }
}
