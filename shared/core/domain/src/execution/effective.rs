//! A step as it would run now, after all corrections, resolutions and retries.
//!
//! This is the only module that resolves inputs and determines their authors, so policy, budgets, compensation,
//! votes, the read model and notifications always see the same step.

use std::collections::BTreeSet;

use compiler::{
    binding::{self, ResolveError, StepResult, resolution, sources},
    rules::Rules,
};
use contracts::{
    canonical::Digest,
    facts::{Actor, Amount, StepFacts, is_digest_of},
    ids::{PrincipalId, SignalName, StepId},
    limit::{Reservation, Tally},
    operations::approval::{AlikeStatus, EarlierEffect},
    plan::{Plan, PlanStep, RiskTier},
    time::Timestamp,
    wording::format_money,
};
use serde_json::Value;

use super::{
    influence::Influence,
    state::ExecutionState,
    step::{Step, StepState, idempotency_key},
    steps::awaits_signal,
};

#[derive(Debug, Clone, Copy)]
pub struct EffectiveStep<'a> {
    pub(super) known: &'a ExecutionState,
    pub planned: &'a PlanStep,
    /// The step's runtime state, or `None` before the first run.
    pub state: Option<&'a Step>,
}

impl ExecutionState {
    /// Returns the step with this ID, if there is a plan that contains it.
    pub fn effective(&self, id: &StepId) -> Option<EffectiveStep<'_>> {
        let retired = || self.retired_step(id).map(|(planned, _)| planned);
        Some(self.effective_for(self.compiled()?.plan.step(id).or_else(retired)?))
    }

    pub fn effective_for<'a>(&'a self, planned: &'a PlanStep) -> EffectiveStep<'a> {
        EffectiveStep {
            known: self,
            planned,
            state: self.step(&planned.id),
        }
    }

    pub fn effective_steps(&self) -> impl Iterator<Item = EffectiveStep<'_>> {
        let steps = self.compiled().into_iter().flat_map(|it| &it.plan.steps);
        steps.map(|planned| self.effective_for(planned))
    }
}

impl<'a> EffectiveStep<'a> {
    /// Returns the inputs that a worker would receive. Fails if a referenced output is not available yet.
    pub fn inputs(self) -> Result<Value, Vec<ResolveError>> {
        self.inputs_with_rules(Rules::NEWEST)
    }

    /// Resolves the inputs under the given rules. Older rules reject more inputs, but resolve all others to the
    /// same value.
    pub(super) fn inputs_with_rules(self, rules: Rules) -> Result<Value, Vec<ResolveError>> {
        if let Some(corrected) = self.state.and_then(|it| it.corrected.as_ref()) {
            return Ok(corrected.inputs.clone());
        }
        // During a rollback, a step without an output will never produce one. Treat it as skipped, so that a
        // compensation step's references to it use their defaults.
        let is_rolling_back = self.known.stop.is_some() || self.known.is_finished();
        let absent =
            (self.planned.undoes.is_some() && is_rolling_back).then_some(StepResult::Skipped);
        let compensated = absent.and(self.planned.undoes.as_ref());
        let compensated = compensated.and_then(|id| self.known.steps()?.get(id));
        let reopened =
            compensated.filter(|it| it.output().is_none() && it.unknown_outcomes.is_empty());
        let earlier = reopened.and_then(|it| it.earlier_outputs.as_deref());
        let result_of = |id: &StepId| match earlier {
            Some(outputs) => outputs.get(id).map(|it| StepResult::Output(it)).or(absent),
            None => self.known.step(id)?.result().or(absent),
        };
        match &self.planned.batch {
            Some(batch) => compiler::batch::resolve(rules, (self.planned, batch), result_of)
                .map_err(|it| vec![it]),
            None => resolution::resolve_with_rules(rules, &self.planned.with, result_of),
        }
    }

