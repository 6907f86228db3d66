//! A nats-server as a child process, on a free port.

use std::{
    ffi::OsStr,
    io,
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    process::Command,
    sync::OnceLock,
    time::Duration,
};

use futures::future::join_all;
use tokio::net::TcpSocket;

use crate::{
    process::{Process, configured_path, provided_by},
    relay::Relay,
    sandbox::Sandbox,
};

/// The oldest version that supports everything under test. Older versions have no or only partial support for
/// batched appends.
const VERSION_MIN: (u32, u32) = (2, 15);

/// A placeholder in configuration files for the test's own storage directory.
pub const DATA_DIRECTORY: &str = "@DATA@";

#[derive(Debug, Clone, Default)]
pub struct ServerOptions {
    /// Additional configuration, such as users, accounts and limits. A `jetstream` block replaces the default one
    /// and must use [`DATA_DIRECTORY`] as its `store_dir`. The test always sets the address and port.
    pub config: String,
    /// Whether every message is synced to disk before it is acknowledged.
    pub sync_always: bool,
}

/// A nats-server with JetStream. It keeps its data and port across restarts.
pub struct NatsServer {
    // Fields are dropped in declaration order: the process must exit before its directory is removed.
    process: Process,
    name: String,
    directory: Sandbox,
    config: String,
    port: Port,
}

impl NatsServer {
    pub async fn start(options: ServerOptions) -> Self {
        let jetstream = if options.config.contains("jetstream") {
            String::new()
        } else {
            jetstream(options.sync_always)
        };
        let config = format!("{jetstream}{}", options.config);
        Self::launch("nats".to_owned(), config).await
    }

    async fn launch(name: String, config: String) -> Self {
        let (directory, port) = (Sandbox::default(), Port::free());
        let server = Self {
            process: spawn(&name, &directory, &config, &port),
            name,
            directory,
            config,
            port,
        };
        server.ready().await;
        server
    }

    async fn ready(&self) {
        self.process.line("Server is ready").await;
    }

    pub fn url(&self) -> String {
        format!("nats://127.0.0.1:{}", self.port.number)
    }

    pub fn directory(&self) -> PathBuf {
        self.directory.path("")
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn process(&self) -> &Process {
        &self.process
    }

    /// Kills the server with SIGKILL and waits until it has exited.
    pub async fn kill9(&self) {
        self.process.kill9().await;
    }

    /// Restarts the server with the same port and data. The previous process must have exited.
    pub async fn restart(&mut self) {
        assert!(!self.process.is_running(), "kill `{}` first", self.name);
        self.process = spawn(&self.name, &self.directory, &self.config, &self.port);
        self.ready().await;
    }

    /// Like [`Self::restart`], with a different configuration.
    pub async fn restart_with(&mut self, config: &str) {
        config.clone_into(&mut self.config);
        self.restart().await;
    }

    pub fn pause(&self) {
        self.process.pause();
    }

    pub fn resume(&self) {
        self.process.resume();
    }

    /// Connects a client without credentials.
    pub async fn client(&self) -> async_nats::Client {
        let client = async_nats::connect(self.url()).await;
        client.unwrap_or_else(|error| panic!("cannot connect to `{}`: {error}", self.name))
    }
}

/// Several servers that replicate to each other.
pub struct Cluster {
    pub servers: Vec<NatsServer>,
    /// The ports used for routes between the servers.
    _routes: Vec<Port>,
    _relays: Vec<Relay>,
}

impl Cluster {
    pub async fn start(size: usize) -> Self {
        Self::start_with(size, false).await
    }

    /// Like [`Self::start`]. With `sync_always`, every message is synced to disk before it is acknowledged.
    pub async fn start_with(size: usize, sync_always: bool) -> Self {
        let ports = (0..size).map(|_| Port::free()).collect();
        Self::launch(ports, Vec::new(), sync_always).await
    }

    /// Like [`Self::start`], but replication to Raft followers is delayed by `lag`. A read from a follower then
    /// misses writes that were just acknowledged, which otherwise happens only on a busy machine.
    pub async fn start_lagging(size: usize, lag: Duration) -> Self {
        /// The protocol prefix of the messages in which a Raft leader replicates log entries. These messages use a
        /// separate connection from client messages, so they can be delayed separately.
        const ENTRIES: &str = "RMSG $NRG.AE.";
        let ports: Vec<_> = (0..size).map(|_| Port::free()).collect();
        let mut relays = Vec::new();
        for port in &ports {
            let relay = Relay::start(&format!("127.0.0.1:{}", port.number)).await;
            relay.delay_only(ENTRIES, lag);
            relays.push(relay);
        }
        Self::launch(ports, relays, false).await
    }

