//! Readiness checks for child processes.

use std::{
    fs::{self, File},
    io::{self, Read as _, Seek as _, SeekFrom},
    path::{Path, PathBuf},
    time::Duration,
};

use client::failure::Failure;
use serde::Deserialize;
use tokio::{io::AsyncReadExt as _, net::TcpStream, time::timeout};

/// The timeout for the broker's greeting. A listening broker greets immediately, and a timed-out check is retried.
const GREETING_TIMEOUT: Duration = Duration::from_secs(1);

/// The log lines that announce a cluster's leader, as logged by the leader and by a follower.
const LEADER_LOG_LINES: [&str; 2] = [
    "Self is new JetStream cluster metadata leader",
    "JetStream cluster new metadata leader",
];

pub enum ReadinessCheck {
    /// The service responds successfully to `/readyz` at the address that it wrote to this file.
    Service {
        http: reqwest::Client,
        address: PathBuf,
    },
    /// The broker greets new connections at the address that it wrote to this directory.
    Broker { run: PathBuf },
    /// Like [`ReadinessCheck::Broker`], and the broker has also logged its cluster's leader.
    Clustered { run: PathBuf },
    /// The child has logged this text.
    Logged(&'static str),
}

impl ReadinessCheck {
    /// Returns true if the child is ready. Only log output after the first `log_from` bytes is considered.
    pub async fn is_ready(&self, log: &Path, log_from: u64) -> bool {
        match self {
            Self::Service { http, address } => {
                let Ok(address) = fs::read_to_string(address) else {
                    return false;
                };
                let response = http.get(format!("http://{address}/readyz")).send().await;
                response.is_ok_and(|response| response.status().is_success())
            }
            Self::Broker { run } => sends_greeting(run).await,
            Self::Clustered { run } => {
                let has_leader =
                    |log: String| LEADER_LOG_LINES.iter().any(|text| log.contains(text));
                sends_greeting(run).await && log_since(log, log_from).is_ok_and(has_leader)
            }
            Self::Logged(text) => log_since(log, log_from).is_ok_and(|log| log.contains(text)),
        }
    }
}

/// Reads a log file, starting at byte offset `from`, or at the beginning if an erasure has since emptied it.
pub fn log_since(log: &Path, from: u64) -> io::Result<String> {
    let mut file = File::open(log)?;
    if from <= file.metadata()?.len() {
        file.seek(SeekFrom::Start(from))?;
    }
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

async fn sends_greeting(run: &Path) -> bool {
    let Some(url) = address(run) else {
        return false;
    };
    let greeting = async {
        let mut stream = TcpStream::connect(url.trim_start_matches("nats://")).await?;
        stream.read_u8().await
    };
    matches!(timeout(GREETING_TIMEOUT, greeting).await, Ok(Ok(_)))
}

/// Returns the address of a broker that is ready.
pub fn broker_address(run: &Path) -> Result<String, Failure> {
    let not_found =
        || Failure::Unsuccessful(format!("no broker address found in `{}`", run.display()));
    address(run).ok_or_else(not_found)
}

/// Reads the address that the server writes once it is listening. The file name contains the server's process ID,
/// so the file is found by its extension. A server that was started on a full disk leaves an empty file.
pub fn address(run: &Path) -> Option<String> {
    #[derive(Deserialize)]
    struct Ports {
        nats: Vec<String>,
    }
    let entries = fs::read_dir(run).ok()?;
    let files = entries.flatten().map(|entry| entry.path());
    let ports = files.filter(|path| path.extension().is_some_and(|name| name == "ports"));
    let parsed = ports.filter_map(|file| serde_json::from_slice(&fs::read(file).ok()?).ok());
    parsed.flat_map(|ports: Ports| ports.nats).next()
}
