//! The attempts that the control plane has cancelled. A cancellation can arrive before its call.

use std::collections::{HashMap, VecDeque};

use contracts::cancellation::Cancellation;
use tokio::sync::watch;

use crate::wire::Call;

/// The number of cancellations that are kept. A call that a cancellation has overtaken arrives within seconds.
const REMEMBERED_MAX: usize = 1024;

tokio::task_local! {
    pub(crate) static IS_CANCELLED: watch::Receiver<bool>;
}

/// Completes once the current handler's call is cancelled. The handler should then stop, and still reply: with its output if
/// the effect has happened, and otherwise with a failure. Payments and irreversible calls are never cancelled.
pub async fn cancelled() {
    if let Ok(mut state) = IS_CANCELLED.try_with(Clone::clone)
        && state.wait_for(|it| *it).await.is_ok()
    {
        return;
    }
    std::future::pending::<()>().await;
}

#[derive(Default)]
pub(crate) struct Cancellations {
    /// The attempt of each running call, by idempotency key.
    running: HashMap<String, (u32, watch::Sender<bool>)>,
    /// Oldest first.
    received: VecDeque<Cancellation>,
}

impl Cancellations {
    pub fn add(&mut self, cancellation: Cancellation) {
        // After a takeover, the running call has an earlier number.
        if let Some((attempt, state)) = self.running.get(&cancellation.idempotency_key)
            && *attempt <= cancellation.attempt
        {
            state.send_replace(true);
        }
        if self.received.len() == REMEMBERED_MAX {
            self.received.pop_front();
        }
        self.received.push_back(cancellation);
    }

    pub fn covers(&self, call: &Call) -> bool {
        let mut received = self.received.iter();
        received.any(|it| it.idempotency_key == call.idempotency_key && call.attempt <= it.attempt)
    }

    pub fn start(&mut self, call: &Call) -> watch::Receiver<bool> {
        let (state, receiver) = watch::channel(false);
        self.running
            .insert(call.idempotency_key.clone(), (call.attempt, state));
        receiver
    }

    pub fn is_running(&self, key: &str) -> bool {
        self.running.contains_key(key)
    }

    pub fn finish(&mut self, key: &str) {
        self.running.remove(key);
    }
}
