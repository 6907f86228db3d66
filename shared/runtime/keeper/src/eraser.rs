//! The eraser, which erases requested and expired data while the services run.
//!
//! Every keeper runs one, and none has durable state. A record is appended to the history that also contains the
//! workspace's legal holds and cancellations, so its concurrency check orders them all. The eraser reads only the
//! histories that it may erase, never the whole log.
//!
//! * `requests`: erases requested targets at once; `runs`: scheduled and manual runs, which include expired data
//! * `assessment`: what can be erased now; `blocked`: when to assess the rest again
//! * `hiding`: makes a batch unreadable; `deletion`: deletes its bytes, and records that
//! * `workspaces`: their requests and retention; `context`: what all parts share
//! * [`status`]: the timing, and the reasons for delays; `report`: the result of a run

mod assessment;
mod blocked;
mod context;
mod deletion;
mod hiding;
mod report;
mod requests;
mod runs;
pub mod status;
mod workspaces;

use std::sync::Arc;

use anyhow::Context as _;
use domain::evidence::checkpoint::CheckpointSigner;
use edge::config::archive::Archive;
use futures::FutureExt as _;
use host::process::Host;
use journal::jetstream::Archiver;
use tokio::signal::unix::{Signal, SignalKind, signal};

use self::{context::Context, status::Status, workspaces::Workspaces};
use crate::index::Index;

pub struct Eraser {
    host: Arc<Host>,
    index: Index,
    signer: Option<Arc<CheckpointSigner>>,
    status: Arc<Status>,
    /// SIGUSR1. `None` without the archiver's credential, because the eraser then never runs.
    signals: Option<Signal>,
    prints_reports: bool,
}

impl Eraser {
    pub fn new(
        host: Arc<Host>,
        settings: &Archive,
        signer: Option<CheckpointSigner>,
        index: Index,
    ) -> anyhow::Result<Self> {
        let status = Status::new(settings, signer.is_some(), host.now())?;
        let signals = match settings.password {
            Some(_) => {
                Some(signal(SignalKind::user_defined1()).context("cannot listen for signals")?)
            }
            None => None,
        };
        Ok(Self {
            host,
            index,
            signer: signer.map(Arc::new),
            status: Arc::new(status),
            signals,
            prints_reports: settings.prints_reports,
        })
    }

    pub fn status(&self) -> Arc<Status> {
        Arc::clone(&self.status)
    }

    /// Runs until shutdown, which may interrupt any stage.
    pub async fn run(self, archiver: &Archiver) {
        let Some(signals) = self.signals else {
            unreachable!("an archiver has a credential")
        };
        let context = Context {
            workspaces: Workspaces::new(Arc::clone(&self.host)),
            host: self.host,
            archiver,
            index: self.index.lookups,
            positions: self.index.positions,
            signer: self.signer,
            status: self.status,
            prints_reports: self.prints_reports,
        };
        tokio::select! {
            never = context.follow_workspaces().boxed() => match never {},
            never = requests::serve(&context).boxed() => match never {},
            never = runs::serve(&context, signals).boxed() => match never {},
            never = deletion::serve(&context, self.index.scrubbed).boxed() => match never {},
            () = context.host.shutdown.cancelled() => {}
        }
    }
}
