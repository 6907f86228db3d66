//! The connection to an MCP server.

use std::{
    collections::{BTreeMap, HashMap},
    error::Error,
    fmt,
    process::Stdio,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use contracts::canonical::Digest;
use rmcp::{
    ClientHandler, ClientLifecycleMode, ClientServiceExt as _, RoleClient, ServiceError,
    model::{
        CallToolRequestParams, CallToolResponse, ClientCapabilities, ClientConfig, Implementation,
        ProtocolVersion, Tool,
    },
    service::{NotificationContext, RunningService},
    transport::{
        StreamableHttpClientTransport, TokioChildProcess,
        streamable_http_client::StreamableHttpClientTransportConfig,
    },
};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncRead, BufReader},
    process::Command,
    sync::Mutex,
    time::{Instant, timeout},
};

use crate::{
    file::{McpServer, Unusable},
    remote,
};

/// The longest time for connecting, and for listing the tools.
const OPEN_WITHIN: Duration = Duration::from_secs(30);

/// The longest time for a connection to end in order.
const CLOSE_WITHIN: Duration = Duration::from_secs(5);

/// The time after which the tools are listed again before a call. Not every server tells that its tools
/// have changed.
const LISTED_FOR: Duration = Duration::from_secs(10);

/// The largest message that is read from a server, in bytes.
pub const MESSAGE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The variables that a child process may see, beside those that its file names.
const ENVIRONMENT: [&str; 7] = ["PATH", "HOME", "USER", "LANG", "LC_ALL", "TMPDIR", "TZ"];

/// The longest line of a child's standard error that is logged.
const LINE_CHARS_MAX: usize = 500;

/// How a server is reached, with all secrets in their places.
pub enum Reach {
    Http(remote::Connection),
    Process {
        command: Vec<String>,
        environment: BTreeMap<String, String>,
    },
}

/// A reason why a server cannot be used now.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("`{program}` cannot be started: {source}")]
    Start {
        program: String,
        source: std::io::Error,
    },
    #[error("it does not answer as an MCP server: {0}")]
    Greeting(String),
    #[error("it does not list its tools: {0}")]
    Tools(String),
    #[error("it did not answer in time")]
    Silent,
}

/// A connection that is shared by all calls.
#[derive(Clone)]
pub struct Link {
    service: Arc<RunningService<RoleClient, Quiet>>,
    listed: Arc<Mutex<Listed>>,
}

struct Listed {
    digests: BTreeMap<String, Digest>,
    at: Instant,
}

/// The client's side of the protocol. It declares nothing, so a server cannot ask for a model or a
/// person. Policy has not judged such questions.
pub struct Quiet {
    has_changed: AtomicBool,
}

impl ClientHandler for Quiet {
    fn get_info(&self) -> ClientConfig {
        let version = env!("CARGO_PKG_VERSION");
        let name = Implementation::new("control-plane-bridge", version);
        let mut config = ClientConfig::new(ClientCapabilities::default(), name);
        // The newest version with a greeting. Later ones are asked for by each request.
        config.protocol_version = ProtocolVersion::V_2025_11_25;
        config
    }

    async fn on_tool_list_changed(&self, _: NotificationContext<RoleClient>) {
        self.has_changed.store(true, Ordering::Relaxed);
    }
}

impl Reach {
    pub fn new(server: &McpServer) -> Result<Self, Unusable> {
        match server {
            McpServer::Http(server) => Ok(Self::Http(remote::Connection::new(server)?)),
            McpServer::Process(process) => {
                if process.command.is_empty() {
                    return Err(Unusable::NoCommand);
                }
                let named = process.environment.iter();
                let environment = named.map(|(name, it)| Ok((name.clone(), it.resolved()?)));
                Ok(Self::Process {
                    command: process.command.clone(),
                    environment: environment.collect::<Result<_, Unusable>>()?,
                })
            }
        }
    }

    /// An error in words, with the host in place of the address: path and query may hold a secret.
    pub fn told(&self, error: &dyn Error) -> String {
        match self {
            Self::Http(connection) => {
                let text = error
                    .to_string()
                    .replace(connection.url().as_str(), &self.to_string());
                connection.secrets().mask(&text)
            }
            Self::Process { .. } => error.to_string(),
        }
    }
}

impl fmt::Display for Reach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Http(connection) => f.write_str(connection.url().host_str().unwrap_or_default()),
            Self::Process { command, .. } => {
                f.write_str(command.first().map_or("", String::as_str))
            }
        }
    }
}

impl Link {
    pub async fn open(reach: &Reach) -> Result<Self, OpenError> {
        let opened = timeout(OPEN_WITHIN, async {
            let newest = ClientLifecycleMode::Auto {
                preferred_versions: vec![ProtocolVersion::V_2026_07_28],
                legacy_version: Some(ProtocolVersion::V_2025_11_25),
            };
            let service = match open(reach, newest).await {
                // An older server may answer a question that it does not know with anything.
                Err(OpenError::Greeting(_)) => open(reach, ClientLifecycleMode::Initialize).await?,
                opened => opened?,
            };
            let tools = service.list_all_tools().await;
            let tools = tools.map_err(|error| OpenError::Tools(reach.told(&error)))?;
            Ok(Self {
                service: Arc::new(service),
                listed: Arc::new(Mutex::new(Listed::of(&tools))),
            })
        });
        opened.await.map_err(|_| OpenError::Silent)?
    }

