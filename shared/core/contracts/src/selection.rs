//! Tools such as `use_database`, which select what the later calls of a session act on.
//!
//! No MCP annotation marks them, so their names are used. A match can only stop a call.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{canonical::Digest, wording::words};

const SELECTING: &str = "use switch connect login cd chdir navigate begin";

/// A read with the verb `select` is a query, unless its name has one of these words.
const SELECTED: &str =
    "account cluster context database db namespace page project schema tab workspace";

/// With the verb `set`, these words make a selection.
const CURRENT: &str = "active current working";

/// The digest of the latest inputs of each selecting action.
pub type Selections = BTreeMap<String, Digest>;

/// What a call relies on if it continues earlier work, such as a plan or a retry. Other calls act on whatever is selected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Reliance {
    /// What its own execution has selected. Anything else must be as it was when the execution was requested.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub own: Selections,
    pub stage: Stage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Stage {
    /// Its plan selects something later. A read then needs no selection.
    BeforeSelection,
    FirstRun,
    /// Its requester may never learn of its failure.
    Retry,
    /// It needs the selections of the step that it reverses, even if its own run has replaced them.
    Compensation,
}

pub fn is_selecting(action: &str, is_read: bool) -> bool {
    let name = words(&action.replace(char::is_numeric, " "));
    let has_any = |list: &str| list.split(' ').any(|word| name.iter().any(|it| it == word));
    has_any(SELECTING)
        || (has_any("select") && (!is_read || has_any(SELECTED)))
        || (has_any("set") && has_any(CURRENT))
}
