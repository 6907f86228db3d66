//! The error codes of failed attempts that the control plane, its bridge and its SDKs report, and what each one means
//! for the effect. A worker can also use codes of its own.

use crate::events::executor::EffectOutcome;

/// What is known about a call after it has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Aftermath {
    /// The effect did not happen.
    NotDone,
    /// The call has ended, and its effect may have happened.
    Ended,
    /// The tool may still be working on the call.
    MayBeRunning,
}

/// Whether the same call can succeed later.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Persistence {
    Transient,
    Permanent,
}

macro_rules! step_errors {
    ($($(#[$doc:meta])* $name:ident = $code:literal, $aftermath:ident, $persistence:ident;)+) => {
        /// A known error code. Its properties describe the worst case: the reporter of a failure can know better, for
        /// example that the action is a read, or that the call was never sent.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum StepError {
            $($(#[$doc])* $name,)+
        }

        impl StepError {
            pub const ALL: &[Self] = &[$(Self::$name,)+];

            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$name => $code,)+
                }
            }

            const fn properties(self) -> (Aftermath, Persistence) {
                match self {
                    $(Self::$name => (Aftermath::$aftermath, Persistence::$persistence),)+
                }
            }
        }
    };
}

step_errors! {
    // The executor.
    Timeout = "TIMEOUT", MayBeRunning, Transient;
    /// The response was lost, usually because the calling process exited.
    CallLost = "CALL_LOST", MayBeRunning, Transient;
    /// Like [`Self::CallLost`], in a run that is stopping.
    Abandoned = "ABANDONED", MayBeRunning, Permanent;
    /// The run was stopped before the call was sent. After a takeover, the previous owner may have sent it.
    CalledOff = "CALLED_OFF", MayBeRunning, Permanent;
    /// The call was not sent, because it may have run between a backup and its restore.
    Restored = "RESTORED", Ended, Permanent;
    BrokerUnavailable = "BROKER_UNAVAILABLE", MayBeRunning, Transient;
    InvalidReply = "INVALID_REPLY", MayBeRunning, Permanent;
    OutputInvalid = "OUTPUT_INVALID", Ended, Permanent;
    ResultTooLarge = "RESULT_TOO_LARGE", Ended, Permanent;
    /// The call was not sent because of a hold, or a change to its skill, policy or votes. It does not count as a try.
    FactsChanged = "FACTS_CHANGED", NotDone, Transient;
    NoWorker = "NO_WORKER", NotDone, Transient;
    InputTooLarge = "INPUT_TOO_LARGE", NotDone, Permanent;
    NotDispatched = "NOT_DISPATCHED", NotDone, Permanent;
    SkillMissing = "SKILL_MISSING", NotDone, Permanent;
    FailedByPlan = "FAILED_BY_PLAN", NotDone, Permanent;
    NoSignal = "NO_SIGNAL", NotDone, Permanent;
    PollPending = "POLL_PENDING", NotDone, Transient;
    PollExhausted = "POLL_EXHAUSTED", NotDone, Permanent;
    PollInvalid = "POLL_INVALID", NotDone, Permanent;
    /// The step started, but its caller did not run it.
    NotRun = "NOT_RUN", NotDone, Permanent;
    /// The caller's framework interrupted the tool before its effect. The step is offered to the caller again.
    CallerInterrupted = "CALLER_INTERRUPTED", NotDone, Transient;
    /// The step required the end user's confirmation, and the user declined or has not given it yet.
    NotConfirmed = "NOT_CONFIRMED", NotDone, Permanent;

    // The SDKs.
    HandlerError = "HANDLER_ERROR", Ended, Permanent;
    OutputNotJson = "OUTPUT_NOT_JSON", Ended, Permanent;
    ResultExpired = "RESULT_EXPIRED", Ended, Permanent;
    /// The worker had no room for the call within [`crate::hold::START_WINDOW`].
    WorkerBusy = "WORKER_BUSY", NotDone, Transient;
    /// The call took too long to reach the worker, so it may have been held or cancelled since.
    CallLate = "CALL_LATE", NotDone, Transient;
    InvalidRequest = "INVALID_REQUEST", NotDone, Permanent;
    InvalidInputs = "INVALID_INPUTS", NotDone, Permanent;
    UnknownAction = "UNKNOWN_ACTION", NotDone, Permanent;

    // The bridge.
    OutputTooLarge = "OUTPUT_TOO_LARGE", Ended, Permanent;
    CredentialsUnavailable = "CREDENTIALS_UNAVAILABLE", NotDone, Transient;
    /// The user's connection has expired or is unknown to the bridge. The step waits until the user connects again.
    ConnectionExpired = "CONNECTION_EXPIRED", NotDone, Transient;
    /// The variables of the local client that made the call were deleted, or were not in the restored backup.
    ClientExpired = "CLIENT_EXPIRED", NotDone, Permanent;
    /// Connecting or authenticating took longer than [`crate::hold::START_WINDOW`].
    ToolJustReady = "TOOL_JUST_READY", NotDone, Transient;
    NotServed = "NOT_SERVED", NotDone, Permanent;
    InvalidInput = "INVALID_INPUT", NotDone, Permanent;
    /// A path leads to a file to which other rules apply, usually through a symbolic link.
    PathRedirected = "PATH_REDIRECTED", NotDone, Permanent;

    // MCP servers.
    ToolTimeout = "TOOL_TIMEOUT", MayBeRunning, Transient;
    ToolBrokeOff = "TOOL_BROKE_OFF", MayBeRunning, Transient;
    /// The tool reported an error, perhaps after its effect.
    ToolFailed = "TOOL_FAILED", Ended, Permanent;
    /// The tool received a cancellation, and did not report a result.
    ToolCancelled = "TOOL_CANCELLED", MayBeRunning, Permanent;
    /// The session in which the call was approved or queued is gone. An approved step needs approval again.
    SessionLost = "SESSION_LOST", NotDone, Transient;
    ToolBusy = "TOOL_BUSY", NotDone, Transient;
    ToolOccupied = "TOOL_OCCUPIED", NotDone, Transient;
    ToolUnreachable = "TOOL_UNREACHABLE", NotDone, Transient;
    ToolAsks = "TOOL_ASKS", NotDone, Permanent;
    ToolChanged = "TOOL_CHANGED", NotDone, Permanent;
    ToolRefused = "TOOL_REFUSED", NotDone, Permanent;
    ToolUnauthorized = "TOOL_UNAUTHORIZED", NotDone, Permanent;

    // HTTP APIs.
    ApiBrokeOff = "API_BROKE_OFF", MayBeRunning, Transient;
    /// A 5xx status. Any of them can come from a proxy that has stopped waiting for the API.
    ApiFailed = "API_FAILED", MayBeRunning, Transient;
    ApiRedirects = "API_REDIRECTS", Ended, Permanent;
    ApiBusy = "API_BUSY", NotDone, Transient;
    ApiUnreachable = "API_UNREACHABLE", NotDone, Transient;
    ApiRefused = "API_REFUSED", NotDone, Permanent;
}

impl StepError {
    /// Returns `None` for a worker's own code.
    pub fn parse(code: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|it| it.as_str() == code)
    }

    pub const fn outcome(self) -> EffectOutcome {
        match self.properties().0 {
            Aftermath::NotDone => EffectOutcome::NotDone,
            Aftermath::Ended | Aftermath::MayBeRunning => EffectOutcome::Unknown,
        }
    }

    /// Returns whether the tool may still be working on the call.
    pub const fn may_be_running(self) -> bool {
        matches!(self.properties().0, Aftermath::MayBeRunning)
    }

    /// Returns whether the tool ran, and reported an error of its own. The action's effect then decides the outcome.
    pub const fn is_reported_by_tool(self) -> bool {
        matches!(self, Self::ToolFailed | Self::HandlerError)
    }

    pub const fn is_retryable(self) -> bool {
        matches!(self.properties().1, Persistence::Transient)
    }

    /// Returns whether a connected worker only returned the call so that it is checked and sent again.
    pub const fn is_queueing(self) -> bool {
        matches!(
            self,
            Self::WorkerBusy | Self::CallLate | Self::ToolJustReady | Self::ToolOccupied
        )
    }
}
