//! Processes the events that have the same `source` and `id` in their order of arrival. If their data differs, the first
//! one runs, and the others are refused.

use std::collections::BTreeMap;

use cloudevents::{AttributesReader as _, Event};
use tokio::sync::oneshot::{self, Receiver, Sender, error::TryRecvError};

/// For each event that is being processed, the end of its latest copy's turn.
#[derive(Default)]
pub(super) struct Duplicates(BTreeMap<(String, String), Receiver<()>>);

/// Ends when it is dropped.
pub(super) struct Turn {
    previous: Option<Receiver<()>>,
    _end: Sender<()>,
}

impl Duplicates {
    /// A message that is not an event waits for nothing.
    pub fn enter(&mut self, event: Option<&Event>) -> Turn {
        self.0
            .retain(|_, it| it.try_recv() == Err(TryRecvError::Empty));
        let (end, ended) = oneshot::channel();
        let key = event.map(|it| (it.source().clone(), it.id().to_owned()));
        Turn {
            previous: key.and_then(|it| self.0.insert(it, ended)),
            _end: end,
        }
    }
}

impl Turn {
    pub async fn wait(&mut self) {
        if let Some(previous) = self.previous.take() {
            let _ = previous.await;
        }
    }
}
