//! The progress of each step, for display: its position in the plan, when it was blocked, started and finished, and
//! who voted on it. `ExecutionState` omits this information because no decision depends on it.

use std::collections::BTreeMap;

use contracts::{
    event::Event,
    events::intake::Resolution,
    facts::Actor,
    ids::{BlockId, StepId},
    operations::{
        execution::{CastVote, ExecutionRecord, StepStatus},
        explanation::Pause,
    },
    plan::{Plan, Status},
    record::RecordedEvent,
    time::Timestamp,
};

/// The progress of the steps of one execution, computed from its events.
#[derive(Debug, Default)]
pub struct Progress {
    steps: BTreeMap<StepId, StepTimeline>,
    paused: Option<Pause>,
    /// The time at which the execution stopped starting steps.
    stopped_at: Option<Timestamp>,
}

#[derive(Debug, Default)]
struct StepTimeline {
    order: u32,
    needs: Vec<StepId>,
    /// The ID of the last approval request, and the votes on that request.
    block: Option<BlockId>,
    votes: Vec<CastVote>,
    blocked_at: Option<Timestamp>,
    started_at: Option<Timestamp>,
    ended_at: Option<Timestamp>,
    is_finished: bool,
    /// The progress of an earlier run, until the current run gets to the step. A run that only resumes a rollback never
    /// does.
    earlier: Option<Box<Self>>,
}

impl Progress {
    pub fn of(events: &[RecordedEvent]) -> Self {
        let mut progress = Self::default();
        for recorded in events {
            progress.apply(&recorded.event);
        }
        progress
    }

    /// Applies the next event of a valid history.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "only events that change a step's progress matter here"
    )]
    pub fn apply(&mut self, event: &Event) {
        if let Some(step) = crate::trace::step_of(event).and_then(|id| self.steps.get_mut(id)) {
            let is_attempted = matches!(
                event,
                Event::StepProposed(_)
                    | Event::StepBlocked(_)
                    | Event::StepStarted(_)
                    | Event::StepFailed(_)
            );
            step.earlier.take_if(|_| is_attempted);
        }
        match event {
            Event::PlanCompiled(it) => self.steps = initial_timelines(&it.plan),
            // Every item of a batch is proposed before it starts.
            Event::StepProposed(it) => {
                self.steps.entry(it.step_id.clone()).or_default();
            }
            Event::StepBlocked(it) => {
                if let Some(step) = self.steps.get_mut(&it.step_id) {
                    step.block = Some(it.block_id);
                    step.votes.clear();
                    step.blocked_at = Some(it.blocked_at);
                }
            }
            Event::ExecutionApproved(it) => {
                self.record_vote(&it.step_id, it.block_id, cast(&it.by, true, it.approved_at));
            }
            Event::ExecutionRejected(it) => {
                self.record_vote(
                    &it.step_id,
                    it.block_id,
                    cast(&it.by, false, it.rejected_at),
                );
            }
            Event::VoteLapsed(it) => {
                if let Some(step) = self.steps.get_mut(&it.step_id) {
                    step.votes.retain(|vote| vote.by != it.voter);
                }
            }
            Event::StepStarted(it) => self.start(&it.step_id, it.started_at),
            Event::BatchStarted(it) => self.start(&it.step_id, it.started_at),
            Event::BatchFinished(it) => self.finish(&it.step_id, it.finished_at),
            Event::StepCompleted(it) => self.finish(&it.step_id, it.completed_at),
            Event::StepResolved(it) if it.resolution == Resolution::Done => {
                self.finish(&it.step_id, it.resolved_at);
            }
            Event::StepFailed(it) if it.next_attempt_at.is_none() => {
                if let Some(step) = self.steps.get_mut(&it.step_id) {
                    step.ended_at = Some(it.failed_at);
                }
            }
            Event::StepSkipped(it) => self.finish(&it.step_id, it.skipped_at),
            Event::StepReopened(it) => {
                if let Some(step) = self.steps.get_mut(&it.step_id) {
                    step.is_finished = false;
                }
            }
            Event::Paused(it) => {
                self.paused = Some(Pause {
                    by: it.by.id.clone(),
                    at: it.paused_at,
                    reason: it.reason.clone(),
                });
            }
            Event::Resumed(_) => self.paused = None,
            Event::ExecutionStopping(it) => self.stopped_at = Some(it.stopping_at),
            Event::ExecutionFailed(it) => {
                self.stopped_at.get_or_insert(it.failed_at);
            }
            Event::RetryRequested(_) => self.reset_for_retry(),
            _ => {}
        }
    }

    /// Adds the progress of each step to the record.
    pub fn annotate(&self, record: &mut ExecutionRecord) {
        record.paused = if record.status == Status::Paused {
            self.paused.clone()
        } else {
            None
        };
        for step in record.steps.iter_mut().flatten() {
            step.order = self
                .steps
                .get(step.item_of.as_ref().unwrap_or(&step.id))
                .map(|it| it.order);
            let Some(timeline) = self.steps.get(&step.id) else {
                continue;
            };
            let has_failed = step.status == StepStatus::Failed;
            let timeline = match timeline.earlier.as_deref() {
                Some(earlier) if has_failed => earlier,
                Some(_) | None => timeline,
            };

            step.needs = Some(timeline.needs.clone());
            step.blocked_at = timeline.blocked_at;
            step.started_at = timeline.started_at;
            // A step that was never approved has no end event, so use the time at which the execution stopped.
            let failed_at = if has_failed { self.stopped_at } else { None };
            step.ended_at = timeline.ended_at.or(failed_at);
            step.votes = (!timeline.votes.is_empty()).then(|| timeline.votes.clone());
        }
    }

    fn start(&mut self, id: &StepId, at: Timestamp) {
        if let Some(step) = self.steps.get_mut(id) {
            step.started_at.get_or_insert(at);
        }
    }

    fn finish(&mut self, id: &StepId, at: Timestamp) {
        if let Some(step) = self.steps.get_mut(id) {
            step.ended_at = Some(at);
            step.is_finished = true;
        }
    }

    fn record_vote(&mut self, step: &StepId, block: BlockId, vote: CastVote) {
        let step = self.steps.get_mut(step);
        if let Some(step) = step.filter(|step| step.block == Some(block))
            && step.votes.iter().all(|cast| cast.by != vote.by)
        {
            step.votes.push(vote);
        }
    }

    /// Resets the steps that the next run repeats. Completed and skipped steps keep their progress.
    fn reset_for_retry(&mut self) {
        let stopped_at = self.stopped_at.take();
        self.paused = None;
        for step in self.steps.values_mut().filter(|step| !step.is_finished) {
            let mut last = std::mem::take(step);
            last.ended_at = last.ended_at.or(stopped_at);
            step.order = last.order;
            step.needs.clone_from(&last.needs);
            step.earlier = last.earlier.take().or_else(|| Some(Box::new(last)));
        }
    }
}

fn initial_timelines(plan: &Plan) -> BTreeMap<StepId, StepTimeline> {
    let timelines = (0..).zip(plan.in_dependency_order()).map(|(order, step)| {
        let timeline = StepTimeline {
            order,
            needs: step.needs.clone(),
            ..StepTimeline::default()
        };
        (step.id.clone(), timeline)
    });
    timelines.collect()
}

fn cast(by: &Actor, approves: bool, at: Timestamp) -> CastVote {
    CastVote {
        by: by.acting_principal().clone(),
        approves,
        at,
        on_behalf_of: by.on_behalf_of().cloned(),
    }
}
