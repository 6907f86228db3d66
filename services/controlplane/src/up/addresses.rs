//! Keeps the addresses of a control plane from one start to the next. Workers and clients that know
//! them find it again by themselves.

use std::{
    collections::BTreeMap,
    fs,
    io::{self, ErrorKind},
    net::{IpAddr, Ipv4Addr, SocketAddr},
    time::Duration,
};

use anyhow::Context as _;
use host::clock::{Ambient as _, System};
use tokio::{
    net::TcpListener,
    time::{Instant, sleep},
};

use super::directory::Directory;
use crate::{context::write_private, screen::Screen};

/// Any free port of this machine.
pub const ANY_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// The first port to choose from, and the number of ports. Systems lend none of these to outgoing
/// connections, which could otherwise occupy the port when the control plane starts again.
const PORTS: (u16, u16) = (20_000, 10_000);

/// The number of these ports that are tried before the system chooses one.
const TRIES: usize = 32;

/// The longest wait for the previous address to become free. A control plane that was killed leaves
/// its port within moments, because its broker dies with it.
const LEFT_WITHIN: Duration = Duration::from_secs(2);
const LOOK_AGAIN: Duration = Duration::from_millis(50);

/// A part of the control plane with an address of its own.
#[derive(Debug, Clone, Copy)]
pub enum Part {
    Broker,
    Api,
}

impl Part {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Broker => "broker",
            Self::Api => "api",
        }
    }
}

/// Listens at the part's previous address, or else at `usual`, or else at a free port. It remembers
/// the new address, and reports an expected address that is taken.
pub async fn listen(
    directory: &Directory,
    part: Part,
    ip: IpAddr,
    usual: Option<SocketAddr>,
    screen: Screen,
) -> anyhow::Result<TcpListener> {
    let before = read(directory).get(part.as_str()).copied();
    let before = before.filter(|before| before.ip() == ip);
    let found = match before {
        Some(before) => as_before(before).await,
        None => None,
    };
    let found = match (found, usual) {
        (None, Some(usual)) if before != Some(usual) => TcpListener::bind(usual).await.ok(),
        (found, _) => found,
    };
    let listener = match found {
        Some(listener) => listener,
        None => free(ip)
            .await
            .with_context(|| format!("cannot listen on {ip}"))?,
    };
    let address = listener.local_addr().context("cannot tell the address")?;
    let text = match (before, usual) {
        (Some(before), _) if before != address => Some(format!(
            "{before}, where the {} was, is taken: it is at {address} now, and whoever connects to it has to be \
             told",
            part.as_str()
        )),
        (None, Some(usual)) if usual != address => {
            Some(format!("{usual} is taken: using {address}"))
        }
        (_, _) => None,
    };
    if let Some(text) = text {
        screen.note("address", &text);
    }
    remember(directory, part, address)?;
    Ok(listener)
}

/// Stores the address for the next start.
pub fn remember(directory: &Directory, part: Part, address: SocketAddr) -> anyhow::Result<()> {
    let mut kept = read(directory);
    if kept.insert(part.as_str().to_owned(), address) != Some(address) {
        let bytes = serde_json::to_vec_pretty(&kept)?;
        write_private(&directory.addresses(), &bytes).context("cannot write the addresses")?;
    }
    Ok(())
}

/// Reads the remembered addresses. An unreadable file does no harm, because other addresses are
/// found.
fn read(directory: &Directory) -> BTreeMap<String, SocketAddr> {
    let bytes = fs::read(directory.addresses()).unwrap_or_default();
    serde_json::from_slice(&bytes).unwrap_or_default()
}

async fn as_before(address: SocketAddr) -> Option<TcpListener> {
    let until = Instant::now() + LEFT_WITHIN;
    loop {
        match TcpListener::bind(address).await {
            Ok(listener) => return Some(listener),
            Err(error) if error.kind() == ErrorKind::AddrInUse && Instant::now() < until => {
                sleep(LOOK_AGAIN).await;
            }
            Err(_) => return None,
        }
    }
}

async fn free(ip: IpAddr) -> io::Result<TcpListener> {
    let (first, count) = PORTS;
    for _ in 0..TRIES {
        let [high, low, ..] = System.random_bytes();
        let port = first + u16::from_be_bytes([high, low]) % count;
        if let Ok(listener) = TcpListener::bind((ip, port)).await {
            return Ok(listener);
        }
    }
    TcpListener::bind((ip, 0)).await
}
