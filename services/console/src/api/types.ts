/** The fields of the public API that the console reads. Older servers may omit the optional ones. */
import type { ExactNumber, Json, JsonObject } from './json';

export type Status =
  | 'received'
  | 'awaiting_draft'
  | 'drafted'
  | 'compiled'
  | 'verified'
  | 'running'
  | 'paused'
  | 'stopping'
  | 'completed'
  | 'failed'
  | 'rejected'
  | 'blocked'
  | 'corrupt';
export type WaitingFor =
  'draft' | 'start' | 'approval' | 'resume' | 'retry' | 'completion' | 'time' | 'hold' | 'signal';
export type RiskTier = 'low' | 'medium' | 'high' | 'blocked';
export type Verdict = 'autonomous' | 'assist' | 'blocked';
export type Mode = 'autonomous' | 'assist' | 'observe';
export type StepStatus =
  | 'pending'
  | 'proposed'
  | 'permitted'
  | 'blocked'
  | 'started'
  | 'waiting'
  | 'retry_wait'
  | 'completed'
  | 'failed'
  | 'skipped'
  | 'compensated';

export interface Me {
  id: string;
  type: string;
  workspace: string;
  grants: string[];
}

export type Eligible = { grant: string } | { principal: string };

export interface Vote {
  by: string;
  approvedAt: string;
}

export interface DeputyPeriod {
  who: Eligible;
  from: string;
  until: string;
}

export interface OpenApproval {
  blockId: string;
  deputies?: DeputyPeriod[] | null;
  eligible: Eligible[];
  /** Principals who cannot approve because they wrote or changed the inputs. */
  excluded?: string[] | null;
  expiresAt: string;
  inputsDigest: string;
  planHash: string;
  planHashRequired: boolean;
  quorum: number;
  reason: string;
  votes: Vote[];
}

export type Resolution = 'done' | 'not_done' | 'retry';

export interface StepSummary {
  id: string;
  uses: string;
  action: string;
  status: StepStatus;
  attempts: number;
  approval?: OpenApproval | null;
  errorCode?: string | null;
  errorMessage?: string | null;
  mayHaveBeenDone?: { message: string; since: string; attempts: number[] } | null;
  nextAttemptAt?: string | null;
  reasons?: string[];
  tier?: RiskTier | null;
  verdict?: Verdict | null;
  blockedAt?: string | null;
  startedAt?: string | null;
  endedAt?: string | null;
  needs?: string[] | null;
  after?: string[] | null;
  when?: string | null;
  /** The step that this step compensates if the run fails. */
  undoes?: string | null;
  skippedBecause?: string | null;
  votes?: { by: string; approves: boolean; at: string }[] | null;
  awaitedSignal?: string | null;
  mayResolve?: boolean | null;
  outputDeviations?: number | null;
  resolved?: { resolution: Resolution; by: string; at: string; reason: string } | null;
}

export interface Failure {
  code: string;
  message?: string | null;
  stepId?: string | null;
}

export interface Finding {
  code: string;
  message: string;
  path: string;
}

export interface ExecutionRecord {
  executionId: string;
  status: Status;
  createdAt: string;
  updatedAt: string;
  actor?: { id: string; type: string; via?: string | null } | null;
  callerDisconnectedAt?: string | null;
  channelKey?: string | null;
  schedule?: { id: string; at: string; after?: string | null } | null;
  deadlineAt?: string | null;
  failure?: Failure | null;
  findings?: Finding[];
  mayHaveBeenDone?: string[];
  mayRetry?: boolean | null;
  /** The compensation steps that a retry runs again. */
  unfinishedCompensations?: string[] | null;
  mode?: Mode | null;
  planHash?: string | null;
  planId?: string | null;
  policyVersion?: string | null;
  riskTier?: RiskTier | null;
  runId?: string | null;
  start?: 'auto' | 'manual' | null;
  steps?: StepSummary[];
  text?: string | null;
  verdict?: Verdict | null;
  version?: number | null;
  waitingFor?: WaitingFor[];
  /** The holds that block its steps. */
  held?: HeldSteps[] | null;
  comments?: Comment[] | null;
}

export interface Comment {
  by: string;
  at: string;
  text: string;
}

/** Describes what an execution is waiting for, or how it finished. Older servers omit it. */
export interface Explanation {
  kind: string;
  text: string;
  next?: string | null;
  operations: string[];
  stepId?: string | null;
  since?: string | null;
  until?: string | null;
}

export interface ExecutionResponse {
  execution: ExecutionRecord;
  explanation?: Explanation[] | null;
  values?: { stepId: string; inputs?: Json }[] | null;
}

export interface Incident {
  incidentId: string;
  status: 'open' | 'resolved';
  code: string;
  cause: string;
  about: string;
  service: string;
  raisedAt: string;
  advice?: string | null;
  executionId?: string | null;
  resolvedAt?: string | null;
  resolvedBy?: string | null;
  reason?: string | null;
}

/** Prevents new work from starting in its scope: `all`, `skill:…`, `publisher:…` or `actor:…`. */
export interface Hold {
  scope: string;
  everywhere?: boolean;
  placedBy: string;
  placedAt: string;
  reason?: string | null;
}

