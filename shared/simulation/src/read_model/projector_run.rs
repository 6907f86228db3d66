//! Runs the projector process once. It resumes from the database that the previous run left, and crashes at a point
//! determined by the seed.

use std::{
    pin::pin,
    sync::{Arc, mpsc::Receiver},
    time::Duration,
};

use contracts::{
    event::Service,
    position::{Position, Positions},
    time::Timestamp,
};
use host::{clock::Ambient, process::Host};
use journal::{
    Streams as _, format_error_chain, memory::MemoryJournal, stored::Entry, tail::TailError,
};
use projector::{
    database::{Database, Writer},
    feed::Feeds,
    projection::Projection,
};
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

use super::{batching::BatchingJournal, database_dir::DatabaseDir, difference::Difference};
use crate::rng::SeededRng;

/// The time limit for projecting one history, which normally takes milliseconds.
const RUN_TIMEOUT: Duration = Duration::from_secs(30);

/// How a run of the projector ends. Rows and transactions are counted from the start of the run. If the run never
/// reaches that count, it continues until the projector has caught up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CrashPoint {
    Never,
    /// Killed in the middle of a transaction.
    AtRow(u64),
    /// Killed after all writes, before the commit.
    BeforeCommit(u64),
    /// Killed after the commit, before the process learns of it.
    AfterCommit(u64),
    /// Stopped cleanly while a transaction is being stored.
    Stopped(u64),
    /// The process survives. The commit fails, and the batch is stored again on another connection.
    Refused(u64),
}

impl CrashPoint {
    pub fn random(chance: &mut SeededRng, events: u64) -> Self {
        // The first commit is part of startup.
        let commit = chance.between(1, 4);
        match chance.below(8) {
            0..4 => Self::AtRow(chance.between(1, events / 2)),
            4 => Self::BeforeCommit(commit),
            5 => Self::AfterCommit(commit),
            6 => Self::Stopped(commit + 1),
            // A commit that fails during startup terminates the process. Later commits are retried.
            _ => Self::Refused(commit + 1),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunEnd {
    Died,
    CaughtUp,
}

/// One run of the projector process.
pub struct ProjectorRun<'a> {
    pub journal: &'a MemoryJournal,
    pub entries: &'a [Entry],
    pub crash_point: CrashPoint,
    pub rng: SeededRng,
}

impl ProjectorRun<'_> {
    /// Runs the projector until it crashes or has caught up. `told` is the position that the read model has
    /// reported to its readers.
    pub async fn run(
        mut self,
        place: &mut DatabaseDir,
        told: &mut Positions,
    ) -> Result<RunEnd, Difference> {
        let Database {
            mut writer,
            readers,
        } = Database::open(&place.url()).await?;
        let shutdown = CancellationToken::new();
        let (strike, mut struck) = oneshot::channel();
        let (release, released) = std::sync::mpsc::channel();
        let (open, mut closed) = mpsc::channel(1);
        let doom = CrashInjector {
            trigger: Some(strike),
            released,
            shutdown: shutdown.clone(),
            _open: open,
        };
        doom.install_hooks(&mut writer, self.crash_point).await?;
        let host = self.host(shutdown);

        let (mut known, mut hastened) = (None, false);
        let survives = matches!(self.crash_point, CrashPoint::Refused(_));
        let lived = {
            let mut life = pin!(self.until_caught_up(host, writer, &mut known));
            let (_alarm, mut rung) = start_watchdog();
            loop {
                tokio::select! {
                    biased;
                    Ok(()) = &mut struck, if !hastened => if survives {
                        // Skip the delay before the retry.
                        tokio::time::pause();
                        hastened = true;
                    } else {
                        break None;
                    },
                    ended = &mut life => break Some(ended),
                    Ok(()) = &mut rung => break Some(Err(self.stalled().await?)),
                }
            }
        };
        if hastened {
            tokio::time::resume();
        }
        if matches!(
            self.crash_point,
            CrashPoint::AtRow(_) | CrashPoint::BeforeCommit(_)
        ) && lived.is_none()
        {
            // Continue with the files in their current state, in the middle of the transaction.
            place.switch_to_copy()?;
        }
        // The connection's thread resumes and finds that the process is gone.
        drop(release);
        drop(readers);
        let _ = closed.recv().await;
        if let Some(known) = known {
            told.clone_from(&known.borrow());
        }
        lived.unwrap_or(Ok(RunEnd::Died))
    }

    fn host(&mut self, shutdown: CancellationToken) -> Arc<Host> {
        let chance = SeededRng::new(self.rng.next_u64());
        let portions = BatchingJournal::new(self.journal, self.entries, chance, shutdown.clone());
        Arc::new(Host::new(
            Service::Projector,
            Arc::new(portions),
            Arc::new(FixedAmbient {
                now: self.journal.now(),
                bytes: self.rng.bytes(),
            }),
            Duration::from_secs(2),
            shutdown,
        ))
    }

    async fn until_caught_up(
        &self,
        host: Arc<Host>,
        writer: Writer,
        known: &mut Option<watch::Receiver<Positions>>,
    ) -> Result<RunEnd, Difference> {
        let shutdown = host.shutdown.clone();
        let feeds = Arc::new(Feeds::default());
        let (projection, positions) =
            Projection::start(host, writer, feeds, Arc::default()).await?;
        *known = Some(positions.clone());
        let mut running = pin!(projection.run());
        tokio::select! {
            biased;
            ended = &mut running => check_clean_shutdown(ended, &shutdown)?,
            caught_up = self.caught_up(positions.clone()) => {
                caught_up?;
                shutdown.cancel();
                check_clean_shutdown(running.await, &shutdown)?;
            }
        }
        // Which branch finishes first depends on thread scheduling, so the position determines the result.
        let wanted = end_positions(self.journal).await?;
        Ok(if positions.borrow().covers(&wanted) {
            RunEnd::CaughtUp
        } else {
            RunEnd::Died
        })
    }

    /// Waits until the projector has read the whole log. The log may grow in the meantime, because the projector
    /// stores incidents for the problems that it finds.
    async fn caught_up(&self, mut positions: watch::Receiver<Positions>) -> Result<(), Difference> {
        loop {
            let wanted = end_positions(self.journal).await?;
            let covered = positions.wait_for(|reached| reached.covers(&wanted)).await;
            if covered.is_err() {
                // The projection has exited. The code that awaits it reports the reason.
                std::future::pending::<()>().await;
            }
            if end_positions(self.journal).await? == wanted {
                return Ok(());
            }
        }
    }

    async fn stalled(&self) -> Result<Difference, Difference> {
        let end = end_positions(self.journal).await?;
        Ok(Difference::Stalled { end })
    }
}

fn check_clean_shutdown(
    ended: anyhow::Result<()>,
    shutdown: &CancellationToken,
) -> Result<(), Difference> {
    match ended {
        Err(error) => Err(Difference::Ended(format_error_chain(error.as_ref()))),
        Ok(()) if shutdown.is_cancelled() => Ok(()),
        Ok(()) => Err(Difference::Ended("no shutdown was requested".to_owned())),
    }
}

/// The planned crash of a process. It triggers on the thread of the database connection, which then blocks until
/// the process is gone.
struct CrashInjector {
    trigger: Option<oneshot::Sender<()>>,
    released: Receiver<()>,
    shutdown: CancellationToken,
    /// Dropped when the connection is closed, which notifies [`ProjectorRun::run`].
    _open: mpsc::Sender<()>,
}

impl CrashInjector {
    async fn install_hooks(
        mut self,
        writer: &mut Writer,
        death: CrashPoint,
    ) -> Result<(), sqlx::Error> {
        let mut handle = writer.connection.lock_handle().await?;
        let mut count = 0;
        match death {
            CrashPoint::AtRow(row) => handle.set_update_hook(move |_| {
                count += 1;
                if count == row {
                    self.crash_and_wait();
                }
            }),
            CrashPoint::Never
            | CrashPoint::BeforeCommit(_)
            | CrashPoint::AfterCommit(_)
            | CrashPoint::Stopped(_)
            | CrashPoint::Refused(_) => handle.set_commit_hook(move || {
                count += 1;
                self.on_commit(death, count)
            }),
        }
        Ok(())
    }

