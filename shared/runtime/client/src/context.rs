//! The context file written by `up`. It holds a control plane's addresses and the identities to use with it.

pub mod store;

use std::{
    collections::BTreeMap,
    path::{self, Path, PathBuf},
};

use anyhow::Context as _;
use connection::BrokerTls;
pub use connection::BrokerUrl;
use contracts::{
    ids::{PrincipalId, WorkspaceId},
    registry::Role,
};
use serde::{Deserialize, Serialize};

use crate::{failure::Failure, secrets::write_private_json};

/// The data directory of `up`, unless another is specified.
pub const DATA_DIRECTORY: &str = ".control-plane";

/// The context file used when none is specified.
pub const DEFAULT_FILE: &str = ".control-plane/context.json";

/// The file next to the context of `up` that contains only the credential for the hooks of coding agents.
pub const HOOK_FILE: &str = "hook-context.json";

/// The file with the identities that `up` created and their tokens.
pub const CREDENTIALS: &str = "credentials.json";

pub const PROJECT_FILE: &str = "controlplane.yaml";

/// The directory for secrets and backups next to the project file. Git ignores it.
pub const PRIVATE_DIRECTORY: &str = ".control-plane-private";

/// The identity that `controlplane mcp` uses by default.
pub const DESKTOP_AGENT: &str = "desktop-agent";

/// The identity that `controlplane task open` uses by default.
pub const AGENT_HOST: &str = "agent-host";

/// Returns whether the current directory has a local control plane. A stopped one has no context file, but still
/// counts, so that commands meant for it never reach another control plane.
pub fn has_local_control_plane() -> bool {
    Path::new(DATA_DIRECTORY).is_dir()
}

pub fn enclosing_project_context() -> Option<PathBuf> {
    enclosing_project().map(|it| it.join(DEFAULT_FILE))
}

/// Returns the directory of the project that contains the current directory, unless it is that directory itself.
pub fn enclosing_project() -> Option<PathBuf> {
    use std::os::unix::fs::MetadataExt as _;
    let current = std::env::current_dir().ok()?;
    let root = current
        .ancestors()
        .find(|it| it.join(PROJECT_FILE).is_file())?;
    // Anyone can create these files in a shared directory, such as `/tmp`.
    let owner = |path: &Path| path.symlink_metadata().ok().map(|it| it.uid());
    let file = root.join(DEFAULT_FILE);
    let mut paths = [root.join(PROJECT_FILE), file.with_file_name("")].into_iter();
    let is_foreign = paths.any(|it| owner(&it).is_some_and(|it| Some(it) != owner(&current)));
    (root != current && !is_foreign).then(|| root.to_owned())
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", expecting = "an object")]
pub struct Context {
    /// The base URL for commands and queries.
    pub url: String,
    /// The base URL for queries, if it differs from `url`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queries_url: Option<String>,
    /// The broker URL. Empty for an HTTP-only context.
    #[serde(
        default,
        skip_serializing_if = "BrokerUrl::is_empty",
        serialize_with = "BrokerUrl::serialize_revealed"
    )]
    pub nats_url: BrokerUrl,
    /// CA certificates (PEM) for `https:` URLs. Defaults to the system's trusted CAs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    /// A client certificate (PEM), for an ingress that requires one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cert_file: Option<PathBuf>,
    /// The private key of the client certificate, if `cert_file` does not contain it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_file: Option<PathBuf>,
    /// Certificates for a `tls:` broker URL.
    #[serde(default, skip_serializing_if = "NatsTls::is_default")]
    pub nats_tls: NatsTls,
    pub workspace: WorkspaceId,
    /// The number of streams that executions are partitioned across.
    pub streams: u8,
    /// Identities by name: `submitter`, `approver`, `admin`.
    pub identities: BTreeMap<String, Identity>,
    /// The broker user that may read the log. Absent if the broker has no users.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reader: Option<BrokerUser>,
    /// The broker user of workers that serve the workspace's skills. Absent if the broker has no
    /// such user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub worker: Option<BrokerUser>,
    /// The public key that verifies log checkpoints. Absent if the log is managed externally.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checkpoint_key: Option<String>,
    /// The directory of the publishers' private keys, `<publisher>.pem`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<PathBuf>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Identity {
    pub id: PrincipalId,
    pub token: String,
    /// The identity's user on NATS. Absent if the broker has no such user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broker: Option<BrokerUser>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BrokerUser {
    pub user: String,
    pub password_file: PathBuf,
}

