//! Counts how often each pair of features was used in the same execution.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    event::Event, events::executor::ProposalReason, ids::ExecutionId, record::RecordedEvent,
};

use crate::shop::processes::RISKY;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    Correction,
    Resolution,
    RetryFromStep,
    Compensation,
    List,
    Budget,
    Hold,
    GlobalHold,
    Deputy,
    /// Scripts cannot send requests to scheduled executions. So if a simulation has a schedule, this feature counts
    /// for all of its executions.
    Schedule,
    PolicyChange,
    Batch,
    DroppedItem,
    /// The plan has a step with `"onFailure": "continue"`, and that step or one of its items failed.
    ContinueOnFailure,
    Poll,
    Takeover,
    Pause,
    ConcurrencyLimit,
    LapsedVote,
    Retry,
    Cancellation,
    Task,
    Erasure,
}

impl Feature {
    /// The features that must all be combined with each other.
    const GENERAL: [Self; 11] = [
        Self::Correction,
        Self::Resolution,
        Self::RetryFromStep,
        Self::Compensation,
        Self::List,
        Self::Budget,
        Self::Hold,
        Self::GlobalHold,
        Self::Deputy,
        Self::Schedule,
        Self::PolicyChange,
    ];

    /// The features that batches, continued failures and polls must each be combined with.
    const WITH_CONTROL_FLOW: [Self; 9] = [
        Self::Resolution,
        Self::Hold,
        Self::PolicyChange,
        Self::Takeover,
        Self::Pause,
        Self::ConcurrencyLimit,
        Self::Retry,
        Self::Cancellation,
        Self::Task,
    ];

    const WITH_BATCHES: [Self; 8] = [
        Self::Correction,
        Self::Compensation,
        Self::Budget,
        Self::Deputy,
        Self::DroppedItem,
        Self::ContinueOnFailure,
        Self::Poll,
        Self::LapsedVote,
    ];

    pub fn pairs() -> impl Iterator<Item = (Self, Self)> {
        let all = || Self::GENERAL.into_iter();
        let general = all().flat_map(move |one| {
            all()
                .filter(move |other| one < *other)
                .map(move |other| (one, other))
        });
        let control_flow = [Self::Batch, Self::ContinueOnFailure, Self::Poll]
            .into_iter()
            .flat_map(|one| Self::WITH_CONTROL_FLOW.map(|other| (one, other)));
        let batches = Self::WITH_BATCHES.map(|other| (Self::Batch, other));
        let erased = all().chain([
            Self::Batch,
            Self::Poll,
            Self::Takeover,
            Self::ConcurrencyLimit,
            Self::Retry,
            Self::Cancellation,
            Self::Task,
        ]);
        general
            .chain(control_flow)
            .chain(batches)
            .chain(erased.map(|other| (Self::Erasure, other)))
    }
}

/// The features that the executions of one simulation have used.
#[derive(Default)]
pub struct FeatureUsage(BTreeMap<ExecutionId, BTreeSet<Feature>>);

impl FeatureUsage {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no other event shows that a feature was used"
    )]
    pub fn observe(&mut self, recorded: &RecordedEvent) {
        let Some(id) = recorded.subject.aggregate.execution_id() else {
            return;
        };
        let used = self.0.entry(id).or_default();
        let mut add = |feature, is_used: bool| used.extend(is_used.then_some(feature));
        match &recorded.event {
            Event::IntentReceived(it) => {
                add(Feature::Schedule, it.schedule.is_some());
                add(Feature::Task, it.actor.task.is_some());
            }
            Event::BatchStarted(_) => add(Feature::Batch, true),
            Event::BatchFinished(it) => add(Feature::ContinueOnFailure, it.failed > 0),
            Event::ExecutionRejected(it) => {
                let id = it.step_id.as_str();
                add(
                    Feature::DroppedItem,
                    id.contains('-') && !id.contains("-undo"),
                );
            }
            Event::StepFailed(it) => {
                add(Feature::Poll, it.polled.is_some());
                add(
                    Feature::ContinueOnFailure,
                    it.step_id.as_str() == RISKY && it.next_attempt_at.is_none(),
                );
            }
            Event::Paused(_) => add(Feature::Pause, true),
            Event::StepQueued(it) => add(Feature::ConcurrencyLimit, !it.limit.is_backup()),
            Event::VoteLapsed(_) => add(Feature::LapsedVote, true),
            Event::RetryRequested(_) => add(Feature::Retry, true),
            Event::CancelRequested(_) => add(Feature::Cancellation, true),
            Event::StepCorrected(_) => add(Feature::Correction, true),
            Event::StepResolved(_) => add(Feature::Resolution, true),
            Event::StepReopened(_) => add(Feature::RetryFromStep, true),
            Event::StepJudged(it) => add(Feature::Budget, !it.counts.is_empty()),
            Event::StepBlocked(it) => add(Feature::Deputy, !it.approval.deputies.is_empty()),
            Event::StepProposed(it) => add(
                Feature::PolicyChange,
                it.reason == ProposalReason::PolicyChanged,
            ),
            Event::StepStarted(it) => {
                add(Feature::Takeover, it.takeover);
                add(Feature::Compensation, it.step_id.as_str().contains("-undo"));
                add(
                    Feature::List,
                    ["each", "list"]
                        .iter()
                        .any(|id| it.step_id.as_str().starts_with(&format!("{id}-"))),
                );
            }
            Event::ExecutionHeld(it) => {
                for held in &it.held {
                    add(Feature::Hold, !held.hold.everywhere);
                    add(Feature::GlobalHold, held.hold.everywhere);
                }
            }
            _ => {}
        }
    }

    pub fn on_erased(&mut self, id: ExecutionId) {
        self.0.entry(id).or_default().insert(Feature::Erasure);
    }

    /// Returns each pair once for every execution that used both features.
    pub fn pairs(&self) -> impl Iterator<Item = (Feature, Feature)> {
        let is_scheduled = self
            .0
            .values()
            .any(|used| used.contains(&Feature::Schedule));
        self.0.values().flat_map(move |used| {
            let has = move |it| used.contains(&it) || (is_scheduled && it == Feature::Schedule);
            Feature::pairs().filter(move |(one, other)| has(*one) && has(*other))
        })
    }
}
