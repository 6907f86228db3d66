//! Tracks the side effects of steps, indexed by action and inputs, so that approvers can be warned when an
//! identical step ran recently or is also pending.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    batch::{ItemRef, item_id, item_inputs},
    canonical::Digest,
    event::Event,
    events::{
        executor::EffectOutcome,
        intake::{Resolution, StepResolved},
    },
    facts::{StepFacts, value_digest},
    ids::StepId,
    manifest::Effect,
    operations::approval::AlikeStatus,
    time::Timestamp,
};

/// The separator in the row name `<step>#<generation>`, which identifies the effect that a step had before it was
/// reopened. Step IDs cannot contain it.
const GENERATION_MARK: char = '#';

/// Returns the ID of the step that a row belongs to.
pub fn step_of(row: &str) -> &str {
    row.split_once(GENERATION_MARK)
        .map_or(row, |(step, _)| step)
}

/// The effects of one execution, computed from its events.
#[derive(Debug, Default)]
pub struct Effects {
    /// The steps that have side effects.
    steps: BTreeMap<StepId, MutatingStep>,
    /// The steps whose current state has not been stored yet.
    changed: BTreeSet<StepId>,
    /// The effects of reopened steps that have not been stored yet, each with its row name.
    superseded: Vec<(String, EffectState)>,
    /// The digest of each item's inputs, by batch. A batch has no effect of its own.
    lists: BTreeMap<StepId, Vec<(StepId, Digest)>>,
    dropped: BTreeSet<StepId>,
}

#[derive(Debug)]
struct MutatingStep {
    action: Digest,
    identity: Option<Digest>,
    state: Option<EffectState>,
    /// Whether an attempt may have taken effect. A later failure does not clear this.
    outcome_unknown: bool,
    /// The number of times the step was reopened.
    generation: u32,
}

/// The state of a step that is pending, in progress or completed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EffectState {
    /// A digest shared by all steps with the same action and inputs.
    pub fingerprint: Digest,
    /// A digest shared by all steps that a task treats as identical, even if their inputs differ.
    pub identity: Option<Digest>,
    pub status: AlikeStatus,
    pub since: Timestamp,
}

