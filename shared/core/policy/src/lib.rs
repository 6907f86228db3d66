//! Policy evaluation for a plan and each of its steps. The crate contains the facts that policies see, the Cedar
//! bundle, the verdicts and their explanations.
//!
//! The crate is pure: the same facts and bundle produce the same bytes on any machine. It deliberately has no
//! clock, no catalog fold (that is in `domain`), and no source of facts other than those recorded in the event.
//!
//! * [`facts`], [`amount`], [`signals`]: the facts that policies see, derived from a plan, its inputs and its text
//! * [`overlay`]: the labels and visible inputs that a bundle adds to those of the manifests
//! * [`input_schema`]: checks pointers against an action's input schema
//! * [`limits`]: budgets, which are counts and sums over time
//! * [`effect`]: when two calls have the same or a similar effect
//! * [`tasks`]: what policies see of the other calls of an agent
//! * [`engine`]: a validated bundle, ready for evaluation; `references`: what its policies refer to
//! * [`ordered`]: the rules of a project, of which the first match decides; `caller`: whom they apply to
//! * [`pending`]: the restrictions of an edit that is not confirmed yet
//! * [`bundle_error`]: bundle validation errors
//! * [`bounds`]: size limits for a submitted bundle
//! * [`annotations`]: the risk, approval and reason annotations of policies
//! * [`reclassification`]: permits that lower a declared risk; [`exemptions`]: the second person that they require
//! * [`survey`]: what a bundle decides for every kind of call
//! * [`evaluation`]: verdicts on plans and steps
//! * [`approval`], [`tier`]: a step's required approvers and risk tier
//! * [`mod@explain`]: the explanation of a verdict; [`causes`]: its deciding policy, for statistics
//! * [`verifier`]: the verifier's decisions, for the service and for replay
//! * [`usable`]: the actions that a draft may use; [`offered`]: those that an MCP client is offered
//! * [`defaults`]: the default bundle and schema

pub mod amount;
pub mod annotations;
pub mod approval;
pub mod bounds;
pub mod bundle_error;
mod caller;
pub mod causes;
mod cedar_values;
pub mod defaults;
mod dependencies;
pub mod effect;
pub mod engine;
pub mod evaluation;
pub mod exemptions;
pub mod explain;
pub mod facts;
mod flow;
pub mod input_schema;
pub mod limits;
mod load;
mod nesting;
pub mod offered;
pub mod ordered;
pub mod overlay;
pub mod pending;
mod probe;
pub mod reason_text;
pub mod reclassification;
mod references;
mod request;
mod resource;
pub mod signals;
mod slices;
pub mod survey;
mod task_context;
pub mod tasks;
pub mod tier;
mod trust;
mod unresolved;
pub mod usable;
mod verdict_cache;
pub mod verifier;

/// The engine version, recorded in each verdict. It is incremented when the same plan, text and bundle produce a
/// different result.
pub const ENGINE_VERSION: &str = "policy-4+cedar-4.14.1";

/// Earlier engine versions whose verdicts this engine can reproduce, but only from their recorded facts, because
/// they derived different facts from the same text.
const COMPATIBLE_ENGINES: [&str; 2] = ["policy-2+cedar-4.14.1", "policy-3+cedar-4.14.1"];

/// Returns whether this build can reproduce the verdicts of `engine_version` from the recorded facts.
pub fn can_reproduce(engine_version: &str) -> bool {
    engine_version == ENGINE_VERSION || COMPATIBLE_ENGINES.contains(&engine_version)
}
