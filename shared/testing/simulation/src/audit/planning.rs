//! Checks for drafts, plans and plan verdicts.

use std::collections::BTreeSet;

use contracts::{
    events::{
        intake::{ExecutionStartRequested, PlanDrafted, PlanVerificationRequested},
        planner::{DraftRequested, PlanCompiled, PlanRejected, RejectionCause},
        verifier::PlanVerified,
    },
    facts::StepVerdict,
    ids::{Pin, PlanId},
    plan::{Mode, RiskTier, Start, Verdict},
    record::RecordedEvent,
};

use super::{
    batches,
    execution::{Execution, ExecutionEnd, Plan, PlanVerdict, Stage},
    lists,
    rule::{Check, Rule, ensure, violated},
    shared_state::SharedState,
    step::Step,
};

/// `shared/docs/internals/executions.md`, "The execution state machine": at most five drafts are accepted.
const DRAFTS_MAX: u32 = 5;

impl Execution {
    pub(super) fn on_draft_requested(&mut self, event: &DraftRequested) -> Check {
        let awaited = matches!(self.stage, Stage::Received { .. } | Stage::DraftRejected);
        self.drafts += 1;
        let next = event.attempt == self.drafts && self.drafts <= DRAFTS_MAX;
        ensure(awaited && next, Rule::WrongState, || {
            let (attempt, drafts) = (event.attempt, self.drafts);
            format!(
                "draft {attempt} was requested in stage {:?}, as number {drafts}",
                self.stage
            )
        })?;
        self.stage = Stage::AwaitingDraft {
            expires_at: event.expires_at,
        };
        Ok(())
    }

    pub(super) fn on_drafted(
        &mut self,
        recorded: &RecordedEvent,
        event: &PlanDrafted,
        shared: &SharedState,
    ) -> Check {
        let Stage::AwaitingDraft { .. } = self.stage else {
            return self.out_of_order(recorded);
        };
        self.draft = event.draft.clone();
        self.stage = Stage::Drafted {
            min_catalogue: shared.min_catalogue(),
        };
        Ok(())
    }

    pub(super) fn on_compiled(&mut self, event: &PlanCompiled, shared: &SharedState) -> Check {
        let (Stage::Received { min_catalogue } | Stage::Drafted { min_catalogue }) = self.stage
        else {
            return violated(
                Rule::WrongState,
                format!("a plan was compiled in stage {:?}", self.stage),
            );
        };
        shared
            .catalogue
            .check_fresh(event.catalogue, min_catalogue, || {
                "`plan.compiled`".to_owned()
            })?;
        let hash = event.deterministic_hash;
        let intact =
            event.plan.hash().ok() == Some(hash) && event.plan_id == PlanId::derive(self.id, &hash);
        ensure(intact, Rule::PlanHash, || {
            format!("plan {} is recorded with hash {hash}", event.plan_id)
        })?;
        let pins: BTreeSet<&Pin> = event.plan.steps.iter().map(|step| &step.uses).collect();
        let listed = pins.into_iter().eq(&event.pins)
            && usize::try_from(event.step_count) == Ok(event.plan.steps.len());
        ensure(listed, Rule::PlanMismatch, || {
            format!(
                "a plan of {} steps lists the pins {:?}",
                event.step_count, event.pins
            )
        })?;
        lists::check(&self.draft, &event.plan.steps)?;
        let workspace = self.aggregate.workspace();
        for step in &event.plan.steps {
            let enabled = shared
                .catalogue
                .enabled(workspace, &step.uses, event.catalogue);
            ensure(enabled, Rule::SkillDisabled, || {
                format!("step `{}` was compiled with `{}`", step.id, step.uses)
            })?;
        }
        let steps = event.plan.steps.iter();
        self.steps = steps
            .map(|step| (step.id.clone(), Step::planned(step)))
            .collect();
        self.batches = batches::planned(&event.plan.steps);
        self.plan = Some(Plan {
            id: event.plan_id,
            hash,
        });
        self.stage = Stage::Compiled {
            min_catalogue: shared.min_catalogue(),
        };
        Ok(())
    }

    /// Checks that the plan is rejected in a stage that matches the cause.
    pub(super) fn on_plan_rejected(
        &mut self,
        recorded: &RecordedEvent,
        event: &PlanRejected,
        shared: &SharedState,
    ) -> Check {
        match (self.stage, event.cause) {
            (
                Stage::Received { min_catalogue } | Stage::Drafted { min_catalogue },
                RejectionCause::Compile,
            ) => {
                let sequence = event.catalogue.unwrap_or(0);
                let describe = || "`plan.rejected`".to_owned();
                shared
                    .catalogue
                    .check_fresh(sequence, min_catalogue, describe)?;
            }
            (Stage::AwaitingDraft { expires_at }, RejectionCause::DraftTimeout) => {
                let time = recorded.time();
                ensure(time >= expires_at, Rule::Reason, || {
                    format!("the draft request expired at {time}, before {expires_at}")
                })?;
                shared.check_due(Some(expires_at))?;
            }
            (Stage::Verified, RejectionCause::Policy) => {
                let verdict = self.verdict.as_ref().map(|verdict| verdict.verdict);
                ensure(verdict == Some(Verdict::Blocked), Rule::Reason, || {
                    format!("policy rejected a plan with the verdict {verdict:?}")
                })?;
            }
            _ => return self.out_of_order(recorded),
        }
        self.stage = if event.is_final {
            Stage::Ended(ExecutionEnd::Rejected)
        } else {
            Stage::DraftRejected
        };
        Ok(())
    }

