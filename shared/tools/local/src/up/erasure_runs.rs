//! The part of `up` in the projector's erasure runs: it forwards SIGUSR1, and prints the projector's reports.
//!
//! * `files`: empties the process logs, and extends the list of erasures

mod files;

use std::{sync::Arc, time::Duration};

use anyhow::Context as _;
use client::failure::Failure;
use contracts::time::Timestamp;
use edge::config::archive::BACKUP_REPORT;
use host::clock::{Ambient as _, System};
use journal::jetstream::ConnectOptions;
use terminal::screen::Screen;
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::{Notify, mpsc},
    time::sleep,
};

use self::files::Files;
use super::{child::Children, directory::Directory, erasure_schedule, setup::LocalSetup};

const TOPIC: &str = "erasure";

/// The delay before retrying an update of the files, which may read the whole log.
const RETRY_AFTER: Duration = Duration::from_secs(30);

/// The lines that can wait for an update of the files. A run reports about a dozen.
const REPORTS_MAX: usize = 1024;

/// The projectors' ends of the channels. Each request reaches one projector.
pub struct ProjectorLink {
    pub(super) run_requests: Arc<Notify>,
    pub(super) reports: mpsc::Sender<String>,
}

pub(super) struct ErasureRuns {
    pub link: ProjectorLink,
    reports: mpsc::Receiver<String>,
    screen: Screen,
    started_at: Timestamp,
}

impl ErasureRuns {
    /// From now on, SIGUSR1 requests a run.
    pub fn listen(setup: &LocalSetup<'_>, children: &mut Children) -> Result<Self, Failure> {
        if let Some(schedule) = &setup.settings.erase_at {
            let text = erasure_schedule::describe(schedule)
                .map_err(|it| Failure::Usage(format!("invalid `--erase-at`: {it}")))?;
            setup.screen.note(TOPIC, &text);
        }
        let mut signals =
            signal(SignalKind::user_defined1()).context("cannot listen for signals")?;
        let (sender, reports) = mpsc::channel(REPORTS_MAX);
        let link = ProjectorLink {
            run_requests: Arc::default(),
            reports: sender,
        };
        let requests = Arc::clone(&link.run_requests);
        children.start_task(|stop| async move {
            while stop
                .run_until_cancelled(signals.recv())
                .await
                .flatten()
                .is_some()
            {
                requests.notify_one();
            }
        });
        Ok(Self {
            link,
            reports,
            screen: setup.screen,
            started_at: System.now(),
        })
    }

    pub async fn start(
        self,
        directory: &Directory,
        reader: &ConnectOptions,
        children: &mut Children,
    ) -> Result<(), Failure> {
        let journal = ops::log::connect(reader).await?;
        let files = Files::open(directory, journal, self.started_at).await?;
        children.start_task(|stop| async move {
            Box::pin(stop.run_until_cancelled(self.follow(files))).await;
        });
        Ok(())
    }

    /// Updates the files before it prints a report, so that a script can copy the list as soon as a run has finished.
    async fn follow(mut self, mut files: Files) {
        let mut has_failed = false;
        loop {
            let mut lines = Vec::new();
            tokio::select! {
                1.. = self.reports.recv_many(&mut lines, REPORTS_MAX) => {}
                () = files.changed(), if !has_failed => {}
                () = sleep(RETRY_AFTER), if has_failed => {}
            }
            let updated = files.update(self.screen).await;
            lines.append(&mut files.deletions);
            match &updated {
                Ok(()) => {}
                Err(_) if has_failed => {}
                Err(failure) => lines.push(format!(
                    "cannot update `{}`, retrying: {}",
                    erasure::list::FILE,
                    failure.chain()
                )),
            }
            has_failed = updated.is_err();
            for line in lines {
                let topic = if line.starts_with(BACKUP_REPORT) {
                    "storage"
                } else {
                    TOPIC
                };
                self.screen.note(topic, &line);
            }
        }
    }
}
