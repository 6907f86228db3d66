//! The users, processes and timestamps that the tests use.

use contracts::{
    facts::{Actor, ActorType},
    ids::{Incarnation, WorkspaceId},
    time::Timestamp,
};
use uuid::Uuid;

pub const SECOND: i64 = 1000;
pub const MINUTE: i64 = 60 * SECOND;
pub const HOUR: i64 = 60 * MINUTE;
pub const DAY: i64 = 24 * HOUR;

pub fn workspace() -> WorkspaceId {
    "acme".parse().unwrap()
}

/// Returns the timestamp `ms` milliseconds after the start of the test.
pub fn at(ms: i64) -> Timestamp {
    Timestamp::from_millis(1_700_000_000_000 + ms)
}

/// Returns the actor with this name. `sam` is the requester, `eve` has no grants, names that start with `bot` are
/// agents, and all others can approve. `ann/bob` is bob acting under ann's name.
pub fn actor(name: &str) -> Actor {
    let (name, via) = match name.split_once('/') {
        Some((name, via)) => (name, Some(via.parse().unwrap())),
        None => (name, None),
    };
    let grants: &[&str] = match name {
        "eve" => &[],
        _ => &["execution.approve", "intent.submit"],
    };
    Actor {
        task: None,
        via,
        name_since: None,
        client: None,
        kind: if name.starts_with("bot") {
            ActorType::Agent
        } else {
            ActorType::User
        },
        id: name.parse().unwrap(),
        grants: grants.iter().map(|grant| (*grant).to_owned()).collect(),
    }
}

/// The identity of one executor process, from startup to exit.
pub fn process(number: u128) -> Incarnation {
    Incarnation::of(Uuid::from_u128(number))
}

/// Returns the milliseconds since the start of the test.
pub fn elapsed_ms(time: Timestamp) -> i64 {
    time.as_millis() - at(0).as_millis()
}
