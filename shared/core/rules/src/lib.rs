//! Compiles the rules of a project file or of the console to Cedar. It reads no files and no variables.
//!
//! * [`compile`]: the compiler; [`problem`]: its errors and warnings
//! * [`scope`]: the tools that a rule names; [`people`]: whom it can name; `callers`: its conditions on them
//! * [`arguments`]: a tool's arguments; `targets`: those of one kind; `conditions`: a rule's tests of them;
//!   [`paths`]: the paths in those; [`inputs`]: how policies read them
//! * [`quantity`]: amounts and limits; `limits`: their totals
//! * `clauses`: one rule, applied to one scope; `matching`: the arguments that it tests there;
//!   `coverage`: the tools that have them under another name; `gaps`: those that a denial misses;
//!   `later`: the tools that are installed after the rules are compiled; [`coding`]: the hook of coding agents
//! * `policies`: their Cedar policies; [`cedar`]: the text of a policy
//! * [`report`]: what a bundle decides for each tool, and the rules that cannot work
//! * [`settings`]: the entries of a bundle; [`ownership`]: which of them a project file or the console manages
//! * [`outdated`]: the restrictions that a new version of a tool escapes
//! * [`prepare`]: the active bundle with other rules, or rolled back

pub mod arguments;
mod callers;
pub mod cedar;
mod clauses;
pub mod coding;
pub mod compile;
mod conditions;
mod coverage;
mod gaps;
pub mod inputs;
mod later;
mod limits;
mod matching;
pub mod outdated;
pub mod ownership;
pub mod paths;
pub mod people;
mod policies;
pub mod prepare;
pub mod problem;
pub mod quantity;
pub mod report;
pub mod scope;
pub mod settings;
mod targets;
