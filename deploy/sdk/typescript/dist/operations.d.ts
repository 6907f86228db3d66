/**
 * The operations of the API with their inputs and outputs.
 *
 * Written by deploy/sdk/generate.py from schemas/http/openapi.json.
 */
export type Code = "INVALID_INPUT" | "INVALID_JSON" | "TOO_DEEP" | "INVALID_IDEMPOTENCY_KEY" | "UNAUTHENTICATED" | "FORBIDDEN" | "ACTOR_MISMATCH" | "FORGED_REQUEST" | "WORKSPACE_MISMATCH" | "NOT_ELIGIBLE" | "REQUESTER_CANNOT_APPROVE" | "MAY_NOT_RESOLVE" | "OWNER_UNKNOWN" | "TOKEN_INVALID" | "NOT_FOUND" | "INTENT_NOT_FOUND" | "EXECUTION_NOT_FOUND" | "STEP_NOT_FOUND" | "PLAN_NOT_FOUND" | "RUN_NOT_FOUND" | "SKILL_NOT_FOUND" | "POLICY_NOT_FOUND" | "INCIDENT_NOT_FOUND" | "HOLD_NOT_FOUND" | "SCHEDULE_NOT_FOUND" | "METHOD_NOT_ALLOWED" | "IDEMPOTENCY_CONFLICT" | "ALREADY_STARTED" | "EXECUTION_ENDED" | "EXECUTION_CORRUPT" | "NOT_AWAITING_DRAFT" | "DRAFT_REQUIRED" | "NOT_VERIFIED" | "MODE_NOT_PERMITTED" | "RUN_ENDED" | "NOT_RUNNING" | "NOT_PAUSED" | "NOT_FAILED" | "RETRY_NOT_PERMITTED" | "MAY_HAVE_BEEN_DONE" | "NOTHING_TO_RESOLVE" | "ALREADY_RESOLVED" | "ALREADY_SIGNALLED" | "STEP_NOT_IN_FLIGHT" | "ALREADY_REPORTED" | "NO_OPEN_BLOCK" | "APPROVAL_EXPIRED" | "PLAN_HASH_REQUIRED" | "PLAN_HASH_MISMATCH" | "INPUTS_DIGEST_MISMATCH" | "POLICY_NOT_ACTIVE" | "SKILL_VERSION_CONFLICT" | "SCHEDULE_EXISTS" | "TOO_MANY_SCHEDULES" | "ANSWER_TOO_LARGE" | "BODY_TOO_LARGE" | "UNSUPPORTED_MEDIA_TYPE" | "PLAN_REJECTED" | "POLICY_REFUSED" | "BATCH_INCOMPLETE" | "NOT_SUPPORTED_YET" | "RATE_LIMITED" | "NOT_SIGNED" | "INTERNAL" | "LOG_UNAVAILABLE" | "SERVICE_UNAVAILABLE" | "TOKEN_UNVERIFIABLE" | "POSITION_NOT_REACHED" | "OUTCOME_PENDING" | "SIGNATURE_INVALID" | "SIGNATURE_MISSING" | "SIGNATURE_EXPIRED" | "MANIFEST_INVALID" | "SCHEMA_VERSION_INVALID" | "PUBLISHER_UNTRUSTED" | "KEY_UNTRUSTED" | "PROVENANCE_UNTRUSTED" | "ARTIFACT_DIGEST_MISMATCH" | "CONTRACTS_SPEC_VERSION_MISSING" | "CONTRACTS_SPEC_TOO_OLD" | "CONTRACTS_SPEC_TOO_NEW" | "CONTROL_PLANE_VERSION_MISSING" | "CONTROL_PLANE_TOO_OLD" | "CONTROL_PLANE_TOO_NEW" | "CAPABILITY_MISSING";
/** One fault of a draft: all of them are reported at once. */
export interface Finding {
    /** Stable, such as `UNKNOWN_SKILL`. */
    code: string;
    /** What is wrong and what to do about it. */
    message: string;
    /** JSON pointer into the draft. */
    path: string;
}
/** The answer to a request that was not carried out. */
export interface Problem {
    code: Code;
    detail: string;
    /** Every fault of what was sent, not only the first. */
    findings?: Finding[];
    /** The path of the execution that was asked about, else the path that was asked. */
    instance?: string;
    /** Where the request was recorded, if it was: pass it as `atLeast` to see what became of it. */
    position?: string;
    /** The HTTP status. */
    status: number;
    title: string;
    /** The trace of the request, where it came with a `traceparent`. */
    traceId?: string;
    /** `urn:control-plane:problem:<code>`. */
    type: string;
}
/**
 * `controlPlane.action.list`: what may be asked for now, by skill and action. Of each skill it is the version that a
 * plan gets which names none. Not in the reference contract.
 */
export interface ActionListInput {
    /** Answer with nothing older than this position. */
    atLeast?: string;
    /** The `nextCursor` of the answer before, with the same filters. */
    cursor?: string;
    limit?: number;
    skillKey?: string;
    /** Words of its name, its description or its labels, in any case: 1 to 200 characters. */
    text?: string;
}
/** What an action does to the world. */
export type Effect = "read" | "write" | "external" | "money" | "irreversible";
/** The part of an MCP server that an action stands for, as the server listed it. */
export type McpListing = {
    tool: Record<string, unknown>;
} | {
    prompt: Record<string, unknown>;
} | {
    listResources: Record<string, unknown>;
} | {
    readResource: Record<string, unknown>;
};
/** The risk a publisher declares; policy and facts can only raise it. */
export type DeclaredRisk = "low" | "medium" | "high";
/** One thing that a plan's step can do. */
export interface ActionSummary {
    action: string;
    description?: string;
    effect: Effect;
    /** JSON Schema of its inputs. */
    input: unknown;
    /** Whether a worker serves it now; absent where the broker does not tell. */
    isServed?: boolean;
    labels: string[];
    /** Set if the action was imported from an MCP server. */
    mcp?: McpListing;
    /** JSON Schema of its output. */
    output: unknown;
    /** The publisher's word; policy may see more. */
    risk: DeclaredRisk;
    skillKey: string;
    /** The name for drafts: `support.refunds/refund`. */
    uses: string;
    version: string;
    /** The names of the inputs that policies can read. */
    visible?: string[];
}
export interface ActionListOutput {
    items: ActionSummary[];
    /** The place where the next page begins; absent on the last one. */
    nextCursor?: string;
    /** opaque; compare by passing it back */
    position?: string;
    /** The descriptions of the skills on this page. */
    skillDescriptions?: Record<string, string>;
    /** How many there are, whatever the limit. */
    total: number;
}
/**
 * `controlPlane.approval.list`: the steps that wait for votes, and that the caller may vote on; those that expire first
 * come first. Not in the reference contract.
 */
export interface ApprovalListInput {
    /** Also what waits for the votes of others. */
    all?: boolean;
    /** Answer with nothing older than this position. */
    atLeast?: string;
    /** The `nextCursor` of the answer before, with the same filters. */
    cursor?: string;
    executionId?: string;
    limit?: number;
}
/** Whether the same was done before. */
export type AlikeStatus = "completed" | "waiting" | "started" | "may_have_been_done";
/** A step that does the same as another one. */
export interface AlikeStep {
    executionId: string;
    /** Since when it stands so. */
    since: string;
    status: AlikeStatus;
    stepId: string;
}
/** Money in minor units: 12.50 EUR is 1250. */
export interface Amount {
    /** ISO 4217. */
    currency: string;
    minor: number;
}
/** Who may vote. */
export type Eligible = {
    grant: string;
} | {
    principal: string;
};
/** The time in which a deputy may vote on one waiting step. */
export interface DeputyPeriod {
    from: string;
    /** The first instant at which a vote is too late. */
    until: string;
    who: Eligible;
}
export interface Vote {
    approvedAt: string;
    by: string;
}
/** What a voter has to know, and to name in the vote. */
export interface OpenApproval {
    blockId: string;
    /** Further voters, each for a part of the time. */
    deputies?: DeputyPeriod[];
    eligible: Eligible[];
    /** The principals who cannot approve because they wrote or changed the inputs. The requester is not listed. */
    excluded?: string[];
    expiresAt: string;
    inputsDigest: string;
    planHash: string;
    /** Whether a vote must name the plan's hash. */
    planHashRequired: boolean;
    /** How many different people must approve. */
    quorum: number;
    reason: string;
    votes: Vote[];
}
/** One value that a correction added, removed or replaced. A large value is truncated to a string. */
export interface FieldChange {
    after?: unknown;
    before?: unknown;
    /** A JSON Pointer into the inputs. */
    path: string;
}
/** How somebody influenced the inputs of a step. */
export type ChangeKind = "correction" | "output" | "signal";
/** A correction of a step's inputs, or an output that somebody supplied in place of a worker. */
export interface InputChange {
    at: string;
    by: string;
    /** The values that a correction changed, 20 at most. They require the same grants as `inputs`. */
    fields?: FieldChange[];
    /** Set if more values changed than `fields` lists. */
    hasMoreFields?: boolean;
    kind: ChangeKind;
    reason?: string;
    /** The step that was changed: the one to approve, or one whose output it uses. */
    stepId: string;
}
/** What somebody said about an execution. */
export interface Comment {
    at: string;
    by: string;
    text: string;
}
/** An earlier effect of a step that runs again. */
export interface EarlierEffect {
    amount?: Amount;
    amountText?: string;
    at: string;
    /** `completed` or `may_have_been_done`. */
    status: AlikeStatus;
}
export type RiskTier = "low" | "medium" | "blocked" | "high";
/** One step that waits for votes. */
export interface ApprovalSummary {
    action?: string;
    /** Who asked for the execution, and has no vote on it. */
    actorId?: string;
    /**
     * Other steps of the workspace with the same action and the same inputs, the last first: ten at most, of the last
     * seven days.
     */
    alike?: AlikeStep[];
    /** The money that it moves. */
    amount?: Amount;
    /** The amount for display, such as `24.50 EUR`. Clients should not format `amount` themselves. */
    amountText?: string;
    approval: OpenApproval;
    /** When the requester disconnected, if it has not returned. Nobody may be waiting for the result. */
    callerDisconnectedAt?: string;
    /**
     * Who influenced the inputs after the request, oldest first. For a compensation, this includes corrections of the
     * step that it reverses.
     */
    changes?: InputChange[];
    /** The number of all its comments. */
    commentCount?: number;
    /** The last five comments on the execution, oldest first. */
    comments?: Comment[];
    /** Effects that this step has had before, or may have had. */
    earlierEffects?: EarlierEffect[];
    executionId: string;
    /**
     * What the action would be given, for who holds `trace.read` and `trace.payloads`, and for who asked for it.
     */
    inputs?: unknown;
    /** Set where texts and lists of `inputs` are cut short: `controlPlane.execution.get` has them whole. */
    inputsAreCut?: boolean;
    /**
     * Whether an approval of the caller would count now. A caller in `approval.excluded` can only reject or correct the
     * step.
     */
    mayVote: boolean;
    openedAt: string;
    riskTier: RiskTier;
    stepId: string;
    text?: string;
    uses?: string;
}
export interface ApprovalListOutput {
    items: ApprovalSummary[];
    /** For what follows; absent where nothing does. */
    nextCursor?: string;
    /** opaque; compare by passing it back */
    position?: string;
    /** How many there are, whatever the limit. */
    total: number;
}
/**
 * `controlPlane.evidence.checkpoint`: what the log holds now, signed. Who keeps it sees later whether anything of it
 * was changed, taken out or put in.
 */
