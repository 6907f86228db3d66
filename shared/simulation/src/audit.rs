//! The auditor inspects every event when it is stored, and every request that workers receive. It keeps a small
//! model of its own and reports the first rule violation.
//!
//! The auditor shares only the contracts with the deciders and their fold, so that it does not repeat their bugs.
//! It does no I/O and has a low cost per event.
//!
//! * [`rule`]: the rules
//! * [`chains`]: versions, hashes, times and writers of every aggregate
//! * [`catalogue`]: skills and policies at each position, and the time of each change
//! * [`auditor`], [`books`]: the auditor, and the state that executions share
//! * [`execution`], [`step`]: the model of one execution; [`decided`]: how fresh an executor's facts must be
//! * [`planning`], [`questions`], [`votes`], [`starts`], [`ends`], [`resolving`], [`ending`]: the preconditions of
//!   each event
//! * [`holds`]: holds at each position, and the steps that wait for them
//! * [`lists`]: the steps for the items of a list
//! * [`schedules`]: the runs of each schedule
//! * [`undoing`]: the rollback of a stopping run
//! * [`rests`]: the timers that an idle execution needs
//! * [`dispatches`], [`promise`], [`promises`]: requests to workers, and responses to callers

mod auditor;
mod books;
mod catalogue;
mod chains;
mod decided;
mod dispatches;
mod ending;
mod ends;
mod execution;
mod holds;
mod lists;
mod planning;
mod promise;
mod promises;
mod questions;
mod resolving;
mod rests;
mod rule;
mod schedules;
mod starts;
mod step;
mod undoing;
mod votes;

pub use auditor::Auditor;
pub use dispatches::Dispatch;
pub use promise::{Confirmation, Pauses};
pub use rule::{Rule, Violation};
