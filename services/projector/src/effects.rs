//! Tracks the effects and the rejections of an execution's steps, under the keys of [`policy::effect`], so that
//! approvers can be warned about similar requests.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use compiler::rules::Rules;
use contracts::{
    batch::{ItemRef, item_id, item_inputs},
    canonical::Digest,
    event::Event,
    events::{
        executor::{EffectOutcome, FailureCode},
        intake::{Resolution, StepResolved},
    },
    facts::{StepFacts, facts_digest},
    ids::{PrincipalId, StepId},
    manifest::Effect,
    operations::approval::AlikeStatus,
    time::Timestamp,
};
use domain::{catalogue::Catalogue, execution::ExecutionState};
use masking::Secrets;
use policy::effect::Action;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The separator in the row name `<step>#<number>`, which identifies a rejection of a step, or the effect that it had
/// before it was reopened. Step IDs cannot contain it.
const PAST_MARK: char = '#';

/// Returns the ID of the step that a row belongs to.
pub fn step_of(row: &str) -> &str {
    row.split_once(PAST_MARK).map_or(row, |(step, _)| step)
}

/// The effects of one execution, computed from its events.
#[derive(Debug, Default)]
pub struct Effects {
    /// The steps that have waited for approval, or started to change something. A batch has no effect of its own.
    steps: BTreeMap<StepId, TrackedStep>,
    /// The steps whose current state has not been stored yet.
    changed: BTreeSet<StepId>,
    /// The rejections and the effects of reopened steps that have not been stored yet, each with its row name.
    past: Vec<(String, EffectRow)>,
    /// The batch items that will not run.
    dropped: BTreeSet<StepId>,
}

#[derive(Debug)]
struct TrackedStep {
    identity: Identity,
    state: Option<(AlikeStatus, Timestamp)>,
    /// Whether an attempt may have taken effect. A later failure does not clear this.
    outcome_unknown: bool,
    /// The number of the step's rows in [`Effects::past`], including the stored ones.
    past_rows: u32,
}

/// What a step is compared by.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    pub same: Digest,
    pub similar: Digest,
    /// Repeating a read is harmless, so it is compared only with rejections.
    pub is_read: bool,
}

/// A step that is pending, in progress or completed, or was rejected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EffectRow {
    pub identity: Identity,
    pub status: Status,
    pub since: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Status {
    Effect(AlikeStatus),
    Rejected(Arc<Rejection>),
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejection {
    pub by: PrincipalId,
    /// The step that the approver rejected, which may be a batch, or another step of the plan.
    pub step: StepId,
    /// Masked with the secrets that the execution had at the time.
    pub reason: String,
}

/// An execution after an event, and what is needed to describe its steps.
#[derive(Clone, Copy)]
pub struct Sources<'a> {
    pub state: &'a ExecutionState,
    pub catalogue: &'a Catalogue,
    pub secrets: &'a Secrets,
}

