//! The broker's users, with their permissions and passwords.

use std::{collections::BTreeMap, fs, path::PathBuf};

use anyhow::Context as _;
use auth::principals::Document;
use client::secrets::{random_secret, write_private};
use contracts::{canonical::Digest, event::Service, ids::WorkspaceId};
use edge::config::archive;
use journal::{
    broker::User,
    layout::StreamCount,
    permissions::{self, OPERATOR, Permissions, caller_name},
};

/// The broker user that creates streams.
pub const INSTALLER: &str = "installer";

/// The broker user that writes backups.
pub const BACKUP: &str = "backup";

/// The broker user of a workspace's workers.
pub const WORKER: &str = "worker";

/// The broker user that subscribes to republished events.
pub const EVENTS_READER: &str = "events-reader";

/// The longest user name that is used directly as a file name. With `.password` appended, it stays below the
/// 255-byte file system limit.
pub const FILE_NAME_BYTES_MAX: usize = 240;

/// Returns the name of a user's password file: the user name, or a prefix of it plus its SHA-256 if it is too long.
/// User names cannot contain `~`, so two users never share a file.
pub fn password_file(user: &str) -> String {
    if user.len() <= FILE_NAME_BYTES_MAX {
        return format!("{user}.password");
    }
    let prefix: String = user.chars().take(100).collect();
    let digest = Digest::of(user.as_bytes());
    format!("{prefix}~{digest}.password")
}

/// A directory with one password per file, readable only by the owner.
#[derive(Debug, Clone)]
pub struct Passwords(pub PathBuf);

impl Passwords {
    pub fn file(&self, user: &str) -> PathBuf {
        self.0.join(password_file(user))
    }

    /// Reads a user's password, generating one if it is missing.
    pub fn read_or_generate(&self, user: &str) -> anyhow::Result<String> {
        let file = self.file(user);
        match fs::read_to_string(&file) {
            Ok(text) => Ok(text.trim_end().to_owned()),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                let password = random_secret();
                write_private(&file, password.as_bytes())
                    .with_context(|| format!("cannot write `{}`", file.display()))?;
                Ok(password)
            }
            Err(error) => {
                Err(anyhow::Error::new(error).context(format!("cannot read `{}`", file.display())))
            }
        }
    }
}

/// The workspaces whose republished events a user may read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EventScope {
    AllWorkspaces,
    Workspace(WorkspaceId),
}

impl EventScope {
    /// The value that selects all workspaces. It cannot be a workspace name.
    pub const WILDCARD: &'static str = "*";

    pub fn parse(text: &str) -> Result<Self, String> {
        if text == Self::WILDCARD {
            return Ok(Self::AllWorkspaces);
        }
        let workspace = text.parse::<WorkspaceId>();
        workspace
            .map(Self::Workspace)
            .map_err(|error| error.to_string())
    }

    fn workspace(&self) -> Option<&WorkspaceId> {
        match self {
            Self::AllWorkspaces => None,
            Self::Workspace(workspace) => Some(workspace),
        }
    }
}

/// The inputs that determine the broker's users.
pub struct UserInputs<'a> {
    pub streams: StreamCount,
    pub principals: &'a Document,
    /// The workspace whose skills the workers serve, at the entry points in `entry_points`.
    pub workspace: &'a WorkspaceId,
    pub entry_points: &'a [String],
    /// The events that the `events-reader` user may subscribe to. If `None`, that user does not exist.
    pub events_reader: Option<EventScope>,
}

/// Returns the permissions of the broker users: one user for each service, one for a workspace's workers, and one
/// each for installing, archiving, backups and reading.
pub fn user_permissions(inputs: &UserInputs<'_>) -> BTreeMap<String, Permissions> {
    let streams = inputs.streams;
    let serves = inputs.entry_points.iter().map(String::as_str);
    let worker = permissions::worker(WORKER, inputs.workspace, serves);
    let inboxes = inputs.principals.workspaces();
    let mut allowed: BTreeMap<String, Permissions> = Service::ALL
        .into_iter()
        .map(|service| {
            (
                service.to_string(),
                permissions::for_service(service, streams, &inboxes),
            )
        })
        .collect();
    allowed.insert(INSTALLER.to_owned(), permissions::installer(INSTALLER));
    allowed.insert(BACKUP.to_owned(), permissions::backup(BACKUP));
    allowed.insert(OPERATOR.to_owned(), permissions::reader(streams));
    allowed.insert(WORKER.to_owned(), worker);
    let archiver = permissions::archiver(archive::USER, streams);
    allowed.insert(archive::USER.to_owned(), archiver);
    if let Some(scope) = &inputs.events_reader {
        let reader = permissions::events_reader(scope.workspace());
        allowed.insert(EVENTS_READER.to_owned(), reader);
    }
    allowed
}

/// Returns the broker users with their passwords, generating any that are missing.
pub fn users(passwords: &Passwords, inputs: &UserInputs<'_>) -> anyhow::Result<Vec<User>> {
    user_permissions(inputs)
        .into_iter()
        .map(|(name, permissions)| {
            Ok(User {
                password: passwords.read_or_generate(&name)?,
                name,
                permissions,
            })
        })
        .collect()
}

/// Returns a broker user for each principal, each in a separate account.
pub fn principal_users(passwords: &Passwords, principals: &Document) -> anyhow::Result<Vec<User>> {
    let mut named: BTreeMap<String, User> = BTreeMap::new();
    // A principal may have several credentials, so deduplicate by user name.
    for credential in &principals.principals {
        let name = caller_name(&credential.workspace, &credential.id);
        let password = passwords.read_or_generate(&name)?;
        named.insert(
            name,
            User::caller(&credential.workspace, &credential.id, password),
        );
    }
    Ok(named.into_values().collect())
}
