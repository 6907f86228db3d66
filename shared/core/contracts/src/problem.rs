//! RFC 9457 problem details, and the catalog of error codes.
//!
//! Codes are stable, so callers can branch on them. Titles and details are human-readable and may change.

use std::{borrow::Cow, fmt, str::FromStr};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::{plan::Finding, position::Positions, registry::grant::Grant, truncate};

pub const MEDIA_TYPE: &str = "application/problem+json";

/// An error response in RFC 9457 format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    /// The problem type: `urn:control-plane:problem:<code>`.
    #[serde(rename = "type")]
    pub kind: String,
    pub title: String,
    /// The HTTP status code.
    pub status: u16,
    pub detail: String,
    /// The path of the execution that the request refers to, or otherwise the request path.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<String>,
    pub code: Code,
    /// The request's trace ID, if it included a `traceparent`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trace_id: Option<String>,
    /// All validation errors in the request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<Finding>,
    /// The log position of the request, if it was recorded. Pass it as `atLeast` to query the outcome.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<Positions>,
}

impl Problem {
    /// Creates a problem whose detail is the code's default advice.
    pub fn of(code: Code) -> Self {
        Self::new(code, code.advice())
    }

    pub fn new(code: Code, detail: impl Into<String>) -> Self {
        Self {
            kind: format!("urn:control-plane:problem:{code}"),
            title: code.title().to_owned(),
            status: code.http(),
            detail: detail.into(),
            instance: None,
            code,
            trace_id: None,
            findings: Vec::new(),
            position: None,
        }
    }

    pub fn missing_grant(grant: Grant) -> Self {
        Self::new(
            Code::Forbidden,
            format!("missing grant `{grant}`: request it from your administrator"),
        )
    }

    #[must_use]
    pub fn with_findings(mut self, findings: Vec<Finding>) -> Self {
        self.findings = findings;
        self
    }

    #[must_use]
    pub fn with_instance(mut self, instance: impl Into<String>) -> Self {
        self.instance = Some(instance.into());
        self
    }

    #[must_use]
    pub fn with_trace_id(mut self, trace_id: impl Into<String>) -> Self {
        self.trace_id = Some(trace_id.into());
        self
    }

    #[must_use]
    pub fn with_position(mut self, position: Positions) -> Self {
        self.position = Some(position);
        self
    }
}

/// An error code that this build does not recognize.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown problem code `{0}`")]
pub struct UnknownCode(String);

macro_rules! codes {
    ($($name:ident = $text:literal, $http:literal, $title:literal, $advice:literal;)+) => {
        /// A stable error code.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Code { $($name),+ }

        impl Code {
            pub const ALL: [Self; [$($text),+].len()] = [$(Self::$name),+];

            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$name => $text),+ }
            }

            /// Returns the HTTP status code of the response.
            pub const fn http(self) -> u16 {
                match self { $(Self::$name => $http),+ }
            }

            /// Returns a short title for the error.
            pub const fn title(self) -> &'static str {
                match self { $(Self::$name => $title),+ }
            }

            /// Returns advice on how to resolve the error.
            pub const fn advice(self) -> &'static str {
                match self { $(Self::$name => $advice),+ }
            }
        }
    };
}

