//! The section of a bridge file that describes an MCP server.

use std::collections::BTreeMap;

use contracts::{canonical::Digest, ids::ActionName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Remote, Setting, is_false};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct McpTools {
    pub server: McpServer,
    pub actions: BTreeMap<ActionName, McpAction>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[allow(
    clippy::large_enum_variant,
    reason = "a bridge holds one value per skill"
)]
pub enum McpServer {
    /// A server that is reached by Streamable HTTP.
    Http(Remote),
    /// A server that the bridge starts, and speaks with over standard input and output.
    Process(Process),
}

/// A program with its arguments. It gets `PATH`, `HOME` and the like, and the variables named here.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Process {
    #[schemars(length(min = 1))]
    pub command: Vec<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, Setting>,
}

/// A tool, as it was when its action was signed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct McpAction {
    pub tool: String,
    /// The digest of name, description, schemas and hints. A tool with another digest is not called.
    pub digest: Digest,
    /// Whether the tool changes nothing, so that a call without an outcome may be repeated.
    #[serde(default, skip_serializing_if = "is_false")]
    pub reads_only: bool,
}
