//! Steps that are ready to run but are blocked by a hold.

use std::{collections::BTreeMap, sync::Arc};

use contracts::{
    event::Event,
    events::{RULES_VERSION, executor::ExecutionHeld},
    facts::{Actor, facts_digest},
    hold::{HeldSteps, Hold},
    ids::{Pin, StepId},
};

use super::{
    context::Context,
    state::{ExecutionState, Run},
};
use crate::catalogue::Catalogue;

impl ExecutionState {
    /// Returns whether a hold covers this execution's calls to a skill, or the skill has been disabled.
    pub fn is_skill_stopped(&self, catalogue: &Catalogue, pin: &Pin) -> bool {
        let skill = catalogue.skill(&self.workspace, pin);
        self.covering_hold(catalogue, pin).is_some() || !skill.is_some_and(|it| it.enabled)
    }

    /// Returns the first hold that covers this execution's steps that use the skill.
    pub fn covering_hold<'c>(
        &self,
        catalogue: &'c Catalogue,
        skill: &Pin,
    ) -> Option<&'c Arc<Hold>> {
        if let Some(hold) = catalogue.covering_hold(&self.workspace, self.requester(), skill) {
            return Some(hold);
        }
        let hold_on = |actor| catalogue.placed_hold(&self.workspace, actor, skill);
        if self.rules.hold_drafted_plans()
            && let Some(hold) = self.drafted_by.as_ref().and_then(hold_on)
        {
            return Some(hold);
        }
        if !self.rules.hold_end_users() {
            return None;
        }
        let end_user = Actor {
            id: self.end_user()?,
            ..self.requester().clone()
        };
        catalogue
            .placed_hold(&self.workspace, &end_user, skill)
            .or_else(|| self.end_user_revocation(catalogue))
    }

    fn end_user_revocation<'c>(&self, catalogue: &'c Catalogue) -> Option<&'c Arc<Hold>> {
        let evaluated = self
            .evaluated_plan()
            .filter(|_plan| self.rules.hold_revoked_end_users())?;
        catalogue.principals().end_user_hold(
            &self.workspace,
            &self.end_user()?,
            evaluated.verdict.catalogue,
        )
    }
}

/// The held steps, grouped by the hold that covers them.
#[derive(Default)]
pub(super) struct StepsByHold(BTreeMap<Arc<Hold>, Vec<StepId>>);

impl StepsByHold {
    pub fn add(&mut self, step: &StepId, hold: Arc<Hold>) {
        self.0.entry(hold).or_default().push(step.clone());
    }

    /// Returns the event that lists the held steps, unless the history already reflects them.
    pub fn event_if_changed(
        self,
        known: &ExecutionState,
        run: &Run,
        context: &Context<'_>,
    ) -> Option<Event> {
        let is_known = |step: &StepId, hold: &Arc<Hold>| {
            let step = run.steps.get(step);
            step.is_some_and(|step| step.held.as_ref() == Some(hold))
        };
        let mut steps = self.0.iter();
        if steps.all(|(hold, steps)| steps.iter().all(|step| is_known(step, hold))) {
            return None;
        }
        let held = self.0.into_iter().map(|(hold, steps)| HeldSteps {
            hold: Arc::unwrap_or_clone(hold),
            steps,
        });
        let held: Vec<HeldSteps> = held.collect();
        let steps = held.iter().flat_map(|it| &it.steps);
        let sessions = steps.filter_map(|id| Some((id.clone(), (context.session)(id)?)));
        Some(
            ExecutionHeld {
                execution_id: known.id,
                run_id: run.id(known.id),
                held_at: context.now,
                catalogue: context.catalogue.sequence(),
                facts_digest: facts_digest(&held),
                sessions: sessions.collect(),
                held,
                rules: RULES_VERSION,
            }
            .into(),
        )
    }
}
