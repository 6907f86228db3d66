//! Runs the continuous backup: ships new events when the index advances, announces how far the log is backed up, and
//! reports the lag.

use std::{
    convert::Infallible,
    future::pending,
    io::{self, Write as _},
    time::Duration,
};

use contracts::{
    operations::health::{BackupReport, BackupState},
    position::Positions,
};
use edge::{config::archive::BACKUP_REPORT, serve::restore::watch_fence};
use futures::FutureExt as _;
use host::{failpoint, process::Host};
use journal::{
    format_error_chain,
    generation::{Fence, StorageError},
    jetstream::{Archiver, Cleaner, Shipper},
    request::{Incoming, Reply, Requests},
};
use tokio::{
    sync::watch,
    task::unconstrained,
    time::{Instant, sleep, sleep_until, timeout},
};

use crate::loss;

/// The time between two shipments while events arrive. Each costs at least three requests to the storage.
const INTERVAL: Duration = Duration::from_secs(2);

/// The time between two announcements of the backup's position, and between two shipments while services wait for them.
const URGENT_INTERVAL: Duration = Duration::from_millis(250);

/// The maximum time between two shipments, because timers and inboxes change without an event. It is also the interval
/// of cleanups and of repeated warnings.
const UPKEEP_INTERVAL: Duration = Duration::from_mins(1);

/// The lag that is reported as an outage.
const OUTAGE: Duration = Duration::from_secs(15);

/// How long a shutdown waits for the last shipment.
const LAST_SHIPMENT_TIMEOUT: Duration = Duration::from_secs(3);

/// Tells `health.get` how the backup is doing.
pub struct Reporter {
    report: watch::Sender<BackupReport>,
    /// Whether an outage is also printed, for `up`.
    prints: bool,
}

impl Reporter {
    pub fn new(prints: bool) -> Self {
        let report = watch::Sender::new(BackupReport::new(BackupState::Starting));
        Self { report, prints }
    }

    pub fn subscribe(&self) -> watch::Receiver<BackupReport> {
        self.report.subscribe()
    }

    pub fn set(&self, state: BackupState) {
        self.set_with_lag(state, Duration::ZERO);
    }

    fn set_with_lag(&self, state: BackupState, lag: Duration) {
        self.report.send_modify(|report| {
            report.state = state;
            report.lag_seconds = lag.as_secs();
        });
    }

    /// The services that a fence stops cannot report why they are gone.
    pub async fn report_fence(&self, host: &Host) {
        let report = |fence: Option<Fence>| {
            self.report
                .send_modify(|it| it.replaced_at = fence.map(|it| it.restored_at));
        };
        host.shutdown
            .run_until_cancelled(watch_fence(host, report))
            .await;
    }
}

pub async fn run(
    host: &Host,
    archiver: &Archiver,
    positions: watch::Receiver<Positions>,
    reporter: &Reporter,
) {
    let mut shipper = Shipper::new(archiver).with_cache(host.journal.read_cache());
    let (has_shipped, first_shipment) = watch::channel(false);
    tokio::select! {
        () = follow(host, archiver, &mut shipper, positions, &has_shipped, reporter) => {}
        never = tidy(archiver, first_shipment) => match never {},
        () = host.shutdown.cancelled() => {}
    }
    if *has_shipped.borrow() && host.journal.is_connected() {
        let last = timeout(LAST_SHIPMENT_TIMEOUT, shipper.ship()).await;
        if !matches!(last, Ok(Ok(()))) {
            tracing::warn!("the newest events are not backed up until a projector runs again");
        }
    }
}

pub async fn migrate(archiver: &Archiver) -> Result<(), StorageError> {
    archiver
        .migrate(|| failpoint::reach("archive-migrating"))
        .boxed()
        .await
}

