//! Determines the next verdict on an execution, and evaluates its steps. [`plans`] evaluates whole plans.

mod plans;

use std::{collections::BTreeSet, sync::Arc};

use contracts::{
    canonical::Digest,
    event::Event,
    events::verifier::{PlanVerified, StepJudged},
    facts::{StepFacts, StepVerdict},
    ids::{TaskId, WorkspaceId},
    plan::{RiskTier, Verdict},
    time::Timestamp,
};
use domain::{
    catalogue::Catalogue,
    execution::{
        Execution, ExecutionState,
        steps::Authorizer,
        verification::{self, Basis, ProposedStep, VerifierTask},
    },
    task::{
        Task, call,
        identical::{Inspected, StepRef},
    },
};

use super::{
    PolicyEvaluator,
    batches::BatchEvaluation,
    ledger::{self, Budgets, Ledger, MissingBudgets},
    payments,
    tasks::{TaskCitation, TaskLedger, evaluate_with_standing},
};
use crate::{
    ENGINE_VERSION,
    engine::Engine,
    evaluation, facts,
    tasks::{call::Scope, standing},
};

/// The maximum number of verdicts in one decision. The executor appends an event in response to the first verdict,
/// which can cause a write conflict for the rest. Those are then evaluated again, so a larger batch mostly wastes
/// work.
const VERDICTS_PER_DECISION_MAX: usize = 3;

/// The events to append to an execution, to its budgets and to its task.
#[derive(Debug, Default)]
pub struct Decision {
    pub events: Vec<Event>,
    /// The budget events, each with its budget ID. They are stored before `events`. If a write conflicts, the whole
    /// decision is retried.
    pub budget_updates: Vec<(Digest, Event)>,
    /// The task's event. It is also stored before `events`.
    pub task_update: Option<Event>,
    /// The steps of other executions to inspect before deciding again. If there are any, the other fields are empty.
    pub missing_steps: BTreeSet<StepRef>,
}

/// The state outside the execution that a decision reads and changes.
#[derive(Default)]
struct Ledgers<'a> {
    budgets: Ledger,
    task: TaskLedger<'a>,
}

/// The recorded verdict that is being replayed, if any. It supplies the inputs that replay cannot recompute, such
/// as the time and budget totals.
#[derive(Clone, Copy)]
enum RecordedVerdict<'a> {
    /// No record exists, because the verdict is being issued for the first time.
    Absent,
    Plan(&'a PlanVerified),
    Step(&'a StepJudged),
}

impl<'a> RecordedVerdict<'a> {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "only verdicts depend on data that no other event contains"
    )]
    fn of(recorded: &'a Event) -> Self {
        match recorded {
            Event::PlanVerified(event) => Self::Plan(event),
            Event::StepJudged(event) => Self::Step(event),
            _ => Self::Absent,
        }
    }

    fn plan(self) -> Option<&'a PlanVerified> {
        match self {
            Self::Plan(event) => Some(event),
            Self::Absent | Self::Step(_) => None,
        }
    }

    fn step(self, proposed: &ProposedStep<'_>) -> Option<&'a StepJudged> {
        match self {
            Self::Step(event) => Some(event).filter(|event| event.answers == proposed.version),
            Self::Absent | Self::Plan(_) => None,
        }
    }
}

impl PolicyEvaluator {
    /// Returns the task that the next verdict on `state` depends on, if any.
    pub fn required_task(&self, state: &Execution, catalogue: &Catalogue) -> Option<TaskId> {
        let is_due = matches!(
            verification::pending_task(state),
            VerifierTask::Plan(_) | VerifierTask::Steps(_)
        );
        if !is_due {
            return None;
        }
        let known = state.valid_state()?;
        self.active_engine(&known.workspace, catalogue)?
            .task_of(known, catalogue)
    }

    /// Returns the next verdict that `state` requires. If it depends on budgets that are missing from `budgets`,
    /// nothing is decided and the error lists them. `task` is the state of the [`Self::required_task`].
    pub fn decide_execution(
        &self,
        state: &Execution,
        catalogue: &Catalogue,
        now: Timestamp,
        (budgets, task, inspected): (&Budgets, &Task, &Inspected),
    ) -> Result<Decision, MissingBudgets> {
        let mut ledger = Ledger::new(budgets);
        if let Some(execution) = state.valid_state() {
            let steps = execution.steps().into_iter().flatten();
            let unused = steps.filter(|(_, step)| step.reservations.released().is_some());
            for step in unused.filter_map(|(id, _)| execution.effective(id)) {
                ledger.release(step, now);
            }
        }
        let mut ledgers = Ledgers {
            budgets: ledger,
            task: TaskLedger::new(task, inspected),
        };
        let events =
            self.verdict_events(state, catalogue, now, RecordedVerdict::Absent, &mut ledgers);
        assert!(
            events.len() <= VERDICTS_PER_DECISION_MAX,
            "a decision has a bounded number of verdicts"
        );
        let missing_steps = ledgers.task.missing;
        if !missing_steps.is_empty() {
            return Ok(Decision {
                missing_steps,
                ..Decision::default()
            });
        }
        Ok(Decision {
            missing_steps,
            events,
            budget_updates: ledgers.budgets.finish()?,
            task_update: ledgers.task.update,
        })
    }

