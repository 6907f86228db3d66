//! The inputs to the executor's decisions other than the state, and the reasons for stopping an execution.

use std::collections::BTreeSet;

use contracts::{
    canonical::Digest,
    events::executor::FailureCode,
    facts::facts_digest,
    ids::{EventId, Fingerprint, Incarnation, StepId},
    task::RepeatedCall,
    time::Timestamp,
};
use serde::Serialize;

use super::state::Stop;
use crate::catalogue::Catalogue;

/// Everything that a decision depends on other than the state.
pub struct Context<'a> {
    /// The time of the decision. Never earlier than the last event.
    pub now: Timestamp,
    /// The process making the decision.
    pub owner: Incarnation,
    /// The IDs of the events whose messages the broker just delivered to this process. If another process started
    /// an attempt in response to one of these events, it has abandoned the attempt, and this process takes over.
    pub fresh_triggers: &'a BTreeSet<EventId>,
    /// Returns whether this process is running the given attempt of a step. An attempt that this process started
    /// but lost track of after an error counts as abandoned.
    pub in_flight: &'a dyn Fn(&StepId, u32) -> bool,
    /// Returns whether the timer for another process's attempt of a step ([`super::waits::remote_attempts`]) has
    /// fired. If so, that process is presumed dead, because it would otherwise have finished the attempt.
    pub overdue: &'a dyn Fn(&StepId, u32) -> bool,
    /// Returns whether a step may be given a slot of the concurrency limit with this name. The caller must claim the
    /// slot before it stores the step's start event.
    pub has_capacity: &'a dyn Fn(&StepId, &str) -> bool,
    /// Returns the [guarded call](crate::repeats) that a step would repeat. The caller must look for one before it stores
    /// the step's start or offer.
    pub earlier_call: &'a dyn Fn(&StepId) -> Option<RepeatedCall>,
    /// Returns the session that a step would wait in, for approval or for its turn. The caller must request it from the
    /// step's bridge before it stores either event.
    pub session: &'a dyn Fn(&StepId) -> Option<Fingerprint>,
    pub catalogue: &'a Catalogue,
    /// Returns the hash of the completion token for an attempt of a step.
    pub token_hash: &'a dyn Fn(&StepId, u32) -> Digest,
}

/// The parts of the catalog that a decision read.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct CatalogueReadSet {
    pub policy_version: Option<Digest>,
    /// Whether the step's skill is enabled. `None` if no skill was looked up.
    pub skill_enabled: Option<bool>,
}

impl CatalogueReadSet {
    pub fn digest(&self) -> Digest {
        facts_digest(self)
    }
}

/// The reason why the executor stops an execution.
#[derive(Debug, Clone)]
pub(super) struct StopReason {
    pub stop: Stop,
    /// Set if the stop was caused by the state of the catalog.
    pub read: Option<CatalogueReadSet>,
}

impl StopReason {
    pub fn of_step(code: FailureCode, step: &StepId, message: impl Into<String>) -> Self {
        Self {
            stop: Stop {
                code,
                step: Some(step.clone()),
                message: message.into(),
            },
            read: None,
        }
    }

    pub fn deadline(message: &str) -> Self {
        Self::plan(FailureCode::DeadlineExceeded, message)
    }

    pub fn plan(code: FailureCode, message: &str) -> Self {
        Self {
            stop: Stop {
                code,
                step: None,
                message: message.to_owned(),
            },
            read: None,
        }
    }
}
