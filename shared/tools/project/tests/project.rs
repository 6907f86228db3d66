//! The project file, without a control plane.

#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]
#![allow(
    clippy::needless_raw_string_hashes,
    reason = "expectations are written by `UPDATE_EXPECT=1`"
)]

#[path = "project/accounts.rs"]
mod accounts;
#[path = "project/changes.rs"]
mod changes;
#[path = "project/channels.rs"]
mod channels;
#[path = "project/clients.rs"]
mod clients;
#[path = "project/coding.rs"]
mod coding;
#[path = "project/console.rs"]
mod console;
#[path = "project/edits.rs"]
mod edits;
#[path = "project/errors.rs"]
mod errors;
#[path = "project/first_match.rs"]
mod first_match;
#[path = "project/gaps.rs"]
mod gaps;
#[path = "project/kit.rs"]
mod kit;
#[path = "project/later_tools.rs"]
mod later_tools;
#[path = "project/meaning.rs"]
mod meaning;
#[path = "project/office.rs"]
mod office;
#[path = "project/other_servers.rs"]
mod other_servers;
#[path = "project/payments.rs"]
mod payments;
#[path = "project/proposals.rs"]
mod proposals;
#[path = "project/roster.rs"]
mod roster;
#[path = "project/targets.rs"]
mod targets;
