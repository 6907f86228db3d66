"""The operations of the API with their inputs and outputs.

Written by deploy/sdk/generate.py from schemas/http/openapi.json.
"""

# Each overload has its own literal, so mypy need not compare all pairs for overlap.
# mypy: disable-error-code="performance-limit"

from __future__ import annotations

from typing import Any, Literal, NotRequired, TypedDict, overload

Code = Literal[
    "INVALID_INPUT", "INVALID_JSON", "TOO_DEEP", "INVALID_IDEMPOTENCY_KEY", "UNAUTHENTICATED", "FORBIDDEN",
    "ACTOR_MISMATCH", "FORGED_REQUEST", "WORKSPACE_MISMATCH", "NOT_ELIGIBLE", "REQUESTER_CANNOT_APPROVE",
    "MAY_NOT_RESOLVE", "OWNER_UNKNOWN", "TOKEN_INVALID", "NOT_FOUND", "INTENT_NOT_FOUND", "EXECUTION_NOT_FOUND",
    "STEP_NOT_FOUND", "PLAN_NOT_FOUND", "RUN_NOT_FOUND", "SKILL_NOT_FOUND", "POLICY_NOT_FOUND", "INCIDENT_NOT_FOUND",
    "HOLD_NOT_FOUND", "SCHEDULE_NOT_FOUND", "METHOD_NOT_ALLOWED", "IDEMPOTENCY_CONFLICT", "ALREADY_STARTED",
    "EXECUTION_ENDED", "EXECUTION_CORRUPT", "NOT_AWAITING_DRAFT", "DRAFT_REQUIRED", "NOT_VERIFIED",
    "MODE_NOT_PERMITTED", "RUN_ENDED", "NOT_RUNNING", "NOT_PAUSED", "NOT_FAILED", "RETRY_NOT_PERMITTED",
    "MAY_HAVE_BEEN_DONE", "NOTHING_TO_RESOLVE", "ALREADY_RESOLVED", "ALREADY_SIGNALLED", "STEP_NOT_IN_FLIGHT",
    "ALREADY_REPORTED", "NO_OPEN_BLOCK", "APPROVAL_EXPIRED", "PLAN_HASH_REQUIRED", "PLAN_HASH_MISMATCH",
    "INPUTS_DIGEST_MISMATCH", "POLICY_NOT_ACTIVE", "SKILL_VERSION_CONFLICT", "SCHEDULE_EXISTS", "TOO_MANY_SCHEDULES",
    "ANSWER_TOO_LARGE", "BODY_TOO_LARGE", "UNSUPPORTED_MEDIA_TYPE", "PLAN_REJECTED", "POLICY_REFUSED",
    "BATCH_INCOMPLETE", "NOT_SUPPORTED_YET", "RATE_LIMITED", "NOT_SIGNED", "INTERNAL", "LOG_UNAVAILABLE",
    "SERVICE_UNAVAILABLE", "TOKEN_UNVERIFIABLE", "POSITION_NOT_REACHED", "OUTCOME_PENDING", "SIGNATURE_INVALID",
    "SIGNATURE_MISSING", "SIGNATURE_EXPIRED", "MANIFEST_INVALID", "SCHEMA_VERSION_INVALID", "PUBLISHER_UNTRUSTED",
    "KEY_UNTRUSTED", "PROVENANCE_UNTRUSTED", "ARTIFACT_DIGEST_MISMATCH", "CONTRACTS_SPEC_VERSION_MISSING",
    "CONTRACTS_SPEC_TOO_OLD", "CONTRACTS_SPEC_TOO_NEW", "CONTROL_PLANE_VERSION_MISSING", "CONTROL_PLANE_TOO_OLD",
    "CONTROL_PLANE_TOO_NEW", "CAPABILITY_MISSING"
]


class Finding(TypedDict):
    """One fault of a draft: all of them are reported at once."""

    # Stable, such as `UNKNOWN_SKILL`.
    code: str
    # What is wrong and what to do about it.
    message: str
    # JSON pointer into the draft.
    path: str


class Problem(TypedDict):
    """The answer to a request that was not carried out."""

    code: Code
    detail: str
    # Every fault of what was sent, not only the first.
    findings: NotRequired[list[Finding]]
    # The path of the execution that was asked about, else the path that was asked.
    instance: NotRequired[str]
    # Where the request was recorded, if it was: pass it as `atLeast` to see what became of it.
    position: NotRequired[str]
    # The HTTP status.
    status: int
    title: str
    # The trace of the request, where it came with a `traceparent`.
    traceId: NotRequired[str]
    # `urn:control-plane:problem:<code>`.
    type: str


class ActionListInput(TypedDict):
    """`controlPlane.action.list`: what may be asked for now, by skill and action. Of each skill it is the version that
    a plan gets which names none. Not in the reference contract."""

    # Answer with nothing older than this position.
    atLeast: NotRequired[str]
    # The `nextCursor` of the answer before, with the same filters.
    cursor: NotRequired[str]
    limit: NotRequired[int]
    skillKey: NotRequired[str]
    # Words of its name, its description or its labels, in any case: 1 to 200 characters.
    text: NotRequired[str]

# What an action does to the world.
Effect = Literal["read", "write", "external", "money", "irreversible"]


class McpListing1(TypedDict):
    """A tool, without the name, description and input schema that the action already has."""

    tool: dict[str, Any]


class McpListing2(TypedDict):
    """A prompt."""

    prompt: dict[str, Any]


class McpListing3(TypedDict):
    """The request `resources/list`."""

    listResources: dict[str, Any]


class McpListing4(TypedDict):
    """The request `resources/read`."""

    readResource: dict[str, Any]


McpListing = McpListing1 | McpListing2 | McpListing3 | McpListing4

# The risk a publisher declares; policy and facts can only raise it.
DeclaredRisk = Literal["low", "medium", "high"]


class ActionSummary(TypedDict):
    """One thing that a plan's step can do."""

    action: str
    description: NotRequired[str]
    effect: Effect
    # JSON Schema of its inputs.
    input: Any
    # Whether a worker serves it now; absent where the broker does not tell.
    isServed: NotRequired[bool]
    labels: list[str]
    # Set if the action was imported from an MCP server.
    mcp: NotRequired[McpListing]
    # JSON Schema of its output.
    output: Any
    # The publisher's word; policy may see more.
    risk: DeclaredRisk
    skillKey: str
    # The name for drafts: `support.refunds/refund`.
    uses: str
    version: str
    # The names of the inputs that policies can read.
    visible: NotRequired[list[str]]


class ActionListOutput(TypedDict):
    items: list[ActionSummary]
    # The place where the next page begins; absent on the last one.
    nextCursor: NotRequired[str]
    # opaque; compare by passing it back
    position: NotRequired[str]
    # The descriptions of the skills on this page.
    skillDescriptions: NotRequired[dict[str, str]]
    # How many there are, whatever the limit.
    total: int


class ApprovalListInput(TypedDict):
    """`controlPlane.approval.list`: the steps that wait for votes, and that the caller may vote on; those that expire
    first come first. Not in the reference contract."""

    # Also what waits for the votes of others.
    all: NotRequired[bool]
    # Answer with nothing older than this position.
    atLeast: NotRequired[str]
    # The `nextCursor` of the answer before, with the same filters.
    cursor: NotRequired[str]
    executionId: NotRequired[str]
    limit: NotRequired[int]

# Whether the same was done before.
AlikeStatus = Literal["completed", "waiting", "started", "may_have_been_done"]


class AlikeStep(TypedDict):
    """A step that does the same as another one."""

    executionId: str
    # Since when it stands so.
    since: str
    status: AlikeStatus
    stepId: str


class Amount(TypedDict):
    """Money in minor units: 12.50 EUR is 1250."""

    # ISO 4217.
    currency: str
    minor: int


class Eligible1(TypedDict):
    """Everyone who holds this grant."""

    grant: str


class Eligible2(TypedDict):
    principal: str


Eligible = Eligible1 | Eligible2

DeputyPeriod = TypedDict("DeputyPeriod", {
    "from": "str",
    "until": "str",
    "who": "Eligible",
})


class Vote(TypedDict):
    approvedAt: str
    by: str


class OpenApproval(TypedDict):
    """What a voter has to know, and to name in the vote."""

    blockId: str
    # Further voters, each for a part of the time.
    deputies: NotRequired[list[DeputyPeriod]]
    eligible: list[Eligible]
    # The principals who cannot approve because they wrote or changed the inputs. The requester is not listed.
    excluded: NotRequired[list[str]]
    expiresAt: str
    inputsDigest: str
    planHash: str
    # Whether a vote must name the plan's hash.
    planHashRequired: bool
    # How many different people must approve.
    quorum: int
    reason: str
    votes: list[Vote]


class FieldChange(TypedDict):
    """One value that a correction added, removed or replaced. A large value is truncated to a string."""

    after: NotRequired[Any]
    before: NotRequired[Any]
    # A JSON Pointer into the inputs.
    path: str

# How somebody influenced the inputs of a step.
ChangeKind = Literal["correction", "output", "signal"]


class InputChange(TypedDict):
    """A correction of a step's inputs, or an output that somebody supplied in place of a worker."""

    at: str
    by: str
    # The values that a correction changed, 20 at most. They require the same grants as `inputs`.
    fields: NotRequired[list[FieldChange]]
    # Set if more values changed than `fields` lists.
    hasMoreFields: NotRequired[bool]
    kind: ChangeKind
    reason: NotRequired[str]
    # The step that was changed: the one to approve, or one whose output it uses.
    stepId: str


class Comment(TypedDict):
    """What somebody said about an execution."""

    at: str
    by: str
    text: str


class EarlierEffect(TypedDict):
    """An earlier effect of a step that runs again."""

    amount: NotRequired[Amount]
    amountText: NotRequired[str]
    at: str
    # `completed` or `may_have_been_done`.
    status: AlikeStatus

RiskTier = Literal["low", "medium", "blocked", "high"]


