//! Decides whether a history can be erased, and summarizes it for its tombstone.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    erasure::{ErasedExecution, ErasedSummary, HistoryDigest},
    event::Event,
    ids::{BlockId, LegalHoldName, PrincipalId},
    manifest::Effect,
    operations::intent::Join,
    plan::Status,
    record::RecordedEvent,
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};

use crate::{
    execution::{
        Execution, ExecutionState, Step,
        intake::{self, JOIN_WINDOW_MS},
    },
    incident::Incidents,
    schedule::Schedule,
    task::Task,
};

/// Why selected data is kept.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    #[error("it has not finished: wait for it, or cancel it")]
    Unfinished,
    #[error("the task is still open: run `task close`")]
    OpenTask,
    #[error("the schedule is still enabled: run `schedule disable`")]
    EnabledSchedule,
    #[error(
        "a step has an unknown outcome: run `execution resolve`, or request its erasure with `--include-unresolved`"
    )]
    UnknownOutcome,
    #[error(
        "it has an open incident: run `incident resolve`, or request its erasure with `--include-unresolved`"
    )]
    OpenIncident,
    #[error("its standing approval {approval} in task {task} is still active: revoke it")]
    StandingApproval { task: String, approval: BlockId },
    #[error("it is under the legal hold `{0}`")]
    LegalHold(LegalHoldName),
    #[error(
        "`{0}` requested its erasure, but was revoked or lost the grant: repeat or cancel the request"
    )]
    Lapsed(PrincipalId),
    #[error("it has not been fully processed: run the control plane until it is idle")]
    Unprocessed,
    #[error("its history is corrupt: check it with `replay --all`")]
    Corrupt,
    #[error("it can only be erased together with `{0}`")]
    Related(AggregateId),
    #[error("only executions, opened tasks, schedules and rejected inbox messages can be erased")]
    NotErasable,
    #[error("its content is already erased, but its signed tombstone keeps this name")]
    Tombstone,
}

impl Obstacle {
    /// Returns whether the history is still in use or deliberately kept, so that it does not count as expired.
    pub const fn postpones_expiry(&self) -> bool {
        matches!(
            self,
            Self::Unfinished
                | Self::OpenTask
                | Self::EnabledSchedule
                | Self::StandingApproval { .. }
                | Self::LegalHold(_)
                | Self::Unprocessed
        )
    }
}

/// A history that can be erased.
pub struct Erasable {
    pub history: HistoryDigest,
    pub summary: ErasedSummary,
}

/// Returns the opened task that an execution can only be erased with, given its first event.
pub fn opened_task(first: &RecordedEvent) -> Option<AggregateId> {
    let Event::IntentReceived(intent) = &first.event else {
        return None;
    };
    let task = intent.actor.task?.id;
    (!task.is_implicit())
        .then(|| AggregateId::task(first.subject.aggregate.workspace().clone(), task))
}

/// Returns the names in an event that its history's tombstone may keep.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other events are not part of the summary"
)]
pub fn tombstone_names(event: &Event) -> Vec<&PrincipalId> {
    match event {
        Event::IntentReceived(it) => vec![&it.actor.id],
        Event::TaskOpened(it) => vec![&it.by.id],
        Event::ScheduleCreated(it) => vec![&it.by.id],
        Event::ExecutionApproved(it) => vec![&it.by.id],
        Event::ExecutionRejected(it) => vec![&it.by.id],
        Event::StepJudged(it) => {
            let standing = it.facts.task.iter().filter_map(|it| it.standing.as_ref());
            standing
                .flat_map(|it| &it.approvers)
                .map(|it| &it.id)
                .collect()
        }
        _ => Vec::new(),
    }
}

/// Checks a complete history. With `includes_unresolved`, it may still need an operator's attention.
pub fn assess(
    events: &[RecordedEvent],
    includes_unresolved: bool,
    now: Timestamp,
) -> Result<Erasable, Obstacle> {
    let (first, last) = events.first().zip(events.last()).ok_or(Obstacle::Corrupt)?;
    let mut requester = None;
    let mut execution = None;
    match first.subject.aggregate.kind() {
        AggregateKind::Execution => {
            let state = events
                .iter()
                .fold(Execution::NeverReceived, Execution::evolve);
            let state = state.valid_state().ok_or(Obstacle::Corrupt)?;
            if !state.is_finished() {
                return Err(Obstacle::Unfinished);
            }
            if !includes_unresolved && awaits_resolution(state, events) {
                return Err(Obstacle::UnknownOutcome);
            }
            requester = Some(state.requester().id.clone());
            execution = Some(summarize(state, events, now));
        }
        AggregateKind::Task => {
            let task = events.iter().fold(Task::default(), Task::evolve);
            let opened = task.access.opened.as_ref().ok_or(Obstacle::NotErasable)?;
            if !task.access.has_ended(now) {
                return Err(Obstacle::OpenTask);
            }
            requester = Some(opened.by.id.clone());
        }
        AggregateKind::Incident => {
            let incidents = events.iter().fold(Incidents::default(), Incidents::evolve);
            if !includes_unresolved && incidents.raised.values().any(|it| it.resolved.is_none()) {
                return Err(Obstacle::OpenIncident);
            }
        }
        AggregateKind::Schedule => {
            let definition = Schedule::fold(events).last.ok_or(Obstacle::Corrupt)?;
            if definition.disabled.is_none() {
                return Err(Obstacle::EnabledSchedule);
            }
            requester = Some(definition.created.by.id.clone());
        }
        AggregateKind::Budget
        | AggregateKind::Skill
        | AggregateKind::Policy
        | AggregateKind::Hold
        | AggregateKind::Principal => return Err(Obstacle::NotErasable),
    }
    let mut history = HistoryDigest::default();
    for recorded in events {
        history.add(&recorded.subject.text(), recorded.hash);
    }
    Ok(Erasable {
        history,
        summary: ErasedSummary {
            created_at: first.time(),
            updated_at: last.time(),
            requester,
            execution,
        },
    })
}

