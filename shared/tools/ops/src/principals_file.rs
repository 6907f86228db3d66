//! Edits the principals file, which intake and the projector reload when it changes.

use std::{
    collections::BTreeSet,
    fs::{self, File, TryLockError},
    os::unix::{self, fs::MetadataExt as _},
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use auth::principals::{Credential, Document, token_hash};
use client::{failure::Failure, secrets::write_private};
use contracts::{
    ids::{PrincipalId, WorkspaceId},
    operations::principal::PrincipalSummary,
    principal::{Permissions, PrincipalSource},
    time::Timestamp,
};
use domain::principal::administrators::{Administrators, manages_users};
use host::clock::{Ambient as _, System};

/// A workspace in a principals file.
pub struct Location {
    pub file: PathBuf,
    pub workspace: WorkspaceId,
}

impl Location {
    /// Returns the credentials of the workspace, as they are written.
    pub fn credentials(&self) -> Result<Vec<Credential>, Failure> {
        let mut credentials = self.read()?.principals;
        credentials.retain(|it| it.workspace == self.workspace);
        Ok(credentials)
    }

    pub fn contains(&self, id: &PrincipalId) -> Result<bool, Failure> {
        Ok(self.credentials()?.iter().any(|it| it.id == *id))
    }

    /// Locks the file, and replaces the credentials of `id` with what `edit` leaves of them.
    pub fn edit(
        &self,
        id: &PrincipalId,
        edit: impl FnOnce(&mut Vec<Credential>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let _lock = lock(&self.file.with_extension("lock"))?;
        let mut document = self.read()?;
        let is_own = |it: &mut Credential| it.belongs_to(&self.workspace, id);
        let mut own = document.principals.extract_if(.., is_own).collect();
        edit(&mut own)?;
        document.principals.extend(own);
        self.write(&document)
    }

    pub fn permissions(&self, id: &PrincipalId) -> Result<Permissions, Failure> {
        let principals = self.read()?.principals;
        Ok(permissions_of(
            principals
                .iter()
                .filter(|it| it.belongs_to(&self.workspace, id)),
        ))
    }

    /// Adds `token`, and makes the earlier tokens expire after `overlap_ms`.
    pub fn rotate(
        &self,
        id: &PrincipalId,
        token: &str,
        (overlap_ms, not_after): (u64, Option<Timestamp>),
        now: Timestamp,
    ) -> Result<(), Failure> {
        self.edit(id, |credentials| {
            let mut new = credentials
                .last()
                .cloned()
                .ok_or_else(|| self.not_found(id, &[]))?;
            new.token_hash = token_hash(token);
            new.not_after = not_after.or(new.not_after);
            if !new.is_valid_at(now) {
                let advice = "use `--expires` to specify a later expiry for the new token";
                return Err(Failure::Unsuccessful(format!(
                    "`{id}` has expired: {advice}"
                )));
            }
            let end = now.plus_ms(overlap_ms);
            for earlier in &mut *credentials {
                earlier.not_after = Some(earlier.not_after.map_or(end, |at| at.min(end)));
            }
            credentials.retain(|it| it.is_valid_at(now));
            credentials.push(new);
            Ok(())
        })
    }

    /// Checks that a user administrator other than `id` remains, in the file or among the `recorded` users of the API.
    pub fn check_removal(
        &self,
        id: &PrincipalId,
        recorded: &[PrincipalSummary],
    ) -> Result<(), Failure> {
        let is_revoked = |id: &PrincipalId| {
            recorded
                .iter()
                .any(|it| it.id == *id && it.revoked_at.is_some())
        };
        let declared = self.credentials()?;
        let mut tokens = Vec::new();
        for credential in &declared {
            if manages_users(&permissions_of([credential])) && !is_revoked(&credential.id) {
                tokens.push((credential.id.clone(), credential.not_after));
            }
        }
        for user in recorded {
            let roles = user.roles.iter().filter_map(|it| it.parse().ok()).collect();
            if user.source == PrincipalSource::Api
                && let Some(kind) = user.kind
                && manages_users(&Permissions::new(kind, &roles, user.grants.clone()))
            {
                tokens.extend(user.tokens.iter().map(|it| (user.id.clone(), it.not_after)));
            }
        }
        Administrators::new(tokens, System.now())
            .check_removal(id)
            .map_err(|rejection| Failure::Unsuccessful(rejection.to_string()))
    }

    pub fn not_found(&self, id: &PrincipalId, recorded: &[PrincipalSummary]) -> Failure {
        const LISTED_MAX: usize = 30;
        let credentials = self.credentials().unwrap_or_default();
        let mut known: BTreeSet<_> = credentials.iter().map(|it| it.id.as_str()).collect();
        known.extend(recorded.iter().map(|it| it.id.as_str()));
        let known = match known.len() {
            0 => "nobody".to_owned(),
            1..=LISTED_MAX => Vec::from_iter(known).join(", "),
            number => format!("{number} users: see `user list`"),
        };
        let workspace = &self.workspace;
        Failure::Unsuccessful(format!(
            "`{id}` not found in workspace `{workspace}`, which has {known}"
        ))
    }

    fn read(&self) -> Result<Document, Failure> {
        Ok(Document::read_unexpanded(&self.file).map_err(anyhow::Error::new)?)
    }

    /// Writes the file, preserving its owner and permissions so that the services can still read it.
    fn write(&self, document: &Document) -> Result<(), Failure> {
        let before = fs::metadata(&self.file).ok();
        let bytes = serde_json::to_vec_pretty(document).map_err(anyhow::Error::new)?;
        write_private(&self.file, &bytes)
            .with_context(|| format!("cannot write `{}`", self.file.display()))?;
        if let Some(before) = before {
            let kept = fs::set_permissions(&self.file, before.permissions())
                .and_then(|()| unix::fs::chown(&self.file, Some(before.uid()), Some(before.gid())));
            kept.with_context(|| {
                format!(
                    "cannot restore the owner and permissions of `{}`",
                    self.file.display()
                )
            })?;
        }
        Ok(())
    }
}

/// Returns the combined permissions of one user's credentials.
pub fn permissions_of<'a>(credentials: impl IntoIterator<Item = &'a Credential>) -> Permissions {
    let mut all = Permissions::default();
    for credential in credentials {
        let own = Permissions::new(
            credential.kind,
            &credential.roles,
            credential.grants.clone(),
        );
        all.roles.extend(own.roles);
        all.grants.extend(own.grants);
        all.effective_grants.extend(own.effective_grants);
    }
    all
}

fn lock(path: &Path) -> Result<File, Failure> {
    let shown = path.display();
    let file = fs::OpenOptions::new()
        .create(true)
        .truncate(false)
        .write(true)
        .open(path)
        .with_context(|| format!("cannot open `{shown}`"))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(Failure::Unsuccessful(
            "another command is modifying the principals file: try again".to_owned(),
        )),
        Err(TryLockError::Error(error)) => {
            Err(anyhow::Error::new(error).context(format!("cannot lock `{shown}`")))?
        }
    }
}
