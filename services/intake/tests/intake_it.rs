//! Tests of intake on a real TCP port, covering every command and every client error.
//!
//! * [`world`]: intake on an event log, with the deciders of the planner, verifier and executor
//! * [`caller`]: raw HTTP requests and their responses
//! * [`gate`]: intake as a process, with an identity provider
//! * [`cases`]: valid intents, drafts, skills and bundles
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

#[path = "intake_it/bounds.rs"]
mod bounds;
#[path = "intake_it/caller.rs"]
mod caller;
#[path = "intake_it/cases.rs"]
mod cases;
#[path = "intake_it/catalogue.rs"]
mod catalogue;
#[path = "intake_it/changing_keys.rs"]
mod changing_keys;
/// Validates responses against the published schemas, as the tests of the `controlplane` CLI do.
#[path = "../../controlplane/tests/controlplane_it/conformance.rs"]
#[allow(dead_code, reason = "only the CLI tests validate events")]
mod conforming;
#[path = "intake_it/credentials.rs"]
mod credentials;
#[path = "intake_it/events.rs"]
mod events;
#[path = "intake_it/executions.rs"]
mod executions;
#[path = "intake_it/failures.rs"]
mod failures;
#[path = "intake_it/gate.rs"]
mod gate;
#[path = "intake_it/hostile.rs"]
mod hostile;
#[path = "intake_it/inbox.rs"]
mod inbox;
#[path = "intake_it/intents.rs"]
mod intents;
#[path = "intake_it/issued.rs"]
mod issued;
#[path = "intake_it/many.rs"]
mod many;
#[path = "intake_it/plans.rs"]
mod plans;
#[path = "intake_it/process.rs"]
mod process;
#[path = "intake_it/providers.rs"]
mod providers;
#[path = "../../../shared/contracts/tests/contracts/reference/fixture.rs"]
#[allow(dead_code, reason = "these tests validate only responses")]
mod reference;
#[path = "intake_it/rejected_tokens.rs"]
mod rejected_tokens;
#[path = "intake_it/schedules.rs"]
mod schedules;
#[path = "intake_it/tls.rs"]
mod tls;
#[path = "intake_it/tokens.rs"]
mod tokens;
#[path = "intake_it/transports.rs"]
mod transports;
#[path = "intake_it/unusual_input.rs"]
mod unusual_input;
#[path = "intake_it/world.rs"]
mod world;
