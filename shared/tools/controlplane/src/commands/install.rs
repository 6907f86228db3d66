//! `install`, the only command that creates streams, and `broker-config`, which prints the matching broker
//! configuration.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use auth::principals::Document;
use client::{
    context::{BrokerUrl, NatsTls},
    failure::Failure,
};
use contracts::ids::WorkspaceId;
use edge::config::archive;
use journal::{
    broker::{ServerConfig, ServerTls},
    jetstream::{ConnectOptions, InstallOptions, InstallReport},
    layout::StreamCount,
};
use ops::{
    included::IncludeDirectory,
    install::{
        Attachment, DurabilityLevel, Switch, attach_storage, describe_changes, install,
        parse_stream_count,
    },
    storage::{StorageArgs, describe},
    users::{EventScope, INSTALLER, Passwords, UserInputs, callers, principal_users, users},
};
use serde_json::json;
use terminal::{
    screen::{Screen, print_line},
    session::GlobalArgs,
};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Broker URL, or a comma-separated list of URLs
    #[arg(long, value_name = "URL")]
    nats_url: BrokerUrl,
    /// Broker user to install as
    #[arg(long, default_value = INSTALLER, value_name = "NAME", requires = "nats_password_file")]
    nats_user: String,
    /// File that contains the user's password or NATS JWT credentials (`.creds`)
    #[arg(long, value_name = "FILE")]
    nats_password_file: Option<PathBuf>,
    #[command(flatten)]
    nats_tls: NatsTls,
    /// Number of streams to partition executions across: 1, 2, 4, 8, 16, 32 or 64. It cannot be changed later
    #[arg(long, default_value = "1", value_parser = parse_stream_count)]
    streams: StreamCount,
    /// Number of replicas of each stream: 1, or 3 on a cluster; defaults to the current setting, or 1 for a new log
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u8).range(1..=5))]
    replicas: Option<u8>,
    /// Durability that every server must be configured for. The broker does not report it, so this only prints a
    /// reminder; `controlplane broker-config` generates the configuration
    #[arg(long, value_enum, default_value_t = DurabilityLevel::Disk)]
    durability: DurabilityLevel,
    /// Republish stored events under `events.` for read-only subscribers; defaults to the current setting, or off
    /// for a new log
    #[arg(long, value_enum, value_name = "on|off", num_args = 0..=1, default_missing_value = "on", hide_possible_values = true)]
    republish: Option<Switch>,
    /// Principals file that intake reads; each workspace in it gets an inbox for intents published over NATS, and an
    /// outbox for their outcomes
    #[arg(long, value_name = "FILE")]
    principals: Option<PathBuf>,
    #[command(flatten)]
    storage: StorageArgs,
    /// The archiver's password, for `--storage` [default: beside the installer's]
    #[arg(long, value_name = "FILE")]
    archiver_password_file: Option<PathBuf>,
}

impl Args {
    fn options(&self, user: &str, password_file: Option<&Path>) -> Result<ConnectOptions, Failure> {
        let options = ConnectOptions::new(&self.nats_url, user)
            .streams(self.streams)
            .tls(self.nats_tls.options()?);
        let Some(file) = password_file else {
            return Ok(options);
        };
        let password = fs::read_to_string(file).map_err(|error| {
            Failure::Usage(format!("cannot read `{}`: {error}", file.display()))
        })?;
        Ok(options.credentials(user, password.trim_end()))
    }

    fn archiver_options(&self) -> Result<ConnectOptions, Failure> {
        let name = ops::users::password_file(archive::USER);
        let beside = self
            .nats_password_file
            .as_ref()
            .map(|it| it.with_file_name(name));
        let file = self.archiver_password_file.clone().or(beside);
        self.options(archive::USER, file.as_deref())
            .map_err(|failure| {
                Failure::Usage(format!(
                    "{failure}\nspecify the archiver's password with `--archiver-password-file`"
                ))
            })
    }
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let options = args.options(&args.nats_user, args.nats_password_file.as_deref())?;
    let archiver = args
        .storage
        .is_specified()
        .then(|| args.archiver_options())
        .transpose()?;
    let install_options = InstallOptions {
        replicas: args.replicas,
        republish: args.republish.map(Switch::is_on),
        inboxes: read_principals(args.principals.as_deref())?.workspaces(),
        ..InstallOptions::new(args.streams)
    };
    let installed = install(&options, install_options).await?;
    let storage = match archiver {
        Some(archiver) => Some(attach_storage(&options, &archiver, &args.storage).await?),
        None => None,
    };
    print_summary(global.screen(), &args, &installed, storage.as_ref());
    for warning in storage.iter().flat_map(|it| &it.warnings) {
        global
            .screen()
            .with_notes_to_stderr()
            .note("warning", warning);
    }
    Ok(())
}

