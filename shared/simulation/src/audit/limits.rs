//! The steps that count in a budget.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    event::Event,
    events::verifier::StepJudged,
    facts::Actor,
    ids::{ExecutionId, PrincipalId, StepId},
    plan::Verdict,
};

use super::rule::{Check, Rule, broken, ensure};
use crate::shop::NOTES_MAX;

#[derive(Default)]
pub(super) struct Limits {
    /// By limit, requester and day.
    budgets: BTreeMap<(String, PrincipalId, String), Budget>,
    /// The number of attempts of each step that may have reached a worker.
    sent: BTreeMap<Counted, u32>,
    /// Steps whose share was released, and that have not reserved another.
    released: BTreeSet<Counted>,
}

#[derive(Default)]
struct Budget {
    /// Each step with a number that it has in the total.
    shares: BTreeSet<(Counted, u32)>,
    /// After a release, two steps can have the same number.
    has_released: bool,
}

type Counted = (ExecutionId, StepId);

impl Limits {
    /// Checks a verdict that allows a step to start. Its number in the budget is unique, and it runs without
    /// approval only within the limit.
    pub fn take(&mut self, id: ExecutionId, requester: &Actor, event: &StepJudged) -> Check {
        let at = event.judged_at.to_string();
        let day = at.split('T').next().unwrap_or_default();
        let step = (id, event.step_id.clone());
        // Under a policy without the budget, a verdict reserves nothing.
        self.released.remove(&step);
        for name in &event.counts {
            let Some(standing) = event.facts.limits.get(name) else {
                let detail = format!("step `{}` counts in `{name}`, but has no total", step.1);
                return broken(Rule::OverLimit, detail);
            };
            let key = (name.clone(), requester.id.clone(), day.to_owned());
            let budget = self.budgets.entry(key).or_default();
            let number = standing.tally.count;
            let mut shares = budget.shares.iter();
            let other = shares.find(|it| it.1 == number && it.0 != step);
            ensure(
                other.is_none() || budget.has_released,
                Rule::OverLimit,
                || format!("step `{}` of {id} has the number of {other:?}", step.1),
            )?;
            budget.shares.insert((step.clone(), number));
            let steps: BTreeSet<&Counted> = budget.shares.iter().map(|it| &it.0).collect();
            let (all, is_alone) = (steps.len(), event.verdict.verdict == Verdict::Autonomous);
            ensure(!is_alone || all <= NOTES_MAX, Rule::OverLimit, || {
                format!(
                    "step `{}` runs without approval, and is one of {all} of that day",
                    step.1
                )
            })?;
        }
        Ok(())
    }

    /// Releases the unsent steps of a failed run, and checks that none of them starts without a new verdict.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no other event uses or releases a share"
    )]
    pub fn follow(&mut self, id: ExecutionId, event: &Event) -> Check {
        match event {
            Event::StepStarted(event) => {
                let step = (id, event.step_id.clone());
                ensure(!self.released.contains(&step), Rule::OverLimit, || {
                    format!("step `{}` starts on a released reservation", step.1)
                })?;
                *self.sent.entry(step).or_default() += 1;
            }
            Event::StepFailed(event) if event.unsent || event.error_code == "FACTS_CHANGED" => {
                let sent = self.sent.entry((id, event.step_id.clone())).or_default();
                *sent = sent.saturating_sub(1);
            }
            Event::ExecutionFailed(_) => {
                let is_unused = |(step, _): &(Counted, u32)| {
                    step.0 == id && self.sent.get(step).is_none_or(|sent| *sent == 0)
                };
                for budget in self.budgets.values_mut() {
                    for (step, _) in budget.shares.extract_if(.., is_unused) {
                        budget.has_released = true;
                        self.released.insert(step);
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}
