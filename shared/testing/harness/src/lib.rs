//! The set-up that the integration tests of several crates share. It builds on the processes of `testkit`. It depends
//! on no service, so a change to one service does not rebuild the tests of the others.
//!
//! * [`world`]: a complete control plane, started with `controlplane up`
//! * [`cli`]: checks on the output of a command, and common command sequences
//! * [`provider`]: the identity provider of a complete control plane
//! * [`mock`]: HTTP and MCP servers on loopback
//! * [`conformance`]: validation of responses and events against the published schemas
//! * [`log`]: reading and awaiting events, and the host of a service that runs inside the test
//! * [`publisher`]: signed manifests, and bundles that trust them
//! * [`requests`]: intents, votes and installations
#![expect(
    clippy::panic,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

pub mod cli;
pub mod conformance;
pub mod log;
pub mod mock;
pub mod provider;
pub mod publisher;
pub mod requests;
pub mod world;
