//! Query handlers, with one module per aggregate.
//!
//! * [`cursor`]: pagination cursors
//! * [`values`]: the inputs and outputs of steps

pub mod access;
pub mod action;
pub mod approval;
pub mod batch;
pub mod connection;
pub mod cursor;
pub mod erasure;
pub mod event;
pub mod evidence;
pub mod execution;
pub mod health;
pub mod hold;
pub mod incident;
pub mod notice;
pub mod overview;
pub mod policy;
pub mod principal;
pub(crate) mod quorum;
pub mod retention;
pub mod schedule;
mod similar;
pub mod skill;
pub mod task;
pub mod task_list;
pub mod trace;
pub mod workspace;

use compiler::{
    input::invalid,
    schema::findings::{INVALID_VALUE, finding},
};
use contracts::{
    operations::bounds::{LIMIT_MAX, SEARCH_CHARS_MAX},
    plan::Finding,
    problem::Problem,
};

/// The default page size.
const DEFAULT_LIMIT: u32 = 50;

/// Collects validation errors for an input that has already been deserialized.
#[derive(Default)]
struct Findings(Vec<Finding>);

impl Findings {
    fn add(&mut self, path: &str, code: &str, message: impl Into<String>) {
        self.0.push(finding(path.to_owned(), code, message.into()));
    }

    fn limit(&mut self, requested: Option<u32>) -> u32 {
        let limit = requested.unwrap_or(DEFAULT_LIMIT);
        if !(1..=LIMIT_MAX).contains(&limit) {
            let message =
                format!("use a value from 1 to {LIMIT_MAX}, and `cursor` to get more results");
            self.add("/limit", INVALID_VALUE, message);
        }
        limit
    }

    /// Checks the length of the search text.
    fn search_text(&mut self, path: &str, text: Option<&str>) {
        if text.is_some_and(|text| !(1..=SEARCH_CHARS_MAX).contains(&text.chars().count())) {
            let message = format!("use 1 to {SEARCH_CHARS_MAX} characters");
            self.add(path, INVALID_VALUE, message);
        }
    }

    fn finish(self) -> Result<(), Problem> {
        if self.0.is_empty() {
            Ok(())
        } else {
            Err(invalid(self.0))
        }
    }
}
