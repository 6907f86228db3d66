//! Determines what the verifier must evaluate for an execution, and turns its verdicts into events. The policy
//! engine does the evaluation itself.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use compiler::{binding::memory_size, rules::Rules};
use contracts::{
    canonical::Digest,
    event::Event,
    events::{
        RULES_VERSION,
        planner::{PlanCompiled, PlanRejected, RejectionCause},
        verifier::{PlanVerified, StepJudged},
    },
    facts::{Facts, StepFacts, StepVerdict, facts_digest},
    ids::StepId,
    plan::{Finding, Mode, Plan, RiskTier, Verdict},
    time::Timestamp,
};
use serde_json::Value;

use super::{
    state::{EvaluatedPlan, Execution, ExecutionState, Run, Stage},
    step::{Block, StepState},
    steps::{self, Authorizer},
};

/// The work that a state requires from the verifier.
#[derive(Debug, Clone, PartialEq)]
pub enum VerifierTask<'a> {
    /// Evaluate this plan.
    Plan(&'a Arc<PlanCompiled>),
    /// Evaluate these steps now that their inputs are known. The steps are in the order in which they were
    /// proposed.
    Steps(Vec<ProposedStep<'a>>),
    /// Reject this plan, because policy blocks it.
    Reject(&'a EvaluatedPlan),
    Idle,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ProposedStep<'a> {
    pub run: &'a Run,
    pub step: &'a StepId,
    /// The version of the `StepProposed` event.
    pub version: u64,
    pub inputs: &'a Value,
    pub inputs_digest: Digest,
    /// The step's verdict from when the plan was verified. Its declared risk tier still applies.
    pub provisional: &'a StepVerdict,
    /// The policy facts that `provisional` was based on.
    pub planned: &'a StepFacts,
}

impl ProposedStep<'_> {
    /// Returns whether policy must specify approvers for the step, even if it would allow the step without
    /// approval.
    pub fn requires_approval(&self, rules: Rules) -> bool {
        let step = self.run.evaluated.compiled.plan.step(self.step);
        step.is_some_and(|step| self.run.needs_approvers(step, rules))
    }

    /// Returns whether a standing approval may replace this step's own. It may not once approvers have been asked
    /// about the step, or if something other than policy requires them.
    pub fn accepts_standing_approval(&self, rules: Rules) -> bool {
        let state = self.run.steps.get(self.step);
        self.run.mode != Mode::Assist
            && !self.requires_approval(rules)
            && state.is_some_and(|it| it.block.is_none() && it.retained_approval.is_none())
    }

    /// Returns who authorizes the step to start immediately under this verdict, or `None` if the step cannot start
    /// yet. If policy requires no approval, returns `Policy` even if approvers voted, because their votes may not
    /// meet the policy's quorum.
    pub fn authorizer(&self, verdict: &StepVerdict, rules: Rules) -> Option<Authorizer> {
        let step = self.run.evaluated.compiled.plan.step(self.step)?;
        let state = self.run.steps.get(self.step)?;
        let authorizer = steps::leave(self.run, step, state, verdict, self.inputs_digest)?;
        let is_automatic =
            verdict.verdict == Verdict::Autonomous && rules.count_automatic_verdicts();
        // No approver has seen a confirmed call, so it counts toward the budgets for automatic calls.
        let is_confirmed = state.block.as_ref().is_some_and(Block::is_confirmed);
        Some(if is_automatic || is_confirmed {
            Authorizer::Policy
        } else {
            authorizer
        })
    }
}

pub fn pending_task(state: &Execution) -> VerifierTask<'_> {
    let Execution::Valid(known) = state else {
        // The execution does not exist, or its history is corrupt.
        return VerifierTask::Idle;
    };
    if known.stop.is_some() && !matches!(known.stage, Stage::Running(_)) {
        // Once an execution is stopping, only compensation steps are evaluated.
        return VerifierTask::Idle;
    }
    match &known.stage {
        Stage::Compiled { compiled } => VerifierTask::Plan(compiled),
        Stage::Verified(verified) if verified.evaluated.verdict.verdict == Verdict::Blocked => {
            VerifierTask::Reject(&verified.evaluated)
        }
        Stage::Running(run) => {
            let mut proposed: Vec<ProposedStep<'_>> = run
                .steps
                .iter()
                .filter(|(_, step)| known.may_progress(step))
                .filter_map(|(id, step)| match &step.state {
                    StepState::Proposed {
                        version,
                        inputs,
                        inputs_digest,
                        ..
                    } => Some(ProposedStep {
                        run,
                        step: id,
                        version: *version,
                        inputs,
                        inputs_digest: *inputs_digest,
                        provisional: run.evaluated.verdict.step(id)?,
                        planned: run.evaluated.verdict.facts.step(id)?,
                    }),
                    StepState::Pending
                    | StepState::Started(_)
                    | StepState::Accepted { .. }
                    | StepState::RetryWait { .. }
                    | StepState::Completed { .. }
                    | StepState::Failed { .. }
                    | StepState::Skipped { .. } => None,
                })
                .collect();
            proposed.sort_by_key(|proposed| proposed.version);
            if proposed.is_empty() {
                VerifierTask::Idle
            } else {
                VerifierTask::Steps(proposed)
            }
        }
        // There is no plan yet, or it already has a verdict, so other services act next.
        Stage::Received
        | Stage::AwaitingDraft { .. }
        | Stage::Drafted { .. }
        | Stage::DraftRejected { .. }
        | Stage::Verified(_)
        | Stage::Rejected { .. }
        | Stage::Completed { .. }
        | Stage::Failed { .. } => VerifierTask::Idle,
    }
}

