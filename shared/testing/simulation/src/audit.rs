//! The auditor inspects every event when it is stored, and every request that workers receive. It keeps a small
//! model of its own and reports the first rule violation.
//!
//! The auditor shares only the contracts with the deciders and their fold, so that it does not repeat their bugs.
//! It does no I/O and has a low cost per event.
//!
//! * [`rule`]: the rules
//! * [`chains`]: versions, hashes, times and writers of every aggregate
//! * [`catalogue`]: skills and policies at each position, and the time of each change
//! * [`auditor`], [`shared_state`]: the auditor, and the state that executions share
//! * [`execution`], [`step`]: the model of one execution; [`decision_time`]: how recent an executor's view of the
//!   catalog must be
//! * [`planning`], [`proposals`], [`votes`], [`starts`], [`step_outcomes`], [`resolution`], [`termination`]: the
//!   preconditions of each event
//! * [`lifecycle`]: the events that a finished, stopping or paused execution accepts
//! * [`holds`]: holds at each position, and the steps that wait for them
//! * [`principals`]: tokens, revocations and ownership
//! * [`concurrency`]: concurrency limits, and the steps that wait for them
//! * [`tasks`]: recorded calls, declared steps and standing approvals
//! * [`answers`]: the end user's confirmations; [`scopes`]: the paths that a task may use
//! * [`lists`]: the steps that `forEach` expands to
//! * [`batches`], [`batch_votes`]: the items of a batch, and the votes that cover them
//! * [`control_flow`]: continued failures, polls, dates and joins
//! * [`schedules`]: the runs of each schedule
//! * [`compensation`]: the rollback of a stopping run
//! * [`erasure`]: what an erasure run must erase, and what it must keep
//! * [`idle`]: the timers that an idle execution needs
//! * [`dispatches`], [`confirmation`], [`durability`]: requests to workers, and responses to callers

mod answers;
mod auditor;
mod batch_votes;
mod batches;
mod catalogue;
mod chains;
mod compensation;
mod concurrency;
mod confirmation;
mod control_flow;
mod decision_time;
mod dispatches;
mod durability;
mod erasure;
mod execution;
mod holds;
mod idle;
mod lifecycle;
mod lists;
mod planning;
mod principals;
mod proposals;
mod resolution;
mod rule;
mod schedules;
mod scopes;
mod shared_state;
mod starts;
mod step;
mod step_outcomes;
mod tasks;
mod termination;
mod votes;

pub use self::{
    auditor::Auditor,
    confirmation::{CatalogueChange, Confirmation, ExecutionChange, Pauses},
    dispatches::Dispatch,
    rule::{Check, CheckFailure, Rule, Violation, ensure},
};