fn print_summary(
    screen: Screen,
    args: &Args,
    installed: &InstallReport,
    storage: Option<&Attachment>,
) {
    let report = json!({
        "made": installed.created,
        "changed": installed.changed,
        "removed": installed.removed,
        "streams": args.streams.get(),
        "replicas": installed.replicas,
        "durability": args.durability,
        "storage": storage.map(|it| &it.settings),
    });
    screen.print_result(&report, || {
        let changes = describe_changes(installed);
        let durability = match args.durability {
            DurabilityLevel::Process => "durability process: the broker's default settings are sufficient",
            DurabilityLevel::Disk => {
                "durability disk: every server needs nats-server 2.15 or newer and `sync_interval: always` \
                 in its `jetstream` block, and every service needs `CONTROL_PLANE_DURABILITY=disk` in its \
                 environment"
            }
        };
        let storage = storage.map(|it| format!("\nstorage {}", describe(&it.settings)));
        format!("{changes}\n{durability}{}", storage.unwrap_or_default())
    });
}

#[derive(Debug, clap::Args)]
pub struct BrokerConfigArgs {
    /// Directory with one password file per broker user; missing passwords are generated
    #[arg(long, value_name = "DIR")]
    passwords: PathBuf,
    /// Write the accounts to this directory, for an existing server to include, instead of printing a configuration
    #[arg(long, value_name = "DIR", conflicts_with_all = ["listen", "store", "encrypt_store", "durability", "tls_cert"])]
    include: Option<PathBuf>,
    #[arg(long, default_value = "127.0.0.1:4222")]
    listen: String,
    /// Directory where the broker stores streams
    #[arg(long, value_name = "DIR", required_unless_present = "include")]
    store: Option<String>,
    /// Encrypt the store with the key in the broker's environment variable `NATS_STORE_KEY`
    #[arg(long)]
    encrypt_store: bool,
    #[arg(long, default_value = "1", value_parser = parse_stream_count)]
    streams: StreamCount,
    #[arg(long, value_enum, default_value_t = DurabilityLevel::Disk)]
    durability: DurabilityLevel,
    /// Workspace whose skills the user `worker` serves. Each further `--workspace`, and each other workspace in the
    /// principals file, gets a user `worker-<workspace>` that serves all of its skills
    #[arg(long = "workspace", default_value = "demo", value_name = "WORKSPACE")]
    workspaces: Vec<WorkspaceId>,
    /// Restrict the user `worker` to this entry point, as in `entryPoint: nats:<name>`; may be repeated [default: all
    /// skills of its workspace]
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
        default_missing_value = EventScope::WILDCARD,
        hide_default_value = true,
        value_parser = EventScope::parse
    )]
    events_reader: Option<EventScope>,
}

/// Prints a broker configuration with a least-privilege user for each service and an account for each principal.
pub fn broker_config(args: &BrokerConfigArgs) -> Result<(), Failure> {
    fs::create_dir_all(&args.passwords)
        .with_context(|| format!("cannot create `{}`", args.passwords.display()))?;
    let passwords = Passwords(args.passwords.clone());
    let principals = read_principals(args.principals.as_deref())?;
    let mut workers = principals.workspaces();
    workers.extend(args.workspaces.iter().cloned());
    let inputs = UserInputs {
        inboxes: principals.workspaces(),
        streams: args.streams,
        workspace: args.workspaces.first().context("specify `--workspace`")?,
        entry_points: Some(args.serves.as_slice()).filter(|it| !it.is_empty()),
        workers,
        events_reader: args.events_reader.clone(),
    };
    let users = users(&passwords, &inputs)?;
    let callers = principal_users(&passwords, &callers(&principals))?;
    if let Some(path) = &args.include {
        let directory = IncludeDirectory(path.clone());
        if let Some(file) = directory.foreign_accounts(&users)? {
            return Err(Failure::Usage(format!(
                "`{}` has other passwords, so replacing it would lock out the control plane that uses them: specify its \
                 directory with `--passwords`, or delete this file first",
                file.display()
            )));
        }
        directory.write(&users, &callers)?;
        print_line(&format!("wrote `{}`", path.display()));
        print_line(&directory.instructions(&[]));
        return Ok(());
    }
    let config = ServerConfig {
        listen: args.listen.clone(),
        data_directory: args.store.clone().context("specify `--store`")?,
        encrypts_store: args.encrypt_store,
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
        users,
        callers,
    };
    print_line(config.render().trim_end());
    Ok(())
}

fn read_principals(file: Option<&Path>) -> Result<Document, Failure> {
    let document = file.map(Document::read).transpose();
    Ok(document.map_err(anyhow::Error::new)?.unwrap_or_default())
}
