//! The section of a bridge file that describes an MCP server.

use std::{collections::BTreeMap, num::NonZeroUsize, path::PathBuf};

use contracts::{canonical::Digest, ids::ActionName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{HeldSecret, Personal, Remote, Setting, is_false};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct McpTools {
    pub server: McpServer,
    /// How long the server may take to start and list its tools. Default: 30 seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_timeout_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "McpClient::is_default")]
    pub client: McpClient,
    pub actions: BTreeMap<ActionName, McpAction>,
}

/// How the bridge acts as the server's client.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the settings are independent"
)]
pub struct McpClient {
    pub sessions: Sessions,
    /// The maximum number of separate sessions. Default: 64 processes, or 256 sessions with a remote server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sessions_max: Option<NonZeroUsize>,
    /// How long a separate session stays open without a call. Default: 24 hours.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idle_timeout_ms: Option<u64>,
    /// Whether requests identify their requester in `_meta`.
    #[serde(skip_serializing_if = "is_false")]
    pub identify_caller: bool,
    /// Whether the server may send questions to the requester's user.
    #[serde(skip_serializing_if = "is_false")]
    pub elicitation: bool,
    /// Whether the server may send prompts to the requester's model.
    #[serde(skip_serializing_if = "is_false")]
    pub sampling: bool,
    /// Whether the bridge declares support for MCP Apps, without which some servers omit their user interfaces.
    #[serde(skip_serializing_if = "is_false")]
    pub apps: bool,
    /// Whether to use the protocol from before 2026-07-28, even if the server supports both.
    #[serde(skip_serializing_if = "is_false")]
    pub legacy: bool,
    /// Whether a new session behaves like any other, so that an approval need not be bound to one.
    #[serde(skip_serializing_if = "is_false")]
    pub stateless: bool,
    /// Whether `exclusive` calls may overlap too.
    #[serde(skip_serializing_if = "is_false")]
    pub parallel_writes: bool,
}

/// Which calls use the same session or process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Sessions {
    /// All calls, unless the server is used with personal accounts.
    #[default]
    Shared,
    /// The calls of one user or agent.
    Separate,
}

impl McpClient {
    /// Returns the settings for a server that has no bridge file yet.
    pub fn for_new_import() -> Self {
        Self {
            sessions: Sessions::Separate,
            identify_caller: true,
            elicitation: true,
            apps: true,
            ..Self::default()
        }
    }

    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[allow(
    clippy::large_enum_variant,
    reason = "a bridge holds one value per skill"
)]
pub enum McpServer {
    /// A remote server that uses the Streamable HTTP transport, or the older HTTP+SSE transport.
    Http(Remote),
    /// A server that the bridge starts as a child process and connects to over standard input and output.
    Process(Process),
}

/// A command and its arguments. The process inherits basic variables such as `PATH` and `HOME`, plus those in
/// `environment`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Process {
    #[schemars(length(min = 1))]
    pub command: Vec<String>,
    /// The working directory. Defaults to the bridge's working directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory: Option<PathBuf>,
    /// The absolute directory at which the relative paths in rules start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub project: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, Setting>,
    /// The variable that receives each user's own API key.
    #[serde(default, skip_serializing_if = "Personal::is_off")]
    pub personal: Personal,
    /// The secrets inside `command`, which are masked in results. No file can specify them.
    #[serde(skip)]
    #[schemars(skip)]
    pub embedded_secrets: Vec<HeldSecret>,
    /// No file can specify them.
    #[serde(skip)]
    #[schemars(skip)]
    pub roots: Vec<Root>,
}

/// A folder that a client tells its server to work in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Root {
    pub uri: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

impl McpServer {
    pub fn roots(&self) -> &[Root] {
        match self {
            Self::Http(remote) => &remote.roots,
            Self::Process(process) => &process.roots,
        }
    }
}

/// The request that an action sends.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct McpAction {
    #[serde(default, skip_serializing_if = "McpMethod::is_tool")]
    pub method: McpMethod,
    /// The name of the tool or prompt.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub tool: String,
    /// The digest of the tool's name, description, schemas and hints, recorded when the action was signed. The
    /// bridge does not call the tool if this digest is missing or no longer matches the tool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<Digest>,
    /// Whether the tool is read-only, so that a call with an unknown outcome can be retried.
    #[serde(default, skip_serializing_if = "is_false")]
    pub reads_only: bool,
    /// Whether exclusive calls from this bridge to the server run one at a time. Set this for a server that loses
    /// data on concurrent writes.
    #[serde(default, skip_serializing_if = "is_false")]
    pub exclusive: bool,
    /// Whether agents see the tool's own output schema, or no schema if the tool has none. Otherwise they see the
    /// action's schema, and each result gets matching structured content.
    #[serde(default, skip_serializing_if = "is_false")]
    pub verbatim: bool,
    /// Prefixes that indicate an error. A result whose text starts with one of them fails the step, even without
    /// `isError`. Agents still receive the result unchanged.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub error_prefixes: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub enum McpMethod {
    #[default]
    #[serde(rename = "tools/call")]
    CallTool,
    #[serde(rename = "prompts/get")]
    GetPrompt,
    #[serde(rename = "resources/list")]
    ListResources,
    #[serde(rename = "resources/read")]
    ReadResource,
    #[serde(rename = "resources/subscribe")]
    Subscribe,
    #[serde(rename = "completion/complete")]
    Complete,
}

impl McpMethod {
    pub fn is_tool(&self) -> bool {
        *self == Self::CallTool
    }
}
