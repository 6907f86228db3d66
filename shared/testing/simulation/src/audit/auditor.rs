//! The auditor, which receives every event and message and keeps the first rule violation.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    canonical::Digest,
    event::Event,
    ids::{EventId, ExecutionId, Incarnation, StepId},
    position::Position,
    record::RecordedEvent,
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};

use super::{
    catalogue::Catalogue,
    chains::Chains,
    concurrency::Limits,
    dispatches::Dispatch,
    erasure::Erasures,
    execution::Execution,
    holds::Holds,
    principals::Principals,
    rule::{Check, CheckFailure, Rule, Violation, ensure, require},
    schedules::Schedules,
    shared_state::SharedState,
};

pub struct Auditor {
    pub(super) chains: Chains,
    pub(super) erasures: Erasures,
    pub(super) executions: BTreeMap<ExecutionId, Execution>,
    pub(super) shared: SharedState,
    pub(super) message_ms_max: u64,
    pub(super) first_violation: Option<Violation>,
    is_stopped: bool,
}

impl Auditor {
    /// `message_ms_max` is the maximum message latency.
    pub fn new(message_ms_max: u64) -> Self {
        Self {
            chains: Chains::default(),
            erasures: Erasures::default(),
            executions: BTreeMap::new(),
            shared: SharedState {
                now: Timestamp::from_millis(0),
                catalogue: Catalogue::default(),
                holds: Holds::default(),
                limits: Limits::default(),
                principals: Principals::default(),
                schedules: Schedules::default(),
                tasks: BTreeMap::new(),
                keys: BTreeMap::new(),
                deliveries: BTreeSet::new(),
                clocks_are_accurate: true,
                redelivered_at: None,
            },
            message_ms_max,
            first_violation: None,
            is_stopped: false,
        }
    }

    /// Checks a stored event. Events must arrive in storage order. `at` is the true storage time, not the clock of
    /// a process, and never decreases.
    pub fn on_stored(&mut self, at: Timestamp, position: Position, recorded: &RecordedEvent) {
        self.shared.now = at;
        let execution_id = recorded.subject.aggregate.execution_id();
        self.check(at, execution_id, |auditor| {
            auditor.check_event(position, recorded)
        });
    }

    /// Records that a process received a trigger (an event or a timer). The process may then take over attempts
    /// that were started by the same trigger.
    pub fn on_delivered(&mut self, to: Incarnation, trigger: EventId) {
        self.shared.deliveries.insert((to, trigger));
    }

    /// Records that the clock of a process is wrong from now on.
    pub fn on_clock_stepped(&mut self) {
        self.shared.clocks_are_accurate = false;
    }

    /// Records that the broker redelivered messages to other processes although the original recipient was still
    /// reporting progress on them.
    pub fn on_redelivered(&mut self, at: Timestamp) {
        self.shared.redelivered_at = Some(at);
    }

    /// Checks a request that reached a worker. `at` is the time at which it was sent, because the sender has no
    /// control over network latency.
    pub fn on_dispatched(&mut self, at: Timestamp, dispatch: &Dispatch<'_>) {
        let execution_id = Some(dispatch.execution);
        self.check(at, execution_id, |auditor| {
            auditor.check_dispatch(at, dispatch)
        });
    }

    /// Records that a worker performed the effect of an attempt.
    pub fn on_effect(
        &mut self,
        at: Timestamp,
        key: Digest,
        attempt: u32,
        execution: ExecutionId,
        step: &StepId,
    ) {
        self.check(at, Some(execution), |auditor| {
            let owner = auditor.shared.keys.get(&key);
            let own = owner.is_some_and(|(id, of)| *id == execution && of == step);
            ensure(own, Rule::IdempotencyKey, || {
                format!("step `{step}` had an effect under the key {key} of {owner:?}")
            })?;
            auditor.check_effect(execution, step, attempt)
        });
    }

    /// Records that a worker responded that it is still busy. The request will be sent again.
    pub fn on_in_progress(&mut self, at: Timestamp, key: Digest, attempt: u32) {
        self.check(at, None, |auditor| auditor.check_in_progress(key, attempt));
    }

    /// Ends all checks, because a restore has removed events that the model already includes.
    pub const fn stop(&mut self) {
        self.is_stopped = true;
    }

