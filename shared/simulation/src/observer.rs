//! Observes a simulation from outside: the log, the workers, and the responses to callers. Feeds the auditor, the
//! coverage counts and the transcript.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
};

use contracts::{
    canonical::Digest,
    event::{Event, EventName},
    ids::{EventId, ExecutionId, Incarnation, RunId, StepId},
    subject::AggregateId,
    time::Timestamp,
};
use domain::execution::intake::{SubmissionEndpoint, keyed_id};
use journal::stored::Entry;
use serde_json::{Map, Value};
use tokio::sync::Notify;

use crate::{
    audit::{Auditor, Confirmation, Dispatch, Pauses, Rule, Violation},
    coverage::{Coverage, TAKEOVER, count},
    features::FeatureUsage,
    network::Network,
    oracle::{Effect, Oracle},
    script::{Action, CrashSite, ExecutionName, Instance, Person},
    shop::SHOP_FIXTURE,
    transcript,
};

/// The length of a system-wide pause after which scheduled runs may be missed. A simulated schedule runs every
/// minute and catches up on at most ten runs.
const MISSED_AFTER_MS: u64 = 9 * 60_000;

/// How long a simulation can run before some clock may pass midnight, which starts a new daily budget window.
const SAME_DAY_MS: u64 = 4 * 60 * 60_000;

pub struct Observer {
    network: Arc<Network>,
    records: Mutex<Observations>,
    requests_in_flight: AtomicUsize,
    /// Notified on every change that a task may be waiting for. Waiters wake in arrival order, which keeps the
    /// simulation deterministic.
    changed: Notify,
    transcript_enabled: bool,
}

struct Observations {
    auditor: Auditor,
    oracle: Oracle,
    features: FeatureUsage,
    /// The first violation that was found outside the auditor.
    violation: Option<Violation>,
    coverage: Coverage,
    transcript: Vec<String>,
    submissions: BTreeMap<ExecutionName, SubmissionRecord>,
    /// The names of the events that each execution has had.
    seen_events: BTreeSet<(ExecutionId, EventName)>,
    /// True once the script has started. Earlier events are not part of the transcript.
    script_started: bool,
}

/// The request that submitted the execution with a given [`ExecutionName`].
#[derive(Debug, Clone)]
pub struct SubmissionRecord {
    pub by: Person,
    pub body: Map<String, Value>,
    pub key: Option<String>,
    pub id: Option<ExecutionId>,
    /// Whether the first body accepted with the idempotency key was a different one than `body`. `None` until a
    /// body is accepted.
    pub accepted_other_body: Option<bool>,
}

