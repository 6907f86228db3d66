//! The bridge file, which maps each action of a skill to an MCP tool or an HTTP operation.

mod http;
mod mcp;
mod personal;
mod remote;

use std::path::Path;

use contracts::ids::{SkillKey, SkillVersion};
pub use outbound::{
    Tls,
    secret::{HeldSecret, SecretFile, SecretVariable, Setting},
};
pub use outbound_auth::oauth::OAuth;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::{
    http::{BodyFormat, Encoding, HttpAction, HttpApi, Parameter, Place, ResponseFormat, Style},
    mcp::{McpAction, McpClient, McpMethod, McpServer, McpTools, Process, Root, Sessions},
    personal::{Exchange, Personal, SignIn},
    remote::{Auth, Basic, Remote, Route},
};

/// The skills that a bridge serves and the connection settings for their tools.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BridgeFile {
    pub skills: Vec<BridgedSkill>,
}

/// One version of a skill. A file may contain several versions of the same skill.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BridgedSkill {
    pub key: SkillKey,
    pub version: SkillVersion,
    /// The name that follows `nats:` in the manifest's `entryPoint`.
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

/// An error in a bridge file.
#[derive(Debug, thiserror::Error)]
pub enum BridgeFileError {
    #[error(transparent)]
    Secret(#[from] outbound::secret::SecretError),
    #[error(
        "invalid header `{0}`: remove line breaks and control characters from its name and value"
    )]
    Header(String),
    #[error("both `auth` and an `Authorization` header are set: remove one")]
    AuthConflict,
    /// An error in `signIn` or `personal`.
    #[error("{0}")]
    SignIn(String),
    #[error("invalid URL `{0}`: use one that starts with `https://` or `http://`")]
    Url(String),
    #[error(
        "`{0}` is a private address: set `private: true` for the tool in its project or bridge file, or import it with `--private`"
    )]
    Private(String),
    #[error("the command that starts the MCP server is empty")]
    NoCommand,
    #[error("`{0}@{1}` is defined more than once in the bridge files")]
    DuplicateSkill(SkillKey, SkillVersion),
    #[error("invalid HTTP method `{0}`")]
    Method(String),
    #[error(transparent)]
    Client(#[from] outbound::SetupError),
}

impl BridgeFile {
    pub fn schema() -> serde_json::Value {
        schemars::schema_for!(Self).to_value()
    }

    /// Resolves the relative paths of secrets against `directory`, which contains the bridge file.
    pub fn resolve_paths(&mut self, directory: &Path) {
        for skill in &mut self.skills {
            match &mut skill.tools {
                Tools::Mcp(McpTools { server, .. }) => match server {
                    McpServer::Http(remote) => remote.resolve_paths(directory),
                    McpServer::Process(process) => {
                        process.directory = process.directory.take().map(|it| directory.join(it));
                        for setting in process.environment.values_mut() {
                            setting.resolve_path(directory);
                        }
                    }
                },
                Tools::Http(api) => api.server.resolve_paths(directory),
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
