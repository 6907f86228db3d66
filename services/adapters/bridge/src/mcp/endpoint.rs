//! The endpoint of an MCP server: an HTTP URL or a child process.

use std::{
    collections::{BTreeMap, VecDeque},
    fmt, io,
    process::Stdio,
    time::Duration,
};

use contracts::truncate;
use rmcp::transport::{TokioChildProcess, child_process::process_wrap::tokio::CommandWrap};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncRead, BufReader},
    process::Command,
    task::JoinHandle,
};

use super::{roots::Roots, size::MESSAGE_BYTES_MAX};
use crate::{
    accounts::Account,
    file::{BridgeFileError, McpClient, McpServer, Process},
    remote::{Connection, Secrets},
};

const START_TIMEOUT_DEFAULT: Duration = Duration::from_secs(30);

/// The variables that a child process inherits, besides those in the bridge file.
const INHERITED: [&str; 7] = ["PATH", "HOME", "USER", "LANG", "LC_ALL", "TMPDIR", "TZ"];

/// The maximum length of a logged line from a child's standard error.
const LINE_CHARS_MAX: usize = 500;

/// The number of lines from standard error that explain why a child has exited.
const LAST_LINES_MAX: usize = 20;

/// The reference servers that keep nothing in a session, by the ends of their package and program names.
const STATELESS_SERVERS: [&str; 7] = [
    "server-fetch",
    "server-filesystem",
    "server-git",
    "server-github",
    "server-memory",
    "server-sqlite",
    "server-time",
];

pub type Environment = BTreeMap<String, String>;

#[derive(Clone)]
pub struct Endpoint {
    pub kind: Kind,
    pub client: McpClient,
    /// The timeout for connecting and listing the tools.
    pub start_timeout: Duration,
    pub roots: Roots,
}

#[derive(Clone)]
#[expect(clippy::large_enum_variant, reason = "a session has one value")]
pub enum Kind {
    Http(Connection),
    Process(Process, Secrets),
}

impl Endpoint {
    pub fn new(
        server: &McpServer,
        start_timeout_ms: Option<u64>,
        client: McpClient,
    ) -> Result<Self, BridgeFileError> {
        let kind = match server {
            McpServer::Http(remote) => Kind::Http(Connection::new(remote)?),
            McpServer::Process(process) if process.command.is_empty() => {
                return Err(BridgeFileError::NoCommand);
            }
            McpServer::Process(process) => Kind::Process(process.clone(), Secrets::default()),
        };
        let endpoint = Self {
            kind,
            client,
            start_timeout: start_timeout_ms.map_or(START_TIMEOUT_DEFAULT, Duration::from_millis),
            roots: Roots::new(server.roots()),
        };
        // Resolve the environment now, so that a missing secret is reported when the bridge starts.
        endpoint.environment()?;
        Ok(endpoint)
    }

    /// Returns the same endpoint with the credential of an account.
    pub fn with_account(&self, account: &Account) -> Self {
        let kind = match account.clone() {
            Account::Shared => self.kind.clone(),
            Account::Remote(connection) => Kind::Http(connection),
            Account::Process(process, secrets) => Kind::Process(process, secrets),
        };
        Self {
            kind,
            ..self.clone()
        }
    }

    /// Returns an endpoint with the same settings for another form of its server.
    pub fn with_server(&self, server: &McpServer) -> Result<Self, BridgeFileError> {
        Self::new(
            server,
            Some(crate::milliseconds(self.start_timeout)),
            self.client,
        )
    }

    /// Returns the current values of the variables that the bridge file sets for a child process.
    pub fn environment(&self) -> Result<Environment, BridgeFileError> {
        let Kind::Process(process, secrets) = &self.kind else {
            return Ok(Environment::new());
        };
        for secret in &process.embedded_secrets {
            secrets.register(&secret.value);
        }
        let settings = process.environment.iter();
        settings
            .map(|(name, setting)| Ok((name.clone(), secrets.resolve(setting)?)))
            .collect()
    }

    pub fn is_stateless(&self) -> bool {
        let Kind::Process(process, _) = &self.kind else {
            return self.client.stateless;
        };
        self.client.stateless || process.command.iter().any(|it| names_stateless_server(it))
    }

