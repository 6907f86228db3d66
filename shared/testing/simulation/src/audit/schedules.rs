//! Checks for schedules and their runs. Every simulated schedule runs once a minute.

use std::collections::BTreeMap;

use contracts::{
    event::Event,
    ids::{EventId, ExecutionId},
    record::RecordedEvent,
    schedule::Overlap,
    subject::AggregateId,
    time::Timestamp,
};

use super::{
    auditor::Auditor,
    execution::Execution,
    rule::{Check, Rule, ensure, violated},
};

const MINUTE_MS: i64 = 60_000;

/// The code of the incident that reports scheduled runs that were missed and are too old to catch up.
const MISSED: &str = "SCHEDULE_MISSED";

#[derive(Default)]
pub(super) struct Schedules {
    /// All definitions, including replaced and disabled ones.
    definitions: Vec<Definition>,
    /// True once the simulation has paused the whole system for so long that some scheduled runs cannot be caught
    /// up.
    may_miss: bool,
}

struct Definition {
    schedule: AggregateId,
    event: EventId,
    created_at: Timestamp,
    overlap: Overlap,
    is_retired: bool,
    runs: BTreeMap<Timestamp, Run>,
}

#[derive(Clone, Copy)]
struct Run {
    execution: ExecutionId,
    received_at: Timestamp,
    /// The earlier run that caused this one to be skipped.
    skipped_for: Option<ExecutionId>,
}

impl Schedules {
    pub fn apply(&mut self, recorded: &RecordedEvent) {
        let schedule = &recorded.subject.aggregate;
        if let Event::ScheduleCreated(_) | Event::ScheduleDisabled(_) = &recorded.event {
            let definitions = self
                .definitions
                .iter_mut()
                .filter(|it| it.schedule == *schedule);
            definitions.for_each(|it| it.is_retired = true);
        }
        if let Event::ScheduleCreated(event) = &recorded.event {
            self.definitions.push(Definition {
                schedule: schedule.clone(),
                event: recorded.id(),
                created_at: event.created_at,
                overlap: event.overlap,
                is_retired: false,
                runs: BTreeMap::new(),
            });
        }
    }

    fn runs(&self) -> impl Iterator<Item = &Run> {
        self.definitions.iter().flat_map(|it| it.runs.values())
    }
}

impl Auditor {
    /// Records that the whole system is paused for so long that runs will be missed.
    pub fn allow_missed_runs(&mut self) {
        self.shared.schedules.may_miss = true;
    }

    pub(super) fn is_expected_incident(&self, code: &str) -> bool {
        code == MISSED && self.may_miss()
    }

    /// Returns whether scheduled runs may be missed, after a long pause or with inaccurate clocks. Catching up then
    /// depends on each process's clock, so two processes that receive the same timer may start different runs.
    fn may_miss(&self) -> bool {
        self.shared.schedules.may_miss || !self.shared.clocks_are_accurate
    }

    /// Returns whether any schedule is active, and would therefore run forever.
    pub fn is_scheduled(&self) -> bool {
        let mut definitions = self.shared.schedules.definitions.iter();
        definitions.any(|it| !it.is_retired)
    }

    /// Checks an intent that a schedule submits.
    pub(super) fn check_run(&mut self, recorded: &RecordedEvent) -> Check {
        let Event::IntentReceived(event) = &recorded.event else {
            return Ok(());
        };
        let Some(run) = &event.schedule else {
            return Ok(());
        };
        let (cause, may_miss) = (recorded.attributes.causation, self.may_miss());
        let schedules = &mut self.shared.schedules;
        let mut definitions = schedules.definitions.iter_mut();
        let Some(definition) = definitions.find(|it| Some(it.event) == cause) else {
            return violated(Rule::ScheduledOnce, format!("no schedule defines {run:?}"));
        };
        let is_scheduled_time =
            run.at > definition.created_at && run.at.as_millis().rem_euclid(MINUTE_MS) == 0;
        ensure(is_scheduled_time, Rule::ScheduledOnce, || {
            format!("{} is not a scheduled time", run.at)
        })?;
        let (execution, after) = (event.execution_id, run.after);
        let other = definition.runs.insert(
            run.at,
            Run {
                execution,
                received_at: event.received_at,
                skipped_for: after,
            },
        );
        ensure(other.is_none(), Rule::ScheduledOnce, || {
            format!("{} ran twice", run.at)
        })?;
        let skips = definition.overlap == Overlap::Skip;
        let mut others = schedules.runs().filter(|it| it.execution != execution);
        if let Some(after) = after {
            let is_run = others.any(|it| it.execution == after && it.skipped_for.is_none());
            return ensure(skips && is_run, Rule::OneAtATime, || {
                format!("{} was skipped because of {after}", run.at)
            });
        }
        let is_open = |it: &&Run| {
            let execution = self.executions.get(&it.execution);
            it.skipped_for.is_none() && execution.is_some_and(Execution::is_unfinished)
        };
        let open = others.find(is_open).filter(|_| skips && !may_miss);
        ensure(open.is_none(), Rule::OneAtATime, || {
            let open = open.map(|it| it.execution);
            format!("{} started while {open:?} is active", run.at)
        })
    }

    /// Checks, when the system is idle, that every scheduled time has a run.
    pub fn check_idle_schedules(&mut self, at: Timestamp) {
        self.check(at, None, |auditor| auditor.check_times(at));
    }

    fn check_times(&self, now: Timestamp) -> Check {
        if self.may_miss() {
            return Ok(());
        }
        for it in self
            .shared
            .schedules
            .definitions
            .iter()
            .filter(|it| !it.is_retired)
        {
            let before = it.created_at.as_millis().div_euclid(MINUTE_MS);
            let last = now.as_millis().div_euclid(MINUTE_MS);
            let mut times = (before + 1..=last).map(|it| Timestamp::from_millis(it * MINUTE_MS));
            // With `Overlap::Skip`, a scheduled time may have no run yet if the latest run was submitted after
            // that time: catching up waits for that run to finish.
            let last = it
                .runs
                .values()
                .next_back()
                .filter(|_| it.overlap == Overlap::Skip);
            let waits = |time: &Timestamp| last.is_some_and(|run| run.received_at >= *time);
            let missing = times
                .find(|time| !it.runs.contains_key(time))
                .filter(|time| !waits(time));
            ensure(missing.is_none(), Rule::MissedRun, || {
                format!("{missing:?} has no run")
            })?;
        }
        Ok(())
    }

    /// Checks that skipped runs never started.
    pub(super) fn check_skipped_runs(&self) -> Check {
        let skipped = self
            .shared
            .schedules
            .runs()
            .filter(|it| it.skipped_for.is_some());
        let mut executions = skipped.filter_map(|it| self.executions.get(&it.execution));
        let started = executions.find(|it| it.runs > 0);
        ensure(started.is_none(), Rule::OneAtATime, || {
            format!(
                "{:?} started although it was skipped",
                started.map(|it| it.id)
            )
        })
    }
}
