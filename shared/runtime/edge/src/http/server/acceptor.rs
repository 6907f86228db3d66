//! Accepts connections and decides whether each is within the limits. Connections beyond a limit are accepted too,
//! so that their clients get an error instead of waiting in the kernel's queue.

use std::{fs::File, io, sync::Arc, time::Duration};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{OwnedSemaphorePermit, Semaphore, watch},
    time::{Instant, sleep},
};

use super::{ConnectionLimits, excess::Excess};

/// The connections to subtract from the open file limit. Their descriptors are used for excess connections, the
/// broker and databases.
const RESERVED_CONNECTIONS: usize = 64;

/// The range for the number of concurrent excess connections, which depends on the open file limit.
const EXCESS_MIN: usize = 16;
const EXCESS_MAX: usize = 256;

/// The number of descriptors that are held only to be released when the process has no others.
const SPARE_FILES: usize = 4;

/// The delay before accepting again when even the spare descriptors are in use.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// The minimum interval between log messages about rejected connections.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// An accepted connection, which occupies a slot until `slot` is dropped.
pub(super) struct Accepted {
    pub stream: TcpStream,
    pub slot: OwnedSemaphorePermit,
    /// Present if the connection is beyond a limit.
    pub excess: Option<Excess>,
}

pub(super) struct Acceptor {
    listener: TcpListener,
    slots: Arc<Semaphore>,
    excess_slots: Arc<Semaphore>,
    /// True while a new connection is waiting for an excess connection to close.
    is_crowded: watch::Sender<bool>,
    spare_files: Vec<File>,
    connection_limit: Arc<str>,
    file_limit: Arc<str>,
    warned_at: Option<Instant>,
}

impl Acceptor {
    pub fn new(listener: TcpListener, limits: ConnectionLimits) -> Self {
        let connections = limits.connections_max + EXCESS_MAX + RESERVED_CONNECTIONS;
        let files_max = raise_open_files_max(connections * limits.files_per_connection);
        let possible = files_max.unwrap_or(usize::MAX) / limits.files_per_connection.max(1);
        let available = possible
            .saturating_sub(RESERVED_CONNECTIONS)
            .max(possible / 4);
        let connections_max = limits.connections_max.min(available);
        let excess_max = (available - connections_max).clamp(EXCESS_MIN, EXCESS_MAX);
        let file_limit = match files_max {
            Some(files_max) => format!("limit of {files_max} open files (`ulimit -n`)"),
            None => "open file limit (`ulimit -n`)".to_owned(),
        };
        let mut connection_limit = format!("limit of {connections_max} concurrent connections");
        if connections_max < limits.connections_max {
            connection_limit = format!("{connection_limit}, which results from its {file_limit}");
        }
        let mut acceptor = Self {
            listener,
            slots: Arc::new(Semaphore::new(connections_max)),
            excess_slots: Arc::new(Semaphore::new(excess_max)),
            is_crowded: watch::Sender::new(false),
            spare_files: Vec::new(),
            connection_limit: connection_limit.into(),
            file_limit: file_limit.into(),
            warned_at: None,
        };
        acceptor.restore_spare_files();
        acceptor
    }

    pub async fn next(&mut self) -> Accepted {
        loop {
            let stream = self.accept().await;
            let limit = if !self.restore_spare_files() {
                Arc::clone(&self.file_limit)
            } else if let Ok(slot) = Arc::clone(&self.slots).try_acquire_owned() {
                let excess = None;
                return Accepted {
                    stream,
                    slot,
                    excess,
                };
            } else {
                Arc::clone(&self.connection_limit)
            };
            if self.is_warning_due() {
                tracing::warn!("rejecting connections: this process has reached its {limit}");
            }
            self.set_crowded(self.excess_slots.available_permits() == 0);
            let slot = Arc::clone(&self.excess_slots).acquire_owned().await;
            self.set_crowded(false);
            if let Ok(slot) = slot {
                let excess = Some(Excess::new(limit, self.is_crowded.subscribe()));
                return Accepted {
                    stream,
                    slot,
                    excess,
                };
            }
        }
    }

    async fn accept(&mut self) -> TcpStream {
        loop {
            match self.listener.accept().await {
                Ok((stream, _)) => return stream,
                Err(error) if is_connection_error(&error) => {}
                // The process has probably run out of descriptors, so release one.
                Err(_) if self.spare_files.pop().is_some() => {}
                Err(error) => {
                    if self.is_warning_due() {
                        tracing::error!(%error, "cannot accept connections");
                    }
                    self.set_crowded(true);
                    sleep(RETRY_DELAY).await;
                    self.set_crowded(false);
                }
            }
        }
    }

    /// Reopens the spare descriptors. Returns `false` if the process has run out of descriptors.
    fn restore_spare_files(&mut self) -> bool {
        while self.spare_files.len() < SPARE_FILES {
            match File::open("/dev/null") {
                Ok(file) => self.spare_files.push(file),
                // A sandbox may hide the device. The process then runs without spare descriptors.
                Err(error) => {
                    return matches!(
                        error.kind(),
                        io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied
                    );
                }
            }
        }
        true
    }

    fn set_crowded(&self, is_crowded: bool) {
        self.is_crowded
            .send_if_modified(|current| std::mem::replace(current, is_crowded) != is_crowded);
    }

    fn is_warning_due(&mut self) -> bool {
        let is_due = self
            .warned_at
            .is_none_or(|at| at.elapsed() >= WARNING_INTERVAL);
        if is_due {
            self.warned_at = Some(Instant::now());
        }
        is_due
    }
}

/// Raises the soft limit on open files to `needed`, as far as the hard limit allows. Returns the limit, if there is one.
fn raise_open_files_max(needed: usize) -> Option<usize> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let raised = (needed as u64).min(maximum.unwrap_or(u64::MAX));
    if current? < raised {
        let current = Some(raised);
        // If the system does not allow it, the connection limit is lowered instead.
        let _ = setrlimit(Resource::Nofile, Rlimit { current, maximum });
    }
    getrlimit(Resource::Nofile).current?.try_into().ok()
}

fn is_connection_error(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionRefused
            | io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionReset
    )
}
