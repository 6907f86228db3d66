//! A lock in the broker: an entry that expires unless its holder renews it. Only the broker's clock decides that.

use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::{
    StoreError,
    broker::Broker,
    lock::{Lock, Turn},
};

const LIFETIME: Duration = Duration::from_secs(15);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(3);

/// A holder that is silent for this long may have died, and nothing announces the expiry of its lease.
const SILENCE_MAX: Duration = Duration::from_secs(5);

pub struct Lease {
    broker: Broker,
    key: String,
    holder: String,
}

impl Lease {
    pub async fn acquire(
        broker: Broker,
        key: String,
        holder: Option<String>,
        turn: Turn,
    ) -> Result<Lock, StoreError> {
        let mut changes = broker.entries.changes(&key).await?;
        let lease = Self {
            holder: holder.unwrap_or_else(|| broker.entries.unique_id()),
            broker,
            key,
        };
        let mut seen: Option<(Bytes, Instant)> = None;
        let claimed_at = loop {
            let started_at = Instant::now();
            // A broker that has crashed can recover an old lease, and then never expire it.
            let abandoned = seen.as_ref().filter(|it| it.1.elapsed() > LIFETIME);
            let Err(other) = lease.claim(abandoned.map(|it| &it.0)).await? else {
                break started_at;
            };
            if seen.as_ref().is_none_or(|it| it.0 != other) {
                seen = Some((other, Instant::now()));
            }
            let _ = timeout(SILENCE_MAX, changes.next()).await;
        };
        let released = CancellationToken::new();
        let lost = CancellationToken::new();
        let lock = Lock::of_lease(released.clone().drop_guard(), lost.clone());
        tokio::spawn(async move {
            let _turn = turn;
            released.run_until_cancelled(lease.keep(claimed_at)).await;
            lost.cancel();
            lease.release().await;
        });
        Ok(lock)
    }

    /// Returns once the lease may have expired.
    async fn keep(&self, mut claimed_at: Instant) {
        loop {
            sleep(RENEWAL_INTERVAL).await;
            let started_at = Instant::now();
            let expires_at = claimed_at + LIFETIME;
            match timeout_at(expires_at, self.claim(None)).await {
                Ok(Ok(Ok(()))) if started_at < expires_at => claimed_at = started_at,
                Ok(Err(_)) if Instant::now() + RENEWAL_INTERVAL < expires_at => {}
                Ok(_) | Err(_) => return,
            }
        }
    }

    /// Takes or renews the lease, also if it is `abandoned`. The inner error is the entry of another holder.
    async fn claim(&self, abandoned: Option<&Bytes>) -> Result<Result<(), Bytes>, StoreError> {
        let claim = |stored: &[u8]| {
            if stored.is_empty() || self.is_own(stored) || abandoned.is_some_and(|it| it == stored)
            {
                let renewal = format!("{} {}", self.holder, self.broker.entries.unique_id());
                return Ok((Some(renewal.into()), Ok(())));
            }
            Ok((None, Err(Bytes::copy_from_slice(stored))))
        };
        self.broker.update(&self.key, Some(LIFETIME), claim).await
    }

    async fn release(&self) {
        let release = |stored: &[u8]| Ok((self.is_own(stored).then(Bytes::new), ()));
        if let Err(error) = self.broker.update(&self.key, Some(LIFETIME), release).await {
            tracing::debug!(%error, "a lease was not released, and will expire");
        }
    }

    fn is_own(&self, stored: &[u8]) -> bool {
        stored.starts_with(self.holder.as_bytes())
    }
}
