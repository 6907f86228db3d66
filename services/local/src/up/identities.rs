//! The three principals that a new control plane creates on its first start. The services see only the hashes of
//! their tokens.

use std::collections::BTreeMap;

use anyhow::Context as _;
use auth::principals::{Credential, Document, token_hash};
use client::{
    context::Identity,
    failure::Failure,
    secrets::{random_secret, write_private_json},
};
use contracts::{facts::ActorType, ids::WorkspaceId, registry::Role};

use super::directory::{Directory, read_json};

/// The roles of the three principals. Each principal is named after its role.
const DEFAULT_ROLES: [Role; 3] = [Role::Submitter, Role::Approver, Role::Admin];

/// Returns the identities by name, creating any that are missing. Preserves existing tokens and manually added
/// principals.
pub fn load_or_create(
    directory: &Directory,
    workspace: &WorkspaceId,
) -> Result<BTreeMap<String, Identity>, Failure> {
    let file = directory.credentials();
    let mut identities: BTreeMap<String, Identity> = read_json(&file)?.unwrap_or_default();
    let existing_count = identities.len();
    for role in DEFAULT_ROLES {
        if !identities.contains_key(role.as_str()) {
            let identity = Identity {
                id: role.as_str().parse().map_err(anyhow::Error::new)?,
                token: random_secret(),
                broker: None,
            };
            identities.insert(role.to_string(), identity);
        }
    }
    if identities.len() > existing_count {
        write_private_json(&file, &identities)
            .with_context(|| format!("cannot write `{}`", file.display()))?;
    }
    if identities.len() > existing_count || !directory.principals().exists() {
        write_principals(directory, workspace, &identities)?;
    }
    Ok(identities)
}

/// Writes the principals file that intake and the projector read.
fn write_principals(
    directory: &Directory,
    workspace: &WorkspaceId,
    identities: &BTreeMap<String, Identity>,
) -> Result<(), Failure> {
    let credential = |role: Role| {
        let identity = identities.get(role.as_str())?;
        Some(Credential {
            id: identity.id.clone(),
            kind: ActorType::User,
            workspace: workspace.clone(),
            roles: [role].into(),
            grants: [].into(),
            token_hash: token_hash(&identity.token),
            not_after: None,
        })
    };
    let mut document =
        Document::read_unexpanded(&directory.principals()).map_err(anyhow::Error::new)?;
    let is_ours = |entry: &Credential| {
        let is_default = |role: &Role| role.as_str() == entry.id.as_str();
        entry.workspace == *workspace && DEFAULT_ROLES.iter().any(is_default)
    };
    document.principals.retain(|entry| !is_ours(entry));
    document
        .principals
        .extend(DEFAULT_ROLES.into_iter().filter_map(credential));
    write_private_json(&directory.principals(), &document)
        .context("cannot write the principals file")?;
    Ok(())
}
