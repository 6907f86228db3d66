//! The pure core: all decisions of the control plane, without a clock, a socket or a random source.
//!
//! Every aggregate is a fold of its events. Every decision is a function of that fold and of its
//! arguments (time, catalogue, verdicts, results), and of nothing else.
//!
//! * [`catalogue`]: skills and the active policy, which decisions read beside their aggregate
//! * [`skill`], [`policy`], [`notices`], [`hold`], [`schedule`]: the aggregates of the catalogue
//! * [`draft`], [`binding`], [`condition`], [`compile`]: from an intent to a plan
//! * [`execution`]: the execution and its deciders, one module per writer
//! * [`budget`]: the totals of limits over time
//! * [`diff`]: the differences between two values
//! * [`incident`]: the faults that somebody has to look at
//! * [`record`], [`trace`]: an execution and its history as readers see them
//! * [`evidence`]: proofs for others that the log was not changed

pub mod binding;
pub mod budget;
pub mod catalogue;
pub mod compile;
pub mod condition;
pub mod diff;
pub mod draft;
pub mod evidence;
pub mod execution;
pub mod hold;
pub mod incident;
pub mod notices;
pub mod policy;
pub mod record;
pub mod schedule;
pub mod schema;
pub mod skill;
pub mod trace;
