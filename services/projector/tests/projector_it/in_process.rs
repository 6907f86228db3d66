//! An in-process projector and its callers.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use auth::secret::Secret;
use contracts::{event::Service, ids::WorkspaceId, registry::routing, time::Timestamp};
use edge::{
    config::Config,
    http::server::{self, ConnectionLimits},
    probes::{self, Readiness},
    serve::Work,
};
use harness::conformance::{check_answer, check_problem};
use host::{clock::System, process::Host};
use journal::{Journal, layout::StreamCount, memory::MemoryJournal};
use serde_json::{Value, json};
use telemetry::logging::LogFormat;
use tempfile::TempDir;
use testkit::principals::entry;
pub use testkit::principals::token as token_of;
use tokio::{
    net::{TcpListener, TcpSocket},
    task::JoinHandle,
};
use tokio_util::sync::CancellationToken;

use super::story::{Story, workspace};

pub const READER: &str = "rita";
pub const AUDITOR: &str = "otto";
pub const PRIVACY_OFFICER: &str = "privacy";
pub const NOBODY: &str = "nora";
pub const STRANGER: &str = "stan";

/// A caller with the grant for trace payloads, but not for traces.
pub const ODD: &str = "olga";

/// An approver, and a requester who can also vote on other users' requests.
pub const VOTER: &str = "ann";
pub const REQUESTER: &str = "sam";

/// Callers that share the load in tests with many requests, so that none exceeds the per-principal limits.
pub const CROWD: [&str; 8] = [
    "crowd-0", "crowd-1", "crowd-2", "crowd-3", "crowd-4", "crowd-5", "crowd-6", "crowd-7",
];

const READ_ALL: &[&str] = &[
    "execution.read",
    "trace.read",
    "trace.payloads",
    "evidence.read",
    "policy.read",
    "skill.read",
];

/// The callers: one that can read everything except payloads, one that can also read payloads, one without grants,
/// one with every grant in another workspace, and several with a few grants.
const CALLERS: [(&str, &str, &[&str]); 8] = [
    (
        PRIVACY_OFFICER,
        "acme",
        &["execution.read", "evidence.read", "erasure.request"],
    ),
    (VOTER, "acme", &["execution.read", "execution.approve"]),
    (REQUESTER, "acme", &["execution.read", "execution.approve"]),
    (ODD, "acme", &["execution.read", "trace.payloads"]),
    (
        READER,
        "acme",
        &["execution.read", "trace.read", "policy.read", "skill.read"],
    ),
    (AUDITOR, "acme", READ_ALL),
    (NOBODY, "acme", &[]),
    (STRANGER, "other", READ_ALL),
];

/// The file name of the checkpoint signing key in a world's directory.
const CHECKPOINT_KEY: &str = "checkpoints.pem";

pub struct World {
    pub journal: MemoryJournal,
    pub story: Story,
    pub directory: TempDir,
}

/// A running projector.
pub struct Projector {
    pub address: SocketAddr,
    shutdown: CancellationToken,
    task: JoinHandle<anyhow::Result<()>>,
    server: JoinHandle<()>,
}

impl World {
    pub fn new() -> Self {
        let world = Self::unsigned();
        let key = skills::key::private_key_pem(&skills::key::keygen([7; 32])).unwrap();
        std::fs::write(world.directory.path().join(CHECKPOINT_KEY), key.as_bytes()).unwrap();
        world
    }

    /// Creates a world without a checkpoint signing key.
    pub fn unsigned() -> Self {
        let journal =
            MemoryJournal::new(StreamCount::try_new(4).unwrap(), Timestamp::from_millis(0));
        Self {
            story: Story::new(Arc::new(journal.clone())),
            journal,
            directory: tempfile::tempdir().unwrap(),
        }
    }

    pub fn other_workspace(&self) -> Story {
        let other: WorkspaceId = "other".parse().unwrap();
        assert_ne!(other, workspace());
        Story::of(Arc::new(self.journal.clone()), other)
    }

    pub fn database(&self) -> PathBuf {
        self.directory.path().join("data/read.db")
    }

    pub async fn projector(&self) -> Projector {
        self.projector_at(&self.database()).await.unwrap()
    }

    pub async fn projector_at(&self, database: &Path) -> anyhow::Result<Projector> {
        let journal: Arc<dyn Journal> = Arc::new(self.journal.clone());
        start(journal, database, self.directory.path()).await
    }
}

