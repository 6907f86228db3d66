/**
 * Reconstructs the state of an execution after any of its events. The server makes all decisions. This module
 * only replays stored events, so that the user can move through the history without further requests.
 */
import { type Json, type JsonObject, printJson } from '../api/json';
import type {
  BatchProgress,
  ConcurrencyLimit,
  Eligible,
  ExecutionRecord,
  FeedEvent,
  Finding,
  HeldSteps,
  Hold,
  Resolution,
  RiskTier,
  Status,
  StepStatus,
  StepSummary,
  TraceEntry,
  Verdict,
} from '../api/types';
import { findStep, isRunningBatch, itemInputs, newProgress } from './batch';

/** One stored event. */
export interface HistoryEvent {
  version: number;
  at: number;
  event: string;
  status: Status;
  data: JsonObject;
  stepId?: string | undefined;
  actorId?: string | undefined;
  service?: string | undefined;
  hash?: string | undefined;
}

export interface CastVote {
  by: string;
  /** The principal that cast the vote, if it acted on behalf of `by`. */
  via?: string | undefined;
  at: number;
  isApproval: boolean;
  note?: string | undefined;
  inputsDigest?: string | undefined;
  planHash?: string | undefined;
}

export interface Block {
  id: string;
  since: number;
  expiresAt?: number | undefined;
  eligible: Eligible[];
  quorum: number;
  reason: string;
  inputsDigest?: string | undefined;
  planHash?: string | undefined;
}

/** A user's manual resolution of a step. */
export interface StepResolution {
  by: string;
  at: number;
  resolution: Resolution;
  reason?: string | undefined;
}

export type SpanKind = 'person' | 'run' | 'worker' | 'retry' | 'poll';

/** An interval that a step spent in one activity. `to` is absent while it is ongoing. */
export interface Span {
  kind: SpanKind;
  from: number;
  to?: number;
  attempt?: number;
  isTakeover?: boolean;
  isFailed?: boolean;
}

export interface StepState {
  id: string;
  uses: string;
  action: string;
  /** The steps that must complete, or be skipped, before this one. */
  needs: string[];
  /** The step's condition, and the reason if it was skipped. */
  when?: string | undefined;
  skippedBecause?: string | undefined;
  /** The step that this step compensates if the run fails. */
  undoes?: string | undefined;
  status: StepStatus;
  attempts: number;
  spans: Span[];
  castVotes: CastVote[];
  block?: Block | undefined;
  inputs?: Json | undefined;
  /** Whether `inputs` holds the values sent to the worker. Planned inputs may refer to outputs instead. */
  areInputsKnown?: boolean;
  output?: Json | undefined;
  /** The tool's result in its own protocol, from the last reply. */
  native?: Json | undefined;
  /** Where the output deviates from the action's schema. */
  deviations?: Deviation[];
  /** The tool's questions and the requester's answers. Both are absent if the reader may not see payloads. */
  questions?: { request: Json | undefined; response?: Json | undefined }[];
  verdict?: Verdict | undefined;
  /** Whether the end user's confirmation replaces an approval. */
  needsConfirmation?: boolean;
  tier?: RiskTier | undefined;
  reasons: string[];
  policyIds: string[];
  error?: { code: string; message?: string | undefined } | undefined;
  nextAttemptAt?: number | undefined;
  hasUnknownOutcome?: boolean;
  awaitedSignal?: string | undefined;
  /** The hold that blocks this step. */
  hold?: Hold | undefined;
  /** The concurrency limit whose slots are all taken. */
  queuedFor?: ConcurrencyLimit | undefined;
  awaitsCaller?: boolean | undefined;
  resolved?: StepResolution | undefined;
  isBatch?: boolean;
  /** The counts of a batch, once its list is known. */
  batch?: BatchProgress | undefined;
  hasBatchStarted?: boolean;
  /** The batch that this step is an item of, or whose item it compensates. */
  itemOf?: string | undefined;
  isDropped?: boolean;
  continuesOnFailure?: boolean;
  /** Whether the step failed and the run continued. */
  continued?: boolean;
  /** The result of the last attempt, if it did not satisfy the poll condition. */
  lastPoll?: { message?: string | undefined; output?: Json | undefined } | undefined;
  /** The latest correction of the inputs. */
  corrected?: { by: string; at: number; reason?: string | undefined } | undefined;
}

