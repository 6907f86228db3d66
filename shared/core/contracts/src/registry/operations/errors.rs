//! Error lists shared by several operations, in addition to the common errors.

use crate::problem::Code;

pub(super) const APPROVE: &[Code] = &[
    Code::ExecutionNotFound,
    Code::StepNotFound,
    Code::ActorMismatch,
    Code::NotEligible,
    Code::RequesterCannotApprove,
    Code::NoOpenBlock,
    Code::ApprovalExpired,
    Code::PlanHashRequired,
    Code::StandingNotPossible,
    Code::PlanHashMismatch,
    Code::InputsDigestMismatch,
    Code::ExecutionEnded,
    Code::ExecutionCorrupt,
    Code::Erased,
];

/// Errors of a vote to reject. It does not require the plan hash, because a rejection does not allow anything to
/// run.
pub(super) const REJECT: &[Code] = &[
    Code::ExecutionNotFound,
    Code::StepNotFound,
    Code::ActorMismatch,
    Code::NotEligible,
    Code::RequesterCannotApprove,
    Code::NoOpenBlock,
    Code::ApprovalExpired,
    Code::PlanHashMismatch,
    Code::InputsDigestMismatch,
    Code::ExecutionEnded,
    Code::ExecutionCorrupt,
    Code::Erased,
];

pub(super) const PAUSE: &[Code] = &[
    Code::RunNotFound,
    Code::ActorMismatch,
    Code::NotRunning,
    Code::RunEnded,
    Code::ExecutionEnded,
    Code::ExecutionCorrupt,
    Code::Erased,
];

pub(super) const RESUME: &[Code] = &[
    Code::RunNotFound,
    Code::ActorMismatch,
    Code::NotRunning,
    Code::NotPaused,
    Code::RunEnded,
    Code::ExecutionEnded,
    Code::ExecutionCorrupt,
    Code::Erased,
];

pub(super) const ABORT: &[Code] = &[
    Code::RunNotFound,
    Code::ActorMismatch,
    Code::RunEnded,
    Code::ExecutionEnded,
    Code::ExecutionCorrupt,
    Code::Erased,
];

/// Errors that fail a bulk request as a whole. Each execution also has its own outcome.
pub(super) const MANY: &[Code] = &[Code::ActorMismatch, Code::InvalidIdempotencyKey];

/// Errors of the operations that report a step's result.
pub(super) const REPORT: &[Code] = &[
    Code::ExecutionNotFound,
    Code::StepNotFound,
    Code::TokenInvalid,
    Code::StepNotInFlight,
    Code::NotRunning,
    Code::AlreadyReported,
    Code::ExecutionEnded,
    Code::ExecutionCorrupt,
    Code::Erased,
];
