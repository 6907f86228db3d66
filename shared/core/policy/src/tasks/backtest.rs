//! Derives the task facts that past steps would have under a bundle with other `tasks` settings or `labels`.
//!
//! The calls that ran stay the same, and so do the declared steps and standing approvals that they used. What the task
//! has read, and the origins of values, are derived again.

use std::{collections::BTreeMap, sync::Arc};

use compiler::binding::{self, BindingForms};
use contracts::{
    event::Event,
    facts::StepFacts,
    ids::{ExecutionId, StepId, TaskId},
    record::RecordedEvent,
    task::{DataLabel, ResultValues, TaskCall, TaskFacts, TaskRead},
    time::Timestamp,
};
use domain::{
    catalogue::Catalogue,
    execution::{EffectiveStep, ExecutionState},
    task::{Task, call::Call, is_awaited, values},
};

use super::{call::Scope, sensitive_labels};
use crate::{engine::Engine, limits::backtest::PastStep, resource::resource_id};

/// One of the two verdicts on a step that a simulation uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    Plan,
    /// The step's own latest verdict.
    Step,
}

pub type FactsByVerdict = BTreeMap<(ExecutionId, StepId, Stage), TaskFacts>;

/// A step at the time of one of its verdicts, as the simulated bundle describes it.
pub struct PastCall {
    call: Call,
    stage: Stage,
    at: Timestamp,
    recorded: Option<Box<TaskFacts>>,
    /// When the step completed, and the values in its output.
    result: Option<(Timestamp, ResultValues)>,
}

impl Engine {
    /// Returns whether this bundle derives the same kinds of task facts as the one that recorded `facts`.
    pub const fn derives_like(&self, facts: &TaskFacts) -> bool {
        self.uses_targets == facts.targets.is_some()
    }

    /// Describes each step of an execution in this task, once for each [`Stage`] that it has reached.
    pub fn past_calls(
        &self,
        execution: &ExecutionState,
        task_id: TaskId,
        catalogue: &Catalogue,
    ) -> Vec<PastCall> {
        let execution = &*execution.with_all_items();
        let scope = Scope {
            engine: self,
            catalogue,
            execution,
            task_id,
        };
        let steps = execution.effective_steps();
        steps
            .flat_map(|step| [planned_call(scope, step), evaluated_call(scope, step)])
            .flatten()
            .collect()
    }
}

fn planned_call(scope: Scope<'_>, step: EffectiveStep<'_>) -> Option<PastCall> {
    if step.planned.item.is_some() {
        return None;
    }
    let facts = step.planned_facts()?;
    let inputs = binding::resolve_constants(BindingForms::All, &step.planned.with);
    Some(PastCall {
        call: scope.call(step.planned, &relabeled(scope, facts), &inputs, None),
        stage: Stage::Plan,
        at: scope.execution.evaluated_plan()?.verdict.verified_at,
        recorded: facts.task.clone(),
        result: None,
    })
}

fn evaluated_call(scope: Scope<'_>, step: EffectiveStep<'_>) -> Option<PastCall> {
    let state = step.state.filter(|it| it.batch.is_none())?;
    let verdict = &state.evaluation.as_ref()?.event;
    let call = scope.call(
        step.planned,
        &relabeled(scope, &verdict.facts),
        &step.inputs().ok()?,
        None,
    );
    let is_untrusted = call.labels.contains(&DataLabel::Untrusted);
    let output = if state.resolved.is_none() {
        state.output()
    } else {
        None
    };
    let values = output.map(|output| {
        let mut found = values::of_result(output, &call.trusted_outputs, is_untrusted);
        if call.fetches() {
            found.links = values::links(output);
        }
        found
    });
    Some(PastCall {
        call,
        stage: Stage::Step,
        at: verdict.judged_at,
        recorded: verdict.facts.task.clone(),
        result: state.completed_at.zip(values),
    })
}

fn relabeled(scope: Scope<'_>, facts: &StepFacts) -> StepFacts {
    let mut facts = facts.clone();
    scope.engine.overlay.relabel(&mut facts);
    facts
}

impl PastCall {
    fn version(&self) -> u64 {
        self.recorded.as_ref().map_or(0, |it| it.version)
    }

    fn add_facts(&self, task: &Task, facts: &mut FactsByVerdict) {
        let derived = task.assess(&self.call, self.at);
        let derived = match self.recorded.as_deref() {
            Some(recorded) => TaskFacts {
                reads: derived.reads,
                origins: derived.origins,
                targets: task.restate_targets(&self.call, recorded),
                trusted_outputs: derived.trusted_outputs,
                ..recorded.clone()
            },
            None => derived,
        };
        facts.insert(
            (
                self.call.execution_id,
                self.call.step_id.clone(),
                self.stage,
            ),
            derived,
        );
    }
}

