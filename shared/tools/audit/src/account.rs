//! The audit report of an execution: the requester, the policies that were evaluated, the inputs of each step, and
//! the votes.

mod text;

use std::collections::{BTreeMap, VecDeque};

use compiler::binding::{self, StepResult};
use contracts::{
    batch::{ItemRef, item_inputs},
    canonical::Digest,
    event::Event,
    events::{
        executor::{LapseCause, StepBlocked},
        intake::StepAnswered,
        planner::PlanCompiled,
    },
    facts::{Actor, StepVerdict, is_digest_of},
    ids::{BlockId, StepId, WorkspaceId},
    operations::execution::{ExecutionRecord, StepSummary},
    plan::{Mode, RiskTier, Verdict},
    record::RecordedEvent,
    task::StandingRequest,
    time::Timestamp,
};
use domain::record;
use serde::Serialize;
use serde_json::Value;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AuditReport {
    #[serde(rename = "asked", skip_serializing_if = "Option::is_none")]
    request: Option<Request>,
    #[serde(skip_serializing_if = "Option::is_none")]
    plan: Option<PlanRecord>,
    #[serde(skip_serializing_if = "Option::is_none")]
    verdict: Option<PlanEvaluation>,
    steps: Vec<Step>,
    votes: Vec<Vote>,
    /// The answers of the task's end user.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    answers: Vec<StepAnswered>,
    /// The status after the last event of the execution.
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    failure: Option<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Request {
    by: Actor,
    text: String,
    mode: Mode,
    at: Timestamp,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PlanRecord {
    plan_hash: Digest,
    at: Timestamp,
    source: Value,
}

/// The verdict on the plan and the policy version that produced it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PlanEvaluation {
    verdict: Verdict,
    risk_tier: RiskTier,
    at: Timestamp,
    #[serde(flatten)]
    policy: AppliedPolicy,
}

/// The policy that produced a verdict.
#[derive(Clone, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct AppliedPolicy {
    #[serde(skip_serializing_if = "Option::is_none")]
    policy_version: Option<Digest>,
    /// Who activated this policy version, and when.
    #[serde(skip_serializing_if = "Option::is_none")]
    policy_activated: Option<PolicyActivation>,
}

#[derive(Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct PolicyActivation {
    by: Actor,
    at: Timestamp,
}

/// The policy activations of a catalog.
#[derive(Default)]
pub struct Activations {
    /// The requests that the verifier has not decided yet, oldest first.
    requested: BTreeMap<(WorkspaceId, Digest), VecDeque<PolicyActivation>>,
    /// The accepted requests, by the catalog sequence at which they took effect.
    accepted: BTreeMap<(WorkspaceId, Digest), BTreeMap<u64, PolicyActivation>>,
}

impl Activations {
    /// Applies the catalog event with this sequence number. Ignores all events but those of activations.
    pub fn apply(&mut self, sequence: u64, recorded: &RecordedEvent) {
        let key = |hash| (recorded.subject.aggregate.workspace().clone(), hash);
        let mut take = |hash| self.requested.get_mut(&key(hash))?.pop_front();
        if let Event::PolicyActivated(event) = &recorded.event {
            let request = take(event.hash);
            let accepted = self.accepted.entry(key(event.hash)).or_default();
            accepted.extend(request.map(|it| (sequence, it)));
        } else if let Event::PolicyRefused(event) = &recorded.event {
            take(event.hash);
        } else if let Event::PolicyActivationRequested(event) = &recorded.event {
            let requests = self.requested.entry(key(event.hash)).or_default();
            requests.push_back(PolicyActivation {
                by: event.by.clone(),
                at: event.requested_at,
            });
        }
    }

