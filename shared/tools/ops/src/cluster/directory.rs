//! The operator's directory. Together with the storage, it is enough to restore a cluster.

use std::{
    fs,
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use auth::principals::Document;
use client::{context::NatsTls, failure::Failure, secrets::write_private};
use contracts::ids::WorkspaceId;
use journal::{
    generation::{Location, Settings},
    layout::StreamCount,
};
use reqwest::Url;
use rustls::pki_types::ServerName;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{broker::BrokerSettings, users::Passwords};

pub(super) const DEFINITION: &str = "cluster.json";
pub const CONTEXT: &str = "context.json";
pub(super) const CA_CERTIFICATE: &str = "tls/ca.crt";
pub(super) const CHECKPOINT_KEY: &str = "checkpoints.pem";
pub(super) const SESSION_KEY: &str = "sessions.key";
pub(super) const CREDENTIALS_KEY: &str = "credentials.key";
pub(super) const STORAGE_KEY: &str = "storage.key";
pub(super) const STORAGE_CREDENTIALS: &str = "storage.credentials";

/// The folder whose files are installed in `/etc/control-plane`.
pub(super) const ETC: &str = "etc";
pub(super) const PRINCIPALS: &str = "etc/principals.json";

/// The content of `cluster.json`, which the operator may edit.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Definition {
    pub hosts: Vec<String>,
    pub url: Option<String>,
    pub storage: Option<Location>,
    pub workspaces: Vec<WorkspaceId>,
    /// The entry points of the user `worker`. If absent, it serves all skills of the first workspace.
    pub serves: Option<Vec<String>>,
    pub streams: u8,
    pub encrypt_store: bool,
    /// The directory with the first workspace's project on each host that runs the services.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub project: Option<PathBuf>,
}

impl Definition {
    /// The services run on a majority, so that one instance survives whenever the log does.
    pub fn service_hosts(&self) -> impl Iterator<Item = &String> {
        self.hosts.iter().take(self.hosts.len() / 2 + 1)
    }

    /// A host that only its own machine can address opens no port to others.
    pub(super) fn listen_address(&self, port: u16) -> String {
        if self.hosts == ["localhost"] || self.hosts == ["127.0.0.1"] {
            format!("127.0.0.1:{port}")
        } else {
            format!("0.0.0.0:{port}")
        }
    }

    pub(super) fn nats_url(&self) -> String {
        let urls: Vec<_> = self
            .hosts
            .iter()
            .map(|host| format!("tls://{host}:4222"))
            .collect();
        urls.join(",")
    }

    pub(super) fn stream_count(&self) -> Result<StreamCount, Failure> {
        StreamCount::try_new(self.streams).map_err(|error| Failure::Usage(error.to_string()))
    }

    pub(super) fn first_workspace(&self) -> Result<&WorkspaceId, Failure> {
        self.workspaces
            .first()
            .ok_or_else(|| Failure::Usage("specify `--workspace`".to_owned()))
    }

    pub(super) fn public_url(&self) -> Result<Option<Url>, Failure> {
        let Some(text) = &self.url else {
            return Ok(None);
        };
        let is_origin = |url: &Url| {
            url.host_str()
                .is_some_and(|host| is_host(host) && url.as_str() == format!("https://{host}/"))
        };
        match Url::parse(text) {
            Ok(url) if is_origin(&url) => Ok(Some(url)),
            Ok(_) | Err(_) => Err(Failure::Usage(format!(
                "invalid URL `{text}`: use `https://NAME`, without a port or path"
            ))),
        }
    }

    pub(super) fn validate(&self) -> Result<(), Failure> {
        let count = self.hosts.len();
        if ![1, 3, 5].contains(&count) {
            return Err(Failure::Usage(format!(
                "{count} hosts were specified: specify 1, 3 or 5, because the brokers need a majority"
            )));
        }
        for host in &self.hosts {
            if !is_host(host) {
                return Err(Failure::Usage(format!(
                    "invalid host `{host}`: use a DNS name or an IPv4 address"
                )));
            }
            if self
                .hosts
                .iter()
                .filter(|it| it.eq_ignore_ascii_case(host))
                .count()
                > 1
            {
                return Err(Failure::Usage(format!(
                    "the host `{host}` is repeated: specify each host once"
                )));
            }
        }
        if let Some(Location::Directory(path)) = &self.storage {
            if count > 1 {
                return Err(Failure::Usage(format!(
                    "every host needs the storage, but `{}` is a directory: specify `s3://BUCKET/PREFIX`",
                    path.display()
                )));
            }
            require_visible(path)?;
        }
        if let Some(path) = &self.project {
            let is_plain = |it: char| it.is_ascii_alphanumeric() || "/._-".contains(it);
            if !path.is_absolute() || !path.to_string_lossy().chars().all(is_plain) {
                return Err(Failure::Usage(format!(
                    "invalid project directory `{}`: specify its absolute path on the hosts, with only letters, digits and `/._-`",
                    path.display()
                )));
            }
            require_visible(path)?;
        }
        self.stream_count()?;
        self.first_workspace()?;
        self.public_url().map(drop)
    }
}

