//! Shutdown on a signal: graceful on the first, immediate on the second.

use anyhow::Context as _;
use client::failure::Failure;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// Shutdown signals. The first signal cancels `asked`, and the second cancels `hurry`.
#[derive(Clone, Default)]
pub struct Stop {
    asked: CancellationToken,
    hurry: CancellationToken,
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
                    if stop.asked.is_cancelled() {
                        stop.hurry.cancel();
                    }
                    stop.asked.cancel();
                }
            });
        }
        Ok(stop)
    }

    pub async fn wait(&self) {
        self.asked.cancelled().await;
    }

    /// Returns the token that is cancelled to start a graceful shutdown.
    pub fn asked(&self) -> CancellationToken {
        self.asked.clone()
    }

    /// Returns the token that is cancelled to kill everything immediately.
    pub fn hurry(&self) -> CancellationToken {
        self.hurry.clone()
    }

    /// Returns the result of `work`, or an error if a shutdown signal arrives first.
    pub async fn unless<T>(
        &self,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        tokio::select! {
            biased;
            () = self.asked.cancelled() => Err(Failure::Interrupted),
            outcome = work => outcome,
        }
    }
}
