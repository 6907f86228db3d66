//! `install`, the only command that creates streams, and `broker-config`, which prints the matching broker
//! configuration.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use contracts::{canonical::Digest, event::Service, ids::WorkspaceId};
use edge::{config::archive, principals::Document};
use host::clock::{Ambient as _, System};
use journal::{
    broker::{Durability, ServerConfig, ServerTls, User},
    jetstream::{self, ConnectOptions, InstallOptions, Installed},
    layout::StreamCount,
    permissions::{self, OPERATOR, Permissions, caller_name},
};
use serde_json::json;

use crate::{
    context::{NatsTls, write_private},
    failure::Failure,
    log::refused,
    screen::{Screen, put},
    session::Global,
};

/// The broker user that creates streams.
pub const INSTALLER: &str = "installer";
/// The broker user that writes backups.
pub const BACKUP: &str = "backup";
/// The broker user of a workspace's workers.
pub const WORKER: &str = "worker";
/// The broker user that subscribes to republished events.
pub const EVENTS_READER: &str = "events-reader";

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Broker URL, or a comma-separated list of URLs
    #[arg(long, value_name = "URL")]
    nats_url: String,
    /// Broker user to install as
    #[arg(long, default_value = INSTALLER, value_name = "NAME", requires = "nats_password_file")]
    nats_user: String,
    /// File that contains the user's password or NATS JWT credentials (`.creds`)
    #[arg(long, value_name = "FILE")]
    nats_password_file: Option<PathBuf>,
    #[command(flatten)]
    nats_tls: NatsTls,
    /// Number of streams to partition executions across: 1, 2, 4, 8, 16, 32 or 64. It cannot be changed later
    #[arg(long, default_value = "1", value_parser = stream_count)]
    streams: StreamCount,
    /// Number of replicas of each stream: 1, or 3 on a cluster; defaults to the current setting, or 1 for a new log
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u8).range(1..=5))]
    replicas: Option<u8>,
    /// Durability that every server must be configured for. The broker does not report it, so this only prints a
    /// reminder; `controlplane broker-config` generates the configuration
    #[arg(long, value_enum, default_value_t = Survives::Disk)]
    durability: Survives,
    /// Republish stored events under `events.` for read-only subscribers; defaults to the current setting, or off
    /// for a new log
    #[arg(long, value_enum, value_name = "on|off", num_args = 0..=1, default_missing_value = "on", hide_possible_values = true)]
    republish: Option<Switch>,
    /// Principals file that intake reads; each workspace in it gets an inbox for intents published over NATS
    #[arg(long, value_name = "FILE")]
    principals: Option<PathBuf>,
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum Switch {
    On,
    Off,
}

impl Switch {
    pub fn is_on(self) -> bool {
        self == Self::On
    }
}

/// The kind of failure that an acknowledged event survives.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum Survives {
    /// Events survive kill -9 of any process
    Process,
    /// Events survive a power failure because each is fsynced before it is acknowledged; requires nats-server 2.15
    /// or newer
    Disk,
}

impl Survives {
    pub fn durability(self) -> Durability {
        match self {
            Self::Process => Durability::Process,
            Self::Disk => Durability::Disk,
        }
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Process => "process",
            Self::Disk => "disk",
        }
    }
}

pub async fn run(args: Args, global: &Global) -> Result<(), Failure> {
    let mut options = ConnectOptions::new(&args.nats_url, &args.nats_user)
        .streams(args.streams)
        .tls(args.nats_tls.options()?);
    if let Some(file) = &args.nats_password_file {
        let password = fs::read_to_string(file).map_err(|error| {
            Failure::Usage(format!("cannot read `{}`: {error}", file.display()))
        })?;
        options = options.credentials(&args.nats_user, password.trim_end());
    }
    let asked = InstallOptions {
        replicas: args.replicas,
        republish: args.republish.map(Switch::is_on),
        inboxes: document(args.principals.as_deref())?.workspaces(),
        ..InstallOptions::new(args.streams)
    };
    let installed = install(&options, asked).await?;
    tell(global.screen(), &args, &installed);
    Ok(())
}

/// Creates missing streams, and enables or disables republishing.
pub async fn install(
    options: &ConnectOptions,
    asked: InstallOptions,
) -> Result<Installed, Failure> {
    jetstream::install(options, asked).await.map_err(refused)
}

