//! Metrics of the executor.

use std::time::Duration;

use contracts::{event::Event, events::executor::FailureCode};
use prometheus_client::metrics::{counter::Counter, gauge::Gauge, histogram::Histogram};

use super::{
    registry::{Counts, Durations, MetricRegistry, labels},
    requests::InFlight,
};

labels!(
    OfCall {
        outcome: &'static str
    }
);
labels!(OfCode { code: &'static str });

/// Histogram buckets for skill calls, in seconds. They range from a worker colocated with the broker to the longest
/// step timeouts.
const CALL_SECONDS: [f64; 14] = [
    0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0, 15.0, 60.0, 300.0,
];

/// The failure codes of runs. Each series is initialized to zero, so that the first failure appears as an increase.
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

/// The outcome of a skill call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SkillCallOutcome {
    Completed,
    /// The worker will report the completion later.
    Accepted,
    /// The effect definitely did not happen.
    NotExecuted,
    /// The effect may have happened.
    Unknown,
}

#[derive(Debug)]
pub struct ExecutorMetrics {
    drivers: Gauge,
    in_flight: Gauge,
    calls: Durations<OfCall>,
    failures: Counts<OfCode>,
    takeovers: Counter,
    unserved: Counter,
}

impl Default for ExecutorMetrics {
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
            calls: Durations::new_with_constructor(
                (|| Histogram::new(CALL_SECONDS)) as fn() -> Histogram,
            ),
        }
    }
}

impl ExecutorMetrics {
    pub(super) fn register(&self, registry: &mut MetricRegistry) {
        registry.plain(
            "drivers",
            "Executions that this process is currently driving",
            &self.drivers,
        );
        registry.plain(
            "calls_in_flight",
            "Skill calls that are awaiting a reply",
            &self.in_flight,
        );
        registry.duration_family(
            "call",
            "Duration of skill calls by outcome: `completed`, `accepted` (will complete later), `not_done` \
             (definitely no effect), `unknown` (the effect may have happened)",
            &self.calls,
        );
        registry.family(
            "executions_failed",
            "Failed runs and executions, by error code",
            &self.failures,
        );
        registry.plain(
            "takeovers",
            "Attempts taken over from a process that crashed or stalled",
            &self.takeovers,
        );
        registry.plain(
            "calls_without_worker",
            "Calls for which no worker was available; their steps wait and retry",
            &self.unserved,
        );
    }

    pub(super) fn record_stored(&self, event: &Event) {
        if let Event::StepStarted(started) = event
            && started.takeover
        {
            self.takeovers.inc();
        }
        if let Event::StepFailed(failed) = event
            && failed.unsent
            // Do not count rate-limited calls, because a worker was available.
            && failed.unavailable.is_none_or(|it| it.retry_after_ms.is_none())
        {
            self.unserved.inc();
        }
        if let Event::ExecutionFailed(failed) = event {
            let code = failed.error_code.as_str();
            self.failures.get_or_create(&OfCode { code }).inc();
        }
    }

    /// Counts an execution as being driven until the returned guard is dropped.
    pub fn track_execution(&self) -> InFlight {
        InFlight::of(&self.drivers)
    }

    /// Counts a skill call as in flight until the returned guard is dropped.
    pub fn track_call(&self) -> InFlight {
        InFlight::of(&self.in_flight)
    }

    pub fn record_call(&self, result: SkillCallOutcome, elapsed: Duration) {
        let outcome = match result {
            SkillCallOutcome::Completed => "completed",
            SkillCallOutcome::Accepted => "accepted",
            SkillCallOutcome::NotExecuted => "not_done",
            SkillCallOutcome::Unknown => "unknown",
        };
        let calls = self.calls.get_or_create(&OfCall { outcome });
        calls.observe(elapsed.as_secs_f64());
    }
}
