//! The task that one decision reads and changes.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    batch::{ItemRef, ItemTaskFacts},
    event::Event,
    facts::{StepFacts, StepVerdict, facts_digest},
    plan::Verdict,
    task::{StandingApproval, TaskFacts},
    time::Timestamp,
};
use domain::{
    execution::verification::ProposedStep,
    task::{
        Task,
        call::{Call, UsesForecast, must_record},
        identical::{Inspected, StepRef},
    },
};

use crate::tasks::{call::Scope, standing};

/// What a replayed verdict states about its task. Replay checks it against the task's own history.
#[derive(Debug, Clone)]
pub struct TaskCitation {
    pub call: Call,
    pub facts: TaskFacts,
    /// The standing approval that the step's votes create.
    pub granted: Option<StandingApproval>,
    pub at: Timestamp,
}

#[derive(Default)]
pub(super) struct TaskLedger<'a> {
    /// `None` in replay, which takes the task's part of the facts from the recorded verdict.
    task: Option<&'a Task>,
    inspected: Option<&'a Inspected>,
    /// The steps that must be inspected before the decision is valid.
    pub missing: BTreeSet<StepRef>,
    /// The event to store before the verdict.
    pub update: Option<Event>,
    pub citations: Vec<TaskCitation>,
}

impl<'a> TaskLedger<'a> {
    pub fn new(task: &'a Task, inspected: &'a Inspected) -> Self {
        Self {
            task: Some(task),
            inspected: Some(inspected),
            ..Self::default()
        }
    }

    /// Returns a step's task facts, and adds the state of identical steps to `call`.
    pub fn assess(
        &mut self,
        scope: &Scope<'_>,
        call: &mut Call,
        recorded: Option<&StepFacts>,
        now: Timestamp,
    ) -> Box<TaskFacts> {
        if let Some((task, inspected)) = self.task.zip(self.inspected) {
            let steps: Vec<_> = task.steps_to_inspect(call).cloned().collect();
            call.identical = steps
                .iter()
                .filter_map(|it| inspected.get(it).cloned())
                .collect();
            self.missing
                .extend(steps.into_iter().filter(|it| !inspected.contains_key(it)));
        } else if let Some(facts) = recorded.and_then(|it| it.task.as_ref()) {
            call.identical.clone_from(&facts.identical);
        }
        let mut facts = match (self.task, recorded.and_then(|it| it.task.clone())) {
            (Some(task), _) => Box::new(task.assess(call, now)),
            (None, Some(facts)) => facts,
            (None, None) => Box::new(Task::default().assess(call, now)),
        };
        facts.id = call.task_id;
        facts.call = None;
        facts.teams = crate::caller::teams_of_person(scope, facts.end_user.as_deref());
        facts.trusted_outputs.clone_from(&call.trusted_outputs);
        let workspace = &scope.execution.workspace;
        facts
            .standing
            .take_if(|it| standing::has_lapsed(it, scope.catalogue, workspace));
        facts
    }

    /// Predicts the task facts of a batch's items, assuming that they start in order, and has the task track them. Replay
    /// takes the prediction as recorded: it allows nothing, because each item has its own verdict.
    pub fn predict_items(
        &mut self,
        scope: &Scope<'_>,
        proposed: &ProposedStep<'_>,
        now: Timestamp,
    ) -> Option<Vec<ItemTaskFacts>> {
        let task = self.task?;
        let step = scope.execution.effective(proposed.step)?;
        let batch = step.state?.batch.as_ref()?;
        let accepts_standing = proposed.accepts_standing_approval(scope.execution.rules);
        let mut calls = scope.item_calls(step.planned, proposed.planned, proposed.inputs);
        let mut groups = BTreeMap::new();
        let mut uses = UsesForecast::default();
        for call in &mut calls {
            let Some(item) = ItemRef::parse(&call.step_id).filter(|it| batch.includes(it.index))
            else {
                continue;
            };
            call.forecast = uses;
            let mut facts = *self.assess(scope, call, None, now);
            uses = std::mem::take(&mut call.forecast);
            facts.standing.take_if(|_| !accepts_standing);
            uses.add(&facts);
            if !groups.is_empty() {
                facts.reads = task.reads_after(call, now);
            }
            // Keep only what policy reads, so that most items share their facts.
            facts.identical.clear();
            if let Some(targets) = &mut facts.targets {
                targets.scopes.clear();
            }
            if let Some(origins) = &mut facts.origins {
                origins.sort_by_key(|it| it.origin);
                origins.dedup_by_key(|it| it.origin);
            }
            let group = groups.entry(facts_digest(&facts)).or_insert(ItemTaskFacts {
                items: Vec::new(),
                facts,
            });
            group.items.push(item.index);
        }
        self.record_attempt(&calls, now);
        Some(groups.into_values().collect())
    }

    /// Notes the facts of a replayed verdict.
    pub fn cite(
        &mut self,
        call: Call,
        facts: &TaskFacts,
        granted: Option<StandingApproval>,
        at: Timestamp,
    ) {
        if self.task.is_none() {
            let facts = facts.clone();
            self.citations.push(TaskCitation {
                call,
                facts,
                granted,
                at,
            });
        }
    }

    /// Records steps that this verdict does not allow to start.
    pub fn record_attempt(&mut self, calls: &[Call], now: Timestamp) {
        self.update = self.task.and_then(|it| it.record_attempt(calls, now));
    }

    /// Records a step that is allowed to start, and adds its number to the facts.
    pub fn record(
        &mut self,
        call: Call,
        (facts, recorded): (&mut TaskFacts, Option<&StepFacts>),
        granted: Option<StandingApproval>,
        now: Timestamp,
    ) {
        if let Some(task) = self.task {
            let recording = task.record(&call, facts, granted.as_ref(), now);
            facts.call = recording.as_ref().map(|it| it.number);
            self.update = recording.and_then(|it| it.event);
        } else if must_record(&call, facts, granted.as_ref()) {
            // No call has the number 0, so a verdict that lacks a number differs.
            facts.call = Some(recorded.and_then(|it| it.task.as_ref()?.call).unwrap_or(0));
        }
        self.cite(call, facts, granted, now);
    }
}

/// Evaluates a step, and keeps its standing approval in the facts only if the verdict relies on it.
pub(super) fn evaluate_with_standing(
    facts: &mut StepFacts,
    is_acceptable: bool,
    evaluate: impl Fn(&StepFacts) -> StepVerdict,
) -> StepVerdict {
    let approval = facts.task.as_mut().and_then(|it| it.standing.take());
    let verdict = evaluate(facts);
    if approval.is_none() || !is_acceptable || !needs_a_person(&verdict) {
        return verdict;
    }
    let mut covered = facts.clone();
    if let Some(task) = &mut covered.task {
        task.standing = approval;
    }
    let allowed = evaluate(&covered);
    if allowed.verdict != Verdict::Autonomous || needs_a_person(&allowed) {
        return verdict;
    }
    *facts = covered;
    allowed
}

fn needs_a_person(verdict: &StepVerdict) -> bool {
    verdict.verdict == Verdict::Assist || verdict.confirmation.is_some()
}