    pub fn secrets(&self) -> &Secrets {
        match &self.kind {
            Kind::Http(connection) => connection.secrets(),
            Kind::Process(_, secrets) => secrets,
        }
    }

    /// Masks credentials in a message and replaces the URL with its host, because the path and query may be secret.
    pub fn redact(&self, message: &str) -> String {
        let message = match &self.kind {
            Kind::Http(connection) => message.replace(connection.url().as_str(), &self.to_string()),
            Kind::Process(..) => message.to_owned(),
        };
        self.secrets().mask(&message)
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match &self.kind {
            Kind::Http(connection) => connection.url().host_str().unwrap_or_default(),
            Kind::Process(process, _) => process.command.first().map_or("", String::as_str),
        })
    }
}

/// Starts a child process. The task returns its last error output once it has exited.
#[expect(
    clippy::disallowed_methods,
    reason = "a child process inherits part of this process's environment"
)]
pub fn start(
    process: &Process,
    environment: &Environment,
    secrets: &Secrets,
) -> io::Result<(TokioChildProcess, JoinHandle<String>)> {
    let words = &process.command;
    let program = words.first().map_or("", String::as_str);
    let mut command = Command::new(program);
    command.args(words.iter().skip(1)).env_clear();
    if let Some(directory) = &process.directory {
        if !directory.is_dir() {
            let message = format!(
                "its working directory `{}` does not exist",
                directory.display()
            );
            return Err(io::Error::new(io::ErrorKind::NotFound, message));
        }
        command.current_dir(directory);
    }
    for name in INHERITED {
        if let Some(value) = std::env::var_os(name) {
            command.env(name, value);
        }
    }
    command.envs(environment);
    let mut command = CommandWrap::from(command);
    command.wrap(super::numbers::Relays);
    let (transport, stderr) = TokioChildProcess::builder(command)
        .stderr(Stdio::piped())
        .max_line_length(MESSAGE_BYTES_MAX)
        .spawn()?;
    let Some(stderr) = stderr else {
        unreachable!("standard error is piped");
    };
    Ok((
        transport,
        tokio::spawn(log(program.to_owned(), stderr, secrets.clone())),
    ))
}

/// Logs a child's standard error as quoted strings, so that it cannot forge lines in the bridge's log.
async fn log(program: String, stderr: impl AsyncRead + Unpin, secrets: Secrets) -> String {
    let mut last = VecDeque::new();
    let mut lines = BufReader::new(stderr).split(b'\n');
    while let Ok(Some(line)) = lines.next_segment().await {
        let line = secrets.mask(&String::from_utf8_lossy(&line));
        let line = truncate::chars(line.trim_end(), LINE_CHARS_MAX);
        if !line.is_empty() {
            tracing::info!(program, said = ?line, "MCP server output");
            if last.len() == LAST_LINES_MAX {
                last.pop_front();
            }
            last.push_back(format!("\n  {}", line.replace(char::is_control, " ")));
        }
    }
    last.into_iter().collect()
}

/// Recognizes a package with or without its version, a program, a Python module, and a script inside the package.
fn names_stateless_server(word: &str) -> bool {
    let word = word
        .replace('_', "-")
        .replace("@modelcontextprotocol/", "mcp-");
    let mut names = word
        .split(['/', '@', '='])
        .filter_map(|it| it.strip_prefix("mcp-"));
    names.any(|it| STATELESS_SERVERS.contains(&it))
}

#[cfg(test)]
mod tests {
    use super::names_stateless_server;

    #[test]
    fn reference_servers_are_recognized_however_they_are_started() {
        for (word, is_stateless) in [
            ("@modelcontextprotocol/server-filesystem@2025.8.21", true),
            (
                "node_modules/@modelcontextprotocol/server-memory/dist/index.js",
                true,
            ),
            ("/usr/bin/mcp-server-git", true),
            ("mcp_server_time", true),
            ("mcp-server-fetch==1.0", true),
            ("mcp-server-gitlab", false),
            ("@playwright/mcp", false),
        ] {
            assert_eq!(names_stateless_server(word), is_stateless, "{word}");
        }
    }
}
