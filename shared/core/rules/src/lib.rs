//! Compiles the rules of a project file or of the console to Cedar. It reads no files and no variables.
//!
//! * [`compile`]: the compiler; [`problem`]: its errors and warnings
//! * [`scope`]: the tools that a rule names; [`people`]: its agents and approvers; [`arguments`]: its conditions;
//!   [`paths`]: the paths in them; `quantity`: its amounts and limits
//! * `clauses`: one rule, applied to one scope; `policies`: their Cedar policies; [`cedar`]: the text of a policy
//! * [`report`]: what a bundle decides for each tool, and the rules that cannot work
//! * [`settings`]: the entries of a bundle; [`ownership`]: which of them a project file or the console manages
//! * [`prepare`]: the active bundle with other rules, or rolled back

pub mod arguments;
pub mod cedar;
mod clauses;
pub mod compile;
pub mod ownership;
pub mod paths;
pub mod people;
mod policies;
pub mod prepare;
pub mod problem;
mod quantity;
pub mod report;
pub mod scope;
pub mod settings;
