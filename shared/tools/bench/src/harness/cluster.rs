//! A local three-server broker cluster in which every server holds a replica of every stream.

use std::{
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use client::{failure::Failure, secrets::write_private};
use local::up::{
    ANY_ADDRESS,
    broker::{self, Broker},
    broker_launch,
    child::{ChildSpec, Children},
    directory::Directory,
    readiness::{ReadinessCheck, broker_address},
    setup::LocalSetup,
};
use ops::users::Passwords;
use tokio::net::TcpSocket;

/// The number of servers in a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum ServerCount {
    /// A single server
    #[value(name = "1")]
    One,
    /// A local cluster with a replica of each stream on every server
    #[value(name = "3")]
    Three,
}

impl ServerCount {
    pub fn number(self) -> u8 {
        match self {
            Self::One => 1,
            Self::Three => 3,
        }
    }
}

/// Starts the cluster that the services use.
pub async fn start(setup: &LocalSetup<'_>, children: &mut Children) -> Result<Broker, Failure> {
    let passwords = Passwords(setup.directory.secrets());
    let cluster = Cluster {
        name: "nats-server",
        root: setup.directory.broker(),
        binary: broker::find(setup.args.nats_server.as_deref(), setup.screen).await?,
    };
    let config = |store: &Path| Ok(broker_launch::config(setup, &passwords, store)?.render());
    let url = cluster.start(setup.directory, config, children).await?;
    setup.screen.note("nats-server", &url);
    Ok(Broker {
        url: url.into(),
        passwords: Some(passwords),
        replicas: Some(ServerCount::Three.number()),
        is_managed: true,
        staging: None,
        live_config: None,
    })
}

pub struct Cluster {
    /// The process name prefix, to which each server's number is appended.
    pub name: &'static str,
    /// The parent of the per-server directories.
    pub root: PathBuf,
    pub binary: PathBuf,
}

impl Cluster {
    /// Starts the servers, waits until each one knows the leader, and returns all of their addresses. `config`
    /// takes a data directory and returns a configuration without cluster settings.
    pub async fn start(
        self,
        directory: &Directory,
        config: impl Fn(&Path) -> Result<String, Failure>,
        children: &mut Children,
    ) -> Result<String, Failure> {
        let reserved = reserve_ports(ServerCount::Three.number()).context("no free ports")?;
        let ports: Vec<u16> = reserved.iter().map(|(_, port)| *port).collect();
        let routes = ports
            .iter()
            .map(|port| format!("\"nats-route://127.0.0.1:{port}\""));
        let routes = routes.collect::<Vec<_>>().join(", ");
        let mut runs = Vec::new();
        for (number, port) in (1..).zip(ports) {
            let own = format!("n{number}");
            let root = self.root.join(&own);
            let run = root.join("run");
            fs::create_dir_all(&run).context("cannot create the broker directory")?;
            let mut text = config(&root.join("data"))?;
            // Writing to a String cannot fail.
            let _ = write!(
                text,
                "server_name: {own}\ncluster {{\n  name: bench\n  listen: \"127.0.0.1:{port}\"\n  \
                 routes: [{routes}]\n}}\n"
            );
            let file = root.join("nats-server.conf");
            write_private(&file, text.as_bytes())
                .context("cannot write the broker configuration")?;
            let name = format!("{}-{own}", self.name);
            let binary = self.binary.clone();
            let readiness = ReadinessCheck::Clustered { run: run.clone() };
            runs.push(run.clone());
            let command = move || broker_launch::command(&binary, &file, &run);
            children.start_broker(ChildSpec::new(directory, &name, readiness, command));
        }
        for child in children.brokers() {
            child.ready().await?;
        }
        let urls: Result<Vec<String>, Failure> =
            runs.iter().map(|run| broker_address(run)).collect();
        Ok(urls?.join(","))
    }
}

/// Reserves free ports, because each server must know the others' ports before any of them listens. The OS does not
/// assign a reserved port as an ephemeral port, but a server can still bind to it explicitly.
fn reserve_ports(number: u8) -> std::io::Result<Vec<(TcpSocket, u16)>> {
    let hold = |_| {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        socket.bind(ANY_ADDRESS)?;
        let port = socket.local_addr()?.port();
        Ok((socket, port))
    };
    (0..number).map(hold).collect()
}
