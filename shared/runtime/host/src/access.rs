//! Writes the access log, to the process log and to the broker.
//!
//! The first occurrence of an access is reported immediately. Repeats are counted, and reported as one record when
//! the window ends. Recording never waits for the broker: records wait in a backlog, which has the same limits as a
//! window and therefore also bounds memory during an outage.
//!
//! * `tally`: counts accesses within those limits

mod tally;

use std::{
    collections::{BTreeSet, VecDeque},
    mem,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use contracts::{
    operations::access::{Access, AccessKind, AccessRecord, AccessTransport},
    time::Timestamp,
};
use journal::{
    Unavailable,
    access::{
        AccessLog, PrincipalFilter, RECORDS_PER_SOURCE_MAX, RECORDS_PER_WORKSPACE_MAX, Selection,
    },
    format_error_chain,
};
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};

use self::tally::Tally;
use crate::process::Host;

/// The target of access records in the process log.
const TARGET: &str = "access_log";

/// The delays between attempts to store a record.
const RETRY_MIN: Duration = Duration::from_millis(250);
const RETRY_MAX: Duration = Duration::from_secs(30);

/// The time that a stopping process gets to store its remaining records.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The period in which repeats are counted instead of stored.
    pub window: Duration,
    /// The number of stored records per kind and principal.
    pub per_source: u64,
    /// The number of stored records per workspace.
    pub per_workspace: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            window: Duration::from_mins(1),
            per_source: RECORDS_PER_SOURCE_MAX,
            per_workspace: RECORDS_PER_WORKSPACE_MAX,
        }
    }
}

/// Collects the accesses of a process until [`write`] stores them.
#[derive(Default)]
pub struct Recorder {
    state: Mutex<State>,
    window_opened: Notify,
    has_work: Notify,
}

#[derive(Default)]
struct State {
    window: Tally,
    backlog: Tally,
    /// Whether a window has ended since the writer last took the backlog.
    has_window_ended: bool,
}

impl Recorder {
    /// Records an access without waiting for the broker.
    pub fn record(&self, access: Access, now: Timestamp) {
        let first = {
            let window = &mut self.state().window;
            if window.is_empty() {
                self.window_opened.notify_one();
            }
            window.pass_first(access.once(now))
        };
        if let Some(record) = first {
            self.report(record);
        }
    }

    fn report(&self, record: AccessRecord) {
        log(&record);
        self.state().backlog.add(record);
        self.has_work.notify_one();
    }