/// Returns whether an identical request would still join the execution if it had not been erased.
pub fn would_join(summary: &ErasedSummary, join: Join, now: Timestamp) -> bool {
    summary
        .execution
        .as_ref()
        .is_some_and(|it| it.joins.contains(&join))
        && now.since_ms(summary.updated_at) < JOIN_WINDOW_MS
}

/// A read has no effect that an operator would have to check.
fn awaits_resolution(state: &ExecutionState, events: &[RecordedEvent]) -> bool {
    let facts = events.iter().rev().find_map(|it| {
        if let Event::PlanVerified(it) = &it.event {
            Some(&it.facts)
        } else {
            None
        }
    });
    let effect = |id| {
        let facts = facts?;
        Some(
            facts
                .steps
                .get(id)
                .or_else(|| facts.steps.get(facts.planned(id)?.0))?
                .effect,
        )
    };
    let is_read = |id| effect(id) == Some(Effect::Read);
    let Some((run, steps)) = state.run_id().zip(state.steps()) else {
        return false;
    };
    let is_unresolved = |it: &Step| {
        it.may_be_resolved() && !it.unknown_outcomes.is_empty() && it.resolved_after(run).is_none()
    };
    state.status() == Status::Failed
        && steps
            .iter()
            .any(|(id, it)| is_unresolved(it) && !is_read(id))
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other events are not part of the summary"
)]
fn summarize(state: &ExecutionState, events: &[RecordedEvent], now: Timestamp) -> ErasedExecution {
    let joins = [Join::Always, Join::IfApprovalRequired, Join::IfNotStarted].into_iter();
    let mut summary = ErasedExecution {
        status: state.status(),
        has_unknown_outcome: awaits_resolution(state, events),
        task: state.requester().task.map(|it| it.id),
        actions: BTreeMap::new(),
        approved_by: BTreeSet::new(),
        rejected_by: BTreeSet::new(),
        standing_votes: BTreeSet::new(),
        joins: joins
            .filter(|it| intake::is_joinable(state, *it, now))
            .collect(),
        repeats: intake::repeated_call(state),
    };
    let mut plan = None;
    let mut facts = None;
    let mut verdicts = BTreeMap::new();
    for recorded in events {
        match &recorded.event {
            Event::PlanCompiled(it) => plan = Some(&it.plan),
            Event::PlanVerified(it) => {
                facts = Some(&it.facts);
                verdicts = it.steps.iter().map(|(id, it)| (id, it.verdict)).collect();
            }
            Event::StepJudged(it) => {
                verdicts.insert(&it.step_id, it.verdict.verdict);
                let approvers = tombstone_names(&recorded.event);
                summary.approved_by.extend(approvers.into_iter().cloned());
            }
            Event::ExecutionApproved(it) => {
                summary.approved_by.insert(it.by.id.clone());
                summary.standing_votes.extend(
                    it.standing
                        .as_ref()
                        .map(|_| (it.block_id, it.by.id.clone())),
                );
            }
            Event::ExecutionRejected(it) => {
                summary.rejected_by.insert(it.by.id.clone());
            }
            _ => {}
        }
    }
    let steps: BTreeMap<_, _> = plan
        .into_iter()
        .flat_map(|it| &it.steps)
        .map(|it| (&it.id, it))
        .collect();
    for (id, verdict) in verdicts {
        // A batch item has the action of its batch.
        if let Some(step) = steps.get(id).or_else(|| steps.get(facts?.planned(id)?.0)) {
            let known = summary
                .actions
                .entry(format!("{}/{}", step.uses.key, step.action))
                .or_default();
            if !known.contains(&verdict) {
                known.push(verdict);
            }
        }
    }
    summary
}
