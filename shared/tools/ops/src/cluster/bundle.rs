//! The files of one host. A bundle contains secrets, so its types do not implement `Debug`.

use std::{
    collections::BTreeMap,
    path::{Component, Path},
};

use client::failure::Failure;
use contracts::time::Timestamp;
use journal::generation::Location;
use serde::{Deserialize, Serialize};

use super::directory::read_text;

pub(super) const FORMAT: u32 = 1;

pub(super) const BROKER_CONFIG: &str = "/etc/nats-server.conf";
pub(super) const INGRESS: &str = "/etc/nginx/conf.d/control-plane.conf";
pub(super) const CA_CERTIFICATE: &str = "/etc/control-plane/tls/ca.crt";
pub(super) const PASSWORDS: &str = "/etc/control-plane/passwords";
pub(super) const CHECKPOINT_KEY: &str = "/etc/control-plane/keys/checkpoints.pem";
pub(super) const STORAGE_KEY: &str = "/etc/control-plane/storage/key";
pub(super) const STORAGE_CREDENTIALS: &str = "/etc/control-plane/storage/credentials";

/// The user and the group of the services.
pub(super) const ACCOUNT: &str = "control-plane";

const PATH_PREFIXES: [&str; 5] = [
    BROKER_CONFIG,
    INGRESS,
    "/etc/nats/",
    "/etc/control-plane/",
    "/etc/systemd/system/control-plane-",
];

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Bundle {
    pub format: u32,
    /// The public checkpoint key, which identifies the cluster.
    pub cluster: String,
    pub host: String,
    pub created_at: Timestamp,
    /// Absent if the host runs only a broker.
    pub services: Option<Services>,
    /// The files by absolute path.
    pub files: BTreeMap<String, File>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Services {
    pub nats_url: String,
    pub streams: u8,
    pub storage: Option<Location>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct File {
    pub readers: Readers,
    pub content: String,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Readers {
    /// Includes the secrets that systemd passes to a single service.
    Root,
    Broker,
    Services,
    Everyone,
}

impl Readers {
    pub fn mode(self) -> u32 {
        match self {
            Self::Root => 0o600,
            Self::Broker | Self::Services => 0o640,
            Self::Everyone => 0o644,
        }
    }

    pub fn group(self) -> Option<&'static str> {
        match self {
            Self::Broker => Some("nats"),
            Self::Services => Some(ACCOUNT),
            Self::Root | Self::Everyone => None,
        }
    }
}

impl Bundle {
    pub fn read(file: &Path) -> Result<Self, Failure> {
        // The parser's message could quote a secret.
        let bundle = serde_json::from_str::<Self>(&read_text(file)?).ok();
        let Some(bundle) = bundle.filter(|it| it.format == FORMAT) else {
            return Err(Failure::Usage(format!(
                "invalid bundle `{}`: use one that this version's `cluster init` wrote",
                file.display()
            )));
        };
        for path in bundle.files.keys() {
            let escapes = Path::new(path)
                .components()
                .any(|it| it == Component::ParentDir);
            if escapes || !PATH_PREFIXES.iter().any(|it| path.starts_with(it)) {
                return Err(Failure::Usage(format!(
                    "invalid bundle `{}`: `{path}` does not belong to the control plane",
                    file.display()
                )));
            }
        }
        Ok(bundle)
    }

    pub fn add(&mut self, path: &str, readers: Readers, content: String) {
        self.files
            .insert(path.to_owned(), File { readers, content });
    }
}
