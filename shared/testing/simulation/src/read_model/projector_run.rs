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

/// Where the projector crashes. The number is a count of rows or commits since the start of the run. If the run
/// never reaches that count, it continues until the projector has caught up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CrashPoint {
    Never,
    /// Killed in the middle of a transaction.
    AtRow(u64),
    /// Killed after all writes, before the commit.
    BeforeCommit(u64),
    /// Killed after the commit succeeds, but before the process receives the result.
    AfterCommit(u64),
    /// Stopped cleanly while a transaction is being stored.
    Stopped(u64),
    /// The process survives. The commit fails, and the batch is stored again on another connection.
    CommitFails(u64),
}

impl CrashPoint {
    pub fn random(random: &mut SeededRng, events: u64) -> Self {
        // The first commit is part of startup.
        let commit = random.between(1, 4);
        match random.below(8) {
            0..4 => Self::AtRow(random.between(1, events / 2)),
            4 => Self::BeforeCommit(commit),
            5 => Self::AfterCommit(commit),
            6 => Self::Stopped(commit + 1),
            // A commit that fails during startup terminates the process. Later commits are retried.
            _ => Self::CommitFails(commit + 1),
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
    /// Runs the projector until it crashes or has caught up. Sets `reported_positions` to the log positions that
    /// the projector has reported to its readers as stored.
    pub async fn run(
        mut self,
        database_dir: &mut DatabaseDir,
        reported_positions: &mut Positions,
    ) -> Result<RunEnd, Difference> {
        let Database {
            mut writer,
            readers,
        } = Database::open(&database_dir.url()).await?;
        let shutdown = CancellationToken::new();
        let (crash_sender, mut crash_receiver) = oneshot::channel();
        let (release, released) = std::sync::mpsc::channel();
        let (open, mut closed) = mpsc::channel(1);
        let injector = CrashInjector {
            trigger: Some(crash_sender),
            released,
            shutdown: shutdown.clone(),
            _open: open,
        };
        injector
            .install_hooks(&mut writer, self.crash_point)
            .await?;
        let host = self.host(shutdown);

        let (mut position_watch, mut is_clock_paused) = (None, false);
        let survives = matches!(self.crash_point, CrashPoint::CommitFails(_));
        let outcome = {
            let mut projection_task = pin!(self.until_caught_up(host, writer, &mut position_watch));
            let (_alarm, mut timed_out) = start_watchdog();
            loop {
                tokio::select! {
                    biased;
                    Ok(()) = &mut crash_receiver, if !is_clock_paused => if survives {
                        // Skip the delay before the retry.
                        tokio::time::pause();
                        is_clock_paused = true;
                    } else {
                        break None;
                    },
                    ended = &mut projection_task => break Some(ended),
                    Ok(()) = &mut timed_out => break Some(Err(self.stalled().await?)),
                }
            }
        };
        if is_clock_paused {
            tokio::time::resume();
        }
        if matches!(
            self.crash_point,
            CrashPoint::AtRow(_) | CrashPoint::BeforeCommit(_)
        ) && outcome.is_none()
        {
            // Copy the database files now, in the middle of the transaction, so that the next run starts from that
            // state.
            database_dir.switch_to_copy()?;
        }
        // Unblock the database connection's thread, and wait until it has closed the connection.
        drop(release);
        drop(readers);
        let _ = closed.recv().await;
        if let Some(position_watch) = position_watch {
            reported_positions.clone_from(&position_watch.borrow());
        }
        outcome.unwrap_or(Ok(RunEnd::Died))
    }

    fn host(&mut self, shutdown: CancellationToken) -> Arc<Host> {
        let random = SeededRng::new(self.rng.next_u64());
        let batching_journal =
            BatchingJournal::new(self.journal, self.entries, random, shutdown.clone());
        Arc::new(Host::new(
            Service::Projector,
            Arc::new(batching_journal),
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
        position_watch: &mut Option<watch::Receiver<Positions>>,
    ) -> Result<RunEnd, Difference> {
        let shutdown = host.shutdown.clone();
        let feeds = Arc::new(Feeds::default());
        let (projection, positions) =
            Projection::start(host, writer, feeds, Arc::default()).await?;
        *position_watch = Some(positions.clone());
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
        // Derive the result from the position reached, because which `select!` branch finishes first depends on
        // thread scheduling.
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

/// Injects the planned crash. It runs in a SQLite hook on the database connection's thread, and blocks that thread
/// until the simulated process has been dropped.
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
        crash_point: CrashPoint,
    ) -> Result<(), sqlx::Error> {
        let mut handle = writer.connection.lock_handle().await?;
        let mut count = 0;
        match crash_point {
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
            | CrashPoint::CommitFails(_) => handle.set_commit_hook(move || {
                count += 1;
                self.on_commit(crash_point, count)
            }),
        }
        Ok(())
    }

    /// Handles the commit with the number `count`, and returns whether it may proceed.
    fn on_commit(&mut self, crash_point: CrashPoint, count: u64) -> bool {
        match crash_point {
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
            CrashPoint::CommitFails(commit) if commit == count => {
                self.crash();
                false
            }
            CrashPoint::Never
            | CrashPoint::AtRow(_)
            | CrashPoint::BeforeCommit(_)
            | CrashPoint::AfterCommit(_)
            | CrashPoint::Stopped(_)
            | CrashPoint::CommitFails(_) => true,
        }
    }

    fn crash(&mut self) {
        if let Some(crash_sender) = self.trigger.take() {
            // There is no receiver if the run has already ended.
            let _ = crash_sender.send(());
        }
    }

    fn crash_and_wait(&mut self) {
        self.crash();
        // Block until [`ProjectorRun::run`] drops the sender. The resulting error is expected.
        let _ = self.released.recv();
    }
}

/// Starts a timer that fires after [`RUN_TIMEOUT`] of real time, even if the runtime's clock is paused. Dropping
/// the returned sender cancels the timer.
fn start_watchdog() -> (std::sync::mpsc::Sender<()>, oneshot::Receiver<()>) {
    let (cancel, cancelled) = std::sync::mpsc::channel();
    let (timeout_sender, timed_out) = oneshot::channel();
    std::thread::spawn(move || {
        if cancelled.recv_timeout(RUN_TIMEOUT) == Err(std::sync::mpsc::RecvTimeoutError::Timeout) {
            let _ = timeout_sender.send(());
        }
    });
    (cancel, timed_out)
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
