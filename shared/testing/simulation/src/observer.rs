//! Observes a simulation from outside: the log, the workers, and the responses to callers. Feeds the auditor, the
//! coverage counts and the transcript.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicUsize, Ordering},
    },
};

use contracts::{
    event::{Event, EventName},
    ids::{ExecutionId, StepId},
    subject::AggregateId,
    time::Timestamp,
};
use domain::execution::intake::{SubmissionEndpoint, keyed_id};
use journal::stored::Entry;
use serde_json::{Map, Value};
use tokio::sync::Notify;

use crate::{
    audit::{Auditor, Check, Dispatch, Rule, Violation},
    coverage::{Coverage, TAKEOVER, count},
    features::FeatureUsage,
    lock,
    network::Network,
    oracle::{Effect, Oracle},
    script::{Action, CrashSite, ExecutionName, Fault, Instance, Person},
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
    pub fn new(network: Arc<Network>, with_transcript: bool) -> Self {
        let auditor = Auditor::new(network.latency_ms_max());
        Self {
            network,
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
        lock(&self.records)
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

    /// Gives `check` access to the [`Auditor`], together with the current time.
    pub fn audit<T>(&self, check: impl FnOnce(&mut Auditor, Timestamp) -> T) -> T {
        check(&mut self.records().auditor, self.now())
    }

    /// Records a violation that was found outside the auditor, unless there is an earlier one.
    pub fn report(&self, rule: Rule, execution: Option<ExecutionId>, detail: impl Into<String>) {
        self.records().violation.get_or_insert(Violation {
            rule,
            execution,
            detail: detail.into(),
            at: self.now(),
        });
    }

    pub fn on_stored(&self, entry: &Entry) {
        let recorded = match &entry.recorded {
            Ok(recorded) => recorded,
            Err(error) => {
                let detail = format!("{}: {error}", entry.raw.subject);
                return self.report(Rule::Unreadable, None, detail);
            }
        };
        let (at, id) = (self.now(), recorded.subject.aggregate.execution_id());
        let mut observations = self.records();
        observations.auditor.on_stored(at, entry.position, recorded);
        observations.features.observe(recorded);
        if let Some(id) = id {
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
                let name = id.and_then(|id| observations.name(id));
                let description = transcript::describe_event(name, recorded);
                let line = transcript::format_line(self.network.elapsed_ms(), &description);
                observations.transcript.push(line);
            }
        }
    }

    pub fn on_erased(&self, at: Timestamp, erased: &BTreeSet<AggregateId>, is_idle: bool) {
        let mut observations = self.records();
        observations.auditor.on_erased(at, erased, is_idle);
        for id in erased.iter().filter_map(AggregateId::execution_id) {
            observations.features.on_erased(id);
        }
    }

    /// From now on, only the oracle's guarantees for a restore are checked.
    pub fn on_restored(&self) {
        let mut observations = self.records();
        observations.auditor.stop();
        observations.oracle.restores.record_restore();
        for submission in observations.submissions.values_mut() {
            submission.accepted_other_body = None;
        }
    }

    pub fn is_restored(&self) -> bool {
        self.records().oracle.restores.has_happened()
    }

    /// Returns every execution that has ever been in the log.
    pub fn stored_ids(&self) -> BTreeSet<ExecutionId> {
        self.records().seen_events.iter().map(|it| it.0).collect()
    }

    /// Checks a request that reached a worker. `at` is the time at which it was sent.
    pub fn on_dispatched(&self, at: Timestamp, dispatch: &Dispatch<'_>) {
        let (step, attempt) = (dispatch.step, dispatch.attempt);
        self.log_line(|| format!("the worker receives `{step}`, attempt {attempt}"));
        self.records().auditor.on_dispatched(at, dispatch);
        self.check_with_oracle(Some(dispatch.execution), |it| it.check_call(at, dispatch));
    }

    /// Checks an effect against the log, and against the product's guarantees.
    pub fn on_effect(&self, effect: &Effect, step: &StepId, attempt: u32) {
        self.log_line(|| format!("the worker performs `{step}`"));
        self.audit(|it, now| it.on_effect(now, effect.key, attempt, effect.execution, step));
        if self.network.elapsed_ms() > SAME_DAY_MS {
            self.with_oracle(Oracle::leave_window);
        }
        self.check_with_oracle(Some(effect.execution), |it| it.record_effect(effect));
    }

    /// Runs one of the oracle's checks, and reports a violation.
    pub fn check_with_oracle(
        &self,
        execution: Option<ExecutionId>,
        check: impl FnOnce(&mut Oracle) -> Check,
    ) {
        let checked = check(&mut self.records().oracle);
        if let Err(failure) = checked {
            self.report(failure.rule, execution, failure.detail);
        }
    }

    /// Gives `inform` access to the [`Oracle`], for example to record a request that a person sent.
    pub fn with_oracle(&self, inform: impl FnOnce(&mut Oracle)) {
        inform(&mut self.records().oracle);
    }

    pub fn count_worker_behavior(&self, behavior: &str) {
        let behavior = behavior.split('(').next().unwrap_or(behavior);
        count(&mut self.records().coverage.worker_behaviors, behavior);
    }

    pub fn on_crash(&self, instance: Instance, at: CrashSite) {
        count(&mut self.records().coverage.crashes, at.as_str());
        self.log_line(|| transcript::describe_crash(instance, at));
    }

    pub fn on_action(&self, action: Action) {
        let text = action.to_string();
        let verb = text.split(' ').next().unwrap_or_default();
        count(&mut self.records().coverage.actions, verb);
        let Action::Fault(fault) = action else {
            return;
        };
        self.log_line(|| transcript::describe_fault(fault));
        if let Fault::StepClock { ms, .. } = fault {
            self.records().auditor.on_clock_stepped();
            if ms.unsigned_abs() > SAME_DAY_MS / 8 {
                self.with_oracle(Oracle::leave_window);
            }
        }
        if let Fault::Redeliver(_) = fault {
            self.audit(Auditor::on_redelivered);
        }
        if matches!(fault, Fault::Jump { ms } if ms >= MISSED_AFTER_MS) {
            self.records().auditor.allow_missed_runs();
        }
    }

    pub fn count_command(&self, command: &str, phase: &str, response: &str) {
        let cell = (command.to_owned(), phase.to_owned(), response.to_owned());
        *self.records().coverage.commands.entry(cell).or_default() += 1;
    }

    pub fn record_submission(
        &self,
        name: ExecutionName,
        by: Person,
        body: Map<String, Value>,
        key: Option<String>,
    ) {
        let (workspace, endpoint) = (&SHOP_FIXTURE.workspace, SubmissionEndpoint::Http);
        let id = key
            .as_deref()
            .map(|key| keyed_id(workspace, endpoint, by.as_str(), key));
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

    /// Returns whether the script has caused an event of this type.
    pub fn has_stored(&self, event: EventName) -> bool {
        self.records().coverage.events.contains_key(event.as_str())
    }

    fn has_event(&self, name: ExecutionName, event: EventName) -> bool {
        self.id(name)
            .is_some_and(|id| self.records().seen_events.contains(&(id, event)))
    }

    /// Records that a body was accepted with a submission's idempotency key. Accepting a different body afterward
    /// is a violation.
    pub fn record_accepted_body(&self, name: ExecutionName, other_body: bool) {
        let mut observations = self.records();
        let submission = observations.submissions.get_mut(&name);
        let Some(submission) = submission.filter(|it| it.key.is_some()) else {
            return;
        };
        if *submission.accepted_other_body.get_or_insert(other_body) != other_body {
            let id = submission.id;
            drop(observations);
            let detail = "two different bodies were accepted with one key";
            self.report(Rule::KeyReused, id, detail);
        }
    }

    pub fn id(&self, name: ExecutionName) -> Option<ExecutionId> {
        self.records().submissions.get(&name)?.id
    }

    pub fn name(&self, id: ExecutionId) -> Option<ExecutionName> {
        self.records().name(id)
    }

    pub fn ids(&self) -> Vec<ExecutionId> {
        let submissions = &self.records().submissions;
        submissions.values().filter_map(|it| it.id).collect()
    }

    pub fn unfinished(&self) -> Vec<AggregateId> {
        self.records().auditor.unfinished()
    }

    pub fn is_violation_free(&self) -> bool {
        if self.network.is_spinning() {
            let detail = "processes call the broker in an endless loop while time does not advance";
            self.report(Rule::Stuck, None, detail);
        }
        if let Some((instance, aggregate)) = self.network.starved() {
            let detail = format!("{instance} lost every race at `{aggregate}`");
            self.report(Rule::Starved, aggregate.execution_id(), detail);
        }
        let observations = self.records();
        observations.violation.is_none() && observations.auditor.violation().is_none()
    }

    pub fn report_stuck(&self, open: &[AggregateId], unacknowledged: &[String]) {
        let describe = |aggregate: &AggregateId| {
            let name = aggregate.execution_id().and_then(|id| self.name(id));
            name.map_or_else(|| aggregate.to_string(), |name| name.to_string())
        };
        let names: Vec<String> = open.iter().map(describe).collect();
        let id = open.first().and_then(AggregateId::execution_id);
        let detail = format!(
            "still open: {}; still unacknowledged: {}",
            names.join(", "),
            unacknowledged.join(", ")
        );
        self.report(Rule::Stuck, id, detail);
    }

    pub fn take_results(&self) -> (Option<Violation>, Coverage, Vec<String>) {
        let mut observations = self.records();
        for pair in std::mem::take(&mut observations.features).pairs() {
            *observations.coverage.pairs.entry(pair).or_default() += 1;
        }
        let violation = observations.auditor.violation().cloned();
        (
            violation.or_else(|| observations.violation.take()),
            std::mem::take(&mut observations.coverage),
            std::mem::take(&mut observations.transcript),
        )
    }
}

impl Observations {
    fn name(&self, id: ExecutionId) -> Option<ExecutionName> {
        let mut submissions = self.submissions.iter();
        submissions.find_map(|(name, it)| (it.id == Some(id)).then_some(*name))
    }
}
