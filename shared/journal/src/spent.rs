//! The totals of budgets that releases before rules version 3 kept outside the log.
//!
//! Nothing writes them any more. The verifier copies one into the log when a step needs it, and the broker deletes
//! each when its window has ended.

use std::collections::BTreeMap;

use bytes::Bytes;
use contracts::{canonical::Digest, ids::WorkspaceId};

/// The root of the subjects of totals, followed by the workspace and the id.
pub const SPENT_ROOT: &str = "cp.spent";

/// The totals that were found, as JSON, by their ids.
pub type SpentTotals = BTreeMap<Digest, Bytes>;

pub(crate) fn subject(workspace: &WorkspaceId, id: &Digest) -> String {
    format!("{SPENT_ROOT}.{workspace}.{id}")
}