fn require_visible(path: &Path) -> Result<(), Failure> {
    // The units' sandbox hides these.
    let hidden = ["/home", "/root", "/tmp", "/var/tmp"];
    if hidden.iter().any(|it| path.starts_with(it)) {
        return Err(Failure::Usage(format!(
            "the services cannot access `{}`: use a directory under `/mnt` or `/srv`",
            path.display()
        )));
    }
    Ok(())
}

fn is_host(name: &str) -> bool {
    ServerName::try_from(name).is_ok() && !name.contains(':')
}

#[derive(Debug, Clone, clap::Args)]
pub struct Directory {
    /// The cluster's directory
    #[arg(long = "dir", value_name = "DIR", default_value = "cluster", value_parser = |text: &str| std::path::absolute(text))]
    pub root: PathBuf,
}

impl Directory {
    pub fn path(&self, name: &str) -> PathBuf {
        self.root.join(name)
    }

    pub fn definition(&self) -> Result<Definition, Failure> {
        if !self.path(DEFINITION).exists() {
            return Err(Failure::Usage(format!(
                "`{}` contains no cluster: run `controlplane cluster init`, or specify `--dir`",
                self.root.display()
            )));
        }
        read_json(&self.path(DEFINITION))
    }

    pub fn broker(&self, definition: &Definition) -> Result<BrokerSettings, Failure> {
        Ok(BrokerSettings {
            url: definition.nats_url().into(),
            tls: NatsTls {
                ca_file: Some(self.path(CA_CERTIFICATE)),
                ..NatsTls::default()
            },
            passwords: Some(self.passwords()),
            streams: definition.stream_count()?,
        })
    }

    pub fn storage(&self, definition: &Definition) -> Option<Settings> {
        Some(Settings {
            location: definition.storage.clone()?,
            key_file: Some(self.path(STORAGE_KEY)),
            credentials_file: Some(self.path(STORAGE_CREDENTIALS)).filter(|it| it.exists()),
        })
    }

    pub(super) fn passwords(&self) -> Passwords {
        Passwords(self.path("passwords"))
    }

    pub(super) fn principals(&self) -> anyhow::Result<Document> {
        Ok(Document::read_unexpanded(&self.path(PRINCIPALS))?)
    }

    pub(super) fn read(&self, name: &str) -> Result<String, Failure> {
        read_text(&self.path(name))
    }

    pub(super) fn write(&self, name: &str, content: &str) -> anyhow::Result<()> {
        let file = self.path(name);
        write_private(&file, content.as_bytes())
            .with_context(|| format!("cannot write `{}`", file.display()))
    }

    pub(super) fn write_json(&self, name: &str, value: &impl Serialize) -> anyhow::Result<()> {
        self.write(name, &serde_json::to_string_pretty(value)?)
    }

    pub(super) fn create(&self) -> anyhow::Result<()> {
        for folder in [self.path(ETC), self.path("tls"), self.passwords().0] {
            let created = fs::DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(&folder);
            created.with_context(|| format!("cannot create `{}`", folder.display()))?;
        }
        Ok(())
    }
}

pub(super) fn read_text(file: &Path) -> Result<String, Failure> {
    fs::read_to_string(file)
        .map_err(|error| Failure::Usage(format!("cannot read `{}`: {error}", file.display())))
}

pub(super) fn read_json<T: DeserializeOwned>(file: &Path) -> Result<T, Failure> {
    serde_json::from_str(&read_text(file)?)
        .map_err(|error| Failure::Usage(format!("invalid file `{}`: {error}", file.display())))
}
