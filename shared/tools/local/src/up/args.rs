//! The options of `up`.

use std::{ffi::OsString, net::Ipv4Addr, net::SocketAddr, path::Path, path::PathBuf};

use client::{
    context::{BrokerUrl, DEFAULT_FILE, NatsTls, absolute},
    failure::Failure,
};
use contracts::ids::{PrincipalId, WorkspaceId};
use edge::config::names;
use journal::layout::StreamCount;
use ops::{
    install::{DurabilityLevel, Switch, parse_stream_count},
    storage::StorageArgs,
};

use crate::listener::{TlsArgs, parse_listen_address};

#[derive(Debug, Clone, Default, clap::Args)]
pub struct Args {
    /// Project file to apply, now and whenever it is saved [default: controlplane.yaml, if it exists]
    #[arg(long, value_name = "FILE")]
    pub project: Option<PathBuf>,
    /// Apply the project file at this start without a confirmation
    #[arg(long, short)]
    pub yes: bool,
    /// Data directory
    #[arg(
        long,
        value_name = "DIR",
        default_value = ".control-plane",
        env = "CONTROL_PLANE_DATA",
        hide_env_values = true
    )]
    pub data: PathBuf,
    /// Use the broker at this URL instead of starting one
    #[arg(long, value_name = "URL")]
    pub nats_url: Option<BrokerUrl>,
    /// Directory with one password file per user of that broker, as written by `broker-config`
    #[arg(long, value_name = "DIR", requires = "nats_url")]
    pub nats_passwords: Option<PathBuf>,
    /// Join that broker: write the accounts that its configuration must include to this directory, and wait until it
    /// has loaded them; saved with `--nats-url` for later starts
    #[arg(
        long,
        value_name = "DIR",
        requires = "nats_url",
        conflicts_with = "nats_passwords"
    )]
    pub nats_include: Option<PathBuf>,
    /// Add a service that publishes intents over NATS and receives their outcomes; may be repeated
    #[arg(long = "publisher", value_name = "ID")]
    pub publishers: Vec<PrincipalId>,
    /// Add a service that subscribes to views over NATS; may be repeated
    #[arg(long = "dashboard", value_name = "ID")]
    pub dashboards: Vec<PrincipalId>,
    #[command(flatten)]
    pub nats_tls: NatsTls,
    /// Path to nats-server [default: version 2.12 or newer from PATH, otherwise a downloaded copy]
    #[arg(
        long,
        value_name = "FILE",
        env = "CONTROL_PLANE_NATS_SERVER",
        hide_env_values = true
    )]
    pub nats_server: Option<PathBuf>,
    /// Number of streams to partition executions across; fixed at the first start [default: 1]
    #[arg(long, value_parser = parse_stream_count)]
    pub streams: Option<StreamCount>,
    /// Which kind of failure an acknowledged event must survive [default: process]
    #[arg(long, value_enum)]
    pub durability: Option<DurabilityLevel>,
    /// Encrypt the broker's store and the storage with this key, or decrypt them with `off`
    /// [default: the previous key, if any]
    #[arg(long, value_name = "FILE", conflicts_with = "nats_url")]
    pub store_key: Option<FileOrOff>,
    #[command(flatten)]
    pub storage: StorageArgs,
    /// Erase only at these times: a UTC cron expression, or `off`; saved for later starts [default: `auto`, which
    /// erases requests at once]
    #[arg(long, value_name = "CRON", value_parser = super::erasure_schedule::validate)]
    pub erase_at: Option<String>,
    /// Address of the API; port 0 picks a free port and reuses it on later starts [default: the previous address,
    /// 127.0.0.1:8080, or a free port]
    #[arg(long, value_name = "ADDRESS", value_parser = parse_listen_address)]
    pub listen: Option<SocketAddr>,
    #[command(flatten)]
    pub encryption: TlsArgs,
    /// CA certificates that clients of the context use to verify `--tls-cert`; defaults to the system's trusted CAs
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub tls_ca: Option<PathBuf>,
    /// Workspace of the generated identities [default: demo]
    #[arg(long)]
    pub workspace: Option<WorkspaceId>,
    /// Serve the skills in this bridge file, as written by `skill import`; or `off`; may be repeated, and is
    /// saved for later starts
    #[arg(long = "bridge", value_name = "FILE")]
    pub bridges: Vec<FileOrOff>,
    /// Let administrators connect tools at private addresses, such as localhost, in the console
    #[arg(long)]
    pub allow_private_tools: bool,
    /// Draft plans for plain-text intents with the language model that this file specifies, or `off`; saved for later
    /// starts
    #[arg(long, value_name = "FILE")]
    pub drafter: Option<FileOrOff>,
    /// Entry point that the worker's broker user may serve. Accepted for compatibility and has no effect, because
    /// that user may serve every skill in the workspace
    #[arg(long, value_name = "NAME", hide = true)]
    pub serves: Vec<String>,
    /// The number of further instances of each service. Only the benchmark sets it.
    #[arg(skip)]
    pub extra_instances: u8,
    /// Republish stored events under `events.<workspace>.` for the broker user `events-reader`; saved for later
    /// starts [default: off]
    #[arg(long, value_enum, value_name = "on|off", num_args = 0..=1, default_missing_value = "on", hide_possible_values = true)]
    pub republish: Option<Switch>,
    /// Configure notifications: a file of the destinations that `notice set` can use, or `off`; saved for later
    /// starts [default: off]
    #[arg(long, value_name = "FILE", env = names::NOTICES_FILE, hide_env_values = true)]
    pub notices: Option<FileOrOff>,
    /// Accept votes from Slack: a file with the signing secret and the linked users, or `off`; saved for later starts
    /// [default: off]
    #[arg(long, value_name = "FILE", env = names::SLACK_FILE, hide_env_values = true)]
    pub slack: Option<FileOrOff>,
    /// Public URL, for links and MCP sign-in [default: the `--listen` address]
    #[arg(long, value_name = "URL", env = names::CONSOLE_URL, hide_env_values = true)]
    pub console_url: Option<String>,
    /// Set by the commands that start the control plane in the background
    #[arg(long, hide = true)]
    pub background: bool,
    /// Publishers whose development keys are added to the policy's trusted keys, even if a policy is already
    /// active.
    #[arg(skip)]
    pub trust: Vec<String>,
}

