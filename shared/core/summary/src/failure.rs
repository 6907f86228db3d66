//! Why a call failed or has an unknown outcome, without error codes.

use contracts::{
    events::executor::FailureCode, operations::execution::StepSummary, step_error::StepError,
};

use crate::{Sources, reason::Reasons};

pub(crate) const RESTORED: &str = "A restore may have lost the record of this call";

/// Whether the error's message adds to our words. The control plane's own messages only repeat them in more detail.
enum Message {
    Quote,
    Omit,
}

pub fn explain(sources: Sources<'_>, step: &StepSummary) -> Reasons {
    let state = sources.state.step(&step.id);
    let unknown = state.and_then(|it| it.unknown_outcomes.values().next());
    let code = unknown.map(|it| &it.code).or(step.error_code.as_ref());
    let code = code.map_or("", String::as_str);
    // The record's message starts with a warning about the unknown outcome.
    let failure = state.and_then(|it| it.failure.as_deref());
    let message = match failure.filter(|it| it.error_code == code) {
        Some(failure) => failure.error_message.as_deref(),
        None if unknown.is_some() => None,
        None => step.error_message.as_deref(),
    };
    let (words, usage) = describe(code);
    let quoted = match usage {
        Message::Quote => message,
        Message::Omit => None,
    };
    let mut reasons = Reasons::quoting(sources, words, quoted);
    if let Some(code) = &step.error_code {
        let message = step.error_message.as_deref().unwrap_or("no message");
        reasons.add_detail(sources, &format!("Error {code}: {message}"));
    }
    reasons
}

/// Describes the code with which a run stopped, if it is not the failure of a call or someone's decision.
pub fn describe_stop(code: &str) -> Option<&'static str> {
    let causes = [
        (
            FailureCode::SkillUnavailable,
            "The tool was disabled, replaced or removed",
        ),
        (
            FailureCode::DeadlineExceeded,
            "The request's deadline passed",
        ),
        (
            FailureCode::HistoryFull,
            "The request reached the limit of events that it can record",
        ),
    ];
    let mut causes = causes.into_iter();
    causes.find(|it| it.0.as_str() == code).map(|it| it.1)
}

fn describe(code: &str) -> (&'static str, Message) {
    use Message::{Omit, Quote};
    use StepError as E;
    if let Some(cause) = describe_stop(code) {
        return (cause, Omit);
    }
    if code == FailureCode::PolicyBlocked.as_str() {
        return ("The call was denied", Quote);
    }
    let Some(error) = StepError::parse(code) else {
        return ("The tool reported an error", Quote);
    };
    match error {
        E::Timeout | E::ToolTimeout => ("The tool did not respond in time", Omit),
        E::CallLost | E::Abandoned | E::BrokerUnavailable | E::ToolBrokeOff | E::ApiBrokeOff => {
            ("The connection was lost before the tool responded", Omit)
        }
        E::Restored => (RESTORED, Omit),
        E::CalledOff => ("The request stopped while the call was being sent", Omit),
        E::CallLate => ("The call reached the tool too late to start", Omit),
        E::ToolCancelled => ("The tool received a cancellation", Omit),
        E::SessionLost => (
            "The tool has lost the session or the selection for which the call was made",
            Omit,
        ),
        E::InvalidReply | E::OutputInvalid | E::OutputNotJson => {
            ("The tool's response could not be read", Omit)
        }
        E::ResultTooLarge | E::OutputTooLarge => ("The tool's response was too large", Omit),
        E::ResultExpired => ("The tool no longer has the result", Omit),
        E::FactsChanged => (
            "A hold or a change of rules kept the call from being sent",
            Omit,
        ),
        E::NoWorker | E::NotServed => ("The tool is not connected", Omit),
        E::InputTooLarge => ("The inputs are too large", Omit),
        E::NotDispatched => ("The call could not be sent", Omit),
        E::SkillMissing | E::UnknownAction => ("The tool no longer exists", Omit),
        E::FailedByPlan => ("The plan stopped itself", Quote),
        E::NoSignal => ("The signal did not arrive in time", Omit),
        E::PollPending | E::PollExhausted => ("The result has not met its condition", Omit),
        E::PollInvalid => ("The condition on the result could not be evaluated", Omit),
        E::NotRun => ("The call was allowed, but the agent did not run it", Omit),
        E::CallerInterrupted => ("The agent paused the call before it took effect", Omit),
        E::NotConfirmed => ("The end user did not confirm the call", Omit),
        E::HandlerError | E::ToolFailed | E::ApiFailed => ("The tool reported an error", Quote),
        E::WorkerBusy | E::ToolJustReady | E::ToolBusy | E::ToolOccupied | E::ApiBusy => {
            ("The tool is busy", Omit)
        }
        E::InvalidRequest | E::InvalidInputs | E::InvalidInput => ("The inputs are invalid", Quote),
        E::PathRedirected => ("A path leads to a folder with other rules", Omit),
        E::CredentialsUnavailable => ("The tool's credentials are not available", Omit),
        E::ClientExpired => (
            "The variables of the MCP client that made the call are no longer available",
            Omit,
        ),
        E::ConnectionExpired => ("The user must connect their account again", Omit),
        E::ToolUnauthorized => ("The tool did not accept its credentials", Omit),
        E::ToolUnreachable | E::ApiUnreachable => ("The tool could not be reached", Omit),
        E::ToolAsks => ("The tool needs input that it did not receive", Omit),
        E::ToolChanged => ("The tool has changed since it was reviewed", Omit),
        E::ToolRefused | E::ApiRefused => ("The tool declined the call", Quote),
        E::ApiRedirects => ("The tool redirected the call to another address", Omit),
    }
}
