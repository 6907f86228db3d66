//! The execution aggregate: one intent and everything that results from it, folded from its events.
//!
//! * [`intake`]: caller requests, and the reasons for rejecting them
//! * [`planning`]: the planner's decisions
//! * [`verification`]: the verifier's inputs, and its verdicts as events
//! * [`running`], [`steps`], [`attempt_outcome`]: the executor's decisions
//! * [`comparison`]: the number of requests that resemble a pending one
//! * `rollback`: rollback of a failed or cancelled run
//! * `batch`: the items of a batch; `polling`: steps that repeat until a condition holds
//! * [`questions`]: a running tool's requests for input, and their answers
//! * [`waits`]: the timers that a state waits for
//! * `state`, `step`: the states of an execution and its steps; `queries`: queries on a state
//! * `fold`: the events that are legal in each state
//! * `agenda`: the steps that a decision must consider
//! * `authority`: the drafter of a plan, and the person that a task acts for
//! * [`accounts`]: for whom a step acts, and with whose account
//! * `effective`: a step's current inputs, amount, idempotency key and authors
//! * `influence`: who changed a step's inputs or output after submission
//! * `held`: steps blocked by holds
//! * `reservation`: a step's budget reservations
//! * `context`: the executor's inputs other than the state
//!
//! Deciders are idempotent: the same input on the resulting state produces no events, so redelivery is harmless. An
//! event that is illegal in its state folds to `Corrupt`, after which nothing more is decided.

pub mod accounts;
mod agenda;
pub mod attempt_outcome;
mod authority;
mod batch;
pub mod comparison;
mod context;
mod effective;
mod fold;
mod held;
mod influence;
pub mod intake;
pub mod planning;
mod polling;
mod queries;
pub mod questions;
mod reservation;
mod rollback;
pub mod running;
mod state;
pub(crate) mod step;
pub mod steps;
pub mod verification;
pub mod waits;

pub use self::{
    batch::BatchState,
    effective::EffectiveStep,
    influence::Influence,
    planning::DRAFTS_MAX,
    reservation::Reservations,
    state::{
        Caller, Corruption, EvaluatedPlan, Execution, ExecutionState, RetriedRun, Run, Stage, Stop,
        VerifiedPlan,
    },
    step::{
        Attempt, Block, Offer, Step, StepEvaluation, StepState, UnknownOutcome, idempotency_key,
    },
};