export interface EvidenceCheckpointInput {
    /** Answer with nothing older than this position. */
    atLeast?: string;
    /** The `position` of an earlier checkpoint, to be shown that the log grew out of it. */
    since?: string;
}
export interface EvidenceCheckpointOutput {
    /** A signed note: for each stream, how many events it holds and the root over their hashes. */
    checkpoint: string;
    /** For each stream of `since` that holds as much still, the consistency proof of RFC 6962. */
    consistency?: Record<string, string[]>;
    /** opaque; compare by passing it back */
    position?: string;
    /**
     * The key that it is checked with, as the control plane says: who checks has it from elsewhere.
     */
    verifier: string;
}
/**
 * `controlPlane.evidence.get`: the whole history of an execution and of what it was decided on, byte for byte, each
 * event with the proof that it is in a signed checkpoint.
 */
export interface EvidenceGetInput {
    /** Answer with nothing older than this position. */
    atLeast?: string;
    executionId: string;
    /**
     * The `position` of a checkpoint that somebody has kept, to be shown that the log grew out of it.
     */
    since?: string;
}
/** One event as it is stored. */
export interface Proved {
    /** Names and values. */
    headers: unknown[][];
    /** In base64. */
    payload: string;
    /** The inclusion proof of RFC 6962, of the leaf `sequence - 1`. */
    proof: string[];
    sequence: number;
    /** By the broker's clock, which nothing proves. */
    storedAt?: string;
    stream: string;
    subject: string;
}
export interface EvidenceGetOutput {
    /**
     * As `controlPlane.evidence.checkpoint` answers it, with a line that says of `entries` that they are all.
     */
    checkpoint: string;
    /** As `controlPlane.evidence.checkpoint` answers it. */
    consistency?: Record<string, string[]>;
    /** Skills and policies first, then the execution; each stream in its order. */
    entries: Proved[];
    executionId: string;
    /** opaque; compare by passing it back */
    position?: string;
    verifier: string;
    workspaceId: string;
}
/** `controlPlane.execution.abort`: as `controlPlane.execution.cancel`, by the run. */
export interface ExecutionAbortInput {
    /** Anyone but the caller needs the grant `act-as`. */
    abortedBy: string;
    reason?: string;
    runId: string;
}
/** How an execution stands. */
export type Status = "received" | "awaiting_draft" | "drafted" | "compiled" | "verified" | "running" | "paused" | "stopping" | "completed" | "failed" | "rejected" | "blocked" | "corrupt";
export interface ExecutionAbortOutput {
    abortedAt: string;
    executionId?: string;
    /** opaque; compare by passing it back */
    position?: string;
    runId: string;
    status: Status;
}
/** `controlPlane.execution.approve`: one vote for a blocked step. */
export interface ExecutionApproveInput {
    /** Anyone but the caller needs the grant `act-as`. */
    approvedBy: string;
    /** The block the vote is for; the open one where it is absent. */
    blockId?: string;
    executionId: string;
    /** The inputs the voter saw. */
    inputsDigest?: string;
    note?: string;
    /** The plan the voter saw; required where the risk tier is `high`. */
    planHash?: string;
    stepId: string;
}
export interface ExecutionApproveOutput {
    approvedAt: string;
    blockId?: string;
    executionId: string;
    planHash?: string;
    /** opaque; compare by passing it back */
    position?: string;
    status: Status;
    stepId: string;
}
/** The state of the client that submitted an execution. */
export type CallerState = "disconnected" | "waiting" | "collected";
/**
 * `controlPlane.execution.caller.report`: the requester reports that it disconnected, waits again, or has collected the
 * result. A report that does not apply to the execution's status has no effect. Not in the reference contract.
 */
export interface ExecutionCallerReportInput {
    executionId: string;
    state: CallerState;
}
export interface ExecutionCallerReportOutput {
    executionId: string;
    /** opaque; compare by passing it back */
    position?: string;
    status: Status;
}
/** `controlPlane.execution.cancel`: starts nothing more; what is in flight still ends. */
export interface ExecutionCancelInput {
    /** Anyone but the caller needs the grant `act-as`. */
    cancelledBy: string;
    executionId: string;
    reason?: string;
}
export interface ExecutionCancelOutput {
    cancelledAt: string;
    executionId: string;
    /** opaque; compare by passing it back */
    position?: string;
    status: Status;
}
/**
 * `controlPlane.execution.cancel.many`, `.pause.many` and `.retry.many`: the same for each execution as if it were
 * asked for by itself. A run need not be named: the last one is meant.
 */
export interface ExecutionCancelManyInput {
    /** The person who asks. Anyone but the caller needs the grant `act-as`. */
    by?: string;
    executionIds: string | string[];
    /** The reason, for the record of each. */
    reason?: string;
}
/** Whether a request was carried out. */
export type OutcomeResult = "refused" | "done" | "unknown";
/** What became of the request about one execution. */
export interface Outcome {
    /** The code with which the single operation would answer. Absent if it was done. */
    code?: string;
    /** The reason, in words. */
    detail?: string;
    executionId: string;
    result: OutcomeResult;
    /** The run that the request was about; after a retry, the run that follows. */
    runId?: string;
    /** The status after the request. Absent if it was not done. */
    status?: Status;
}
export interface ExecutionCancelManyOutput {
    /** One for each execution that was named, in the order of their ids. */
    outcomes: Outcome[];
    /** opaque; compare by passing it back */
    position?: string;
}
/**
 * `controlPlane.execution.comment`: says more about what was asked for, to whoever decides on it. Not in the reference
 * contract.
 */
export interface ExecutionCommentInput {
    executionId: string;
    text: string;
}
export interface ExecutionCommentOutput {
    commentedAt: string;
    executionId: string;
    /** opaque; compare by passing it back */
    position?: string;
}
/**
 * `controlPlane.execution.correct`: who may vote on a step gives it other inputs. Policy judges them, and people vote
 * on them anew. Not in the reference contract.
 */