impl Args {
    /// Returns whether a later start without options would run the same control plane.
    fn are_all_saved(&self) -> bool {
        Path::new(DEFAULT_FILE).parent() == Some(&self.data)
            && self.unsaved().is_some_and(|it| it.is_empty())
    }

    /// Returns the options that the data directory does not remember, for a later start in the same project. Returns `None`
    /// if they cannot be repeated: the URL of another broker can have a password.
    pub fn unsaved(&self) -> Option<Vec<String>> {
        if self.nats_url.is_some() && self.nats_include.is_none() {
            return None;
        }
        let files = [
            ("project", &self.project),
            ("tls-cert", &self.encryption.tls_cert),
            ("tls-key", &self.encryption.tls_key),
            ("tls-ca", &self.tls_ca),
        ];
        let mut options = Vec::new();
        for (name, file) in files {
            if let Some(file) = file {
                let file = std::path::absolute(file).ok()?;
                options.push(format!("--{name}={}", file.to_str()?));
            }
        }
        if let Some(listen) = self.listen.filter(|it| it.ip() != Ipv4Addr::LOCALHOST) {
            options.push(format!("--listen={listen}"));
            let plaintext = self.encryption.plaintext.iter();
            options.extend(plaintext.map(|it| format!("--plaintext={it}")));
        }
        options.extend(
            self.console_url
                .iter()
                .map(|it| format!("--console-url={it}")),
        );
        options.extend(
            self.allow_private_tools
                .then(|| "--allow-private-tools".to_owned()),
        );
        Some(options)
    }

    /// Returns whether the options change nothing in a control plane that is already running.
    pub fn change_nothing(&self) -> bool {
        let switches = [
            self.yes,
            self.storage.is_specified(),
            self.listen.is_some_and(|it| it.port() != 0),
        ];
        let are_set = [
            self.nats_url.is_some(),
            self.streams.is_some(),
            self.durability.is_some(),
            self.store_key.is_some(),
            self.erase_at.is_some(),
            self.workspace.is_some(),
            self.drafter.is_some(),
            self.republish.is_some(),
            self.notices.is_some(),
            self.slack.is_some(),
        ];
        let has_lists =
            !self.publishers.is_empty() || !self.dashboards.is_empty() || !self.bridges.is_empty();
        self.are_all_saved() && !switches.contains(&true) && !are_set.contains(&true) && !has_lists
    }
}

/// The file that enables a feature, or `off`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileOrOff(PathBuf);

impl From<OsString> for FileOrOff {
    fn from(text: OsString) -> Self {
        Self(text.into())
    }
}

impl FileOrOff {
    pub fn is_off(&self) -> bool {
        self.0.as_os_str() == "off"
    }

    /// Returns the absolute path of the file, or `None` for `off`. The path is absolute because it is also used
    /// from other working directories.
    pub fn file(&self) -> Result<Option<PathBuf>, Failure> {
        absolute((!self.is_off()).then_some(self.0.as_path()))
    }
}