export interface State {
  version: number;
  at: number;
  createdAt: number;
  status: Status;
  /** The planned steps, and the batch items that are in progress or failed. */
  steps: Map<string, StepState>;
  /** All other batch items. There can be 20,000, so look them up by ID and do not iterate over them. */
  finishedItems: Map<string, StepState>;
  findings: Finding[];
  policyVersion?: string | undefined;
}

export function fromTraceEntry(entry: TraceEntry): HistoryEvent {
  return {
    version: entry.version ?? 0,
    at: Date.parse(entry.timestamp),
    event: entry.event ?? entry.stage,
    status: entry.status,
    data: { ...entry.metadata, ...entry.payload },
    stepId: entry.stepId ?? undefined,
    actorId: entry.actorId ?? undefined,
    service: entry.service ?? undefined,
    hash: entry.hash ?? undefined,
  };
}

/** Converts a live feed event. Older servers do not report the resulting execution status. */
export function fromFeedEvent(event: FeedEvent, before: Status): HistoryEvent {
  const name = event.type.replace(/^controlPlane\./, '');
  const by = (event.data.by ?? event.data.actor) as JsonObject | null | undefined;
  return {
    version: Number(event.aggregateversion),
    at: Date.parse(event.time),
    event: name,
    status: event.status ?? statusAfter(name, event.data, before),
    data: event.data,
    stepId: text(event.data.stepId),
    actorId: text(by?.id),
    service: event.source.replace(/^\/control-plane\//, ''),
    hash: event.eventhash,
  };
}

export function statusAfter(event: string, data: JsonObject, before: Status): Status {
  switch (event) {
    case 'intent.received':
      return 'received';
    case 'plan.draft.requested':
      return 'awaiting_draft';
    case 'plan.drafted':
      return 'drafted';
    case 'plan.compiled':
      return 'compiled';
    case 'plan.verified':
      return data.verdict === 'blocked' ? before : 'verified';
    case 'plan.rejected':
      return data.final === false ? 'awaiting_draft' : 'rejected';
    case 'execution.started':
    case 'execution.resumed':
      return 'running';
    case 'execution.paused':
      return 'paused';
    case 'execution.stopping':
    case 'execution.cancel.requested':
    case 'execution.rejected':
      return 'stopping';
    case 'execution.completed':
      return 'completed';
    case 'execution.failed':
      return 'failed';
    case 'execution.retry.requested':
      return 'verified';
    default:
      return before;
  }
}

/** The error code of a poll that is followed by another one. It is not a failure. */
export const POLL_PENDING = 'POLL_PENDING';

/** Whether an event drops a batch item. Every other rejection leaves the run stopping. */
export const isDrop = ({ event, status }: HistoryEvent) =>
  event === 'execution.rejected' && status !== 'stopping' && !hasEnded(status);

export const hasEnded = (status: Status) =>
  status === 'completed' || status === 'failed' || status === 'rejected' || status === 'corrupt';

const text = (value: Json | undefined) => (typeof value === 'string' ? value : undefined);
const time = (value: Json | undefined) => (typeof value === 'string' ? Date.parse(value) : undefined);
const texts = (value: Json | undefined) =>
  Array.isArray(value) ? value.filter((item) => typeof item === 'string') : [];
const asObject = (value: Json | undefined): JsonObject =>
  value !== null && typeof value === 'object' && !Array.isArray(value) ? (value as JsonObject) : {};

/**
 * Returns the state after all events up to `version`. Users without access to payloads cannot see the plan in
 * the events, so `planned` supplies the steps from the execution record.
 */
export function stateAt(
  events: readonly HistoryEvent[],
  version = Number.POSITIVE_INFINITY,
  planned: readonly StepSummary[] = [],
): State {
  return createReplay(planned)(events, version);
}

/**
 * Returns an incremental `stateAt` for a growing history. A call applies only the events after the previous
 * call's version, and invalidates that call's result.
 */
export function createReplay(planned: readonly StepSummary[]) {
  let state: State | undefined;
  let next = 0;
  return (events: readonly HistoryEvent[], version = Number.POSITIVE_INFINITY): State => {
    if (!state || next === 0 || version < state.version) {
      const at = events[0]?.at ?? 0;
      state = {
        version: 0,
        at,
        createdAt: at,
        status: 'received',
        steps: new Map(),
        finishedItems: new Map(),
        findings: [],
      };
      next = 0;
    }
    for (let entry = events[next]; entry && entry.version <= version; entry = events[++next]) {
      state.version = entry.version;
      state.at = entry.at;
      state.status = entry.status;
      apply(state, entry, planned);
    }
    const isActive = state.status === 'running' || state.status === 'blocked';
    countOpenItems(state);
    return { ...state, status: isActive ? runningOrBlocked(state) : state.status };
  };
}

/** Updates the counts that `applyToItem` does not maintain. */
function countOpenItems(state: State) {
  const steps = [...state.steps.values()];
  for (const { id, batch } of steps) {
    if (!batch) continue;
    batch.failed = steps.filter((one) => one.itemOf === id && !one.undoes && one.status === 'failed').length;
    batch.remaining =
      batch.items - batch.completed - batch.compensated - batch.failed - batch.skipped - batch.dropped.length;
  }
}

/** A run is blocked if it cannot make progress without a vote. */
function runningOrBlocked({ steps }: State): Status {
  const all = [...steps.values()].filter((step) => !isRunningBatch(step)).map(({ status }) => status);
  const isBusy = all.some((status) => ['proposed', 'started', 'waiting', 'retry_wait'].includes(status));
  return !isBusy && all.includes('blocked') ? 'blocked' : 'running';
}

function apply(state: State, entry: HistoryEvent, planned: readonly StepSummary[]) {
  const { data, at } = entry;
  const step = entry.stepId === undefined ? undefined : stepOf(state, entry.stepId);
  switch (entry.event) {
    case 'plan.compiled':
      state.steps = new Map();
      for (const item of (asObject(data.plan).steps as JsonObject[] | undefined) ?? []) {
        const planned = stepOf(state, String(item.id));
        planned.uses = String(item.uses);
        planned.action = String(item.action);
        planned.needs = [...texts(item.needs), ...texts(item.after)];
        planned.when = text(asObject(item.when).cel);
        planned.undoes = text(item.undoes);
        planned.inputs = item.with;
        planned.isBatch = item.batch !== undefined;
        planned.continuesOnFailure = item.continuesOnFailure === true;
      }
      if (state.steps.size === 0) {
        for (const summary of planned) copyPlanFields(stepOf(state, summary.id), summary);
      }
      return;
    case 'plan.rejected':
      state.findings = (data.findings ?? []) as unknown as Finding[];
      close(state, at, true);
      return;
    case 'plan.verified':
      state.policyVersion = text(data.policyVersion);
      for (const [id, verdict] of Object.entries(asObject(data.steps)))
        applyVerdict(stepOf(state, id), asObject(verdict));
      return;
    case 'execution.started':
      for (const one of state.steps.values()) resumeBatch(one, at);
      return;
    case 'execution.held':
      hold(state, (data.held ?? []) as unknown as HeldSteps[]);
      return;
    case 'execution.retry.requested':
      if (texts(data.compensations).length > 0) {
        // The rollback resumes. All other steps keep their outcome.
        for (const id of texts(data.compensations)) {
          reset(stepOf(state, id));
          stepOf(state, id).skippedBecause = undefined;
        }
        return;
      }
      for (const id of texts(data.dropped)) dropItem(state, stepOf(state, id), entry);
      for (const one of state.steps.values()) {
        const isFinished = one.status === 'completed' || one.continued || one.skippedBecause !== undefined;
        if (!isFinished || one.undoes) reset(one);
      }
      return;
    case 'execution.stopping':
      close(state, at, false);
      return;
    case 'execution.completed':
    case 'execution.failed':
      close(state, at, true);
      return;
  }
  if (step?.itemOf) applyToItem(state, step, stepOf(state, step.itemOf), entry);
  else if (step) {
    applyToStep(state, step, entry);
    resumeBatch(step, at);
  }
}

/** A batch starts only once. After a further vote or a retry, it resumes without an event. */
function resumeBatch(step: StepState, at: number) {
  if (!step.isBatch || !['pending', 'proposed', 'permitted'].includes(step.status)) return;
  if (step.block) step.status = 'blocked';
  else if (step.hasBatchStarted) {
    endSpan(step, at);
    step.status = 'started';
    step.spans.push({ kind: 'run', from: at });
  }
}

/** Applies an event to an item or its compensation, and updates the batch in constant time. */
function applyToItem(state: State, item: StepState, parent: StepState, entry: HistoryEvent) {
  const batch = item.undoes ? undefined : parent.batch;
  const count = (change: number) => {
    if (batch && (item.status === 'completed' || item.status === 'compensated')) batch[item.status] += change;
  };
  count(-1);
  applyToStep(state, item, entry);
  count(1);
  if (isDrop(entry)) dropItem(state, item, entry);
  if (batch?.compensated && batch.completed === 0) parent.status = 'compensated';
  const isFinished = ['completed', 'compensated', 'skipped'].includes(item.status);
  (isFinished ? state.steps : state.finishedItems).delete(item.id);
  (isFinished ? state.finishedItems : state.steps).set(item.id, item);
}

function dropItem(state: State, item: StepState, { actorId, data }: HistoryEvent) {
  Object.assign(item, { status: 'skipped', isDropped: true, continued: false });
  state.steps
    .get(item.itemOf ?? '')
    ?.batch?.dropped.push({ stepId: item.id, by: actorId ?? '', reason: text(data.reason) ?? '' });
  state.steps.delete(item.id);
  state.finishedItems.set(item.id, item);
}

function changedApprovers(before: Eligible[], { added, removed }: JsonObject): Eligible[] {
  const gone = new Set(((removed ?? []) as Json[]).map((one) => printJson(one)));
  return [...before.filter((one) => !gone.has(printJson(one))), ...((added ?? []) as unknown as Eligible[])];
}

function applyToStep(state: State, step: StepState, entry: HistoryEvent) {
  const { data, at } = entry;
  switch (entry.event) {
    case 'execution.batch.started':
      clearDelay(step);
      step.status = 'permitted';
      step.block = undefined;
      step.isBatch = true;
      step.hasBatchStarted = true;
      step.batch ??= newProgress(Number(data.items));
      return;
    case 'execution.batch.finished':
      step.block = undefined;
      step.continued = Number(data.failed) > 0;
      endSpan(step, at, step.continued);
      step.status = step.continued ? 'failed' : 'completed';
      for (const item of state.steps.values()) {
        if (item.itemOf === step.id && item.status === 'failed') markContinued(item);
      }
      return;
    case 'execution.step.proposed': {
      clearDelay(step);
      step.status = 'proposed';
      if (data.inputs !== undefined) {
        step.inputs = data.inputs;
        step.areInputsKnown = true;
      }
      const isListFixed = step.hasBatchStarted || step.batch?.dropped.length;
      const items = step.isBatch && !isListFixed && itemInputs(data.inputs);
      if (items) step.batch = newProgress(items.length, items.filter((item) => item === null).length);
      return;
    }
    case 'execution.step.judged':
      applyVerdict(step, data);
      step.status = data.verdict === 'autonomous' ? 'permitted' : 'proposed';
      return;
    case 'execution.step.blocked': {
      const rule = asObject(data.approval);
      endSpan(step, at);
      clearDelay(step);
      step.status = 'blocked';
      step.castVotes = [];
      step.block = {
        id: String(data.blockId),
        since: at,
        expiresAt: time(data.expiresAt),
        eligible: (rule.eligible ?? []) as unknown as Eligible[],
        quorum: Number(rule.quorum ?? 1),
        reason: String(data.reason),
        inputsDigest: text(data.inputsDigest),
        planHash: text(data.planHash),
      };
      step.spans.push({ kind: 'person', from: at });
      return;
    }
    case 'execution.approved':
    case 'execution.rejected': {
      const isApproval = entry.event === 'execution.approved';
      step.castVotes.push({
        by: entry.actorId ?? text(asObject(data.by).id) ?? '',
        via: text(asObject(data.by).via),
        at,
        isApproval,
        note: text(data.note) ?? text(data.reason),
        inputsDigest: text(data.inputsDigest),
        planHash: text(data.planHash),
      });
      const approvers = new Set(step.castVotes.filter((vote) => vote.isApproval).map((vote) => vote.by));
      if (isApproval && approvers.size < (step.block?.quorum ?? 1)) return;
      endSpan(step, at);
      step.status = isApproval ? 'permitted' : 'failed';
      step.block = undefined;
      return;
    }
    case 'execution.step.answered':
      endSpan(step, at);
      step.status = data.confirmed ? 'permitted' : 'failed';
      step.block = undefined;
      return;
    case 'execution.approvers.changed':
      if (step.block) step.block = { ...step.block, eligible: changedApprovers(step.block.eligible, data) };
      return;
    case 'execution.vote.lapsed':
      step.castVotes = step.castVotes.filter((vote) => (vote.via ?? vote.by) !== data.voter);
      // If the quorum had been reached, a new approval request follows.
      if (step.status === 'permitted') step.status = 'pending';
      return;
    case 'execution.step.queued':
      clearDelay(step);
      step.queuedFor = data.limit as unknown as ConcurrencyLimit;
      return;
    case 'execution.step.offered':
      clearDelay(step);
      step.awaitsCaller = true;
      return;
    case 'execution.step.started':
      endSpan(step, at);
      clearDelay(step);
      step.status = 'started';
      step.attempts = Number(data.attempt ?? step.attempts + 1);
      step.error = undefined;
      step.nextAttemptAt = undefined;
      step.block = undefined;
      step.spans.push({ kind: 'run', from: at, attempt: step.attempts, isTakeover: data.takeover === true });
      return;
    case 'execution.question.asked':
      step.questions = [...(step.questions ?? []), { request: data.request }];
      return;
    case 'execution.question.answered': {
      const question = step.questions?.at(-1);
      if (question) question.response = data.response;
      return;
    }
    case 'execution.step.accepted':
      endSpan(step, at);
      step.status = 'waiting';
      step.spans.push({ kind: 'worker', from: at, attempt: step.attempts });
      return;
    case 'execution.step.completed':
      clearDelay(step);
      endSpan(step, at);
      step.status = 'completed';
      step.hasUnknownOutcome = false;
      if (data.output !== undefined) step.output = data.output;
      step.native = data.native;
      step.lastPoll = undefined;
      step.deviations = deviationsOf(data.deviations);
      return;
    case 'execution.step.corrected':
      clearDelay(step);
      endSpan(step, at);
      step.status = 'pending';
      step.block = undefined;
      step.corrected = { by: entry.actorId ?? '', at, reason: text(data.reason) };
      if (data.inputs !== undefined) {
        step.inputs = data.inputs;
        step.areInputsKnown = true;
      }
      return;
    case 'execution.step.reopened':
      for (const item of state.steps.values()) item.continued &&= item.itemOf !== step.id;
      reset(step);
      step.skippedBecause = undefined;
      step.native = undefined;
      step.deviations = [];
      return;
    case 'execution.step.resolved': {
      const resolution = data.resolution as Resolution;
      step.resolved = { by: entry.actorId ?? '', at, resolution, reason: text(data.reason) };
      if (resolution !== 'retry') step.hasUnknownOutcome = false;
      const continues = step.continuesOnFailure && !step.itemOf;
      if (resolution === 'not_done' && continues && step.status === 'failed') markContinued(step);
      if (resolution === 'done') {
        clearDelay(step);
        step.status = 'completed';
        step.error = undefined;
        step.native = undefined;
        if (data.output !== undefined) step.output = data.output;
      }
      return;
    }
    case 'execution.step.failed': {
      clearDelay(step);
      const isPoll = data.errorCode === POLL_PENDING;
      const message = text(data.errorMessage);
      endSpan(step, at, !isPoll);
      step.error = isPoll ? undefined : { code: String(data.errorCode), message };
      step.lastPoll = isPoll || data.polled ? { message, output: asObject(data.polled).output } : undefined;
      step.native = data.native;
      step.hasUnknownOutcome = data.outcome === 'unknown';
      step.nextAttemptAt = time(data.nextAttemptAt);
      step.status = step.nextAttemptAt === undefined ? 'failed' : 'retry_wait';
      if (step.nextAttemptAt !== undefined) step.spans.push({ kind: isPoll ? 'poll' : 'retry', from: at });
      else if (step.continuesOnFailure && entry.status !== 'stopping') markContinued(step);
      return;
    }
    case 'execution.step.skipped':
      clearDelay(step);
      step.status = 'skipped';
      step.skippedBecause = text(data.reason);
      return;
    case 'execution.step.compensated':
      step.status = 'compensated';
      return;
  }
}

function markContinued(step: StepState) {
  step.continued = true;
  // Only a read continues after an unknown outcome, and it has no effect to resolve.
  step.hasUnknownOutcome = false;
}

/** A compensation step is displayed only once the rollback reaches it. */
export const isVisibleStep = (step: StepState) =>
  !step.undoes ||
  step.attempts > 0 ||
  step.spans.length > 0 ||
  step.status === 'proposed' ||
  step.skippedBecause !== undefined;

function stepOf(state: State, id: string): StepState {
  let step = findStep(state, id);
  if (!step) {
    step = {
      id,
      uses: '',
      action: '',
      needs: [],
      status: 'pending',
      attempts: 0,
      spans: [],
      castVotes: [],
      reasons: [],
      policyIds: [],
      ...itemFields(state, id),
    };
    state.steps.set(id, step);
  }
  return step;
}

/** The stored plan has no items. `pay-17` derives its fields from `pay`, and `pay-undo-17` from `pay-undo`. */
function itemFields({ steps }: State, id: string): Partial<StepState> {
  const [, prefix = '', index] = /^(.+)-(\d+)$/.exec(id) ?? [];
  const template = steps.get(prefix);
  const parent = steps.get(template?.undoes ?? prefix);
  if (!template || !parent?.isBatch) return {};
  const fields = { uses: template.uses, action: template.action, itemOf: parent.id };
  return template.undoes
    ? { ...fields, undoes: `${parent.id}-${index}`, inputs: template.inputs }
    : { ...fields, inputs: itemInputs(parent.inputs)?.[Number(index)], areInputsKnown: true };
}

/** Copies the fields that do not change while a plan runs. */
function copyPlanFields(step: StepState, summary: StepSummary) {
  step.uses = summary.uses;
  step.itemOf = summary.itemOf ?? undefined;
  step.isBatch = Boolean(summary.batch);
  if (summary.batch) step.batch = newProgress(summary.batch.items, summary.batch.skipped);
  step.continuesOnFailure = summary.continued === true;
  step.action = summary.action;
  step.needs = [...(summary.needs ?? []), ...(summary.after ?? [])];
  step.when = summary.when ?? undefined;
  step.undoes = summary.undoes ?? undefined;
  step.skippedBecause = summary.skippedBecause ?? undefined;
  step.reasons = summary.reasons ?? [];
  step.tier = summary.tier ?? undefined;
  step.verdict = summary.verdict ?? undefined;
  step.needsConfirmation = summary.confirmation !== undefined;
}

function applyVerdict(step: StepState, verdict: JsonObject) {
  step.verdict = verdict.verdict as Verdict;
  step.needsConfirmation = verdict.confirmation !== undefined;
  step.tier = verdict.tier as RiskTier;
  step.reasons = texts(verdict.reasons);
  step.policyIds = texts(verdict.policyIds);
}

/** Sets the hold of each listed step, and clears it on all other steps. */
function hold(state: State, held: readonly HeldSteps[]) {
  for (const step of state.steps.values()) step.hold = undefined;
  for (const { hold, steps } of held) {
    for (const id of steps)
      Object.assign(stepOf(state, id), { hold, queuedFor: undefined, awaitsCaller: undefined });
  }
}

/** Forgets the hold, concurrency limit or caller that the step was waiting for. */
function clearDelay(step: StepState) {
  step.hold = undefined;
  step.queuedFor = undefined;
  step.awaitsCaller = undefined;
}

function endSpan(step: StepState, at: number, isFailed = false) {
  const last = step.spans.at(-1);
  if (!last || last.to !== undefined) return;
  last.to = at;
  if (isFailed) last.isFailed = true;
}

function reset(step: StepState) {
  step.continued = false;
  step.lastPoll = undefined;
  clearDelay(step);
  step.status = 'pending';
  step.error = undefined;
  step.block = undefined;
}

/** Ends all waits. When the execution finishes, steps that have not started will never run. */
function close(state: State, at: number, isEnd: boolean) {
  for (const step of state.steps.values()) {
    const isRunning = step.status === 'started' || step.status === 'waiting';
    if (isRunning && !isEnd && !step.isBatch) continue;
    endSpan(step, at, isRunningBatch(step));
    step.block = undefined;
    clearDelay(step);
    if (
      (isEnd || step.status === 'blocked' || step.hasBatchStarted) &&
      !['completed', 'failed', 'compensated'].includes(step.status)
    ) {
      step.status = step.status === 'retry_wait' || step.hasBatchStarted ? 'failed' : 'skipped';
    }
  }
}

/** Builds the state from `execution.get`, for users who cannot read the events. */
export function stateOfRecord(record: ExecutionRecord): State {
  const state: State = {
    version: record.version ?? 0,
    at: Date.parse(record.updatedAt),
    createdAt: Date.parse(record.createdAt),
    status: record.status,
    steps: new Map(),
    finishedItems: new Map(),
    findings: record.findings ?? [],
    policyVersion: record.policyVersion,
  };
  for (const summary of record.steps ?? []) {
    const step = stepOf(state, summary.id);
    const { approval } = summary;
    copyPlanFields(step, summary);
    Object.assign(step, {
      status: summary.status,
      attempts: summary.attempts,
      queuedFor: summary.queued?.limit,
      awaitsCaller: summary.awaitsCaller ?? undefined,
      batch: summary.batch ?? undefined,
      continued: summary.continued === true,
      hasUnknownOutcome: Boolean(summary.mayHaveBeenDone),
      lastPoll:
        summary.errorCode === POLL_PENDING ? { message: summary.errorMessage ?? undefined } : undefined,
      error:
        summary.errorCode && summary.errorCode !== POLL_PENDING
          ? { code: summary.errorCode, message: summary.errorMessage ?? undefined }
          : undefined,
    });
    const { resolved } = summary;
    if (resolved) step.resolved = { ...resolved, at: Date.parse(resolved.at) };
    const [blockedAt, startedAt, endedAt] = [summary.blockedAt, summary.startedAt, summary.endedAt].map(
      (at) => (at ? Date.parse(at) : undefined),
    );
    const span = (kind: SpanKind, from: number | undefined, to: number | undefined) => {
      if (from !== undefined) step.spans.push(to === undefined ? { kind, from } : { kind, from, to });
    };
    span('person', blockedAt, startedAt ?? endedAt);
    span('run', startedAt, endedAt);
    step.castVotes = (summary.votes ?? []).map(({ by, approves, at }) => ({
      by,
      isApproval: approves,
      at: Date.parse(at),
    }));
    if (approval) {
      step.block = {
        id: approval.blockId,
        since: blockedAt ?? Date.parse(record.updatedAt),
        expiresAt: Date.parse(approval.expiresAt),
        eligible: approval.eligible,
        quorum: approval.quorum,
        reason: approval.reason,
      };
    }
  }
  hold(state, record.held ?? []);
  return state;
}

/** Whether any field of an event contains the search text. */
export function mentions(entry: HistoryEvent, query: string): boolean {
  return `${entry.event} ${entry.actorId ?? ''} ${entry.stepId ?? ''} ${printJson(entry.data)}`
    .toLowerCase()
    .includes(query.toLowerCase());
}

export interface Deviation {
  path: string;
  message: string;
}

function deviationsOf(value: Json | undefined): Deviation[] {
  return (Array.isArray(value) ? value : []).map((item) => {
    const { path, message } = item as JsonObject;
    return { path: text(path) ?? '', message: text(message) ?? '' };
  });
}
