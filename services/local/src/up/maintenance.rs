//! Erases requested and expired data on a schedule, and on SIGUSR1.
//!
//! The services and the broker are suspended while the store is replaced. The gateway and the bridges keep running, so
//! MCP sessions and tool processes survive.

use std::{convert::Infallible, future::pending, time::Duration};

use anyhow::Context as _;
use client::failure::Failure;

use domain::{evidence::checkpoint::CheckpointSigner, schedule::timing::Timing};
use edge::config::Checkpoints;
use erasure::{
    outcome::{Outcome, totals},
    selection::Selection,
};
use host::clock::{Ambient as _, System};
use terminal::screen::Screen;
use tokio::{
    signal::unix::{Signal, SignalKind, signal},
    time::{Instant, sleep},
};

use super::{
    child::Children,
    directory::Directory,
    erasure::erase_store,
    erasure_schedule,
    setup::LocalSetup,
    storage,
    store_copy::{self, Store},
};

const DEFAULT_SCHEDULE: &str = "0 3 * * *";
const TOPIC: &str = "erasure";

/// Timers stop while a machine is suspended, so a long wait is compared with the clock at this interval.
const WAIT_MAX: Duration = Duration::from_mins(10);

const LISTED_MAX: usize = 10;

pub struct Maintenance {
    store: Store,
    url: String,
    timing: Option<Timing>,
    requests: Signal,
    screen: Screen,
}

impl Maintenance {
    pub(super) fn new(setup: &LocalSetup<'_>, store: Store, url: String) -> Result<Self, Failure> {
        let screen = setup.screen;
        let schedule = setup.settings.erase_at.as_deref();
        let timing = erasure_schedule::parse(schedule.unwrap_or(DEFAULT_SCHEDULE))
            .map_err(|it| Failure::Usage(format!("invalid `--erase-at`: {it}")))?;
        if schedule.is_some() {
            let next = timing
                .as_ref()
                .and_then(|it| Some(it.format_local(it.after(System.now())?)));
            screen.note(
                TOPIC,
                &next.map_or_else(
                    || "no runs are scheduled".to_owned(),
                    |it| format!("next run: {it}"),
                ),
            );
        }
        let requests = signal(SignalKind::user_defined1()).context("cannot listen for signals")?;
        Ok(Self {
            store,
            url,
            timing,
            requests,
            screen,
        })
    }

    /// Fails only if the broker must not be started on the store.
    pub async fn run(
        mut self,
        directory: &Directory,
        children: &Children,
    ) -> Result<Infallible, Failure> {
        loop {
            let is_manual = tokio::select! {
                _ = self.requests.recv() => true,
                () = next_time(self.timing.as_ref()) => false,
            };
            match self.preview(directory).await {
                Ok(None) => self.erase(directory, children).await?,
                Ok(Some(outcome)) if is_manual || !outcome.kept.is_empty() => self.report(&outcome),
                Ok(Some(_)) => {}
                Err(failure) => self.report_failure(&failure),
            }
        }
    }

    /// Returns the outcome of a run that has nothing to erase, and therefore needs no downtime.
    async fn preview(&self, directory: &Directory) -> Result<Option<Outcome>, Failure> {
        let broker = self.store.served_at(self.url.clone(), directory);
        if !ops::erasure::may_be_due(&broker).await? {
            return Ok(Some(Outcome::default()));
        }
        let plan = ops::erasure::plan(&broker, &Selection::due()).await?;
        if plan.changes_nothing() {
            return Ok(Some(plan.outcome));
        }
        // If the storage is unavailable, the run fails here, before anything is paused.
        storage::erasure::ship(&broker).await?;
        Ok(None)
    }

    async fn erase(&self, directory: &Directory, children: &Children) -> Result<(), Failure> {
        self.screen.note(
            TOPIC,
            "data is due: waiting for calls in flight, and then pausing the services",
        );
        let started = Instant::now();
        children.drain().await;
        let paused = Instant::now();
        children.suspend().await;
        let erased = async {
            let name = Checkpoints::default()
                .name
                .parse()
                .map_err(anyhow::Error::new)?;
            let signer =
                CheckpointSigner::new(name, ops::keys::read_key(&directory.checkpoint_key())?);
            erase_store(
                directory,
                &self.store,
                &Selection::due(),
                Some(&signer),
                children,
            )
            .await
        }
        .await;
        store_copy::recover(&self.store.path)?;
        match children.resume().await {
            Ok(()) => self.screen.note(
                TOPIC,
                &format!(
                    "the services resumed after a pause of {:.1} s; no step started for {:.1} s",
                    paused.elapsed().as_secs_f64(),
                    started.elapsed().as_secs_f64()
                ),
            ),
            // Its supervisor keeps restarting it.
            Err(failure) => self.screen.note(TOPIC, &failure.chain()),
        }
        match erased {
            Ok(outcome) => self.report(&outcome),
            Err(failure) => self.report_failure(&failure),
        }
        Ok(())
    }

    fn report(&self, outcome: &Outcome) {
        for it in outcome.kept.iter().take(LISTED_MAX) {
            self.screen.note(
                TOPIC,
                &format!(
                    "kept {} {} in `{}`: {}",
                    it.kind, it.id, it.workspace, it.reason
                ),
            );
        }
        if !outcome.kept.is_empty() {
            self.screen
                .note(TOPIC, &format!("could not erase {}", totals(&outcome.kept)));
        }
        if let Some(first) = outcome.skipped.first() {
            self.screen.note(
                TOPIC,
                &format!(
                    "postponed the expiry of {}; for example, {} {}: {}",
                    totals(&outcome.skipped),
                    first.kind,
                    first.id,
                    first.reason
                ),
            );
        }
        self.screen.note(
            TOPIC,
            &format!("run finished: erased {}", totals(&outcome.erased)),
        );
    }

    fn report_failure(&self, failure: &Failure) {
        self.screen.note(
            TOPIC,
            &format!(
                "run failed, and the next one will try again: {}",
                failure.chain()
            ),
        );
    }
}

async fn next_time(timing: Option<&Timing>) {
    let Some(next) = timing.and_then(|it| it.after(System.now())) else {
        return pending().await;
    };
    while System.now() < next {
        sleep(Duration::from_millis(next.since_ms(System.now())).min(WAIT_MAX)).await;
    }
}