class ApprovalSummary(TypedDict):
    """One step that waits for votes."""

    action: NotRequired[str]
    # Who asked for the execution, and has no vote on it.
    actorId: NotRequired[str]
    # Other steps of the workspace with the same action and the same inputs, the last first: ten at most, of the last
    # seven days.
    alike: NotRequired[list[AlikeStep]]
    # The money that it moves.
    amount: NotRequired[Amount]
    # The amount for display, such as `24.50 EUR`. Clients should not format `amount` themselves.
    amountText: NotRequired[str]
    approval: OpenApproval
    # When the requester disconnected, if it has not returned. Nobody may be waiting for the result.
    callerDisconnectedAt: NotRequired[str]
    # Who influenced the inputs after the request, oldest first. For a compensation, this includes corrections of the
    # step that it reverses.
    changes: NotRequired[list[InputChange]]
    # The number of all its comments.
    commentCount: NotRequired[int]
    # The last five comments on the execution, oldest first.
    comments: NotRequired[list[Comment]]
    # Effects that this step has had before, or may have had.
    earlierEffects: NotRequired[list[EarlierEffect]]
    executionId: str
    # What the action would be given, for who holds `trace.read` and `trace.payloads`, and for who asked for it.
    inputs: NotRequired[Any]
    # Set where texts and lists of `inputs` are cut short: `controlPlane.execution.get` has them whole.
    inputsAreCut: NotRequired[bool]
    # Whether an approval of the caller would count now. A caller in `approval.excluded` can only reject or correct the
    # step.
    mayVote: bool
    openedAt: str
    riskTier: RiskTier
    stepId: str
    text: NotRequired[str]
    uses: NotRequired[str]


class ApprovalListOutput(TypedDict):
    items: list[ApprovalSummary]
    # For what follows; absent where nothing does.
    nextCursor: NotRequired[str]
    # opaque; compare by passing it back
    position: NotRequired[str]
    # How many there are, whatever the limit.
    total: int


class EvidenceCheckpointInput(TypedDict):
    """`controlPlane.evidence.checkpoint`: what the log holds now, signed. Who keeps it sees later whether anything of
    it was changed, taken out or put in."""

    # Answer with nothing older than this position.
    atLeast: NotRequired[str]
    # The `position` of an earlier checkpoint, to be shown that the log grew out of it.
    since: NotRequired[str]


class EvidenceCheckpointOutput(TypedDict):
    # A signed note: for each stream, how many events it holds and the root over their hashes.
    checkpoint: str
    # For each stream of `since` that holds as much still, the consistency proof of RFC 6962.
    consistency: NotRequired[dict[str, list[str]]]
    # opaque; compare by passing it back
    position: NotRequired[str]
    # The key that it is checked with, as the control plane says: who checks has it from elsewhere.
    verifier: str


class EvidenceGetInput(TypedDict):
    """`controlPlane.evidence.get`: the whole history of an execution and of what it was decided on, byte for byte, each
    event with the proof that it is in a signed checkpoint."""

    # Answer with nothing older than this position.
    atLeast: NotRequired[str]
    executionId: str
    # The `position` of a checkpoint that somebody has kept, to be shown that the log grew out of it.
    since: NotRequired[str]


class Proved(TypedDict):
    """One event as it is stored."""

    # Names and values.
    headers: list[list[Any]]
    # In base64.
    payload: str
    # The inclusion proof of RFC 6962, of the leaf `sequence - 1`.
    proof: list[str]
    sequence: int
    # By the broker's clock, which nothing proves.
    storedAt: NotRequired[str]
    stream: str
    subject: str


class EvidenceGetOutput(TypedDict):
    # As `controlPlane.evidence.checkpoint` answers it, with a line that says of `entries` that they are all.
    checkpoint: str
    # As `controlPlane.evidence.checkpoint` answers it.
    consistency: NotRequired[dict[str, list[str]]]
    # Skills and policies first, then the execution; each stream in its order.
    entries: list[Proved]
    executionId: str
    # opaque; compare by passing it back
    position: NotRequired[str]
    verifier: str
    workspaceId: str


class ExecutionAbortInput(TypedDict):
    """`controlPlane.execution.abort`: as `controlPlane.execution.cancel`, by the run."""

    # Anyone but the caller needs the grant `act-as`.
    abortedBy: str
    reason: NotRequired[str]
    runId: str

# How an execution stands.
Status = Literal[
    "received", "awaiting_draft", "drafted", "compiled", "verified", "running", "paused", "stopping", "completed",
    "failed", "rejected", "blocked", "corrupt"
]


class ExecutionAbortOutput(TypedDict):
    abortedAt: str
    executionId: NotRequired[str]
    # opaque; compare by passing it back
    position: NotRequired[str]
    runId: str
    status: Status


class ExecutionApproveInput(TypedDict):
    """`controlPlane.execution.approve`: one vote for a blocked step."""

    # Anyone but the caller needs the grant `act-as`.
    approvedBy: str
    # The block the vote is for; the open one where it is absent.
    blockId: NotRequired[str]
    executionId: str
    # The inputs the voter saw.
    inputsDigest: NotRequired[str]
    note: NotRequired[str]
    # The plan the voter saw; required where the risk tier is `high`.
    planHash: NotRequired[str]
    stepId: str


class ExecutionApproveOutput(TypedDict):
    approvedAt: str
    blockId: NotRequired[str]
    executionId: str
    planHash: NotRequired[str]
    # opaque; compare by passing it back
    position: NotRequired[str]
    status: Status
    stepId: str

# The state of the client that submitted an execution.
CallerState = Literal["disconnected", "waiting", "collected"]


class ExecutionCallerReportInput(TypedDict):
    """`controlPlane.execution.caller.report`: the requester reports that it disconnected, waits again, or has collected
    the result. A report that does not apply to the execution's status has no effect. Not in the reference
    contract."""

    executionId: str
    state: CallerState


class ExecutionCallerReportOutput(TypedDict):
    executionId: str
    # opaque; compare by passing it back
    position: NotRequired[str]
    status: Status


class ExecutionCancelInput(TypedDict):
    """`controlPlane.execution.cancel`: starts nothing more; what is in flight still ends."""

    # Anyone but the caller needs the grant `act-as`.
    cancelledBy: str
    executionId: str
    reason: NotRequired[str]


class ExecutionCancelOutput(TypedDict):
    cancelledAt: str
    executionId: str
    # opaque; compare by passing it back
    position: NotRequired[str]
    status: Status


class ExecutionCancelManyInput(TypedDict):
    """`controlPlane.execution.cancel.many`, `.pause.many` and `.retry.many`: the same for each execution as if it were
    asked for by itself. A run need not be named: the last one is meant."""

    # The person who asks. Anyone but the caller needs the grant `act-as`.
    by: NotRequired[str]
    executionIds: str | list[str]
    # The reason, for the record of each.
    reason: NotRequired[str]

# Whether a request was carried out.
OutcomeResult = Literal["refused", "done", "unknown"]


class Outcome(TypedDict):
    """What became of the request about one execution."""

    # The code with which the single operation would answer. Absent if it was done.
    code: NotRequired[str]
    # The reason, in words.
    detail: NotRequired[str]
    executionId: str
    result: OutcomeResult
    # The run that the request was about; after a retry, the run that follows.
    runId: NotRequired[str]
    # The status after the request. Absent if it was not done.
    status: NotRequired[Status]


class ExecutionCancelManyOutput(TypedDict):
    # One for each execution that was named, in the order of their ids.
    outcomes: list[Outcome]
    # opaque; compare by passing it back
    position: NotRequired[str]


class ExecutionCommentInput(TypedDict):
    """`controlPlane.execution.comment`: says more about what was asked for, to whoever decides on it. Not in the
    reference contract."""

    executionId: str
    text: str


class ExecutionCommentOutput(TypedDict):
    commentedAt: str
    executionId: str
    # opaque; compare by passing it back
    position: NotRequired[str]


class ExecutionCorrectInput(TypedDict):
    """`controlPlane.execution.correct`: who may vote on a step gives it other inputs. Policy judges them, and people
    vote on them anew. Not in the reference contract."""

    blockId: NotRequired[str]
    executionId: str
    # All inputs of the step, with secrets as references.
    inputs: dict[str, Any]
    # Of the inputs that the caller looked at.
    inputsDigest: NotRequired[str]
    # Why, for whoever asked for it.
    reason: str
    stepId: str


class ExecutionCorrectOutput(TypedDict):
    correctedAt: str
    executionId: str
    # opaque; compare by passing it back
    position: NotRequired[str]
    status: Status
    stepId: str


class ExecutionGetInput(TypedDict):
    """`controlPlane.execution.get`"""

    # Answer with nothing older than this position.
    atLeast: NotRequired[str]
    executionId: str
    # Asks for the inputs and the output of each step too. Needs the grants `trace.read` and `trace.payloads` as well,
    # but for what the caller asked for.
    includePayloads: NotRequired[bool]

ActorType = Literal["user", "service", "agent"]


class Actor(TypedDict):
    """Who acted, with the grants held at that moment."""

    grants: list[str]
    id: str
    type: ActorType
    # Who acted under this name, where that is someone else (the grant `act-as`).
    via: NotRequired[str]


class Failure(TypedDict):
    """How an execution ended that did not complete."""

    # Of `execution.failed`, or the cause of a refused plan.
    code: str
    message: NotRequired[str]
    stepId: NotRequired[str]


class Hold(TypedDict):
    """A hold that was placed and not lifted."""

    # True if it was placed in the workspace `global`. It covers every workspace, and is lifted only there.
    everywhere: NotRequired[bool]
    placedAt: str
    placedBy: str
    reason: NotRequired[str]
    # What it covers: `all`, `skill:<key>`, `publisher:<id>` or `actor:<id>`.
    scope: str


class HeldSteps(TypedDict):
    """The steps of an execution that wait until a hold is lifted."""

    hold: Hold
    steps: list[str]


class LaneState(TypedDict):
    """Part of the reference contract; this control plane has no lanes and never sets it."""

    evidenceBundleCount: NotRequired[int]
    laneKey: NotRequired[str]
    lanePhase: NotRequired[str]
    laneStatus: NotRequired[str]
    ownerRole: NotRequired[str]
    pendingApprovalCount: NotRequired[int]
    recommendedNextLane: NotRequired[str]

# How a run is driven.
Mode = Literal["autonomous", "assist", "observe"]


class Pause(TypedDict):
    """A pause that has not been lifted."""

    at: str
    by: str
    reason: NotRequired[str]


class Occurrence(TypedDict):
    """The time of a schedule that an intent was submitted for."""

    # The earlier run that was still under way. Present only if this run was left out for it.
    after: NotRequired[str]
    # The time of the run. The intent may have been received later.
    at: str
    id: str

# Who makes the next move after each stage.
Start = Literal["auto", "manual"]


class Corrected(TypedDict):
    """Who gave a step other inputs, and why."""

    at: str
    by: str
    reason: str