/// Returns the facts for the calls of a task that a host opened. `events` is the task's history.
pub fn opened_task(events: &[RecordedEvent], calls: &[PastCall]) -> FactsByVerdict {
    let evaluated = calls.iter().filter(|it| it.stage == Stage::Step);
    let mut history = Restated {
        task: Task::default(),
        steps: evaluated
            .map(|it| ((it.call.execution_id, &it.call.step_id), it))
            .collect(),
        unrecorded: Vec::new(),
    };
    let mut calls = Vec::from_iter(calls);
    calls.sort_by_key(|it| (it.version(), it.at));
    let mut events = events.iter().peekable();
    let mut facts = FactsByVerdict::new();
    for call in calls {
        while let Some(recorded) = events.next_if(|it| it.version() <= call.version()) {
            history.apply(recorded);
        }
        history.add_unrecorded_results(call.at);
        call.add_facts(&history.task, &mut facts);
    }
    facts
}

/// A task, folded from its events as the simulated bundle would have written them.
struct Restated<'a> {
    task: Task,
    steps: BTreeMap<(ExecutionId, &'a StepId), &'a PastCall>,
    /// The numbers of the calls whose results only the simulated bundle needs, so that no event marks their arrival.
    unrecorded: Vec<u64>,
}

impl Restated<'_> {
    fn apply(&mut self, recorded: &RecordedEvent) {
        if let Event::TaskResultRecorded(result) = &recorded.event {
            let values = self.result(result.call).map(|(_, it)| it);
            self.task
                .add_result(result.call, &values.unwrap_or_default());
        } else if let Event::TaskCallRecorded(original) = &recorded.event {
            self.add_unrecorded_results(original.recorded_at);
            let step = self
                .steps
                .get(&(original.call.execution_id, &original.step_id));
            let event = step.map_or_else(
                || Arc::clone(original),
                |it| Arc::new(self.task.restate(original, &it.call)),
            );
            if is_awaited(&event) && !is_awaited(original) {
                self.unrecorded.push(event.call.number);
            }
            self.task.add_call(&event);
        } else {
            // A revocation and a closing repeat the reads that the original bundle derived.
            let reads = self.task.summary.reads.clone();
            self.task = std::mem::take(&mut self.task).evolve(recorded);
            self.task.summary.reads = reads;
        }
    }

    fn add_unrecorded_results(&mut self, now: Timestamp) {
        for number in std::mem::take(&mut self.unrecorded) {
            match self.result(number) {
                Some((at, values)) if at <= now => self.task.add_result(number, &values),
                Some(_) => self.unrecorded.push(number),
                None => self.task.add_result(number, &ResultValues::default()),
            }
        }
    }

    /// Returns the result of an awaited call, if its step's output belongs to that call.
    fn result(&self, number: u64) -> Option<(Timestamp, ResultValues)> {
        let event = self.task.awaited().find(|it| it.call.number == number)?;
        let step = self.steps.get(&(event.call.execution_id, &event.step_id))?;
        let is_own = step.recorded.as_ref()?.call == Some(number);
        if !is_own {
            return None;
        }
        let (at, mut values) = step.result.clone()?;
        if event.trusted_outputs.is_empty() {
            values.trusted.clear();
        }
        Some((at, values))
    }
}

/// Returns whether an implicit task would remember this step.
pub fn is_sensitive_read(step: &PastStep) -> bool {
    step.has_started && sensitive_labels(&step.facts).next().is_some()
}

/// Returns the facts for the calls of an implicit task. `reads` are its steps that satisfy [`is_sensitive_read`], and
/// `resets` the times at which an operator reset it.
pub fn implicit_task(
    mut reads: Vec<PastStep>,
    resets: &[Timestamp],
    calls: &[PastCall],
) -> FactsByVerdict {
    reads.sort_by_key(|it| (it.at, it.execution));
    let mut by_label: BTreeMap<DataLabel, Vec<(u64, &PastStep)>> = BTreeMap::new();
    for (number, step) in (1..).zip(&reads) {
        for label in sensitive_labels(&step.facts) {
            by_label.entry(label).or_default().push((number, step));
        }
    }
    let mut facts = FactsByVerdict::new();
    for past in calls {
        let reset = resets.iter().filter(|it| **it <= past.at).max();
        let is_forgotten = |at: Timestamp| {
            Some(&at) < reset || past.at.since_ms(at) >= past.call.implicit_lifetime_ms
        };
        let remembered = by_label.iter().filter_map(|(&label, steps)| {
            let earlier = steps.get(..steps.partition_point(|(_, it)| it.at < past.at))?;
            let (number, first) =
                earlier.get(earlier.partition_point(|(_, it)| is_forgotten(it.at)))?;
            let first = TaskCall {
                number: *number,
                execution_id: first.execution,
                uses: resource_id(&first.facts.uses.key, &first.facts.action),
            };
            Some(TaskRead {
                label,
                first,
                last_at: earlier.last()?.1.at,
            })
        });
        let mut task = Task::default();
        task.summary.reads = remembered.collect();
        past.add_facts(&task, &mut facts);
    }
    facts
}
