//! Real processes for tests: a single nats-server or a cluster, and this project's services. Each process is killed
//! when its handle is dropped or the test is killed. When an operation on a process fails, the panic message
//! includes the process's output. This crate also creates the certificates and tokens that these processes need.
//!
//! * [`process`]: a child process, its output and signals
//! * [`nats`]: nats-server, standalone or as a cluster
//! * [`relay`]: a TCP proxy whose connections can be delayed, stalled or dropped
//! * [`issuer`]: an identity provider with its keys and tokens
//! * [`authority`]: a certificate authority and its certificates
//! * [`user_client`]: a client that tests the permissions of a broker user
//! * [`stub`]: a broker that only announces a version
#![expect(clippy::panic, reason = "a test fails by panicking")]

pub mod authority;
pub mod issuer;
pub mod nats;
pub mod process;
pub mod relay;
pub mod stub;
pub mod user_client;