class Doubt(TypedDict):
    """Attempts of a step that may have been done."""

    # Each that got no answer, or none that says so.
    attempts: list[int]
    # The doubt, and what to do about it, in words.
    message: str
    # Since the first of them ended.
    since: str

# What a person says of a step that may have been done, or that failed.
Resolution = Literal["done", "not_done", "retry"]


class Resolved(TypedDict):
    """What a person said of a step that failed or may have been done."""

    at: str
    by: str
    reason: str
    resolution: Resolution
    # The run that had failed.
    runId: str

# How a step stands.
StepStatus = Literal[
    "pending", "started", "retry_wait", "completed", "failed", "compensated", "proposed", "permitted", "blocked",
    "waiting", "skipped"
]

# What policy says of a step or a plan, from the least to the most strict.
Verdict = Literal["autonomous", "blocked", "assist"]


class CastVote(TypedDict):
    """A vote for or against a step."""

    approves: bool
    at: str
    # The person who voted, also where somebody else acted under that name.
    by: str


class StepSummary(TypedDict):
    action: str
    # The steps that have to be over before it begins, completed or skipped.
    after: NotRequired[list[str]]
    # Set while the step waits for votes.
    approval: NotRequired[OpenApproval]
    # Attempts made, takeovers included.
    attempts: int
    # Set while the step waits for a signal: its name.
    awaitedSignal: NotRequired[str]
    # Set while the step waits for a tool that is unreachable or limits the rate of calls.
    awaitsTool: NotRequired[bool]
    # The time since which the step waits for votes, or last did. This member and the next ones describe the run under
    # way, or an earlier run that completed the step.
    blockedAt: NotRequired[str]
    # Set if the step is a completed read, which leaves no effect behind.
    completedRead: NotRequired[bool]
    # Set if a person gave it other inputs than the plan.
    corrected: NotRequired[Corrected]
    # The last instant for the end of the attempt under way, or the end of a step that lets time pass.
    dueAt: NotRequired[str]
    # The effects that the step completed before `execution.retry` ran it again, oldest first.
    earlierEffects: NotRequired[list[EarlierEffect]]
    # The time when the step was completed or skipped, or failed for good.
    endedAt: NotRequired[str]
    # Of its last attempt that failed, also while it waits for the next one; `NO_WORKER` while it waits for a worker.
    # Where the run has stopped by the step, why it did.
    errorCode: NotRequired[str]
    errorMessage: NotRequired[str]
    id: str
    inputsDigest: NotRequired[str]
    # Set while its effect may have happened, and nobody knows.
    mayHaveBeenDone: NotRequired[Doubt]
    # Whether a person may say with `execution.resolve` what became of it.
    mayResolve: NotRequired[bool]
    # The steps that have to be completed before it begins.
    needs: NotRequired[list[str]]
    nextAttemptAt: NotRequired[str]
    # The place in the plan, from 0: each step comes after those that it waits for.
    order: NotRequired[int]
    # Set if the step completed with an output that deviates from the action's output schema: the number of deviations.
    # `includePayloads` lists them.
    outputDeviations: NotRequired[int]
    # Why the verdict is what it is.
    reasons: NotRequired[list[str]]
    # What a person last said of it.
    resolved: NotRequired[Resolved]
    # Set if its condition was false, or a step that it needs was skipped: which of both.
    skippedBecause: NotRequired[str]
    # The time when the first attempt began.
    startedAt: NotRequired[str]
    status: StepStatus
    tier: NotRequired[RiskTier]
    # The step that this one undoes, if the run fails or is cancelled after that was done.
    undoes: NotRequired[str]
    uses: str
    verdict: NotRequired[Verdict]
    # The votes that it was given when it was last blocked, also after the decision.
    votes: NotRequired[list[CastVote]]
    # Its condition. If that is false, the step is skipped.
    when: NotRequired[str]

# What an execution waits for from outside its services.
WaitingFor = Literal["draft", "start", "approval", "resume", "retry", "completion", "time", "hold", "signal"]


class ExecutionRecord(TypedDict):
    """One execution as the fold of its events."""

    # Who asked for it.
    actor: NotRequired[Actor]
    # When the requester disconnected, if it has not returned and the execution is unfinished.
    callerDisconnectedAt: NotRequired[str]
    channelKey: NotRequired[str]
    # When the requester collected the result.
    collectedAt: NotRequired[str]
    # What people said about it, the last fifty, oldest first.
    comments: NotRequired[list[Comment]]
    createdAt: str
    deadlineAt: NotRequired[str]
    # The instant when the wait for a draft or for a start by hand ends by itself.
    dueAt: NotRequired[str]
    executionId: str
    failure: NotRequired[Failure]
    # Why its plan was refused.
    findings: NotRequired[list[Finding]]
    # The holds that its steps wait for.
    held: NotRequired[list[HeldSteps]]
    intentId: NotRequired[str]
    lane: NotRequired[LaneState]
    # The steps whose effect may have happened, with nobody knowing: until one succeeds, or it is reported what became
    # of it.
    mayHaveBeenDone: NotRequired[list[str]]
    # Set if it failed: whether a retry may follow.
    mayRetry: NotRequired[bool]
    mode: NotRequired[Mode]
    # The steps that change something and that nothing undoes, in a plan that undoes others.
    notUndone: NotRequired[list[str]]
    # Set while its run is paused.
    paused: NotRequired[Pause]
    # The plan's deterministic hash.
    planHash: NotRequired[str]
    planId: NotRequired[str]
    policyVersion: NotRequired[str]
    requiresApproval: NotRequired[bool]
    riskTier: NotRequired[RiskTier]
    runId: NotRequired[str]
    # The schedule that submitted it.
    schedule: NotRequired[Occurrence]
    start: NotRequired[Start]
    status: Status
    # In the order of their ids.
    steps: NotRequired[list[StepSummary]]
    # The reason why it stops, while steps under way still end.
    stopping: NotRequired[Failure]
    text: NotRequired[str]
    # Set if it failed and its rollback is incomplete: the compensation steps that a retry runs again.
    unfinishedCompensations: NotRequired[list[str]]
    updatedAt: str
    verdict: NotRequired[Verdict]
    # How many events it is folded from.
    version: NotRequired[int]
    # What it cannot go on without, where that is not its services' next move.
    waitingFor: NotRequired[list[WaitingFor]]

# How an execution stands. The first ones need somebody most.
Standing = Literal[
    "corrupt", "failed", "rejected", "completed", "stopping", "paused", "observed", "in_doubt", "held", "approval",
    "draft", "start", "worker", "completion", "retry", "time", "resolved", "working"
]


class Explained(TypedDict):
    """One sentence about how an execution stands."""

    kind: Standing
    # What would move it, in one sentence.
    next: NotRequired[str]
    # The operations that a person may ask for now to move it.
    operations: list[str]
    since: NotRequired[str]
    # The step that it is about.
    stepId: NotRequired[str]
    # One sentence, with names between backticks and the instants of `since` and `until` as they stand there.
    text: str
    # The instant when the wait ends by itself.
    until: NotRequired[str]


class StepValues(TypedDict):
    """The inputs and the output of a step, as far as they are known."""

    # Where the output deviates from the action's output schema.
    deviations: NotRequired[list[Finding]]
    # The inputs with every output in its place; secrets by name.
    inputs: NotRequired[Any]
    # The tool's result in its own protocol, if the worker sent one. For a step that has not completed, it is that of
    # the last failure.
    native: NotRequired[Any]
    output: NotRequired[Any]
    stepId: str


class ExecutionGetOutput(TypedDict):
    execution: ExecutionRecord
    # What it waits for and what would move it, in words: at least one sentence, the most urgent first.
    explanation: NotRequired[list[Explained]]
    # opaque; compare by passing it back
    position: NotRequired[str]
    # The values of each step, where `includePayloads` asks for them.
    values: NotRequired[list[StepValues]]

# The order of a list of executions.
Sort = Literal["createdAt", "updatedAt"]


class ExecutionListInput(TypedDict):
    """`controlPlane.execution.list`: the newest first, unless `sort` says otherwise. What is listed fits every filter
    that is given, and one of the values of each."""

    # Who asked for it.
    actorId: NotRequired[str]
    # Answer with nothing older than this position.
    atLeast: NotRequired[str]
    # The channel that the intent named.
    channelKey: NotRequired[str]
    # Asks for `counts` too.
    countByStatus: NotRequired[bool]
    # Created at or after this instant.
    createdFrom: NotRequired[str]
    # Created before this instant.
    createdTo: NotRequired[str]
    # The `nextCursor` of the answer before, with the same filters. What comes in between is neither shown twice nor
    # moves anything out of sight, as it does with `offset`.
    cursor: NotRequired[str]
    # The reason why executions failed or were refused, as `errorCode` says it.
    errorCode: NotRequired[str | list[str]]
    # Executions by their ids, as far as they fit the other filters.
    executionId: NotRequired[str | list[str]]
    limit: NotRequired[int]
    # How they are driven: `observe` for those that were judged and never run.
    mode: NotRequired[Mode | list[Mode]]
    # How many to leave out; not together with `cursor`.
    offset: NotRequired[int]
    riskTier: NotRequired[RiskTier | list[RiskTier]]
    # The schedule that submitted it.
    scheduleId: NotRequired[str]
    # A skill that a step of the plan uses.
    skillKey: NotRequired[str]
    # The instant that orders the list, the last first. With `updatedAt`, an execution that changes while one reads on
    # moves to the front, and may be seen twice.
    sort: NotRequired[Sort]
    status: NotRequired[Status]
    # Besides `status`: those that stand in any way that is named.
    statuses: NotRequired[Status | list[Status]]
    # Words of the intent's text, in any case: 1 to 200 characters.
    text: NotRequired[str]
    # Last changed at or after this instant.
    updatedFrom: NotRequired[str]
    # Last changed before this instant.
    updatedTo: NotRequired[str]
    verdict: NotRequired[Verdict | list[Verdict]]
    waitingFor: NotRequired[WaitingFor | list[WaitingFor]]
    # Must be the workspace of the credential.
    workspaceId: NotRequired[str]