/// The credentials for an additional workspace of a local control plane. All other settings come from the context of
/// that control plane, so they follow it when its addresses change.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WorkspaceCredentials {
    pub identities: BTreeMap<String, Identity>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub worker: Option<BrokerUser>,
}

impl WorkspaceCredentials {
    /// Returns the path of a workspace's credentials in the directory of a context file.
    pub fn file(directory: &Path, workspace: &WorkspaceId) -> PathBuf {
        directory
            .join("workspaces")
            .join(format!("{workspace}.json"))
    }

    /// Returns `None` if the file does not exist.
    pub fn read(file: &Path) -> Result<Option<Self>, Failure> {
        let invalid = |error: &dyn std::error::Error| {
            Failure::Usage(format!("cannot read `{}`: {error}", file.display()))
        };
        match std::fs::read(file) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| invalid(&error)),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(invalid(&error)),
        }
    }

    /// Returns the context for `workspace` on the control plane of `context`.
    pub fn into_context(self, context: &Context, workspace: &WorkspaceId) -> Context {
        Context {
            workspace: workspace.clone(),
            identities: self.identities,
            worker: self.worker,
            ..context.clone()
        }
    }
}

/// PEM files for TLS connections to the broker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, clap::Args)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NatsTls {
    /// CA certificates used to verify the broker; defaults to the system's trusted CAs
    #[arg(long = "nats-ca", value_name = "FILE")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    /// Client certificate, if the broker requires one
    #[arg(long = "nats-cert", value_name = "FILE", requires = "key_file")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cert_file: Option<PathBuf>,
    /// Private key of the client certificate
    #[arg(long = "nats-key", value_name = "FILE", requires = "cert_file")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_file: Option<PathBuf>,
}

impl NatsTls {
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the command-line options that pass these files to another command.
    pub fn cli_args(&self) -> Vec<String> {
        let files = [
            ("--nats-ca", &self.ca_file),
            ("--nats-cert", &self.cert_file),
            ("--nats-key", &self.key_file),
        ];
        let named = files.into_iter().filter_map(|(name, file)| {
            let file = file.as_ref()?;
            Some(format!("{name}={}", file.display()))
        });
        named.collect()
    }

    pub fn absolute(&self) -> Result<Self, Failure> {
        Ok(Self {
            ca_file: absolute(self.ca_file.as_deref())?,
            cert_file: absolute(self.cert_file.as_deref())?,
            key_file: absolute(self.key_file.as_deref())?,
        })
    }

    pub fn options(&self) -> Result<BrokerTls, Failure> {
        let client = match (&self.cert_file, &self.key_file) {
            (None, None) => None,
            (Some(cert), Some(key)) => Some((cert.clone(), key.clone())),
            (Some(_), None) | (None, Some(_)) => {
                return Err(Failure::Usage(
                    "`natsTls` in the context must specify both a certificate and a key, or neither".to_owned(),
                ));
            }
        };
        Ok(BrokerTls {
            ca_file: self.ca_file.clone(),
            client,
        })
    }
}

impl Context {
    /// Returns the TLS settings for HTTPS.
    pub fn tls(&self) -> outbound::Tls {
        outbound::Tls {
            ca_file: self.ca_file.clone(),
            certificate_file: self.cert_file.clone(),
            key_file: self.key_file.clone(),
        }
    }

