//! The scopes that an approver can extend a vote to.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::Fingerprint;

document! {
    /// A scope that a vote can be extended to.
    ScopeOption {
        kind: ScopeKind,
        /// The folders, sites or recipients. Omitted without permission to read the step's inputs.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        #[schemars(extend("x-pii" = true))]
        values: Vec<String>,
    }

    /// The scope of a standing approval.
    ApprovedScope {
        kind: ScopeKind,
        /// Identifies the folders, sites or recipients.
        within: BTreeSet<Fingerprint>,
        /// Identifies the targets of the approved call, which later calls may repeat.
        targets: BTreeSet<Fingerprint>,
    }
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum ScopeKind {
    Folder,
    Site,
    Recipient,
}

impl ScopeKind {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Folder => "folder",
            Self::Site => "site",
            Self::Recipient => "recipient",
        }
    }
}