class ExecutionSummary(TypedDict):
    actorId: NotRequired[str]
    channelKey: NotRequired[str]
    createdAt: NotRequired[str]
    errorCode: NotRequired[str]
    executionId: str
    lane: NotRequired[LaneState]
    # Whether a step may have been done, with nobody knowing; `execution.get` says which.
    mayHaveBeenDone: NotRequired[bool]
    # How it is driven; in mode `observe` it was judged, and nothing of it ran.
    mode: NotRequired[Mode]
    requiresApproval: NotRequired[bool]
    riskTier: NotRequired[RiskTier]
    # The schedule that submitted it.
    scheduleId: NotRequired[str]
    status: Status
    text: NotRequired[str]
    updatedAt: str
    verdict: NotRequired[Verdict]
    waitingFor: NotRequired[list[WaitingFor]]


class ExecutionListOutput(TypedDict):
    # The number of executions of each status, whatever `status` and `statuses` leave out. Present if `countByStatus`
    # asks for it.
    counts: NotRequired[dict[str, int]]
    items: list[ExecutionSummary]
    # For what follows; absent where nothing does.
    nextCursor: NotRequired[str]
    # opaque; compare by passing it back
    position: NotRequired[str]
    # How many there are, whatever the limit.
    total: int


class ExecutionPauseInput(TypedDict):
    """`controlPlane.execution.pause`: nothing new is started; what is under way ends, and votes count."""

    # Anyone but the caller needs the grant `act-as`.
    pausedBy: str
    reason: NotRequired[str]
    runId: str


class ExecutionPauseOutput(TypedDict):
    executionId: NotRequired[str]
    pausedAt: str
    # opaque; compare by passing it back
    position: NotRequired[str]
    runId: str
    status: Status


class ExecutionPauseManyInput(TypedDict):
    """`controlPlane.execution.cancel.many`, `.pause.many` and `.retry.many`: the same for each execution as if it were
    asked for by itself. A run need not be named: the last one is meant."""

    # The person who asks. Anyone but the caller needs the grant `act-as`.
    by: NotRequired[str]
    executionIds: str | list[str]
    # The reason, for the record of each.
    reason: NotRequired[str]


class ExecutionPauseManyOutput(TypedDict):
    # One for each execution that was named, in the order of their ids.
    outcomes: list[Outcome]
    # opaque; compare by passing it back
    position: NotRequired[str]


class ExecutionRejectInput(TypedDict):
    """`controlPlane.execution.reject`: one vote against a blocked step, which ends the run."""

    # The block the vote is for; the open one where it is absent.
    blockId: NotRequired[str]
    executionId: str
    inputsDigest: NotRequired[str]
    planHash: NotRequired[str]
    reason: str
    # Anyone but the caller needs the grant `act-as`.
    rejectedBy: str
    stepId: str


class ExecutionRejectOutput(TypedDict):
    blockId: NotRequired[str]
    executionId: str
    planHash: NotRequired[str]
    # opaque; compare by passing it back
    position: NotRequired[str]
    rejectedAt: str
    status: Status
    stepId: str


class ExecutionResolveInput(TypedDict):
    """`controlPlane.execution.resolve`: a person says what became of a step whose run failed. The execution goes on as
    after `controlPlane.execution.retry`, once this is said of every step that must not be repeated unasked. Not in
    the reference contract."""

    executionId: str
    # With `done` only: what the step would have brought, as the output schema of its action has it; an empty object
    # where it is absent.
    output: NotRequired[Any]
    # How the person knows. It is kept with the history.
    reason: str
    resolution: Resolution
    # Anyone but the caller needs the grant `act-as`.
    resolvedBy: NotRequired[str]
    # With `false`, the outcome is only recorded, and the failed execution stays stopped. Default: `true`.
    resume: NotRequired[bool]
    # The run that failed, as the caller saw it; the last one where it is absent.
    runId: NotRequired[str]
    stepId: str


class ExecutionResolveOutput(TypedDict):
    executionId: str
    # opaque; compare by passing it back
    position: NotRequired[str]
    resolution: Resolution
    resolvedAt: str
    # Who said it first.
    resolvedBy: NotRequired[str]
    # The run that goes on; absent while something else has to be resolved before.
    runId: NotRequired[str]
    status: Status
    stepId: str
    # The steps that may have been done too, and have to be resolved before it goes on.
    unresolved: NotRequired[list[str]]


class ExecutionResumeInput(TypedDict):
    """`controlPlane.execution.resume`: a paused run goes on."""

    # Anyone but the caller needs the grant `act-as`.
    resumedBy: str
    runId: str


class ExecutionResumeOutput(TypedDict):
    executionId: NotRequired[str]
    # opaque; compare by passing it back
    position: NotRequired[str]
    resumedAt: str
    runId: str
    status: Status


class ExecutionResumeManyInput(TypedDict):
    """`controlPlane.execution.resume.many`: each paused execution goes on."""

    # The person who asks. Anyone but the caller needs the grant `act-as`.
    by: NotRequired[str]
    executionIds: str | list[str]


class ExecutionResumeManyOutput(TypedDict):
    # One for each execution that was named, in the order of their ids.
    outcomes: list[Outcome]
    # opaque; compare by passing it back
    position: NotRequired[str]

ExecutionRetryInput = TypedDict("ExecutionRetryInput", {
    "confirm": "NotRequired[list[str]]",
    "from": "NotRequired[str]",
    "inputs": "NotRequired[dict[str, dict[str, Any]]]",
    "reason": "NotRequired[str]",
    "retriedBy": "str",
    "runId": "str",
})

# The part of an execution's life that an event belongs to.
Stage = Literal["intent", "plan", "policy", "approval", "execution", "step", "incident", "catalogue"]


class ExecutionRetryOutput(TypedDict):
    executionId: NotRequired[str]
    # What is done again.
    phase: Stage
    # opaque; compare by passing it back
    position: NotRequired[str]
    retriedAt: str
    # The run that follows it.
    runId: str
    status: Status


class ExecutionRetryManyInput(TypedDict):
    """`controlPlane.execution.cancel.many`, `.pause.many` and `.retry.many`: the same for each execution as if it were
    asked for by itself. A run need not be named: the last one is meant."""

    # The person who asks. Anyone but the caller needs the grant `act-as`.
    by: NotRequired[str]
    executionIds: str | list[str]
    # The reason, for the record of each.
    reason: NotRequired[str]


class ExecutionRetryManyOutput(TypedDict):
    # One for each execution that was named, in the order of their ids.
    outcomes: list[Outcome]
    # opaque; compare by passing it back
    position: NotRequired[str]


class ExecutionShutdownInput(TypedDict):
    """`controlPlane.execution.shutdown`: as `controlPlane.execution.abort`. There is one way to end a run early:
    nothing new is started, and what is in flight ends."""

    reason: NotRequired[str]
    runId: str
    # Anyone but the caller needs the grant `act-as`.
    shutdownBy: str


class ExecutionShutdownOutput(TypedDict):
    executionId: NotRequired[str]
    # opaque; compare by passing it back
    position: NotRequired[str]
    runId: str
    shutdownAt: str
    status: Status


class ExecutionSignalInput(TypedDict):
    """`controlPlane.execution.signal`: something happened outside that a step of `core.signal` waits for. It counts
    also if it comes before the step, and the first message under a name counts. Not in the reference contract."""

    # What is to be known about it, at most 64 KiB. The step brings it as `data`.
    data: NotRequired[Any]
    executionId: str
    name: str


class ExecutionSignalOutput(TypedDict):
    executionId: str
    name: str
    # opaque; compare by passing it back
    position: NotRequired[str]
    signalledAt: str
    status: Status


class ExecutionStartInput(TypedDict):
    """`controlPlane.execution.start`: a verified plan begins to run. Twice is the same run."""

    executionId: str
    # May tighten what the intent asked for, never loosen it.
    mode: NotRequired[Mode]
    planId: str


class ExecutionStartOutput(TypedDict):
    planHash: NotRequired[str]
    # opaque; compare by passing it back
    position: NotRequired[str]
    runId: str
    startedAt: str
    status: Status

# How a step ended that was completed from outside.
ReportedOutcome = Literal["completed", "failed"]


class ExecutionStepReportInput(TypedDict):
    """`controlPlane.execution.step.report`: what became of a step whose skill has answered that it will be completed
    later. The first report of an attempt counts."""

    # Where it failed: for people.
    error: NotRequired[str]
    # Where it failed: stable, such as `CARD_DECLINED`.
    errorCode: NotRequired[str]
    executionId: str
    outcome: ReportedOutcome
    # Where it is completed: what the action's output schema describes.
    output: NotRequired[Any]
    # Whether the same may succeed later.
    retryable: NotRequired[bool]
    stepId: str
    # The completion token that came with the call, as `Cp-Token`.
    token: str


class ExecutionStepReportOutput(TypedDict):
    executionId: str
    # opaque; compare by passing it back
    position: NotRequired[str]
    reportedAt: str
    status: Status
    stepId: str


class HealthGetInput(TypedDict):
    """`controlPlane.health.get`: the services, and how far behind each is. It tells what the log and the broker know,
    and asks no service. Not in the reference contract."""

    # Answer with nothing older than this position.
    atLeast: NotRequired[str]

ServiceState = Literal["running", "away", "unknown"]


class ServiceHealth(TypedDict):
    # Events of the log that it has not read yet.
    behind: NotRequired[int]
    # Connections of its processes to the broker. Each process has one or two.
    connections: NotRequired[int]
    # The reasons why it is not ready, by topic, as `/readyz` has them. Empty if it is ready. Known only of the process
    # that answers.
    reasons: NotRequired[dict[str, str]]
    # Such as `executor`.
    service: str
    state: ServiceState
    # Messages that were received and are not finished.
    underWay: NotRequired[int]
    # Messages that no process has received yet.
    waiting: NotRequired[int]


class HealthGetOutput(TypedDict):
    # opaque; compare by passing it back
    position: NotRequired[str]
    services: list[ServiceHealth]


class HoldLiftInput(TypedDict):
    """`controlPlane.hold.lift`: what waited for the hold goes on. Not in the reference contract."""

    # How many of the executions that wait go on each second: 1,000 if it is absent.
    perSecond: NotRequired[int]
    reason: NotRequired[str]
    scope: str


class HoldLiftOutput(TypedDict):
    liftedAt: str
    # opaque; compare by passing it back
    position: NotRequired[str]
    scope: str

# `controlPlane.hold.list`: the holds that are placed now. Not in the reference contract.
HoldListInput = dict[str, Any]


class HoldListOutput(TypedDict):
    holds: list[Hold]
    # opaque; compare by passing it back
    position: NotRequired[str]


