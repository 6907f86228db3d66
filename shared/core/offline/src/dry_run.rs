//! Runs requests one after another. Approvers approve at once, waits take no time, and every step succeeds with its
//! sample output unless it has a sample failure. A step whose output is needed but has no sample never finishes.

use std::collections::BTreeSet;

use anyhow::{Context as _, bail, ensure};
use compiler::{
    batch,
    binding::{self, Binding, Reference, ResultPart},
    condition,
    skills::builtins::FAIL_SKILL,
};
use contracts::{
    canonical::Digest,
    event::Event,
    events::executor::EffectOutcome,
    facts::Eligible,
    ids::{ExecutionId, Incarnation, StepId},
    plan::{Plan, PlanStep},
    registry::Grant,
    step_error::StepError,
    subject::AggregateId,
    time::Timestamp,
};
use domain::execution::{
    Block, Execution, ExecutionState, Stage, StepState,
    attempt_outcome::{Failure, Outcome, finish_attempt},
    intake::{self, Ballot},
    planning, running, steps,
};
use serde_json::json;
use uuid::Uuid;

use crate::{
    Workspace,
    ledgers::{self, Ledgers},
    report::Report,
    request::{Request, Requester},
};

/// The hash of every completion token. No call is sent, so none is checked.
const TOKEN_HASH: Digest = Digest::from_bytes([0; 32]);

/// A sequence of requests that share budgets and tasks.
pub struct DryRun<'a> {
    workspace: &'a Workspace,
    ledgers: Ledgers,
    now: Timestamp,
}

impl<'a> DryRun<'a> {
    pub fn new(workspace: &'a Workspace, now: Timestamp) -> Self {
        Self {
            workspace,
            ledgers: Ledgers::default(),
            now,
        }
    }

    /// Runs a request as far as its sample outputs allow. Fails if the request itself is invalid.
    pub fn submit(&mut self, request: &Request) -> anyhow::Result<Report> {
        self.now = request.at.map_or(self.now, |at| at.max(self.now));
        let id = ExecutionId::of(Uuid::from_u128(self.ledgers.earlier.len() as u128 + 1));
        let aggregate = AggregateId::execution(self.workspace.id.clone(), id);
        let mut state = Execution::NeverReceived;
        let mut report = Report::default();
        let mut needed = BTreeSet::new();
        let mut events = intake::submit(&state, id, &request.submission()?, self.now)?;
        while !events.is_empty() {
            ensure!(
                !(self.workspace.is_out_of_time)(),
                "the time limit was reached: run fewer cases, or use `controlplane policy test`"
            );
            for event in events {
                if let Event::PlanCompiled(compiled) = &event {
                    request.check_samples(&compiled.plan)?;
                    needed = steps_that_are_read(&compiled.plan);
                }
                report.apply(&event);
                let recorded = ledgers::record(&aggregate, state.head(), event, self.now)?;
                state = state.evolve(&recorded);
            }
            events = self.next_events(&state, request, &needed)?;
        }
        if let Some((known, engine)) = state.valid_state().zip(self.workspace.engine()) {
            report.finish(known, &engine);
            for item in request
                .outputs
                .keys()
                .chain(request.failures.keys())
                .filter_map(|it| known.item_ref(it))
            {
                let size = known
                    .step(&item.batch)
                    .and_then(|it| it.batch.as_ref()?.size);
                ensure!(
                    size.is_none_or(|it| item.index < it),
                    "there is a sample for `{}-{}`, but the list has no such item",
                    item.batch,
                    item.index
                );
            }
        }
        self.ledgers.earlier.insert(id, state);
        Ok(report)
    }

    fn next_events(
        &mut self,
        state: &Execution,
        request: &Request,
        needed: &BTreeSet<StepId>,
    ) -> anyhow::Result<Vec<Event>> {
        if let Execution::Corrupt(corruption) = state {
            bail!(corruption.clone());
        }
        let Some(known) = state.valid_state().filter(|it| it.stop.is_none()) else {
            return Ok(Vec::new());
        };
        ensure!(
            !matches!(known.stage, Stage::AwaitingDraft { .. }),
            "no playbook matches the text: specify an action, a draft or a playbook"
        );
        let mut events = planning::decide(state, &self.workspace.catalogue, self.now);
        if events.is_empty() {
            events = self.ledgers.decide(self.workspace, state, self.now)?;
        }
        if events.is_empty() {
            events = self.drive(state);
        }
        if !events.is_empty() {
            return Ok(events);
        }
        let Stage::Running(run) = &known.stage else {
            return Ok(events);
        };
        let mut wait_ends = Vec::new();
        for (planned, step) in run.steps_with_state() {
            if let Some(block) = step.open_block() {
                return self.approve(known, block);
            }
            if let StepState::RetryWait { at } = step.state {
                wait_ends.push(at);
            }
            let Some(attempt) = step.attempt() else {
                continue;
            };
            let is_read = planned.poll.is_some()
                || needed.contains(planned.item.as_ref().map_or(&planned.id, |it| &it.batch));
            if steps::is_wait_only(planned) && !steps::awaits_signal(planned) {
                wait_ends.push(steps::wait_ends_at(known, planned, attempt.started_at));
            } else if let Some(outcome) = self.outcome(known, planned, request, is_read)? {
                return Ok(vec![finish_attempt(
                    state,
                    &planned.id,
                    attempt.number,
                    &outcome,
                    self.now,
                )?]);
            }
        }
        if let Some(end) = wait_ends.into_iter().min() {
            self.now = end;
            return Ok(self.drive(state));
        }
        Ok(intake::claim(
            known,
            TOKEN_HASH,
            None,
            known.requester(),
            self.now,
        )?)
    }

