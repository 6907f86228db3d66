//! The archiver, which moves old events from the live streams to the archive. It works in windows, which are fixed
//! ranges of a stream. A window is sealed (copied to the archive) once it is older than the `LiveWindow`, and
//! purged from the stream once every service has consumed it.
//!
//! The archiver runs when the projection advances, and on a timer for events that are not old enough yet. A failed
//! step is retried, and nothing is purged in the meantime. The read model does not wait for the archiver. Every
//! stage is idempotent, so any number of keepers can archive concurrently.

use std::{collections::BTreeMap, time::Duration};

use contracts::{
    position::{Positions, StreamId},
    subject::{AggregateId, ROOT},
};
use host::{
    failpoint,
    incident::{self, FORKED, Incident},
    process::Host,
};
use journal::format_error_chain;
use journal::{
    archive::{ArchiveError, LiveWindow, PurgeOutcome, SealDue},
    jetstream::{Archiver, ConnectOptions, VerifiedRange},
};
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};

use crate::backup;

/// The interval for rechecking a consumer that blocks a purge. Polling is needed because the archiver is not
/// notified of acknowledgments.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The delay before retrying after a transient error. `OPERATOR_RETRY_AFTER` is the delay after an error that an
/// operator must fix.
const RETRY_AFTER: Duration = Duration::from_secs(30);
const OPERATOR_RETRY_AFTER: Duration = Duration::from_mins(10);

/// The minimum interval between purges, during which sealed windows accumulate. The actual interval is the larger
/// of this value and the last purge's duration times `PURGE_INTERVAL_FACTOR`.
///
/// Purges are spaced out because each one blocks appends while the broker writes out every live subject. This takes
/// 0.3 µs per subject, however few events are purged, plus 1 µs per purged event.
const PURGE_INTERVAL_MIN: Duration = Duration::from_secs(10);
const PURGE_INTERVAL_FACTOR: u32 = 100;

/// The purge duration above which a warning is logged. At 10 s, appends start to fail.
const LONG_PURGE: Duration = Duration::from_secs(3);

/// The number of sealed windows that triggers an immediate purge, and the maximum per purge. With a million live
/// events, purging 260,000 or 730,000 at once takes about 1 s, and purging all of them takes 2 s.
const PURGE_BATCH_WINDOWS: u64 = 64;

/// Events already received for the next window are kept in memory if that window is due within this time.
const KEEP_BUFFERED_WITHIN: Duration = Duration::from_secs(15);

/// The archiving progress of a stream.
struct Progress {
    wait: Wait,
    /// The earliest time to purge fewer than [`PURGE_BATCH_WINDOWS`] windows.
    purge_at: Instant,
    /// The sealed but unpurged windows that this process has verified. Each is verified right after sealing,
    /// because verifying them all at once would starve the broker's other work.
    verified: BTreeMap<u64, VerifiedRange>,
}

/// The conditions for a stream's next archiving pass, which starts when either is met.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Wait {
    /// The sequence number that the projection must reach.
    sequence: u64,
    /// The time at which the wait ends, if any.
    at: Option<Instant>,
}

impl Wait {
    const NOTHING: Self = Self {
        sequence: 0,
        at: None,
    };

    const FOREVER: Self = Self {
        sequence: u64::MAX,
        at: None,
    };

    fn for_sequence(sequence: u64) -> Self {
        Self { sequence, at: None }
    }

    fn until(at: Instant) -> Self {
        Self {
            at: Some(at),
            ..Self::FOREVER
        }
    }

    fn is_over(&self, reached: u64, now: Instant) -> bool {
        self.sequence <= reached || self.at.is_some_and(|at| at <= now)
    }

    fn or(self, other: Self) -> Self {
        Self {
            sequence: self.sequence.min(other.sequence),
            at: [self.at, other.at].into_iter().flatten().min(),
        }
    }
}

pub async fn connect(host: &Host, options: &ConnectOptions, live: LiveWindow) -> Archiver {
    loop {
        match Archiver::connect(options, live).await {
            Ok(archiver) => break archiver,
            Err(error) => {
                host.metrics.archiving.set_failing(true);
                let reason = format_error_chain(&error);
                tracing::warn!(
                    reason,
                    "archiving is suspended: the archiver failed to connect"
                );
                tokio::time::sleep(RETRY_AFTER).await;
            }
        }
    }
}

