//! Decides what an erasure removes, on any [`journal::Journal`]. The crate changes no data.
//!
//! * [`selection`], [`search`], [`target`]: what to erase
//! * [`rules`]: retention periods, legal holds and requests; [`assessment`]: what must be kept
//! * [`scan`], [`plan`], [`outcome`]: the plan for a whole log; [`signed`]: its records and tombstones
//! * [`list`]: everything that was ever erased

pub mod assessment;
pub mod list;
pub mod outcome;
pub mod plan;
pub mod rules;
pub mod scan;
pub mod search;
pub mod selection;
pub mod signed;
pub mod target;