/// Describes the changes that were made.
pub fn done(installed: &Installed) -> String {
    let Installed {
        made,
        changed,
        removed,
        replicas: _,
    } = installed;
    let parts = [
        ("created", made),
        ("changed", changed),
        ("removed", removed),
    ];
    let parts: Vec<String> = parts
        .into_iter()
        .filter(|(_, names)| !names.is_empty())
        .map(|(what, names)| format!("{what} {}", names.join(", ")))
        .collect();
    if parts.is_empty() {
        "all streams are up to date".to_owned()
    } else {
        parts.join("; ")
    }
}

fn tell(screen: Screen, args: &Args, installed: &Installed) {
    let report = json!({
        "made": installed.made,
        "changed": installed.changed,
        "removed": installed.removed,
        "streams": args.streams.get(),
        "replicas": installed.replicas,
        "durability": args.durability,
    });
    screen.answer(&report, || {
        let made = done(installed);
        let durability = match args.durability {
            Survives::Process => "durability process: the broker's default settings are sufficient",
            Survives::Disk => {
                "durability disk: every server needs nats-server 2.15 or newer and `sync_interval: always` \
                 in its `jetstream` block, and every service needs `CONTROL_PLANE_DURABILITY=disk` in its \
                 environment"
            }
        };
        format!("{made}\n{durability}")
    });
}

#[derive(Debug, clap::Args)]
pub struct BrokerConfigArgs {
    /// Directory with one password file per broker user; missing passwords are generated
    #[arg(long, value_name = "DIR")]
    passwords: PathBuf,
    #[arg(long, default_value = "127.0.0.1:4222")]
    listen: String,
    /// Directory where the broker stores streams
    #[arg(long, value_name = "DIR")]
    store: String,
    #[arg(long, default_value = "1", value_parser = stream_count)]
    streams: StreamCount,
    #[arg(long, value_enum, default_value_t = Survives::Disk)]
    durability: Survives,
    /// Workspace whose skills the worker serves
    #[arg(long, default_value = "demo")]
    workspace: WorkspaceId,
    /// Entry point that the worker serves, as in `entryPoint: nats:<name>`; may be repeated
    #[arg(long, value_name = "NAME")]
    serves: Vec<String>,
    /// Principals file that intake and the projector read; each principal in it can connect over NATS
    #[arg(long, value_name = "FILE")]
    principals: Option<PathBuf>,
    /// Path on the broker's host to its certificate chain (PEM); if set, the broker accepts only TLS connections
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<String>,
    /// Private key of the broker's certificate
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<String>,
    /// Require client certificates issued by the CAs in this file
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_client_ca: Option<String>,
    /// Add an `events-reader` user that can only subscribe to republished events, in the given workspace or in all
    /// workspaces
    #[arg(
        long,
        value_name = "WORKSPACE",
        num_args = 0..=1,
        default_missing_value = Heard::EVERYWHERE,
        hide_default_value = true,
        value_parser = Heard::parse
    )]
    events_reader: Option<Heard>,
}

/// Prints a broker configuration with a least-privilege user for each service and an account for each principal.
pub fn broker_config(args: &BrokerConfigArgs) -> Result<(), Failure> {
    fs::create_dir_all(&args.passwords)
        .with_context(|| format!("cannot create `{}`", args.passwords.display()))?;
    let passwords = Passwords(args.passwords.clone());
    let principals = document(args.principals.as_deref())?;
    let known = Known {
        principals: &principals,
        streams: args.streams,
        workspace: &args.workspace,
        serves: &args.serves,
        events_reader: args.events_reader.clone(),
    };
    let config = ServerConfig {
        listen: args.listen.clone(),
        data_directory: args.store.clone(),
        durability: args.durability.durability(),
        tls: args
            .tls_cert
            .clone()
            .zip(args.tls_key.clone())
            .map(|(cert_file, key_file)| ServerTls {
                cert_file,
                key_file,
                client_ca_file: args.tls_client_ca.clone(),
            }),
        users: users(&passwords, &known)?,
        callers: callers(&passwords, &principals)?,
    };
    put(config.render().trim_end());
    Ok(())
}

fn document(file: Option<&Path>) -> Result<Document, Failure> {
    let document = file.map(Document::read).transpose();
    Ok(document.map_err(anyhow::Error::new)?.unwrap_or_default())
}

