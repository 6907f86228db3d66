//! The remote MCP servers and HTTP APIs that an administrator has connected in the console.
//!
//! A connection has one address and at most one credential. It cannot specify a command, a variable or a file, so an
//! administrator who creates one gains no access to the host that serves it.
//!
//! * `store`: shares them between gateways and runners
//! * [`exported`]: what `export` receives

pub mod exported;
mod store;

use contracts::ids::SkillKey;
use serde::{Deserialize, Serialize};

pub use self::store::{Connections, Stored};
use crate::file::{BridgeFile, HeldSecret, Remote, Setting};

/// Neither this nor its parts implement `Debug`, because the address can also contain a secret.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Target {
    pub url: String,
    pub is_private: bool,
    pub credential: Option<Credential>,
}

/// A header with a secret, such as `Authorization: Bearer …`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential {
    pub header: String,
    /// The scheme, which is not masked in results.
    pub prefix: String,
    pub secret: String,
}

#[derive(Clone)]
pub struct Connected {
    pub target: Target,
    /// The tools. `target` replaces their server.
    pub file: BridgeFile,
    /// The OpenAPI document of an API. Releases before 0.4.0 did not keep it.
    pub document: Option<Vec<u8>>,
}

impl Target {
    pub fn remote(&self) -> Remote {
        let header = |it: &Credential| {
            let secret = HeldSecret {
                value: it.secret.clone(),
                prefix: it.prefix.clone(),
            };
            (it.header.clone(), Setting::Held(secret))
        };
        Remote {
            url: self.url.clone(),
            private: self.is_private,
            headers: self.credential.iter().map(header).collect(),
            ..Remote::default()
        }
    }

    /// Returns the address without its path, which may contain a secret.
    pub fn origin(&self) -> String {
        let url = self.url.parse::<reqwest::Url>();
        url.map(|it| it.origin().ascii_serialization())
            .unwrap_or_default()
    }
}

impl Connected {
    pub fn skills(&self) -> Vec<SkillKey> {
        self.file.skills.iter().map(|it| it.key.clone()).collect()
    }
}

/// Gives every skill this server, and omits any that is a process.
pub fn with_server(mut file: BridgeFile, server: &Remote) -> BridgeFile {
    file.skills.retain_mut(|skill| {
        let remote = skill.tools.remote_mut();
        remote.map(|it| it.clone_from(server)).is_some()
    });
    file
}
