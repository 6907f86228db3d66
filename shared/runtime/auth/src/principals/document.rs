//! The principals file: its format, and how roles become grants.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::Path,
    sync::Arc,
};

use contracts::{
    canonical::{Digest, parsing::file},
    facts::{Actor, ActorType, facts_digest},
    ids::{PrincipalId, WorkspaceId},
    principal::{Permissions, StoredToken, effective_grants},
    registry::Role,
    time::Timestamp,
};
use domain::principal::file::Declaration;
use serde::{Deserialize, Serialize};

use super::{Principal, assignable};

/// What the file declares for each workspace and principal ID.
pub type Declarations = BTreeMap<(WorkspaceId, PrincipalId), Declaration>;

/// One version of the principals file, as loaded by a service.
#[derive(Default)]
pub(super) struct File {
    /// The credentials, with their roles expanded into grants.
    pub credentials: Vec<Credential>,
    /// `None` if the file is missing or blank. That is usually an accident, so it revokes nobody.
    pub declarations: Option<Arc<Declarations>>,
    /// Identifies the entries in any order and format. `None` if the file is missing or blank.
    pub fingerprint: Option<String>,
}

impl File {
    pub fn read(path: &Path) -> Result<Self, PrincipalsError> {
        let document = Document::read_unless_blank(path)?;
        let declarations = document.as_ref().map(|it| Arc::new(it.declarations()));
        let fingerprint = document.as_ref().map(Document::fingerprint);
        let document = document.unwrap_or_default();
        assignable::warn_about_typos(path, document.principals.iter().flat_map(|it| &it.grants));
        let credentials = document.with_effective_grants().principals;
        tracing::info!(file = %path.display(), credentials = credentials.len(), "principals loaded");
        Ok(Self {
            credentials,
            declarations,
            fingerprint,
        })
    }
}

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
        let principals = File::read(path)?.credentials;
        Ok(Self { principals })
    }

    /// Like [`Self::read`], but returns roles and grants as written.
    pub fn read_unexpanded(path: &Path) -> Result<Self, PrincipalsError> {
        Ok(Self::read_unless_blank(path)?.unwrap_or_default())
    }

    fn read_unless_blank(path: &Path) -> Result<Option<Self>, PrincipalsError> {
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
        let is_blank = file.json.trim().is_empty();
        (!is_blank)
            .then(|| Self::parse(&file.json, &shown()))
            .transpose()
    }

    fn fingerprint(&self) -> String {
        let entries: BTreeSet<_> = self.principals.iter().map(facts_digest).collect();
        format!("{:.8}", facts_digest(&entries).to_string())
    }

    /// Merges the credentials of each principal. The roles must not be expanded yet.
    fn declarations(&self) -> Declarations {
        let mut by_principal: BTreeMap<_, Vec<&Credential>> = BTreeMap::new();
        for credential in &self.principals {
            let key = (credential.workspace.clone(), credential.id.clone());
            by_principal.entry(key).or_default().push(credential);
        }
        let declare = |(key, credentials): (_, Vec<&Credential>)| {
            let kind = credentials.first()?.kind;
            let roles = credentials.iter().flat_map(|it| &it.roles).copied();
            let grants = credentials.iter().flat_map(|it| &it.grants).cloned();
            let declaration = Declaration {
                kind,
                permissions: Permissions::new(kind, &roles.collect(), grants.collect()),
                tokens: credentials.iter().map(|it| it.token()).collect(),
                declared_at: credentials.iter().filter_map(|it| it.added_at).max(),
            };
            Some((key, declaration))
        };
        by_principal.into_iter().filter_map(declare).collect()
    }

    /// Expands roles into grants. Removes and logs the grants that a principal of its type may not hold.
    pub(super) fn with_effective_grants(mut self) -> Self {
        for credential in &mut self.principals {
            let effective =
                effective_grants(credential.kind, &credential.roles, &credential.grants);
            for grant in credential.grants.difference(&effective) {
                tracing::warn!(
                    principal = %credential.id,
                    workspace = %credential.workspace,
                    "ignoring grant `{grant}` because agents may not hold it; remove it from the file"
                );
            }
            credential.grants = effective;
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
    /// When the principal was created. A later time than before means that the name belongs to a new principal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub added_at: Option<Timestamp>,
}

impl Credential {
    pub fn is_valid_at(&self, now: Timestamp) -> bool {
        self.token().is_valid_at(now)
    }

    fn token(&self) -> StoredToken {
        StoredToken {
            hash: self.token_hash,
            not_after: self.not_after,
        }
    }

    pub fn belongs_to(&self, workspace: &WorkspaceId, id: &PrincipalId) -> bool {
        self.id == *id && self.workspace == *workspace
    }

    pub(super) fn principal(&self, grants: BTreeSet<String>) -> Principal {
        Principal {
            actor: Actor {
                task: None,
                via: None,
                name_since: None,
                client: None,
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