/// The longest user name that is used directly as a file name. With `.password` appended, it stays below the
/// 255-byte file system limit.
const FILE_NAME_BYTES_MAX: usize = 240;

/// Returns the name of a user's password file: the user name, or a prefix of it plus its SHA-256 if it is too long.
/// User names cannot contain `~`, so two users never share a file.
pub fn password_file(user: &str) -> String {
    if user.len() <= FILE_NAME_BYTES_MAX {
        return format!("{user}.password");
    }
    let beginning: String = user.chars().take(100).collect();
    let digest = Digest::of(user.as_bytes());
    format!("{beginning}~{digest}.password")
}

/// A directory with one password per file, readable only by the owner.
#[derive(Debug, Clone)]
pub struct Passwords(pub PathBuf);

impl Passwords {
    pub fn file(&self, user: &str) -> PathBuf {
        self.0.join(password_file(user))
    }

    /// Reads a user's password, generating one if it is missing.
    pub fn of(&self, user: &str) -> anyhow::Result<String> {
        let file = self.file(user);
        match fs::read_to_string(&file) {
            Ok(text) => Ok(text.trim_end().to_owned()),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                let password = random_text();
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

/// Returns 32 random bytes in hexadecimal.
pub fn random_text() -> String {
    Digest::from_bytes(System.random_bytes()).to_string()
}

/// The workspaces whose republished events a user may read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Heard {
    Everywhere,
    In(WorkspaceId),
}

impl Heard {
    /// The value that selects all workspaces. It cannot be a workspace name.
    const EVERYWHERE: &'static str = "*";

    fn parse(text: &str) -> Result<Self, String> {
        if text == Self::EVERYWHERE {
            return Ok(Self::Everywhere);
        }
        let workspace = text.parse::<WorkspaceId>();
        workspace.map(Self::In).map_err(|error| error.to_string())
    }

    fn workspace(&self) -> Option<&WorkspaceId> {
        match self {
            Self::Everywhere => None,
            Self::In(workspace) => Some(workspace),
        }
    }
}

/// The inputs that determine the broker's users.
pub struct Known<'a> {
    pub streams: StreamCount,
    pub principals: &'a Document,
    /// The workspace whose skills the workers serve, at the entry points in `serves`.
    pub workspace: &'a WorkspaceId,
    pub serves: &'a [String],
    /// The events that the `events-reader` user may subscribe to. If `None`, that user does not exist.
    pub events_reader: Option<Heard>,
}

/// Returns the permissions of the broker users: one user for each service, one for a workspace's workers, and one
/// each for installing, archiving, backups and reading.
pub fn allowed(known: &Known<'_>) -> BTreeMap<String, Permissions> {
    let streams = known.streams;
    let serves = known.serves.iter().map(String::as_str);
    let worker = permissions::worker(WORKER, known.workspace, serves);
    let inboxes = known.principals.workspaces();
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
    if let Some(heard) = &known.events_reader {
        let reader = permissions::events_reader(heard.workspace());
        allowed.insert(EVENTS_READER.to_owned(), reader);
    }
    allowed
}

/// Returns the broker users with their passwords, generating any that are missing.
pub fn users(passwords: &Passwords, known: &Known<'_>) -> anyhow::Result<Vec<User>> {
    allowed(known)
        .into_iter()
        .map(|(name, permissions)| {
            Ok(User {
                password: passwords.of(&name)?,
                name,
                permissions,
            })
        })
        .collect()
}

/// Returns a broker user for each principal, each in a separate account.
pub fn callers(passwords: &Passwords, principals: &Document) -> anyhow::Result<Vec<User>> {
    let mut named: BTreeMap<String, User> = BTreeMap::new();
    // A principal may hold several credentials.
    for held in &principals.principals {
        let name = caller_name(&held.workspace, &held.id);
        let password = passwords.of(&name)?;
        named.insert(name, User::caller(&held.workspace, &held.id, password));
    }
    Ok(named.into_values().collect())
}

pub fn stream_count(text: &str) -> Result<StreamCount, String> {
    let count: u8 = text
        .parse()
        .map_err(|_| "use 1, 2, 4, 8, 16, 32 or 64".to_owned())?;
    StreamCount::try_new(count).map_err(|error| error.to_string())
}
