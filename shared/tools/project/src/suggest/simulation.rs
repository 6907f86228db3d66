//! The verdicts that a bundle would have given to past calls, according to `policy.simulate`.

use std::collections::{BTreeMap, BTreeSet};

use client::{api::Api, failure::Failure};
use contracts::{
    bundle::Bundle,
    ids::{ExecutionId, SkillKey, StepId},
    operations::policy::{SimulateInput, SimulateOutput},
    plan::Verdict,
    registry::OperationName,
};

use super::history::{Call, Decision, History};

const PAGE_SIZE: u32 = 200;

#[derive(Default)]
pub struct Verdicts {
    /// Whether each call whose verdict would change runs automatically.
    changed: BTreeMap<(ExecutionId, StepId), bool>,
    not_evaluated: BTreeSet<ExecutionId>,
}

impl Verdicts {
    pub async fn simulate(
        api: &Api,
        mut bundle: Bundle,
        skill: &SkillKey,
        history: &History,
    ) -> Result<Self, Failure> {
        // Trial mode would hide what the rules decide.
        bundle.trial.clear();
        let mut input = SimulateInput {
            bundle,
            execution_id: None,
            skill_key: Some(skill.clone()),
            created_from: Some(history.since),
            created_to: Some(history.until),
            limit: Some(PAGE_SIZE),
            cursor: None,
            at_least: None,
        };
        let mut verdicts = Self::default();
        loop {
            let page: SimulateOutput = api.call(OperationName::PolicySimulate, &input).await?;
            verdicts
                .not_evaluated
                .extend(page.not_judged.iter().map(|it| it.execution_id));
            for changed in page.changed {
                for (id, step) in changed.steps {
                    let is_automatic =
                        step.now.verdict == Verdict::Autonomous && step.now.confirmation.is_none();
                    verdicts
                        .changed
                        .insert((changed.execution_id, id), is_automatic);
                }
            }
            if page.next_cursor.is_none() {
                return Ok(verdicts);
            }
            input.cursor = page.next_cursor;
            input.at_least = page.position;
        }
    }

    /// Returns whether a call would have run without anyone's decision, or `None` if that is unknown.
    pub fn allows(&self, call: &Call) -> Option<bool> {
        if call.decision == Decision::Withdrawn || self.not_evaluated.contains(&call.execution) {
            return None;
        }
        let changed = self.changed.get(&(call.execution, call.step.clone()));
        Some(
            changed
                .copied()
                .unwrap_or(call.decision == Decision::Waived),
        )
    }
}
