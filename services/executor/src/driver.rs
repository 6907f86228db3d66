//! Drives one execution from a wake-up until it is idle.
//!
//! INVARIANT: a wake-up is acknowledged only after the outcome of every effect that this driver started is stored,
//! and everything that the execution is waiting for has a durable wake-up. If the process crashes earlier, the
//! wake-up is redelivered to another process, which takes over.
//!
//! * [`deciding`], [`storing`]: decide and store the execution's next events
//! * [`sending`]: dispatches the effect of a stored start event
//! * [`faults`]: handles wake-ups after a failure
//! * [`rollback`]: raises the incident for a failed compensation
//! * [`waiting`]: sets timers before the execution goes idle

mod deciding;
mod faults;
mod rollback;
mod sending;
mod storing;
mod waiting;

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use contracts::{
    event::Event, ids::EventId, record::Recorded, subject::AggregateId, time::Timestamp,
};
use domain::execution::{Execution, Step, ending, steps};
use host::{
    aggregate::Aggregate as _,
    catalogue::Confirmed,
    failpoint,
    process::Host,
    tracked::Tracked,
    trouble::{RETRY_AFTER, Trouble},
};
use journal::append::TOGETHER_MAX;
use telemetry::{logging, metrics::decisions::Outcome, trace::told::Parent};
use tokio::{
    sync::mpsc,
    time::{Instant, timeout},
};

use self::{
    sending::Start,
    waiting::{Armed, Nap, sleep},
};
use crate::{
    calls::{Brought, Calls},
    fleet::{Fleet, Woken},
    held::{Deliveries, Lead, is_too_old},
    turns::OthersTurns,
};

/// The maximum age of the catalog's confirmation when a step starts.
const FACTS_AGE_MAX: Duration = contracts::hold::EFFECTIVE_WITHIN;

/// The maximum age of a confirmation that is shared with other drivers. It leaves time for the append.
const FACTS_SHARED_FOR: Duration = Duration::from_millis(500);

/// How long a step's outcome waits for the catalog, so that it can be stored in one batch with the next events.
const FACTS_WITHIN: Duration = Duration::from_millis(100);

/// How long the start events of one decision may be stored before deciding again. Their timeouts are measured from
/// the decision.
const DECISION_AGE_MAX: Duration = Duration::from_millis(100);

/// The timer that wakes the execution's current driver after this process has stored an attempt's outcome. It is
/// set before the outcome is stored, and fires after `GO_ON_WITHIN_MS` unless this process triggers it earlier.
const GO_ON: &str = "go-on";
const GO_ON_WITHIN_MS: u64 = 5_000;

/// The shutdown grace period for an in-flight append. If the append stores a start event, the effect is also sent,
/// because otherwise its outcome would be unknown.
const STORED_WITHIN: Duration = Duration::from_secs(1);

/// The shutdown grace period for effects that must not be repeated without human confirmation. The process is
/// killed soon afterwards; `up` kills it after 10 s.
pub const FINISH_WITHIN: Duration = Duration::from_secs(8);

pub async fn run(
    fleet: Arc<Fleet>,
    aggregate: AggregateId,
    mut wakes: mpsc::Receiver<Woken>,
    held: Deliveries,
    turns: OthersTurns,
) {
    let mut driver = Driver {
        host: fleet.host(),
        execution: Tracked::unread(fleet.host()),
        ahead: None,
        aggregate: aggregate.clone(),
        held,
        turns,
        due: None,
        timers: BTreeSet::new(),
        calls: Calls::default(),
        armed: BTreeMap::new(),
        awaits_lift_since: None,
        ended_for_others: false,
        tokens: fleet.host().ambient.random_bytes(),
        input: "timer",
        is_traced: false,
    };
    let _driven = fleet.host().metrics.driving.drives();
    loop {
        match driver.until_rest(&mut wakes).await {
            Ok(Rest::Reached) => driver.held.acknowledge().await,
            Ok(Rest::ShuttingDown) => {
                driver.finish().await;
                return fleet.forget(&aggregate);
            }
            Err(trouble) => driver.give_up(trouble).await,
        }
        if driver.calls.is_idle() && driver.held.is_empty() && fleet.leave(&aggregate, &wakes) {
            return;
        }
    }
}

