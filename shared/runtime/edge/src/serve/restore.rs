//! What a restore requires of the services: those of the original stop, and those of the copy start only on a complete log.

use std::{convert::Infallible, sync::Arc, time::Duration};

use host::process::Host;
use journal::{
    format_error_chain,
    generation::{Fence, StorageError},
    jetstream::{JetStreamJournal, RestoreMark},
};
use tokio::time::{Instant, sleep, timeout};

use crate::config::Config;

/// The interval between checks for a fence. A storage cannot announce a new file, so it must be polled.
pub const FENCE_INTERVAL: Duration = Duration::from_secs(5);

/// How long an unreachable storage can delay the start.
const FIRST_CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// The limit for later checks, which delay nothing.
const CHECK_TIMEOUT: Duration = Duration::from_secs(15);

/// How long a start waits for a keeper to report lost events, and the interval between its checks.
const LOSS_REPORT_TIMEOUT: Duration = Duration::from_secs(30);
const LOSS_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Fails on a partly restored log. In a drill, removes the settings that lead to the original's recipients.
pub(super) async fn apply_mark(
    journal: &JetStreamJournal,
    config: &mut Config,
) -> anyhow::Result<()> {
    match journal.restore_mark().await? {
        Some(RestoreMark::Unfinished) => anyhow::bail!(
            "the restore of this log has not finished: wait for `controlplane restore`, or run it again"
        ),
        Some(RestoreMark::Drill) => {
            tracing::info!("this log is a drill: notifications and PostgreSQL are disabled");
            config.notices_file = None;
            config.project = None;
            config.postgres_url = None;
        }
        None => {}
    }
    Ok(())
}

/// Fails if the service would act on a replaced or outdated log. The other services keep such a log readable.
pub(super) async fn require_usable_log(host: &Arc<Host>) -> anyhow::Result<()> {
    if host.service.acts_externally() {
        enforce_fence(host).await?;
        require_whole_log(host).await?;
    }
    Ok(())
}

/// Fails if a restore has replaced this installation, and otherwise stops the process as soon as one does.
async fn enforce_fence(host: &Arc<Host>) -> anyhow::Result<()> {
    if let Ok(Ok(Some(fence))) = timeout(FIRST_CHECK_TIMEOUT, host.journal.fence()).await {
        anyhow::bail!("{fence}");
    }
    let host = Arc::clone(host);
    tokio::spawn(async move {
        let stop = |fence: Option<Fence>| {
            if let Some(fence) = fence {
                host.fail(fence.to_string());
            }
        };
        host.shutdown
            .run_until_cancelled(watch_fence(&host, stop))
            .await
    });
    Ok(())
}

/// Fails if the backup has events that the broker lacks, unless a keeper reports them as lost and continues without them.
async fn require_whole_log(host: &Host) -> anyhow::Result<()> {
    let deadline = Instant::now() + LOSS_REPORT_TIMEOUT;
    loop {
        match host.journal.require_whole_log().await {
            Ok(()) => return Ok(()),
            Err(error @ StorageError::Diverged(_)) => return Err(error.into()),
            Err(error) if Instant::now() >= deadline => return Err(error.into()),
            Err(_) => sleep(LOSS_CHECK_INTERVAL).await,
        }
    }
}

/// Passes on the result of each successful check.
pub async fn watch_fence(host: &Host, found: impl Fn(Option<Fence>)) -> Infallible {
    let mut has_warned = false;
    loop {
        sleep(FENCE_INTERVAL).await;
        if !host.journal.is_connected() {
            continue;
        }
        let reason = match timeout(CHECK_TIMEOUT, host.journal.fence()).await {
            Ok(Ok(fence)) => {
                found(fence);
                has_warned = false;
                continue;
            }
            Ok(Err(error)) => format_error_chain(&error),
            Err(error) => error.to_string(),
        };
        if !has_warned {
            tracing::warn!(reason, "cannot check the storage for a fence, will retry");
            has_warned = true;
        }
    }
}
