//! One process's copy of the shared state, which hides erased histories from readers and stops their writers.
//!
//! The copy is refreshed on use, at most once a second. Erasures still take effect everywhere at once: a history is
//! frozen for longer than that before its record is appended, and every use of a frozen history checks the catalog.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use contracts::{
    position::{Position, StreamId},
    record::RecordedEvent,
    subject::{AggregateKind, Subject},
    time::Timestamp,
};
use futures::FutureExt as _;
use tokio::time::Instant;

use super::{pace::OVERLAY_AGE_MAX, state::freeze_key};
use crate::{
    Unavailable,
    append::AppendError,
    erased::Hidden,
    history::{LoadError, decode_entries},
    jetstream::{
        call::{CallError, READ_TIMEOUT, with_retries},
        journal::JetStreamJournal,
    },
    stored::Entry,
};

#[derive(Default)]
pub(in crate::jetstream) struct Overlay {
    view: Mutex<Arc<View>>,
    /// Lets concurrent callers share one refresh.
    refreshing: tokio::sync::Mutex<()>,
}

#[derive(Default)]
pub(in crate::jetstream) struct View {
    pub hidden: Hidden,
    pub queues_due_at: Option<Timestamp>,
    frozen: BTreeSet<u64>,
    rewritten_at: Option<Timestamp>,
    read_at: Option<Instant>,
    /// The view includes the records up to this sequence of the catalog.
    catalogue: u64,
}

impl Overlay {
    fn lock(&self) -> MutexGuard<'_, Arc<View>> {
        self.view.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn latest(&self) -> Arc<View> {
        Arc::clone(&self.lock())
    }

    fn usable(&self, time: Instant, catalogue: u64) -> Option<Arc<View>> {
        Some(self.latest()).filter(|it| it.is_fresh_at(time) && it.catalogue >= catalogue)
    }
}

impl View {
    pub fn may_hide(&self, subject: &str) -> bool {
        self.hidden.tombstone(subject).is_some() || self.is_frozen(subject)
    }

    fn is_frozen(&self, subject: &str) -> bool {
        !self.frozen.is_empty() && self.frozen.contains(&freeze_key(subject))
    }

    fn is_fresh_at(&self, time: Instant) -> bool {
        self.read_at.is_some_and(|it| time < it + OVERLAY_AGE_MAX)
    }
}

impl JetStreamJournal {
    /// Returns a view that is exact for every history that is not frozen.
    pub(in crate::jetstream) async fn view(&self) -> Result<Arc<View>, Unavailable> {
        self.view_at(0, READ_TIMEOUT).await
    }

    /// Returns a view that is exact for this event.
    pub(in crate::jetstream) async fn view_of(
        &self,
        subject: &str,
        limit: Duration,
    ) -> Result<Arc<View>, Unavailable> {
        let view = self.view_at(0, limit).await?;
        if view.is_frozen(subject) {
            return self.confirmed_view().boxed().await;
        }
        Ok(view)
    }

    pub(in crate::jetstream) async fn confirmed_hidden(&self) -> Result<Hidden, Unavailable> {
        let mut view = self.view().await?;
        if !view.frozen.is_empty() {
            view = self.confirmed_view().boxed().await?;
        }
        Ok(view.hidden.clone())
    }

    pub(in crate::jetstream) async fn check_writable(
        &self,
        subject: &Subject,
    ) -> Result<(), AppendError> {
        // A history that does not exist yet is not being erased, but the execution of a first incident may be.
        let kind = subject.aggregate.kind();
        if !kind.is_erasable() || subject.version == 1 && kind != AggregateKind::Incident {
            return Ok(());
        }
        let text = subject.text();
        let subject = text.as_str();
        let unavailable = |source| AppendError::Unavailable {
            subject: subject.to_owned(),
            source,
        };
        let view = self
            .view_of(subject, self.append_deadline)
            .await
            .map_err(unavailable)?;
        if view.hidden.tombstone(subject).is_some() {
            // The writer reloads the history, and finds it erased.
            return Err(AppendError::Conflict {
                subject: subject.to_owned(),
            });
        }
        if view.is_frozen(subject) {
            return Err(unavailable(Unavailable::new(
                "append an event",
                "its history is being erased",
            )));
        }
        Ok(())
    }

    /// Decodes the events of one history, which may have been erased after the first of them were read.
    pub(in crate::jetstream) fn decode_history(
        &self,
        entries: Vec<Entry>,
    ) -> Result<Vec<(Position, RecordedEvent)>, LoadError> {
        let view = self.overlay.latest();
        decode_entries(
            entries
                .into_iter()
                .map(|it| view.hidden.redact(it))
                .collect(),
        )
    }

    /// Reads the shared state, however recent the copy is.
    pub(super) async fn reload_view(&self) -> Result<Arc<View>, Unavailable> {
        self.refresh(Instant::now() + OVERLAY_AGE_MAX, 0, READ_TIMEOUT)
            .await
    }

    async fn confirmed_view(&self) -> Result<Arc<View>, Unavailable> {
        let catalogue = self.live_range(StreamId::Catalogue).await?.last_seq;
        self.view_at(catalogue, READ_TIMEOUT).await
    }

    async fn view_at(&self, catalogue: u64, limit: Duration) -> Result<Arc<View>, Unavailable> {
        let now = Instant::now();
        match self.overlay.usable(now, catalogue) {
            Some(view) => Ok(view),
            None => self.refresh(now, catalogue, limit).boxed().await,
        }
    }

    /// Runs in its own task, because a caller that is not polled must not hold the lock.
    async fn refresh(
        &self,
        time: Instant,
        catalogue: u64,
        limit: Duration,
    ) -> Result<Arc<View>, Unavailable> {
        const OPERATION: &str = "read the archive's index";
        let journal = self.clone_for_task();
        let task = tokio::spawn(async move {
            let attempt = || async {
                let _turn = journal.overlay.refreshing.lock().await;
                match journal.overlay.usable(time, catalogue) {
                    Some(view) => Ok(view),
                    None => journal.read_view(catalogue).boxed().await,
                }
            };
            with_retries(limit, attempt).await
        });
        let read = task
            .await
            .map_err(|error| Unavailable::new(OPERATION, error))?;
        read.map_err(|error| Unavailable::new(OPERATION, error))
    }

    async fn read_view(&self, catalogue: u64) -> Result<Arc<View>, CallError> {
        let read_at = Instant::now();
        let previous = self.overlay.latest();
        let state = self.erasure_state().await?;
        let mut erasures = Vec::new();
        for (record, announced) in state.erasures {
            if let Some(known) = previous
                .hidden
                .erasures
                .iter()
                .find(|it| it.record == record)
            {
                erasures.push(Arc::clone(known));
            } else if self.is_recorded(record, &announced).await? {
                erasures.push(Arc::new(self.read_announced(record, &announced).await?));
            }
        }
        erasures.sort_by_key(|it| it.at);
        let mut frozen = BTreeSet::new();
        for freeze in state.freezes.into_values() {
            if freeze.until > self.now().await? {
                frozen.extend(freeze.keys);
            }
        }
        if state.rewritten_at != previous.rewritten_at {
            self.tier.discard_cache();
        }
        let view = Arc::new(View {
            hidden: Hidden {
                erasures,
                obstacle: state.obstacle,
            },
            queues_due_at: state.queues_due_at,
            frozen,
            rewritten_at: state.rewritten_at,
            read_at: Some(read_at),
            catalogue,
        });
        *self.overlay.lock() = Arc::clone(&view);
        Ok(view)
    }
}