enum Rest {
    Reached,
    ShuttingDown,
}

struct Driver<'a> {
    host: &'a Host,
    aggregate: AggregateId,
    execution: Tracked<Execution>,
    /// The copy of the state that was last used to decide events ahead of storing them. Reusing it avoids copying
    /// all steps for each step.
    ahead: Option<Execution>,
    held: Deliveries,
    turns: OthersTurns,
    /// The latest due time among the timers that have fired.
    due: Option<Timestamp>,
    /// The timers that have fired since the last decision.
    timers: BTreeSet<String>,
    calls: Calls,
    /// The timers that this driver has set since the last delivery, plus all timers that keep their original due
    /// time.
    armed: BTreeMap<String, Armed>,
    /// When the timer for a lifted hold was set. A hold lifted before then may not have woken this execution.
    awaits_lift_since: Option<Instant>,
    /// True if this process has stored an outcome since its last decision on the execution.
    ended_for_others: bool,
    /// The secret that completion tokens are derived from.
    tokens: [u8; 32],
    /// The kind of the latest wake-up, used as a metric label.
    input: &'static str,
    /// True if the driver's log lines already include the trace ID.
    is_traced: bool,
}

impl Driver<'_> {
    async fn until_rest(&mut self, wakes: &mut mpsc::Receiver<Woken>) -> Result<Rest, Trouble> {
        let host = self.host;
        loop {
            self.held.expire(host.ack_wait);
            while let Ok(woken) = wakes.try_recv() {
                self.take(woken);
            }
            // `biased` polls the branches in a fixed order, here and below, so that simulated runs are
            // deterministic.
            let nap = {
                let mut settling = pin!(self.settle());
                tokio::select! {
                    biased;
                    () = host.shutdown.cancelled() => {
                        let _ = timeout(STORED_WITHIN, settling).await;
                        return Ok(Rest::ShuttingDown);
                    }
                    nap = &mut settling => nap?,
                }
            };
            self.held.expire(host.ack_wait);
            if self.calls.is_idle() && nap.is_none() && wakes.is_empty() {
                if let Some(known) = self.execution.state.known() {
                    crate::lifting::resume_next(host, known).await?;
                    rollback::report_failure(host, &self.aggregate, known).await?;
                }
                failpoint::reach("before-acknowledge");
                return Ok(Rest::Reached);
            }
            tokio::select! {
                biased;
                () = host.shutdown.cancelled() => return Ok(Rest::ShuttingDown),
                Some(woken) = wakes.recv() => self.take(woken),
                () = self.calls.next() => {}
                due = sleep(nap) => self.due = self.due.max(Some(due)),
            }
        }
    }

    fn take(&mut self, woken: Woken) {
        let Woken {
            wake,
            delivered,
            received,
            handle,
        } = woken;
        if is_too_old(received, self.host.ack_wait) {
            handle.release();
            return;
        }
        self.input = wake.input();
        let event = wake.event.as_ref();
        self.belongs_to(event.and_then(|event| event.attributes.traceparent.as_deref()));
        tracing::debug!(wake = %wake.id, version = wake.version, delivered, "woken");
        self.held.take(&wake, handle, received);
        self.due = self.due.max(wake.due());
        // Another process may have replaced the timers in the meantime.
        self.armed.retain(|_, armed| armed.stays);
        if let Some(timer) = wake.timer {
            self.armed.remove(&timer);
            self.timers.insert(timer);
        }
        match wake.event {
            Some(event) => self.execution.take(self.host, &event, wake.epoch, received),
            None if wake.version == 0 => self.execution.distrust(),
            None => {}
        }
        if delivered > 1 {
            // Another process may have received the wake-up in the meantime and taken over attempts that this
            // process started.
            self.execution.distrust();
        }
    }

    fn belongs_to(&mut self, traceparent: Option<&str>) {
        if !self.is_traced && traceparent.is_some() {
            logging::belongs_to(traceparent);
            self.is_traced = true;
        }
    }

    /// Stores outcomes and all due events, and sets the timers that the execution is waiting for. Returns a short
    /// in-process sleep if one of the waits is almost over.
    async fn settle(&mut self) -> Result<Option<Nap>, Trouble> {
        self.refresh().await?;
        let begun_at = self.execution.state.version();
        if !self.is_traced {
            let known = self.execution.state.known();
            let traceparent = known.and_then(|known| known.traceparent.clone());
            self.belongs_to(traceparent.as_deref());
        }
        loop {
            if self.host.shutdown.is_cancelled() {
                return Ok(None);
            }
            self.give_way().await;
            // Another process may have written in the meantime.
            self.refresh().await?;
            if let Execution::Corrupt(corruption) = &self.execution.state {
                return Err(Trouble::Poison {
                    code: "AGGREGATE_CORRUPT",
                    cause: corruption.to_string(),
                });
            }
            if self.store_brought().await? {
                continue;
            }
            self.held.expire(self.host.ack_wait);
            self.yield_to_others();
            if self.held.is_empty() {
                // Another process is driving the execution. This one only stores the outcomes of attempts that it
                // started.
                if self.ended_for_others {
                    self.hand_on().await?;
                }
                return Ok(None);
            }
            if !self.advance().await? && !self.await_lift().await? {
                break;
            }
        }
        self.held.decided();
        self.timers.clear();
        self.ended_for_others = false;
        let appended = self.execution.state.version() > begun_at;
        let outcome = if appended {
            Outcome::Appended
        } else {
            Outcome::Nothing
        };
        self.host.metrics.decisions.made(self.input, outcome);
        self.arm().await
    }

    /// Pauses writing while other writers have a turn. Without turns, a cancellation would lose every race against
    /// fast steps. This process writes at least once between two turns, so that neither side is starved.
    async fn give_way(&mut self) {
        if self.turns.pass().await {
            self.execution.fall_behind();
        }
    }

    /// Before shutdown, finishes the effects that no other process may repeat, whose outcome would otherwise remain
    /// unknown permanently. All other work is handed to another process immediately.
    async fn finish(&mut self) {
        let finishing = async {
            while self.has_effects_at_stake() {
                let stored = match self.refresh().await {
                    Ok(()) => self.store_brought().await,
                    Err(trouble) => Err(trouble),
                };
                match stored {
                    Ok(true) => {}
                    Ok(false) => self.calls.next().await,
                    Err(_) => {
                        self.execution.distrust();
                        tokio::time::sleep(RETRY_AFTER).await;
                    }
                }
            }
        };
        let _ = timeout(FINISH_WITHIN, finishing).await;
        let ack_wait = self.host.ack_wait;
        self.held.give_back(Duration::ZERO, ack_wait).await;
    }

    fn has_effects_at_stake(&self) -> bool {
        let known = self.execution.state.known();
        let Some((known, run)) = known.and_then(|known| Some((known, known.run()?))) else {
            return false;
        };
        let mut steps = run.judged.compiled.plan.steps.iter();
        steps.any(|step| {
            let attempt = run.steps.get(&step.id).and_then(Step::attempt);
            run.asks_before_repeat(step, known.rules)
                && attempt.is_some_and(|it| self.calls.is_under_way(&step.id, it.number))
        })
    }

    /// Stores the outcome of one attempt. Returns `false` if there is none.
    async fn store_brought(&mut self) -> Result<bool, Trouble> {
        let Some(brought) = self.calls.to_store().cloned() else {
            return Ok(false);
        };
        let Brought {
            step,
            attempt,
            outcome,
            span,
        } = brought;
        let ahead = self.may_go_on().await;
        let now = self.instant();
        match ending::end(&self.execution.state, &step, attempt, &outcome, now) {
            Ok(event) => {
                let lead = self.held.cause();
                if lead.is_none() {
                    // This process holds no wake-up. Without this timer, the execution would stall if the process
                    // crashed right after storing the outcome.
                    let timer = self.timer(GO_ON.to_owned(), self.recorded(), GO_ON_WITHIN_MS);
                    self.host.journal.arm(&timer).await?;
                }
                failpoint::reach("before-end-stored");
                let parent = span.or(lead.map(|lead| lead.parent));
                let parent = parent.unwrap_or(Parent::Trace);
                if let Some((lead, facts)) = ahead {
                    let stored = self.store_ahead((event, parent), lead, &facts, now).await?;
                    if !stored.is_empty() {
                        self.calls.stored();
                        self.ended_for_others = true;
                        failpoint::reach("after-end-stored");
                    }
                    self.send_started(stored, lead, &facts).await?;
                    return Ok(true);
                }
                let wake = lead.map(|lead| lead.wake);
                let stored = self.append(event, wake, parent, now).await?;
                if stored.is_some() {
                    self.calls.stored();
                    self.ended_for_others = true;
                    failpoint::reach("after-end-stored");
                }
            }
            Err(refused) => {
                // A rejection is also a decision, so it must not be based on stale state.
                let version = self.execution.state.version();
                self.reload().await?;
                if self.execution.state.version() == version {
                    tracing::info!(
                        %step, attempt, %refused,
                        "attempt result rejected"
                    );
                    self.calls.stored();
                }
            }
        }
        Ok(true)
    }

    /// Decides and stores the next events. Returns `false` if there are none.
    async fn advance(&mut self) -> Result<bool, Trouble> {
        let facts = self.facts().await?;
        let now = self.instant();
        let state = &self.execution.state;
        let events = self.deciding().decide(state, &facts.catalogue, now);
        if events.is_empty() {
            return Ok(false);
        }
        // Storing ahead repeats the decision for each start, which takes quadratic time when many steps are ready.
        let is_start = |event: &&Event| matches!(event, Event::StepStarted(_));
        let is_wide = events.iter().filter(is_start).count() > TOGETHER_MAX;
        let decided = Instant::now();
        if self.host.journal.gathers() && is_fresh(&facts) && !is_wide {
            if let (Some(lead), Some(first)) = (self.held.cause(), events.into_iter().next()) {
                let first = (first, lead.parent);
                let stored = self.store_ahead(first, lead, &facts, now).await?;
                self.send_started(stored, lead, &facts).await?;
            }
            return Ok(true);
        }
        let Confirmed { catalogue, begun } = facts;
        for event in events {
            let started = if let Event::StepStarted(started) = &event {
                Some(Arc::clone(started))
            } else {
                None
            };
            if started.is_some() {
                failpoint::reach("before-started-stored");
                if begun.elapsed() > FACTS_AGE_MAX {
                    // Earlier appends took too long. Reevaluate the step against a newer catalog.
                    break;
                }
            }
            // INVARIANT: a start event references a wake-up that this process holds. Otherwise no process could
            // take over the attempt.
            let Some(Lead { wake, parent }) = self.held.cause() else {
                break;
            };
            let appended = self.append(event, Some(wake), parent, now);
            let Some(stored) = appended.await? else {
                break;
            };
            if let Some(started) = started {
                failpoint::reach("after-started-stored");
                let version = self.execution.state.version();
                let start = Start { started, stored };
                self.send(start, wake, begun, &catalogue).await?;
                if self.execution.state.version() > version {
                    // The remaining events were decided on a state that has since changed.
                    break;
                }
            }
            let is_stale = is_wide && decided.elapsed() > DECISION_AGE_MAX;
            if is_stale || self.turns.is_any() || self.host.shutdown.is_cancelled() {
                break;
            }
        }
        Ok(true)
    }

    /// Returns the catalog, confirmed recently enough for a step to start and at least as new as the one that
    /// earlier events were decided on.
    async fn facts(&self) -> Result<Confirmed, Trouble> {
        let now = Instant::now();
        let earliest = now.checked_sub(FACTS_SHARED_FOR).unwrap_or(now);
        let earliest = self
            .awaits_lift_since
            .map_or(earliest, |armed| earliest.max(armed));
        let at_least = self.execution.state.catalogue();
        Ok(self
            .host
            .catalogue
            .confirm_since(earliest, at_least)
            .await?)
    }

    /// Wakes the execution's current driver after this process has stored an outcome. That driver may already be
    /// idle although further events are due.
    async fn hand_on(&mut self) -> Result<(), Trouble> {
        let timer = self.timer(GO_ON.to_owned(), self.recorded(), 0);
        self.host.journal.arm(&timer).await?;
        self.ended_for_others = false;
        Ok(())
    }

    /// Returns the time of the latest known event.
    fn recorded(&self) -> Timestamp {
        let head = self.execution.state.head();
        head.map_or(Timestamp::from_millis(0), |head| head.time)
    }

    /// Returns what is needed to store the next events in one batch with an attempt's outcome.
    ///
    /// This is useful only if the journal combines several events into one commit. Returns `None` if another
    /// process is driving the execution, if more outcomes are waiting, or if the catalog is not available within
    /// [`FACTS_WITHIN`], because the outcome must not be delayed.
    async fn may_go_on(&self) -> Option<(Lead, Confirmed)> {
        let is_stopping = self.host.shutdown.is_cancelled();
        if is_stopping || !self.host.journal.gathers() || self.calls.has_more_to_store() {
            return None;
        }
        let facts = timeout(FACTS_WITHIN, self.facts()).await.ok()?.ok();
        let facts = facts.filter(is_fresh)?;
        self.held.expire(self.host.ack_wait);
        self.yield_to_others();
        Some((self.held.cause()?, facts))
    }

    /// Runs the effect if the last stored event is the start of a step.
    async fn send_started(
        &mut self,
        mut stored: Vec<Recorded>,
        lead: Lead,
        facts: &Confirmed,
    ) -> Result<(), Trouble> {
        let Some(last) = stored.pop() else {
            return Ok(());
        };
        let stored = last.id();
        if let Event::StepStarted(started) = last.event {
            failpoint::reach("after-started-stored");
            let (start, Confirmed { catalogue, begun }) = (Start { started, stored }, facts);
            self.send(start, lead.wake, *begun, catalogue).await?;
        }
        Ok(())
    }

    /// Releases the wake-ups under which another process has taken over this process's attempts. That process
    /// drives the execution until it is idle and acknowledges them. A newly arrived wake-up is kept, because it
    /// allows this process to take over again.
    fn yield_to_others(&self) {
        let Some(run) = self.execution.state.known().and_then(|known| known.run()) else {
            return;
        };
        let fresh = self.held.fresh();
        let plan = &run.judged.compiled.plan;
        let theirs: BTreeSet<EventId> = run
            .steps
            .iter()
            .filter_map(|(id, step)| Some((id, step.attempt()?)))
            .filter(|(_, attempt)| attempt.owner != self.host.incarnation)
            .filter(|(id, _)| !plan.step(id).is_some_and(steps::ends_by_itself))
            .filter_map(|(_, attempt)| attempt.wake)
            .filter(|wake| !fresh.contains(wake))
            .collect();
        self.held.forget(&theirs);
    }
}

fn is_fresh(facts: &Confirmed) -> bool {
    facts.begun.elapsed() <= FACTS_AGE_MAX
}
