//! Real processes for tests: a single nats-server or a cluster, and this project's services. Each process is killed
//! when its handle is dropped or the test is killed. When an operation on a process fails, the panic message
//! includes the process's output. This crate also creates the certificates and tokens that these processes need.
//!
//! * [`process`]: a child process, its output and signals
//! * [`sandbox`]: a temporary directory for the files, logs and failpoints of processes
//! * [`time`]: the clock, and waiting with a timeout
//! * [`http`]: raw HTTP requests, and assertions on their responses
//! * [`principals`]: tokens and entries of the principals file
//! * [`nats`]: nats-server, standalone or as a cluster
//! * [`postgres`]: a PostgreSQL server
//! * [`relay`]: a TCP proxy whose connections can be delayed, stalled or dropped
//! * [`issuer`]: an identity provider with its keys and tokens
//! * [`authority`]: a certificate authority and its certificates
//! * [`user_client`]: a client that tests the permissions of a broker user
//! * [`stub`]: a broker that only announces a version
//! * [`fixtures`]: the default workspace, users, and sealed histories
//! * [`reference`]: the reference contract
#![expect(
    clippy::panic,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

pub mod authority;
pub mod fixtures;
pub mod http;
pub mod issuer;
pub mod nats;
pub mod postgres;
pub mod principals;
pub mod process;
pub mod reference;
pub mod relay;
pub mod sandbox;
pub mod stub;
pub mod time;
pub mod user_client;

use std::path::PathBuf;

#[track_caller]
pub fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "`{part}` is missing from: {text}");
}

/// Resolves a path from the directory of the running test's package, which is its working directory.
///
/// `CARGO_MANIFEST_DIR` would compile the checkout's location into the test, so no other checkout could reuse the build.
pub fn package_path(relative: &str) -> String {
    let path = std::path::absolute(relative).unwrap();
    path.to_str().unwrap().to_owned()
}

/// Resolves a path from the root of the checkout in which the test runs.
pub fn repository_path(relative: &str) -> PathBuf {
    let package = std::path::absolute(".").unwrap();
    let root = package
        .ancestors()
        .find(|it| it.join("Cargo.lock").exists());
    root.expect("tests run inside the checkout").join(relative)
}
