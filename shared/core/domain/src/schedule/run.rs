//! The runs of a schedule: which are due, and the intent for each.

use std::collections::VecDeque;

use contracts::{
    event::{Event, Service},
    events::{
        RULES_VERSION,
        intake::{CancelRequested, ScheduleCreated},
    },
    facts::Actor,
    ids::{EventId, ExecutionId, ScheduleId, WorkspaceId},
    plan::{Finding, Start},
    record::{Cause, seal},
    schedule::Occurrence,
    subject::AggregateId,
    time::Timestamp,
    wording::count,
};
use serde_json::Value;
use uuid::Uuid;

use super::{Schedule, timing::Timing};
use crate::{
    catalogue::Catalogue,
    execution::{
        Execution,
        intake::{self, Decision, Submission, derive_uuid},
        planning,
    },
};

/// Maximum number of catch-up runs after an outage. Otherwise a schedule that runs every minute could submit more
/// than 1,000 at once.
pub const CATCH_UP_RUNS_MAX: usize = 10;

/// Missed runs are counted only up to this number. An outage may have lasted months, and an exact count is not
/// needed.
const MISSED_COUNT_MAX: usize = 1000;

/// The number of scheduled times per definition that [`recent_runs`] considers.
const RECENT_RUNS_MAX: usize = 32;

/// The work that is due when a schedule's timer fires.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DueWork {
    /// The scheduled time of the run to submit now.
    pub run: Option<Timestamp>,
    /// The missed runs that are too old to be submitted late.
    pub missed: Option<MissedRuns>,
    /// The next scheduled time, if any.
    pub next: Option<Timestamp>,
}

/// Consecutive runs that were not submitted in time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissedRuns {
    pub first: Timestamp,
    /// The time of the first catch-up run, or else the time at which the miss was detected.
    pub before: Timestamp,
    /// The number of missed runs, capped at [`MISSED_COUNT_MAX`].
    pub count: usize,
}

impl std::fmt::Display for MissedRuns {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self {
            first,
            before,
            count: missed,
        } = self;
        let more = if *missed == MISSED_COUNT_MAX {
            "more than "
        } else {
            ""
        };
        let runs = count(*missed as u64, "run");
        write!(
            f,
            "{more}{runs} from {first} to {before} never started: the intake service was unavailable, and \
             it is too late to catch up"
        )
    }
}

/// Determines the work for a timer that was set for `at` and fired at `now`.
///
/// `at` need not be a scheduled time. It is the creation time for the first timer, and an arbitrary time if the
/// next run is more than a year away.
pub fn due(created: &ScheduleCreated, timing: &Timing, at: Timestamp, now: Timestamp) -> DueWork {
    let now = now.max(at);
    let is_time = at > created.created_at && timing.runs_at(at);
    let first = if is_time { Some(at) } else { timing.after(at) };
    let Some(first) = first.filter(|first| *first <= now) else {
        return DueWork {
            run: None,
            missed: None,
            next: first,
        };
    };
    let window = i64::try_from(created.catch_up_ms).unwrap_or(i64::MAX);
    let earliest = Timestamp::from_millis(now.as_millis().saturating_sub(window));
    // Keep the most recent runs within the catch-up window.
    let mut late = VecDeque::with_capacity(CATCH_UP_RUNS_MAX + 1);
    for time in times_from(timing, first.max(earliest)).take_while(|time| *time <= now) {
        late.push_back(time);
        if late.len() > CATCH_UP_RUNS_MAX {
            late.pop_front();
        }
    }
    let run = late.front().copied();
    let before = run.unwrap_or(now);
    let missed = times_from(timing, first)
        .take_while(|time| *time < before || run.is_none() && *time <= now);
    let missed = missed.take(MISSED_COUNT_MAX).count();
    DueWork {
        run,
        missed: (missed > 0).then_some(MissedRuns {
            first,
            before,
            count: missed,
        }),
        next: timing.after(before),
    }
}

/// Returns the scheduled times at or after `start`.
fn times_from(timing: &Timing, start: Timestamp) -> impl Iterator<Item = Timestamp> {
    timing.times(Timestamp::from_millis(start.as_millis() - 1))
}

/// Derives the execution ID for the run at `at`. `created` is the event that defined the schedule. Each scheduled
/// time of a definition has exactly one execution, however often it is submitted.
pub fn derive_execution_id(
    workspace: &WorkspaceId,
    schedule: &ScheduleId,
    created: EventId,
    at: Timestamp,
) -> ExecutionId {
    /// A project-specific namespace, generated randomly once.
    const NAMESPACE: Uuid = Uuid::from_u128(0x3c9e_41d7_b0a6_4f58_a2d3_7e60_95c8_1b4f);
    let parts = [
        workspace.as_str(),
        schedule.as_str(),
        &created.to_string(),
        &at.to_string(),
    ];
    ExecutionId::of(derive_uuid(&NAMESPACE, parts))
}