    /// Predicts the verdict that a compiled plan would get now. It assumes unused budgets and a new task.
    pub fn predict_verdict(
        &self,
        compiled: &Execution,
        catalogue: &Catalogue,
        now: Timestamp,
    ) -> Option<Verdict> {
        let task = Task::default();
        let decide = |budgets: &Budgets| {
            self.decide_execution(
                compiled,
                catalogue,
                now,
                (budgets, &task, &Inspected::new()),
            )
        };
        let decision = decide(&Budgets::new()).or_else(|MissingBudgets(counters)| {
            let unused = counters
                .iter()
                .map(|it| (it.digest, domain::budget::Budget::default()));
            decide(&unused.collect())
        });
        let Event::PlanVerified(event) = decision.ok()?.events.into_iter().next()? else {
            return None;
        };
        Some(event.verdict)
    }

    /// Replays a recorded verdict, using the time and budget totals that it was based on. For a verdict from an
    /// earlier engine version, it also reuses the recorded text signals and amounts. [`crate::can_reproduce`]
    /// reports which versions are supported. Also returns what the verdict states about its task.
    pub fn replay_verdict(
        &self,
        state: &Execution,
        recorded: &Event,
        catalogue: &Catalogue,
        now: Timestamp,
    ) -> (Vec<Event>, Vec<TaskCitation>) {
        let record = RecordedVerdict::of(recorded);
        let mut ledgers = Ledgers::default();
        let events = self.verdict_events(state, catalogue, now, record, &mut ledgers);
        (events, ledgers.task.citations)
    }

    fn verdict_events(
        &self,
        state: &Execution,
        catalogue: &Catalogue,
        now: Timestamp,
        record: RecordedVerdict<'_>,
        ledgers: &mut Ledgers<'_>,
    ) -> Vec<Event> {
        let Execution::Valid(known) = state else {
            return Vec::new();
        };
        let context = EvaluationContext {
            evaluator: self,
            execution: known,
            catalogue,
            now,
        };
        let mut events = match verification::pending_task(state) {
            VerifierTask::Plan(compiled) => context.evaluate_plan(compiled, record.plan(), ledgers),
            VerifierTask::Steps(proposed) => context.evaluate_steps(&proposed, record, ledgers),
            VerifierTask::Reject(evaluated) => vec![verification::plan_rejected(
                known,
                &evaluated.compiled,
                &evaluated.verdict,
                now,
            )],
            VerifierTask::Idle => Vec::new(),
        };
        for event in &mut events {
            super::effects::identify(event, known, catalogue);
        }
        events
    }
}

/// An execution and the inputs to its verdicts.
struct EvaluationContext<'a> {
    evaluator: &'a PolicyEvaluator,
    execution: &'a ExecutionState,
    catalogue: &'a Catalogue,
    now: Timestamp,
}

