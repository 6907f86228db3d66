//! The bridge file.

mod http;
mod mcp;
mod remote;

use std::path::{Path, PathBuf};

use contracts::ids::{SkillKey, SkillVersion};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::{
    http::{HttpAction, HttpApi, Parameter, Place},
    mcp::{McpAction, McpServer, McpTools, Process},
    remote::{Remote, SecretFile, SecretVariable, Setting},
};

/// What a bridge serves, and how it reaches the tools.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BridgeFile {
    pub skills: Vec<BridgedSkill>,
}

/// One version of a skill. Two versions may stand beside each other.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BridgedSkill {
    pub key: SkillKey,
    pub version: SkillVersion,
    /// The name behind `nats:` in the manifest's `entryPoint`.
    pub entry_point: String,
    pub tools: Tools,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Tools {
    /// Tools of an MCP server.
    Mcp(McpTools),
    /// Operations of an HTTP API.
    Http(HttpApi),
}

/// A bridge file that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Unusable {
    #[error("`{file}`, which holds a secret, cannot be read: {source}")]
    SecretFile {
        file: PathBuf,
        source: std::io::Error,
    },
    #[error("`{0}`, which holds a secret, is not set")]
    SecretVariable(String),
    #[error("the header `{0}` cannot be sent")]
    Header(String),
    #[error("`{0}` is no address: use one that begins with `https://` or `http://`")]
    Url(String),
    #[error("`{0}` leads to a private address: `\"private\": true` permits that")]
    Private(String),
    #[error("the command of an MCP server is missing")]
    NoCommand,
    #[error("`{0}@{1}` stands twice in the bridge files")]
    Twice(SkillKey, SkillVersion),
    #[error("`{0}` is no method of HTTP")]
    Method(String),
    #[error("HTTP cannot be set up: {0}")]
    Client(#[source] reqwest::Error),
}

impl BridgeFile {
    pub fn schema() -> serde_json::Value {
        schemars::schema_for!(Self).to_value()
    }

    /// Makes the paths of secrets independent of the current directory: they are below `directory`,
    /// which has the bridge file.
    pub fn placed_in(&mut self, directory: &Path) {
        for skill in &mut self.skills {
            let settings = match &mut skill.tools {
                Tools::Mcp(McpTools { server, .. }) => match server {
                    McpServer::Http(remote) => &mut remote.headers,
                    McpServer::Process(process) => &mut process.environment,
                },
                Tools::Http(api) => &mut api.server.headers,
            };
            for setting in settings.values_mut() {
                if let Setting::File(secret) = setting {
                    secret.file = directory.join(&secret.file);
                }
            }
        }
    }
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
const fn is_false(value: &bool) -> bool {
    !*value
}
