//! Drives one execution, from the delivery of a `Wake` (an event or a fired timer) until the execution is idle.
//!
//! INVARIANT: a `Wake` is acknowledged only after the outcome of every effect that this driver started is stored,
//! and a later event or a durable timer will end each of the execution's waits. If the process crashes earlier, the
//! `Wake` is redelivered to another process, which takes over.
//!
//! * [`decision_context`], [`storing`]: decide and store the execution's next events
//! * [`capacity`]: claims and releases the slots of concurrency limits
//! * [`lookups`]: what a step's next event depends on outside its execution, from [`backup`], [`repeats`] and [`sessions`]
//! * [`server_queue`]: waits for a call's turn at its MCP server
//! * [`cancelling`]: forwards cancellations to running tools
//! * [`batches`]: keeps the cost of a long batch linear
//! * [`sending`]: dispatches the effect of a stored start event
//! * [`outcomes`]: stores the outcomes of attempts
//! * [`questions`]: stores a tool's questions, and forwards their answers
//! * [`failures`]: retries or postpones deliveries after a failure
//! * [`rollback`]: raises the incident for a failed compensation
//! * [`shutdown`]: finishes the effects that another process must not repeat
//! * [`waiting`]: sets timers before the execution goes idle; [`lingering`]: keeps its state briefly after that

mod backup;
mod batches;
mod cancelling;
mod capacity;
mod decision_context;
mod failures;
mod lingering;
mod lookups;
mod outcomes;
mod questions;
mod repeats;
mod rollback;
mod sending;
mod server_queue;
mod sessions;
mod shutdown;
mod storing;
mod waiting;

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use contracts::{
    event::Event,
    ids::{EventId, StepId},
    subject::AggregateId,
    time::Timestamp,
};
use domain::execution::{Execution, steps};
use host::{
    aggregate::Aggregate as _,
    catalogue::ConfirmedCatalogue,
    failpoint,
    process::Host,
    processing_error::{ProcessingError, poison_on_panic},
    tracked::Tracked,
};
use journal::append::BATCH_EVENTS_MAX;
use telemetry::{logging, metrics::decisions::Outcome};
use tokio::{
    sync::mpsc,
    time::{Instant, timeout},
};

use self::{
    sending::Start,
    waiting::{ArmedTimer, ShortSleep, sleep},
};
pub use self::{server_queue::ServerUsage, shutdown::effect_grace_period};
use crate::{
    calls::Calls,
    held::{CausingWake, Deliveries, WakeDelivery, is_stale},
    slots::SlotStore,
    turns::WriterTurns,
};

/// A step may start only if the catalog was confirmed to be up to date within this time.
const FACTS_AGE_MAX: Duration = contracts::hold::PROPAGATION_DELAY_MAX;

/// How long a driver may reuse another driver's confirmation that the catalog is up to date. It is shorter than
/// `FACTS_AGE_MAX`, to leave time for the append.
const FACTS_SHARED_FOR: Duration = Duration::from_millis(500);

/// How long the driver keeps storing `StepStarted` events from one decision before it decides again. Step timeouts
/// are measured from the decision, so a late start would shorten them.
const DECISION_AGE_MAX: Duration = Duration::from_millis(100);

/// The shutdown grace period for an in-flight append. If the append stores a start event, the effect is also sent,
/// because otherwise its outcome would be unknown.
const APPEND_GRACE_PERIOD: Duration = Duration::from_secs(1);

/// Drives an execution until shutdown, or until it is idle and `retire` confirms that no delivery is queued.
pub async fn run(
    host: &Arc<Host>,
    (slots, servers): (&SlotStore, &Arc<ServerUsage>),
    aggregate: &AggregateId,
    mut wakes: mpsc::Receiver<WakeDelivery>,
    held: Deliveries,
    turns: WriterTurns,
    retire: impl Fn(&mpsc::Receiver<WakeDelivery>) -> bool,
) -> ExitReason {
    let mut driver = Driver {
        host,
        slots,
        capacity: capacity::Capacity::default(),
        lookups: lookups::Lookups::new(Arc::clone(servers)),
        guarded: repeats::Guarded::default(),
        cancelled_calls: BTreeSet::new(),
        execution: Tracked::unloaded(host),
        speculative_state: None,
        aggregate: aggregate.clone(),
        held,
        turns,
        due: None,
        timers: BTreeSet::new(),
        calls: Calls::default(),
        questions: questions::Questions::new(),
        armed: BTreeMap::new(),
        awaits_change_since: None,
        has_stored_outcome: false,
        token_secret: host.ambient.random_bytes(),
        wake_kind: "timer",
        is_traced: false,
    };
    let _driven = host.metrics.executor.track_execution();
    loop {
        match poison_on_panic(driver.drive(&mut wakes)).await {
            Ok(ExitReason::Idle) => {}
            Ok(ExitReason::ShuttingDown) => return ExitReason::ShuttingDown,
            Err(error) => driver.handle_failure(error).await,
        }
        if driver.calls.is_idle() && driver.held.is_empty() && retire(&wakes) {
            return ExitReason::Idle;
        }
    }
}