impl EvaluationContext<'_> {
    fn task_scope<'s>(&'s self, engine: &'s Engine) -> Option<Scope<'s>> {
        Some(Scope {
            engine,
            catalogue: self.catalogue,
            execution: self.execution,
            task_id: engine.task_of(self.execution, self.catalogue)?,
        })
    }

    /// Evaluates a batch of proposed steps, in order. The batch ends after a verdict that changes a budget or a task, because
    /// its reservation would be wasted if the preceding verdicts could not be stored. It also ends before a step
    /// that needs a budget that is not loaded.
    fn evaluate_steps(
        &self,
        proposed: &[ProposedStep<'_>],
        record: RecordedVerdict<'_>,
        ledgers: &mut Ledgers<'_>,
    ) -> Vec<Event> {
        let max_verdicts = if matches!(record, RecordedVerdict::Absent) {
            VERDICTS_PER_DECISION_MAX
        } else {
            1
        };
        let mut events = Vec::new();
        for proposed in proposed.iter().take(max_verdicts) {
            let event = match self.batch_engine(proposed) {
                Some(engine) => {
                    self.evaluate_batch(&engine, proposed, record.step(proposed), ledgers)
                }
                None => self.evaluate_step(proposed, record.step(proposed), ledgers),
            };
            let Some(event) = event else {
                if !events.is_empty() {
                    ledgers.budgets.defer_missing();
                }
                break;
            };
            events.push(event);
            // The verdict on a batch changes the total that later verdicts read.
            let is_batch = self
                .execution
                .step(proposed.step)
                .is_some_and(|it| it.batch.is_some());
            if is_batch || ledgers.budgets.has_updates() || ledgers.task.update.is_some() {
                break;
            }
        }
        events
    }

    /// Returns the engine for a step that is a batch. Without an engine or the action, it is blocked like any other step.
    fn batch_engine(&self, proposed: &ProposedStep<'_>) -> Option<Arc<Engine>> {
        let workspace = &self.execution.workspace;
        let planned = proposed.planned;
        self.execution.step(proposed.step)?.batch.as_ref()?;
        self.catalogue
            .action(workspace, &planned.uses, &planned.action)?;
        self.evaluator.active_engine(workspace, self.catalogue)
    }

    fn evaluate_batch(
        &self,
        engine: &Engine,
        proposed: &ProposedStep<'_>,
        record: Option<&StepJudged>,
        ledgers: &mut Ledgers<'_>,
    ) -> Option<Event> {
        let Self {
            execution,
            catalogue,
            now,
            ..
        } = *self;
        let evaluation = BatchEvaluation {
            engine,
            execution,
            plan: &proposed.run.evaluated.compiled.plan,
            catalogue,
            now,
        };
        let recorded = record.map(|it| &it.facts);
        let tasks = match recorded {
            Some(facts) => facts.batch.as_ref().map(|it| it.tasks.clone()),
            None => self
                .task_scope(engine)
                .and_then(|it| ledgers.task.predict_items(&it, proposed, now)),
        };
        if !ledgers.task.missing.is_empty() {
            return None;
        }
        let Some((facts, verdict)) = evaluation.evaluate(
            proposed,
            recorded,
            tasks.unwrap_or_default(),
            &mut ledgers.budgets,
        ) else {
            ledgers.task.update = None;
            return None;
        };
        let basis = basis(
            &execution.workspace,
            catalogue,
            record.map(|it| it.engine_version.as_str()),
        );
        Some(verification::step_judged(
            execution,
            proposed,
            facts,
            verdict,
            BTreeSet::new(),
            &basis,
            now,
        ))
    }

    /// Evaluates one step. Returns `None` if a budget must be loaded first.
    fn evaluate_step(
        &self,
        proposed: &ProposedStep<'_>,
        record: Option<&StepJudged>,
        ledgers: &mut Ledgers<'_>,
    ) -> Option<Event> {
        let Self {
            evaluator,
            execution: known,
            catalogue,
            now,
        } = *self;
        let engine_version = record.map(|event| event.engine_version.as_str());
        let basis = basis(&known.workspace, catalogue, engine_version);
        let evaluated = &proposed.run.evaluated;
        let derived = facts::for_step(
            known.rules,
            &evaluated.compiled.plan,
            proposed.step,
            proposed.inputs,
            &known.workspace,
            catalogue,
        );
        let facts = match derived {
            Ok(facts) => facts,
            Err(unresolved) => {
                // The facts cannot be recomputed, so block the step and record the facts from the plan's verdict.
                let facts = StepFacts {
                    requires_approval: proposed.requires_approval(known.rules),
                    ..proposed.planned.clone()
                };
                let verdict = blocked(unresolved.to_string());
                let counts = BTreeSet::new();
                return Some(verification::step_judged(
                    known, proposed, facts, verdict, counts, &basis, now,
                ));
            }
        };
        let facts = match record.filter(|event| event.engine_version != ENGINE_VERSION) {
            Some(event) => facts::step_with_recorded(facts, &event.facts),
            None => facts,
        };
        let engine = evaluator.active_engine(&known.workspace, catalogue);
        let planned = (&evaluated.compiled.plan, &evaluated.verdict.facts);
        let facts = match &engine {
            Some(engine) => engine
                .overlay
                .apply_to_step(facts, proposed.inputs, planned),
            None => facts,
        };
        let actor = &evaluated.verdict.facts.actor;
        let Some(step) = known.effective(proposed.step) else {
            unreachable!("a step with facts is in the plan")
        };
        let mut facts = match (&engine, record) {
            (Some(engine), Some(event)) => {
                ledger::with_recorded_totals(engine, facts, &event.facts)
            }
            (Some(engine), None) => {
                ledgers
                    .budgets
                    .add_totals((engine, actor), facts, Some(step), now)
            }
            (None, _) => facts,
        };
        if !ledgers.budgets.is_complete() {
            return None;
        }
        if known.rules.sum_current_amounts() && !facts.undoes {
            let later = payments::later_batches(known, proposed.step, catalogue);
            facts.other_payments =
                payments::other_payments_total(known, proposed.step, &later, catalogue);
        }
        facts.batch_size = step
            .planned
            .item
            .as_ref()
            .and_then(|it| known.effective(&it.batch)?.facts()?.batch_size);
        facts.requires_approval = proposed.requires_approval(known.rules);
        facts.lost_grants = catalogue.principals().lost_grants(&known.workspace, actor);
        facts.drafter = known.drafter_facts(catalogue);
        let (verdict, authorizer) = self.decide_step(
            engine.as_deref(),
            proposed,
            (&mut facts, record),
            &mut ledgers.task,
        )?;
        let mut counts = BTreeSet::new();
        if let Some(engine) = &engine {
            ledgers.budgets.settle(
                (engine, actor),
                (step, &mut facts),
                (&verdict, authorizer),
                now,
            );
            let limits = engine.covering_limits(&facts).filter(|(name, limit)| {
                facts.limits.contains_key(*name)
                    && authorizer.is_some_and(|it| ledger::counts_toward(limit, &verdict, it))
            });
            counts.extend(limits.map(|(name, _)| name.clone()));
        }
        Some(verification::step_judged(
            known, proposed, facts, verdict, counts, &basis, now,
        ))
    }

    /// Returns the verdict on a step whose other facts are complete, and who authorizes it to start. Adds the task
    /// facts, and records the step in its task if it is authorized.
    fn decide_step(
        &self,
        engine: Option<&Engine>,
        proposed: &ProposedStep<'_>,
        (facts, record): (&mut StepFacts, Option<&StepJudged>),
        ledger: &mut TaskLedger<'_>,
    ) -> Option<(StepVerdict, Option<Authorizer>)> {
        let rules = self.execution.rules;
        let step = self.execution.effective(proposed.step)?;
        let recorded = record.map(|it| &it.facts);
        let call = engine.and_then(|it| self.task_scope(it)).map(|scope| {
            let key = call::key(step, proposed.inputs_digest);
            let mut call = scope.call(step.planned, facts, proposed.inputs, Some(key));
            facts.task = Some(ledger.assess(&scope, &mut call, recorded, self.now));
            call
        });
        let planned = &proposed.run.evaluated.verdict.facts;
        let verdict =
            evaluate_with_standing(facts, proposed.accepts_standing_approval(rules), |facts| {
                evaluation::evaluate_step(
                    engine,
                    planned,
                    proposed.step,
                    facts,
                    proposed.provisional,
                )
            });
        let authorizer = proposed.authorizer(&verdict, rules);
        match (call.zip(facts.task.as_deref_mut()), authorizer) {
            (Some((call, task)), Some(authorizer)) => {
                let granted = if let Some(block) = step.state.and_then(|it| it.block.as_ref())
                    && (authorizer == Authorizer::Approvers || block.is_confirmed())
                {
                    standing::granted((&call, task), block, &verdict, self.catalogue)
                } else {
                    None
                };
                ledger.record(call, (task, recorded), granted, self.now);
            }
            (Some((call, task)), None) => {
                ledger.record_attempt(std::slice::from_ref(&call), self.now);
                ledger.cite(call, task, None, self.now);
            }
            (None, _) => {}
        }
        Some((verdict, authorizer))
    }
}

fn basis<'a>(
    workspace: &WorkspaceId,
    catalogue: &Catalogue,
    engine_version: Option<&'a str>,
) -> Basis<'a> {
    Basis {
        policy_version: catalogue.policy_version(workspace),
        engine_version: engine_version.unwrap_or(ENGINE_VERSION),
        catalogue: catalogue.sequence(),
    }
}

fn blocked(reason: String) -> StepVerdict {
    StepVerdict {
        verdict: Verdict::Blocked,
        tier: RiskTier::Blocked,
        reasons: vec![reason],
        policy_ids: Vec::new(),
        approval: None,
        dynamic: false,
        excludes_standing: false,
        excludes_batch: false,
        counts_as_automatic: false,
        lowered_by: Vec::new(),
        confirmation: None,
        confirmable: None,
        waived: None,
        denied_by: Vec::new(),
        causes: Vec::new(),
    }
}
