//! The principals other than the requester whose authority an execution involves: the one that drafted its plan, and the
//! person that its task acts for.

use compiler::rules::Rules;
use contracts::{
    confirmation::ConfirmationChannel,
    facts::Actor,
    ids::{PrincipalId, StepId},
    plan::{Mode, RiskTier},
    registry::Grant,
    task::TaskFacts,
};

use super::{EffectiveStep, state::ExecutionState, step::Step};
use crate::catalogue::Catalogue;

impl ExecutionState {
    /// Returns the principal that drafted the plan, if policy must evaluate it besides the requester.
    pub(super) fn separate_drafter(&self) -> Option<&Actor> {
        let drafter = self.drafted_by.as_ref()?;
        let is_separate = self.rules.evaluate_drafter() && drafter.id != self.requester().id;
        is_separate.then_some(drafter)
    }

    /// Returns the person that the execution's task acts for, if that name could be a principal's.
    pub fn end_user(&self) -> Option<PrincipalId> {
        self.end_user_name(None)?.parse().ok()
    }

    /// Returns the host's name for that person, from the verdict on the plan or else on `step`.
    pub(super) fn end_user_name<'a>(&'a self, step: Option<&'a Step>) -> Option<&'a str> {
        self.requester().task?;
        // All steps belong to one task, but the verdict on a whole batch has no facts about it.
        let mut steps = self.evaluated_plan()?.verdict.facts.steps.values();
        let task = steps.find_map(|it| it.task.as_deref());
        let task = task.or_else(|| step?.task_facts())?;
        task.end_user.as_deref().map(str::trim)
    }

    /// Returns who can ask the end user about a step that is about to be blocked. The user is asked only once, and only
    /// about a single call as the agent made it.
    pub(super) fn question_channel(&self, id: &StepId) -> Option<ConfirmationChannel> {
        let run = self.run()?;
        let channel = run.verdict(id)?.confirmable?;
        let step = self.effective(id)?;
        let state = step.state?;
        let is_first_request =
            state.blocks == 0 && state.attempts == 0 && state.retained_approval.is_none();
        (is_first_request && run.mode == Mode::Autonomous && step.influences().is_empty())
            .then_some(channel)
    }

    /// Returns the channel on which `by` would report an answer, or `None` if it has no part in the execution's task.
    pub(super) fn answer_channel(&self, by: &Actor) -> Option<ConfirmationChannel> {
        let requester = self.requester();
        if requester.task.is_none() || !by.owns(requester) {
            return None;
        }
        if by.task.is_some() {
            return Some(ConfirmationChannel::Elicitation);
        }
        let is_host = requester.via.as_ref() == Some(&by.id) && Grant::TaskOpen.is_held_by(by);
        is_host.then_some(ConfirmationChannel::Host)
    }

    /// Returns the drafter as policy sees it, without the grants that it has lost.
    pub fn drafter_facts(&self, catalogue: &Catalogue) -> Option<Box<Actor>> {
        let drafter = self.separate_drafter()?;
        let lost = catalogue.principals().lost_grants(&self.workspace, drafter);
        Some(Box::new(Actor {
            grants: &drafter.grants - &lost,
            ..drafter.clone()
        }))
    }
}

impl Step {
    /// Returns the facts about the task in the step's own verdict.
    pub(super) fn task_facts(&self) -> Option<&TaskFacts> {
        self.evaluation.as_ref()?.event.facts.any_task()
    }
}

impl EffectiveStep<'_> {
    /// Returns the person that the step's task acts for, if they cannot approve the step: its risk is high, or it runs
    /// with their own account, like a call that they made themselves.
    pub(super) fn excluded_end_user(self, rules: Rules) -> Option<PrincipalId> {
        let tier = match self.state.and_then(|it| it.block.as_ref()) {
            Some(block)
                if self.known.requester().task.is_some() && block.opened.connection.is_some() =>
            {
                return block.opened.connection.as_ref().map(|it| it.user.clone());
            }
            Some(block) => block.tier,
            None => self.known.run()?.verdict(&self.planned.id)?.tier,
        };
        if !rules.exclude_end_user() || tier < RiskTier::High {
            return None;
        }
        self.known.end_user()
    }

    /// Returns whether `actor` is, or acts on behalf of, the [excluded end user](Self::excluded_end_user).
    pub(super) fn is_excluded_end_user(self, actor: &Actor, rules: Rules) -> bool {
        self.excluded_end_user(rules)
            .is_some_and(|it| actor.is_named(&it))
    }
}
