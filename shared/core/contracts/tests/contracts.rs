//! Tests of the contracts crate: exact fields, stable bytes, strict parsing.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod contracts {
    mod asyncapi;
    mod canonical;
    mod deployment;
    mod documents;
    mod envelope;
    mod files;
    mod hashes;
    mod ids;
    mod positions;
    mod reading;
    mod reference;
    mod registry;
    mod routing;
    mod sample_documents;
    mod sample_executions;
    mod sample_payloads;
    mod sample_tasks;
    mod samples;
    mod schemas;
    mod subjects;
    mod text;
    mod timestamps;
    mod wording;

    /// Returns a configuration that prints the failing input instead of saving it to a file next to the tests.
    fn properties() -> proptest::test_runner::Config {
        proptest::test_runner::Config {
            failure_persistence: None,
            ..proptest::test_runner::Config::default()
        }
    }
}
