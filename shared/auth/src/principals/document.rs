//! The principals file: its format, and how roles become grants.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::Path,
};

use contracts::{
    canonical::{Digest, parsing::file},
    facts::{Actor, ActorType},
    ids::{PrincipalId, WorkspaceId},
    registry::{Grant, Role},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{Principal, assignable};

/// The principals file.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Document {
    pub principals: Vec<Credential>,
}

impl Document {
    /// Parses the content of a principals file without expanding roles. `from` is the file name used in error
    /// messages.
    pub fn parse(text: &str, from: &str) -> Result<Self, PrincipalsError> {
        if text.trim().is_empty() {
            return Ok(Self::default());
        }
        let document: Self =
            serde_json::from_str(text).map_err(|source| PrincipalsError::Malformed {
                path: from.to_owned(),
                source,
            })?;
        let conflicts = find_inconsistencies(&document.principals);
        if conflicts.is_empty() {
            Ok(document)
        } else {
            Err(PrincipalsError::Inconsistent {
                path: from.to_owned(),
                conflicts,
            })
        }
    }

    /// Returns the workspaces of all principals in the file.
    pub fn workspaces(&self) -> BTreeSet<WorkspaceId> {
        let workspaces = self.principals.iter().map(|it| &it.workspace);
        workspaces.cloned().collect()
    }

    /// Reads the file and computes each credential's effective grants. A missing or empty file has no principals.
    /// An invalid file is an error.
    pub fn read(path: &Path) -> Result<Self, PrincipalsError> {
        let document = Self::read_unexpanded(path)?;
        assignable::warn_about_typos(path, document.principals.iter().flat_map(|it| &it.grants));
        let document = document.with_effective_grants();
        let credentials = document.principals.len();
        tracing::info!(file = %path.display(), credentials, "principals loaded");
        Ok(document)
    }

    /// Like [`Self::read`], but returns roles and grants as written.
    pub fn read_unexpanded(path: &Path) -> Result<Self, PrincipalsError> {
        let shown = || path.display().to_string();
        let unreadable = |source| PrincipalsError::Unreadable {
            path: shown(),
            source,
        };
        let bytes = match fs::read(path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            Err(source) => return Err(unreadable(source)),
        };
        let file = file::decode(&bytes, path)
            .map_err(|error| unreadable(io::Error::new(io::ErrorKind::InvalidData, error)))?;
        Self::parse(&file.json, &shown())
    }

    /// Expands roles into grants. Removes and logs the grants that a principal of its type may not hold.
    pub(super) fn with_effective_grants(mut self) -> Self {
        for credential in &mut self.principals {
            let (kind, grants) = (credential.kind, &mut credential.grants);
            let granted = credential.roles.iter().flat_map(|it| it.grants_for(kind));
            grants.extend(granted.map(|grant| grant.to_string()));
            for grant in Grant::ALL {
                if !grant.may_be_held_by(kind) && grants.remove(grant.as_str()) {
                    tracing::warn!(
                        principal = %credential.id,
                        workspace = %credential.workspace,
                        "ignoring grant `{grant}` because agents may not hold it; remove it from the file"
                    );
                }
            }
        }
        self
    }
}

/// A token and its principal. A principal may have several tokens so that they can be rotated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Credential {
    pub id: PrincipalId,
    #[serde(rename = "type")]
    pub kind: ActorType,
    pub workspace: WorkspaceId,
    /// The roles, whose grants are added to `grants`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub roles: BTreeSet<Role>,
    /// Grants from the registry, and custom grants that policies require of approvers.
    pub grants: BTreeSet<String>,
    /// The hash of the token, from [`token_hash`].
    pub token_hash: Digest,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_after: Option<Timestamp>,
}

impl Credential {
    pub fn is_valid_at(&self, now: Timestamp) -> bool {
        self.not_after.is_none_or(|expires_at| now < expires_at)
    }

    pub fn belongs_to(&self, workspace: &WorkspaceId, id: &PrincipalId) -> bool {
        self.id == *id && self.workspace == *workspace
    }

    pub(super) fn principal(&self, grants: BTreeSet<String>) -> Principal {
        Principal {
            actor: Actor {
                via: None,
                kind: self.kind,
                id: self.id.clone(),
                grants,
            },
            workspace: self.workspace.clone(),
        }
    }
}

/// Encodes 32 random bytes as a bearer token.
pub fn token(random: [u8; 32]) -> String {
    Digest::from_bytes(random).to_string()
}

/// Returns the hash that the file stores for a token.
pub fn token_hash(token: &str) -> Digest {
    Digest::of(token.as_bytes())
}

#[derive(Debug, thiserror::Error)]
pub enum PrincipalsError {
    #[error("cannot read the principals file `{path}`")]
    Unreadable {
        path: String,
        #[source]
        source: io::Error,
    },
    #[error("invalid principals file `{path}`")]
    Malformed {
        path: String,
        #[source]
        source: serde_json::Error,
    },
    #[error("conflicting principals in `{path}`: {}", conflicts.join("; "))]
    Inconsistent {
        path: String,
        conflicts: Vec<String>,
    },
}

fn find_inconsistencies(credentials: &[Credential]) -> Vec<String> {
    let mut conflicts = Vec::new();
    let mut tokens = BTreeMap::new();
    let mut kinds = BTreeMap::new();
    for credential in credentials {
        if let Some(other) = tokens.insert(credential.token_hash, &credential.id) {
            conflicts.push(format!(
                "`{other}` and `{}` have the same token",
                credential.id
            ));
        }
        let kind = *kinds
            .entry((&credential.workspace, &credential.id))
            .or_insert(credential.kind);
        if kind != credential.kind {
            conflicts.push(format!(
                "`{}` has two different types in workspace `{}`",
                credential.id, credential.workspace
            ));
        }
    }
    conflicts
}
