//! Shutdown on a signal: graceful on the first, immediate on the second.

use anyhow::Context as _;
use client::failure::Failure;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// Shutdown signals. The first signal cancels `graceful`, and the second cancels `force`.
#[derive(Clone, Default)]
pub struct Stop {
    graceful: CancellationToken,
    force: CancellationToken,
}

impl Stop {
    /// Listens for SIGINT (Ctrl-C), SIGTERM and SIGHUP.
    pub fn on_signals() -> Result<Self, Failure> {
        let stop = Self::default();
        for kind in [
            SignalKind::interrupt(),
            SignalKind::terminate(),
            SignalKind::hangup(),
        ] {
            let mut signals = signal(kind).context("cannot listen for signals")?;
            let stop = stop.clone();
            tokio::spawn(async move {
                while signals.recv().await.is_some() {
                    if stop.graceful.is_cancelled() {
                        stop.force.cancel();
                    }
                    stop.graceful.cancel();
                }
            });
        }
        Ok(stop)
    }

    pub async fn wait(&self) {
        self.graceful.cancelled().await;
    }

    /// Returns the token that is cancelled to start a graceful shutdown.
    pub fn graceful_token(&self) -> CancellationToken {
        self.graceful.clone()
    }

    /// Returns the token that is cancelled to kill everything immediately.
    pub fn force_token(&self) -> CancellationToken {
        self.force.clone()
    }

    /// Returns the result of `work`, or an error if a shutdown signal arrives first.
    pub async fn run_until_stopped<T>(
        &self,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        tokio::select! {
            biased;
            () = self.graceful.cancelled() => Err(Failure::Interrupted),
            outcome = work => outcome,
        }
    }
}