/** An intent that is submitted on a recurring schedule. */
export interface Schedule {
  scheduleId: string;
  cron: string;
  timeZone: string;
  text: string;
  owner: string;
  next: string[];
  lastRun?: { executionId: string; at: string; status: Status } | null;
  disabledAt?: string | null;
  disabledBy?: string | null;
  disabledBecause?: string | null;
}

export interface HeldSteps {
  hold: Hold;
  steps: string[];
}

export interface ServiceHealth {
  service: string;
  state: 'running' | 'away' | 'unknown';
  connections?: number | null;
  waiting?: number | null;
  underWay?: number | null;
  behind?: number | null;
  reasons?: Record<string, string> | null;
}

export interface ExecutionSummary {
  executionId: string;
  status: Status;
  updatedAt: string;
  createdAt?: string | null;
  actorId?: string | null;
  channelKey?: string | null;
  errorCode?: string | null;
  mayHaveBeenDone?: boolean | null;
  mode?: Mode | null;
  riskTier?: RiskTier | null;
  text?: string | null;
  verdict?: Verdict | null;
  waitingFor?: WaitingFor[];
}

export interface Page<T> {
  items: T[];
  total: number;
  nextCursor?: string | null;
  position?: string | null;
}

export interface FieldChange {
  path: string;
  before?: Json;
  after?: Json;
}

export interface InputChange {
  kind: 'correction' | 'output' | 'signal';
  stepId: string;
  by: string;
  at: string;
  reason?: string | null;
  fields?: FieldChange[] | null;
  hasMoreFields?: boolean | null;
}

export interface EarlierEffect {
  status: SimilarStep['status'];
  at: string;
  amountText?: string | null;
}

export interface SimilarStep {
  executionId: string;
  stepId: string;
  since: string;
  status: 'waiting' | 'started' | 'completed' | 'may_have_been_done';
}

export interface ApprovalSummary {
  executionId: string;
  stepId: string;
  approval: OpenApproval;
  mayVote: boolean;
  openedAt: string;
  riskTier: RiskTier;
  action?: string | null;
  actorId?: string | null;
  alike?: SimilarStep[];
  callerDisconnectedAt?: string | null;
  /** Formatted by the server. The console never formats money. */
  amountText?: string | null;
  changes?: InputChange[] | null;
  earlierEffects?: EarlierEffect[] | null;
  /** The last five comments. */
  comments?: Comment[] | null;
  commentCount?: number | null;
  inputs?: Json;
  inputsAreCut?: boolean | null;
  text?: string | null;
  uses?: string | null;
}

export interface TraceEntry {
  timestamp: string;
  stage: string;
  status: Status;
  event?: string | null;
  eventId?: string | null;
  version?: number | null;
  actorId?: string | null;
  service?: string | null;
  stepId?: string | null;
  hash?: string | null;
  metadata?: JsonObject | null;
  payload?: JsonObject | null;
}

export interface DecidingPolicy {
  id: string;
  effect?: string | null;
  file?: string | null;
  text?: string | null;
  annotations?: Record<string, string>;
  steps?: string[];
}

export interface PolicyExplanation {
  policies?: DecidingPolicy[];
  policyVersion: string;
  reasons?: string[];
  riskTier: RiskTier;
  verdict: Verdict;
}

export interface BundleSummary {
  hash: string;
  status: 'active' | 'refused' | 'requested' | 'replaced';
  requestedAt: string;
  requestedBy: string;
  answeredAt?: string | null;
  replacedAt?: string | null;
}

export interface Bundle {
  policies?: Record<string, string>;
  schema?: string;
  thresholds?: Record<string, number | ExactNumber>;
  trust?: { publishers?: { id: string; provenances: string[]; keys: unknown[] }[] };
}

export interface StepVerdict {
  verdict: Verdict;
  tier: RiskTier;
}

export interface ChangedVerdict {
  executionId: string;
  createdAt: string;
  change: 'looser' | 'stricter';
  steps: Record<string, { was: StepVerdict; now: StepVerdict }>;
}

/** The verdicts that a candidate bundle returns for recorded plans. */
export interface Simulation {
  hash: string;
  judged: number;
  provisional: number;
  changed: ChangedVerdict[];
  notJudged: { executionId: string; reason: string }[];
  nextCursor?: string | null;
}

export type DeclaredRisk = 'low' | 'medium' | 'high';

export interface ActionSummary {
  action: string;
  skillKey: string;
  uses: string;
  version: string;
  description?: string | null;
  effect: 'read' | 'write' | 'external' | 'money' | 'irreversible';
  risk: DeclaredRisk;
  labels: string[];
  input: Json;
  output: Json;
  isServed?: boolean | null;
}

export interface SkillSummary {
  skillKey: string;
  version: string;
  status: 'installed' | 'rejected' | 'disabled' | 'requested';
  verified: boolean;
  installedAt?: string | null;
  publisher?: string | null;
  provenance?: string | null;
  manifestDigest?: string | null;
}

/** An event of a live feed. */
export interface FeedEvent {
  id: string;
  type: string;
  time: string;
  source: string;
  correlationid: string;
  aggregateversion: string;
  eventhash?: string;
  status?: Status;
  data: JsonObject;
}