export interface ExecutionCorrectInput {
    blockId?: string;
    executionId: string;
    /** All inputs of the step, with secrets as references. */
    inputs: Record<string, unknown>;
    /** Of the inputs that the caller looked at. */
    inputsDigest?: string;
    /** Why, for whoever asked for it. */
    reason: string;
    stepId: string;
}
export interface ExecutionCorrectOutput {
    correctedAt: string;
    executionId: string;
    /** opaque; compare by passing it back */
    position?: string;
    status: Status;
    stepId: string;
}
/** `controlPlane.execution.get` */
export interface ExecutionGetInput {
    /** Answer with nothing older than this position. */
    atLeast?: string;
    executionId: string;
    /**
     * Asks for the inputs and the output of each step too. Needs the grants `trace.read` and `trace.payloads` as well,
     * but for what the caller asked for.
     */
    includePayloads?: boolean;
}
export type ActorType = "user" | "service" | "agent";
/** Who acted, with the grants held at that moment. */
export interface Actor {
    grants: string[];
    id: string;
    type: ActorType;
    /** Who acted under this name, where that is someone else (the grant `act-as`). */
    via?: string;
}
/** How an execution ended that did not complete. */
export interface Failure {
    /** Of `execution.failed`, or the cause of a refused plan. */
    code: string;
    message?: string;
    stepId?: string;
}
/** A hold that was placed and not lifted. */
export interface Hold {
    /** True if it was placed in the workspace `global`. It covers every workspace, and is lifted only there. */
    everywhere?: boolean;
    placedAt: string;
    placedBy: string;
    reason?: string;
    /** What it covers: `all`, `skill:<key>`, `publisher:<id>` or `actor:<id>`. */
    scope: string;
}
/** The steps of an execution that wait until a hold is lifted. */
export interface HeldSteps {
    hold: Hold;
    steps: string[];
}
/** Part of the reference contract; this control plane has no lanes and never sets it. */
export interface LaneState {
    evidenceBundleCount?: number;
    laneKey?: string;
    lanePhase?: string;
    laneStatus?: string;
    ownerRole?: string;
    pendingApprovalCount?: number;
    recommendedNextLane?: string;
}
/** How a run is driven. */
export type Mode = "autonomous" | "assist" | "observe";
/** A pause that has not been lifted. */
export interface Pause {
    at: string;
    by: string;
    reason?: string;
}
/** The time of a schedule that an intent was submitted for. */
export interface Occurrence {
    /** The earlier run that was still under way. Present only if this run was left out for it. */
    after?: string;
    /** The time of the run. The intent may have been received later. */
    at: string;
    id: string;
}
/** Who makes the next move after each stage. */
export type Start = "auto" | "manual";
/** Who gave a step other inputs, and why. */
export interface Corrected {
    at: string;
    by: string;
    reason: string;
}
/** Attempts of a step that may have been done. */
export interface Doubt {
    /** Each that got no answer, or none that says so. */
    attempts: number[];
    /** The doubt, and what to do about it, in words. */
    message: string;
    /** Since the first of them ended. */
    since: string;
}
/** What a person says of a step that may have been done, or that failed. */
export type Resolution = "done" | "not_done" | "retry";
/** What a person said of a step that failed or may have been done. */
export interface Resolved {
    at: string;
    by: string;
    reason: string;
    resolution: Resolution;
    /** The run that had failed. */
    runId: string;
}
/** How a step stands. */
export type StepStatus = "pending" | "started" | "retry_wait" | "completed" | "failed" | "compensated" | "proposed" | "permitted" | "blocked" | "waiting" | "skipped";
/** What policy says of a step or a plan, from the least to the most strict. */
export type Verdict = "autonomous" | "blocked" | "assist";
/** A vote for or against a step. */
export interface CastVote {
    approves: boolean;
    at: string;
    /** The person who voted, also where somebody else acted under that name. */
    by: string;
}
export interface StepSummary {
    action: string;
    /** The steps that have to be over before it begins, completed or skipped. */
    after?: string[];
    /** Set while the step waits for votes. */
    approval?: OpenApproval;
    /** Attempts made, takeovers included. */
    attempts: number;
    /** Set while the step waits for a signal: its name. */
    awaitedSignal?: string;
    /** Set while the step waits for a tool that is unreachable or limits the rate of calls. */
    awaitsTool?: boolean;
    /**
     * The time since which the step waits for votes, or last did. This member and the next ones describe the run under
     * way, or an earlier run that completed the step.
     */
    blockedAt?: string;
    /** Set if the step is a completed read, which leaves no effect behind. */
    completedRead?: boolean;
    /** Set if a person gave it other inputs than the plan. */
    corrected?: Corrected;
    /** The last instant for the end of the attempt under way, or the end of a step that lets time pass. */
    dueAt?: string;
    /** The effects that the step completed before `execution.retry` ran it again, oldest first. */
    earlierEffects?: EarlierEffect[];
    /** The time when the step was completed or skipped, or failed for good. */
    endedAt?: string;
    /**
     * Of its last attempt that failed, also while it waits for the next one; `NO_WORKER` while it waits for a worker.
     * Where the run has stopped by the step, why it did.
     */
    errorCode?: string;
    errorMessage?: string;
    id: string;
    inputsDigest?: string;
    /** Set while its effect may have happened, and nobody knows. */
    mayHaveBeenDone?: Doubt;
    /** Whether a person may say with `execution.resolve` what became of it. */
    mayResolve?: boolean;
    /** The steps that have to be completed before it begins. */
    needs?: string[];
    nextAttemptAt?: string;
    /** The place in the plan, from 0: each step comes after those that it waits for. */
    order?: number;
    /**
     * Set if the step completed with an output that deviates from the action's output schema: the number of deviations.
     * `includePayloads` lists them.
     */
    outputDeviations?: number;
    /** Why the verdict is what it is. */
    reasons?: string[];
    /** What a person last said of it. */
    resolved?: Resolved;
    /** Set if its condition was false, or a step that it needs was skipped: which of both. */
    skippedBecause?: string;
    /** The time when the first attempt began. */
    startedAt?: string;
    status: StepStatus;
    tier?: RiskTier;
    /** The step that this one undoes, if the run fails or is cancelled after that was done. */
    undoes?: string;
    uses: string;
    verdict?: Verdict;
    /** The votes that it was given when it was last blocked, also after the decision. */
    votes?: CastVote[];
    /** Its condition. If that is false, the step is skipped. */
    when?: string;
}
/** What an execution waits for from outside its services. */
export type WaitingFor = "draft" | "start" | "approval" | "resume" | "retry" | "completion" | "time" | "hold" | "signal";
/** One execution as the fold of its events. */
export interface ExecutionRecord {
    /** Who asked for it. */
    actor?: Actor;
    /** When the requester disconnected, if it has not returned and the execution is unfinished. */
    callerDisconnectedAt?: string;
    channelKey?: string;
    /** When the requester collected the result. */
    collectedAt?: string;
    /** What people said about it, the last fifty, oldest first. */
    comments?: Comment[];
    createdAt: string;
    deadlineAt?: string;
    /** The instant when the wait for a draft or for a start by hand ends by itself. */
    dueAt?: string;
    executionId: string;
    failure?: Failure;
    /** Why its plan was refused. */
    findings?: Finding[];
    /** The holds that its steps wait for. */
    held?: HeldSteps[];
    intentId?: string;
    lane?: LaneState;
    /**
     * The steps whose effect may have happened, with nobody knowing: until one succeeds, or it is reported what became of
     * it.
     */
    mayHaveBeenDone?: string[];
    /** Set if it failed: whether a retry may follow. */
    mayRetry?: boolean;
    mode?: Mode;
    /** The steps that change something and that nothing undoes, in a plan that undoes others. */
    notUndone?: string[];
    /** Set while its run is paused. */
    paused?: Pause;
    /** The plan's deterministic hash. */
    planHash?: string;
    planId?: string;
    policyVersion?: string;
    requiresApproval?: boolean;
    riskTier?: RiskTier;
    runId?: string;
    /** The schedule that submitted it. */
    schedule?: Occurrence;
    start?: Start;
    status: Status;
    /** In the order of their ids. */
    steps?: StepSummary[];
    /** The reason why it stops, while steps under way still end. */
    stopping?: Failure;
    text?: string;
    /** Set if it failed and its rollback is incomplete: the compensation steps that a retry runs again. */
    unfinishedCompensations?: string[];
    updatedAt: string;
    verdict?: Verdict;
    /** How many events it is folded from. */
    version?: number;
    /** What it cannot go on without, where that is not its services' next move. */
    waitingFor?: WaitingFor[];
}
/** How an execution stands. The first ones need somebody most. */
export type Standing = "corrupt" | "failed" | "rejected" | "completed" | "stopping" | "paused" | "observed" | "in_doubt" | "held" | "approval" | "draft" | "start" | "worker" | "completion" | "retry" | "time" | "resolved" | "working";
/** One sentence about how an execution stands. */
export interface Explained {
    kind: Standing;
    /** What would move it, in one sentence. */
    next?: string;
    /** The operations that a person may ask for now to move it. */
    operations: string[];
    since?: string;
    /** The step that it is about. */
    stepId?: string;
    /**
     * One sentence, with names between backticks and the instants of `since` and `until` as they stand there.
     */
    text: string;
    /** The instant when the wait ends by itself. */
    until?: string;
}
/** The inputs and the output of a step, as far as they are known. */
export interface StepValues {
    /** Where the output deviates from the action's output schema. */
    deviations?: Finding[];
    /** The inputs with every output in its place; secrets by name. */
    inputs?: unknown;
    /**
     * The tool's result in its own protocol, if the worker sent one. For a step that has not completed, it is that of the
     * last failure.
     */
    native?: unknown;
    output?: unknown;
    stepId: string;
}
export interface ExecutionGetOutput {
    execution: ExecutionRecord;
    /** What it waits for and what would move it, in words: at least one sentence, the most urgent first. */
    explanation?: Explained[];
    /** opaque; compare by passing it back */
    position?: string;
    /** The values of each step, where `includePayloads` asks for them. */
    values?: StepValues[];
}
/** The order of a list of executions. */
export type Sort = "createdAt" | "updatedAt";
/**
 * `controlPlane.execution.list`: the newest first, unless `sort` says otherwise. What is listed fits every filter that
 * is given, and one of the values of each.
 */
