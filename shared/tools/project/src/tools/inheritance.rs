//! What a server with `inherit` gets from the local MCP client that calls it.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use bridge::file::{McpServer, Root, Sessions, Setting};
use contracts::pattern::matches_pattern;
use outbound::proxy::Proxies;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Entry, command::roots_of};
use crate::{
    clients::secrets::contains_secret,
    source::Problem,
    variables::{self, Values},
};

/// The prefix of the variables that configure this program, some of which are tokens.
const OWN_PREFIX: &str = "CONTROL_PLANE_";

/// The variables in which the clients in Node.js and in Rust or Python take further certificate authorities.
const CA_VARIABLES: [&str; 2] = ["NODE_EXTRA_CA_CERTS", "SSL_CERT_FILE"];

/// The variables that describe a shell, a terminal or a login, and so differ after a restart. A final `*` matches any ending.
const SESSION_VARIABLES: [&str; 28] = [
    "_",
    "OLDPWD",
    "SHLVL",
    "COLUMNS",
    "LINES",
    "WINDOWID",
    "STY",
    "GPG_TTY",
    "INVOCATION_ID",
    "JOURNAL_STREAM",
    "XAUTHORITY",
    "SSH_*",
    "TERM_*",
    "TMUX*",
    "ITERM_*",
    "KITTY_*",
    "WT_*",
    "WSL_*",
    "GNOME_*",
    "KONSOLE_*",
    "DBUS_*",
    "XDG_SESSION_*",
    "VSCODE_*",
    "CURSOR_*",
    "CLAUDE_*",
    "CODEX_*",
    "GEMINI_CLI*",
    "COPILOT_*",
];

/// What a client would give a server that it started itself. It does not implement `Debug`, because it has secrets.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalClient {
    pub environment: BTreeMap<String, String>,
    pub roots: Vec<Root>,
    pub directory: Option<PathBuf>,
    /// False if these are this process's own values instead of a client's.
    #[serde(default)]
    pub is_parent: bool,
}

impl LocalClient {
    #[expect(
        clippy::disallowed_methods,
        reason = "the environment is what a server inherits"
    )]
    pub fn of_process() -> Self {
        let variables = std::env::vars_os();
        let variables = variables
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        Self {
            environment: variables
                .filter(|it| !it.0.starts_with(OWN_PREFIX))
                .collect(),
            roots: Vec::new(),
            directory: None,
            is_parent: false,
        }
    }

    /// Returns the values of the client that has started this process.
    pub fn of_parent(roots: Vec<Root>) -> Self {
        Self {
            roots,
            directory: std::env::current_dir().ok(),
            is_parent: true,
            ..Self::of_process()
        }
    }

    /// Returns what stays the same when the client is started again.
    #[must_use]
    pub fn without_session(mut self) -> Self {
        let is_of_session =
            |name: &str| SESSION_VARIABLES.iter().any(|it| matches_pattern(it, name));
        self.environment
            .retain(|name, value| !is_of_session(name) || variables::is_secret(name, value));
        self
    }
}

/// The variables that a project's settings refer to, each with the field that it is the value of. If one has a secret, only
/// the entries that name it receive it.
#[derive(Debug, Clone, Default)]
pub struct Withheld(BTreeSet<(String, String)>);

impl Withheld {
    /// `settings` are a project file, or a part of one.
    pub fn of(settings: &impl Serialize) -> Self {
        let mut withheld = Self::default();
        withheld.add(settings);
        withheld
    }

    pub fn add(&mut self, settings: &impl Serialize) {
        self.add_field("", &json!(settings));
    }

    fn add_field(&mut self, field: &str, value: &Value) {
        match value {
            // This form is always a secret.
            Value::String(name) if field == "variable" => {
                self.0.insert((name.clone(), "secret".to_owned()));
            }
            Value::String(name) if field == "inherit" => {
                self.0.insert((name.clone(), name.clone()));
            }
            Value::String(text) => {
                let names = variables::names(text).into_iter();
                self.0
                    .extend(names.map(|it| (it.to_owned(), field.to_owned())));
            }
            Value::Array(items) => items.iter().for_each(|it| self.add_field(field, it)),
            Value::Object(fields) => fields
                .iter()
                .for_each(|(name, it)| self.add_field(name, it)),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    /// Returns the client's variables that only the entries which name them receive.
    pub fn secrets<'a>(&self, client: &'a LocalClient) -> Vec<&'a str> {
        let variables = client.environment.iter();
        variables
            .filter(|it| self.is_secret(it.0, it.1))
            .map(|it| it.0.as_str())
            .collect()
    }