class HoldPlaceInput(TypedDict):
    """`controlPlane.hold.place`: nothing new begins of what the hold covers, until it is lifted. A hold that is placed
    already stays as it is. Not in the reference contract."""

    # Shown to everyone whose executions wait.
    reason: NotRequired[str]
    # What it covers: `all`, `skill:<key>`, `publisher:<id>` or `actor:<id>`.
    scope: str


class HoldPlaceOutput(TypedDict):
    hold: Hold
    # False if the hold was placed before.
    placed: bool
    # opaque; compare by passing it back
    position: NotRequired[str]

IncidentStatus = Literal["open", "resolved"]


class IncidentListInput(TypedDict):
    """`controlPlane.incident.list`: the faults that somebody has to look at, the newest first. Not in the reference
    contract."""

    # Answer with nothing older than this position.
    atLeast: NotRequired[str]
    # Such as `POISON_MESSAGE`.
    code: NotRequired[str | list[str]]
    # The `nextCursor` of the answer before, with the same filters.
    cursor: NotRequired[str]
    # Only those about this execution.
    executionId: NotRequired[str]
    limit: NotRequired[int]
    status: NotRequired[IncidentStatus]


class IncidentSummary(TypedDict):
    # The aggregate or the message that it is about.
    about: str
    # What to do about it, in words.
    advice: str
    cause: str
    code: str
    # The event that could not be processed.
    eventId: NotRequired[str]
    # The execution that it is about.
    executionId: NotRequired[str]
    incidentId: str
    raisedAt: str
    # The reason that was given for the end.
    reason: NotRequired[str]
    resolvedAt: NotRequired[str]
    resolvedBy: NotRequired[str]
    # The service that raised it.
    service: str
    status: IncidentStatus


class IncidentListOutput(TypedDict):
    items: list[IncidentSummary]
    # For what follows; absent where nothing does.
    nextCursor: NotRequired[str]
    # How many of them are open, whatever `status` asks for.
    open: int
    # opaque; compare by passing it back
    position: NotRequired[str]
    # How many there are, whatever the limit.
    total: int


class IncidentResolveInput(TypedDict):
    """`controlPlane.incident.resolve`: says that the cause is removed. The services look at the execution again, and
    raise another incident if it is not. Every open incident with the same code about the same thing ends. Not in the
    reference contract."""

    incidentId: str
    reason: NotRequired[str]
    # Anyone but the caller needs the grant `act-as`.
    resolvedBy: NotRequired[str]


class IncidentResolveOutput(TypedDict):
    incidentId: str
    # opaque; compare by passing it back
    position: NotRequired[str]
    resolvedAt: str

# Which earlier executions an identical request may join.
Join = Literal["always", "if_approval_required"]


class IntentSubmitInput(TypedDict):
    """`controlPlane.intent.submit`: an intent becomes an execution."""

    # On whose behalf; anyone but the caller needs the grant `act-as`.
    actorId: NotRequired[str]
    channelKey: NotRequired[str]
    # After this instant the execution ends with `DEADLINE_EXCEEDED`.
    deadlineAt: NotRequired[str]
    # A plan draft; without one, a playbook or an outside planner gives it.
    draft: NotRequired[dict[str, Any]]
    # Returns the execution of the caller's last identical request, instead of a new one, while that execution is
    # unfinished, or for 24 hours after its end while its result is not collected with `execution.caller.report`. With a
    # `draft`, `text` is not compared. Ignored if the request has an idempotency key.
    join: NotRequired[Join]
    # `playbook` and `params` name a playbook of an installed skill.
    metadata: NotRequired[dict[str, Any]]
    mode: NotRequired[Mode]
    start: NotRequired[Start]
    # At most 64 KiB in UTF-8.
    text: str
    # 32 lower-case hexadecimal digits; `traceparent` is preferred where both are given.
    traceId: NotRequired[str]
    # Must be the workspace of the credential.
    workspaceId: str


class IntentSubmitOutput(TypedDict):
    executionId: str
    intentId: str
    # Set if `join` returned the execution of an earlier request.
    joined: NotRequired[bool]
    # opaque; compare by passing it back
    position: NotRequired[str]
    receivedAt: str
    status: Status

# `controlPlane.notice.list`: the rules, and how the destinations stand that they name. Not in the reference contract.
NoticeListInput = dict[str, Any]

# The way in which a destination is told.
DestinationKind = Literal["mail", "webhook", "slack"]

# Whether a destination can be told anything.
DestinationState = Literal["ready", "failing", "unknown"]


class Destination(TypedDict):
    """How a destination stands."""

    # Why it takes nothing. No address and no secret stands here.
    error: NotRequired[str]
    kind: NotRequired[DestinationKind]
    name: str
    since: str
    state: DestinationState

# A happening that people can be told of.
Happening = Literal["incident.raised", "approval.waits", "approval.expires", "approval.escalated", "execution.failed"]


class NoticeRule(TypedDict):
    """The destinations that are told of some happenings."""

    # How long before the expiry `approval.expires` comes, in minutes. An hour where it is absent, and never earlier
    # than half of the time that there is.
    minutesBefore: NotRequired[int]
    on: list[Happening]
    # Names of destinations, as the operator chose them.
    to: list[str]


class NoticeListOutput(TypedDict):
    # Those that a notifier has reported.
    destinations: list[Destination]
    # opaque; compare by passing it back
    position: NotRequired[str]
    rules: list[NoticeRule]
    setAt: NotRequired[str]
    setBy: NotRequired[str]


class NoticeSetInput(TypedDict):
    """`controlPlane.notice.set`: whom to tell of what, from now on. The rules before are replaced. Not in the reference
    contract."""

    rules: list[NoticeRule]


class NoticeSetOutput(TypedDict):
    # The destinations that the rules name; absent where no notifier has answered in time.
    destinations: NotRequired[list[Destination]]
    # opaque; compare by passing it back
    position: NotRequired[str]
    rules: list[NoticeRule]


class NoticeTestInput(TypedDict):
    """`controlPlane.notice.test`: one message to a destination, now. Not in the reference contract."""

    destination: str


class NoticeTestOutput(TypedDict):
    # The state is `ready` where the message was taken.
    destination: Destination
    # opaque; compare by passing it back
    position: NotRequired[str]


class PlanCompileInput(TypedDict):
    """`controlPlane.plan.compile`: with a draft, offers it to an execution that awaits one; without, waits for the plan
    and returns it."""

    draft: NotRequired[dict[str, Any]]
    executionId: str
    intentId: str
    # The model that wrote the draft, for the record.
    plannerModel: NotRequired[str]


class PlanCompileOutput(TypedDict):
    compiledAt: str
    # SHA-256 of the plan's canonical bytes.
    deterministicHash: str
    planId: str
    # opaque; compare by passing it back
    position: NotRequired[str]
    stepCount: int


class PlanVerifyInput(TypedDict):
    """`controlPlane.plan.verify`: the active policy judges the plan again, before it starts."""

    executionId: str
    planId: str
    # The bundle the caller expects; refused where it is not the active one.
    policyVersion: NotRequired[str]


class PlanVerifyOutput(TypedDict):
    blockedReasons: NotRequired[list[str]]
    planHash: NotRequired[str]
    # Absent where no policy is active, which blocks.
    policyVersion: NotRequired[str]
    # opaque; compare by passing it back
    position: NotRequired[str]
    requiresApproval: bool
    riskTier: NotRequired[RiskTier]
    verdict: Verdict
    verifiedAt: str

# The type of an input that policies see.
InputType = Literal["string", "boolean", "integer"]

# The time after which a limit begins anew, in the time zone of the bundle.
Window = Literal["hour", "day", "month"]


class Limit(TypedDict):
    """A number of steps, and the money that they move, in each hour, day or month."""

    # Whether only steps count that run by themselves. What a person approved then leaves the count as it is.
    autonomous: NotRequired[bool]
    # What has a count of its own: each `actor`, `skill` or `currency`, or each value of an input that the bundle names
    # in `inputs`. Without any there is one count for the whole workspace.
    by: NotRequired[list[str]]
    # Whether input values are compared exactly. By default, letter case, whitespace and Unicode forms are normalised,
    # so `Ann ` and `ann` share a total.
    exactKeys: NotRequired[bool]
    # What counts: `skill.key` for all its actions, or `skill.key/action`.
    of: list[str]
    per: Window


class TrustedKey(TypedDict):
    """A key is trusted by its bytes, however they are spelt, and never by a name. Its algorithm is that of the key:
    `ed25519`, or `rsa-pss-sha256` for RSA."""

    # Its name. A signature that calls this key by another is refused; one that calls it nothing is not.
    keyId: NotRequired[str]
    # Trusted until this instant, by the clock of the control plane, whatever a signature says of its own age. What was
    # installed by then stays installed.
    notAfter: NotRequired[str]
    # Trusted from this instant on, by the clock of the control plane.
    notBefore: NotRequired[str]
    # SPKI in PEM or base64, or the 32 raw bytes of an Ed25519 key in base64.
    publicKey: str


class TrustedPublisher(TypedDict):
    # A signature whose own `expiresAt` has passed is accepted all the same. How long a key is trusted is said by its
    # `notAfter`.
    allowExpiredSignatures: NotRequired[bool]
    id: str
    keys: list[TrustedKey]
    # Accepted beginnings of `publisher.provenance`, such as `ci:acme/`.
    provenancePrefixes: NotRequired[list[str]]
    # Accepted values of `publisher.provenance`, as they are written. With none here and no prefixes, none is accepted.
    provenances: list[str]


class Trust(TypedDict):
    """Whose skills are accepted: a manifest by a listed publisher, of an accepted provenance, signed with one of the
    publisher's keys. What is not listed is refused. The signature of a manifest says more than it signs: `keyId`,
    `issuedAt` and `expiresAt` stand beside the signed bytes, and whoever holds a manifest can change them. So they
    never make a signature better, and a limit that must hold is written here."""

    publishers: NotRequired[list[TrustedPublisher]]


class Bundle(TypedDict):
    """Its id is the SHA-256 of its canonical JSON."""

    # Inputs that policies read as `context.inputs.<name>`, or that limits count by. A manifest makes them visible under
    # these names.
    inputs: NotRequired[dict[str, InputType]]
    # Counts and sums over time, which policies read as `context.limits.<name>`.
    limits: NotRequired[dict[str, Limit]]
    # Cedar policies by file name.
    policies: NotRequired[dict[str, str]]
    # A Cedar schema in Cedar's own syntax; empty means the one this build ships.
    schema: NotRequired[str]
    # Numbers that policies compare with, by name.
    thresholds: NotRequired[dict[str, int]]
    # The time zone of `context.time` and of limits, such as `Europe/Berlin`. UTC where it is absent.
    timeZone: NotRequired[str]
    trust: NotRequired[Trust]


