//! Masks secrets, and the results of personal accounts, in what readers see. Stored events, decisions and calls to workers
//! are never affected.
//!
//! * `schema`: the values that a JSON Schema marks as secret
//! * `credentials`: credentials that are recognizable by their format or field name
//! * `cards`: payment card numbers and security codes, which count as credentials
//! * `occurrences`: finds known secrets in a text
//! * `secrets`: a set of secrets, and how it masks a view
//! * `history`: collects the secrets of an aggregate from its events

mod cards;
mod credentials;
mod history;
mod occurrences;
mod schema;
mod secrets;

pub use self::{credentials::is_credential, history::SecretCollector, secrets::Secrets};

/// The number of a task's executions whose secrets are loaded for one view.
pub const TASK_EXECUTIONS_MAX: u32 = 32;