impl Effects {
    /// Applies the next event of an intact history.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "only events that affect a step's effect are relevant here"
    )]
    pub fn apply(&mut self, event: &Event) {
        match event {
            Event::PlanVerified(it) => {
                for (step, facts) in &it.facts.steps {
                    self.register_step(step, facts);
                    if facts.batch.is_some() && facts.effect != Effect::Read {
                        self.lists.entry(step.clone()).or_default();
                    }
                }
            }
            Event::StepJudged(it) => self.register_step(&it.step_id, &it.facts),
            Event::StepProposed(it) if let Some(list) = self.lists.get_mut(&it.step_id) => {
                let items = item_inputs(&it.inputs)
                    .iter()
                    .enumerate()
                    .filter(|it| !it.1.is_null());
                let items = items.filter_map(|(index, inputs)| {
                    Some((item_id(&it.step_id, index)?, value_digest(inputs)))
                });
                *list = items.collect();
            }
            Event::StepBlocked(it) if self.lists.contains_key(&it.step_id) => {
                self.request_items(&it.step_id, it.blocked_at);
            }
            Event::StepBlocked(it) => {
                let status = AlikeStatus::Waiting;
                self.set_inputs(&it.step_id, &it.inputs_digest, status, it.blocked_at);
            }
            Event::StepStarted(it) => {
                let status = AlikeStatus::Started;
                self.set_inputs(&it.step_id, &it.inputs_digest, status, it.started_at);
            }
            Event::StepCompleted(it) => {
                let done = Some((AlikeStatus::Completed, it.completed_at));
                self.finish_step(&it.step_id, done);
            }
            Event::BatchFinished(it) => {
                for item in self.open_items(&it.step_id) {
                    self.abandon_step(&item, it.finished_at);
                }
            }
            Event::ExecutionRejected(it) => self.drop_item(&it.step_id, it.rejected_at),
            Event::RetryRequested(it) => {
                for item in &it.dropped {
                    self.drop_item(item, it.requested_at);
                }
            }
            Event::StepFailed(it) => {
                if let Some(step) = self.steps.get_mut(&it.step_id) {
                    step.outcome_unknown |= it.outcome == EffectOutcome::Unknown;
                }
                if it.next_attempt_at.is_none() {
                    self.abandon_step(&it.step_id, it.failed_at);
                }
            }
            Event::StepResolved(it) => self.apply_resolution(it),
            Event::StepReopened(it) => self.reopen(&it.step_id),
            Event::StepCompensated(it) => self.finish_step(&it.step_id, None),
            Event::ExecutionFailed(it) => self.close_all(it.failed_at),
            _ => {}
        }
    }

    /// Marks the items that a vote on their batch covers as pending.
    fn request_items(&mut self, batch: &StepId, at: Timestamp) {
        let Some((parent, list)) = self.steps.get(batch).zip(self.lists.get(batch)) else {
            return;
        };
        let action = parent.action;
        for (id, inputs) in list.clone() {
            if self.state_of(&id).is_none() && !self.dropped.contains(&id) {
                self.steps
                    .entry(id.clone())
                    .or_insert(MutatingStep::new(action));
                self.set_inputs(&id, &inputs, AlikeStatus::Waiting, at);
            }
        }
    }

    fn open_items(&self, batch: &StepId) -> Vec<StepId> {
        let items = self.lists.get(batch).into_iter().flatten().map(|it| &it.0);
        items
            .filter(|id| self.steps.get(*id).is_some_and(MutatingStep::is_open))
            .cloned()
            .collect()
    }

    fn drop_item(&mut self, id: &StepId, at: Timestamp) {
        if ItemRef::parse(id).is_some_and(|it| self.lists.contains_key(&it.batch)) {
            self.dropped.insert(id.clone());
            self.abandon_step(id, at);
        }
    }

    /// Applies an operator's resolution. A step that is resolved with `retry` is left unchanged.
    fn apply_resolution(&mut self, it: &StepResolved) {
        let outcome = match it.resolution {
            Resolution::Done => Some((AlikeStatus::Completed, it.resolved_at)),
            Resolution::NotDone => None,
            Resolution::Retry => return,
        };
        if let Some(step) = self.steps.get_mut(&it.step_id) {
            step.outcome_unknown = false;
        }
        self.finish_step(&it.step_id, outcome);
    }

    /// Moves the step's effect to a separate row, which the next run does not modify.
    fn reopen(&mut self, id: &StepId) {
        let Some(step) = self.steps.get_mut(id) else {
            return;
        };
        let row = format!("{id}{GENERATION_MARK}{}", step.generation);
        self.superseded
            .extend(step.state.take().map(|it| (row, it)));
        step.generation += 1;
        step.outcome_unknown = false;
        self.changed.insert(id.clone());
    }

    /// Marks every pending or in-progress step as abandoned. Its effect is removed, unless its outcome is unknown.
    pub fn close_all(&mut self, at: Timestamp) {
        let open = self.steps.iter().filter(|(_, step)| step.is_open());
        let open: Vec<StepId> = open.map(|(id, _)| id.clone()).collect();
        for step in open {
            self.abandon_step(&step, at);
        }
    }

    pub fn state_of(&self, step: &StepId) -> Option<EffectState> {
        self.steps.get(step)?.state
    }

    /// Returns the rows that changed since the last call, by name. A step that no longer has an effect has `None`.
    pub fn take_changes(&mut self) -> Vec<(String, Option<EffectState>)> {
        let superseded = std::mem::take(&mut self.superseded).into_iter();
        let changed = std::mem::take(&mut self.changed).into_iter();
        let current = changed.map(|id| (id.to_string(), self.state_of(&id)));
        current
            .chain(superseded.map(|(row, it)| (row, Some(it))))
            .collect()
    }

    fn register_step(&mut self, id: &StepId, facts: &StepFacts) {
        if facts.effect == Effect::Read {
            return;
        }
        let parts = [facts.uses.key.as_str(), facts.action.as_str()];
        let action = Digest::of_parts(parts.map(str::as_bytes));
        let step = MutatingStep::new(action);
        let identity = facts.task.as_ref().and_then(|it| it.identity.as_ref());
        self.steps.entry(id.clone()).or_insert(step).identity =
            identity.map(|it| Digest::of(it.as_str().as_bytes()));
    }

    fn set_inputs(&mut self, id: &StepId, inputs: &Digest, status: AlikeStatus, since: Timestamp) {
        let Some(step) = self.steps.get_mut(id) else {
            return;
        };
        step.state = Some(EffectState {
            fingerprint: Digest::of_parts(
                [step.action, *inputs]
                    .each_ref()
                    .map(|it| it.bytes().as_slice()),
            ),
            identity: step.identity,
            status,
            since,
        });
        self.changed.insert(id.clone());
    }

    fn abandon_step(&mut self, id: &StepId, at: Timestamp) {
        let outcome_unknown = self.steps.get(id).is_some_and(|step| step.outcome_unknown);
        self.finish_step(
            id,
            outcome_unknown.then_some((AlikeStatus::MayHaveBeenDone, at)),
        );
    }

    fn finish_step(&mut self, id: &StepId, outcome: Option<(AlikeStatus, Timestamp)>) {
        let Some(step) = self.steps.get_mut(id) else {
            return;
        };
        step.state = step
            .state
            .zip(outcome)
            .map(|(before, (status, since))| EffectState {
                status,
                since,
                ..before
            });
        self.changed.insert(id.clone());
    }
}

impl MutatingStep {
    const fn new(action: Digest) -> Self {
        Self {
            action,
            identity: None,
            state: None,
            outcome_unknown: false,
            generation: 0,
        }
    }

    fn is_open(&self) -> bool {
        let status = self.state.map(|state| state.status);
        matches!(status, Some(AlikeStatus::Waiting | AlikeStatus::Started))
    }
}