    fn end_window(&self) {
        let window = mem::take(&mut self.state().window);
        for record in window.into_records() {
            self.report(record);
        }
        self.state().has_window_ended = true;
        self.has_work.notify_one();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn log(record: &AccessRecord) {
    let access = &record.access;
    tracing::info!(
        target: TARGET,
        parent: None,
        kind = access.kind.as_str(),
        workspace = access.workspace_id.as_ref().map(display),
        principal = access.principal_id.as_ref().map(display),
        transport = access.transport.map(AccessTransport::as_str),
        operation = access.operation.as_deref(),
        execution = access.execution_id.map(display),
        schedule = access.schedule_id.as_ref().map(display),
        owner = access.owner_id.as_ref().map(display),
        code = access.code.as_deref(),
        reason = access.reason.as_deref(),
        count = record.count,
        since = %record.at,
        "access recorded"
    );
}

/// Stores the host's access records until `stop` completes, and then flushes the remaining ones.
pub async fn write(host: &Host, limits: Limits, stop: impl Future<Output = ()>) {
    let Some(log) = host.journal.access_log() else {
        return;
    };
    let mut writer = Writer {
        host,
        log,
        limits,
        batch: VecDeque::new(),
        stored: 0,
        is_trim_due: false,
        grown: BTreeSet::new(),
    };
    let windows = async {
        loop {
            host.access.window_opened.notified().await;
            sleep(limits.window).await;
            host.access.end_window();
        }
    };
    tokio::select! {
        () = stop => {}
        () = windows => {}
        () = writer.run() => {}
    }
    host.access.end_window();
    if host.journal.is_connected() {
        // A failure is reported below, by the number of records that remain.
        let _ = timeout(FLUSH_TIMEOUT, writer.flush()).await;
    }
    let backlog = mem::take(&mut host.access.state().backlog);
    let records = writer.batch.len() + backlog.into_records().len();
    if records > 0 {
        tracing::warn!(
            target: TARGET,
            records,
            "stopping before all access records were stored: they are only in this process log"
        );
    }
}

struct Writer<'a> {
    host: &'a Host,
    log: &'a dyn AccessLog,
    limits: Limits,
    /// The records being stored. The first one is retried unchanged, so that the broker can detect a duplicate.
    batch: VecDeque<AccessRecord>,
    stored: u64,
    /// Whether to trim the log once the batch is stored.
    is_trim_due: bool,
    /// The sources that have gained records since they were last trimmed.
    grown: BTreeSet<Selection>,
}

impl Writer<'_> {
    async fn run(&mut self) {
        let host = self.host;
        loop {
            host.access.has_work.notified().await;
            let mut delay = RETRY_MIN;
            loop {
                let epoch = host.journal.epoch();
                let Err(error) = self.flush().await else {
                    break;
                };
                if delay == RETRY_MIN {
                    tracing::warn!(
                        target: TARGET,
                        reason = format_error_chain(&error),
                        "cannot store access records, retrying: after an upgrade, run `controlplane install`"
                    );
                }
                let _ = timeout(delay, host.journal.reconnected(epoch)).await;
                delay = (delay * 2).min(RETRY_MAX);
            }
        }
    }

    /// Stores all waiting records, and trims the log if a window has ended. Cancel-safe.
    async fn flush(&mut self) -> Result<(), Unavailable> {
        let recorder = &self.host.access;
        loop {
            while let Some(record) = self.batch.front() {
                let id = format!("{}-{}", self.host.incarnation, self.stored);
                self.log.store(&id, record).await?;
                // Trimming stores a `dropped` record, which must not cause another trim.
                if record.access.kind != AccessKind::Dropped {
                    self.grown.insert(Selection::source(&record.access));
                }
                self.stored += 1;
                self.batch.pop_front();
            }
            // A failed trim is repeated after the next window, so that it cannot delay new records.
            if mem::take(&mut self.is_trim_due) {
                self.trim().await?;
            }
            self.is_trim_due = mem::take(&mut recorder.state().has_window_ended);
            let backlog = mem::take(&mut recorder.state().backlog);
            self.batch = backlog.into_records().into();
            if self.batch.is_empty() && !self.is_trim_due {
                return Ok(());
            }
        }
    }

    /// Enforces the retention limits, and records how many records each one deleted.
    async fn trim(&mut self) -> Result<(), Unavailable> {
        let workspaces = self.grown.iter().map(|it| it.workspace.clone());
        let workspaces: BTreeSet<_> = workspaces.map(Selection::workspace).collect();
        for selection in self.grown.iter().chain(&workspaces) {
            let (keep, scope) = match selection.kind {
                Some(kind) => (self.limits.per_source, format!("`{}`", kind.as_str())),
                None => (self.limits.per_workspace, "workspace".to_owned()),
            };
            let count = self.log.trim(selection, keep).await?;
            if count == 0 {
                continue;
            }
            let access = Access {
                workspace_id: selection.workspace.clone(),
                principal_id: match &selection.principal {
                    PrincipalFilter::Any => None,
                    PrincipalFilter::Exactly(id) => id.clone(),
                },
                reason: Some(format!("oldest {scope} records beyond the limit of {keep}")),
                ..Access::of(AccessKind::Dropped)
            };
            self.host.access.report(AccessRecord {
                count,
                ..access.once(self.host.now())
            });
        }
        self.grown.clear();
        Ok(())
    }
}