codes! {
    InvalidInput = "INVALID_INPUT", 400, "invalid input",
        "correct the fields listed in the findings";
    InvalidJson = "INVALID_JSON", 400, "invalid JSON",
        "send a single JSON object encoded in UTF-8";
    TooDeep = "TOO_DEEP", 400, "JSON nested too deeply",
        "reduce the nesting depth of the JSON";
    InvalidIdempotencyKey = "INVALID_IDEMPOTENCY_KEY", 400, "invalid idempotency key",
        "send one `Idempotency-Key` of 1 to 255 printable ASCII characters";
    Unauthenticated = "UNAUTHENTICATED", 401, "not authenticated",
        "send a valid credential as `Authorization: Bearer <token>`";
    Forbidden = "FORBIDDEN", 403, "permission denied",
        "ask your administrator for the grant that this operation requires";
    ActorMismatch = "ACTOR_MISMATCH", 403, "actor does not match the credential",
        "specify the credential's own principal, or an active one that it may act for with the `act-as` grant";
    ForgedRequest = "FORGED_REQUEST", 403, "request did not originate from the console",
        "open the console at its own URL, or send a token as `Authorization: Bearer <token>`";
    WorkspaceMismatch = "WORKSPACE_MISMATCH", 403, "workspace does not match the credential",
        "specify the workspace that the credential belongs to";
    NotEligible = "NOT_ELIGIBLE", 403, "not an eligible approver",
        "ask one of the eligible approvers listed by `execution.get`";
    RequesterCannotApprove = "REQUESTER_CANNOT_APPROVE", 403, "requesters and authors cannot approve",
        "ask another approver; to withdraw your own request, cancel it";
    MayNotResolve = "MAY_NOT_RESOLVE", 403, "another user must resolve this step",
        "ask an operator who neither requested the step nor changed its inputs";
    OwnerUnknown = "OWNER_UNKNOWN", 403, "schedule owner cannot be verified",
        "create the schedule with a token from the principals file: other credentials identify a principal \
         only until they expire";
    TokenInvalid = "TOKEN_INVALID", 403, "invalid completion token",
        "send the `Cp-Token` received with the step's call";
    NotFound = "NOT_FOUND", 404, "resource not found",
        "check the path against the list of operations";
    IntentNotFound = "INTENT_NOT_FOUND", 404, "intent not found",
        "check `executionId` and `intentId` against the response from `controlPlane.intent.submit`";
    ExecutionNotFound = "EXECUTION_NOT_FOUND", 404, "execution not found",
        "check `executionId`; executions in other workspaces are not visible";
    TaskNotFound = "TASK_NOT_FOUND", 404, "task or standing approval not found",
        "check `taskId`; a caller that is limited to its own work sees only its own tasks";
    StepNotFound = "STEP_NOT_FOUND", 404, "step not found",
        "check `stepId` against the steps returned by `execution.get`";
    PlanNotFound = "PLAN_NOT_FOUND", 404, "plan not found",
        "check `planId` against the value returned by `execution.get`";
    RunNotFound = "RUN_NOT_FOUND", 404, "run not found",
        "check `runId` against the value returned by `execution.get`";
    SkillNotFound = "SKILL_NOT_FOUND", 404, "skill not found",
        "check the key and version against the list of installed skills";
    PolicyNotFound = "POLICY_NOT_FOUND", 404, "policy bundle not found",
        "check `hash` against `policy.list`; if `hash` is omitted, a bundle must be active";
    IncidentNotFound = "INCIDENT_NOT_FOUND", 404, "incident not found",
        "check `incidentId` against `incident.list`";
    HoldNotFound = "HOLD_NOT_FOUND", 404, "hold not found",
        "check `scope` against `hold.list`: the hold may already have been lifted";
    ErasureNotFound = "ERASURE_NOT_FOUND", 404, "erasure request or target not found",
        "check `name` against `erasure.list`, and a message against `erasure.preview`";
    PrincipalNotFound = "PRINCIPAL_NOT_FOUND", 404, "principal not found",
        "check `principalId` against `principal.list`";
    ScheduleNotFound = "SCHEDULE_NOT_FOUND", 404, "schedule not found",
        "check `scheduleId` against `schedule.list`";
    MethodNotAllowed = "METHOD_NOT_ALLOWED", 405, "method not allowed",
        "use a method listed in the `Allow` header";
    IdempotencyConflict = "IDEMPOTENCY_CONFLICT", 409, "idempotency key already used for a different request",
        "repeat the original request unchanged, or send this one with a new `Idempotency-Key`";
    AlreadyStarted = "ALREADY_STARTED", 409, "run already started",
        "check its status with `execution.get`; a plan can be re-evaluated only before it starts";
    ExecutionEnded = "EXECUTION_ENDED", 409, "execution has finished or is stopping",
        "check its status with `execution explain`";
    ExecutionCorrupt = "EXECUTION_CORRUPT", 409, "execution history is corrupt",
        "see the incident for this execution; it will not be processed further";
    Erased = "ERASED", 410, "execution, task or schedule was erased",
        "it may have taken effect before it was erased: `report erasures` shows what remains";
    NotAwaitingDraft = "NOT_AWAITING_DRAFT", 409, "execution is not waiting for a draft",
        "omit `draft` to get the recorded plan";
    DraftRequired = "DRAFT_REQUIRED", 409, "draft required",
        "send a `draft`, or wait for the external planner to provide one";
    NotVerified = "NOT_VERIFIED", 409, "plan not verified",
        "verify the plan before starting it";
    ModeNotPermitted = "MODE_NOT_PERMITTED", 409, "mode is less strict than the intent's",
        "start in the intent's mode or a stricter one";
    RunEnded = "RUN_ENDED", 409, "run has finished",
        "check the result with `execution.get`; a failed run may be retried";
    NotRunning = "NOT_RUNNING", 409, "run has not started",
        "retry the request shortly";
    NotPaused = "NOT_PAUSED", 409, "run is not paused",
        "check its status with `execution.get`; only a paused run can be resumed";
    NotFailed = "NOT_FAILED", 409, "run has not failed",
        "check its status with `execution.get`; only a failed run can be retried; to change the inputs of a step that \
         awaits approval, use `execution correct`";
    RetryNotPermitted = "RETRY_NOT_PERMITTED", 409, "execution cannot be retried",
        "use `execution explain` to see which steps are still in effect, then submit a new intent for the \
         remaining work";
    MayHaveBeenDone = "MAY_HAVE_BEEN_DONE", 409, "step outcome is unknown",
        "check whether the step took effect, then resolve it or confirm that it should run again";
    NothingToResolve = "NOTHING_TO_RESOLVE", 409, "step does not need to be resolved",
        "check the step with `execution.get`; a retry runs the steps that never started";
    AlreadyResolved = "ALREADY_RESOLVED", 409, "step already has a different resolution",
        "check the step with `execution.get`; the first resolution is final";
    AlreadySignalled = "ALREADY_SIGNALLED", 409, "signal already sent with different data",
        "send the new signal under a different name; only the first signal with each name is used";
    StepNotInFlight = "STEP_NOT_IN_FLIGHT", 409, "step is not in flight",
        "no action is needed; the result of this attempt is ignored";
    AlreadyReported = "ALREADY_REPORTED", 409, "a different result was already reported",
        "check the step with `execution.get`; the first report is final";
    NoOpenBlock = "NO_OPEN_BLOCK", 409, "no matching pending approval",
        "check the step with `execution.get`; it is not waiting for approval, or has a different `blockId`";
    ApprovalExpired = "APPROVAL_EXPIRED", 409, "approval expired",
        "retry the execution to request approval again";
    PlanHashRequired = "PLAN_HASH_REQUIRED", 409, "plan hash required",
        "review the plan, then send the `planHash` that `execution.get` returns for the step";
    PlanHashMismatch = "PLAN_HASH_MISMATCH", 409, "plan hash does not match",
        "review the current plan and vote again";
    InputsDigestMismatch = "INPUTS_DIGEST_MISMATCH", 409, "inputs digest does not match",
        "review the step's current inputs and vote again";
    PolicyNotActive = "POLICY_NOT_ACTIVE", 409, "a different policy is active",
        "omit `policyVersion`, or activate the bundle first";
    VersionConflict = "VERSION_CONFLICT", 409, "changed since the version in `basedOn`",
        "read the current version, and apply your change to it";
    SkillVersionConflict = "SKILL_VERSION_CONFLICT", 409, "skill version already exists with different content",
        "increment the skill's version: installed versions are immutable";
    PrincipalExists = "PRINCIPAL_EXISTS", 409, "principal already exists",
        "choose a different `principalId`, or issue a new token with `principal.rotate`";
    PrincipalUnchangeable = "PRINCIPAL_UNCHANGEABLE", 409, "the change to the principal is not possible",
        "follow the advice in `detail`, such as editing the principals file instead";
    ConnectionFailed = "CONNECTION_FAILED", 409, "the account was not connected",
        "see `detail`, and connect again";
    TaskEnded = "TASK_ENDED", 409, "task has ended",
        "open a new task";
    DeclarationClosed = "DECLARATION_CLOSED", 409, "steps can no longer be declared",
        "continue without the declaration; undeclared steps may require approval";
    StandingNotPossible = "STANDING_NOT_POSSIBLE", 409, "a standing approval is not possible",
        "change the terms, or approve only this step";
    WorkspaceExists = "WORKSPACE_EXISTS", 409, "workspace already exists",
        "choose a different `name`, or request access from a user administrator of that workspace";
    ScheduleExists = "SCHEDULE_EXISTS", 409, "schedule already exists",
        "choose a different `scheduleId`, or set `replace` to overwrite the existing schedule";
    TooManySchedules = "TOO_MANY_SCHEDULES", 409, "too many schedules",
        "find unused schedules with `schedule.list` and disable them";
    AnswerTooLarge = "ANSWER_TOO_LARGE", 413, "response too large for one message",
        "request less data, or use HTTP";
    BodyTooLarge = "BODY_TOO_LARGE", 413, "request body too large",
        "reduce the request size, and send large data by reference";
    UnsupportedMediaType = "UNSUPPORTED_MEDIA_TYPE", 415, "unsupported media type",
        "send `Content-Type: application/json`";
    PlanRejected = "PLAN_REJECTED", 422, "plan rejected",
        "fix the errors listed in the findings and submit the intent again";
    PolicyRefused = "POLICY_REFUSED", 422, "policy bundle rejected",
        "fix the errors listed in the findings";
    BatchIncomplete = "BATCH_INCOMPLETE", 422, "some events were rejected",
        "fix the events listed in the findings and resend the batch: accepted events are not processed twice";
    NotSupportedYet = "NOT_SUPPORTED_YET", 422, "not supported yet",
        "remove the unsupported features listed in the findings";
    RateLimited = "RATE_LIMITED", 429, "too many requests",
        "wait and retry: HTTP responses state the delay in the `Retry-After` header";
    NotSigned = "NOT_SIGNED", 501, "log signing is not configured",
        "ask the operator to set `CONTROL_PLANE_CHECKPOINT_KEY_FILE` for the projector";
    Internal = "INTERNAL", 500, "internal error",
        "search the service logs for the trace ID";
    LogUnavailable = "LOG_UNAVAILABLE", 503, "event log is unreachable",
        "retry the request; with the same `Idempotency-Key`, it is applied at most once";
    ServiceUnavailable = "SERVICE_UNAVAILABLE", 503, "service unavailable",
        "retry the request; with the same `Idempotency-Key`, it is applied at most once";
    TokenUnverifiable = "TOKEN_UNVERIFIABLE", 503, "token verification is temporarily unavailable",
        "retry after the delay in the `Retry-After` header: the token issuer's keys could not be fetched";
    PositionNotReached = "POSITION_NOT_REACHED", 503, "`atLeast` position not yet reached",
        "retry the query, or omit `atLeast` to read a possibly stale state";
    OutcomePending = "OUTCOME_PENDING", 504, "request recorded, outcome pending",
        "query with `atLeast` set to `position` to get the outcome";

    SignatureInvalid = "SIGNATURE_INVALID", 400, "invalid manifest signature",
        "sign the manifest again with the publisher's key, after making all other changes";
    SignatureMissing = "SIGNATURE_MISSING", 400, "manifest is not signed",
        "sign the manifest with a key that the active bundle trusts";
    SignatureExpired = "SIGNATURE_EXPIRED", 400, "signature expired",
        "sign the manifest again";
    ManifestInvalid = "MANIFEST_INVALID", 400, "invalid manifest",
        "fix the errors listed in the findings";
    SchemaVersionInvalid = "SCHEMA_VERSION_INVALID", 400, "unsupported manifest schema version",
        "use a `schemaVersion` that this control plane supports";
    PublisherUntrusted = "PUBLISHER_UNTRUSTED", 403, "untrusted publisher",
        "add the publisher to the `trust` section of the active bundle";
    KeyUntrusted = "KEY_UNTRUSTED", 403, "untrusted signing key",
        "sign with a key listed for this publisher in the bundle's `trust` section";
    ProvenanceUntrusted = "PROVENANCE_UNTRUSTED", 403, "untrusted provenance",
        "add the provenance to this publisher in the bundle's `trust` section";
    ArtifactDigestMismatch = "ARTIFACT_DIGEST_MISMATCH", 409, "artifact digest does not match the manifest",
        "send the digest in the signed manifest, or sign a manifest for this artifact";
    ContractsSpecVersionMissing = "CONTRACTS_SPEC_VERSION_MISSING", 409, "contracts version is missing",
        "specify `compatibility.contractsSpec` in the manifest";
    ContractsSpecTooOld = "CONTRACTS_SPEC_TOO_OLD", 409, "skill requires a newer contracts version",
        "upgrade the control plane, or install a skill version that supports this contracts version";
    ContractsSpecTooNew = "CONTRACTS_SPEC_TOO_NEW", 409, "skill requires an older contracts version",
        "install a skill version that supports this contracts version";
    ControlPlaneVersionMissing = "CONTROL_PLANE_VERSION_MISSING", 409, "control plane version is missing",
        "specify `compatibility.controlPlaneFeature` in the manifest";
    ControlPlaneTooOld = "CONTROL_PLANE_TOO_OLD", 409, "skill requires a newer control plane",
        "upgrade the control plane, or install a skill version that supports it";
    ControlPlaneTooNew = "CONTROL_PLANE_TOO_NEW", 409, "skill requires an older control plane",
        "install a skill version that supports this control plane";
    CapabilityMissing = "CAPABILITY_MISSING", 409, "required capability is missing",
        "install the skill on a control plane that provides all the capabilities it requires";
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Code {
    type Err = UnknownCode;

    fn from_str(text: &str) -> Result<Self, UnknownCode> {
        Self::ALL
            .into_iter()
            .find(|code| code.as_str() == text)
            .ok_or_else(|| UnknownCode(truncate::chars(text, 64)))
    }
}

impl Serialize for Code {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for Code {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(de::Error::custom)
    }
}

impl JsonSchema for Code {
    fn schema_name() -> Cow<'static, str> {
        "Code".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "enum": Self::ALL.to_vec() })
    }
}
