//! Forwards progress reports from workers to the feeds of their executions. Reports are not stored, and a slow
//! client may miss some.

use std::{
    collections::VecDeque,
    future::pending,
    sync::{Arc, Mutex},
};

use contracts::{
    progress::{PROGRESS_BYTES_MAX, StepProgress},
    subject::{AggregateId, PROGRESS_ROOT},
};
use host::mutex::lock;
use host::process::Host;
use journal::{erased::Hidden, format_error_chain};
use tokio::sync::broadcast::{
    self,
    error::{RecvError, TryRecvError},
};

/// The number of recent reports to keep. A step can start before its caller has opened the feed, so a new client
/// first receives its execution's recent reports.
const RECENT_MAX: usize = 1024;

struct Report {
    execution: AggregateId,
    progress: StepProgress,
}

/// The recent progress reports of all executions.
pub struct ProgressReports {
    recent: Mutex<VecDeque<Arc<Report>>>,
    live: broadcast::Sender<Arc<Report>>,
}

/// One client's subscription to the progress reports of an execution.
pub struct ProgressWatch {
    execution: AggregateId,
    recent: VecDeque<Arc<Report>>,
    live: broadcast::Receiver<Arc<Report>>,
}

impl Default for ProgressReports {
    fn default() -> Self {
        Self {
            recent: Mutex::default(),
            live: broadcast::Sender::new(RECENT_MAX),
        }
    }
}

impl ProgressReports {
    /// Receives reports until the service stops.
    pub async fn receive(&self, host: &Host) {
        // Each replica uses its own queue group, because any of them may be serving the feed.
        let queue = format!("progress-{}", host.incarnation);
        let subject = format!("{PROGRESS_ROOT}.>");
        let mut reports = match host.journal.serve(&subject, &queue).await {
            Ok(reports) => reports,
            Err(error) => {
                let reason = format_error_chain(&error);
                return tracing::warn!(reason, "cannot subscribe to progress reports");
            }
        };
        while let Some(Some(incoming)) = host.shutdown.run_until_cancelled(reports.next()).await {
            if let Some(report) = Report::parse(&incoming.subject, &incoming.payload) {
                self.add(Arc::new(report));
            }
        }
    }

    pub fn watch(&self, execution: &AggregateId) -> ProgressWatch {
        let recent = lock(&self.recent);
        let own = recent.iter().filter(|it| it.execution == *execution);
        ProgressWatch {
            execution: execution.clone(),
            recent: own.cloned().collect(),
            live: self.live.subscribe(),
        }
    }

    pub(super) fn forget(&self, hidden: &Hidden) {
        lock(&self.recent).retain(|it| hidden.tombstone(it.execution.prefix()).is_none());
    }

    fn add(&self, report: Arc<Report>) {
        // INVARIANT: the lock is held while sending, so that a new subscriber receives each report exactly once.
        let mut recent = lock(&self.recent);
        if recent.len() >= RECENT_MAX {
            recent.pop_front();
        }
        recent.push_back(Arc::clone(&report));
        // Sending fails only if there are no subscribers.
        let _ = self.live.send(report);
    }
}

impl Report {
    /// Parses a report. The workspace is taken from the subject, which is protected by broker permissions.
    fn parse(subject: &str, payload: &[u8]) -> Option<Self> {
        if payload.len() > PROGRESS_BYTES_MAX {
            return None;
        }
        let workspace = subject.strip_prefix(PROGRESS_ROOT)?.split('.').nth(1)?;
        let progress: StepProgress = serde_json::from_slice(payload).ok()?;
        Some(Self {
            execution: AggregateId::execution(workspace.parse().ok()?, progress.execution_id),
            progress,
        })
    }
}

impl ProgressWatch {
    /// Returns a report that has already arrived, without waiting.
    pub fn ready(&mut self) -> Option<StepProgress> {
        if let Some(report) = self.recent.pop_front() {
            return Some(report.progress.clone());
        }
        loop {
            match self.live.try_recv() {
                Ok(report) if report.execution == self.execution => {
                    return Some(report.progress.clone());
                }
                Ok(_) | Err(TryRecvError::Lagged(_)) => {}
                Err(TryRecvError::Empty | TryRecvError::Closed) => return None,
            }
        }
    }

    /// Waits for the next report. Never returns if `watch` is `None`. Cancel-safe.
    pub async fn next(watch: Option<&mut Self>) -> StepProgress {
        let Some(watch) = watch else {
            return pending().await;
        };
        loop {
            match watch.live.recv().await {
                Ok(report) if report.execution == watch.execution => {
                    return report.progress.clone();
                }
                Ok(_) | Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return pending().await,
            }
        }
    }
}