    /// Returns the policy facts for the step's current inputs, or `None` if policy has not evaluated those inputs
    /// yet.
    pub fn facts(self) -> Option<&'a StepFacts> {
        let is_as_planned =
            !self.planned.has_bindings() && self.state.is_none_or(|it| it.corrected.is_none());
        let Some(evaluation) = self.state.and_then(|it| it.evaluation.as_ref()) else {
            return if is_as_planned {
                self.planned_facts()
            } else {
                None
            };
        };
        let is_current = is_as_planned
            || self
                .state
                .is_some_and(|it| it.output().is_some() || it.batch.is_some())
            || (self.inputs())
                .is_ok_and(|inputs| is_digest_of(&evaluation.event.inputs_digest, &inputs));
        is_current.then_some(&evaluation.event.facts)
    }

    /// Returns the step's policy facts from the plan's verdict. They may be stale, except for facts that depend
    /// only on the action, such as the effect.
    pub fn planned_facts(self) -> Option<&'a StepFacts> {
        self.known
            .evaluated_plan()?
            .verdict
            .facts
            .step(&self.planned.id)
    }

    /// Returns the amount of money that the step moves with its current inputs, once policy has evaluated them. For a
    /// batch, returns the total of the items that can still run.
    pub fn amount(self) -> Option<Amount> {
        let batch = self
            .state
            .and_then(|it| it.batch.as_ref())
            .zip(self.known.steps());
        let started = batch
            .into_iter()
            .flat_map(|(batch, steps)| batch.uncovered_items(steps));
        match self.state.and_then(|it| it.batch_total(started)) {
            Some(total) => total.amount,
            None => self.facts()?.amount.clone(),
        }
    }

    /// Returns the step's current idempotency key. The key changes each time the step is reopened.
    pub fn idempotency_key(self) -> Digest {
        let generation = self.state.map_or(0, |it| it.generation);
        let mut key = idempotency_key(self.known.id, &self.planned.id, generation);
        if let Some(epoch) = self.known.intent.epoch {
            key = Digest::of_parts([
                key.bytes().as_slice(),
                b"epoch",
                &epoch.as_millis().to_be_bytes(),
            ]);
        }
        match self.state.map_or(0, |it| it.polls) {
            0 => key,
            // A worker that remembers keys would otherwise return the same output for every poll.
            polls => Digest::of_parts([key.bytes().as_slice(), &polls.to_be_bytes()]),
        }
    }

    /// Builds the step's next budget reservation, for the amount in `share`.
    pub fn reservation(self, share: Tally) -> Reservation {
        Reservation {
            execution_id: self.known.id,
            step_id: self.planned.id.clone(),
            number: self.state.map_or(0, |it| it.reservations.number()),
            share,
        }
    }

    /// Returns whether the step was skipped, and therefore has no current effect.
    pub fn is_skipped(self) -> bool {
        self.state
            .is_some_and(|it| matches!(it.state, StepState::Skipped { .. }))
    }

    /// Returns the effects that the step completed before `retry --from` reopened it, oldest first.
    pub fn completed_effects(self) -> &'a [EarlierEffect] {
        self.state.map_or(&[], |it| &it.earlier_effects)
    }

    /// Returns the step's earlier effects: those that completed, followed by the first attempt with an unknown
    /// outcome, if any.
    pub fn earlier_effects(self) -> Vec<EarlierEffect> {
        let unknown_outcome = self
            .state
            .and_then(|it| it.unknown_outcomes.values().next());
        let unknown = unknown_outcome.map(|it| self.effect(AlikeStatus::MayHaveBeenDone, it.since));
        self.completed_effects()
            .iter()
            .cloned()
            .chain(unknown)
            .collect()
    }

    pub(super) fn effect(self, status: AlikeStatus, at: Timestamp) -> EarlierEffect {
        let amount = self.amount();
        EarlierEffect {
            status,
            at,
            amount_text: amount.as_ref().map(format_money),
            amount,
        }
    }

    /// Returns the name of the signal that the step waits for, if it is a signal step and the name is already
    /// known.
    pub fn signal_name(self) -> Option<SignalName> {
        if !awaits_signal(self.planned) {
            return None;
        }
        let literal = || binding::resolve_constants(binding::BindingForms::All, &self.planned.with);
        let inputs = self.inputs().unwrap_or_else(|_| literal());
        inputs.get("name")?.as_str()?.parse().ok()
    }

    /// Returns the steps whose outputs the planned inputs reference directly.
    pub(super) fn sources(self) -> BTreeSet<StepId> {
        sources(self.planned)
    }

    /// Returns every manual change that may have affected the inputs after submission, oldest first: the step's own
    /// corrections, and the corrections and operator-supplied outputs of all upstream steps. Changes followed by a
    /// later correction are included, because that correction may keep their values.
    pub fn influences(self) -> Vec<&'a Influence> {
        let steps = self.known.steps();
        let Some(steps) = steps.filter(|it| it.values().any(|step| !step.influences.is_empty()))
        else {
            return Vec::new();
        };
        let plan = self.known.compiled().map(|it| &it.plan);
        let sources = plan.map_or_else(BTreeSet::new, |plan| all_sources(plan, self.planned));
        let upstream = sources.iter().filter_map(|id| steps.get(id));
        let upstream = upstream
            .flat_map(|step| &step.influences)
            .map(AsRef::as_ref);
        let mut all: Vec<&Influence> = upstream.chain(self.corrections()).collect();
        all.sort_by_key(|it| it.change.at);
        all
    }

    /// Returns the corrections of this step, oldest first.
    pub fn corrections(self) -> impl Iterator<Item = &'a Influence> {
        let own = self.state.into_iter().flat_map(|it| &it.influences);
        own.map(AsRef::as_ref).filter(|it| it.is_correction())
    }

    /// Returns the authors of the inputs, other than the requester. They cannot approve the step. If the
    /// step's risk is below high, the policy's `edit_and_approve` setting exempts the users who corrected this step
    /// itself.
    pub fn authors(self) -> Vec<&'a Actor> {
        let block = self.state.and_then(|it| it.block.as_ref());
        let may_edit =
            block.is_some_and(|it| it.opened.approval.edit_and_approve && it.tier < RiskTier::High);
        let mut influences = self.influences();
        influences.retain(|it| !may_edit || it.change.step_id != self.planned.id);
        let authors = influences.into_iter().map(|it| &it.by);
        self.known.drafted_by.iter().chain(authors).collect()
    }

    /// Returns everyone but the requester who cannot approve the step: its authors, and perhaps its task's end user.
    pub fn excluded_ids(self) -> BTreeSet<PrincipalId> {
        let mut excluded = self.author_ids();
        excluded.extend(self.excluded_end_user(self.known.rules));
        excluded
    }

    /// Returns whether `actor` is treated like the requester, and so can neither approve nor resolve the step.
    pub(super) fn is_excluded(self, actor: &Actor, rules: Rules) -> bool {
        self.is_author(actor, rules) || self.is_excluded_end_user(actor, rules)
    }

    /// Returns the principal IDs of [`Self::authors`], excluding those of the requester.
    fn author_ids(self) -> BTreeSet<PrincipalId> {
        let names = |actor: &'a Actor| [Some(&actor.id), actor.via.as_ref()].into_iter().flatten();
        let all = self.authors().into_iter().flat_map(names);
        let others = all.filter(|name| names(self.known.requester()).all(|own| own != *name));
        others.cloned().collect()
    }

    /// Returns whether `actor` authored the inputs and, under these rules, is therefore treated like the requester.
    pub(super) fn is_author(self, actor: &Actor, rules: Rules) -> bool {
        rules.separate_authors()
            && self
                .authors()
                .iter()
                .any(|it| it.shares_principal_with(actor))
    }
}

/// Returns the steps whose outputs feed the planned inputs of `step`, directly or transitively.
pub(super) fn all_sources(plan: &Plan, step: &PlanStep) -> BTreeSet<StepId> {
    let mut all = BTreeSet::new();
    let mut rest = Vec::from_iter(sources(step));
    while let Some(id) = rest.pop() {
        if all.insert(id.clone()) {
            rest.extend(plan.step(&id).into_iter().flat_map(sources));
        }
    }
    all
}
