//! The keeper, which archives, backs up and erases the log. It is part of the log's infrastructure: it has its own broker
//! user, decides nothing about executions, and gets no request from a service of this release. Services learn how far
//! the log is backed up, and what is being erased, through `journal`.
//!
//! It runs in each projector's process, whose read model is its [`Index`]. Any number of keepers can run at once.
//!
//! * `archiver`: seals and purges the events that have left the live window
//! * `backup`: the continuous backup to the storage; `loss`: reports the events that only it still has
//! * `eraser`: erases requested and expired data
//! * `store`: the broker's storage usage
//! * [`index`]: the lookups that the log itself cannot serve

mod archiver;
mod backup;
mod eraser;
pub mod index;
mod loss;
mod store;

use std::sync::Arc;

use contracts::{
    operations::health::{BackupReport, BackupState},
    position::Positions,
};
use domain::evidence::checkpoint::CheckpointSigner;
use edge::config::{Config, names};
use futures::FutureExt as _;
use host::process::Host;
use journal::{archive::LiveWindow, jetstream::ConnectOptions};
use tokio::sync::watch;

pub use crate::eraser::status::{Delay, Status as ErasureStatus};
use crate::{backup::Reporter, eraser::Eraser, index::Index};

pub struct Keeper {
    host: Arc<Host>,
    /// Absent without the archiver's credential.
    archiving: Option<(ConnectOptions, LiveWindow)>,
    positions: watch::Receiver<Positions>,
    eraser: Eraser,
    reporter: Reporter,
}

impl Keeper {
    /// `signer` signs the tombstones. Without it, nothing is erased.
    pub fn new(
        host: Arc<Host>,
        config: &Config,
        signer: Option<CheckpointSigner>,
        index: Index,
    ) -> anyhow::Result<Self> {
        Ok(Self {
            archiving: config.archiver_options(),
            positions: index.positions.clone(),
            eraser: Eraser::new(Arc::clone(&host), &config.archive, signer, index)?,
            reporter: Reporter::new(config.archive.prints_reports),
            host,
        })
    }

    pub fn erasure_status(&self) -> Arc<ErasureStatus> {
        self.eraser.status()
    }

    pub fn backup_report(&self) -> watch::Receiver<BackupReport> {
        self.reporter.subscribe()
    }

    /// Runs until shutdown. Without the archiver's credential, only logs a warning.
    pub async fn run(self) {
        let Self {
            host,
            archiving,
            positions,
            eraser,
            reporter,
        } = self;
        let Some((options, live)) = archiving else {
            tracing::warn!(
                "ARCHIVING IS DISABLED and the log's streams will grow without bound: set `{}` for the projector",
                names::ARCHIVER_PASSWORD_FILE
            );
            reporter.set(BackupState::Off);
            return reporter.report_fence(&host).await;
        };
        let archiver = tokio::select! {
            archiver = archiver::connect(&host, &options, live) => archiver,
            () = host.shutdown.cancelled() => return,
        };
        let archiving = async {
            tokio::select! {
                () = archiver::follow(&host, &archiver, live, positions.clone()).boxed() => {}
                () = eraser.run(&archiver).boxed() => {}
                never = store::watch(&host, &archiver) => match never {},
                () = host.shutdown.cancelled() => {}
            }
        };
        tokio::join!(
            archiving,
            reporter.report_fence(&host).boxed(),
            backup::run(&host, &archiver, positions.clone(), &reporter).boxed()
        );
    }
}