export interface ExecutionListInput {
    /** Who asked for it. */
    actorId?: string;
    /** Answer with nothing older than this position. */
    atLeast?: string;
    /** The channel that the intent named. */
    channelKey?: string;
    /** Asks for `counts` too. */
    countByStatus?: boolean;
    /** Created at or after this instant. */
    createdFrom?: string;
    /** Created before this instant. */
    createdTo?: string;
    /**
     * The `nextCursor` of the answer before, with the same filters. What comes in between is neither shown twice nor
     * moves anything out of sight, as it does with `offset`.
     */
    cursor?: string;
    /** The reason why executions failed or were refused, as `errorCode` says it. */
    errorCode?: string | string[];
    /** Executions by their ids, as far as they fit the other filters. */
    executionId?: string | string[];
    limit?: number;
    /** How they are driven: `observe` for those that were judged and never run. */
    mode?: Mode | Mode[];
    /** How many to leave out; not together with `cursor`. */
    offset?: number;
    riskTier?: RiskTier | RiskTier[];
    /** The schedule that submitted it. */
    scheduleId?: string;
    /** A skill that a step of the plan uses. */
    skillKey?: string;
    /**
     * The instant that orders the list, the last first. With `updatedAt`, an execution that changes while one reads on
     * moves to the front, and may be seen twice.
     */
    sort?: Sort;
    status?: Status;
    /** Besides `status`: those that stand in any way that is named. */
    statuses?: Status | Status[];
    /** Words of the intent's text, in any case: 1 to 200 characters. */
    text?: string;
    /** Last changed at or after this instant. */
    updatedFrom?: string;
    /** Last changed before this instant. */
    updatedTo?: string;
    verdict?: Verdict | Verdict[];
    waitingFor?: WaitingFor | WaitingFor[];
    /** Must be the workspace of the credential. */
    workspaceId?: string;
}
export interface ExecutionSummary {
    actorId?: string;
    channelKey?: string;
    createdAt?: string;
    errorCode?: string;
    executionId: string;
    lane?: LaneState;
    /** Whether a step may have been done, with nobody knowing; `execution.get` says which. */
    mayHaveBeenDone?: boolean;
    /** How it is driven; in mode `observe` it was judged, and nothing of it ran. */
    mode?: Mode;
    requiresApproval?: boolean;
    riskTier?: RiskTier;
    /** The schedule that submitted it. */
    scheduleId?: string;
    status: Status;
    text?: string;
    updatedAt: string;
    verdict?: Verdict;
    waitingFor?: WaitingFor[];
}
export interface ExecutionListOutput {
    /**
     * The number of executions of each status, whatever `status` and `statuses` leave out. Present if `countByStatus`
     * asks for it.
     */
    counts?: Record<string, number>;
    items: ExecutionSummary[];
    /** For what follows; absent where nothing does. */
    nextCursor?: string;
    /** opaque; compare by passing it back */
    position?: string;
    /** How many there are, whatever the limit. */
    total: number;
}
/**
 * `controlPlane.execution.pause`: nothing new is started; what is under way ends, and votes count.
 */
export interface ExecutionPauseInput {
    /** Anyone but the caller needs the grant `act-as`. */
    pausedBy: string;
    reason?: string;
    runId: string;
}
export interface ExecutionPauseOutput {
    executionId?: string;
    pausedAt: string;
    /** opaque; compare by passing it back */
    position?: string;
    runId: string;
    status: Status;
}
/**
 * `controlPlane.execution.cancel.many`, `.pause.many` and `.retry.many`: the same for each execution as if it were
 * asked for by itself. A run need not be named: the last one is meant.
 */
export interface ExecutionPauseManyInput {
    /** The person who asks. Anyone but the caller needs the grant `act-as`. */
    by?: string;
    executionIds: string | string[];
    /** The reason, for the record of each. */
    reason?: string;
}
export interface ExecutionPauseManyOutput {
    /** One for each execution that was named, in the order of their ids. */
    outcomes: Outcome[];
    /** opaque; compare by passing it back */
    position?: string;
}
/** `controlPlane.execution.reject`: one vote against a blocked step, which ends the run. */
export interface ExecutionRejectInput {
    /** The block the vote is for; the open one where it is absent. */
    blockId?: string;
    executionId: string;
    inputsDigest?: string;
    planHash?: string;
    reason: string;
    /** Anyone but the caller needs the grant `act-as`. */
    rejectedBy: string;
    stepId: string;
}
export interface ExecutionRejectOutput {
    blockId?: string;
    executionId: string;
    planHash?: string;
    /** opaque; compare by passing it back */
    position?: string;
    rejectedAt: string;
    status: Status;
    stepId: string;
}
/**
 * `controlPlane.execution.resolve`: a person says what became of a step whose run failed. The execution goes on as
 * after `controlPlane.execution.retry`, once this is said of every step that must not be repeated unasked. Not in the
 * reference contract.
 */
export interface ExecutionResolveInput {
    executionId: string;
    /**
     * With `done` only: what the step would have brought, as the output schema of its action has it; an empty object
     * where it is absent.
     */
    output?: unknown;
    /** How the person knows. It is kept with the history. */
    reason: string;
    resolution: Resolution;
    /** Anyone but the caller needs the grant `act-as`. */
    resolvedBy?: string;
    /** With `false`, the outcome is only recorded, and the failed execution stays stopped. Default: `true`. */
    resume?: boolean;
    /** The run that failed, as the caller saw it; the last one where it is absent. */
    runId?: string;
    stepId: string;
}
export interface ExecutionResolveOutput {
    executionId: string;
    /** opaque; compare by passing it back */
    position?: string;
    resolution: Resolution;
    resolvedAt: string;
    /** Who said it first. */
    resolvedBy?: string;
    /** The run that goes on; absent while something else has to be resolved before. */
    runId?: string;
    status: Status;
    stepId: string;
    /** The steps that may have been done too, and have to be resolved before it goes on. */
    unresolved?: string[];
}
/** `controlPlane.execution.resume`: a paused run goes on. */
export interface ExecutionResumeInput {
    /** Anyone but the caller needs the grant `act-as`. */
    resumedBy: string;
    runId: string;
}
export interface ExecutionResumeOutput {
    executionId?: string;
    /** opaque; compare by passing it back */
    position?: string;
    resumedAt: string;
    runId: string;
    status: Status;
}
/** `controlPlane.execution.resume.many`: each paused execution goes on. */
export interface ExecutionResumeManyInput {
    /** The person who asks. Anyone but the caller needs the grant `act-as`. */
    by?: string;
    executionIds: string | string[];
}
export interface ExecutionResumeManyOutput {
    /** One for each execution that was named, in the order of their ids. */
    outcomes: Outcome[];
    /** opaque; compare by passing it back */
    position?: string;
}
/**
 * `controlPlane.execution.retry`: a failed run goes on from what it had not done, as the next run. What was completed
 * is not done again.
 */
export interface ExecutionRetryInput {
    /**
     * The steps that may have been done already, and are to be done again all the same: each that `MAY_HAVE_BEEN_DONE`
     * names. People are asked anew for those that needed a vote.
     */
    confirm?: string[];
    /**
     * Does this step again although it was done, and all that was done after it. Those that change something have to
     * stand in `confirm`.
     */
    from?: string;
    /** Other inputs for steps that are still to be done, by step; all inputs of each. */
    inputs?: Record<string, Record<string, unknown>>;
    reason?: string;
    /** Anyone but the caller needs the grant `act-as`. */
    retriedBy: string;
    /** The run that failed. */
    runId: string;
}
/** The part of an execution's life that an event belongs to. */
export type Stage = "intent" | "plan" | "policy" | "approval" | "execution" | "step" | "incident" | "catalogue";
export interface ExecutionRetryOutput {
    executionId?: string;
    /** What is done again. */
    phase: Stage;
    /** opaque; compare by passing it back */
    position?: string;
    retriedAt: string;
    /** The run that follows it. */
    runId: string;
    status: Status;
}
/**
 * `controlPlane.execution.cancel.many`, `.pause.many` and `.retry.many`: the same for each execution as if it were
 * asked for by itself. A run need not be named: the last one is meant.
 */
export interface ExecutionRetryManyInput {
    /** The person who asks. Anyone but the caller needs the grant `act-as`. */
    by?: string;
    executionIds: string | string[];
    /** The reason, for the record of each. */
    reason?: string;
}
export interface ExecutionRetryManyOutput {
    /** One for each execution that was named, in the order of their ids. */
    outcomes: Outcome[];
    /** opaque; compare by passing it back */
    position?: string;
}
/**
 * `controlPlane.execution.shutdown`: as `controlPlane.execution.abort`. There is one way to end a run early: nothing
 * new is started, and what is in flight ends.
 */
