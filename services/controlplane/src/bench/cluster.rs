//! Three servers on this machine as one broker, each with a copy of every stream.

use std::{
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use tokio::net::TcpSocket;

use crate::{
    context::write_private,
    failure::Failure,
    install::Passwords,
    up::{
        ANY_ADDRESS,
        broker::{self, Broker},
        child::{Children, Recipe},
        directory::Directory,
        ground::Ground,
        sign::{Sign, own_address},
    },
};

/// How many servers a broker is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Servers {
    /// One process
    #[value(name = "1")]
    One,
    /// A cluster on this machine, with a copy of each stream in every process
    #[value(name = "3")]
    Three,
}

impl Servers {
    pub fn number(self) -> u8 {
        match self {
            Self::One => 1,
            Self::Three => 3,
        }
    }
}

/// Starts the cluster that the services use.
pub async fn start(ground: &Ground<'_>, children: &mut Children) -> Result<Broker, Failure> {
    let passwords = Passwords(ground.directory.secrets());
    let cluster = Cluster {
        name: "nats-server",
        root: ground.directory.broker(),
        binary: broker::find(ground.args.nats_server.as_deref(), ground.screen).await?,
    };
    let config = |store: &Path| Ok(broker::config(ground, &passwords, store)?.render());
    let url = cluster.start(ground.directory, config, children).await?;
    ground.screen.note("nats-server", &url);
    Ok(Broker {
        url,
        passwords: Some(passwords),
        replicas: Some(Servers::Three.number()),
        is_ours: true,
        staging: None,
    })
}

pub struct Cluster {
    /// The name of the processes, without their numbers.
    pub name: &'static str,
    /// The parent directory. Each process has a directory of its own in it.
    pub root: PathBuf,
    pub binary: PathBuf,
}

impl Cluster {
    /// Starts the servers, waits until each knows the leader, and returns all their addresses.
    /// `config` gets the data directory, and returns a configuration without settings for a
    /// cluster.
    pub async fn start(
        self,
        directory: &Directory,
        config: impl Fn(&Path) -> Result<String, Failure>,
        children: &mut Children,
    ) -> Result<String, Failure> {
        let held = hold_ports(Servers::Three.number()).context("no free ports")?;
        let ports: Vec<u16> = held.iter().map(|(_, port)| *port).collect();
        let routes = ports
            .iter()
            .map(|port| format!("\"nats-route://127.0.0.1:{port}\""));
        let routes = routes.collect::<Vec<_>>().join(", ");
        let mut runs = Vec::new();
        for (number, port) in (1..).zip(ports) {
            let own = format!("n{number}");
            let root = self.root.join(&own);
            let run = root.join("run");
            fs::create_dir_all(&run).context("cannot make the broker's directory")?;
            let mut text = config(&root.join("data"))?;
            // Writing to a String cannot fail.
            let _ = write!(
                text,
                "server_name: {own}\ncluster {{\n  name: bench\n  listen: \"127.0.0.1:{port}\"\n  \
                 routes: [{routes}]\n}}\n"
            );
            let file = root.join("nats-server.conf");
            write_private(&file, text.as_bytes()).context("cannot write its configuration")?;
            let name = format!("{}-{own}", self.name);
            children.start_broker(Recipe {
                log: directory.log(&name),
                name,
                sign: Sign::Clustered { run: run.clone() },
                command: Box::new({
                    let (binary, run) = (self.binary.clone(), run.clone());
                    move || broker::command(&binary, &file, &run)
                }),
            });
            runs.push(run);
        }
        for child in children.brokers() {
            child.ready().await?;
        }
        let urls: Result<Vec<String>, Failure> = runs.iter().map(|run| own_address(run)).collect();
        Ok(urls?.join(","))
    }
}

/// Reserves free ports, because each server has to know the others' ports before any of them
/// listens. The system does not give a reserved port to a process that asks for any free port, but
/// a server that asks for it by number can listen there.
fn hold_ports(number: u8) -> std::io::Result<Vec<(TcpSocket, u16)>> {
    let hold = |_| {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        socket.bind(ANY_ADDRESS)?;
        let port = socket.local_addr()?.port();
        Ok((socket, port))
    };
    (0..number).map(hold).collect()
}