/// A guard that exists while a caller is waiting for a response.
pub struct InFlightGuard(Arc<Observer>);

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        self.0.requests_in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Observer {
    pub fn new(simulated_network: Arc<Network>, with_transcript: bool) -> Self {
        let mut auditor = Auditor::new();
        auditor.set_max_latency(simulated_network.latency_ms_max());
        Self {
            network: simulated_network,
            records: Mutex::new(Observations {
                auditor,
                oracle: Oracle::default(),
                features: FeatureUsage::default(),
                violation: None,
                coverage: Coverage::default(),
                transcript: Vec::new(),
                submissions: BTreeMap::new(),
                seen_events: BTreeSet::new(),
                script_started: false,
            }),
            requests_in_flight: AtomicUsize::new(0),
            changed: Notify::new(),
            transcript_enabled: with_transcript,
        }
    }

    fn records(&self) -> MutexGuard<'_, Observations> {
        self.records.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn now(&self) -> Timestamp {
        self.network.now()
    }

    pub fn on_script_started(&self) {
        self.records().script_started = true;
    }

    pub fn track_request(self: &Arc<Self>) -> InFlightGuard {
        self.requests_in_flight.fetch_add(1, Ordering::Relaxed);
        InFlightGuard(Arc::clone(self))
    }

    pub fn has_requests_in_flight(&self) -> bool {
        self.requests_in_flight.load(Ordering::Relaxed) > 0
    }

    /// Adds a line to the transcript, if it is enabled.
    pub fn log_line(&self, line: impl FnOnce() -> String) {
        if self.transcript_enabled {
            let line = transcript::format_line(self.network.elapsed_ms(), &line());
            self.records().transcript.push(line);
        }
    }

    pub fn on_stored(&self, entry: &Entry) {
        let at = self.network.now();
        let mut observations = self.records();
        let recorded = match &entry.recorded {
            Ok(recorded) => recorded,
            Err(error) => {
                let detail = format!("{}: {error}", entry.raw.subject);
                observations.record_violation(Rule::Unreadable, None, detail, at);
                return;
            }
        };
        observations.auditor.on_stored(at, entry.position, recorded);
        observations.features.observe(recorded);
        if let Some(id) = recorded.subject.aggregate.execution_id() {
            observations.seen_events.insert((id, recorded.event.name()));
            self.changed.notify_waiters();
        }
        if observations.script_started {
            let name = recorded.event.name();
            count(&mut observations.coverage.events, name.as_str());
            if matches!(&recorded.event, Event::StepStarted(started) if started.takeover) {
                count(&mut observations.coverage.events, TAKEOVER);
            }
            if self.transcript_enabled {
                let name = recorded
                    .subject
                    .aggregate
                    .execution_id()
                    .and_then(|id| observations.name(id));
                let description = transcript::describe_event(name, recorded);
                let line = transcript::format_line(self.network.elapsed_ms(), &description);
                observations.transcript.push(line);
            }
        }
    }

    pub fn on_delivered(&self, to: Incarnation, trigger: EventId) {
        self.records().auditor.on_delivered(to, trigger);
    }

    /// Checks a request that reached a worker. `at` is the time at which it was sent.
    pub fn on_dispatched(&self, at: Timestamp, dispatch: &Dispatch<'_>) {
        self.log_line(|| {
            format!(
                "the worker is asked for `{}`, attempt {}",
                dispatch.step, dispatch.attempt
            )
        });
        self.records().auditor.on_dispatched(at, dispatch);
    }

    pub fn on_effect(&self, key: Digest, attempt: u32, execution: ExecutionId, step: &StepId) {
        let at = self.network.now();
        self.log_line(|| format!("the worker does `{step}`"));
        self.records()
            .auditor
            .on_effect(at, key, attempt, execution, step);
    }

    /// Gives `inform` access to the [`Oracle`], for example to record a request that a person sent.
    pub fn with_oracle(&self, inform: impl FnOnce(&mut Oracle)) {
        inform(&mut self.records().oracle);
    }

    /// Checks an effect against the product's guarantees.
    pub fn check_effect(&self, effect: &Effect) {
        let mut observations = self.records();
        if self.network.elapsed_ms() > SAME_DAY_MS {
            observations.oracle.leave_window();
        }
        if let Err((rule, detail)) = observations.oracle.record_effect(effect) {
            observations.record_violation(rule, Some(effect.execution), detail, self.network.now());
        }
    }

    pub fn on_in_progress(&self, key: &Digest, attempt: u32) {
        let at = self.network.now();
        self.records().auditor.on_in_progress(at, *key, attempt);
    }

    pub fn on_unreadable_request(&self, subject: &str) {
        let at = self.network.now();
        let detail = format!("a request on `{subject}` is unreadable");
        self.records()
            .record_violation(Rule::Unreadable, None, detail, at);
    }

    pub fn count_worker_behavior(&self, behavior: &str) {
        let behavior = behavior.split('(').next().unwrap_or(behavior);
        count(&mut self.records().coverage.worker_behaviors, behavior);
    }

    pub fn on_crash(&self, instance: Instance, at: CrashSite) {
        count(&mut self.records().coverage.crashes, at.as_str());
        self.log_line(|| transcript::describe_crash(instance, at));
    }

    pub fn on_action(&self, action: &Action) {
        let text = action.to_string();
        let verb = text.split(' ').next().unwrap_or_default();
        count(&mut self.records().coverage.actions, verb);
        if !action.is_intake_request() {
            self.log_line(|| transcript::describe_action(action));
        }
        let at = self.network.now();
        if matches!(action, Action::StepClock { ms, .. } if ms.unsigned_abs() > SAME_DAY_MS / 8) {
            self.with_oracle(Oracle::leave_window);
        }
        let auditor = &mut self.records().auditor;
        if matches!(action, Action::StepClock { .. }) {
            auditor.on_clock_stepped();
        }
        if matches!(action, Action::DeliverAgain { .. }) {
            auditor.on_redelivered(at);
        }
        if matches!(action, Action::Jump { ms } if *ms >= MISSED_AFTER_MS) {
            auditor.allow_missed_runs();
        }
    }

    pub fn is_scheduled(&self) -> bool {
        self.records().auditor.is_scheduled()
    }

    /// Checks that schedules have run at every scheduled time. The system must be idle.
    pub fn check_idle_schedules(&self) {
        let at = self.network.now();
        self.records().auditor.check_idle_schedules(at);
    }

    pub fn count_command(&self, command: &str, phase: &str, response: &str) {
        let cell = (command.to_owned(), phase.to_owned(), response.to_owned());
        *self.records().coverage.commands.entry(cell).or_default() += 1;
    }

    pub fn pauses(&self, run: RunId) -> Pauses {
        self.records().auditor.pauses(run)
    }

    pub fn on_confirmed(&self, confirmation: &Confirmation) {
        let at = self.network.now();
        self.records().auditor.on_confirmed(at, confirmation);
    }

    pub fn record_submission(
        &self,
        name: ExecutionName,
        by: Person,
        body: Map<String, Value>,
        key: Option<String>,
    ) {
        let id = key.as_deref().map(|key| {
            keyed_id(
                &SHOP_FIXTURE.workspace,
                SubmissionEndpoint::Http,
                by.as_str(),
                key,
            )
        });
        if let Some(id) = id {
            self.with_oracle(|it| it.record_submission(id, by));
        }
        let submission = SubmissionRecord {
            by,
            body,
            key,
            id,
            accepted_other_body: None,
        };
        self.records().submissions.insert(name, submission);
    }

    pub fn submission(&self, name: ExecutionName) -> Option<SubmissionRecord> {
        self.records().submissions.get(&name).cloned()
    }

    pub fn bind_name(&self, name: ExecutionName, id: ExecutionId) {
        if let Some(submission) = self.records().submissions.get_mut(&name) {
            submission.id = Some(id);
        }
        self.changed.notify_waiters();
    }

    /// Waits until the execution `name` has an event of type `event`.
    pub async fn wait_for_event(&self, name: ExecutionName, event: EventName) {
        loop {
            let mut notified = pin!(self.changed.notified());
            notified.as_mut().enable();
            if self.has_event(name, event) {
                return;
            }
            notified.await;
        }
    }

    fn has_event(&self, name: ExecutionName, event: EventName) -> bool {
        let observations = self.records();
        let id = observations
            .submissions
            .get(&name)
            .and_then(|submission| submission.id);
        id.is_some_and(|id| observations.seen_events.contains(&(id, event)))
    }

    /// Records that a body was accepted with a submission's idempotency key. Accepting a different body afterward
    /// is a violation.
    pub fn record_accepted_body(&self, name: ExecutionName, other_body: bool) {
        let at = self.network.now();
        let mut observations = self.records();
        let Some(submission) = observations
            .submissions
            .get_mut(&name)
            .filter(|o| o.key.is_some())
        else {
            return;
        };
        let first_accepted = *submission.accepted_other_body.get_or_insert(other_body);
        if first_accepted != other_body {
            let id = submission.id;
            let detail = "two different bodies were accepted with one key".to_owned();
            observations.record_violation(Rule::KeyReused, id, detail, at);
        }
    }

    pub fn id(&self, name: ExecutionName) -> Option<ExecutionId> {
        self.records().submissions.get(&name)?.id
    }

    pub fn name(&self, id: ExecutionId) -> Option<ExecutionName> {
        self.records().name(id)
    }

    pub fn ids(&self) -> Vec<ExecutionId> {
        let observations = self.records();
        observations
            .submissions
            .values()
            .filter_map(|submission| submission.id)
            .collect()
    }

    pub fn unfinished(&self) -> Vec<AggregateId> {
        self.records().auditor.unfinished()
    }

    pub fn is_violation_free(&self) -> bool {
        if self.network.is_spinning() {
            let at = self.network.now();
            let detail = "processes call the broker in an endless loop while time does not advance"
                .to_owned();
            self.records()
                .record_violation(Rule::Stuck, None, detail, at);
        }
        if let Some((instance, aggregate)) = self.network.starved() {
            let at = self.network.now();
            let detail = format!("{instance} lost every race at `{aggregate}`");
            let id = aggregate.execution_id();
            self.records()
                .record_violation(Rule::KeptOut, id, detail, at);
        }
        let observations = self.records();
        observations.violation.is_none() && observations.auditor.violation().is_none()
    }

    /// Checks that an execution with no pending message has the timers that it needs to resume.
    pub fn check_idle(&self, aggregate: &AggregateId, timers: &BTreeSet<String>) {
        if let Some(id) = aggregate.execution_id() {
            self.records()
                .auditor
                .check_idle(self.network.now(), id, timers);
        }
    }

    pub fn report_stuck(&self, open: &[AggregateId], unacknowledged: &[String]) {
        let at = self.network.now();
        let mut observations = self.records();
        let names: Vec<String> = open
            .iter()
            .map(|aggregate| {
                let name = aggregate
                    .execution_id()
                    .and_then(|id| observations.name(id));
                name.map_or_else(|| aggregate.to_string(), |name| name.to_string())
            })
            .collect();
        let id = open.first().and_then(AggregateId::execution_id);
        let detail = format!(
            "still open: {}; still unacknowledged: {}",
            names.join(", "),
            unacknowledged.join(", ")
        );
        observations.record_violation(Rule::Stuck, id, detail, at);
    }

    pub fn report_replay_difference(&self, report: &str) {
        let at = self.network.now();
        self.records()
            .record_violation(Rule::Replay, None, report.to_owned(), at);
    }

    pub fn finish(&self) {
        let at = self.network.now();
        self.records().auditor.finish(at);
    }

    pub fn take_results(&self) -> (Option<Violation>, Coverage, Vec<String>) {
        let mut observations = self.records();
        for pair in std::mem::take(&mut observations.features).pairs() {
            *observations.coverage.pairs.entry(pair).or_default() += 1;
        }
        let violation = observations
            .auditor
            .violation()
            .cloned()
            .or_else(|| observations.violation.take());
        (
            violation,
            std::mem::take(&mut observations.coverage),
            std::mem::take(&mut observations.transcript),
        )
    }
}

impl Observations {
    fn name(&self, id: ExecutionId) -> Option<ExecutionName> {
        let named = self
            .submissions
            .iter()
            .find(|(_, submission)| submission.id == Some(id));
        named.map(|(name, _)| *name)
    }

    fn record_violation(
        &mut self,
        rule: Rule,
        execution: Option<ExecutionId>,
        detail: String,
        at: Timestamp,
    ) {
        self.violation.get_or_insert(Violation {
            rule,
            execution,
            detail,
            at,
        });
    }
}
