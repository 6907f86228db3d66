//! Judges a plan and each of its steps by policy. The crate has the facts that policies see, the
//! Cedar bundle that decides, the verdicts, and their explanations.
//!
//! The crate is pure: the same facts and the same bundle give the same bytes on any machine.
//! Deliberately absent: a clock, the catalogue's fold (in `domain`), and any source of facts
//! besides those that the event records.
//!
//! * [`facts`], [`amount`], [`signals`]: the facts that policies see, from a plan, its inputs and
//!   texts
//! * [`limits`]: counts and sums over time
//! * [`engine`]: a bundle that is checked and ready for questions
//! * [`fault`]: the faults of a bundle
//! * [`bounds`]: the bounds of a bundle that somebody sends
//! * [`annotations`]: risk, approval and reason, as policies state them
//! * [`judge`]: verdicts on plans and steps
//! * [`approval`], [`tier`]: the people who must agree, and the risk of a step
//! * [`mod@explain`]: the explanation of a verdict
//! * [`verifier`]: the verifier's decisions, for the service and for replay
//! * [`shipped`]: the default bundle and the schema

pub mod amount;
pub mod annotations;
pub mod approval;
pub mod bounds;
mod dependence;
pub mod engine;
pub mod explain;
pub mod facts;
pub mod fault;
mod flow;
pub mod judge;
pub mod limits;
mod load;
mod nesting;
mod probe;
mod request;
pub mod shipped;
pub mod signals;
mod slices;
pub mod tier;
mod told;
mod trust;
mod verdicts;
pub mod verifier;

/// The version of the engine, recorded in each verdict. It is raised when the same plan, texts and
/// bundle come out differently.
pub const ENGINE_VERSION: &str = "policy-4+cedar-4.14.1";

/// Earlier engines whose verdicts this engine reproduces if it is given the facts that they
/// recorded. They drew other facts from the same texts.
const ENGINES_BEFORE: [&str; 2] = ["policy-2+cedar-4.14.1", "policy-3+cedar-4.14.1"];

/// True if this build can reproduce that engine's verdicts from the facts that it recorded.
pub fn judges_as(engine_version: &str) -> bool {
    engine_version == ENGINE_VERSION || ENGINES_BEFORE.contains(&engine_version)
}
