/** The API types, derived from the output of `shared/sdk/generate.py`. */
import type * as Api from '../../../../../shared/sdk/typescript/src/operations';
import type { ExactNumber, Json, JsonObject } from './json';

/** Fields whose 64-bit integers can exceed the precision of a double. */
type ExactField = 'thresholds' | 'minor';

/** A generated type as `parseJson` returns it: untyped values are `Json`, and large integers are exact. */
type Parsed<T, Exact = never> = unknown extends T
  ? Json
  : T extends number
    ? T | Exact
    : T extends object
      ? { [Field in keyof T]: Parsed<T[Field], Field extends ExactField ? ExactNumber : Exact> }
      : T;

type Outputs = { [Name in keyof Api.Operations]: Parsed<Api.Operations[Name]['output']> } & {
  'service.me': Me;
  'service.session.ways': SignInOptions;
};

export type Operation = keyof Outputs;

/** The response body of an operation. */
export type Output<Name extends Operation> = Outputs[Name];

export type ActionSummary = Parsed<Api.ActionSummary>;
export type Amount = Parsed<Api.Amount>;
export type ApprovalSummary = Parsed<Api.ApprovalSummary>;
export type BatchProgress = Parsed<Api.BatchProgress>;
export type Bundle = Parsed<Api.Bundle>;
export type BundleSummary = Parsed<Api.BundleSummary>;
export type CallSummary = Parsed<Api.CallSummary>;
export type ChangedVerdict = Parsed<Api.ChangedVerdict>;
export type Comment = Parsed<Api.Comment>;
export type ConcurrencyLimit = Parsed<Api.ConcurrencyLimit>;
export type DeclaredRisk = Parsed<Api.DeclaredRisk>;
export type DeputyPeriod = Parsed<Api.DeputyPeriod>;
export type EarlierEffect = Parsed<Api.EarlierEffect>;
export type Eligible = Parsed<Api.Eligible>;
export type ExecutionRecord = Parsed<Api.ExecutionRecord>;
export type ExecutionSummary = Parsed<Api.ExecutionSummary>;
export type Explanation = Parsed<Api.Explained>;
export type FieldChange = Parsed<Api.FieldChange>;
export type Finding = Parsed<Api.Finding>;
export type HeldSteps = Parsed<Api.HeldSteps>;
export type Hold = Parsed<Api.Hold>;
export type Incident = Parsed<Api.IncidentSummary>;
export type Evidence = Parsed<Api.Evidence>;
export type InputOrigin = Parsed<Api.InputOrigin>;
export type InputChange = Parsed<Api.InputChange>;
export type Mode = Parsed<Api.Mode>;
export type MoneyInput = Api.MoneyInput;
export type OpenApproval = Parsed<Api.OpenApproval>;
export type Outcome = Parsed<Api.Outcome>;
export type Resolution = Parsed<Api.Resolution>;
export type RiskTier = Parsed<Api.RiskTier>;
export type Schedule = Parsed<Api.ScheduleSummary>;
export type Sentence = Parsed<Api.Sentence>;
export type ServiceHealth = Parsed<Api.ServiceHealth>;
export type SimilarRejection = Parsed<Api.SimilarRejection>;
export type SimilarStep = Parsed<Api.AlikeStep>;
export type Simulation = Parsed<Api.PolicySimulateOutput>;
export type SkillSummary = Parsed<Api.SkillSummary>;
export type StandingApproval = Parsed<Api.StandingApproval>;
export type StandingRequest = Api.StandingRequest;
export type Status = Parsed<Api.Status>;
export type StepStatus = Parsed<Api.StepStatus>;
export type StepSummary = Parsed<Api.StepSummary>;
export type StepVerdict = Parsed<Api.StepVerdict>;
export type TaskExecution = Parsed<Api.TaskExecution>;
export type TaskOverview = Parsed<Api.TaskOverview>;
export type TaskRead = Parsed<Api.TaskRead>;
export type TaskRecord = Parsed<Api.TaskRecord>;
export type TraceEntry = Parsed<Api.TraceEntry>;
export type UntrustedSkill = Parsed<Api.UntrustedSkill>;
export type Verdict = Parsed<Api.Verdict>;

// The OpenAPI document has no named schema for the following types.

/** The signed-in principal. */
export interface Me {
  id: string;
  type: string;
  workspace: string;
  grants: string[];
}

/** The available sign-in methods and the browser's sessions. */
export interface SignInOptions {
  methods: string[];
  /** The names of identity providers. */
  providers?: string[];
  /** Why the last sign-in at a provider failed. */
  failure?: string;
  /** The workspaces that this browser is signed in to. */
  workspaces?: string[];
  /** The workspace of the latest sign-in. */
  latest?: string;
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
