//! The auditor reads every event the moment it is stored, and everything that workers see. It keeps
//! small books of its own, and reports the first rule that was broken.
//!
//! The auditor shares only the contracts with the deciders and their fold, so that a mistake there
//! is not repeated here. It does no I/O and costs little per event.
//!
//! * [`rule`]: the rules
//! * [`chains`]: versions, hashes, times and writers of every aggregate
//! * [`catalogue`]: skills and policies at each position, and the time of each change
//! * [`auditor`], [`books`]: the auditor, and what several executions share
//! * [`execution`], [`step`]: the books of one execution; [`decided`]: how fresh an executor's facts must be
//! * [`planning`], [`questions`], [`votes`], [`starts`], [`ends`], [`resolving`], [`ending`]: what each
//!   event may follow
//! * [`holds`]: holds at each position, and the steps that wait for them
//! * [`lists`]: the steps for the items of a list
//! * [`schedules`]: the runs of each schedule
//! * [`undoing`]: what a run takes back once it stops
//! * [`rests`]: the timers that an execution needs while no process works on it
//! * [`dispatches`], [`promise`], [`promises`]: requests to workers, and answers to callers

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
pub use promise::{Pauses, Promise};
pub use rule::{Rule, Violation};