    pub fn read(path: &Path) -> Result<Self, Failure> {
        let data = path.with_file_name("");
        if !path.exists() && path.ends_with(store::ENROLLMENT) {
            return Err(Failure::Usage(
                "this user is not enrolled: run `controlplane hook enroll --url URL`".to_owned(),
            ));
        }
        let is_from_up = path.ends_with("context.json") || path.ends_with(HOOK_FILE);
        if !path.exists() && is_from_up && data.join("settings.json").exists() {
            let what = format!(
                "the control plane in `{}` is not running",
                data.components().as_path().display()
            );
            let advice = if path == Path::new(DEFAULT_FILE) {
                "start it with `controlplane up`".to_owned()
            } else if enclosing_project_context().is_some_and(|it| it == path) {
                let root = data.parent().unwrap_or(&data).display();
                format!("start it with `controlplane up` in `{root}`")
            } else {
                let data = data.components().as_path().to_string_lossy();
                format!("start it with `controlplane up --data {data}`")
            };
            return Err(Failure::unreachable(what, advice));
        }
        let document = contracts::canonical::parsing::file::read(path).map_err(|source| {
            Failure::unreachable(
                format!("cannot read the context `{}`", path.display()),
                format!(
                    "{source}\nstart a control plane with `controlplane up`, or specify a context with `--context`"
                ),
            )
        })?;
        serde_json::from_str(&document.json).map_err(|error| {
            Failure::Usage(format!(
                "invalid context file `{}` ({error}): `controlplane up` rewrites it on startup",
                path.display()
            ))
        })
    }

    pub fn write(&self, path: &Path) -> anyhow::Result<()> {
        Ok(write_private_json(path, self)?)
    }

    /// Writes the [`HOOK_FILE`] next to the context file `beside`, and returns its path. Returns `None` if there is no
    /// identity `agent-host`.
    pub fn write_for_hook(&self, beside: &Path) -> anyhow::Result<Option<PathBuf>> {
        let Some(host) = self.identities.get(Role::AgentHost.as_str()) else {
            return Ok(None);
        };
        let file = beside.with_file_name(HOOK_FILE);
        self.limited_to(host)
            .write(&file)
            .with_context(|| format!("cannot write `{}`", file.display()))?;
        Ok(Some(file))
    }

    /// Returns a context with the same addresses that gives access only as `identity`.
    #[must_use]
    pub fn limited_to(&self, identity: &Identity) -> Self {
        Self {
            nats_url: self.nats_url.without_credentials(),
            identities: [(identity.id.to_string(), identity.clone())].into(),
            reader: None,
            worker: None,
            keys: None,
            ..self.clone()
        }
    }

    /// Selects the identity to use: the one specified, the only one in the context, or the command's default.
    pub fn select_identity(
        &self,
        named: Option<&str>,
        default_name: &str,
    ) -> Result<&Identity, Failure> {
        match self.identities.values().next() {
            Some(only) if named.is_none() && self.identities.len() == 1 => Ok(only),
            Some(_) | None => self.identity(named.unwrap_or(default_name)),
        }
    }

    pub fn identity(&self, name: &str) -> Result<&Identity, Failure> {
        self.identities.get(name).ok_or_else(|| {
            let known: Vec<_> = self.identities.keys().map(String::as_str).collect();
            Failure::Usage(match known.as_slice() {
                [] => format!("identity `{name}` not found: the context has no identities"),
                known => format!(
                    "identity `{name}` not found in the context: use one of {}, or run `login` with that user's token",
                    known.join(", ")
                ),
            })
        })
    }
}

/// Makes a path absolute, since the context may be read from another directory.
pub fn absolute(file: Option<&Path>) -> Result<Option<PathBuf>, Failure> {
    let file = file.map(path::absolute).transpose();
    file.map_err(|error| Failure::Usage(format!("invalid file path: {error}")))
}
