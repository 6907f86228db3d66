//! Classifies the calls of coding agents by what they do: shell commands, file accesses and other tools.
//!
//! A script is followed the way Bash would run it, without running anything. Whatever cannot be determined needs a
//! person. This is not a sandbox: a build runs code that the classifier never sees.
//!
//! * [`effect`]: the result of a classification
//! * [`knowledge`]: what programs and files do, which is data in `data/`
//! * [`site`]: the machine that a call runs on, and what accessing a path there means
//! * `classifier`: the entry points, and the state that a script changes
//! * `script`: the shell's syntax and expansions
//! * `command`: one program and its arguments
//! * `pattern`: wildcards

mod classifier;
mod command;
pub mod effect;
pub mod knowledge;
mod pattern;
mod script;
pub mod site;

pub use classifier::Classifier;

/// Stands for text that is known only when the script runs.
const UNKNOWN: char = '\u{1}';