    /// Starts a server for each port. If a server has a [`Relay`], the other servers connect to it through that
    /// relay.
    async fn launch(ports: Vec<Port>, relays: Vec<Relay>, sync_always: bool) -> Self {
        let address = |index: usize, port: &Port| {
            let number = relays.get(index).map_or(port.number, Relay::port);
            format!("127.0.0.1:{number}")
        };
        let route = |(index, port)| format!("\"nats-route://{}\"", address(index, port));
        let routes: Vec<_> = ports.iter().enumerate().map(route).collect();
        let routes = routes.join(", ");
        let starting = ports.iter().enumerate().map(|(index, port)| {
            let name = format!("nats-{index}");
            let config = format!(
                "server_name: {name}\n{}\
                 cluster {{ name: test, listen: \"127.0.0.1:{}\", advertise: \"{}\", routes: [{routes}] }}\n",
                jetstream(sync_always),
                port.number,
                address(index, port)
            );
            NatsServer::launch(name, config)
        });
        let servers = join_all(starting).await;
        for server in &servers {
            // Wait for the leader election. Each server logs this text, whether it or another server was elected.
            server.process.line("metadata leader").await;
        }
        Self {
            servers,
            _routes: ports,
            _relays: relays,
        }
    }

    /// Returns the URLs of all servers, separated by commas.
    pub fn url(&self) -> String {
        let urls: Vec<_> = self.servers.iter().map(NatsServer::url).collect();
        urls.join(",")
    }

    pub fn server(&mut self, name: &str) -> &mut NatsServer {
        let found = self.servers.iter_mut().find(|server| server.name == name);
        found.unwrap_or_else(|| panic!("no server is named `{name}`"))
    }
}

fn jetstream(sync_always: bool) -> String {
    let sync = if sync_always {
        ", sync_interval: always"
    } else {
        ""
    };
    format!("jetstream {{ store_dir: \"{DATA_DIRECTORY}\"{sync} }}\n")
}

fn spawn(name: &str, directory: &Sandbox, config: &str, port: &Port) -> Process {
    let data = directory.path("data");
    let config = config.replace(DATA_DIRECTORY, &data.to_string_lossy());
    let file = directory.write("nats.conf", &config);
    let mut command = Command::new(server_binary());
    command
        .arg("-c")
        .arg(&file)
        .args(["-a", "127.0.0.1", "-p"])
        .arg(port.number.to_string())
        .env("GOMEMLIMIT", "512MiB");
    directory.spawn(name, command)
}

/// Returns the nats-server binary to run: `CONTROL_PLANE_NATS_SERVER` if it is set, otherwise the one on PATH if it
/// is new enough, otherwise the one that `deploy/get-nats-server` downloads.
pub fn server_binary() -> &'static Path {
    static FOUND: OnceLock<PathBuf> = OnceLock::new();
    FOUND.get_or_init(|| {
        if let Some(configured) = configured_path("CONTROL_PLANE_NATS_SERVER") {
            return configured;
        }
        if is_new_enough(OsStr::new("nats-server")) {
            return "nats-server".into();
        }
        provided_by("get-nats-server")
    })
}

fn is_new_enough(binary: &OsStr) -> bool {
    let Ok(output) = Command::new(binary).arg("--version").output() else {
        return false;
    };
    let text = String::from_utf8_lossy(&output.stdout);
    let version = text.trim().rsplit('v').next().unwrap_or_default();
    let mut numbers = version.split('.').map(str::parse);
    match (numbers.next(), numbers.next()) {
        (Some(Ok(major)), Some(Ok(minor))) => (major, minor) >= VERSION_MIN,
        _ => false,
    }
}

/// A port reserved for one server, even while that server is down. A socket that is bound but not listening
/// prevents the port from being assigned to processes that request any free port. A server that requests this
/// specific port can still bind it. This works only on Linux: on other systems the socket would also block the
/// server.
pub(crate) struct Port {
    pub number: u16,
    _socket: Option<TcpSocket>,
}

impl Port {
    pub fn free() -> Self {
        let reserve = || -> io::Result<Self> {
            let socket = TcpSocket::new_v4()?;
            socket.set_reuseaddr(true)?;
            socket.bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))?;
            Ok(Self {
                number: socket.local_addr()?.port(),
                _socket: cfg!(target_os = "linux").then_some(socket),
            })
        };
        reserve().unwrap_or_else(|error| panic!("no free port: {error}"))
    }
}