export interface ExecutionShutdownInput {
    reason?: string;
    runId: string;
    /** Anyone but the caller needs the grant `act-as`. */
    shutdownBy: string;
}
export interface ExecutionShutdownOutput {
    executionId?: string;
    /** opaque; compare by passing it back */
    position?: string;
    runId: string;
    shutdownAt: string;
    status: Status;
}
/**
 * `controlPlane.execution.signal`: something happened outside that a step of `core.signal` waits for. It counts also if
 * it comes before the step, and the first message under a name counts. Not in the reference contract.
 */
export interface ExecutionSignalInput {
    /** What is to be known about it, at most 64 KiB. The step brings it as `data`. */
    data?: unknown;
    executionId: string;
    name: string;
}
export interface ExecutionSignalOutput {
    executionId: string;
    name: string;
    /** opaque; compare by passing it back */
    position?: string;
    signalledAt: string;
    status: Status;
}
/** `controlPlane.execution.start`: a verified plan begins to run. Twice is the same run. */
export interface ExecutionStartInput {
    executionId: string;
    /** May tighten what the intent asked for, never loosen it. */
    mode?: Mode;
    planId: string;
}
export interface ExecutionStartOutput {
    planHash?: string;
    /** opaque; compare by passing it back */
    position?: string;
    runId: string;
    startedAt: string;
    status: Status;
}
/** How a step ended that was completed from outside. */
export type ReportedOutcome = "completed" | "failed";
/**
 * `controlPlane.execution.step.report`: what became of a step whose skill has answered that it will be completed later.
 * The first report of an attempt counts.
 */
export interface ExecutionStepReportInput {
    /** Where it failed: for people. */
    error?: string;
    /** Where it failed: stable, such as `CARD_DECLINED`. */
    errorCode?: string;
    executionId: string;
    outcome: ReportedOutcome;
    /** Where it is completed: what the action's output schema describes. */
    output?: unknown;
    /** Whether the same may succeed later. */
    retryable?: boolean;
    stepId: string;
    /** The completion token that came with the call, as `Cp-Token`. */
    token: string;
}
export interface ExecutionStepReportOutput {
    executionId: string;
    /** opaque; compare by passing it back */
    position?: string;
    reportedAt: string;
    status: Status;
    stepId: string;
}
/**
 * `controlPlane.health.get`: the services, and how far behind each is. It tells what the log and the broker know, and
 * asks no service. Not in the reference contract.
 */
export interface HealthGetInput {
    /** Answer with nothing older than this position. */
    atLeast?: string;
}
export type ServiceState = "running" | "away" | "unknown";
export interface ServiceHealth {
    /** Events of the log that it has not read yet. */
    behind?: number;
    /** Connections of its processes to the broker. Each process has one or two. */
    connections?: number;
    /**
     * The reasons why it is not ready, by topic, as `/readyz` has them. Empty if it is ready. Known only of the process
     * that answers.
     */
    reasons?: Record<string, string>;
    /** Such as `executor`. */
    service: string;
    state: ServiceState;
    /** Messages that were received and are not finished. */
    underWay?: number;
    /** Messages that no process has received yet. */
    waiting?: number;
}
export interface HealthGetOutput {
    /** opaque; compare by passing it back */
    position?: string;
    services: ServiceHealth[];
}
/** `controlPlane.hold.lift`: what waited for the hold goes on. Not in the reference contract. */
export interface HoldLiftInput {
    /** How many of the executions that wait go on each second: 1,000 if it is absent. */
    perSecond?: number;
    reason?: string;
    scope: string;
}
export interface HoldLiftOutput {
    liftedAt: string;
    /** opaque; compare by passing it back */
    position?: string;
    scope: string;
}
/** `controlPlane.hold.list`: the holds that are placed now. Not in the reference contract. */
export type HoldListInput = Record<string, unknown>;
export interface HoldListOutput {
    holds: Hold[];
    /** opaque; compare by passing it back */
    position?: string;
}
/**
 * `controlPlane.hold.place`: nothing new begins of what the hold covers, until it is lifted. A hold that is placed
 * already stays as it is. Not in the reference contract.
 */
export interface HoldPlaceInput {
    /** Shown to everyone whose executions wait. */
    reason?: string;
    /** What it covers: `all`, `skill:<key>`, `publisher:<id>` or `actor:<id>`. */
    scope: string;
}
export interface HoldPlaceOutput {
    hold: Hold;
    /** False if the hold was placed before. */
    placed: boolean;
    /** opaque; compare by passing it back */
    position?: string;
}
export type IncidentStatus = "open" | "resolved";
/**
 * `controlPlane.incident.list`: the faults that somebody has to look at, the newest first. Not in the reference
 * contract.
 */
export interface IncidentListInput {
    /** Answer with nothing older than this position. */
    atLeast?: string;
    /** Such as `POISON_MESSAGE`. */
    code?: string | string[];
    /** The `nextCursor` of the answer before, with the same filters. */
    cursor?: string;
    /** Only those about this execution. */
    executionId?: string;
    limit?: number;
    status?: IncidentStatus;
}
export interface IncidentSummary {
    /** The aggregate or the message that it is about. */
    about: string;
    /** What to do about it, in words. */
    advice: string;
    cause: string;
    code: string;
    /** The event that could not be processed. */
    eventId?: string;
    /** The execution that it is about. */
    executionId?: string;
    incidentId: string;
    raisedAt: string;
    /** The reason that was given for the end. */
    reason?: string;
    resolvedAt?: string;
    resolvedBy?: string;
    /** The service that raised it. */
    service: string;
    status: IncidentStatus;
}
export interface IncidentListOutput {
    items: IncidentSummary[];
    /** For what follows; absent where nothing does. */
    nextCursor?: string;
    /** How many of them are open, whatever `status` asks for. */
    open: number;
    /** opaque; compare by passing it back */
    position?: string;
    /** How many there are, whatever the limit. */
    total: number;
}
/**
 * `controlPlane.incident.resolve`: says that the cause is removed. The services look at the execution again, and raise
 * another incident if it is not. Every open incident with the same code about the same thing ends. Not in the reference
 * contract.
 */
export interface IncidentResolveInput {
    incidentId: string;
    reason?: string;
    /** Anyone but the caller needs the grant `act-as`. */
    resolvedBy?: string;
}
export interface IncidentResolveOutput {
    incidentId: string;
    /** opaque; compare by passing it back */
    position?: string;
    resolvedAt: string;
}
/** Which earlier executions an identical request may join. */
export type Join = "always" | "if_approval_required";
/** `controlPlane.intent.submit`: an intent becomes an execution. */
export interface IntentSubmitInput {
    /** On whose behalf; anyone but the caller needs the grant `act-as`. */
    actorId?: string;
    channelKey?: string;
    /** After this instant the execution ends with `DEADLINE_EXCEEDED`. */
    deadlineAt?: string;
    /** A plan draft; without one, a playbook or an outside planner gives it. */
    draft?: Record<string, unknown>;
    /**
     * Returns the execution of the caller's last identical request, instead of a new one, while that execution is
     * unfinished, or for 24 hours after its end while its result is not collected with `execution.caller.report`. With a
     * `draft`, `text` is not compared. Ignored if the request has an idempotency key.
     */
    join?: Join;
    /** `playbook` and `params` name a playbook of an installed skill. */
    metadata?: Record<string, unknown>;
    mode?: Mode;
    start?: Start;
    /** At most 64 KiB in UTF-8. */
    text: string;
    /** 32 lower-case hexadecimal digits; `traceparent` is preferred where both are given. */
    traceId?: string;
    /** Must be the workspace of the credential. */
    workspaceId: string;
}
export interface IntentSubmitOutput {
    executionId: string;
    intentId: string;
    /** Set if `join` returned the execution of an earlier request. */
    joined?: boolean;
    /** opaque; compare by passing it back */
    position?: string;
    receivedAt: string;
    status: Status;
}
/**
 * `controlPlane.notice.list`: the rules, and how the destinations stand that they name. Not in the reference contract.
 */
export type NoticeListInput = Record<string, unknown>;
/** The way in which a destination is told. */
export type DestinationKind = "mail" | "webhook" | "slack";
/** Whether a destination can be told anything. */
export type DestinationState = "ready" | "failing" | "unknown";
/** How a destination stands. */
export interface Destination {
    /** Why it takes nothing. No address and no secret stands here. */
    error?: string;
    kind?: DestinationKind;
    name: string;
    since: string;
    state: DestinationState;
}
/** A happening that people can be told of. */
export type Happening = "incident.raised" | "approval.waits" | "approval.expires" | "approval.escalated" | "execution.failed";
/** The destinations that are told of some happenings. */
export interface NoticeRule {
    /**
     * How long before the expiry `approval.expires` comes, in minutes. An hour where it is absent, and never earlier than
     * half of the time that there is.
     */
    minutesBefore?: number;
    on: Happening[];
    /** Names of destinations, as the operator chose them. */
    to: string[];
}
export interface NoticeListOutput {
    /** Those that a notifier has reported. */
    destinations: Destination[];
    /** opaque; compare by passing it back */
    position?: string;
    rules: NoticeRule[];
    setAt?: string;
    setBy?: string;
}
/**
 * `controlPlane.notice.set`: whom to tell of what, from now on. The rules before are replaced. Not in the reference
 * contract.
 */