pub enum ExitReason {
    Idle,
    ShuttingDown,
}

struct Driver<'a> {
    host: &'a Arc<Host>,
    slots: &'a SlotStore,
    capacity: capacity::Capacity,
    lookups: lookups::Lookups,
    guarded: repeats::Guarded,
    /// The steps whose cancellation this driver has forwarded.
    cancelled_calls: BTreeSet<StepId>,
    aggregate: AggregateId,
    execution: Tracked<Execution>,
    /// The copy of the state that was last used to decide events ahead of storing them. Reusing it avoids copying
    /// all steps for each step.
    speculative_state: Option<Execution>,
    held: Deliveries,
    turns: WriterTurns,
    /// The latest due time among the timers that have fired.
    due: Option<Timestamp>,
    /// The timers that have fired since the last decision.
    timers: BTreeSet<String>,
    calls: Calls,
    questions: questions::Questions,
    /// The timers that this driver has set since the last delivery, plus all timers that keep their original due
    /// time.
    armed: BTreeMap<String, ArmedTimer>,
    /// When this driver set the `HOLD_LIFTED` or `VOTER_CHANGED` timer, or received a vote. An earlier change may
    /// not have notified this execution, so the catalog must be confirmed after it.
    awaits_change_since: Option<Instant>,
    /// True if this process has stored an outcome since its last decision on the execution.
    has_stored_outcome: bool,
    /// The secret that completion tokens are derived from.
    token_secret: [u8; 32],
    /// The kind of the latest `Wake`, used as a metric label.
    wake_kind: &'static str,
    /// True if the driver's log lines already include the trace ID.
    is_traced: bool,
}

