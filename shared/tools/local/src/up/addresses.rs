//! Keeps a control plane's addresses stable across restarts, so that workers and clients reconnect automatically.

use std::{
    collections::BTreeMap,
    fs,
    io::{self, ErrorKind},
    net::{IpAddr, Ipv4Addr, SocketAddr},
    time::Duration,
};

use anyhow::Context as _;
use client::secrets::write_private_json;
use host::clock::{Ambient as _, System};
use terminal::screen::Screen;
use tokio::{
    net::TcpListener,
    time::{Instant, sleep},
};

use super::directory::Directory;

/// Any free port on the loopback interface.
pub const ANY_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// The start and length of the port range to choose from. It is outside the ephemeral range, so an outgoing
/// connection cannot occupy the port when the control plane restarts.
const PORTS: (u16, u16) = (20_000, 10_000);

/// The number of ports to try before letting the OS choose one.
const PORT_ATTEMPTS: usize = 32;

/// How long to wait for the previous address to become free. A killed control plane releases its port quickly,
/// because its broker dies with it.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A component with its own address.
#[derive(Debug, Clone, Copy)]
pub enum Component {
    Broker,
    Api,
}

impl Component {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Broker => "broker",
            Self::Api => "api",
        }
    }
}

/// Listens on the component's previous address, falling back to `usual` and then to a free port. Saves the new
/// address, and prints a note if the preferred address was in use.
pub async fn listen(
    directory: &Directory,
    component: Component,
    ip: IpAddr,
    usual: Option<SocketAddr>,
    screen: Screen,
) -> anyhow::Result<TcpListener> {
    let before = read(directory).get(component.as_str()).copied();
    let before = before.filter(|before| before.ip() == ip);
    let found = match before {
        Some(before) => bind_previous(before).await,
        None => None,
    };
    let found = match (found, usual) {
        (None, Some(usual)) if before != Some(usual) => TcpListener::bind(usual).await.ok(),
        (found, _) => found,
    };
    let listener = match found {
        Some(listener) => listener,
        None => bind_free_port(ip)
            .await
            .with_context(|| format!("cannot listen on {ip}"))?,
    };
    let address = listener
        .local_addr()
        .context("cannot determine the listen address")?;
    match (before, usual) {
        (Some(before), _) if before != address => {
            let text = format!(
                "the previous {} address {before} is in use: now listening on {address}, so update any clients \
             that connect to it",
                component.as_str()
            );
            screen.note("address", &text);
        }
        (None, Some(usual)) if usual != address => {
            screen.note("address", &format!("{usual} is in use: using {address}"));
        }
        (_, _) => {}
    }
    save(directory, component, address)?;
    Ok(listener)
}

/// Saves the address for the next start.
pub fn save(
    directory: &Directory,
    component: Component,
    address: SocketAddr,
) -> anyhow::Result<()> {
    let mut saved = read(directory);
    if saved.insert(component.as_str().to_owned(), address) != Some(address) {
        write_private_json(&directory.addresses(), &saved)
            .context("cannot save the listen addresses in the data directory")?;
    }
    Ok(())
}

/// Reads the saved addresses. An unreadable file is harmless, because new addresses are chosen instead.
fn read(directory: &Directory) -> BTreeMap<String, SocketAddr> {
    let bytes = fs::read(directory.addresses()).unwrap_or_default();
    serde_json::from_slice(&bytes).unwrap_or_default()
}

async fn bind_previous(address: SocketAddr) -> Option<TcpListener> {
    let until = Instant::now() + RELEASE_TIMEOUT;
    loop {
        match TcpListener::bind(address).await {
            Ok(listener) => return Some(listener),
            Err(error) if error.kind() == ErrorKind::AddrInUse && Instant::now() < until => {
                sleep(RETRY_INTERVAL).await;
            }
            Err(_) => return None,
        }
    }
}

async fn bind_free_port(ip: IpAddr) -> io::Result<TcpListener> {
    let (first, count) = PORTS;
    for _ in 0..PORT_ATTEMPTS {
        let [high, low, ..] = System.random_bytes();
        let port = first + u16::from_be_bytes([high, low]) % count;
        if let Ok(listener) = TcpListener::bind((ip, port)).await {
            return Ok(listener);
        }
    }
    TcpListener::bind((ip, 0)).await
}