pub async fn start(
    journal: Arc<dyn Journal>,
    database: &Path,
    directory: &Path,
) -> anyhow::Result<Projector> {
    let shutdown = CancellationToken::new();
    let host = Arc::new(Host::new(
        Service::Projector,
        Arc::clone(&journal),
        Arc::new(System),
        Duration::from_secs(2),
        shutdown.clone(),
    ));
    let config = Config {
        nats_url: journal::jetstream::BrokerUrl::default(),
        nats_user: None,
        nats_password: None,
        nats_tls: journal::jetstream::BrokerTls::default(),
        nats_api: false,
        streams: journal.stream_count(),
        durability: journal::broker::Durability::Process,
        ack_wait: Duration::from_secs(2),
        listen: SocketAddr::from(([127, 0, 0, 1], 0)),
        tls: None,
        plaintext: false,
        shutdown_delay: std::time::Duration::ZERO,
        address_file: None,
        log: String::new(),
        log_format: LogFormat::Text,
        traces: telemetry::trace::settings::TraceSettings::default(),
        principals_file: Some(principals(directory)),
        identity_providers_file: Some(directory.join("providers.json")).filter(|it| it.exists()),
        session_key: std::fs::read_to_string(directory.join("sessions.key"))
            .ok()
            .map(|key| Secret::new(&key)),
        database_url: Some(format!("sqlite://{}", database.display())),
        postgres_url: None,
        queued_max: edge::config::QUEUED_MAX_DEFAULT,
        archive: edge::config::archive::Archive::default(),
        checkpoints: edge::config::Checkpoints {
            key_file: Some(directory.join(CHECKPOINT_KEY)).filter(|it| it.exists()),
            ..edge::config::Checkpoints::default()
        },
        notices_file: None,
        project: None,
        console_url: None,
    };
    let Work { routes, task } = projector::start(Arc::clone(&host), config).await?;
    let routes = routes.merge(probes::routes(Readiness::new(host.health.clone(), journal)));
    let listener = listener();
    let address = listener.local_addr().unwrap();
    let serving = server::serve(
        listener,
        None,
        routes,
        shutdown.clone(),
        ConnectionLimits::default(),
    );
    let server = tokio::spawn(serving);
    Ok(Projector {
        address,
        shutdown,
        task,
        server,
    })
}

/// Opens a listener with small send buffers, so that a stalled reader is detected quickly.
fn listener() -> TcpListener {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_send_buffer_size(4096).unwrap();
    socket.bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    socket.listen(1024).unwrap()
}

pub fn principals(directory: &Path) -> PathBuf {
    let crowd = CROWD.map(|id| (id, "acme", ["execution.read"].as_slice()));
    let callers = CALLERS.into_iter().chain(crowd);
    let entries = callers.map(|(id, workspace, grants)| entry(id, "user", workspace, grants));
    let document = json!({ "principals": entries.collect::<Value>() });
    let path = directory.join("principals.json");
    std::fs::write(&path, document.to_string()).unwrap();
    path
}

impl Projector {
    /// Stops the projector cleanly, as a signal would.
    pub async fn stop(self) {
        self.shutdown.cancel();
        self.task.await.unwrap().unwrap();
        self.server.await.unwrap();
    }

    /// Waits until the projector exits on its own.
    pub async fn wait(&mut self) -> anyhow::Result<()> {
        (&mut self.task).await.unwrap()
    }

    pub fn caller(&self, name: &'static str) -> Caller {
        Caller::new(self.address, name)
    }
}

/// A client with a credential.
pub struct Caller {
    client: reqwest::Client,
    base: String,
    token: String,
}

/// Creates an HTTP client. Tests with many callers should share one, because each new client loads the system's CA
/// certificates.
pub fn client() -> reqwest::Client {
    // This fails if the provider is already installed.
    let _ = rustls::crypto::ring::default_provider().install_default();
    reqwest::Client::new()
}

impl Caller {
    pub fn new(address: SocketAddr, name: &str) -> Self {
        Self::of(client(), address, name)
    }

    pub fn of(client: reqwest::Client, address: SocketAddr, name: &str) -> Self {
        Self {
            client,
            base: format!("http://{address}"),
            token: token_of(name),
        }
    }

    pub fn with_token(address: SocketAddr, token: String) -> Self {
        Self {
            client: client(),
            base: format!("http://{address}"),
            token,
        }
    }

    pub async fn get(&self, path: &str) -> (u16, Value) {
        answer(self.request(path).send().await.unwrap()).await
    }

