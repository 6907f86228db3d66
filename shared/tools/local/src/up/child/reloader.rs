//! Makes the broker reload its configuration, and reports the outcome, which appears only in the broker's log.

use std::{fs, path::PathBuf, sync::Arc, time::Duration};

use anyhow::{Context as _, bail};
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};

use crate::up::readiness::log_since;

const SUCCEEDED: &str = "[INF] Reloaded server configuration";
const FAILED: &str = "[ERR] Failed to reload server configuration";

const RELOAD_TIMEOUT: Duration = Duration::from_secs(10);
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

pub struct Reloader {
    pub(super) requests: Arc<Notify>,
    pub(super) log: PathBuf,
}

impl Reloader {
    pub async fn reload(&self) -> anyhow::Result<()> {
        let from = fs::metadata(&self.log).map_or(0, |log| log.len());
        self.requests.notify_one();
        let outcome = async {
            loop {
                let text = log_since(&self.log, from).unwrap_or_default();
                if text.contains(SUCCEEDED) {
                    return Ok(());
                }
                if text.contains(FAILED) {
                    bail!(
                        "the broker rejected its new configuration: see {}",
                        self.log.display()
                    );
                }
                sleep(CHECK_INTERVAL).await;
            }
        };
        let seconds = RELOAD_TIMEOUT.as_secs();
        timeout(RELOAD_TIMEOUT, outcome).await.with_context(|| {
            format!("the broker did not reload its configuration within {seconds} s")
        })?
    }
}
