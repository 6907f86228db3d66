//! The budget totals that releases before rules version 3 stored outside the log.
//!
//! This release only reads them. The verifier copies a total into the log when a step needs it, and the broker
//! deletes each total when its budget period ends.

use std::collections::BTreeMap;

use bytes::Bytes;
use contracts::{canonical::Digest, ids::WorkspaceId};

/// The subject prefix for totals, followed by the workspace and the ID.
pub const LEGACY_BUDGETS_ROOT: &str = "cp.spent";

/// The totals that were found, as JSON, keyed by ID.
pub type LegacyBudgetTotals = BTreeMap<Digest, Bytes>;

pub(crate) fn subject(workspace: &WorkspaceId, id: &Digest) -> String {
    format!("{LEGACY_BUDGETS_ROOT}.{workspace}.{id}")
}