    /// Returns the policy of a verdict that used the catalog up to `sequence`.
    fn policy(
        &self,
        workspace: &WorkspaceId,
        hash: Option<Digest>,
        sequence: u64,
    ) -> AppliedPolicy {
        let accepted = hash.and_then(|hash| self.accepted.get(&(workspace.clone(), hash)));
        let in_force = accepted.and_then(|it| it.range(..=sequence).next_back());
        AppliedPolicy {
            policy_version: hash,
            policy_activated: in_force.map(|(_, it)| it.clone()),
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Step {
    #[serde(flatten)]
    summary: StepSummary,
    /// The policies that determined the step's verdict.
    policy_ids: Vec<String>,
    /// The policy of the step's latest verdict.
    #[serde(flatten)]
    policy: AppliedPolicy,
    /// The inputs with all output references resolved. Secrets appear by name only.
    #[serde(skip_serializing_if = "Option::is_none")]
    inputs: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    output: Option<Value>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Vote {
    step_id: StepId,
    approves: bool,
    by: Actor,
    at: Timestamp,
    /// The reason the step required approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    inputs_digest: Option<Digest>,
    #[serde(skip_serializing_if = "Option::is_none")]
    inputs: Option<Value>,
    /// The items of the batch that had been dropped before the vote. `inputs` still lists them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    dropped: Vec<StepId>,
    /// True if the voter's client specified the digest of the inputs that it displayed.
    names_inputs: bool,
    names_plan: bool,
    /// The voter's note or rejection reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
    /// Present if the approval also covers later calls of the task.
    #[serde(skip_serializing_if = "Option::is_none")]
    standing: Option<StandingRequest>,
    /// Present if the vote stopped counting before it was used.
    #[serde(skip_serializing_if = "Option::is_none")]
    lapsed: Option<LapseCause>,
    #[serde(skip)]
    lapse_reason: Option<String>,
}

/// The state folded from the events read so far.
#[derive(Default)]
struct ReportBuilder<'a> {
    request: Option<Request>,
    plan: Option<&'a PlanCompiled>,
    verdict: Option<PlanEvaluation>,
    activations: Activations,
    rules: BTreeMap<StepId, (&'a StepVerdict, AppliedPolicy)>,
    inputs: BTreeMap<Digest, Value>,
    /// The digest of each step's latest inputs.
    input_digests: BTreeMap<StepId, Digest>,
    /// The results of finished steps.
    outputs: BTreeMap<StepId, StepResult<'a>>,
    blocks: BTreeMap<BlockId, &'a StepBlocked>,
    votes: Vec<Vote>,
    answers: Vec<StepAnswered>,
}

impl AuditReport {
    /// Masks the inputs and outputs before they are truncated for display. Returns whether any contained a secret.
    pub fn mask_values(&mut self, secrets: &masking::Secrets) -> bool {
        let mut is_masked = false;
        for step in &mut self.steps {
            is_masked |= step.inputs.as_mut().is_some_and(|it| secrets.mask_data(it));
            is_masked |= step
                .output
                .as_mut()
                .is_some_and(|it| secrets.mask_result(it));
        }
        for inputs in self.votes.iter_mut().filter_map(|it| it.inputs.as_mut()) {
            is_masked |= secrets.mask_data(inputs);
        }
        is_masked
    }

    /// Builds the report from all events of the execution, in log order.
    pub fn build(activations: Activations, execution: &[RecordedEvent]) -> Self {
        let mut builder = ReportBuilder {
            activations,
            ..ReportBuilder::default()
        };
        for recorded in execution {
            builder.apply(recorded.subject.aggregate.workspace(), &recorded.event);
        }
        let state = domain::execution::Execution::fold(execution);
        let record = state
            .valid_state()
            .map(|it| record::record(&it.with_all_items()))
            .or_else(|| record::from_events(execution));
        builder.finish(record)
    }
}

impl<'a> ReportBuilder<'a> {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the execution record already covers the other events"
    )]
    fn apply(&mut self, workspace: &WorkspaceId, event: &'a Event) {
        match event {
            Event::IntentReceived(event) => {
                self.request = Some(Request {
                    by: event.actor.clone(),
                    text: event.text.clone(),
                    mode: event.mode,
                    at: event.received_at,
                });
            }
            Event::PlanCompiled(event) => self.plan = Some(event),
            Event::PlanVerified(event) => {
                let policy =
                    self.activations
                        .policy(workspace, event.policy_version, event.catalogue);
                for (step, verdict) in &event.steps {
                    self.rules.insert(step.clone(), (verdict, policy.clone()));
                }
                self.verdict = Some(PlanEvaluation {
                    verdict: event.verdict,
                    risk_tier: event.risk_tier,
                    at: event.verified_at,
                    policy,
                });
            }
            Event::StepProposed(event) => {
                self.inputs
                    .insert(event.inputs_digest, event.inputs.clone());
            }
            Event::StepJudged(event) => {
                self.record_inputs(&event.step_id, event.inputs_digest);
                let policy =
                    self.activations
                        .policy(workspace, event.policy_version, event.catalogue);
                self.rules
                    .insert(event.step_id.clone(), (&event.verdict, policy));
            }
            Event::StepBlocked(event) => {
                self.record_inputs(&event.step_id, event.inputs_digest);
                self.blocks.insert(event.block_id, event);
            }
            Event::StepStarted(event) => self.record_inputs(&event.step_id, event.inputs_digest),
            Event::StepCompleted(event) => {
                let output = StepResult::Output(&event.output);
                self.outputs.insert(event.step_id.clone(), output);
            }
            Event::StepSkipped(event) => {
                self.outputs
                    .insert(event.step_id.clone(), StepResult::Skipped);
            }
            Event::StepResolved(event) => {
                if let Some(output) = &event.output {
                    let output = StepResult::Output(output);
                    self.outputs.insert(event.step_id.clone(), output);
                }
            }
            Event::ExecutionApproved(event) => {
                let vote = Vote {
                    note: event.note.clone(),
                    standing: event.standing.clone(),
                    names_inputs: event.inputs_digest.is_some(),
                    names_plan: event.plan_hash.is_some(),
                    ..self.vote(&event.step_id, event.block_id, &event.by, event.approved_at)
                };
                self.votes.push(vote);
            }
            Event::StepAnswered(event) => self.answers.push(StepAnswered::clone(event)),
            Event::VoteLapsed(event) => {
                let mut votes = self.votes.iter_mut();
                let vote = votes.rfind(|it| {
                    it.step_id == event.step_id && *it.by.acting_principal() == event.voter
                });
                if let Some(vote) = vote {
                    vote.lapsed = Some(event.cause);
                    vote.lapse_reason = Some(event.describe());
                }
            }
            Event::ExecutionRejected(event) => {
                let vote = Vote {
                    approves: false,
                    note: Some(event.reason.clone()),
                    names_inputs: event.inputs_digest.is_some(),
                    names_plan: event.plan_hash.is_some(),
                    ..self.vote(&event.step_id, event.block_id, &event.by, event.rejected_at)
                };
                self.votes.push(vote);
            }
            _ => {}
        }
    }

    /// Records the digest of a step's inputs. If no event contained the inputs themselves, reconstructs them from
    /// the plan and the earlier outputs, and stores them only if they match the digest.
    fn record_inputs(&mut self, step: &StepId, digest: Digest) {
        self.input_digests.insert(step.clone(), digest);
        if self.inputs.contains_key(&digest) {
            return;
        }
        let steps = self.plan.into_iter().flat_map(|plan| &plan.plan.steps);
        let Some(planned) = steps.into_iter().find(|planned| planned.id == *step) else {
            return;
        };
        let inputs = binding::resolve(&planned.with, |id| self.outputs.get(id).copied());
        if let Some(inputs) = inputs.ok().filter(|it| is_digest_of(&digest, it)) {
            self.inputs.insert(digest, inputs);
        }
    }

    fn vote(&self, step: &StepId, block: BlockId, by: &Actor, at: Timestamp) -> Vote {
        let block = self.blocks.get(&block);
        let digest = block.map(|block| block.inputs_digest);
        let inputs = digest.and_then(|digest| self.inputs.get(&digest));
        // The rejection of an item responds to the request of its batch.
        let item =
            ItemRef::parse(step).filter(|item| block.is_some_and(|it| it.step_id == item.batch));
        let rejected = self
            .votes
            .iter()
            .filter(|it| !it.approves)
            .map(|it| &it.step_id);
        Vote {
            step_id: step.clone(),
            approves: true,
            by: by.clone(),
            at,
            reason: block.map(|block| block.reason.clone()),
            inputs_digest: digest,
            inputs: item
                .map_or(inputs, |item| item_inputs(inputs?).get(item.index as usize))
                .cloned(),
            dropped: rejected
                .filter(|id| ItemRef::parse(id).is_some_and(|it| it.batch == *step))
                .cloned()
                .collect(),
            names_inputs: false,
            names_plan: false,
            note: None,
            standing: None,
            lapsed: None,
            lapse_reason: None,
        }
    }

    fn finish(self, record: Option<ExecutionRecord>) -> AuditReport {
        let status = record.as_ref().map(|record| record.status.as_str());
        let failure = record.as_ref().and_then(|record| record.failure.as_ref());
        let failure = failure.map(|it| it.message.clone().unwrap_or_else(|| it.code.clone()));
        let steps = record.and_then(|record| record.steps).unwrap_or_default();
        let steps = steps.into_iter().map(|summary| {
            let rule = self.rules.get(&summary.id);
            let digest = self.input_digests.get(&summary.id);
            Step {
                policy_ids: rule
                    .map(|(it, _)| it.policy_ids.clone())
                    .unwrap_or_default(),
                policy: rule.map(|(_, it)| it.clone()).unwrap_or_default(),
                inputs: digest.and_then(|digest| self.inputs.get(digest).cloned()),
                output: match self.outputs.get(&summary.id) {
                    Some(StepResult::Output(output)) => Some((*output).clone()),
                    Some(
                        StepResult::Skipped | StepResult::Failed(_) | StepResult::Partial { .. },
                    )
                    | None => None,
                },
                summary,
            }
        });
        AuditReport {
            steps: steps.collect(),
            request: self.request,
            plan: self.plan.map(|plan| PlanRecord {
                plan_hash: plan.deterministic_hash,
                at: plan.compiled_at,
                source: serde_json::to_value(&plan.source).unwrap_or_default(),
            }),
            verdict: self.verdict,
            votes: self.votes,
            answers: self.answers,
            status,
            failure,
        }
    }
}