/// The result of evaluating a plan against policy.
#[derive(Debug, Clone, PartialEq)]
pub struct PlanEvaluation {
    pub facts: Facts,
    pub verdict: Verdict,
    pub requires_approval: bool,
    pub risk_tier: RiskTier,
    pub steps: BTreeMap<StepId, StepVerdict>,
}

/// The policy, engine and catalog that a verdict is based on.
#[derive(Debug, Clone, PartialEq)]
pub struct Basis<'a> {
    pub policy_version: Option<Digest>,
    pub engine_version: &'a str,
    /// The catalog sequence.
    pub catalogue: u64,
}

/// Returns the verdict, followed by the rejection if the plan is blocked.
pub fn plan_verified(
    known: &ExecutionState,
    compiled: &PlanCompiled,
    evaluation: PlanEvaluation,
    basis: &Basis<'_>,
    now: Timestamp,
) -> Vec<Event> {
    let facts_digest = facts_digest(&evaluation.facts);
    let verified = PlanVerified {
        execution_id: known.id,
        plan_id: compiled.plan_id,
        verdict: evaluation.verdict,
        requires_approval: evaluation.requires_approval,
        risk_tier: evaluation.risk_tier,
        steps: evaluation.steps,
        facts: evaluation.facts,
        effects: BTreeMap::new(),
        policy_version: basis.policy_version,
        engine_version: basis.engine_version.to_owned(),
        verified_at: now,
        catalogue: basis.catalogue,
        facts_digest,
        rules: RULES_VERSION,
    };
    let mut events = Vec::with_capacity(2);
    let rejected = (verified.verdict == Verdict::Blocked)
        .then(|| plan_rejected(known, compiled, &verified, now));
    events.push(verified.into());
    events.extend(rejected);
    events
}

/// Returns the rejection event for a blocked plan, which finishes the execution.
pub fn plan_rejected(
    known: &ExecutionState,
    compiled: &PlanCompiled,
    verdict: &PlanVerified,
    now: Timestamp,
) -> Event {
    let findings = blocked_findings(&compiled.plan, verdict);
    PlanRejected {
        execution_id: known.id,
        plan_id: Some(compiled.plan_id),
        rejected_at: now,
        reasons: Some(blocked_reasons(verdict)),
        cause: RejectionCause::Policy,
        findings,
        is_final: true,
        catalogue: Some(verdict.catalogue),
        facts_digest: Some(verdict.facts_digest),
        rules: RULES_VERSION,
    }
    .into()
}

/// Returns the distinct reasons why a plan is blocked.
pub fn blocked_reasons(verdict: &PlanVerified) -> Vec<String> {
    let mut reasons: Vec<String> = Vec::new();
    let blocked = verdict
        .steps
        .values()
        .filter(|step| step.verdict == Verdict::Blocked);
    for reason in blocked.flat_map(|step| &step.reasons) {
        if !reasons.contains(reason) {
            reasons.push(reason.clone());
        }
    }
    reasons
}

fn blocked_findings(plan: &Plan, verdict: &PlanVerified) -> Vec<Finding> {
    plan.steps
        .iter()
        .enumerate()
        .filter_map(|(index, step)| Some((index, verdict.steps.get(&step.id)?)))
        .filter(|(_, step)| step.verdict == Verdict::Blocked)
        .map(|(index, step)| Finding {
            path: format!("/steps/{index}"),
            code: "POLICY_BLOCKED".to_owned(),
            message: step.reasons.join("; "),
        })
        .collect()
}

/// Returns the verdict event for a proposed step, which from then on counts against the budgets in `counts`.
pub fn step_judged(
    known: &ExecutionState,
    proposed: &ProposedStep<'_>,
    facts: StepFacts,
    verdict: StepVerdict,
    counts: BTreeSet<String>,
    basis: &Basis<'_>,
    now: Timestamp,
) -> Event {
    StepJudged {
        execution_id: known.id,
        run_id: proposed.run.id(known.id),
        step_id: proposed.step.clone(),
        answers: proposed.version,
        inputs_digest: proposed.inputs_digest,
        facts_digest: facts_digest(&facts),
        verdict,
        facts,
        effect_id: None,
        item_effects: Vec::new(),
        counts,
        policy_version: basis.policy_version,
        engine_version: basis.engine_version.to_owned(),
        judged_at: now,
        catalogue: basis.catalogue,
        rules: RULES_VERSION,
    }
    .into()
}

/// Estimates the memory size of the inputs that await a verdict, in bytes.
pub fn pending_input_size(state: &Execution) -> usize {
    match pending_task(state) {
        VerifierTask::Plan(compiled) => {
            let steps = || compiled.plan.steps.iter();
            steps()
                .map(|it| &it.with)
                .chain(steps().flat_map(|it| &it.batch).map(|it| &*it.items))
                .map(memory_size)
                .sum()
        }
        VerifierTask::Steps(steps) => steps.iter().map(|it| memory_size(it.inputs)).sum(),
        VerifierTask::Reject(_) | VerifierTask::Idle => 0,
    }
}
