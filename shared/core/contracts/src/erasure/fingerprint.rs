//! Recognizes a personal value in records that are never erased, without containing it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    canonical::Digest,
    ids::{PrincipalId, WorkspaceId},
};

/// The length and hash of a normalized value. Someone who guesses the value can confirm the guess.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub struct Fingerprint {
    pub bytes: u32,
    /// The SHA-256 hash of the workspace and the value.
    pub hash: Digest,
}

impl Fingerprint {
    pub fn of(workspace: &WorkspaceId, normalized: &str) -> Self {
        Self {
            bytes: u32::try_from(normalized.len()).unwrap_or(u32::MAX),
            hash: Digest::of_parts([workspace.as_str().as_bytes(), normalized.as_bytes()]),
        }
    }

    pub fn of_name(workspace: &WorkspaceId, name: &PrincipalId) -> Self {
        Self::of(workspace, &name.as_str().to_ascii_lowercase())
    }
}
