//! Metrics of the executor.

use std::time::Duration;

use contracts::{event::Event, events::executor::FailureCode};
use prometheus_client::metrics::{counter::Counter, gauge::Gauge, histogram::Histogram};

use super::{
    described::{Counts, Described, Times, labels},
    requests::InFlight,
};

labels!(
    OfCall {
        outcome: &'static str
    }
);
labels!(OfCode { code: &'static str });

/// Buckets from a worker next to the broker up to the longest time-outs of steps.
const CALL_SECONDS: [f64; 14] = [
    0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0, 15.0, 60.0, 300.0,
];

/// The codes of failed runs. Each series exists from the start with value zero, so that the first
/// failure shows as an increase.
const FAILURES: [FailureCode; 8] = [
    FailureCode::Cancelled,
    FailureCode::ApprovalRejected,
    FailureCode::ApprovalExpired,
    FailureCode::PolicyBlocked,
    FailureCode::StepFailed,
    FailureCode::SkillUnavailable,
    FailureCode::DeadlineExceeded,
    FailureCode::HistoryFull,
];

/// The outcome of a call of a skill.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Brought {
    Completed,
    /// The worker will report the completion later.
    Accepted,
    /// The effect has certainly not happened.
    NotDone,
    /// The effect may have happened.
    Unknown,
}

#[derive(Debug)]
pub struct Driving {
    drivers: Gauge,
    in_flight: Gauge,
    calls: Times<OfCall>,
    failures: Counts<OfCode>,
    takeovers: Counter,
    unserved: Counter,
}

impl Default for Driving {
    fn default() -> Self {
        let failures = Counts::<OfCode>::default();
        for code in FAILURES.map(FailureCode::as_str) {
            drop(failures.get_or_create(&OfCode { code }));
        }
        Self {
            failures,
            takeovers: Counter::default(),
            unserved: Counter::default(),
            drivers: Gauge::default(),
            in_flight: Gauge::default(),
            calls: Times::new_with_constructor(
                (|| Histogram::new(CALL_SECONDS)) as fn() -> Histogram,
            ),
        }
    }
}

impl Driving {
    pub(super) fn describe(&self, described: &mut Described) {
        described.plain(
            "drivers",
            "Executions that this process drives now",
            &self.drivers,
        );
        described.plain(
            "calls_in_flight",
            "Steps whose skill was called and has not answered",
            &self.in_flight,
        );
        described.times(
            "call",
            "How long the call of a skill took: `completed`, `accepted` (to be completed later), \
             `not_done` (certainly no effect), `unknown` (perhaps an effect)",
            &self.calls,
        );
        described.family(
            "executions_failed",
            "Runs and executions that ended in failure, by why",
            &self.failures,
        );
        described.plain(
            "takeovers",
            "Attempts that were taken over from a process that died or stood still",
            &self.takeovers,
        );
        described.plain(
            "calls_without_worker",
            "Calls that no worker was there to take; their steps wait and call again",
            &self.unserved,
        );
    }

    pub(super) fn stored(&self, event: &Event) {
        if let Event::StepStarted(started) = event
            && started.takeover
        {
            self.takeovers.inc();
        }
        if let Event::StepFailed(failed) = event
            && failed.unsent
            // A rate limit is no outage.
            && failed.unavailable.is_none_or(|it| it.retry_after_ms.is_none())
        {
            self.unserved.inc();
        }
        if let Event::ExecutionFailed(failed) = event {
            let code = failed.error_code.as_str();
            self.failures.get_or_create(&OfCode { code }).inc();
        }
    }

    /// Counts an execution as driven until the result is dropped.
    pub fn drives(&self) -> InFlight {
        InFlight::of(&self.drivers)
    }

    /// Counts a call of a skill as running until the result is dropped.
    pub fn calls(&self) -> InFlight {
        InFlight::of(&self.in_flight)
    }

    pub fn called(&self, brought: Brought, took: Duration) {
        let outcome = match brought {
            Brought::Completed => "completed",
            Brought::Accepted => "accepted",
            Brought::NotDone => "not_done",
            Brought::Unknown => "unknown",
        };
        let calls = self.calls.get_or_create(&OfCall { outcome });
        calls.observe(took.as_secs_f64());
    }
}