    pub(super) fn on_verified(&mut self, event: &PlanVerified, shared: &SharedState) -> Check {
        let Stage::Compiled { min_catalogue } = self.stage else {
            return violated(
                Rule::WrongState,
                format!("a verdict was stored in stage {:?}", self.stage),
            );
        };
        let plan = self.plan_id();
        ensure(plan == Some(event.plan_id), Rule::WrongState, || {
            format!("plan {} was evaluated, expected {plan:?}", event.plan_id)
        })?;
        shared
            .catalogue
            .check_fresh(event.catalogue, min_catalogue, || {
                "`plan.verified`".to_owned()
            })?;
        shared.catalogue.check_policy(
            self.aggregate.workspace(),
            event.catalogue,
            event.policy_version,
        )?;
        for (id, verdict) in &event.steps {
            let workspace = self.aggregate.workspace();
            if let Some(step) = self.steps.get(id) {
                let catalogue = &shared.catalogue;
                let minimum_tier = catalogue.declared_tier(workspace, &step.uses, &step.action)?;
                check_minimum_tier(verdict, minimum_tier)?;
            }
        }
        let strictest = event.steps.values().map(|step| step.verdict).max();
        let riskiest = event.steps.values().map(|step| step.tier).max();
        let matches_strictest = event.steps.keys().eq(self.steps.keys())
            && Some(event.verdict) == strictest
            && Some(event.risk_tier) == riskiest
            && event.requires_approval == (event.verdict == Verdict::Assist);
        ensure(matches_strictest, Rule::VerdictNotStrictest, || {
            format!(
                "the plan is {:?} at tier {:?} and its steps are {strictest:?} at {riskiest:?}",
                event.verdict, event.risk_tier
            )
        })?;
        for (id, facts) in &event.facts.steps {
            self.step(id)?.is_read = facts.effect == contracts::manifest::Effect::Read;
        }
        self.verdicts += 1;
        self.verdict = Some(PlanVerdict {
            verdict: event.verdict,
            steps: event.steps.clone(),
            policy: event.policy_version,
            verified_at: event.verified_at,
        });
        self.stage = Stage::Verified;
        Ok(())
    }

    pub(super) fn on_verification_requested(
        &mut self,
        event: &PlanVerificationRequested,
        shared: &SharedState,
    ) -> Check {
        let plan = self.plan_id();
        let is_awaiting_start = self.stage == Stage::Verified && self.next_mode.is_none();
        let is_valid = is_awaiting_start && plan == Some(event.plan_id);
        ensure(is_valid, Rule::WrongState, || {
            format!(
                "reevaluation of plan {} was requested in stage {:?}",
                event.plan_id, self.stage
            )
        })?;
        self.verdict = None;
        self.stage = Stage::Compiled {
            min_catalogue: shared.min_catalogue(),
        };
        Ok(())
    }

    pub(super) fn on_start_requested(&mut self, event: &ExecutionStartRequested) -> Check {
        let plan = self.plan_id();
        let verdict = self.verdict.as_ref().map(|verdict| verdict.verdict);
        let is_manual_start = self.stage == Stage::Verified
            && self.start == Start::Manual
            && self.mode != Mode::Observe
            && self.next_mode.is_none()
            && plan == Some(event.plan_id)
            && verdict != Some(Verdict::Blocked);
        let is_permitted = is_manual_start && event.mode >= self.mode;
        ensure(is_permitted, Rule::StartUnpermitted, || {
            format!(
                "a start in mode {:?} was accepted in stage {:?}, with the verdict {verdict:?} and the \
                     intent's mode {:?}",
                event.mode, self.stage, self.mode
            )
        })?;
        self.next_mode = Some(event.mode);
        Ok(())
    }
}

/// Checks that a high-risk step is not autonomous, and that its tier is at least the one that the skill's publisher
/// declares.
pub(super) fn check_minimum_tier(verdict: &StepVerdict, minimum_tier: RiskTier) -> Check {
    let tier = verdict.tier;
    let is_autonomous_high_risk = verdict.verdict == Verdict::Autonomous && tier >= RiskTier::High;
    ensure(!is_autonomous_high_risk, Rule::AutonomousHighRisk, || {
        format!("a step of tier {tier:?} was evaluated as autonomous")
    })?;
    ensure(tier >= minimum_tier, Rule::TierTooLow, || {
        format!("a step that declares {minimum_tier:?} was evaluated as {tier:?}")
    })
}