    /// Returns the unfinished executions.
    pub fn unfinished(&self) -> Vec<AggregateId> {
        let open = self.executions.values().filter(|it| it.is_unfinished());
        open.map(|it| it.aggregate.clone()).collect()
    }

    /// Returns the first rule violation.
    pub fn violation(&self) -> Option<&Violation> {
        self.first_violation.as_ref()
    }

    /// Runs the final checks, after the faults have stopped and every execution has had time to finish.
    pub fn finish(&mut self, at: Timestamp) {
        for id in self.executions.keys().copied().collect::<Vec<_>>() {
            self.check(at, Some(id), |auditor| auditor.check_final_state(id));
        }
        self.check(at, None, |auditor| auditor.check_skipped_runs());
        self.check(at, None, |auditor| auditor.shared.catalogue.check_decided());
    }

    /// Runs a check, unless a rule has already been violated. After the first violation, the model is unreliable.
    pub(super) fn check(
        &mut self,
        at: Timestamp,
        execution: Option<ExecutionId>,
        check: impl FnOnce(&mut Self) -> Check,
    ) {
        if self.first_violation.is_none()
            && !self.is_stopped
            && let Err(CheckFailure { rule, detail }) = check(self)
        {
            self.first_violation = Some(Violation {
                rule,
                execution,
                detail,
                at,
            });
        }
    }

    fn check_event(&mut self, position: Position, recorded: &RecordedEvent) -> Check {
        self.erasures.apply(recorded)?;
        self.chains.apply(recorded)?;
        self.check_task(&recorded.event)?;
        match recorded.subject.aggregate.kind() {
            AggregateKind::Execution => self.check_execution(recorded),
            AggregateKind::Incident => self.check_incident(recorded),
            // Budgets are checked elsewhere: the oracle checks which steps they allow, and replay checks their
            // totals. The slots of concurrency limits are checked by counting the running attempts.
            AggregateKind::Budget | AggregateKind::Task => Ok(()),
            AggregateKind::Skill
            | AggregateKind::Policy
            | AggregateKind::Hold
            | AggregateKind::Schedule
            | AggregateKind::Principal => {
                let (now, sequence) = (self.shared.now, position.sequence);
                self.shared.holds.apply(sequence, recorded);
                self.shared.limits.apply(sequence, &recorded.event);
                self.shared.principals.apply(now, sequence, &recorded.event);
                self.shared.schedules.apply(recorded);
                self.shared.catalogue.apply(now, sequence, recorded)
            }
        }
    }

    fn check_execution(&mut self, recorded: &RecordedEvent) -> Check {
        let aggregate = &recorded.subject.aggregate;
        let id = require(aggregate.execution_id(), Rule::WrongState, || {
            format!("`{aggregate}` has no execution ID")
        })?;
        if let Event::StepStarted(event) = &recorded.event {
            self.check_slot(event)?;
        }
        if let Some(execution) = self.executions.get_mut(&id) {
            return execution.apply(recorded, &mut self.shared);
        }
        let execution = Execution::received(recorded, &self.shared)?;
        self.check_run(recorded)?;
        self.executions.insert(id, execution);
        Ok(())
    }

    /// Rejects unexpected incidents, because the simulation sends no unprocessable messages. Incidents are allowed
    /// only for failed compensations, contradicted resolutions and missed runs of a schedule.
    fn check_incident(&self, recorded: &RecordedEvent) -> Check {
        let Event::IncidentRaised(event) = &recorded.event else {
            return Ok(());
        };
        let execution_id = recorded.subject.aggregate.execution_id();
        let has_compensations = execution_id
            .and_then(|id| self.executions.get(&id))
            .is_some_and(|it| it.steps.values().any(|step| step.compensates.is_some()));
        let is_expected = event.code == "COMPENSATION_FAILED" && has_compensations;
        let was_resolved = execution_id
            .and_then(|id| self.executions.get(&id))
            .is_some_and(|it| {
                it.steps
                    .values()
                    .any(|step| !step.resolved_after.is_empty())
            });
        let is_allowed = is_expected
            || (event.code == "OUTCOME_CONTRADICTED" && was_resolved)
            || self.is_expected_incident(&event.code);
        ensure(is_allowed, Rule::Incident, || {
            format!("{} raised {}: {}", event.service, event.code, event.cause)
        })
    }
}
