//! Combines the principals file with the principals in the log. Where they disagree, the log takes precedence.

use std::sync::Arc;

use contracts::{
    canonical::Digest,
    ids::{PrincipalId, WorkspaceId},
    principal::{StoredToken, effective_grants},
    registry::Grant,
    time::Timestamp,
};
use domain::principal::{
    Account,
    directory::{Directory, Entry},
};
use subtle::{Choice, ConditionallySelectable as _, ConstantTimeEq as _};

use super::{Credential, Principal, Unauthenticated, document::File};

/// The credentials that are known at one moment.
pub struct Roster {
    pub(super) file: Arc<File>,
    pub(super) directory: Arc<Directory>,
}

impl Roster {
    /// Combines credentials whose roles are expanded with the principals in the log.
    pub fn new(credentials: Vec<Credential>, directory: Arc<Directory>) -> Self {
        let file = Arc::new(File {
            credentials,
            ..File::default()
        });
        Self { file, directory }
    }

    /// Returns the credential with this token hash, which may have expired.
    pub(super) fn by_token(&self, hash: &Digest) -> Result<Credential, Unauthenticated> {
        if let Some((workspace, id)) = self.directory.token_owner(hash) {
            let mut issued = self.issued_to(workspace, id);
            let found = issued.find(|it| it.token_hash == *hash);
            return found.ok_or(Unauthenticated::Unknown);
        }
        match find(&self.file.credentials, hash) {
            Some(found) if self.is_overridden(found) => Err(Unauthenticated::Revoked),
            Some(found) => Ok(found.clone()),
            None => Err(Unauthenticated::Unknown),
        }
    }

    /// Returns all credentials of a principal, including expired ones.
    pub(super) fn credentials_of(
        &self,
        workspace: &WorkspaceId,
        id: &PrincipalId,
    ) -> Vec<Credential> {
        let declared = self.declared().filter(|it| it.belongs_to(workspace, id));
        declared
            .cloned()
            .chain(self.issued_to(workspace, id))
            .collect()
    }

    /// Returns all credentials of a workspace, including expired ones.
    pub fn in_workspace(&self, workspace: &WorkspaceId) -> Vec<Credential> {
        let declared = self.declared().filter(|it| it.workspace == *workspace);
        let ids = self.directory.in_workspace(workspace);
        let issued = ids.flat_map(|(id, _)| self.issued_to(workspace, id));
        declared.cloned().chain(issued).collect()
    }

    /// Returns the credentials of a workspace that can manage its users, including expired ones.
    pub(super) fn user_managers(&self, workspace: &WorkspaceId) -> Vec<Credential> {
        let declared = self.declared().filter(|it| it.workspace == *workspace);
        let ids = self.directory.user_managers(workspace);
        let issued = ids.flat_map(|id| self.issued_to(workspace, id));
        let candidates = declared.cloned().chain(issued);
        candidates
            .filter(|it| it.grants.contains(Grant::PrincipalManage.as_str()))
            .collect()
    }

    /// Returns the principal with the grants of all its unexpired credentials, or `None` if it has none.
    pub(super) fn principal(
        &self,
        workspace: &WorkspaceId,
        id: &PrincipalId,
        now: Timestamp,
    ) -> Option<Principal> {
        let credentials = self.credentials_of(workspace, id);
        let mut valid = credentials.iter().filter(|it| it.is_valid_at(now));
        let grants = valid.clone().flat_map(|it| &it.grants).cloned().collect();
        self.admit(valid.next()?.principal(grants)).ok()
    }

    /// Rejects a revoked principal, and marks one whose name was reused.
    pub(super) fn admit(&self, mut principal: Principal) -> Result<Principal, Unauthenticated> {
        if let Some(entry) = self
            .directory
            .get(&principal.workspace, &principal.actor.id)
        {
            if entry.history.revoked.is_some() {
                return Err(Unauthenticated::Revoked);
            }
            principal.actor.name_since = entry.name_since;
        }
        Ok(principal)
    }

    fn declared(&self) -> impl Iterator<Item = &Credential> {
        let credentials = self.file.credentials.iter();
        credentials.filter(|it| !self.is_overridden(it))
    }

    /// Returns whether the log invalidates a credential from the file.
    fn is_overridden(&self, credential: &Credential) -> bool {
        let entry = self.directory.get(&credential.workspace, &credential.id);
        entry.is_some_and(|entry| {
            entry.history.revoked.is_some()
                || entry.api_account().is_some()
                // Until the replacement is recorded, the new principal would see the work of the earlier one.
                || entry.history.active().is_some_and(|it| it.is_replaced_by(credential.added_at))
                || entry.history.is_token_blocked(&credential.token_hash)
        })
    }

    fn issued_to<'a>(
        &'a self,
        workspace: &'a WorkspaceId,
        id: &'a PrincipalId,
    ) -> impl Iterator<Item = Credential> + 'a {
        let account = self
            .directory
            .get(workspace, id)
            .and_then(Entry::api_account);
        account.into_iter().flat_map(move |account| {
            let tokens = account.tokens.values();
            tokens.map(move |token| credential(workspace, id, account, token))
        })
    }
}

fn credential(
    workspace: &WorkspaceId,
    id: &PrincipalId,
    account: &Account,
    token: &StoredToken,
) -> Credential {
    let roles = account.permissions.known_roles();
    Credential {
        id: id.clone(),
        kind: account.kind,
        workspace: workspace.clone(),
        grants: effective_grants(account.kind, &roles, &account.permissions.grants),
        roles,
        token_hash: token.hash,
        added_at: None,
        not_after: token.not_after,
    }
}

/// Finds the credential with this hash in constant time, by comparing against every credential even after a match.
pub(super) fn find<'a>(credentials: &'a [Credential], hash: &Digest) -> Option<&'a Credential> {
    let mut index = 0_u64;
    let mut found = Choice::from(0);
    for (at, credential) in (0_u64..).zip(credentials) {
        let same = credential.token_hash.bytes().ct_eq(hash.bytes());
        index.conditional_assign(&at, same);
        found |= same;
    }
    if bool::from(found) {
        credentials.get(usize::try_from(index).ok()?)
    } else {
        None
    }
}
