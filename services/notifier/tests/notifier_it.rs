//! End-to-end tests of the notifier, using a complete control plane and local receivers.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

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
#[path = "notifier_it/receivers.rs"]
mod receivers;
#[path = "notifier_it/refund.rs"]
mod refund;
#[path = "notifier_it/reminding.rs"]
mod reminding;
#[path = "notifier_it/similar.rs"]
mod similar;

use harness::{cli, mock, world};