    fn fields<'a>(&'a self, variable: &'a str) -> impl Iterator<Item = &'a str> {
        self.0
            .iter()
            .filter(move |it| it.0 == variable)
            .map(|it| it.1.as_str())
    }

    fn is_secret(&self, variable: &str, value: &str) -> bool {
        self.fields(variable)
            .any(|field| contains_secret(variable, value) || variables::is_secret(field, value))
    }
}

impl Entry<'_> {
    pub(super) fn validate_inheritance(&self) -> Result<(), Problem> {
        let tool = self.tool;
        let is_shared = tool.sessions == Some(Sessions::Shared);
        if tool.inherit.is_off() || (tool.personal.is_off() && !is_shared) {
            return Ok(());
        }
        let other = if is_shared {
            "sessions: shared"
        } else {
            "personal"
        };
        let message = format!(
            "with `inherit`, each client has its own session and account: remove it, or remove `{other}`"
        );
        Err(self.problem("inherit", message))
    }

    /// Returns the MCP server for a caller that has no local client.
    pub fn server_without_client(&self) -> Result<McpServer, Problem> {
        self.mcp_server()
    }

    /// Returns the MCP server for one client. Without `inherit`, it is the same for all.
    pub fn server_for(
        &self,
        client: &LocalClient,
        withheld: &Withheld,
    ) -> Result<McpServer, Problem> {
        if self.tool.inherit.is_off() {
            return self.mcp_server();
        }
        let environment = &client.environment;
        let values = if client.is_parent {
            Values::Client(environment)
        } else {
            Values::Inherited(environment)
        };
        let entry = Entry { values, ..*self };
        let mut server = entry.mcp_server()?;
        match &mut server {
            McpServer::Process(process) => {
                for (name, value) in self.inherited(environment, withheld) {
                    let value = Setting::Text(value.clone());
                    process.environment.entry(name.clone()).or_insert(value);
                }
                if let Some(directory) = client.directory.as_ref().filter(|it| self.runs_in(it)) {
                    process.directory = Some(directory.clone());
                    if !process.roots.is_empty() {
                        process.roots = roots_of(directory);
                    }
                }
                // Rules resolve that server's relative paths against the folders in its command.
                if !client.roots.is_empty() && !self.is_filesystem_server() {
                    process.roots.clone_from(&client.roots);
                }
            }
            McpServer::Http(remote) => {
                remote.roots.clone_from(&client.roots);
                let proxies = Proxies::from_variables(|name| environment.get(name).cloned());
                remote.route.proxies = Some(proxies).filter(|it| *it != Proxies::default());
                let mut files = CA_VARIABLES.iter().filter_map(|it| environment.get(*it));
                remote.route.extra_ca_file =
                    files.find_map(|it| Some(self.root.join(it)).filter(|it| it.is_file()));
            }
        }
        Ok(server)
    }

    /// Returns whether the server follows its client to a directory, as a user-wide one does in another project.
    fn runs_in(&self, directory: &Path) -> bool {
        let words = self.words().unwrap_or_default();
        let is_project_file =
            |word: &String| Path::new(word).is_relative() && self.root.join(word).is_file();
        !directory.starts_with(self.root)
            && directory.is_dir()
            && self.tool.directory.is_none()
            && !self.is_filesystem_server()
            && !words.iter().any(is_project_file)
    }

    fn inherited<'a>(
        &self,
        environment: &'a BTreeMap<String, String>,
        withheld: &Withheld,
    ) -> Vec<(&'a String, &'a String)> {
        let own = Withheld::of(self.tool);
        let inherit = &self.tool.inherit;
        let is_named = |name: &str| own.fields(name).next().is_some();
        let is_given = |(name, value): &(&String, &String)| {
            inherit.includes(name)
                && !name.starts_with(OWN_PREFIX)
                && (is_named(name) || !withheld.is_secret(name, value))
        };
        environment.iter().filter(is_given).collect()
    }
}