impl Effects {
    /// Applies the next event of an intact history.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "only events that affect a step's effect are relevant here"
    )]
    pub fn apply(&mut self, event: &Event, sources: Sources<'_>) {
        match event {
            Event::StepBlocked(it) => self.request(&it.step_id, it.blocked_at, sources),
            Event::StepStarted(it) => self.start(&it.step_id, it.started_at, sources),
            Event::StepCompleted(it) => {
                let done = Some((AlikeStatus::Completed, it.completed_at));
                self.finish_step(&it.step_id, done);
            }
            Event::BatchFinished(it) => {
                for item in self.open_steps() {
                    if ItemRef::parse(&item).is_some_and(|item| item.batch == it.step_id) {
                        self.abandon_step(&item, it.finished_at);
                    }
                }
            }
            Event::ExecutionRejected(it) => {
                self.reject(&it.step_id, (&it.by, &it.reason), it.rejected_at, sources);
            }
            Event::StepAnswered(it) if !it.confirmed => {
                self.reject(
                    &it.step_id,
                    (&it.by, "declined by the end user"),
                    it.answered_at,
                    sources,
                );
            }
            Event::RetryRequested(it) => {
                for item in &it.dropped {
                    self.dropped.insert(item.clone());
                    self.abandon_step(item, it.requested_at);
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

    /// Marks every pending or in-progress step as abandoned. Its effect is removed, unless its outcome is unknown.
    pub fn close_all(&mut self, at: Timestamp) {
        for step in self.open_steps() {
            self.abandon_step(&step, at);
        }
    }

    /// Returns the rows that changed since the last call, by name. A step that no longer has an effect has `None`.
    pub fn take_changes(&mut self) -> Vec<(String, Option<EffectRow>)> {
        let past = std::mem::take(&mut self.past).into_iter();
        let changed = std::mem::take(&mut self.changed).into_iter();
        let row_of = |id: &StepId| self.steps.get(id)?.row();
        let current = changed.map(|id| (id.to_string(), row_of(&id)));
        current
            .chain(past.map(|(name, row)| (name, Some(row))))
            .collect()
    }

    /// Marks a step as pending, or the items that a vote on a batch covers.
    fn request(&mut self, id: &StepId, at: Timestamp, sources: Sources<'_>) {
        let Some((facts, inputs)) = sources.facts(id).zip(sources.inputs(id)) else {
            return;
        };
        let step = sources.state.effective(id);
        if step.is_none_or(|it| it.planned.batch.is_none()) {
            self.set_waiting(id, sources.identify(id, facts, &inputs), at);
            return;
        }
        let items = item_inputs(&inputs).iter().enumerate();
        for (index, inputs) in items.filter(|it| !it.1.is_null()) {
            let Some(item) = item_id(id, index) else {
                continue;
            };
            let is_tracked = self.steps.get(&item).is_some_and(|it| it.state.is_some());
            if !is_tracked && !self.dropped.contains(&item) {
                self.set_waiting(&item, sources.identify(id, facts, inputs), at);
            }
        }
    }

    fn set_waiting(&mut self, id: &StepId, identity: Identity, at: Timestamp) {
        let step = self.track(id, identity);
        // A request to try again must not hide that the step may have taken effect.
        if step.outcome_unknown {
            let since = step.state.map_or(at, |it| it.1);
            step.state = Some((AlikeStatus::MayHaveBeenDone, since));
        } else {
            step.state = Some((AlikeStatus::Waiting, at));
        }
    }

    fn start(&mut self, id: &StepId, at: Timestamp, sources: Sources<'_>) {
        let Some(facts) = sources.facts(id) else {
            return;
        };
        if facts.effect == Effect::Read {
            self.finish_step(id, None);
        } else if let Some(inputs) = sources.inputs(id) {
            let step = self.track(id, sources.identify(id, facts, &inputs));
            step.state = Some((AlikeStatus::Started, at));
        }
    }

    fn track(&mut self, id: &StepId, identity: Identity) -> &mut TrackedStep {
        self.changed.insert(id.clone());
        let step = self.steps.entry(id.clone()).or_insert(TrackedStep {
            identity,
            state: None,
            outcome_unknown: false,
            past_rows: 0,
        });
        step.identity = identity;
        step
    }

    /// Records the rejection of a step. If it stops the execution, it also rejects all other pending steps.
    fn reject(
        &mut self,
        step_id: &StepId,
        (by, reason): (&contracts::facts::Actor, &str),
        at: Timestamp,
        sources: Sources<'_>,
    ) {
        let stop = sources.state.stop.as_ref();
        let stops_execution = stop.is_some_and(|it| {
            it.code == FailureCode::ApprovalRejected && it.step.as_ref() == Some(step_id)
        });
        if !stops_execution {
            self.dropped.insert(step_id.clone());
        }
        let mut reason = reason.to_owned();
        sources.secrets.mask_text(&mut reason);
        let rejection = Arc::new(Rejection {
            by: by.id.clone(),
            step: step_id.clone(),
            reason,
        });
        let mut rejected = Vec::new();
        for (id, step) in &mut self.steps {
            if id == step_id || (stops_execution && step.is_waiting()) {
                let row = EffectRow {
                    identity: step.identity,
                    status: Status::Rejected(Arc::clone(&rejection)),
                    since: at,
                };
                self.past.push((step.next_past_row(id), row));
                rejected.push(id.clone());
            }
        }
        for id in rejected {
            self.abandon_step(&id, at);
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
        if let Some(row) = step.row() {
            self.past.push((step.next_past_row(id), row));
        }
        step.state = None;
        step.outcome_unknown = false;
        self.changed.insert(id.clone());
    }

    fn open_steps(&self) -> Vec<StepId> {
        let open = self.steps.iter().filter(|(_, step)| step.is_open());
        open.map(|(id, _)| id.clone()).collect()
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
        step.state = step.state.and(outcome);
        self.changed.insert(id.clone());
    }
}

impl TrackedStep {
    fn row(&self) -> Option<EffectRow> {
        let (status, since) = self.state?;
        Some(EffectRow {
            identity: self.identity,
            status: Status::Effect(status),
            since,
        })
    }

    fn next_past_row(&mut self, id: &StepId) -> String {
        self.past_rows += 1;
        format!("{id}{PAST_MARK}{}", self.past_rows)
    }

    const fn is_waiting(&self) -> bool {
        matches!(self.state, Some((AlikeStatus::Waiting, _)))
    }

    const fn is_open(&self) -> bool {
        self.is_waiting() || matches!(self.state, Some((AlikeStatus::Started, _)))
    }
}

impl<'a> Sources<'a> {
    fn facts(self, id: &StepId) -> Option<&'a StepFacts> {
        let step = self.state.effective(id)?;
        step.planned_facts().or_else(|| step.facts())
    }

    fn inputs(self, id: &StepId) -> Option<Value> {
        self.state.effective(id)?.inputs().ok()
    }

    /// Uses the newest rules and the active policy for every step, so that old and new requests are comparable.
    fn identify(self, id: &StepId, facts: &StepFacts, inputs: &Value) -> Identity {
        let workspace = &self.state.workspace;
        let active = self.catalogue.active_policy(workspace);
        let settings = active.map(|it| &it.bundle.tasks);
        let action = Action::of(facts, workspace, self.catalogue, settings);
        let owner = self.state.account_owner(id, self.catalogue);
        let of_account = |key: Digest| owner.as_ref().map_or(key, |it| facts_digest(&(key, it)));
        Identity {
            same: of_account(action.same_key(inputs)),
            similar: of_account(action.similar_key(Rules::NEWEST, inputs, None)),
            is_read: facts.effect == Effect::Read,
        }
    }
}
