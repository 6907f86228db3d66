//! Drives one execution, from a wake-up until it is at rest.
//!
//! INVARIANT: a wake-up is acknowledged only when every effect that this driver started has its end
//! stored, and everything that the execution waits for has a durable wake-up. If the process dies
//! before, the wake-up is delivered to another process, which takes over.
//!
//! * [`deciding`], [`storing`]: the next events of the execution
//! * [`sending`]: the effect of a stored start
//! * [`faults`]: the treatment of wake-ups when something fails
//! * [`rollback`]: the incident about a compensation that failed
//! * [`waiting`]: the timers that are armed before the execution rests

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

/// The maximum age of the catalogue's confirmation when a step starts.
const FACTS_AGE_MAX: Duration = contracts::hold::EFFECTIVE_WITHIN;

/// The maximum age of a confirmation that is shared with others. It leaves some time for the append.
const FACTS_SHARED_FOR: Duration = Duration::from_millis(500);

/// The time that the end of a step waits for the catalogue, so that it can be stored together with
/// the next events.
const FACTS_WITHIN: Duration = Duration::from_millis(100);

/// The time for which the starts of one decision are stored without deciding again. Their time limits run from the
/// decision on.
const DECISION_AGE_MAX: Duration = Duration::from_millis(100);

/// The timer that wakes whichever process drives the execution after this process has stored the
/// end of an attempt. It is armed before the end is stored, and fires after `GO_ON_WITHIN_MS`
/// unless this process makes it fire at once.
const GO_ON: &str = "go-on";
const GO_ON_WITHIN_MS: u64 = 5_000;

/// The time that a stopping process allows for an append in progress. If that stores a start, its
/// effect is sent too: otherwise nobody could know that it was not.
const STORED_WITHIN: Duration = Duration::from_secs(1);

/// The time that a stopping process allows for effects that must not be repeated without asking a
/// person. The process is killed some time later: by `up`, after 10 s.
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
    /// The copy of the state on which events were last decided ahead. It saves copying all steps for each step.
    ahead: Option<Execution>,
    held: Deliveries,
    turns: OthersTurns,
    /// The latest due time among the timers that have fired.
    due: Option<Timestamp>,
    /// The timers that have fired and were not yet considered in a decision.
    timers: BTreeSet<String>,
    calls: Calls,
    /// The timers that this driver has armed since the last delivery, and all those that keep their
    /// first time.
    armed: BTreeMap<String, Armed>,
    /// The instant when the timer for a lifted hold was armed. Before it, a hold may have been lifted
    /// without waking this execution.
    awaits_lift_since: Option<Instant>,
    /// True if an end was stored here since this process last decided on the execution.
    ended_for_others: bool,
    /// The secret that completion tokens are derived from.
    tokens: [u8; 32],
    /// The kind of the latest wake-up, as a label for metrics.
    input: &'static str,
    /// True if the driver's log lines already name the trace.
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
            // `biased` polls the branches in a fixed order, here and below, so that a simulated run
            // can be repeated exactly.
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
        // Another process may have armed other timers in the meantime.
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
            // Another process may have had the wake-up in the meantime, and taken over attempts
            // that were started here.
            self.execution.distrust();
        }
    }

    fn belongs_to(&mut self, traceparent: Option<&str>) {
        if !self.is_traced && traceparent.is_some() {
            logging::belongs_to(traceparent);
            self.is_traced = true;
        }
    }

    /// Stores outcomes and all events that are due, and arms the timers that the execution waits
    /// for. Returns a nap if one of the waits is nearly over.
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
                // Another process drives the execution. Only the ends of attempts that were started
                // here are stored.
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

    /// Writes nothing while other writers have a turn. Without turns, a cancel would lose every
    /// race against quick steps. This process writes at least once between two turns, so that
    /// neither side shuts the other out.
    async fn give_way(&mut self) {
        if self.turns.pass().await {
            self.execution.fall_behind();
        }
    }

    /// Finishes the effects that no other process may repeat, before this process stops. They would
    /// otherwise stay in doubt for good. Everything else is handed to another process at once.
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

    /// Stores the end of one attempt. Returns `false` if there is none.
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
                    // No wake-up is held here. Without this timer, nothing would continue the
                    // execution if this process ended right after storing the end.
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
                // A refusal is a decision too, and must not be based on an outdated fold.
                let version = self.execution.state.version();
                self.reload().await?;
                if self.execution.state.version() == version {
                    tracing::info!(
                        %step, attempt, %refused,
                        "a result was refused"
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
        // Storing ahead decides anew for each start. With many steps that are ready, that takes quadratic time.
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
                    // Earlier appends took too long. The step is decided again on a newer catalogue.
                    break;
                }
            }
            // INVARIANT: a start names a wake-up that this process holds. Otherwise no process
            // could take the attempt over.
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
                    // The state has changed, and the remaining events were decided on the old one.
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

    /// Returns the catalogue. Its confirmation is recent enough for a step to start, and it is not
    /// older than the one that earlier events were decided on.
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

    /// Wakes the process that drives the execution, after an end was stored here. That process may
    /// already be at rest, and the next events are due.
    async fn hand_on(&mut self) -> Result<(), Trouble> {
        let timer = self.timer(GO_ON.to_owned(), self.recorded(), 0);
        self.host.journal.arm(&timer).await?;
        self.ended_for_others = false;
        Ok(())
    }

    /// The time of the newest known event.
    fn recorded(&self) -> Timestamp {
        let head = self.execution.state.head();
        head.map_or(Timestamp::from_millis(0), |head| head.time)
    }

    /// Returns what is needed to store the next events together with the end of an attempt.
    ///
    /// This is only useful if the journal combines several events into one commit. It is not done
    /// if another process drives the execution, if further ends are waiting, or if the catalogue is
    /// not available within [`FACTS_WITHIN`]: the end must not be delayed.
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

    /// Runs the effect if the last of the stored events is the start of a step.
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

    /// Releases the wake-ups under which another process has taken over attempts of this one. That
    /// process drives the execution to rest and acknowledges them. A wake-up that has just arrived
    /// is kept, because it entitles this process to take over in turn.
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