    pub fn is_open(&self) -> bool {
        !self.service.is_closed() && !self.service.peer().is_transport_closed()
    }

    pub async fn tools(&self) -> Result<Vec<Tool>, ServiceError> {
        self.service.list_all_tools().await
    }

    /// The name, the version and the words that a server says of itself.
    pub fn server(&self) -> Option<(String, String, Option<String>)> {
        let told = self.service.peer().peer_info()?;
        let about = told.server_info.as_ref()?;
        Some((
            about.name.clone(),
            about.version.clone(),
            told.instructions.clone(),
        ))
    }

    /// The digest of a tool as it is now. `None` if the server has no such tool.
    pub async fn digest_of(&self, tool: &str) -> Result<Option<Digest>, ServiceError> {
        let mut listed = self.listed.lock().await;
        let has_changed = &self.service.service().has_changed;
        if has_changed.swap(false, Ordering::Relaxed) || listed.at.elapsed() > LISTED_FOR {
            match self.tools().await {
                Ok(tools) => *listed = Listed::of(&tools),
                Err(error) => {
                    has_changed.store(true, Ordering::Relaxed);
                    return Err(error);
                }
            }
        }
        Ok(listed.digests.get(tool).copied())
    }

    pub async fn call(
        &self,
        request: CallToolRequestParams,
    ) -> Result<CallToolResponse, ServiceError> {
        self.service.call_tool_once(request).await
    }

    /// Ends the connection, and the child process if there is one. If calls still use it, it ends with
    /// them.
    pub async fn close(self) {
        if let Some(mut service) = Arc::into_inner(self.service) {
            let _ = service.close_with_timeout(CLOSE_WITHIN).await;
        }
    }
}

impl Listed {
    fn of(tools: &[Tool]) -> Self {
        let digests = tools
            .iter()
            .filter_map(|tool| Some((tool.name.to_string(), super::digest(tool)?)));
        Self {
            digests: digests.collect(),
            at: Instant::now(),
        }
    }
}

async fn open(
    reach: &Reach,
    lifecycle: ClientLifecycleMode,
) -> Result<RunningService<RoleClient, Quiet>, OpenError> {
    let client = Quiet {
        has_changed: AtomicBool::new(false),
    };
    let opened = match reach {
        Reach::Http(connection) => {
            let credentials = connection.credentials().await;
            let credentials =
                credentials.map_err(|error| OpenError::Greeting(error.to_string()))?;
            let url = credentials.url(connection.url());
            let mut config = StreamableHttpClientTransportConfig::with_uri(url.as_str());
            config.custom_headers = credentials
                .headers
                .iter()
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect::<HashMap<_, _>>();
            config.max_json_response_size = MESSAGE_BYTES_MAX;
            config.max_sse_event_size = MESSAGE_BYTES_MAX;
            let transport = StreamableHttpClientTransport::with_client(connection.client(), config);
            client.serve_with_lifecycle(transport, lifecycle).await
        }
        Reach::Process {
            command,
            environment,
        } => {
            let transport = start(command, environment)?;
            client.serve_with_lifecycle(transport, lifecycle).await
        }
    };
    opened.map_err(|error| OpenError::Greeting(reach.told(&error)))
}

#[expect(
    clippy::disallowed_methods,
    reason = "a child process gets a part of this one's environment"
)]
fn start(
    words: &[String],
    environment: &BTreeMap<String, String>,
) -> Result<TokioChildProcess, OpenError> {
    let program = words.first().map_or("", String::as_str);
    let mut command = Command::new(program);
    command.args(words.iter().skip(1)).env_clear();
    for name in ENVIRONMENT {
        if let Some(value) = std::env::var_os(name) {
            command.env(name, value);
        }
    }
    command.envs(environment);
    let started = TokioChildProcess::builder(command)
        .stderr(Stdio::piped())
        .max_line_length(MESSAGE_BYTES_MAX)
        .spawn();
    let (transport, said) = started.map_err(|source| OpenError::Start {
        program: program.to_owned(),
        source,
    })?;
    if let Some(said) = said {
        tokio::spawn(log(program.to_owned(), said));
    }
    Ok(transport)
}

/// Logs what a child says on standard error, so that its text cannot pass for lines of the log.
async fn log(program: String, said: impl AsyncRead + Unpin) {
    let mut lines = BufReader::new(said).split(b'\n');
    while let Ok(Some(line)) = lines.next_segment().await {
        let line = String::from_utf8_lossy(&line);
        let line: String = line.trim_end().chars().take(LINE_CHARS_MAX).collect();
        if !line.is_empty() {
            tracing::info!(program, said = ?line, "the MCP server");
        }
    }
}
