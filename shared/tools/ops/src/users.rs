//! The broker's users, with their permissions and passwords.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::PathBuf,
};

use anyhow::Context as _;
use auth::principals::Document;
use client::secrets::{random_secret, write_private};
use contracts::{
    canonical::Digest,
    event::Service,
    ids::{PrincipalId, WorkspaceId},
    truncate,
};
use edge::config::archive;
use journal::{
    broker::{Caller, User},
    layout::StreamCount,
    permissions::{self, OPERATOR, Permissions, caller_name},
};

/// The broker user that creates streams.
pub const INSTALLER: &str = "installer";

/// The broker user that writes backups.
pub const BACKUP: &str = "backup";

/// The broker user of the first workspace's workers.
pub const WORKER: &str = "worker";

/// The broker user of the gateway.
pub const GATEWAY: &str = contracts::runner::GATEWAY;

/// The lowest cost. The passwords have 256 random bits, so a higher one would only delay connections.
const BCRYPT_COST: u32 = 4;

pub(crate) const WORKER_PREFIX: &str = "worker-";

/// Returns the broker user of an additional workspace's workers. Unlike a principal's user, it contains no dot.
pub fn worker_name(workspace: &WorkspaceId) -> String {
    format!("{WORKER_PREFIX}{workspace}")
}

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
    let prefix = truncate::chars(user, 100);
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

    /// Returns the additional workspaces whose workers have a password.
    pub fn worker_workspaces(&self) -> BTreeSet<WorkspaceId> {
        let workspace = |entry: fs::DirEntry| {
            let file = entry.file_name().into_string().ok()?;
            let name = file
                .strip_prefix(WORKER_PREFIX)?
                .strip_suffix(".password")?;
            name.parse().ok()
        };
        let entries = fs::read_dir(&self.0).into_iter().flatten().flatten();
        entries.filter_map(workspace).collect()
    }

    /// Reads a user's password, generating one if it is missing.
    pub fn read_or_generate(&self, user: &str) -> anyhow::Result<String> {
        let file = self.file(user);
        match fs::read_to_string(&file) {
            // The broker would accept this user without a password.
            Ok(text) if text.trim().is_empty() => Err(anyhow::anyhow!(
                "the password file `{}` is empty: write the password to it, or delete it to generate a new one",
                file.display()
            )),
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
    /// The workspaces that have an inbox.
    pub inboxes: BTreeSet<WorkspaceId>,
    /// The workspace whose skills the user `worker` serves.
    pub workspace: &'a WorkspaceId,
    /// The entry points that the user `worker` serves. If `None`, it serves every skill of its workspace.
    pub entry_points: Option<&'a [String]>,
    /// The workspaces that need workers. Each gets a user that serves all its skills, except for `workspace` and for
    /// `global`, whose shared skills are served in the workspaces that call them.
    pub workers: BTreeSet<WorkspaceId>,
    /// The events that the `events-reader` user may subscribe to. If `None`, that user does not exist.
    pub events_reader: Option<EventScope>,
}

/// Returns the permissions of the broker users: one user for each service, one for each workspace's workers, and one
/// each for the gateway, installing, archiving, backups and reading.
pub fn user_permissions(inputs: &UserInputs<'_>) -> BTreeMap<String, Permissions> {
    let streams = inputs.streams;
    let worker = match inputs.entry_points {
        Some(names) => {
            permissions::worker(WORKER, inputs.workspace, names.iter().map(String::as_str))
        }
        None => permissions::workspace_worker(WORKER, inputs.workspace),
    };
    let mut allowed: BTreeMap<String, Permissions> = Service::ALL
        .into_iter()
        .map(|service| {
            (
                service.to_string(),
                permissions::for_service(service, streams, &inputs.inboxes),
            )
        })
        .collect();
    allowed.insert(INSTALLER.to_owned(), permissions::installer(INSTALLER));
    allowed.insert(BACKUP.to_owned(), permissions::backup(BACKUP));
    allowed.insert(OPERATOR.to_owned(), permissions::reader(streams));
    allowed.insert(GATEWAY.to_owned(), permissions::gateway(GATEWAY));
    allowed.insert(WORKER.to_owned(), worker);
    for workspace in inputs
        .workers
        .iter()
        .filter(|it| *it != inputs.workspace && !it.is_global())
    {
        let name = worker_name(workspace);
        let worker = permissions::workspace_worker(&name, workspace);
        allowed.insert(name, worker);
    }
    let archiver = permissions::archiver(archive::USER, streams, &inputs.inboxes);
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

/// The principals that have a broker user.
pub type Callers = BTreeSet<(WorkspaceId, PrincipalId)>;

pub fn callers(principals: &Document) -> Callers {
    let credentials = principals.principals.iter();
    credentials
        .map(|it| (it.workspace.clone(), it.id.clone()))
        .collect()
}

/// Returns a broker user for each principal, each in a separate account.
pub fn principal_users(passwords: &Passwords, callers: &Callers) -> anyhow::Result<Vec<Caller>> {
    let user = |(workspace, id): &(WorkspaceId, PrincipalId)| {
        let password = passwords.read_or_generate(&caller_name(workspace, id))?;
        Ok(Caller::new(workspace, id, password))
    };
    callers.iter().map(user).collect()
}

/// Replaces each password with its bcrypt hash. The hashes are the same in every run, so that an unchanged configuration
/// has the same content.
pub fn hash_passwords(users: &mut [User], callers: &mut [Caller]) -> anyhow::Result<()> {
    let users = users
        .iter_mut()
        .map(|it| (it.name.clone(), &mut it.password));
    let callers = callers.iter_mut().map(|it| (it.name(), &mut it.password));
    for (name, password) in users.chain(callers) {
        let digest = Digest::of(name.as_bytes());
        let Some(salt) = digest.bytes().first_chunk().copied() else {
            unreachable!("a digest is longer than a salt")
        };
        let hash = bcrypt::hash_with_salt(&*password, BCRYPT_COST, salt)
            .map_err(|error| anyhow::anyhow!("cannot hash the password of `{name}`: {error}"))?;
        *password = hash.to_string();
    }
    Ok(())
}
