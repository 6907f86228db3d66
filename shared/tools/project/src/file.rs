//! The format of the project file. Its JSON Schema is generated from these types.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use bridge::file::{Auth, Personal, Sessions, SignIn, Tls};
pub use contracts::rule::{Budget, Rule, Text};
use contracts::{
    ids::{ActionName, ChannelName, DestinationName, PrincipalId, ScheduleId, SkillKey},
    manifest::{AmountPointer, DeclaredRisk, Effect},
    notice::Trigger,
    operations::several::Several,
    registry::Role,
    task::FieldKinds,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// A workspace: its tools, its people, and the rules for calls. Relative paths start at this file's directory.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct ProjectFile {
    /// The MCP servers, HTTP APIs and function projects, by the name that rules use.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tools: BTreeMap<SkillKey, Tool>,
    /// The first rule that matches a call decides. The default policy decides all other calls.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<Rule>,
    /// Calls with their expected verdicts, which `controlplane check` verifies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub examples: Vec<Example>,
    /// The members of each team: people, or `group:NAME` for a group of the identity provider.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub teams: BTreeMap<String, Vec<PrincipalId>>,
    /// The people that the file adds, each with their roles. The default is `approver`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub people: BTreeMap<PrincipalId, Option<Several<Role>>>,
    /// The agents that get their own token.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub agents: Vec<PrincipalId>,
    /// Limits that no approval can exceed.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub budgets: BTreeMap<String, Budget>,
    /// Runs calls below high risk without the approval that they require: `true` for all tools, or their names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trial: Option<Trial>,
    /// A directory with `.cedar` files, and optionally `bundle.json`, to apply together with the rules.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cedar: Option<PathBuf>,
    /// The time zone of limits and schedules, such as `Europe/Berlin`. The default is UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub notifications: BTreeMap<DestinationName, Notification>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub schedules: BTreeMap<ScheduleId, Schedule>,
    /// The chat apps and webhooks whose messages become requests.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub channels: BTreeMap<ChannelName, channels::settings::Settings>,
}

impl ProjectFile {
    pub fn schema() -> Value {
        schemars::schema_for!(Self).to_value()
    }
}

/// A source of tools. Set one of `command`, `url`, `openapi`, `functions` and `imported`. In strings, `${NAME}` is an
/// environment variable, and `${file:PATH}` is the content of a file.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "the settings are independent"
)]
pub struct Tool {
    /// The command that starts an MCP server. No shell interprets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<CommandLine>,
    /// Where the command runs. Rules resolve the relative paths in calls against this directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub directory: Option<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, Text>,
    /// A file with further variables, one `NAME=value` per line. They replace those of `env`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub env_file: Option<String>,
    /// Gives an MCP server the variables and roots of the local client that calls it. A list limits the variables.
    #[serde(skip_serializing_if = "Inherit::is_off")]
    pub inherit: Inherit,
    /// The address of an MCP server or, with `openapi`, of the API.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, Text>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub query: BTreeMap<String, Text>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth: Option<Auth>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sign_in: Option<SignIn>,
    /// Calls use each user's own account. The other credentials then only list the tools.
    #[serde(skip_serializing_if = "Personal::is_off")]
    pub personal: Personal,
    /// Which calls share a session or process of an MCP server. The default is `separate`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sessions: Option<Sessions>,
    /// The maximum number of separate sessions. The default is 64 processes, or 256 sessions with a remote server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sessions_max: Option<std::num::NonZeroUsize>,
    /// States that an MCP server keeps nothing in a session, so that approvals stay valid when it restarts.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stateless: bool,
    /// Lets a local MCP server run several writes at once. Many servers lose changes if they do.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub parallel_writes: bool,
    /// Allows an MCP server to send prompts to the agent's model.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub sampling: bool,
    /// Uses the MCP protocol from before 2026-07-28, for a server whose questions fail with "no back-channel".
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub legacy: bool,
    #[serde(skip_serializing_if = "Tls::is_default")]
    pub tls: Tls,
    /// Allows the server's name to resolve to a private address.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub private: bool,
    /// The Swagger or OpenAPI document of an HTTP API.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub openapi: Option<PathBuf>,
    /// The operations to use from the document. The default is all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub only: Vec<String>,
    /// A directory that `skill new` created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub functions: Option<PathBuf>,
    /// A bridge file that `skill import` wrote, with its manifests next to it, or the manifest of in-process tools.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub imported: Option<PathBuf>,
    /// Separates this source's data from that of the others, so that their writes do not end the trust in its results.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store: Option<String>,
    /// Corrections to what the source declares, by tool.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub overrides: BTreeMap<ActionName, Override>,
    #[serde(skip)]
    pub origin: Origin,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Origin {
    #[default]
    File,
    /// The tool that posts replies, which every project with channels has.
    Channels,
}

/// A command with its arguments.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum CommandLine {
    Line(String),
    Words(Vec<Text>),
}

