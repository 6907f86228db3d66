//! Fuzz targets for every parser that reads untrusted bytes. For any input, the parser must return, anything it
//! accepts must be valid, and an accepted value must survive a round trip.
//!
//! Each parser has one plain function ([`TARGETS`]) and a directory of inputs (`corpus/<name>`). The functions are
//! run in three ways:
//!
//! * `tests/corpus.rs` replays the corpus and a limited number of seeded mutations in every test run
//! * the same test with `--ignored` runs for several minutes
//! * `libfuzzer/`, a separate workspace, uses `libFuzzer` to search for new code paths
//!
//! Add any input that finds a bug to its target's directory.
//!
//! Modules:
//!
//! * [`json`], [`input`], [`cloud_event`], [`cursor`]: API requests
//! * [`token`], [`key_set`], [`providers`], [`principals`]: caller identity
//! * [`manifest`], [`key`], [`policy`], [`draft`]: documents that are validated
//! * [`name`], [`subject`], [`record`], [`timer`], [`reply`]: messages that pass through the broker
//! * [`mutation`]: seeded mutations of an input

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a violated property is reported by panicking"
)]

use std::collections::BTreeSet;

pub mod cloud_event;
pub mod cursor;
pub mod draft;
pub mod input;
pub mod json;
pub mod key;
pub mod key_set;
pub mod manifest;
mod message;
pub mod mutation;
pub mod name;
pub mod policy;
pub mod principals;
pub mod providers;
pub mod record;
pub mod reply;
pub mod subject;
pub mod timer;
pub mod token;

/// The properties of a target that an input exercised. An input that the parser rejects exercises none.
pub type Reached = BTreeSet<&'static str>;

/// A parser and the properties that must hold for any input.
#[derive(Debug, Clone, Copy)]
pub struct Target {
    /// The name of the target and of its directory in `corpus`.
    pub name: &'static str,
    pub holds: fn(&[u8]) -> Reached,
    /// The names of the properties. Each one is exercised by at least one input in the corpus.
    pub properties: &'static [&'static str],
    /// The number of mutated inputs that the tests try. Slow targets have fewer, so that none takes
    /// more than about a second.
    pub mutations: usize,
}

const fn target(
    name: &'static str,
    holds: fn(&[u8]) -> Reached,
    properties: &'static [&'static str],
    mutations: usize,
) -> Target {
    Target {
        name,
        holds,
        properties,
        mutations,
    }
}

pub const TARGETS: [Target; 17] = [
    target(
        "cloud_event",
        cloud_event::holds,
        cloud_event::PROPERTIES,
        5000,
    ),
    target("cursor", cursor::holds, cursor::PROPERTIES, 1000),
    target("draft", draft::holds, draft::PROPERTIES, 1500),
    target("input", input::holds, input::PROPERTIES, 1500),
    target("json", json::holds, json::PROPERTIES, 2000),
    target("key", key::holds, key::PROPERTIES, 5000),
    target("key_set", key_set::holds, key_set::PROPERTIES, 5000),
    target("manifest", manifest::holds, manifest::PROPERTIES, 1000),
    target("name", name::holds, name::PROPERTIES, 700),
    target("policy", policy::holds, policy::PROPERTIES, 20),
    target(
        "principals",
        principals::holds,
        principals::PROPERTIES,
        5000,
    ),
    target("providers", providers::holds, providers::PROPERTIES, 500),
    target("record", record::holds, record::PROPERTIES, 4000),
    target("reply", reply::holds, reply::PROPERTIES, 4000),
    target("subject", subject::holds, subject::PROPERTIES, 4000),
    target("timer", timer::holds, timer::PROPERTIES, 4000),
    target("token", token::holds, token::PROPERTIES, 5000),
];
