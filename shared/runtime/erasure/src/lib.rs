//! Decides what an erasure removes, on any [`journal::Journal`]. The crate changes no data.
//!
//! * [`selection`], [`search`], [`target`]: what to erase
//! * [`rules`]: retention periods, legal holds and requests; [`assessment`]: what must be kept
//! * [`planner`], [`outcome`]: the decision on each candidate; [`record`]: the resulting records and tombstones
//! * [`scan`], [`plan`], [`signed`]: an offline erasure, which covers the whole log
//! * [`timing`]: when the projector erases; [`receipt`]: the proof of a completed request
//! * [`list`]: everything that was ever erased; [`repetition`]: what a restore must erase again

pub mod assessment;
pub mod list;
pub mod outcome;
pub mod plan;
pub mod planner;
pub mod receipt;
pub mod record;
pub mod repetition;
pub mod rules;
pub mod scan;
pub mod search;
pub mod selection;
pub mod signed;
pub mod target;
pub mod timing;
