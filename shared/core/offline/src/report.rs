//! The result of one request, folded from its events.

use contracts::{
    batch::ItemRef,
    canonical::Digest,
    event::Event,
    events::{executor::FailureCode, planner::RejectionCause},
    facts::{ApprovalRule, StepVerdict, VerdictCause},
    ids::StepId,
    plan::{Finding, PlanStep, RiskTier, Verdict},
};
use domain::execution::{ExecutionState, StepState};
use policy::engine::Engine;
use serde::Serialize;

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// The requester and the time that were assumed.
    pub request: String,
    /// The compiler's errors. If there are any, the following fields are empty.
    pub findings: Vec<Finding>,
    pub warnings: Vec<Finding>,
    pub plan_hash: Option<Digest>,
    /// The strictest verdict of the [deciding steps](Self::deciding_steps).
    pub verdict: Option<Verdict>,
    pub risk: Option<RiskTier>,
    /// The steps in dependency order, with the compensations last.
    pub steps: Vec<StepReport>,
    /// The steps that started. Policy can block a run after some of its steps have had their effect.
    pub started: Vec<StepId>,
    /// The steps at which the run stopped, because they need a sample output.
    pub missing_outputs: Vec<StepId>,
    /// Why the run failed, unless policy was the reason.
    pub failure: Option<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StepReport {
    pub id: StepId,
    pub uses: String,
    pub needs: Vec<StepId>,
    pub after: Vec<StepId>,
    pub when: Option<String>,
    /// How the step repeats or handles failure.
    pub control: Vec<String>,
    /// The error code, if the step failed.
    pub error: Option<String>,
    pub compensates: Option<StepId>,
    pub verdict: Verdict,
    pub risk: RiskTier,
    /// The IDs of the rules that determined the verdict.
    pub rules: Vec<String>,
    pub reasons: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub causes: Vec<VerdictCause>,
    pub approval: Option<ApprovalRule>,
    /// Whether policy evaluates the step again before it starts, possibly with a different result.
    pub provisional: bool,
    pub skipped: bool,
}

impl StepReport {
    fn new(step: &PlanStep) -> Self {
        let control = [
            step.batch.as_ref().map(|it| {
                format!(
                    "batch of up to {} items, {} at a time",
                    compiler::batch::size_bound(it),
                    it.max_parallel
                )
            }),
            step.poll
                .as_ref()
                .map(|it| format!("polls up to {} times until {}", it.max_polls, it.until.cel)),
            step.continues_on_failure
                .then(|| "continues on failure".to_owned()),
        ];
        Self {
            control: control.into_iter().flatten().collect(),
            error: None,
            id: step.id.clone(),
            uses: format!("{}/{}", step.uses.key, step.action),
            needs: step.needs.clone(),
            after: step.after.clone(),
            when: step.when.as_ref().map(|it| it.cel.clone()),
            compensates: step.undoes.clone(),
            verdict: Verdict::Blocked,
            risk: RiskTier::Blocked,
            rules: Vec::new(),
            reasons: Vec::new(),
            causes: Vec::new(),
            approval: None,
            provisional: false,
            skipped: false,
        }
    }

    fn set_verdict(&mut self, verdict: &StepVerdict, provisional: bool) {
        self.verdict = verdict.verdict;
        self.risk = verdict.tier;
        self.provisional = provisional;
        self.rules.clone_from(&verdict.policy_ids);
        self.reasons.clone_from(&verdict.reasons);
        self.causes.clone_from(&verdict.causes);
        self.approval.clone_from(&verdict.approval);
    }

    /// Returns the verdict, or `skipped`.
    pub fn result(&self) -> &'static str {
        if self.skipped {
            "skipped"
        } else {
            self.verdict.as_str()
        }
    }
}

