//! The phases through which a step passes.

use std::sync::Arc;

use contracts::{
    canonical::Digest,
    events::executor::EffectOutcome,
    ids::{EventId, Incarnation},
    time::Timestamp,
};
use serde_json::Value;

use crate::execution::questions::Question;

#[derive(Debug, Clone, PartialEq)]
pub enum StepState {
    Pending,
    /// The step is waiting for a new verdict.
    Proposed {
        /// The version of the proposal event.
        version: u64,
        inputs: Arc<Value>,
        /// The memory used by the inputs, in bytes.
        weight: usize,
        inputs_digest: Digest,
    },
    Started(Attempt),
    /// Accepted by the worker for asynchronous completion.
    Accepted {
        attempt: u32,
        expires_at: Timestamp,
    },
    RetryWait {
        at: Timestamp,
    },
    Completed {
        output: Arc<Value>,
        /// The memory used by the result, in bytes. Cached because every decision needs it.
        weight: usize,
        /// The number of output schema violations.
        deviations: usize,
        /// True if another attempt had an unknown outcome, and so may have taken effect too.
        was_repeated: bool,
    },
    Failed {
        code: String,
        message: Option<String>,
        outcome: EffectOutcome,
    },
    /// The step's condition was false, or a step that it needs was skipped.
    Skipped {
        reason: Arc<str>,
    },
}

/// An attempt whose result is not stored yet.
#[derive(Debug, Clone, PartialEq)]
pub struct Attempt {
    pub number: u32,
    pub owner: Incarnation,
    /// The ID of the event that triggered the attempt. If the broker redelivers that event to another process, that
    /// process may take over the attempt.
    pub trigger: Option<EventId>,
    pub started_at: Timestamp,
    pub timeout_at: Timestamp,
    pub inputs_digest: Digest,
    pub token_hash: Digest,
    /// The tool's latest question.
    pub question: Option<Box<Question>>,
}