impl Driver<'_> {
    /// Drives the execution until it is idle or handed over. Every fold and decision of the driver runs in here.
    async fn drive(
        &mut self,
        wakes: &mut mpsc::Receiver<WakeDelivery>,
    ) -> Result<ExitReason, ProcessingError> {
        let reason = self.run_until_idle(wakes).await?;
        match reason {
            ExitReason::Idle => {
                assert!(
                    self.calls.is_idle(),
                    "deliveries are acknowledged only after every outcome is stored"
                );
                self.held.acknowledge().await;
                self.linger(wakes).await;
            }
            ExitReason::ShuttingDown => self.finish().await,
        }
        Ok(reason)
    }

    async fn run_until_idle(
        &mut self,
        wakes: &mut mpsc::Receiver<WakeDelivery>,
    ) -> Result<ExitReason, ProcessingError> {
        let host = self.host;
        loop {
            self.held.expire(host.ack_wait);
            while let Ok(delivery) = wakes.try_recv() {
                self.accept_wake(delivery);
            }
            // `biased` polls the branches in a fixed order, here and below, so that simulated runs are
            // deterministic.
            let short_sleep = {
                let mut settling = pin!(self.settle());
                tokio::select! {
                    biased;
                    () = host.shutdown.cancelled() => {
                        let _ = timeout(APPEND_GRACE_PERIOD, settling).await;
                        return Ok(ExitReason::ShuttingDown);
                    }
                    short_sleep = &mut settling => short_sleep?,
                }
            };
            self.held.expire(host.ack_wait);
            let is_waiting = short_sleep.is_some() || self.lookups.server.is_waiting();
            if self.calls.is_idle() && !is_waiting && wakes.is_empty() {
                if let Some(state) = self.execution.state.valid_state() {
                    crate::lifting::resume_next(host, state).await?;
                    rollback::report_failure(host, &self.aggregate, state).await?;
                    sessions::release(host, state).await;
                }
                failpoint::reach("before-acknowledge");
                return Ok(ExitReason::Idle);
            }
            self.acknowledge_handled().await;
            tokio::select! {
                biased;
                () = host.shutdown.cancelled() => return Ok(ExitReason::ShuttingDown),
                Some(delivery) = wakes.recv() => self.accept_wake(delivery),
                () = self.calls.next() => {}
                () = self.questions.next() => {}
                () = self.lookups.server.next() => {}
                due = sleep(short_sleep) => self.due = self.due.max(Some(due)),
            }
        }
    }

    fn accept_wake(&mut self, delivery: WakeDelivery) {
        let WakeDelivery {
            wake,
            delivered,
            received,
            handle,
        } = delivery;
        if is_stale(received, self.host.ack_wait) {
            handle.release();
            return;
        }
        self.wake_kind = wake.input();
        let event = wake.event.as_ref();
        self.attach_trace(event.and_then(|event| event.attributes.traceparent.as_deref()));
        tracing::debug!(wake = %wake.id, version = wake.version, delivered, "woken");
        self.held.add(&wake, handle, received);
        self.due = self.due.max(wake.due());
        // Another process may have replaced the timers in the meantime, so forget them and set them again.
        self.armed.retain(|_, armed| armed.keeps_due_time);
        if let Some(timer) = wake.timer {
            self.armed.remove(&timer);
            self.timers.insert(timer);
        }
        if wake
            .event
            .as_ref()
            .is_some_and(|it| matches!(it.event, Event::ExecutionApproved(_)))
        {
            // The approver may have regained a grant just before voting.
            self.awaits_change_since = self.awaits_change_since.max(Some(received));
        }
        match wake.event {
            Some(event) => self
                .execution
                .accept_delivered(self.host, &event, wake.epoch, received),
            None if wake.version == 0 => self.execution.invalidate(),
            None => {}
        }
        if delivered > 1 {
            // This is a redelivery. Another process may have received the message in the meantime and taken over
            // this process's attempts, so reload the state.
            self.execution.invalidate();
        }
    }

    fn attach_trace(&mut self, traceparent: Option<&str>) {
        if !self.is_traced && traceparent.is_some() {
            logging::record_trace(traceparent);
            self.is_traced = true;
        }
    }

    /// Stores outcomes and all due events, and sets the timers that the execution is waiting for. Returns a short
    /// in-process sleep if one of the waits is almost over.
    async fn settle(&mut self) -> Result<Option<ShortSleep>, ProcessingError> {
        self.refresh().await?;
        let initial_version = self.execution.state.version();
        self.capacity.full.clear();
        self.lookups.renew(self.host).await;
        if !self.is_traced {
            let state = self.execution.state.valid_state();
            let traceparent = state.and_then(|state| state.traceparent.clone());
            self.attach_trace(traceparent.as_deref());
        }
        loop {
            if self.host.shutdown.is_cancelled() {
                return Ok(None);
            }
            self.wait_for_other_writers().await;
            // Another process may have written in the meantime.
            self.refresh().await?;
            if let Execution::Corrupt(corruption) = &self.execution.state {
                return Err(ProcessingError::Poison {
                    code: "AGGREGATE_CORRUPT",
                    cause: corruption.to_string(),
                });
            }
            self.guard_state().await?;
            if self.store_question().await? || self.store_outcome().await? {
                self.capacity.full.clear();
                continue;
            }
            self.forward_answers().await?;
            self.forward_cancellation().await?;
            self.held.expire(self.host.ack_wait);
            self.yield_to_others();
            if self.held.is_empty() {
                // Another process is driving the execution. This one only stores the outcomes of attempts that it
                // started.
                self.lookups.server.abandon();
                if self.has_stored_outcome {
                    self.wake_current_driver().await?;
                }
                return Ok(None);
            }
            if !self.advance().await? && !self.await_catalogue_changes().await? {
                break;
            }
        }
        self.settle_places().await?;
        self.settle_slots().await?;
        self.held.mark_considered();
        self.timers.clear();
        self.has_stored_outcome = false;
        let appended = self.execution.state.version() > initial_version;
        let outcome = if appended {
            Outcome::Appended
        } else {
            Outcome::Nothing
        };
        self.host.metrics.decisions.record(self.wake_kind, outcome);
        self.arm().await
    }

    /// Pauses writing while another writer, such as a cancellation request, has asked for priority (a "turn").
    /// Otherwise that writer would lose every optimistic concurrency race against fast steps. This process writes
    /// at least once between two pauses, so that neither side is starved.
    async fn wait_for_other_writers(&mut self) {
        if self.turns.wait_until_clear().await {
            self.execution.mark_stale();
        }
    }

    /// Decides and stores the next events. Returns `false` if there are none.
    async fn advance(&mut self) -> Result<bool, ProcessingError> {
        let facts = self.facts().await?;
        let now = self.decision_timestamp();
        failpoint::violate(self.host.service, &self.aggregate);
        let events = self
            .decision_context()
            .decide(&self.execution.state, &facts.catalogue, now);
        if events.is_empty() {
            return Ok(false);
        }
        if self.look_up(&events, &facts.catalogue).await? {
            return Ok(true);
        }
        // Batching repeats the decision for each event, which takes quadratic time. Skip it when many steps are ready.
        let is_wide = events.len() > BATCH_EVENTS_MAX;
        let decided = Instant::now();
        let state = &self.execution.state;
        let needs_slot = |event| capacity::needed_slot(state, event, &facts.catalogue).is_some();
        let is_limited = events.first().is_some_and(needs_slot);
        if self.host.journal.supports_batches() && is_fresh(&facts) && !is_wide && !is_limited {
            let Some(first) = events.into_iter().next() else {
                unreachable!("an empty decision has already returned");
            };
            if let Some(cause) = self.held.cause() {
                let first = (first, cause.parent);
                let stored = self.store_batch(first, cause, &facts, now).await?;
                self.send_started(stored, cause, &facts).await?;
            }
            return Ok(true);
        }
        let catalogue = facts.catalogue;
        let confirmed_at = facts.started;
        for (index, event) in events.into_iter().enumerate() {
            // Proposals do not yield to other writers. They have no effect, and deciding them again would resolve and hash
            // the inputs of all remaining steps.
            if index > 0 && self.turns.has_writers() && !matches!(event, Event::StepProposed(_)) {
                break;
            }
            let started = if let Event::StepStarted(started) = &event {
                Some(Arc::clone(started))
            } else {
                None
            };
            if started.is_some() {
                let is_stale = is_wide && decided.elapsed() > DECISION_AGE_MAX;
                if (is_stale && index > 0) || self.calls.has_new_failure() {
                    break;
                }
                if !self.claim_slot(&event, &catalogue).await? {
                    break;
                }
                failpoint::reach("before-started-stored");
                if confirmed_at.elapsed() > FACTS_AGE_MAX {
                    // Earlier appends took too long. Reevaluate the step against a newer catalog.
                    break;
                }
            }
            // INVARIANT: a start event references a `Wake` that this process has not acknowledged yet. Its
            // redelivery is what lets another process take over the attempt.
            let Some(CausingWake { wake, parent }) = self.held.cause() else {
                break;
            };
            let appended = self.append(event, Some(wake), parent, now);
            let Some(event_id) = appended.await? else {
                break;
            };
            if let Some(started) = started {
                failpoint::reach("after-started-stored");
                let version = self.execution.state.version();
                let start = Start { started, event_id };
                self.send(start, wake, confirmed_at, &catalogue).await?;
                if self.execution.state.version() > version {
                    // The remaining events were decided on a state that has since changed.
                    break;
                }
            }
            if self.host.shutdown.is_cancelled() {
                break;
            }
        }
        Ok(true)
    }

    /// Returns the catalog, confirmed recently enough for a step to start and at least as new as the one that
    /// earlier events were decided on.
    async fn facts(&self) -> Result<ConfirmedCatalogue, ProcessingError> {
        let now = Instant::now();
        let earliest = now.checked_sub(FACTS_SHARED_FOR).unwrap_or(now);
        let earliest = self
            .awaits_change_since
            .map_or(earliest, |armed| earliest.max(armed));
        let at_least = self.execution.state.catalogue();
        Ok(self
            .host
            .catalogue
            .confirm_since(earliest, at_least)
            .await?)
    }

    /// Releases each delivery that another process has used to take over an attempt. That process drives the
    /// execution until it is idle, and then acknowledges the delivery. A newly received delivery is kept, because
    /// it allows this process to take the attempt back.
    fn yield_to_others(&self) {
        let state = self.execution.state.valid_state();
        let Some(run) = state.and_then(|state| state.run()) else {
            return;
        };
        let fresh = self.held.fresh();
        let taken_over: BTreeSet<EventId> = run
            .active_steps()
            .filter_map(|(planned, step)| Some((planned, step.attempt()?)))
            .filter(|(_, attempt)| attempt.owner != self.host.incarnation)
            .filter(|(planned, _)| !steps::needs_no_call(planned))
            .filter_map(|(_, attempt)| attempt.trigger)
            .filter(|wake| !fresh.contains(wake))
            .collect();
        self.held.release(&taken_over);
    }
}

fn is_fresh(facts: &ConfirmedCatalogue) -> bool {
    facts.started.elapsed() <= FACTS_AGE_MAX
}