class PolicyActivateInput(TypedDict):
    """`controlPlane.policy.activate`: not in the reference contract."""

    # Anyone but the caller needs the grant `act-as`.
    activatedBy: NotRequired[str]
    bundle: Bundle


class BundleFinding(TypedDict):
    """A fault of a bundle."""

    code: str
    message: str
    # JSON pointer into the bundle.
    path: str

# What became of an activation request.
BundleStatus = Literal["activated", "refused"]


class PolicyActivateOutput(TypedDict):
    activatedAt: str
    findings: list[BundleFinding]
    # SHA-256 of the bundle's canonical bytes.
    hash: str
    # opaque; compare by passing it back
    position: NotRequired[str]
    status: BundleStatus


class PolicyExplainInput(TypedDict):
    """`controlPlane.policy.explain`: why the last verdict on a plan or a step is what it is."""

    # Answer with nothing older than this position.
    atLeast: NotRequired[str]
    executionId: str
    # The whole plan where it is absent.
    stepId: NotRequired[str]

Deputy = TypedDict("Deputy", {
    "afterPercent": "NotRequired[int]",
    "from": "NotRequired[str]",
    "until": "NotRequired[str]",
    "who": "Eligible",
})


class ApprovalRule(TypedDict):
    """What it takes for a blocked step to go on."""

    # Further voters, each for a part of the time.
    deputies: NotRequired[list[Deputy]]
    # Whether an approver may approve their own correction of the step. It never applies at high risk.
    editAndApprove: NotRequired[bool]
    # Any of these makes a voter eligible; never empty.
    eligible: list[Eligible]
    expiresAfterMs: int
    # Whether a vote must name the plan's hash.
    planHashRequired: bool
    # How many different people, at least 1. The requester is never one of them.
    quorum: int


class DecidingPolicy(TypedDict):
    annotations: NotRequired[dict[str, str]]
    # `permit` or `forbid`.
    effect: NotRequired[str]
    # The file of the bundle that it stands in.
    file: NotRequired[str]
    id: str
    # The steps it decided on.
    steps: NotRequired[list[str]]
    # Its Cedar source.
    text: NotRequired[str]


class Reevaluation(TypedDict):
    """Whether the policy says the same of the same facts."""

    # The version of the engine that judged again.
    engineVersion: NotRequired[str]
    # Why it cannot be told.
    reason: NotRequired[str]
    riskTier: NotRequired[RiskTier]
    # Absent where it cannot be told: see `reason`.
    same: NotRequired[bool]
    # The steps that come out otherwise.
    steps: NotRequired[list[str]]
    # What comes out now, where that differs.
    verdict: NotRequired[Verdict]


class PolicyExplainOutput(TypedDict):
    # Who may vote where a human must, of each step.
    approvals: NotRequired[dict[str, ApprovalRule]]
    # The position of the catalogue that was judged on.
    catalogue: NotRequired[int]
    # The version of the engine that judged.
    engineVersion: NotRequired[str]
    # What they saw.
    facts: NotRequired[dict[str, Any]]
    # The policies that decided.
    policies: NotRequired[list[DecidingPolicy]]
    # Hash of the bundle, or `none` where no policy was active, which blocks.
    policyVersion: str
    # opaque; compare by passing it back
    position: NotRequired[str]
    reasons: NotRequired[list[str]]
    # What the recorded facts come to when they are judged again now by the recorded policy.
    reevaluation: NotRequired[Reevaluation]
    riskTier: RiskTier
    stepId: NotRequired[str]
    verdict: Verdict


class PolicyGetInput(TypedDict):
    """`controlPlane.policy.get`: a bundle as it was asked for. Not in the reference contract."""

    # Answer with nothing older than this position.
    atLeast: NotRequired[str]
    # The active one where it is absent.
    hash: NotRequired[str]

# How a bundle stands.
BundleState = Literal["active", "refused", "requested", "replaced"]


class BundleSummary(TypedDict):
    # When the verifier answered: from then on an accepted one decided.
    answeredAt: NotRequired[str]
    # SHA-256 of the bundle's canonical bytes.
    hash: str
    # Until when it decided.
    replacedAt: NotRequired[str]
    requestedAt: str
    requestedBy: str
    status: BundleState


class PolicyGetOutput(TypedDict):
    bundle: Bundle
    # Why it was refused.
    findings: list[BundleFinding]
    # opaque; compare by passing it back
    position: NotRequired[str]
    summary: BundleSummary


class PolicyListInput(TypedDict):
    """`controlPlane.policy.list`: what was asked for to decide, by whom, and from when until when it did; the last one
    first, and a bundle as often as it was asked for. Not in the reference contract."""

    # Answer with nothing older than this position.
    atLeast: NotRequired[str]
    # The `nextCursor` of the answer before.
    cursor: NotRequired[str]
    limit: NotRequired[int]


class PolicyListOutput(TypedDict):
    items: list[BundleSummary]
    # For what follows; absent where nothing does.
    nextCursor: NotRequired[str]
    # opaque; compare by passing it back
    position: NotRequired[str]
    # How many there are, whatever the limit.
    total: int


class PolicySimulateInput(TypedDict):
    """`controlPlane.policy.simulate`: what the plans on record would be told under another bundle, the newest first,
    from the facts that were recorded with their verdicts. Limits over time are counted from the steps on record, as
    the bundle would have counted them. Nothing is decided by it, and nothing stored. Not in the reference
    contract."""

    # Answer with nothing older than this position.
    atLeast: NotRequired[str]
    bundle: Bundle
    # Created at or after this instant.
    createdFrom: NotRequired[str]
    # Created before this instant.
    createdTo: NotRequired[str]
    # The `nextCursor` of the answer before, with the same bundle and filters.
    cursor: NotRequired[str]
    # Only this one.
    executionId: NotRequired[str]
    # Executions that are looked at, at most: fewer where that takes long.
    limit: NotRequired[int]
    # Only executions whose plan uses this skill.
    skillKey: NotRequired[str]

# What another bundle would make of a verdict.
Change = Literal["stricter", "looser"]


class Ruling(TypedDict):
    riskTier: RiskTier
    verdict: Verdict


class StepVerdict(TypedDict):
    """What policy says of one step."""

    approval: NotRequired[ApprovalRule]
    # Provisional: the step is judged again before it starts, because its inputs come from outputs, or because policies
    # on it read the time or a limit.
    dynamic: bool
    # The policies that decided, sorted.
    policyIds: list[str]
    reasons: list[str]
    tier: RiskTier
    verdict: Verdict


class ChangedStep(TypedDict):
    """The last verdicts on a step: the second one where there was one."""

    now: StepVerdict
    was: StepVerdict


class ChangedVerdict(TypedDict):
    # `looser` where that is so of any step.
    change: Change
    createdAt: str
    executionId: str
    now: Ruling
    # The steps that come out otherwise.
    steps: dict[str, ChangedStep]
    # The verdict on record, as strict as that of its strictest step.
    was: Ruling


class NotJudged(TypedDict):
    executionId: str
    reason: str


class PolicySimulateOutput(TypedDict):
    # Those that come out otherwise.
    changed: list[ChangedVerdict]
    # SHA-256 of the bundle's canonical bytes.
    hash: str
    # Executions that were judged again.
    judged: int
    # For older ones; absent where there are none.
    nextCursor: NotRequired[str]
    # Those that have a verdict and cannot be judged again.
    notJudged: list[NotJudged]
    # opaque; compare by passing it back
    position: NotRequired[str]
    # Those among them with steps whose inputs were never known, as they come from outputs of steps that did not run:
    # judged again before they start, such steps may come out stricter.
    provisional: int

# What happens at the time of a run while an earlier one is still under way.
Overlap = Literal["skip", "allow"]


class ScheduleCreateInput(TypedDict):
    """`controlPlane.schedule.create`: an intent is submitted at set times, as the caller's. The same schedule again
    stays as it is. Not in the reference contract."""

    # How late a run that was missed is still made up for: a day where it is absent.
    catchUpMs: NotRequired[int]
    # Five fields: minute, hour, day of the month, month, day of the week; or `@daily` and the like.
    cron: str
    # How long each run may take before it ends with `DEADLINE_EXCEEDED`.
    deadlineAfterMs: NotRequired[int]
    # A plan draft; without one, a playbook or an outside planner gives it. Draft and metadata have at most 64 KiB
    # together.
    draft: NotRequired[dict[str, Any]]
    # `playbook` and `params` name a playbook of an installed skill.
    metadata: NotRequired[dict[str, Any]]
    mode: NotRequired[Mode]
    # Whether a run is left out while an earlier one is under way; `skip` where it is absent.
    overlap: NotRequired[Overlap]
    # Replaces another schedule under this id. Needs the grant `schedule.disable` too.
    replace: NotRequired[bool]
    scheduleId: str
    start: NotRequired[Start]
    # What is asked for each time. At most 64 KiB in UTF-8.
    text: str
    # The place whose clock counts, such as `Europe/Berlin`; `UTC` where it is absent.
    timeZone: NotRequired[str]


class LastRun(TypedDict):
    # The time that it was due.
    at: str
    executionId: str
    status: Status


class ScheduleSummary(TypedDict):
    catchUpMs: int
    createdAt: str
    cron: str
    deadlineAfterMs: NotRequired[int]
    disabledAt: NotRequired[str]
    disabledBecause: NotRequired[str]
    disabledBy: NotRequired[str]
    draft: NotRequired[dict[str, Any]]
    # The last run that was not left out.
    lastRun: NotRequired[LastRun]
    metadata: NotRequired[dict[str, Any]]
    mode: Mode
    # The next times. Empty if it is disabled.
    next: list[str]
    overlap: Overlap
    # Who created it, and in whose name its intents are submitted.
    owner: str
    scheduleId: str
    start: Start
    text: str
    timeZone: str


class ScheduleCreateOutput(TypedDict):
    # False if it was created before.
    created: bool
    # opaque; compare by passing it back
    position: NotRequired[str]
    schedule: ScheduleSummary


class ScheduleDisableInput(TypedDict):
    """`controlPlane.schedule.disable`: nothing more is submitted. What is under way goes on. Not in the reference
    contract."""

    reason: NotRequired[str]
    scheduleId: str