    fn drive(&self, state: &Execution) -> Vec<Event> {
        let context = running::Context {
            now: self.now,
            owner: Incarnation::of(Uuid::nil()),
            fresh_triggers: &BTreeSet::new(),
            in_flight: &|_, _| true,
            overdue: &|_, _| false,
            has_capacity: &|_, _| true,
            earlier_call: &|_| None,
            session: &|_| None,
            catalogue: &self.workspace.catalogue,
            token_hash: &|_, _| TOKEN_HASH,
        };
        running::drive(state, &context)
    }

    /// Returns the outcome of a started step, or `None` if it needs a sample.
    fn outcome(
        &self,
        known: &ExecutionState,
        step: &PlanStep,
        request: &Request,
        is_read: bool,
    ) -> anyhow::Result<Option<Outcome>> {
        let skill = self.workspace.catalogue.skill(&known.workspace, &step.uses);
        if let Some(code) = request.failure_of(step) {
            let outcome = StepError::parse(code).map_or(EffectOutcome::NotDone, StepError::outcome);
            let failure = Failure::permanent(code, "sample failure", outcome);
            return Ok(Some(Outcome::Failed(failure)));
        }
        if step.uses.key.as_str() == FAIL_SKILL {
            return Ok(Some(Outcome::Failed(Failure::deliberate(
                &known.effective_for(step).inputs().unwrap_or_default(),
            ))));
        }
        let Some(sample) = request.output_of(step) else {
            let echo = if step.uses.key.as_str() == "core.echo" {
                known.effective(&step.id)
            } else {
                None
            };
            let output = echo
                .and_then(|it| it.inputs().ok())
                .or_else(|| (!is_read).then(|| json!({})));
            return Ok(output.map(Outcome::completed));
        };
        let outcome = Outcome::of_output(known.rules, skill, step, sample.clone().into());
        if let Outcome::Failed(failure) = outcome {
            bail!(
                "the sample output of step `{}` is invalid: {}",
                step.id,
                failure.message.unwrap_or_default()
            );
        }
        Ok(Some(outcome))
    }

    /// Casts one more vote, as an approver whom the rule accepts.
    fn approve(&self, known: &ExecutionState, block: &Block) -> anyhow::Result<Vec<Event>> {
        let opened = &block.opened;
        let deputies = opened.approval.deputies.iter().map(|it| &it.who);
        let mut votes = opened
            .approval
            .eligible
            .iter()
            .chain(deputies)
            .filter_map(|eligible| {
                let (id, grant) = match eligible {
                    Eligible::Principal(id) => (id.clone(), None),
                    Eligible::Grant(grant) => (
                        format!("offline-approver-{}", block.votes.len())
                            .parse()
                            .ok()?,
                        Some(grant.clone()),
                    ),
                };
                let grants = grant
                    .into_iter()
                    .chain([Grant::ExecutionApprove.as_str().to_owned()])
                    .collect();
                let ballot = Ballot {
                    step: opened.step_id.clone(),
                    block: Some(opened.block_id),
                    by: Requester {
                        id: Some(id),
                        kind: None,
                        via: None,
                        grants,
                    }
                    .into_actor()
                    .ok()?,
                    plan_hash: Some(opened.plan_hash),
                    inputs_digest: Some(opened.inputs_digest),
                    standing: None,
                };
                intake::approve(known, &ballot, None, self.now).ok()
            });
        votes.find(|it| !it.is_empty()).with_context(|| {
            format!(
                "step `{}` cannot reach its quorum, because too few approvers are eligible",
                opened.step_id
            )
        })
    }
}

/// Returns the steps whose outputs other steps read. Compensations do not count, because they never run here.
fn steps_that_are_read(plan: &Plan) -> BTreeSet<StepId> {
    let mut read = BTreeSet::new();
    for step in plan.steps.iter().filter(|it| it.undoes.is_none()) {
        let bindings = binding::find(&step.with);
        let list = step.batch.as_ref().and_then(|it| batch::source(&it.items));
        let references = bindings
            .iter()
            .flat_map(|it| &it.binding)
            .flat_map(Binding::references)
            .chain(&list);
        read.extend(
            references
                .filter_map(Reference::step)
                .filter(|it| it.1 == ResultPart::Output)
                .map(|it| it.0.clone()),
        );
        for condition in step
            .when
            .iter()
            .chain(step.poll.iter().map(|it| &it.until))
            .flat_map(|it| condition::parse(&it.cel))
        {
            read.extend(condition.outputs.iter().cloned());
        }
    }
    read
}
