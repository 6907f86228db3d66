//! Converts rejections and failures to error responses.

use contracts::{
    problem::{Code, Problem},
    subject::AggregateId,
};
use domain::{execution, hold, incident, schedule, skill};
use host::{catalogue::FollowError, write::WriteError};
use journal::{
    Unavailable, append::AppendError, format_error_chain, history::LoadError, object::ObjectError,
};

/// A rejection by a decider.
pub(crate) trait IntoProblem {
    fn problem(self) -> Problem;
}

impl IntoProblem for execution::intake::Rejection {
    fn problem(self) -> Problem {
        problem_with_code(self.code(), self.to_string()).with_findings(self.findings().to_vec())
    }
}

impl IntoProblem for skill::Rejection {
    fn problem(self) -> Problem {
        problem_with_code(self.code(), self.to_string())
    }
}

impl IntoProblem for incident::NotFound {
    fn problem(self) -> Problem {
        Problem::new(Code::IncidentNotFound, self.to_string())
    }
}

impl IntoProblem for hold::NotPlaced {
    fn problem(self) -> Problem {
        Problem::new(Code::HoldNotFound, self.to_string())
    }
}

impl IntoProblem for domain::principal::Rejection {
    fn problem(self) -> Problem {
        let code = match &self {
            Self::NotFound(_) => Code::PrincipalNotFound,
            Self::Exists(_) | Self::SimilarName(..) => Code::PrincipalExists,
            Self::OwnPermissions(_)
            | Self::TokenOutlastsCaller(_)
            | Self::PromotionOutlastsCaller(..) => Code::Forbidden,
            Self::LastAdministrator(_)
            | Self::DeclaredInFile(_)
            | Self::DeclaredByProvider(_)
            | Self::Expired(_)
            | Self::TooManyTokens(_) => Code::PrincipalUnchangeable,
        };
        Problem::new(code, self.to_string())
    }
}

impl IntoProblem for domain::version::Conflict {
    fn problem(self) -> Problem {
        Problem::new(Code::VersionConflict, self.to_string())
    }
}

impl IntoProblem for schedule::Rejection {
    fn problem(self) -> Problem {
        let code = match &self {
            Self::Exists { .. } => Code::ScheduleExists,
            Self::NotFound(_) => Code::ScheduleNotFound,
        };
        Problem::new(code, self.to_string())
    }
}

impl IntoProblem for domain::task::requests::Rejection {
    fn problem(self) -> Problem {
        Problem::new(self.code(), self.to_string())
    }
}

fn problem_with_code(code: &str, detail: String) -> Problem {
    match code.parse::<Code>() {
        Ok(code) => Problem::new(code, detail),
        Err(error) => {
            tracing::error!(%error, detail, "a rejection has an unknown error code");
            Problem::new(Code::Internal, detail)
        }
    }
}

const VIOLATION_DETAIL: &str = "an internal invariant was violated, and the request may have been applied: ask an \
                                operator to run `controlplane incident list`";

/// Returns the error for a request that panicked. Only the incident reports the location.
pub(crate) fn violation_error() -> Problem {
    Problem::new(Code::Internal, VIOLATION_DETAIL)
}

pub(crate) fn is_violation(problem: &Problem) -> bool {
    problem.code == Code::Internal && problem.detail == VIOLATION_DETAIL
}

pub(crate) fn load_error(error: &LoadError) -> Problem {
    match error {
        LoadError::Unavailable(error) => unavailable(error),
        LoadError::Erased(_) => Problem::of(Code::Erased),
        LoadError::Newer { .. } => {
            tracing::error!(
                reason = format_error_chain(error),
                "found an event from a newer version: upgrade intake"
            );
            Problem::new(
                Code::LogUnavailable,
                "the history contains an event that this version of intake cannot read: upgrade intake",
            )
        }
        LoadError::Corrupt { .. } | LoadError::Unreadable { .. } => {
            tracing::error!(
                reason = format_error_chain(error),
                "the event history is corrupt or unreadable"
            );
            Problem::new(Code::ExecutionCorrupt, error.to_string())
        }
    }
}

pub(crate) fn write_error(error: &WriteError) -> Problem {
    match error {
        WriteError::Append(
            AppendError::Unavailable { source, .. }
            | AppendError::Payload {
                source: ObjectError::Unavailable(source),
                ..
            },
        ) => {
            tracing::warn!(
                reason = format_error_chain(error),
                "an append was not confirmed"
            );
            // The event may or may not be stored, so the response must not claim either.
            let cause = if source.is_storage_limit() {
                "the broker has reached its storage limit (`max_file_store`, or the limit of its account)"
            } else {
                "the broker did not confirm the event, for example because it is unreachable or its disk is full"
            };
            let advice = Code::LogUnavailable.advice();
            let detail =
                format!("{cause}: {advice}; an operator can run `controlplane doctor` for details");
            Problem::new(Code::LogUnavailable, detail)
        }
        WriteError::Append(AppendError::Rejected { .. }) => {
            tracing::error!(
                reason = format_error_chain(error),
                "the broker rejected an event"
            );
            Problem::new(
                Code::LogUnavailable,
                "the event log is not accepting events, for example because its disk is full: ask an \
                 operator to check intake's log",
            )
        }
        WriteError::Append(_) | WriteError::Encode(_) | WriteError::Conflict { .. } => {
            tracing::error!(
                reason = format_error_chain(error),
                "failed to store an event"
            );
            Problem::new(
                Code::Internal,
                "failed to store the event: see intake's log",
            )
        }
    }
}

/// Returns the error for events that the broker has stored but cannot read.
pub(crate) fn unreadable_error(aggregate: &AggregateId) -> Problem {
    tracing::error!(%aggregate, "the broker cannot read the stored events of the aggregate");
    Problem::new(
        Code::LogUnavailable,
        "an earlier request with this key is stored but cannot be read: ask an operator to check the broker's log",
    )
}

pub(crate) fn unavailable(error: &Unavailable) -> Problem {
    tracing::warn!(
        reason = format_error_chain(error),
        "the event log is unreachable"
    );
    Problem::of(Code::LogUnavailable)
}

pub(crate) fn catalogue_error(error: &FollowError) -> Problem {
    match error {
        FollowError::Unavailable(error) => unavailable(error),
        FollowError::Newer(_)
        | FollowError::Unreadable { .. }
        | FollowError::LogTruncated { .. }
        | FollowError::EventsLost(_) => {
            tracing::error!(
                reason = format_error_chain(error),
                "the catalog is unusable"
            );
            Problem::new(Code::LogUnavailable, error.to_string())
        }
    }
}