class ScheduleDisableOutput(TypedDict):
    disabledAt: str
    # opaque; compare by passing it back
    position: NotRequired[str]
    scheduleId: str


class ScheduleListInput(TypedDict):
    """`controlPlane.schedule.list`: schedules with their next times and their last run, by id. Not in the reference
    contract."""

    # Answer with nothing older than this position.
    atLeast: NotRequired[str]
    # The `nextCursor` of the answer before, with the same filters.
    cursor: NotRequired[str]
    # Adds those that are disabled.
    includeDisabled: NotRequired[bool]
    # Asks for drafts and metadata too. Needs the grant `trace.payloads` as well, but for the caller's own schedules.
    includePayloads: NotRequired[bool]
    limit: NotRequired[int]
    # Only this one, disabled or not.
    scheduleId: NotRequired[str]


class ScheduleListOutput(TypedDict):
    items: list[ScheduleSummary]
    nextCursor: NotRequired[str]
    # opaque; compare by passing it back
    position: NotRequired[str]
    total: int


class SkillDisableInput(TypedDict):
    """`controlPlane.skill.disable`: nothing new starts with it."""

    # Anyone but the caller needs the grant `act-as`.
    disabledBy: str
    reason: NotRequired[str]
    skillKey: str
    # One version; all of them where it is absent.
    version: NotRequired[str]

# How one version of a skill stands.
SkillStatus = Literal["installed", "rejected", "disabled", "requested"]


class SkillDisableOutput(TypedDict):
    disabledAt: str
    # opaque; compare by passing it back
    position: NotRequired[str]
    skillKey: str
    status: SkillStatus
    version: NotRequired[str]


class ArtifactFile(TypedDict):
    digest: str
    path: str
    # In bytes.
    size: int


class ManifestArtifact(TypedDict):
    digest: str
    files: NotRequired[list[ArtifactFile]]


class VersionRange(TypedDict):
    maxVersion: NotRequired[str]
    minVersion: NotRequired[str]


class CapabilityRequirement(TypedDict):
    key: str
    version: NotRequired[str]


class ManifestCompatibility(TypedDict):
    contractsSpec: NotRequired[VersionRange]
    controlPlaneFeature: NotRequired[VersionRange]
    requiredCapabilities: NotRequired[list[CapabilityRequirement]]


class ManifestPublisher(TypedDict):
    id: str
    provenance: str
    repositoryUrl: NotRequired[str]


class ManifestSignature(TypedDict):
    # `ed25519` or `rsa-pss-sha256`.
    algorithm: str
    expiresAt: NotRequired[str]
    issuedAt: NotRequired[str]
    keyId: NotRequired[str]
    metadata: NotRequired[dict[str, Any]]
    # SPKI in PEM or base64, or the 32 raw bytes of an Ed25519 key in base64.
    publicKey: str
    # In base64.
    signature: str


class ManifestSkill(TypedDict):
    # How it runs: `nats:<name>` or `builtin:<name>`.
    entryPoint: str
    key: str
    version: str


class SkillManifest(TypedDict):
    """A signed description of a skill. Written again it is the JSON that was read, member by member, because those are
    the bytes that were signed. Unknown members are refused, so that everything that was signed is also understood;
    `metadata` is free."""

    artifact: ManifestArtifact
    compatibility: ManifestCompatibility
    # [`SkillMetadata`].
    metadata: NotRequired[dict[str, Any]]
    publisher: ManifestPublisher
    schemaVersion: str
    signature: NotRequired[ManifestSignature]
    skill: ManifestSkill


class SkillInstallInput(TypedDict):
    """`controlPlane.skill.install`: a signed manifest is checked and, if trusted, usable."""

    artifactDigest: str
    # The reason for lowering an effect or risk, or removing a protective label, compared with an installed version.
    # Outside development, two administrators must each send the same manifest with a reason within seven days.
    loweringReason: NotRequired[str]
    manifest: SkillManifest
    metadata: NotRequired[dict[str, Any]]
    skillKey: str
    version: str


class VerificationIssue(TypedDict):
    code: str
    message: str


class SkillInstallOutput(TypedDict):
    compatibilityVerified: NotRequired[bool]
    installationId: str
    installedAt: str
    issues: NotRequired[list[VerificationIssue]]
    manifestDigest: NotRequired[str]
    # opaque; compare by passing it back
    position: NotRequired[str]
    provenance: NotRequired[str]
    publisherTrusted: NotRequired[bool]
    signatureVerified: NotRequired[bool]
    skillKey: str
    status: SkillStatus
    verified: bool
    version: str


class SkillListInput(TypedDict):
    """`controlPlane.skill.list`: by key, the newest version of each first."""

    # Answer with nothing older than this position.
    atLeast: NotRequired[str]
    # The `nextCursor` of the answer before, with the same filters.
    cursor: NotRequired[str]
    includeDisabled: NotRequired[bool]
    limit: NotRequired[int]
    # How many to leave out; not together with `cursor`.
    offset: NotRequired[int]


class SkillSummary(TypedDict):
    installedAt: NotRequired[str]
    manifestDigest: NotRequired[str]
    provenance: NotRequired[str]
    publisher: NotRequired[str]
    skillKey: str
    status: SkillStatus
    verified: bool
    version: str


class SkillListOutput(TypedDict):
    items: list[SkillSummary]
    # For what follows; absent where nothing does.
    nextCursor: NotRequired[str]
    # opaque; compare by passing it back
    position: NotRequired[str]
    # How many there are, whatever the limit.
    total: int


class SkillVerifyInput(TypedDict):
    """`controlPlane.skill.verify`: what `controlPlane.skill.install` would find; nothing is recorded."""

    artifactDigest: str
    manifest: SkillManifest
    skillKey: str
    version: str


class SkillVerifyOutput(TypedDict):
    compatibilityVerified: NotRequired[bool]
    issues: NotRequired[list[VerificationIssue]]
    manifestDigest: NotRequired[str]
    # opaque; compare by passing it back
    position: NotRequired[str]
    publisherTrusted: NotRequired[bool]
    reason: NotRequired[str]
    signatureVerified: NotRequired[bool]
    verified: bool
    verifiedAt: str


class TraceGetInput(TypedDict):
    """`controlPlane.trace.get`: everything that happened to an execution, in order."""

    # Only what came after this version.
    after: NotRequired[int]
    # Answer with nothing older than this position.
    atLeast: NotRequired[str]
    executionId: str
    # Needs the grant `trace.payloads` as well, but for what the caller asked for.
    includePayloads: NotRequired[bool]
    # The most entries to answer; everything is answered at once if it is absent.
    limit: NotRequired[int]
    # Only what happened to this step.
    stepId: NotRequired[str]


class TraceEntry(TypedDict):
    """One event."""

    # Who caused it, where a principal did.
    actorId: NotRequired[str]
    # The event's name, such as `execution.step.started`.
    event: NotRequired[str]
    eventId: NotRequired[str]
    # Of the stored bytes; the next entry is chained to it.
    hash: NotRequired[str]
    # What tells this event from others of its kind, without personal data.
    metadata: NotRequired[dict[str, Any]]
    payload: NotRequired[dict[str, Any]]
    # The service that wrote it.
    service: NotRequired[str]
    stage: Stage
    # How the execution stood after it.
    status: Status
    stepId: NotRequired[str]
    timestamp: str
    # Counts from 1 within the execution.
    version: NotRequired[int]


class TraceGetOutput(TypedDict):
    entries: list[TraceEntry]
    executionId: str
    # The `after` for what follows; absent where nothing does.
    nextAfter: NotRequired[int]
    # opaque; compare by passing it back
    position: NotRequired[str]


