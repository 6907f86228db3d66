//! The execution: one intent and all that follows from it, as the fold of its events.
//!
//! * [`intake`]: the requests of callers, and the reasons for refusing them
//! * [`planning`]: the planner's decisions
//! * [`verification`]: the questions for the verifier, and its answers as events
//! * [`running`], [`steps`], [`ending`]: the executor's decisions
//! * `undoing`: the way back of a run that failed or was cancelled
//! * [`waits`]: the timers that a state waits for
//! * [`rules`]: the versions of all these decisions, and the differences between them
//! * `state`, `step`: the states of an execution and of its steps; `reading`: what a state says
//! * `fold`: the events that are legal in a state
//! * `effective`: a step's current inputs, amount, identity and authors; `influence`: who changed them
//! * `held`: the steps that wait for holds
//! * `reservation`: a step's share of budgets
//! * `context`: what the executor's decisions depend on apart from the state
//!
//! Deciding the same input again on the resulting state yields nothing, so redelivery is
//! harmless. An event that is illegal in its state folds to `Corrupt`, and nothing follows.

pub mod ending;
pub mod intake;
pub mod planning;
pub mod rules;
pub mod running;
pub mod steps;
pub mod verification;
pub mod waits;

mod context;
mod effective;
mod fold;
mod held;
mod influence;
mod reading;
mod reservation;
mod state;
mod step;
mod undoing;

pub use self::{
    effective::EffectiveStep,
    influence::Influence,
    planning::DRAFTS_MAX,
    reservation::Reservations,
    state::{Caller, Corruption, Execution, Judged, Known, Retried, Run, Stage, Stop, Verified},
    step::{Attempt, Block, Doubt, Judgement, Step, StepState, idempotency_key},
};