export interface NoticeSetInput {
    rules: NoticeRule[];
}
export interface NoticeSetOutput {
    /** The destinations that the rules name; absent where no notifier has answered in time. */
    destinations?: Destination[];
    /** opaque; compare by passing it back */
    position?: string;
    rules: NoticeRule[];
}
/** `controlPlane.notice.test`: one message to a destination, now. Not in the reference contract. */
export interface NoticeTestInput {
    destination: string;
}
export interface NoticeTestOutput {
    /** The state is `ready` where the message was taken. */
    destination: Destination;
    /** opaque; compare by passing it back */
    position?: string;
}
/**
 * `controlPlane.plan.compile`: with a draft, offers it to an execution that awaits one; without, waits for the plan and
 * returns it.
 */
export interface PlanCompileInput {
    draft?: Record<string, unknown>;
    executionId: string;
    intentId: string;
    /** The model that wrote the draft, for the record. */
    plannerModel?: string;
}
export interface PlanCompileOutput {
    compiledAt: string;
    /** SHA-256 of the plan's canonical bytes. */
    deterministicHash: string;
    planId: string;
    /** opaque; compare by passing it back */
    position?: string;
    stepCount: number;
}
/** `controlPlane.plan.verify`: the active policy judges the plan again, before it starts. */
export interface PlanVerifyInput {
    executionId: string;
    planId: string;
    /** The bundle the caller expects; refused where it is not the active one. */
    policyVersion?: string;
}
export interface PlanVerifyOutput {
    blockedReasons?: string[];
    planHash?: string;
    /** Absent where no policy is active, which blocks. */
    policyVersion?: string;
    /** opaque; compare by passing it back */
    position?: string;
    requiresApproval: boolean;
    riskTier?: RiskTier;
    verdict: Verdict;
    verifiedAt: string;
}
/** The type of an input that policies see. */
export type InputType = "string" | "boolean" | "integer";
/** The time after which a limit begins anew, in the time zone of the bundle. */
export type Window = "hour" | "day" | "month";
/** A number of steps, and the money that they move, in each hour, day or month. */
export interface Limit {
    /**
     * Whether only steps count that run by themselves. What a person approved then leaves the count as it is.
     */
    autonomous?: boolean;
    /**
     * What has a count of its own: each `actor`, `skill` or `currency`, or each value of an input that the bundle names
     * in `inputs`. Without any there is one count for the whole workspace.
     */
    by?: string[];
    /**
     * Whether input values are compared exactly. By default, letter case, whitespace and Unicode forms are normalised, so
     * `Ann ` and `ann` share a total.
     */
    exactKeys?: boolean;
    /** What counts: `skill.key` for all its actions, or `skill.key/action`. */
    of: string[];
    per: Window;
}
/**
 * A key is trusted by its bytes, however they are spelt, and never by a name. Its algorithm is that of the key:
 * `ed25519`, or `rsa-pss-sha256` for RSA.
 */
export interface TrustedKey {
    /**
     * Its name. A signature that calls this key by another is refused; one that calls it nothing is not.
     */
    keyId?: string;
    /**
     * Trusted until this instant, by the clock of the control plane, whatever a signature says of its own age. What was
     * installed by then stays installed.
     */
    notAfter?: string;
    /** Trusted from this instant on, by the clock of the control plane. */
    notBefore?: string;
    /** SPKI in PEM or base64, or the 32 raw bytes of an Ed25519 key in base64. */
    publicKey: string;
}
export interface TrustedPublisher {
    /**
     * A signature whose own `expiresAt` has passed is accepted all the same. How long a key is trusted is said by its
     * `notAfter`.
     */
    allowExpiredSignatures?: boolean;
    id: string;
    keys: TrustedKey[];
    /** Accepted beginnings of `publisher.provenance`, such as `ci:acme/`. */
    provenancePrefixes?: string[];
    /**
     * Accepted values of `publisher.provenance`, as they are written. With none here and no prefixes, none is accepted.
     */
    provenances: string[];
}
/**
 * Whose skills are accepted: a manifest by a listed publisher, of an accepted provenance, signed with one of the
 * publisher's keys. What is not listed is refused.
 * The signature of a manifest says more than it signs: `keyId`, `issuedAt` and `expiresAt` stand beside the signed
 * bytes, and whoever holds a manifest can change them. So they never make a signature better, and a limit that must
 * hold is written here.
 */
export interface Trust {
    publishers?: TrustedPublisher[];
}
/** Its id is the SHA-256 of its canonical JSON. */
export interface Bundle {
    /**
     * Inputs that policies read as `context.inputs.<name>`, or that limits count by. A manifest makes them visible under
     * these names.
     */
    inputs?: Record<string, InputType>;
    /** Counts and sums over time, which policies read as `context.limits.<name>`. */
    limits?: Record<string, Limit>;
    /** Cedar policies by file name. */
    policies?: Record<string, string>;
    /** A Cedar schema in Cedar's own syntax; empty means the one this build ships. */
    schema?: string;
    /** Numbers that policies compare with, by name. */
    thresholds?: Record<string, number>;
    /** The time zone of `context.time` and of limits, such as `Europe/Berlin`. UTC where it is absent. */
    timeZone?: string;
    trust?: Trust;
}
/** `controlPlane.policy.activate`: not in the reference contract. */
export interface PolicyActivateInput {
    /** Anyone but the caller needs the grant `act-as`. */
    activatedBy?: string;
    bundle: Bundle;
}
/** A fault of a bundle. */
export interface BundleFinding {
    code: string;
    message: string;
    /** JSON pointer into the bundle. */
    path: string;
}
/** What became of an activation request. */
export type BundleStatus = "activated" | "refused";
export interface PolicyActivateOutput {
    activatedAt: string;
    findings: BundleFinding[];
    /** SHA-256 of the bundle's canonical bytes. */
    hash: string;
    /** opaque; compare by passing it back */
    position?: string;
    status: BundleStatus;
}
/** `controlPlane.policy.explain`: why the last verdict on a plan or a step is what it is. */
export interface PolicyExplainInput {
    /** Answer with nothing older than this position. */
    atLeast?: string;
    executionId: string;
    /** The whole plan where it is absent. */
    stepId?: string;
}
/** A voter who stands in for a period, or to whom a step is escalated. All bounds that are present apply. */
export interface Deputy {
    /** The share of the time for votes that must have passed, in percent. */
    afterPercent?: number;
    from?: string;
    /** The first instant at which a vote is too late. */
    until?: string;
    who: Eligible;
}
/** What it takes for a blocked step to go on. */
export interface ApprovalRule {
    /** Further voters, each for a part of the time. */
    deputies?: Deputy[];
    /** Whether an approver may approve their own correction of the step. It never applies at high risk. */
    editAndApprove?: boolean;
    /** Any of these makes a voter eligible; never empty. */
    eligible: Eligible[];
    expiresAfterMs: number;
    /** Whether a vote must name the plan's hash. */
    planHashRequired: boolean;
    /** How many different people, at least 1. The requester is never one of them. */
    quorum: number;
}
export interface DecidingPolicy {
    annotations?: Record<string, string>;
    /** `permit` or `forbid`. */
    effect?: string;
    /** The file of the bundle that it stands in. */
    file?: string;
    id: string;
    /** The steps it decided on. */
    steps?: string[];
    /** Its Cedar source. */
    text?: string;
}
/** Whether the policy says the same of the same facts. */
export interface Reevaluation {
    /** The version of the engine that judged again. */
    engineVersion?: string;
    /** Why it cannot be told. */
    reason?: string;
    riskTier?: RiskTier;
    /** Absent where it cannot be told: see `reason`. */
    same?: boolean;
    /** The steps that come out otherwise. */
    steps?: string[];
    /** What comes out now, where that differs. */
    verdict?: Verdict;
}
export interface PolicyExplainOutput {
    /** Who may vote where a human must, of each step. */
    approvals?: Record<string, ApprovalRule>;
    /** The position of the catalogue that was judged on. */
    catalogue?: number;
    /** The version of the engine that judged. */
    engineVersion?: string;
    /** What they saw. */
    facts?: Record<string, unknown>;
    /** The policies that decided. */
    policies?: DecidingPolicy[];
    /** Hash of the bundle, or `none` where no policy was active, which blocks. */
    policyVersion: string;
    /** opaque; compare by passing it back */
    position?: string;
    reasons?: string[];
    /** What the recorded facts come to when they are judged again now by the recorded policy. */
    reevaluation?: Reevaluation;
    riskTier: RiskTier;
    stepId?: string;
    verdict: Verdict;
}
/** `controlPlane.policy.get`: a bundle as it was asked for. Not in the reference contract. */
export interface PolicyGetInput {
    /** Answer with nothing older than this position. */
    atLeast?: string;
    /** The active one where it is absent. */
    hash?: string;
}
/** How a bundle stands. */
export type BundleState = "active" | "refused" | "requested" | "replaced";
export interface BundleSummary {
    /** When the verifier answered: from then on an accepted one decided. */
    answeredAt?: string;
    /** SHA-256 of the bundle's canonical bytes. */
    hash: string;
    /** Until when it decided. */
    replacedAt?: string;
    requestedAt: string;
    requestedBy: string;
    status: BundleState;
}
export interface PolicyGetOutput {
    bundle: Bundle;
    /** Why it was refused. */
    findings: BundleFinding[];
    /** opaque; compare by passing it back */
    position?: string;
    summary: BundleSummary;
}
/**
 * `controlPlane.policy.list`: what was asked for to decide, by whom, and from when until when it did; the last one
 * first, and a bundle as often as it was asked for. Not in the reference contract.
 */
