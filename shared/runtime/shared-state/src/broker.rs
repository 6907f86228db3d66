//! Values in the broker. Every write is conditional, so one that arrives late cannot undo a newer one.

use std::{collections::BTreeSet, time::Duration};

use tokio::time::{Instant, sleep};
use worker::shared_entries::{Entry, EntryError, SharedEntries};

use crate::{Replacement, StoreError};

/// Long enough for a leader election.
const RETRY_FOR: Duration = Duration::from_secs(10);
const FIRST_DELAY: Duration = Duration::from_millis(5);
const DELAY_MAX: Duration = Duration::from_millis(320);

#[derive(Clone)]
pub struct Broker {
    pub entries: SharedEntries,
}

struct Retries<'a> {
    entries: &'a SharedEntries,
    deadline: Instant,
    delay: Duration,
}

impl Broker {
    pub fn new(entries: SharedEntries) -> Self {
        Self { entries }
    }

    pub async fn check(&self) -> Result<(), EntryError> {
        self.entries.check_permissions().await?;
        self.entries.read("check").await.map(drop)
    }

    pub async fn read(&self, key: &str) -> Result<Entry, EntryError> {
        self.retries().run(|| self.entries.read(key)).await
    }

    pub async fn names(&self, folder: &str) -> Result<BTreeSet<String>, EntryError> {
        let mut names = BTreeSet::new();
        let mut revision = 0;
        loop {
            let next = || self.entries.next_in(folder, revision);
            let Some(entry) = self.retries().run(next).await? else {
                return Ok(names);
            };
            revision = entry.revision;
            if !entry.value.is_empty()
                && let Some(path) = entry.key.strip_prefix(folder)
            {
                names.extend(path.split('/').next().map(str::to_owned));
            }
        }
    }

    /// Each replacement other than a deletion must have unique bytes, by which a write without a response is recognized.
    ///
    /// A deletion is an empty entry, and must last as long as the value would have. After a crash, the broker rebuilds its
    /// index from the stored messages, and would otherwise find that value again.
    pub async fn update<R>(
        &self,
        key: &str,
        lifetime: Option<Duration>,
        edit: impl Fn(&[u8]) -> Result<(Replacement, R), StoreError>,
    ) -> Result<R, StoreError> {
        let mut retries = self.retries();
        let mut unconfirmed: Vec<(bytes::Bytes, R)> = Vec::new();
        loop {
            let stored = retries.run(|| self.entries.read(key)).await?;
            if let Some(index) = unconfirmed.iter().position(|it| it.0 == stored.value) {
                return Ok(unconfirmed.swap_remove(index).1);
            }
            let (replacement, result) = edit(&stored.value)?;
            let Some(bytes) = replacement else {
                return Ok(result);
            };
            let writing = self
                .entries
                .write(key, bytes.clone(), stored.revision, lifetime);
            match writing.await {
                Ok(()) => return Ok(result),
                Err(error) => retries.pause(error).await?,
            }
            // An empty entry can also be another replica's deletion.
            if !bytes.is_empty() {
                unconfirmed.push((bytes, result));
            }
        }
    }

    fn retries(&self) -> Retries<'_> {
        Retries {
            entries: &self.entries,
            deadline: Instant::now() + RETRY_FOR,
            delay: FIRST_DELAY,
        }
    }
}

impl Retries<'_> {
    async fn run<T, A: Future<Output = Result<T, EntryError>>>(
        &mut self,
        attempt: impl Fn() -> A,
    ) -> Result<T, EntryError> {
        loop {
            match attempt().await {
                Ok(output) => return Ok(output),
                Err(error) => self.pause(error).await?,
            }
        }
    }

    /// Returns the error to report if there is no further attempt.
    async fn pause(&mut self, error: EntryError) -> Result<(), EntryError> {
        if !matches!(error, EntryError::Transient(_)) {
            return Err(error);
        }
        if Instant::now() >= self.deadline {
            return match self.entries.check_permissions().await {
                Err(denial @ EntryError::NotPermitted) => Err(denial),
                Ok(()) | Err(_) => Err(error),
            };
        }
        sleep(self.delay).await;
        self.delay = (self.delay * 2).min(DELAY_MAX);
        Ok(())
    }
}
