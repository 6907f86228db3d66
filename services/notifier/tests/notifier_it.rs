//! End-to-end tests of the notifier, using a complete control plane and local receivers.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

#[path = "../../controlplane/tests/controlplane_it/cli.rs"]
#[expect(dead_code, reason = "these tests use only part of the harness")]
mod cli;
#[path = "notifier_it/deliveries.rs"]
mod deliveries;
#[path = "notifier_it/failing.rs"]
mod failing;
#[path = "notifier_it/file.rs"]
mod file;
#[path = "notifier_it/mailing.rs"]
mod mailing;
#[path = "notifier_it/masked.rs"]
mod masked;
#[path = "../../controlplane/tests/controlplane_it/mock.rs"]
#[expect(dead_code, reason = "these tests use only part of the harness")]
mod mock;
#[path = "notifier_it/receivers.rs"]
mod receivers;
#[path = "notifier_it/refund.rs"]
mod refund;
#[path = "notifier_it/reminding.rs"]
mod reminding;
/// The control plane harness from the CLI tests.
#[path = "../../controlplane/tests/controlplane_it/world.rs"]
#[expect(dead_code, reason = "these tests use only part of the harness")]
mod world;