/// Archives events as they leave the live window, until the projection stops.
pub async fn follow(
    host: &Host,
    archiver: &Archiver,
    live: LiveWindow,
    mut positions: watch::Receiver<Positions>,
) {
    let events = live.events();
    let age = live.age();
    tracing::info!(
        events,
        age_seconds = age.as_secs(),
        "archiving events outside the live window"
    );
    let initial_progress = |stream| {
        let progress = Progress {
            wait: Wait::NOTHING,
            purge_at: Instant::now(),
            verified: BTreeMap::new(),
        };
        (stream, progress)
    };
    let streams = archiver.streams().into_iter();
    let mut streams: BTreeMap<StreamId, Progress> = streams.map(initial_progress).collect();
    loop {
        let reached = positions.borrow_and_update().clone();
        let mut failing = false;
        let mut has_worked = false;
        for (stream, progress) in &mut streams {
            if !progress.wait.is_over(reached.get(*stream), Instant::now()) {
                continue;
            }
            has_worked = true;
            let work = ArchivePass {
                host,
                archiver,
                stream: *stream,
            };
            progress.wait = match work.run(progress).await {
                Ok(wait) => wait,
                Err(error) => {
                    failing = true;
                    archiver.stop_reading();
                    handle_failure(host, *stream, &error).await
                }
            };
        }
        if has_worked {
            host.metrics.archiving.set_failing(failing);
            host.metrics.archiving.store_refresh.notify_one();
        }
        let timer = streams.values().filter_map(|it| it.wait.at).min();
        let timer = async {
            match timer {
                Some(at) => sleep_until(at).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            changed = positions.changed() => if changed.is_err() {
                // The projection has stopped, so the process is exiting.
                return;
            },
            () = timer => {}
        }
    }
}

/// One archiving pass over a stream, which runs until no work remains.
struct ArchivePass<'a> {
    host: &'a Host,
    archiver: &'a Archiver,
    stream: StreamId,
}

impl ArchivePass<'_> {
    async fn run(&self, progress: &mut Progress) -> Result<Wait, ArchiveError> {
        let archiver = self.archiver;
        let stream = self.stream;
        // The wait condition of the first sealed window that cannot be purged yet.
        let mut blocker = Wait::FOREVER;
        loop {
            let stream_state = archiver.progress(stream).await?;
            if stream_state.has_storage {
                backup::migrate(archiver).await?;
            }
            let archiving = &self.host.metrics.archiving;
            archiving.set_progress(
                stream,
                stream_state.first,
                stream_state.last,
                stream_state.sealed,
            );
            let oldest = archiver.first_live(&stream_state);
            progress.verified.retain(|index, _| *index >= oldest);
            if blocker.is_over(stream_state.last, Instant::now()) {
                blocker = Wait::FOREVER;
            }
            let mut to_purge = stream_state.sealed.saturating_sub(oldest);
            if blocker != Wait::FOREVER {
                to_purge = 0;
            }
            let may_wait = to_purge < PURGE_BATCH_WINDOWS && Instant::now() < progress.purge_at;
            // Purge before sealing, because a full store has no room until something is purged.
            if to_purge > 0 && !may_wait {
                let at_most = to_purge.min(PURGE_BATCH_WINDOWS);
                match self.purge(oldest, at_most, progress).await? {
                    PurgeOutcome::UpTo(sequence) => {
                        tracing::info!(stream = stream.name(), sequence, "archived and purged");
                    }
                    PurgeOutcome::StillLive(due) => {
                        blocker = wait_until_due(due, stream_state.last);
                    }
                    PurgeOutcome::AwaitingConsumer { consumer, floor } => {
                        let stream = stream.name();
                        tracing::debug!(stream, consumer, floor, "purge is blocked by a consumer");
                        blocker = Wait::until(Instant::now() + RECHECK_INTERVAL);
                    }
                }
                continue;
            }
            let due = archiver
                .due(stream, stream_state.sealed, stream_state.last)
                .await?;
            if due == SealDue::Now && stream_state.has_storage {
                match archiver.store(stream, stream_state.sealed).await {
                    Ok(verified) => {
                        failpoint::reach("archive-sealed");
                        progress.verified.insert(stream_state.sealed, verified);
                    }
                    Err(ArchiveError::ConcurrentlyArchived { .. }) => {}
                    Err(error) => return Err(error),
                }
                continue;
            }
            if due == SealDue::Now {
                match self.seal(stream_state.sealed).await {
                    Ok(()) => {
                        // Discard any earlier verification: if the archive was restored from a backup, this window
                        // may have been sealed before.
                        progress.verified.remove(&stream_state.sealed);
                        self.verify_window(stream_state.sealed, progress).await?;
                        continue;
                    }
                    Err(ArchiveError::ConcurrentlyArchived { .. }) => continue,
                    Err(error) => return Err(error),
                }
            }
            if !matches!(due, SealDue::AfterTime(remaining) if remaining < KEEP_BUFFERED_WITHIN) {
                archiver.stop_reading();
            }
            let next_purge = if to_purge > 0 {
                Wait::until(progress.purge_at)
            } else {
                Wait::FOREVER
            };
            let early_purge_at = archiver.early_purge_sequence(stream_state.sealed);
            let early_purge = if early_purge_at > stream_state.last {
                Wait::for_sequence(early_purge_at)
            } else {
                Wait::FOREVER
            };
            let due = wait_until_due(due, stream_state.last);
            return Ok(due.or(blocker).or(next_purge).or(early_purge));
        }
    }

    async fn seal(&self, index: u64) -> Result<(), ArchiveError> {
        let mut sealing = self.archiver.open(self.stream, index).await?;
        let written = || failpoint::reach("archive-part-written");
        while sealing.write_next(written).await? {}
        for subject in sealing.detached() {
            // Only log a warning here, because the projection raises the incident.
            tracing::warn!(
                subject,
                "event archived separately because it does not continue its aggregate's history"
            );
        }
        failpoint::reach("archive-parts-written");
        sealing.seal().await?;
        failpoint::reach("archive-sealed");
        Ok(())
    }

    async fn verify_window(
        &self,
        index: u64,
        progress: &mut Progress,
    ) -> Result<VerifiedRange, ArchiveError> {
        let cached = progress.verified.get(&index);
        if let Some(cached) = cached.filter(|it| self.archiver.is_current(it)) {
            return Ok(cached.clone());
        }
        let verified = self.archiver.verify(self.stream, index).await?;
        progress.verified.insert(index, verified.clone());
        Ok(verified)
    }

    /// Purges up to `at_most` windows starting at `first`, limited to those that every consumer has processed.
    /// Schedules the next purge.
    async fn purge(
        &self,
        first: u64,
        at_most: u64,
        progress: &mut Progress,
    ) -> Result<PurgeOutcome, ArchiveError> {
        let archiver = self.archiver;
        let stream = self.stream;
        let mut last = first + at_most - 1;
        // Check the consumers first, because verification may read all of these windows.
        while let Some(blocker) = archiver.purge_blocker(stream, first, last).await? {
            match blocker {
                PurgeOutcome::AwaitingConsumer {
                    floor: Some(floor), ..
                } if archiver.complete_windows(floor) > first => {
                    last = archiver.complete_windows(floor) - 1;
                }
                PurgeOutcome::AwaitingConsumer { .. }
                | PurgeOutcome::StillLive(_)
                | PurgeOutcome::UpTo(_) => return Ok(blocker),
            }
        }
        let mut verified = self.verify_window(first, progress).await?;
        for index in first + 1..=last {
            verified = verified.extended_by(&self.verify_window(index, progress).await?);
        }
        failpoint::reach("archive-verified");
        let purged = archiver.purge(verified).await?;
        let elapsed = archiver.purge_duration();
        progress.purge_at =
            Instant::now() + (elapsed * PURGE_INTERVAL_FACTOR).max(PURGE_INTERVAL_MIN);
        if elapsed > LONG_PURGE {
            let stream = stream.name();
            let took_ms = elapsed.as_millis();
            tracing::warn!(
                stream,
                took_ms,
                "a purge blocked appends because the stream has many live events: reduce `{}`, or create \
                 the log with more streams",
                edge::config::names::LIVE_AGE
            );
        }
        if let PurgeOutcome::UpTo(_) = purged {
            failpoint::reach("archive-purged");
        }
        Ok(purged)
    }
}