async fn follow(
    host: &Host,
    archiver: &Archiver,
    shipper: &mut Shipper<'_>,
    mut positions: watch::Receiver<Positions>,
    has_shipped: &watch::Sender<bool>,
    reporter: &Reporter,
) {
    let first_epoch = host.journal.epoch();
    let mut requests = None;
    let mut waiting = Vec::new();
    loop {
        while let Some(request) = unconstrained(next_request(&mut requests)).now_or_never() {
            waiting.push(request);
        }
        let started = Instant::now();
        let epoch = host.journal.epoch();
        positions.mark_unchanged();
        let mut lag = Lag {
            since: started,
            prints: reporter.prints && *has_shipped.borrow(),
            is_printed: false,
        };
        let has_storage = tokio::select! {
            has_storage = ship_with_retries(host, archiver, shipper, first_epoch) => has_storage,
            never = lag.report(host, reporter) => match never {},
        };
        lag.end(host);
        host.metrics.archiving.set_backup_enabled(has_storage);
        reporter.set(if has_storage {
            BackupState::Current
        } else {
            BackupState::Off
        });
        has_shipped.send_replace(has_storage);
        let is_announced = has_storage && shipper.is_external().await;
        if is_announced {
            shipper.announce().await;
        }
        for request in waiting.drain(..) {
            // Without a response, the executor treats the backup as behind.
            let _ = request.respond(Reply::default()).await;
        }
        if has_storage && requests.is_none() {
            requests = shipper.legacy_requests().await.ok();
        }
        let changed = async {
            sleep_until(started + INTERVAL).await;
            timeout(UPKEEP_INTERVAL, positions.changed()).await
        };
        tokio::select! {
            () = until_watched(shipper, started), if is_announced => {}
            // The broker may have lost events, or the whole log.
            () = host.journal.reconnected(epoch) => {}
            request = next_request(&mut requests) => waiting.push(request),
            changed = changed => if let Ok(Err(_)) = changed {
                // The projection has stopped, so the process is exiting.
                return;
            },
        }
        sleep_until(started + URGENT_INTERVAL).await;
    }
}

/// Repeats the announcement until a service is waiting for a later position.
async fn until_watched(shipper: &Shipper<'_>, shipped_at: Instant) {
    sleep_until(shipped_at + URGENT_INTERVAL).await;
    while !shipper.announce().await {
        sleep(URGENT_INTERVAL).await;
    }
}

/// Cancel-safe.
async fn next_request(requests: &mut Option<Box<dyn Requests>>) -> Incoming {
    if let Some(requests) = requests
        && let Some(request) = requests.next().await
    {
        return request;
    }
    pending().await
}

/// Returns `false` if the log has no storage.
async fn ship_with_retries(
    host: &Host,
    archiver: &Archiver,
    shipper: &mut Shipper<'_>,
    first_epoch: u64,
) -> bool {
    let mut warned_at: Option<Instant> = None;
    loop {
        let attempt = async {
            migrate(archiver).await?;
            shipper.ship().await
        };
        match attempt.await {
            Ok(()) => {
                if warned_at.is_some() {
                    tracing::info!("the backup has caught up");
                }
                return true;
            }
            Err(StorageError::Unbound) => return false,
            // Only a start shows whether the read model has these events. If it does, an operator must decide.
            Err(error @ StorageError::Lost(_)) if host.journal.epoch() != first_epoch => {
                host.fail(error.to_string());
                return pending().await;
            }
            Err(StorageError::Lost(events)) => match Box::pin(loss::report(host, &events)).await {
                Ok(()) => shipper.accept(events),
                Err(error) => {
                    let reason = format_error_chain(&error);
                    tracing::warn!(reason, "cannot report lost events, will retry");
                }
            },
            Err(error) if warned_at.is_none_or(|it| it.elapsed() >= UPKEEP_INTERVAL) => {
                warned_at = Some(Instant::now());
                let reason = format_error_chain(&error);
                tracing::warn!(reason, "the backup failed, will retry");
            }
            Err(_) => {}
        }
        sleep(INTERVAL).await;
    }
}

/// The time that one shipment takes.
struct Lag {
    since: Instant,
    prints: bool,
    is_printed: bool,
}

impl Lag {
    async fn report(&mut self, host: &Host, reporter: &Reporter) -> Infallible {
        loop {
            sleep(Duration::from_secs(1)).await;
            let lag = self.since.elapsed();
            host.metrics.archiving.set_backup_lag(lag);
            if lag >= OUTAGE {
                reporter.set_with_lag(BackupState::Failing, lag);
            }
            if self.prints && !self.is_printed && lag >= OUTAGE {
                self.is_printed = true;
                print("has stalled, so a restore would lose new work: see `controlplane status`");
            }
        }
    }

    fn end(self, host: &Host) {
        host.metrics.archiving.set_backup_lag(Duration::ZERO);
        if self.is_printed {
            print(&format!(
                "has caught up after {} s",
                self.since.elapsed().as_secs()
            ));
        }
    }
}

fn print(text: &str) {
    // `up` may have exited.
    let _ = writeln!(io::stdout(), "{BACKUP_REPORT}{text}");
}

/// Deletes what is no longer needed. This runs beside the shipments, because it can take much longer.
async fn tidy(archiver: &Archiver, mut has_shipped: watch::Receiver<bool>) -> Infallible {
    // The sender outlives this function.
    let _ = has_shipped.wait_for(|it| *it).await;
    let mut cleaner = Cleaner::new(archiver);
    loop {
        if let Err(error) = cleaner.tidy().boxed().await {
            let reason = format_error_chain(&error);
            tracing::warn!(reason, "cleaning up the storage failed, will retry");
        }
        sleep(UPKEEP_INTERVAL).await;
    }
}
