//! Adds the outcomes of one publisher to the outbox, in the order of each execution.
//!
//! Its progress is stored in the outbox after the outcomes, so a crash repeats some of them and loses none.

use std::{collections::BTreeSet, convert::Infallible, sync::Arc};

use anyhow::anyhow;
use auth::principals::Principal;
use contracts::{problem::Code, subject::AggregateId, time::Timestamp};
use futures::{StreamExt as _, stream};
use journal::{
    archive::LIVE_AGE_MIN,
    jetstream::{Added, Outbox},
    outbox::{Origin, Progress, Publisher},
};
use tokio::{sync::Notify, time::sleep};

use super::{RETRY_AFTER, event};
use crate::{database::read::outcomes::DueOutcome, query_context::Api};

/// The number of outcomes per stream between two updates of the progress.
const BATCH: u32 = 64;

/// The number of histories that are in memory at once.
const READS_AT_ONCE: usize = 4;

pub struct Writer {
    pub api: Arc<Api>,
    pub outbox: Outbox,
    pub publisher: Publisher,
    /// Notified whenever the publisher fetches outcomes.
    pub fetched: Arc<Notify>,
}

impl Writer {
    pub async fn run(self) -> Infallible {
        let mut is_failing = false;
        loop {
            let result = Box::pin(self.write()).await;
            if let Err(error) = &result {
                if !is_failing {
                    let Publisher { workspace, id } = &self.publisher;
                    tracing::warn!(%workspace, publisher = %id, "cannot add outcomes, will retry: {error:#}");
                }
                sleep(RETRY_AFTER).await;
            }
            is_failing = result.is_err();
        }
    }

    /// Returns after a reconnection, when the log may have lost events.
    async fn write(&self) -> anyhow::Result<()> {
        let journal = &self.api.host.journal;
        let epoch = journal.epoch();
        let mut progress = self.outbox.progress(&self.publisher).await?;
        self.rewind_lost(&mut progress).await?;
        loop {
            let seen = self.api.read_position.current();
            let reader = &self.api.reader;
            let after = progress.positions();
            let due = reader.outcomes(&self.publisher, &after, BATCH).await?;
            if due.is_empty() {
                tokio::select! {
                    () = self.api.read_position.past(&seen) => continue,
                    () = journal.reconnected(epoch) => return Ok(()),
                }
            }
            let stored = self.outbox.progress(&self.publisher).await?;
            if stored.revision != progress.revision {
                // Another replica, or the previous batch, has stored it since.
                progress = stored;
                continue;
            }
            let Some(principal) = self.authenticate().await? else {
                self.fetched.notified().await;
                continue;
            };
            let added = self.add(&principal, due, &mut progress).await?;
            if progress.positions() != after {
                let outbox = &self.outbox;
                outbox.save_progress(&self.publisher, &progress).await?;
            }
            if added == Added::Full {
                self.fetched.notified().await;
            }
            if journal.epoch() != epoch {
                return Ok(());
            }
        }
    }

    /// Returns `None` if the publisher is revoked or has expired.
    async fn authenticate(&self) -> anyhow::Result<Option<Principal>> {
        let Publisher { workspace, id } = &self.publisher;
        let authenticator = &self.api.authenticator;
        match authenticator.authenticate_broker_user(workspace, id).await {
            Ok(principal) => Ok(Some(principal)),
            Err(problem) if problem.code == Code::Unauthenticated => Ok(None),
            Err(problem) => Err(anyhow!(problem.detail)),
        }
    }

    async fn add(
        &self,
        principal: &Principal,
        due: Vec<DueOutcome>,
        progress: &mut Progress,
    ) -> anyhow::Result<Added> {
        let derive = |due| async move { (due, event::derive(&self.api, principal, due).await) };
        let mut events = stream::iter(due).map(derive).buffered(READS_AT_ONCE);
        while let Some((due, event)) = events.next().await {
            if let Some(event) = event.map_err(|it| anyhow!(it.detail))? {
                let execution = AggregateId::execution(principal.workspace.clone(), due.execution);
                let origin = Origin::Execution(execution);
                if self.outbox.add(&self.publisher, &event, &origin).await? == Added::Full {
                    return Ok(Added::Full);
                }
            }
            progress.marks.insert(due.stream, due.mark);
        }
        Ok(Added::Stored)
    }

    /// Moves the progress back in each stream that has lost the event that it marks. A broker that has lost more than
    /// [`LIVE_AGE_MIN`] needs a restore.
    async fn rewind_lost(&self, progress: &mut Progress) -> anyhow::Result<()> {
        for (stream, mark) in progress.marks.clone() {
            let journal = &self.api.host.journal;
            if mark.sequence <= journal.last_sequence(stream).await? {
                let found = journal
                    .fetch(stream, BTreeSet::from([mark.sequence]))
                    .await?;
                if found.values().any(|it| it.hash() == mark.hash) {
                    continue;
                }
            }
            let age_ms = i64::try_from(LIVE_AGE_MIN.as_millis())?;
            let intact = Timestamp::from_millis(mark.time.as_millis() - age_ms);
            let reader = &self.api.reader;
            match reader
                .outcome_before(&self.publisher, stream, intact)
                .await?
            {
                Some(earlier) => progress.marks.insert(stream, earlier),
                None => progress.marks.remove(&stream),
            };
        }
        Ok(())
    }
}