impl CommandLine {
    /// Returns `None` if a quote is not closed.
    pub fn words(&self) -> Option<Vec<String>> {
        match self {
            Self::Line(line) => shlex::split(line),
            Self::Words(words) => Some(words.iter().map(ToString::to_string).collect()),
        }
    }
}

/// Fields that replace those of an action in the manifest.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct Override {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub summary: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub effect: Option<Effect>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub risk: Option<DeclaredRisk>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount: Option<AmountPointer>,
    /// Corrects the proposed targets. Maps an input, such as `bcc` or `message.to`, to `recipient`, `account`, `url`,
    /// `path`, `id`, `links` or `none`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub targets: Option<BTreeMap<String, String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sensitive_inputs: Option<FieldKinds>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trusted_outputs: Option<FieldKinds>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Trial {
    All(bool),
    Tools(Several<String>),
}

/// What to send to a destination. All fields except `on` define the destination, as in the notifier's own file. Without
/// them, the operator must have defined it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Notification {
    /// The default is `approval.waits`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on: Option<Several<Trigger>>,
    #[serde(flatten)]
    pub destination: Map<String, Value>,
}

/// A call or a playbook that runs at set times.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Schedule {
    pub cron: String,
    /// The tool to call, such as `files/list_directory`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub playbook: Option<String>,
    /// The arguments of the call, or the parameters of the playbook.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub with: Map<String, Value>,
    /// The entry of `agents` that makes the calls. The default is `project-scheduler`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<PrincipalId>,
}

/// A call that is evaluated, but not run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Example {
    /// The tool, such as `files/write_file`.
    pub call: String,
    /// The arguments. Those that no rule reads can be omitted.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub with: Map<String, Value>,
    /// The person who makes the call, or whom its agent acts for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<PrincipalId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<PrincipalId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub channel: Option<ChannelName>,
    #[schemars(required)]
    pub expect: Option<contracts::rule::Decision>,
}

/// The variables that every client passes to its servers.
const BASIC_VARIABLES: [&str; 10] = [
    "HOME", "LANG", "LC_ALL", "LOGNAME", "PATH", "SHELL", "TERM", "TMPDIR", "TZ", "USER",
];

/// `true`, or the names of the variables to inherit besides basic ones, such as `PATH` and `HOME`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Inherit {
    All(bool),
    Only(BTreeSet<String>),
}

impl Default for Inherit {
    fn default() -> Self {
        Self::All(false)
    }
}

impl Inherit {
    pub const fn is_off(&self) -> bool {
        matches!(self, Self::All(false))
    }

    pub fn includes(&self, variable: &str) -> bool {
        match self {
            Self::All(is_on) => *is_on,
            Self::Only(names) => names.contains(variable) || BASIC_VARIABLES.contains(&variable),
        }
    }

    /// Adds what another client of the same server gives it.
    pub fn extend(&mut self, other: Self) {
        match (&mut *self, other) {
            (Self::Only(own), Self::Only(names)) => own.extend(names),
            (Self::All(true), _) | (_, Self::All(false)) => {}
            (Self::All(false) | Self::Only(_), other) => *self = other,
        }
    }
}