fn wait_until_due(due: SealDue, last: u64) -> Wait {
    match due {
        SealDue::Now => Wait::NOTHING,
        SealDue::AfterEvents(events) => Wait::for_sequence(last + events),
        SealDue::AfterTime(time) => Wait::until(Instant::now() + time),
    }
}

/// Logs an error, raises an incident if the log has forked, and returns the wait before the next attempt.
async fn handle_failure(host: &Host, stream: StreamId, error: &ArchiveError) -> Wait {
    let stream = stream.name();
    let reason = format_error_chain(error);
    let is_transient = match error {
        ArchiveError::Unavailable(error) => !error.is_permanent(),
        ArchiveError::ConcurrentlyArchived { .. } | ArchiveError::OutOfOrder { .. } => true,
        ArchiveError::Forked { .. }
        | ArchiveError::Missing { .. }
        | ArchiveError::Mismatch { .. } => false,
    };
    if is_transient {
        tracing::warn!(stream, reason, "archiving failed, will retry");
        return Wait::until(Instant::now() + RETRY_AFTER);
    }
    tracing::error!(
        stream,
        reason,
        "archiving failed: purging is suspended for this stream"
    );
    if let ArchiveError::Forked { subject } = error
        && let Some(incident) = fork_incident(subject, reason)
        && let Err(error) = incident::raise(host, &incident).await
    {
        let reason = format_error_chain(&error);
        tracing::error!(reason, "failed to store an incident");
    }
    Wait::until(Instant::now() + OPERATOR_RETRY_AFTER)
}

/// Builds an incident for the aggregate that an archived subject belongs to.
fn fork_incident(subject: &str, cause: String) -> Option<Incident> {
    let tokens: Vec<&str> = subject.split('.').skip(2).take(4).collect();
    let aggregate = AggregateId::from_prefix(&format!("{ROOT}.{}", tokens.join("."))).ok()?;
    Some(Incident {
        workspace: aggregate.workspace().clone(),
        subject_id: aggregate.id().to_owned(),
        code: FORKED,
        cause,
        about: aggregate.to_string(),
        event: None,
    })
}