export interface PolicyListInput {
    /** Answer with nothing older than this position. */
    atLeast?: string;
    /** The `nextCursor` of the answer before. */
    cursor?: string;
    limit?: number;
}
export interface PolicyListOutput {
    items: BundleSummary[];
    /** For what follows; absent where nothing does. */
    nextCursor?: string;
    /** opaque; compare by passing it back */
    position?: string;
    /** How many there are, whatever the limit. */
    total: number;
}
/**
 * `controlPlane.policy.simulate`: what the plans on record would be told under another bundle, the newest first, from
 * the facts that were recorded with their verdicts. Limits over time are counted from the steps on record, as the
 * bundle would have counted them. Nothing is decided by it, and nothing stored. Not in the reference contract.
 */
export interface PolicySimulateInput {
    /** Answer with nothing older than this position. */
    atLeast?: string;
    bundle: Bundle;
    /** Created at or after this instant. */
    createdFrom?: string;
    /** Created before this instant. */
    createdTo?: string;
    /** The `nextCursor` of the answer before, with the same bundle and filters. */
    cursor?: string;
    /** Only this one. */
    executionId?: string;
    /** Executions that are looked at, at most: fewer where that takes long. */
    limit?: number;
    /** Only executions whose plan uses this skill. */
    skillKey?: string;
}
/** What another bundle would make of a verdict. */
export type Change = "stricter" | "looser";
export interface Ruling {
    riskTier: RiskTier;
    verdict: Verdict;
}
/** What policy says of one step. */
export interface StepVerdict {
    approval?: ApprovalRule;
    /**
     * Provisional: the step is judged again before it starts, because its inputs come from outputs, or because policies
     * on it read the time or a limit.
     */
    dynamic: boolean;
    /** The policies that decided, sorted. */
    policyIds: string[];
    reasons: string[];
    tier: RiskTier;
    verdict: Verdict;
}
/** The last verdicts on a step: the second one where there was one. */
export interface ChangedStep {
    now: StepVerdict;
    was: StepVerdict;
}
export interface ChangedVerdict {
    /** `looser` where that is so of any step. */
    change: Change;
    createdAt: string;
    executionId: string;
    now: Ruling;
    /** The steps that come out otherwise. */
    steps: Record<string, ChangedStep>;
    /** The verdict on record, as strict as that of its strictest step. */
    was: Ruling;
}
export interface NotJudged {
    executionId: string;
    reason: string;
}
export interface PolicySimulateOutput {
    /** Those that come out otherwise. */
    changed: ChangedVerdict[];
    /** SHA-256 of the bundle's canonical bytes. */
    hash: string;
    /** Executions that were judged again. */
    judged: number;
    /** For older ones; absent where there are none. */
    nextCursor?: string;
    /** Those that have a verdict and cannot be judged again. */
    notJudged: NotJudged[];
    /** opaque; compare by passing it back */
    position?: string;
    /**
     * Those among them with steps whose inputs were never known, as they come from outputs of steps that did not run:
     * judged again before they start, such steps may come out stricter.
     */
    provisional: number;
}
/** What happens at the time of a run while an earlier one is still under way. */
export type Overlap = "skip" | "allow";
/**
 * `controlPlane.schedule.create`: an intent is submitted at set times, as the caller's. The same schedule again stays
 * as it is. Not in the reference contract.
 */
export interface ScheduleCreateInput {
    /** How late a run that was missed is still made up for: a day where it is absent. */
    catchUpMs?: number;
    /** Five fields: minute, hour, day of the month, month, day of the week; or `@daily` and the like. */
    cron: string;
    /** How long each run may take before it ends with `DEADLINE_EXCEEDED`. */
    deadlineAfterMs?: number;
    /**
     * A plan draft; without one, a playbook or an outside planner gives it. Draft and metadata have at most 64 KiB
     * together.
     */
    draft?: Record<string, unknown>;
    /** `playbook` and `params` name a playbook of an installed skill. */
    metadata?: Record<string, unknown>;
    mode?: Mode;
    /** Whether a run is left out while an earlier one is under way; `skip` where it is absent. */
    overlap?: Overlap;
    /** Replaces another schedule under this id. Needs the grant `schedule.disable` too. */
    replace?: boolean;
    scheduleId: string;
    start?: Start;
    /** What is asked for each time. At most 64 KiB in UTF-8. */
    text: string;
    /** The place whose clock counts, such as `Europe/Berlin`; `UTC` where it is absent. */
    timeZone?: string;
}
export interface LastRun {
    /** The time that it was due. */
    at: string;
    executionId: string;
    status: Status;
}
export interface ScheduleSummary {
    catchUpMs: number;
    createdAt: string;
    cron: string;
    deadlineAfterMs?: number;
    disabledAt?: string;
    disabledBecause?: string;
    disabledBy?: string;
    draft?: Record<string, unknown>;
    /** The last run that was not left out. */
    lastRun?: LastRun;
    metadata?: Record<string, unknown>;
    mode: Mode;
    /** The next times. Empty if it is disabled. */
    next: string[];
    overlap: Overlap;
    /** Who created it, and in whose name its intents are submitted. */
    owner: string;
    scheduleId: string;
    start: Start;
    text: string;
    timeZone: string;
}
export interface ScheduleCreateOutput {
    /** False if it was created before. */
    created: boolean;
    /** opaque; compare by passing it back */
    position?: string;
    schedule: ScheduleSummary;
}
/**
 * `controlPlane.schedule.disable`: nothing more is submitted. What is under way goes on. Not in the reference contract.
 */
export interface ScheduleDisableInput {
    reason?: string;
    scheduleId: string;
}
export interface ScheduleDisableOutput {
    disabledAt: string;
    /** opaque; compare by passing it back */
    position?: string;
    scheduleId: string;
}
/**
 * `controlPlane.schedule.list`: schedules with their next times and their last run, by id. Not in the reference
 * contract.
 */
export interface ScheduleListInput {
    /** Answer with nothing older than this position. */
    atLeast?: string;
    /** The `nextCursor` of the answer before, with the same filters. */
    cursor?: string;
    /** Adds those that are disabled. */
    includeDisabled?: boolean;
    /**
     * Asks for drafts and metadata too. Needs the grant `trace.payloads` as well, but for the caller's own schedules.
     */
    includePayloads?: boolean;
    limit?: number;
    /** Only this one, disabled or not. */
    scheduleId?: string;
}
export interface ScheduleListOutput {
    items: ScheduleSummary[];
    nextCursor?: string;
    /** opaque; compare by passing it back */
    position?: string;
    total: number;
}
/** `controlPlane.skill.disable`: nothing new starts with it. */
export interface SkillDisableInput {
    /** Anyone but the caller needs the grant `act-as`. */
    disabledBy: string;
    reason?: string;
    skillKey: string;
    /** One version; all of them where it is absent. */
    version?: string;
}
/** How one version of a skill stands. */
export type SkillStatus = "installed" | "rejected" | "disabled" | "requested";
export interface SkillDisableOutput {
    disabledAt: string;
    /** opaque; compare by passing it back */
    position?: string;
    skillKey: string;
    status: SkillStatus;
    version?: string;
}
export interface ArtifactFile {
    digest: string;
    path: string;
    /** In bytes. */
    size: number;
}
export interface ManifestArtifact {
    digest: string;
    files?: ArtifactFile[];
}
export interface VersionRange {
    maxVersion?: string;
    minVersion?: string;
}
export interface CapabilityRequirement {
    key: string;
    version?: string;
}
export interface ManifestCompatibility {
    contractsSpec?: VersionRange;
    controlPlaneFeature?: VersionRange;
    requiredCapabilities?: CapabilityRequirement[];
}
export interface ManifestPublisher {
    id: string;
    provenance: string;
    repositoryUrl?: string;
}
export interface ManifestSignature {
    /** `ed25519` or `rsa-pss-sha256`. */
    algorithm: string;
    expiresAt?: string;
    issuedAt?: string;
    keyId?: string;
    metadata?: Record<string, unknown>;
    /** SPKI in PEM or base64, or the 32 raw bytes of an Ed25519 key in base64. */
    publicKey: string;
    /** In base64. */
    signature: string;
}
export interface ManifestSkill {
    /** How it runs: `nats:<name>` or `builtin:<name>`. */
    entryPoint: string;
    key: string;
    version: string;
}
/**
 * A signed description of a skill. Written again it is the JSON that was read, member by member, because those are the
 * bytes that were signed. Unknown members are refused, so that everything that was signed is also understood;
 * `metadata` is free.
 */