    fn request(&self, path: &str) -> reqwest::RequestBuilder {
        let url = format!("{}{path}", self.base);
        self.client.get(url).bearer_auth(&self.token)
    }

    pub async fn post(&self, operation: &str, input: &Value) -> (u16, Value) {
        let url = format!("{}/v1/{operation}", self.base);
        let request = self.client.post(url).bearer_auth(&self.token).json(input);
        let (status, body) = answer(request.send().await.unwrap()).await;
        match routing::operation(operation) {
            Some(operation) if status == 200 => check_answer(operation, &body),
            Some(_) | None => check_problem(&body),
        }
        (status, body)
    }

    /// Requests a path again with the `ETag` of an earlier response.
    pub async fn revalidate(&self, path: &str, tag: &str) -> reqwest::Response {
        let request = self.request(path);
        request.header("If-None-Match", tag).send().await.unwrap()
    }

    pub async fn ok(&self, path: &str) -> Value {
        let (status, body) = self.get(path).await;
        assert_eq!(status, 200, "{path}: {body:#}");
        body
    }

    #[track_caller]
    pub fn refused((status, body): &(u16, Value), expected: u16, code: &str) {
        assert_eq!(
            (*status, body["code"].as_str()),
            (expected, Some(code)),
            "{body:#}"
        );
    }

    /// Opens the feed of an execution.
    pub async fn watch(&self, id: &str, after: Option<&str>) -> Feed {
        self.open(&format!("/v1/executions/{id}/events"), after)
            .await
    }

    /// Opens a feed.
    pub async fn open(&self, path: &str, after: Option<&str>) -> Feed {
        self.try_open(path, after).await.unwrap()
    }

    /// Opens a feed, or returns `None` if the connection fails.
    pub async fn try_open(&self, path: &str, after: Option<&str>) -> Option<Feed> {
        let mut request = self.request(path);
        if let Some(after) = after {
            request = request.header("Last-Event-ID", after);
        }
        Some(Feed {
            response: request.send().await.ok()?,
            read: String::new(),
            at: None,
        })
    }
}

async fn answer(response: reqwest::Response) -> (u16, Value) {
    let status = response.status().as_u16();
    let text = response.text().await.unwrap();
    (
        status,
        serde_json::from_str(&text).unwrap_or(Value::String(text)),
    )
}

/// A stream of server-sent events.
pub struct Feed {
    pub response: reqwest::Response,
    read: String,
    /// The last event ID received.
    pub at: Option<String>,
}

impl Feed {
    /// Returns the next event with its ID, or `None` if the feed has ended or failed.
    pub async fn next(&mut self) -> Option<(String, Value)> {
        loop {
            if let Some((id, event)) = self.block() {
                if let Some(id) = id {
                    self.at = Some(id);
                }
                if let Some(event) = event {
                    return Some((self.at.clone().unwrap(), event));
                }
                continue;
            }
            let chunk = self.response.chunk().await.ok()??;
            self.read.push_str(std::str::from_utf8(&chunk).unwrap());
        }
    }

    /// Reads until the feed has sent its first position.
    pub async fn begun(&mut self) -> String {
        while self.at.is_none() {
            if let Some((id, _)) = self.block() {
                self.at = id;
                continue;
            }
            let chunk = self.response.chunk().await.unwrap().unwrap();
            self.read.push_str(std::str::from_utf8(&chunk).unwrap());
        }
        self.at.clone().unwrap()
    }

    /// Removes and parses the buffered block that ends at the next blank line.
    fn block(&mut self) -> Option<(Option<String>, Option<Value>)> {
        let (block, rest) = self.read.split_once("\n\n")?;
        let (block, rest) = (block.to_owned(), rest.to_owned());
        self.read = rest;
        let fields: BTreeMap<&str, &str> = block
            .lines()
            .filter_map(|line| line.split_once(": "))
            .collect();
        let event = fields
            .get("data")
            .map(|data| serde_json::from_str(data).unwrap());
        Some((fields.get("id").map(|id| (*id).to_owned()), event))
    }

    /// Returns the next `count` events.
    pub async fn some(&mut self, count: usize) -> Vec<(String, Value)> {
        let mut events = Vec::new();
        while events.len() < count {
            events.push(self.next().await.unwrap());
        }
        events
    }

    pub async fn all(&mut self) -> Vec<(String, Value)> {
        let mut events = Vec::new();
        while let Some(event) = self.next().await {
            events.push(event);
        }
        events
    }
}