impl Report {
    /// Returns the steps that are not skipped, including their compensations.
    pub fn deciding_steps(&self) -> impl Iterator<Item = &StepReport> {
        self.steps.iter().filter(|it| !it.skipped)
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "only plans, verdicts and failures are reported"
    )]
    pub(crate) fn apply(&mut self, event: &Event) {
        match event {
            Event::IntentReceived(it) => {
                self.request = format!(
                    "submitted by {} `{}` at {}",
                    serde_json::json!(it.actor.kind)
                        .as_str()
                        .unwrap_or_default(),
                    it.actor.id,
                    it.received_at
                );
            }
            Event::StepStarted(it) if it.attempt == 1 => self.started.push(it.step_id.clone()),
            Event::PlanRejected(it) if it.cause == RejectionCause::Compile => {
                self.findings.clone_from(&it.findings);
            }
            Event::PlanCompiled(it) => {
                self.plan_hash = Some(it.deterministic_hash);
                self.warnings.clone_from(&it.warnings);
                self.steps = it
                    .plan
                    .in_dependency_order()
                    .into_iter()
                    .map(StepReport::new)
                    .collect();
                self.steps.sort_by_key(|step| step.compensates.is_some());
            }
            Event::PlanVerified(it) => {
                for (id, verdict) in &it.steps {
                    self.update(id, |step| {
                        step.set_verdict(
                            verdict,
                            verdict.dynamic && verdict.verdict != Verdict::Blocked,
                        );
                    });
                }
            }
            // An item's own verdict can be stricter than the one predicted for its batch.
            Event::StepJudged(it)
                if it.facts.batch_size.is_some()
                    && it.facts.batch.is_none()
                    && let Some(item) = ItemRef::parse(&it.step_id) =>
            {
                self.update(&item.batch, |step| {
                    if it.verdict.verdict > step.verdict {
                        step.set_verdict(&it.verdict, false);
                    }
                });
            }
            Event::StepJudged(it) => {
                self.update(&it.step_id, |step| step.set_verdict(&it.verdict, false));
            }
            Event::StepSkipped(it) => {
                for step in self
                    .steps
                    .iter_mut()
                    .filter(|step| *step.compensates.as_ref().unwrap_or(&step.id) == it.step_id)
                {
                    step.skipped = true;
                    step.provisional = false;
                }
            }
            Event::ExecutionFailed(it) if it.error_code != FailureCode::PolicyBlocked => {
                self.failure.clone_from(&it.error_message);
            }
            _ => {}
        }
    }

    fn update(&mut self, id: &StepId, change: impl FnOnce(&mut StepReport)) {
        if let Some(step) = self.steps.iter_mut().find(|it| it.id == *id) {
            change(step);
        }
    }

    pub(crate) fn finish(&mut self, known: &ExecutionState, engine: &Engine) {
        if let Some(stop) = known
            .stop
            .as_ref()
            .filter(|it| it.code != FailureCode::PolicyBlocked)
        {
            self.failure = Some(stop.message.clone());
        }
        for planned in known.compiled().iter().flat_map(|it| &it.plan.steps) {
            self.update(&planned.id, |step| {
                if let Some(StepState::Failed { code, .. }) =
                    known.step(&planned.id).map(|it| &it.state)
                {
                    step.error = Some(code.clone());
                }
                step.rules.retain(|id| {
                    engine.is_decisive(id, (&planned.uses.key, &planned.action), step.verdict)
                });
            });
        }
        if self.plan_hash.is_some() {
            self.verdict = self
                .deciding_steps()
                .map(|it| it.verdict)
                .max()
                .or(Some(Verdict::Autonomous));
            self.risk = self
                .deciding_steps()
                .map(|it| it.risk)
                .max()
                .or(Some(RiskTier::Low));
        }
        if self.failure.is_none() && self.verdict != Some(Verdict::Blocked) {
            let unfinished = known
                .steps()
                .into_iter()
                .flatten()
                .filter(|(_, it)| it.attempt().is_some());
            self.missing_outputs = unfinished
                .map(|(id, _)| known.item_ref(id).map_or_else(|| id.clone(), |it| it.batch))
                .collect();
            self.missing_outputs.dedup();
        }
    }
}