export interface SkillManifest {
    artifact: ManifestArtifact;
    compatibility: ManifestCompatibility;
    /** [`SkillMetadata`]. */
    metadata?: Record<string, unknown>;
    publisher: ManifestPublisher;
    schemaVersion: string;
    signature?: ManifestSignature;
    skill: ManifestSkill;
}
/** `controlPlane.skill.install`: a signed manifest is checked and, if trusted, usable. */
export interface SkillInstallInput {
    artifactDigest: string;
    /**
     * The reason for lowering an effect or risk, or removing a protective label, compared with an installed version.
     * Outside development, two administrators must each send the same manifest with a reason within seven days.
     */
    loweringReason?: string;
    manifest: SkillManifest;
    metadata?: Record<string, unknown>;
    skillKey: string;
    version: string;
}
export interface VerificationIssue {
    code: string;
    message: string;
}
export interface SkillInstallOutput {
    compatibilityVerified?: boolean;
    installationId: string;
    installedAt: string;
    issues?: VerificationIssue[];
    manifestDigest?: string;
    /** opaque; compare by passing it back */
    position?: string;
    provenance?: string;
    publisherTrusted?: boolean;
    signatureVerified?: boolean;
    skillKey: string;
    status: SkillStatus;
    verified: boolean;
    version: string;
}
/** `controlPlane.skill.list`: by key, the newest version of each first. */
export interface SkillListInput {
    /** Answer with nothing older than this position. */
    atLeast?: string;
    /** The `nextCursor` of the answer before, with the same filters. */
    cursor?: string;
    includeDisabled?: boolean;
    limit?: number;
    /** How many to leave out; not together with `cursor`. */
    offset?: number;
}
export interface SkillSummary {
    installedAt?: string;
    manifestDigest?: string;
    provenance?: string;
    publisher?: string;
    skillKey: string;
    status: SkillStatus;
    verified: boolean;
    version: string;
}
export interface SkillListOutput {
    items: SkillSummary[];
    /** For what follows; absent where nothing does. */
    nextCursor?: string;
    /** opaque; compare by passing it back */
    position?: string;
    /** How many there are, whatever the limit. */
    total: number;
}
/**
 * `controlPlane.skill.verify`: what `controlPlane.skill.install` would find; nothing is recorded.
 */
export interface SkillVerifyInput {
    artifactDigest: string;
    manifest: SkillManifest;
    skillKey: string;
    version: string;
}
export interface SkillVerifyOutput {
    compatibilityVerified?: boolean;
    issues?: VerificationIssue[];
    manifestDigest?: string;
    /** opaque; compare by passing it back */
    position?: string;
    publisherTrusted?: boolean;
    reason?: string;
    signatureVerified?: boolean;
    verified: boolean;
    verifiedAt: string;
}
/** `controlPlane.trace.get`: everything that happened to an execution, in order. */
export interface TraceGetInput {
    /** Only what came after this version. */
    after?: number;
    /** Answer with nothing older than this position. */
    atLeast?: string;
    executionId: string;
    /** Needs the grant `trace.payloads` as well, but for what the caller asked for. */
    includePayloads?: boolean;
    /** The most entries to answer; everything is answered at once if it is absent. */
    limit?: number;
    /** Only what happened to this step. */
    stepId?: string;
}
/** One event. */
export interface TraceEntry {
    /** Who caused it, where a principal did. */
    actorId?: string;
    /** The event's name, such as `execution.step.started`. */
    event?: string;
    eventId?: string;
    /** Of the stored bytes; the next entry is chained to it. */
    hash?: string;
    /** What tells this event from others of its kind, without personal data. */
    metadata?: Record<string, unknown>;
    payload?: Record<string, unknown>;
    /** The service that wrote it. */
    service?: string;
    stage: Stage;
    /** How the execution stood after it. */
    status: Status;
    stepId?: string;
    timestamp: string;
    /** Counts from 1 within the execution. */
    version?: number;
}
export interface TraceGetOutput {
    entries: TraceEntry[];
    executionId: string;
    /** The `after` for what follows; absent where nothing does. */
    nextAfter?: number;
    /** opaque; compare by passing it back */
    position?: string;
}
/** What each operation is given, and what it answers. */
export interface Operations {
    "action.list": {
        input: ActionListInput;
        output: ActionListOutput;
    };
    "approval.list": {
        input: ApprovalListInput;
        output: ApprovalListOutput;
    };
    "evidence.checkpoint": {
        input: EvidenceCheckpointInput;
        output: EvidenceCheckpointOutput;
    };
    "evidence.get": {
        input: EvidenceGetInput;
        output: EvidenceGetOutput;
    };
    "execution.abort": {
        input: ExecutionAbortInput;
        output: ExecutionAbortOutput;
    };
    "execution.approve": {
        input: ExecutionApproveInput;
        output: ExecutionApproveOutput;
    };
    "execution.caller.report": {
        input: ExecutionCallerReportInput;
        output: ExecutionCallerReportOutput;
    };
    "execution.cancel": {
        input: ExecutionCancelInput;
        output: ExecutionCancelOutput;
    };
    "execution.cancel.many": {
        input: ExecutionCancelManyInput;
        output: ExecutionCancelManyOutput;
    };
    "execution.comment": {
        input: ExecutionCommentInput;
        output: ExecutionCommentOutput;
    };
    "execution.correct": {
        input: ExecutionCorrectInput;
        output: ExecutionCorrectOutput;
    };
    "execution.get": {
        input: ExecutionGetInput;
        output: ExecutionGetOutput;
    };
    "execution.list": {
        input: ExecutionListInput;
        output: ExecutionListOutput;
    };
    "execution.pause": {
        input: ExecutionPauseInput;
        output: ExecutionPauseOutput;
    };
    "execution.pause.many": {
        input: ExecutionPauseManyInput;
        output: ExecutionPauseManyOutput;
    };
    "execution.reject": {
        input: ExecutionRejectInput;
        output: ExecutionRejectOutput;
    };
    "execution.resolve": {
        input: ExecutionResolveInput;
        output: ExecutionResolveOutput;
    };
    "execution.resume": {
        input: ExecutionResumeInput;
        output: ExecutionResumeOutput;
    };
    "execution.resume.many": {
        input: ExecutionResumeManyInput;
        output: ExecutionResumeManyOutput;
    };
    "execution.retry": {
        input: ExecutionRetryInput;
        output: ExecutionRetryOutput;
    };
    "execution.retry.many": {
        input: ExecutionRetryManyInput;
        output: ExecutionRetryManyOutput;
    };
    "execution.shutdown": {
        input: ExecutionShutdownInput;
        output: ExecutionShutdownOutput;
    };
    "execution.signal": {
        input: ExecutionSignalInput;
        output: ExecutionSignalOutput;
    };
    "execution.start": {
        input: ExecutionStartInput;
        output: ExecutionStartOutput;
    };
    "execution.step.report": {
        input: ExecutionStepReportInput;
        output: ExecutionStepReportOutput;
    };
    "health.get": {
        input: HealthGetInput;
        output: HealthGetOutput;
    };
    "hold.lift": {
        input: HoldLiftInput;
        output: HoldLiftOutput;
    };
    "hold.list": {
        input: HoldListInput;
        output: HoldListOutput;
    };
    "hold.place": {
        input: HoldPlaceInput;
        output: HoldPlaceOutput;
    };
    "incident.list": {
        input: IncidentListInput;
        output: IncidentListOutput;
    };
    "incident.resolve": {
        input: IncidentResolveInput;
        output: IncidentResolveOutput;
    };
    "intent.submit": {
        input: IntentSubmitInput;
        output: IntentSubmitOutput;
    };
    "notice.list": {
        input: NoticeListInput;
        output: NoticeListOutput;
    };
    "notice.set": {
        input: NoticeSetInput;
        output: NoticeSetOutput;
    };
    "notice.test": {
        input: NoticeTestInput;
        output: NoticeTestOutput;
    };
    "plan.compile": {
        input: PlanCompileInput;
        output: PlanCompileOutput;
    };
    "plan.verify": {
        input: PlanVerifyInput;
        output: PlanVerifyOutput;
    };
    "policy.activate": {
        input: PolicyActivateInput;
        output: PolicyActivateOutput;
    };
    "policy.explain": {
        input: PolicyExplainInput;
        output: PolicyExplainOutput;
    };
    "policy.get": {
        input: PolicyGetInput;
        output: PolicyGetOutput;
    };
    "policy.list": {
        input: PolicyListInput;
        output: PolicyListOutput;
    };
    "policy.simulate": {
        input: PolicySimulateInput;
        output: PolicySimulateOutput;
    };
    "schedule.create": {
        input: ScheduleCreateInput;
        output: ScheduleCreateOutput;
    };
    "schedule.disable": {
        input: ScheduleDisableInput;
        output: ScheduleDisableOutput;
    };
    "schedule.list": {
        input: ScheduleListInput;
        output: ScheduleListOutput;
    };
    "skill.disable": {
        input: SkillDisableInput;
        output: SkillDisableOutput;
    };
    "skill.install": {
        input: SkillInstallInput;
        output: SkillInstallOutput;
    };
    "skill.list": {
        input: SkillListInput;
        output: SkillListOutput;
    };
    "skill.verify": {
        input: SkillVerifyInput;
        output: SkillVerifyOutput;
    };
    "trace.get": {
        input: TraceGetInput;
        output: TraceGetOutput;
    };
}