/// Returns the execution IDs of the most recent scheduled times before `before`, newest first. They include those
/// of the replaced definition. A time that was missed or rejected has an ID, but no execution.
pub fn recent_runs(
    workspace: &WorkspaceId,
    schedule: &Schedule,
    before: Timestamp,
) -> Vec<ExecutionId> {
    let earlier = |time: Timestamp| Timestamp::from_millis(time.as_millis() - 1);
    let mut until = earlier(before);
    let mut ids = Vec::new();
    for definition in schedule.last.iter().chain(&schedule.replaced) {
        let created = &definition.created;
        if let Some(disabled) = &definition.disabled {
            until = until.min(disabled.disabled_at);
        }
        if let Ok(timing) = Timing::of(created) {
            let times = std::iter::successors(timing.last(until), |at| timing.last(earlier(*at)));
            let times = times.take_while(|at| *at > created.created_at);
            ids.extend(times.take(RECENT_RUNS_MAX).map(|at| {
                derive_execution_id(workspace, &created.schedule_id, definition.event, at)
            }));
        }
        until = created.created_at;
    }
    ids
}

/// Builds the intent for the run at `at`. If the run must be skipped because an earlier run is still active,
/// `after` is the ID of that earlier execution.
pub fn submission(
    created: &ScheduleCreated,
    owner: Actor,
    at: Timestamp,
    after: Option<ExecutionId>,
    now: Timestamp,
) -> Submission {
    Submission {
        actor: owner,
        channel_key: None,
        text: created.text.clone(),
        metadata: created.metadata.clone(),
        draft: created.draft.clone().map(Value::Object),
        // A skipped run is submitted and then cancelled. Require a manual start, so that it cannot start in
        // between.
        start: if after.is_some() {
            Start::Manual
        } else {
            created.start
        },
        mode: created.mode,
        deadline_at: created.deadline_after_ms.map(|ms| now.plus_ms(ms)),
        repeats: None,
        epoch: None,
        request_id: None,
        local_client: None,
        local_environment: None,
        cloud_event: None,
        confirmation: None,
        schedule: Some(Occurrence {
            id: created.schedule_id.clone(),
            at,
            after,
        }),
    }
}

/// Submits the intent for a run, and cancels it immediately if the run is skipped. If the intent is submitted more
/// than once, the first submission determines whether the run is skipped.
pub fn submit(
    state: &Execution,
    id: ExecutionId,
    submission: &Submission,
    now: Timestamp,
) -> Decision {
    let Execution::Valid(known) = state else {
        let mut events = intake::submit(state, id, submission, now)?;
        if let Some(reason) = skip_reason(submission.schedule.as_ref()) {
            let cancelled = CancelRequested {
                execution_id: id,
                by: submission.actor.clone(),
                reason: Some(reason),
                requested_at: now,
                rules: RULES_VERSION,
            };
            events.push(cancelled.into());
        }
        return Ok(events);
    };
    match skip_reason(known.intent.schedule.as_ref()) {
        Some(reason) if !known.is_finished() && known.stop.is_none() => {
            intake::cancel(known, &known.intent.actor, Some(&reason), now)
        }
        Some(_) | None => Ok(Vec::new()),
    }
}

fn skip_reason(occurrence: Option<&Occurrence>) -> Option<String> {
    let after = occurrence?.after?;
    Some(format!(
        "left out: execution {after} of the same schedule is still under way"
    ))
}

/// Returns whether an execution is still active, and so can block the schedule's next run.
pub fn is_in_flight(state: &Execution) -> bool {
    state
        .valid_state()
        .is_some_and(|known| !known.is_finished())
}

/// Returns the findings that would make the planner reject every run, given the currently installed skills.
pub fn validate(
    workspace: &WorkspaceId,
    created: &ScheduleCreated,
    catalogue: &Catalogue,
) -> Vec<Finding> {
    let id = ExecutionId::of(Uuid::nil());
    let now = created.created_at;
    let intent = submission(created, created.by.clone(), now, None, now);
    let events = intake::submit(&Execution::NeverReceived, id, &intent, now).unwrap_or_default();
    let aggregate = AggregateId::execution(workspace.clone(), id);
    let state = events
        .into_iter()
        .fold(Execution::NeverReceived, |state, event| {
            let cause = Cause::default();
            match seal(
                &aggregate,
                state.head(),
                event,
                Service::Intake,
                &cause,
                now,
            ) {
                Ok((_, recorded)) => state.evolve(&recorded),
                // Ignore an encoding error here. The same error is reported later, when the event is stored.
                Err(_) => state,
            }
        });
    let planned = planning::decide(&state, catalogue, now);
    let findings = planned.into_iter().find_map(|event| {
        if let Event::PlanRejected(rejected) = event {
            Some(rejected.findings.clone())
        } else {
            None
        }
    });
    findings.unwrap_or_default()
}

/// Returns how many milliseconds to postpone the run for `at` during catch-up, or `None` if it should not wait. The
/// run waits if the previous run also started late and is still unfinished.
///
/// The total wait is at most one interval of the schedule, because a previous run that takes longer would have
/// caused this run to be skipped even without an outage. The delay grows with the time waited, from one second to
/// one minute.
pub fn catch_up_delay(
    previous: &Execution,
    timing: &Timing,
    at: Timestamp,
    now: Timestamp,
) -> Option<u64> {
    let started_at = previous
        .valid_state()
        .filter(|it| !it.is_finished())?
        .intent
        .received_at;
    let interval = timing.after(at)?.since_ms(at);
    let waited = now.since_ms(started_at);
    (started_at >= at && waited < interval).then(|| (waited / 4).clamp(1000, 60_000))
}