    /// Handles the commit with the number `count`, and returns whether it may proceed.
    fn on_commit(&mut self, death: CrashPoint, count: u64) -> bool {
        match death {
            CrashPoint::BeforeCommit(commit) if commit == count => {
                self.crash_and_wait();
                false
            }
            CrashPoint::AfterCommit(commit) if commit == count => {
                self.crash_and_wait();
                true
            }
            CrashPoint::Stopped(commit) if commit == count => {
                self.shutdown.cancel();
                true
            }
            CrashPoint::Refused(commit) if commit == count => {
                self.crash();
                false
            }
            CrashPoint::Never
            | CrashPoint::AtRow(_)
            | CrashPoint::BeforeCommit(_)
            | CrashPoint::AfterCommit(_)
            | CrashPoint::Stopped(_)
            | CrashPoint::Refused(_) => true,
        }
    }

    fn crash(&mut self) {
        if let Some(strike) = self.trigger.take() {
            // There is no receiver if the run has already ended.
            let _ = strike.send(());
        }
    }

    fn crash_and_wait(&mut self) {
        self.crash();
        // The thread is released by dropping the sender, which yields an error.
        let _ = self.released.recv();
    }
}

/// Fires after [`RUN_TIMEOUT`] of real time, even if the runtime's clock is paused. Dropping the sender cancels it.
fn start_watchdog() -> (std::sync::mpsc::Sender<()>, oneshot::Receiver<()>) {
    let (cancel, cancelled) = std::sync::mpsc::channel();
    let (bell, rung) = oneshot::channel();
    std::thread::spawn(move || {
        if cancelled.recv_timeout(RUN_TIMEOUT) == Err(std::sync::mpsc::RecvTimeoutError::Timeout) {
            let _ = bell.send(());
        }
    });
    (cancel, rung)
}

/// A fixed time and fixed random bytes, for a process that makes no decisions.
struct FixedAmbient {
    now: Timestamp,
    bytes: [u8; 32],
}

impl Ambient for FixedAmbient {
    fn now(&self) -> Timestamp {
        self.now
    }

    fn random_bytes(&self) -> [u8; 32] {
        self.bytes
    }
}

/// Returns the last position of each non-empty stream.
pub async fn end_positions(journal: &MemoryJournal) -> Result<Positions, TailError> {
    let mut end = Positions::start();
    for stream in journal.streams() {
        let sequence = journal.last_sequence(stream).await?;
        if sequence > 0 {
            end.advance(Position { stream, sequence });
        }
    }
    Ok(end)
}