class Asks:
    """`ask`, with the types of each operation."""

    @overload
    def ask(
        self, operation: Literal["action.list"], input: ActionListInput = ...
    ) -> ActionListOutput: ...

    @overload
    def ask(
        self, operation: Literal["approval.list"], input: ApprovalListInput = ...
    ) -> ApprovalListOutput: ...

    @overload
    def ask(
        self, operation: Literal["evidence.checkpoint"], input: EvidenceCheckpointInput = ...
    ) -> EvidenceCheckpointOutput: ...

    @overload
    def ask(
        self, operation: Literal["evidence.get"], input: EvidenceGetInput
    ) -> EvidenceGetOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.abort"], input: ExecutionAbortInput
    ) -> ExecutionAbortOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.approve"], input: ExecutionApproveInput
    ) -> ExecutionApproveOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.caller.report"], input: ExecutionCallerReportInput
    ) -> ExecutionCallerReportOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.cancel"], input: ExecutionCancelInput
    ) -> ExecutionCancelOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.cancel.many"], input: ExecutionCancelManyInput, *,
        idempotency_key: str | None = ...
    ) -> ExecutionCancelManyOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.comment"], input: ExecutionCommentInput
    ) -> ExecutionCommentOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.correct"], input: ExecutionCorrectInput
    ) -> ExecutionCorrectOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.get"], input: ExecutionGetInput
    ) -> ExecutionGetOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.list"], input: ExecutionListInput = ...
    ) -> ExecutionListOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.pause"], input: ExecutionPauseInput
    ) -> ExecutionPauseOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.pause.many"], input: ExecutionPauseManyInput, *,
        idempotency_key: str | None = ...
    ) -> ExecutionPauseManyOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.reject"], input: ExecutionRejectInput
    ) -> ExecutionRejectOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.resolve"], input: ExecutionResolveInput
    ) -> ExecutionResolveOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.resume"], input: ExecutionResumeInput
    ) -> ExecutionResumeOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.resume.many"], input: ExecutionResumeManyInput, *,
        idempotency_key: str | None = ...
    ) -> ExecutionResumeManyOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.retry"], input: ExecutionRetryInput
    ) -> ExecutionRetryOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.retry.many"], input: ExecutionRetryManyInput, *,
        idempotency_key: str | None = ...
    ) -> ExecutionRetryManyOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.shutdown"], input: ExecutionShutdownInput
    ) -> ExecutionShutdownOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.signal"], input: ExecutionSignalInput
    ) -> ExecutionSignalOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.start"], input: ExecutionStartInput
    ) -> ExecutionStartOutput: ...

    @overload
    def ask(
        self, operation: Literal["execution.step.report"], input: ExecutionStepReportInput
    ) -> ExecutionStepReportOutput: ...

    @overload
    def ask(
        self, operation: Literal["health.get"], input: HealthGetInput = ...
    ) -> HealthGetOutput: ...

    @overload
    def ask(
        self, operation: Literal["hold.lift"], input: HoldLiftInput
    ) -> HoldLiftOutput: ...

    @overload
    def ask(
        self, operation: Literal["hold.list"], input: HoldListInput = ...
    ) -> HoldListOutput: ...

    @overload
    def ask(
        self, operation: Literal["hold.place"], input: HoldPlaceInput
    ) -> HoldPlaceOutput: ...

    @overload
    def ask(
        self, operation: Literal["incident.list"], input: IncidentListInput = ...
    ) -> IncidentListOutput: ...

    @overload
    def ask(
        self, operation: Literal["incident.resolve"], input: IncidentResolveInput
    ) -> IncidentResolveOutput: ...

    @overload
    def ask(
        self, operation: Literal["intent.submit"], input: IntentSubmitInput, *,
        idempotency_key: str | None = ...
    ) -> IntentSubmitOutput: ...

    @overload
    def ask(
        self, operation: Literal["notice.list"], input: NoticeListInput = ...
    ) -> NoticeListOutput: ...

    @overload
    def ask(
        self, operation: Literal["notice.set"], input: NoticeSetInput
    ) -> NoticeSetOutput: ...

    @overload
    def ask(
        self, operation: Literal["notice.test"], input: NoticeTestInput
    ) -> NoticeTestOutput: ...

    @overload
    def ask(
        self, operation: Literal["plan.compile"], input: PlanCompileInput
    ) -> PlanCompileOutput: ...

    @overload
    def ask(
        self, operation: Literal["plan.verify"], input: PlanVerifyInput
    ) -> PlanVerifyOutput: ...

    @overload
    def ask(
        self, operation: Literal["policy.activate"], input: PolicyActivateInput
    ) -> PolicyActivateOutput: ...

    @overload
    def ask(
        self, operation: Literal["policy.explain"], input: PolicyExplainInput
    ) -> PolicyExplainOutput: ...

    @overload
    def ask(
        self, operation: Literal["policy.get"], input: PolicyGetInput = ...
    ) -> PolicyGetOutput: ...

    @overload
    def ask(
        self, operation: Literal["policy.list"], input: PolicyListInput = ...
    ) -> PolicyListOutput: ...

    @overload
    def ask(
        self, operation: Literal["policy.simulate"], input: PolicySimulateInput
    ) -> PolicySimulateOutput: ...

    @overload
    def ask(
        self, operation: Literal["schedule.create"], input: ScheduleCreateInput
    ) -> ScheduleCreateOutput: ...

    @overload
    def ask(
        self, operation: Literal["schedule.disable"], input: ScheduleDisableInput
    ) -> ScheduleDisableOutput: ...

    @overload
    def ask(
        self, operation: Literal["schedule.list"], input: ScheduleListInput = ...
    ) -> ScheduleListOutput: ...

    @overload
    def ask(
        self, operation: Literal["skill.disable"], input: SkillDisableInput
    ) -> SkillDisableOutput: ...

    @overload
    def ask(
        self, operation: Literal["skill.install"], input: SkillInstallInput
    ) -> SkillInstallOutput: ...

    @overload
    def ask(
        self, operation: Literal["skill.list"], input: SkillListInput = ...
    ) -> SkillListOutput: ...

    @overload
    def ask(
        self, operation: Literal["skill.verify"], input: SkillVerifyInput
    ) -> SkillVerifyOutput: ...

    @overload
    def ask(
        self, operation: Literal["trace.get"], input: TraceGetInput
    ) -> TraceGetOutput: ...

    def ask(self, operation: str, input: Any = None, *, idempotency_key: str | None = None) -> Any:
        """Asks for any operation of the API."""
        return self._ask(operation, input, idempotency_key)

    def _ask(self, operation: str, input: Any, idempotency_key: str | None) -> Any:
        raise NotImplementedError


class AsksAsync:
    """`ask`, with the types of each operation."""

    @overload
    async def ask(
        self, operation: Literal["action.list"], input: ActionListInput = ...
    ) -> ActionListOutput: ...

    @overload
    async def ask(
        self, operation: Literal["approval.list"], input: ApprovalListInput = ...
    ) -> ApprovalListOutput: ...

    @overload
    async def ask(
        self, operation: Literal["evidence.checkpoint"], input: EvidenceCheckpointInput = ...
    ) -> EvidenceCheckpointOutput: ...

    @overload
    async def ask(
        self, operation: Literal["evidence.get"], input: EvidenceGetInput
    ) -> EvidenceGetOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.abort"], input: ExecutionAbortInput
    ) -> ExecutionAbortOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.approve"], input: ExecutionApproveInput
    ) -> ExecutionApproveOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.caller.report"], input: ExecutionCallerReportInput
    ) -> ExecutionCallerReportOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.cancel"], input: ExecutionCancelInput
    ) -> ExecutionCancelOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.cancel.many"], input: ExecutionCancelManyInput, *,
        idempotency_key: str | None = ...
    ) -> ExecutionCancelManyOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.comment"], input: ExecutionCommentInput
    ) -> ExecutionCommentOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.correct"], input: ExecutionCorrectInput
    ) -> ExecutionCorrectOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.get"], input: ExecutionGetInput
    ) -> ExecutionGetOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.list"], input: ExecutionListInput = ...
    ) -> ExecutionListOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.pause"], input: ExecutionPauseInput
    ) -> ExecutionPauseOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.pause.many"], input: ExecutionPauseManyInput, *,
        idempotency_key: str | None = ...
    ) -> ExecutionPauseManyOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.reject"], input: ExecutionRejectInput
    ) -> ExecutionRejectOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.resolve"], input: ExecutionResolveInput
    ) -> ExecutionResolveOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.resume"], input: ExecutionResumeInput
    ) -> ExecutionResumeOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.resume.many"], input: ExecutionResumeManyInput, *,
        idempotency_key: str | None = ...
    ) -> ExecutionResumeManyOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.retry"], input: ExecutionRetryInput
    ) -> ExecutionRetryOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.retry.many"], input: ExecutionRetryManyInput, *,
        idempotency_key: str | None = ...
    ) -> ExecutionRetryManyOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.shutdown"], input: ExecutionShutdownInput
    ) -> ExecutionShutdownOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.signal"], input: ExecutionSignalInput
    ) -> ExecutionSignalOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.start"], input: ExecutionStartInput
    ) -> ExecutionStartOutput: ...

    @overload
    async def ask(
        self, operation: Literal["execution.step.report"], input: ExecutionStepReportInput
    ) -> ExecutionStepReportOutput: ...

    @overload
    async def ask(
        self, operation: Literal["health.get"], input: HealthGetInput = ...
    ) -> HealthGetOutput: ...

    @overload
    async def ask(
        self, operation: Literal["hold.lift"], input: HoldLiftInput
    ) -> HoldLiftOutput: ...

    @overload
    async def ask(
        self, operation: Literal["hold.list"], input: HoldListInput = ...
    ) -> HoldListOutput: ...

    @overload
    async def ask(
        self, operation: Literal["hold.place"], input: HoldPlaceInput
    ) -> HoldPlaceOutput: ...

    @overload
    async def ask(
        self, operation: Literal["incident.list"], input: IncidentListInput = ...
    ) -> IncidentListOutput: ...

    @overload
    async def ask(
        self, operation: Literal["incident.resolve"], input: IncidentResolveInput
    ) -> IncidentResolveOutput: ...

    @overload
    async def ask(
        self, operation: Literal["intent.submit"], input: IntentSubmitInput, *,
        idempotency_key: str | None = ...
    ) -> IntentSubmitOutput: ...

    @overload
    async def ask(
        self, operation: Literal["notice.list"], input: NoticeListInput = ...
    ) -> NoticeListOutput: ...

    @overload
    async def ask(
        self, operation: Literal["notice.set"], input: NoticeSetInput
    ) -> NoticeSetOutput: ...

    @overload
    async def ask(
        self, operation: Literal["notice.test"], input: NoticeTestInput
    ) -> NoticeTestOutput: ...

    @overload
    async def ask(
        self, operation: Literal["plan.compile"], input: PlanCompileInput
    ) -> PlanCompileOutput: ...

    @overload
    async def ask(
        self, operation: Literal["plan.verify"], input: PlanVerifyInput
    ) -> PlanVerifyOutput: ...

    @overload
    async def ask(
        self, operation: Literal["policy.activate"], input: PolicyActivateInput
    ) -> PolicyActivateOutput: ...

    @overload
    async def ask(
        self, operation: Literal["policy.explain"], input: PolicyExplainInput
    ) -> PolicyExplainOutput: ...

    @overload
    async def ask(
        self, operation: Literal["policy.get"], input: PolicyGetInput = ...
    ) -> PolicyGetOutput: ...

    @overload
    async def ask(
        self, operation: Literal["policy.list"], input: PolicyListInput = ...
    ) -> PolicyListOutput: ...

    @overload
    async def ask(
        self, operation: Literal["policy.simulate"], input: PolicySimulateInput
    ) -> PolicySimulateOutput: ...

    @overload
    async def ask(
        self, operation: Literal["schedule.create"], input: ScheduleCreateInput
    ) -> ScheduleCreateOutput: ...

    @overload
    async def ask(
        self, operation: Literal["schedule.disable"], input: ScheduleDisableInput
    ) -> ScheduleDisableOutput: ...

    @overload
    async def ask(
        self, operation: Literal["schedule.list"], input: ScheduleListInput = ...
    ) -> ScheduleListOutput: ...

    @overload
    async def ask(
        self, operation: Literal["skill.disable"], input: SkillDisableInput
    ) -> SkillDisableOutput: ...

    @overload
    async def ask(
        self, operation: Literal["skill.install"], input: SkillInstallInput
    ) -> SkillInstallOutput: ...

    @overload
    async def ask(
        self, operation: Literal["skill.list"], input: SkillListInput = ...
    ) -> SkillListOutput: ...

    @overload
    async def ask(
        self, operation: Literal["skill.verify"], input: SkillVerifyInput
    ) -> SkillVerifyOutput: ...

    @overload
    async def ask(
        self, operation: Literal["trace.get"], input: TraceGetInput
    ) -> TraceGetOutput: ...

    async def ask(self, operation: str, input: Any = None, *, idempotency_key: str | None = None) -> Any:
        """Asks for any operation of the API."""
        return await self._ask(operation, input, idempotency_key)

    async def _ask(self, operation: str, input: Any, idempotency_key: str | None) -> Any:
        raise NotImplementedError
