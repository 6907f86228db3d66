//! The pure core: all decisions of the control plane, with no clock, network or randomness.
//!
//! Every aggregate is a fold of its events. Every decision is a pure function of that fold and its arguments (time,
//! catalog, verdicts, results).
//!
//! * [`catalogue`]: skills and the active policy, which decisions read in addition to their aggregate
//! * [`skill`], [`policy`], [`notices`], [`hold`], [`schedule`], [`principal`], [`workspace`]: the catalog's aggregates
//! * [`version`]: the check that a replacement does not overwrite a change that its author has not seen
//! * [`execution`]: the execution and its deciders, one module per writer
//! * [`budget`]: budget totals; [`slots`]: the holders of a concurrency limit
//! * [`backup_wait`]: whether calls wait for their backup
//! * [`repeats`]: the calls whose effect only a person can allow again
//! * [`task`]: what an agent has read, declared and been allowed across its calls
//! * [`diff`]: the differences between two values
//! * [`incident`]: errors that need an operator's attention
//! * [`record`], [`trace`]: read views of an execution and its history
//! * [`erasure`]: which histories can be erased, and what remains of them; [`retention`]: how long they are kept
//! * [`evidence`]: proofs for third parties that the log was not modified

pub mod backup_wait;
pub mod budget;
pub mod catalogue;
pub mod diff;
pub mod erasure;
pub mod evidence;
pub mod execution;
pub mod hold;
pub mod incident;
pub mod notices;
pub mod policy;
pub mod principal;
pub mod record;
pub mod repeats;
pub mod restore;
pub mod retention;
pub mod schedule;
pub mod skill;
pub mod slots;
pub mod task;
pub mod trace;
pub mod version;
pub mod workspace;
