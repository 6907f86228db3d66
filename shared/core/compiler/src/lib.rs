//! Compiles an intent into a plan. The compiler is pure: it has no clock, I/O or randomness.
//!
//! * [`draft`]: reads a plan draft; [`compile`]: turns a draft or a playbook into a plan
//! * [`batch`]: derives the steps of a batch's items
//! * [`skills`]: the installed skills that a plan may use
//! * [`binding`]: references between steps; [`condition`]: step conditions in CEL
//! * [`schema`]: JSON Schema validation; [`input`]: reads JSON and reports each error with its path
//! * [`rules`]: what differs between rules versions, so that old logs replay unchanged

pub mod batch;
pub mod binding;
pub mod compile;
pub mod condition;
pub mod draft;
pub mod input;
pub mod rules;
pub mod schema;
pub mod skills;
