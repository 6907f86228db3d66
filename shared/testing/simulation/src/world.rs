//! One simulation, with two processes of every service on one log. It runs a script, and then continues without
//! faults until every execution has finished.

mod erasure;
mod restore;

use std::{
    cell::Cell,
    sync::{Arc, LazyLock, Mutex},
};

use contracts::{event::EventName, position::StreamId, subject::AggregateId, time::Timestamp};
use domain::execution::Execution;
use futures::future::{join, join_all};
use host::invariant;
use journal::{
    Streams as _,
    layout::StreamCount,
    memory::{MemoryJournal, PendingTriggers},
    stored::Raw,
};
use policy::verifier::PolicyEvaluator;
use replay::{Selection, Source};
use tokio::time::{Duration, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::{
    audit::{Auditor, Rule, Violation},
    coverage::{Coverage, phase},
    generate::MINUTE_ENDS_MS,
    network::{Network, START_TIME},
    observer::Observer,
    processes::Processes,
    rng::{SeededRng, hash_label},
    script::{
        Action, Bundle, CatalogueRequest, Control, EndingBehavior, ExecutionName, ExecutionRequest,
        Fault, LatencyProfile, Person, Plan, RedeliveryScope, Script, Skill, TimedAction, Vote,
        When, Workers,
    },
    users::{SimulatedUsers, catalogue::awaited_hold, open_block},
    workers,
};

/// The maximum time from the last fault until everything has finished, in milliseconds. Skipped idle time does not
/// count.
const SETTLE_TIMEOUT_MS: u64 = 240_000;

/// The same limit if steps were queued. Calls that would otherwise overlap may then time out one after another.
const SETTLE_TIMEOUT_MS_QUEUED: u64 = 3 * SETTLE_TIMEOUT_MS;

/// The longest timer that the simulation waits for: ten days. Only an execution that waits for a hold has a later
/// timer, and it must resume without that timer.
const TIMER_MS_MAX: u64 = 10 * 24 * 60 * 60 * 1000;

/// How long after the faults stop the schedule is disabled, if its runs keep the system from becoming idle, in
/// milliseconds.
const DISABLE_SCHEDULES_AFTER_MS: u64 = 30_000;

/// The interval at which users check for pending work after the faults have stopped.
const POLL_INTERVAL_MS: u64 = 400;

/// The result of a simulation.
pub struct Outcome {
    pub violation: Option<Violation>,
    pub coverage: Coverage,
    /// The transcript, with one line per event, request or fault. Empty unless it was requested.
    pub transcript: Vec<String>,
    pub journal: MemoryJournal,
    pub events: u64,
}

/// Runs a script. Pass the same [`PolicyEvaluator`] to several simulations to reuse the bundles that it has loaded.
pub fn run(script: &Script, evaluator: &Arc<PolicyEvaluator>, with_transcript: bool) -> Outcome {
    prepare();
    let catalogue = &*CATALOGUE;
    in_paused_time(simulate(script, evaluator, catalogue, with_transcript))
}

/// Creates the state that all simulations share. Must be called before a planted bug is enabled, so that the bug
/// does not affect that state.
pub fn prepare() {
    LazyLock::force(&CATALOGUE);
}

#[expect(
    clippy::expect_used,
    reason = "the simulation cannot run without a runtime"
)]
fn in_paused_time<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .expect("the runtime starts");
    runtime.block_on(future)
}

/// The initial catalog of every simulation: the base bundle is active, and shop and mail are installed.
static CATALOGUE: LazyLock<Vec<Raw>> = LazyLock::new(|| {
    let requests = [
        CatalogueRequest::Activate(Bundle::Base),
        CatalogueRequest::Install(Skill::Shop),
        CatalogueRequest::Install(Skill::Mail),
    ];
    let actions = (0..).zip(requests).map(|(number, request)| TimedAction {
        when: When::At(number * 500),
        action: Action::Catalogue { request, via: 1 },
    });
    let script = Script {
        seed: 0,
        latency: LatencyProfile::Prompt,
        workers: Workers::Honest,
        ending: EndingBehavior::Responsive,
        streams: 1,
        actions: actions.collect(),
    };
    in_paused_time(async {
        let outcome = simulate(&script, &Arc::default(), &[], false).await;
        let stored = outcome.journal.read(StreamId::Catalogue, 0, 100).await;
        let stored = stored.unwrap_or_default();
        stored.into_iter().map(|entry| entry.raw).collect()
    })
});

#[expect(clippy::expect_used, reason = "fixed values")]
async fn simulate(
    script: &Script,
    evaluator: &Arc<PolicyEvaluator>,
    catalogue: &[Raw],
    with_transcript: bool,
) -> Outcome {
    // Discard what an earlier simulation on this thread left behind.
    invariant::take_first_on_this_thread();
    let mut start_time: Timestamp = START_TIME.parse().expect("the timestamp is valid");
    if !catalogue.is_empty() {
        // Start shortly before a full minute, so that the every-minute schedule fires during the script, while
        // faults are injected.
        start_time = start_time.plus_ms(600_000 - MINUTE_ENDS_MS);
    }
    let network = Arc::new(Network::new(script, start_time));
    let streams = StreamCount::try_new(script.streams).expect("the stream count is valid");
    let memory = MemoryJournal::new(streams, start_time);
    let observer = Arc::new(Observer::new(Arc::clone(&network), with_transcript));
    let processes = Processes::new(
        Arc::clone(&network),
        memory.clone(),
        Arc::clone(evaluator),
        Arc::clone(&observer),
    );
    // Use weak references to avoid a cycle: the journal and the `Network` own these closures, and the `Observer` owns
    // the `Network`.
    let (stored, delivered) = (Arc::downgrade(&observer), Arc::downgrade(&observer));
    memory.observe(move |entry| {
        if let Some(observer) = stored.upgrade() {
            observer.on_stored(entry);
        }
    });
    network.set_listener(move |process, trigger| {
        if let Some(observer) = delivered.upgrade() {
            observer.audit(|auditor, _| auditor.on_delivered(process, trigger));
        }
    });
    for raw in catalogue {
        memory.store_raw(StreamId::Catalogue, raw.clone());
    }
    observer.on_script_started();
    {
        let (memory, network) = (memory.clone(), Arc::clone(&network));
        tokio::spawn(async move {
            let clock = || network.now();
            let until = |at| sleep_until(network.instant_of(at));
            memory.sync_time(clock, until).await;
        });
    }
    let users = Arc::new(SimulatedUsers {
        processes: Arc::clone(&processes),
        memory: memory.clone(),
        observer: Arc::clone(&observer),
        tokens: Mutex::default(),
        task: Mutex::default(),
    });
    workers::serve(&memory, script, &users).await;
    processes.start_all().await;
    // The paused clock advances only when every process is idle, so after this sleep every durable consumer
    // exists.
    sleep(Duration::from_millis(1)).await;
    network.enable_latency();
    let world = World {
        users,
        network,
        memory: memory.clone(),
        processes,
        observer: Arc::clone(&observer),
        is_lost: Cell::new(false),
    };
    world.run_to_end(script, evaluator).await;
    let (mut violation, mut coverage, transcript) = observer.take_results();
    // A panic takes precedence, because the incident or the stuck execution that follows is only its symptom.
    if let Some(contained) = invariant::take_first_on_this_thread() {
        violation = Some(Violation {
            rule: Rule::Invariant,
            execution: violation.and_then(|it| it.execution),
            detail: contained.to_string(),
            at: observer.now(),
        });
    }
    let events = coverage.events.values().sum();
    world.count_outcomes(&mut coverage).await;
    Outcome {
        violation,
        coverage,
        transcript,
        journal: memory,
        events,
    }
}

struct World {
    users: Arc<SimulatedUsers>,
    network: Arc<Network>,
    memory: MemoryJournal,
    processes: Arc<Processes>,
    observer: Arc<Observer>,
    /// Whether the machine has been lost, which ends the script.
    is_lost: Cell<bool>,
}

impl World {
    async fn run_to_end(&self, script: &Script, evaluator: &Arc<PolicyEvaluator>) {
        let observer = &self.observer;
        self.start_backup(script);
        self.run_script(script).await;
        if observer.is_violation_free() && observer.is_restored() {
            self.review_restore(script).await;
        }
        if observer.is_violation_free() {
            self.settle(script).await;
        }
        if observer.is_violation_free() {
            self.replay(evaluator).await;
        }
        let erases = script
            .actions
            .iter()
            .any(|it| it.action == Fault::Erase.into());
        if observer.is_violation_free() && erases {
            self.erase_and_continue(script, evaluator).await;
        }
    }

    async fn run_script(&self, script: &Script) {
        let script_finished = CancellationToken::new();
        let mut timeline = Vec::new();
        let mut waiting = Vec::new();
        for &TimedAction { when, action } in &script.actions {
            match when {
                When::At(ms) => timeline.push((ms, action)),
                When::After { of, event, ms } => {
                    waiting.push(self.perform_after(of, event, ms, action, &script_finished));
                }
            }
        }
        let timeline = async {
            for (at_ms, action) in timeline {
                sleep_until(self.network.after_ms(at_ms)).await;
                self.perform_and_check(action).await;
            }
            // Wait a little, so that the script's last requests start before the faults stop.
            let mut rng = SeededRng::at(script.seed, [hash_label("afterwards")]);
            let ms = rng.pick(&[20, 300, 2000, 9000]);
            sleep(Duration::from_millis(ms)).await;
            script_finished.cancel();
        };
        join(timeline, join_all(waiting)).await;
        self.check_wake_ups();
    }

    /// Performs an action after an event has occurred, unless the script ends first.
    async fn perform_after(
        &self,
        of: ExecutionName,
        event: EventName,
        ms: u64,
        action: Action,
        script_finished: &CancellationToken,
    ) {
        let occurred = script_finished.run_until_cancelled(self.observer.wait_for_event(of, event));
        if occurred.await.is_some() {
            sleep(Duration::from_millis(ms)).await;
            self.perform_and_check(action).await;
        }
    }

    async fn perform_and_check(&self, action: Action) {
        if self.is_lost.get() || !self.observer.is_violation_free() {
            return;
        }
        self.observer.on_action(action);
        let users = Arc::clone(&self.users);
        match action {
            Action::Execution { of, request, via } => {
                self.spawn_request(async move { users.send(of, request, via).await });
            }
            Action::Catalogue { request, via } => {
                self.spawn_request(async move { users.change_catalogue(request, via).await });
            }
            Action::Fault(fault) => self.inject(fault).await,
        }
        self.check_wake_ups();
    }

    fn spawn_request(&self, request: impl Future<Output = ()> + Send + 'static) {
        let in_flight = self.observer.track_request();
        tokio::spawn(async move {
            request.await;
            drop(in_flight);
        });
    }

    async fn inject(&self, fault: Fault) {
        let processes = &self.processes;
        match fault {
            Fault::Crash { process, at } => processes.with_link(process, |it| it.arm_crash(at)),
            Fault::Pause { process, ms } => processes.with_link(process, |it| it.pause(ms)),
            Fault::Hesitate { process, ms } => {
                processes.with_link(process, |it| it.delay_next_append(ms));
            }
            Fault::Restart { process } => processes.stop(process),
            Fault::StepClock { process, ms } => processes.step_clock(process, ms),
            Fault::Outage { ms } => self.network.start_outage(ms),
            Fault::Full { ms } => self.network.fill_storage(ms),
            Fault::LoseResponses { process, count } => {
                processes.with_link(process, |it| it.drop_responses(count));
            }
            Fault::LoseAcks { process, count } => {
                processes.with_link(process, |it| it.drop_acks(count));
            }
            Fault::Redeliver(RedeliveryScope::Held) => {
                self.memory.redeliver_unacknowledged();
            }
            Fault::Redeliver(RedeliveryScope::Everything) => self.memory.redeliver_all(),
            Fault::Lag { events } => self.memory.lag(events as usize),
            Fault::Erase => self.erase_due().await,
            Fault::EraseOnline => self.erase_online().await,
            Fault::StorageOutage { ms } => self.fail_storage(ms),
            Fault::Restore { ms } => self.restore(ms).await,
            Fault::Reconnect => self.memory.reconnect(),
            Fault::Jump { ms } => {
                self.network.record_pause();
                tokio::time::advance(Duration::from_millis(ms)).await;
                self.network.record_pause();
                self.memory.advance(self.network.now());
            }
        }
    }

    /// Checks that every unfinished execution has a pending message or a timer that will resume it.
    fn check_wake_ups(&self) {
        for aggregate in self.observer.unfinished() {
            if let PendingTriggers::Timers(timers) = self.memory.pending_triggers(&aggregate)
                && let Some(id) = aggregate.execution_id()
            {
                self.observer
                    .audit(|it, now| it.check_idle(now, id, &timers));
            }
        }
    }

    /// Stops the faults, and waits until everything has finished.
    async fn settle(&self, script: &Script) {
        self.observer.log_line(|| "the faults stop".to_owned());
        self.network.stop_faults();
        self.processes.stop_faults();
        self.memory.lag(0);
        self.memory.advance(self.network.now());
        let mut active_ms = 0;
        loop {
            sleep(Duration::from_millis(POLL_INTERVAL_MS)).await;
            active_ms += POLL_INTERVAL_MS;
            self.check_wake_ups();
            if !self.observer.is_violation_free() {
                return;
            }
            let open = self.unfinished().await;
            let is_quiet = self.memory.is_idle() && !self.observer.has_requests_in_flight();
            let is_scheduled = !self.observer.is_restored()
                && self.observer.audit(|auditor, _| auditor.is_scheduled());
            if is_scheduled && (is_quiet || active_ms > DISABLE_SCHEDULES_AFTER_MS) {
                if is_quiet {
                    self.observer.audit(Auditor::check_idle_schedules);
                }
                // Disable the schedule, or the simulation would never finish.
                let request = CatalogueRequest::Unschedule;
                self.users.change_catalogue(request, 1).await;
                continue;
            }
            if open.is_empty() && is_quiet {
                break;
            }
            let timeout_ms = if self.observer.has_stored(EventName::StepQueued) {
                SETTLE_TIMEOUT_MS_QUEUED
            } else {
                SETTLE_TIMEOUT_MS
            };
            if active_ms > timeout_ms {
                self.observer
                    .report_stuck(&open, &self.memory.unacknowledged());
                return;
            }
            let mut has_acted = false;
            for aggregate in &open {
                has_acted |= self.unblock(aggregate, script.ending).await;
            }
            if is_quiet && !has_acted {
                // The system is idle and no user can act, so skip ahead to the next timer.
                let Some(next) = self.memory.next_deadline() else {
                    self.observer.report_stuck(&open, &[]);
                    return;
                };
                let ahead = next.since_ms(self.network.now());
                if ahead > TIMER_MS_MAX {
                    // Only executions that wait for a hold have such a late timer. Lifting the hold should have
                    // resumed them, so they are stuck.
                    self.observer.report_stuck(&open, &[]);
                    return;
                }
                tokio::time::advance(Duration::from_millis(ahead)).await;
                self.memory.advance(self.network.now());
            }
        }
        self.observer.audit(Auditor::finish);
    }

    /// Performs the user action that an execution is waiting for. Returns false if there is none.
    async fn unblock(&self, aggregate: &AggregateId, ending: EndingBehavior) -> bool {
        let Some(id) = aggregate.execution_id() else {
            return false;
        };
        let users = &self.users;
        let state = users.state(id).await;
        // Even with `EndingBehavior::Silence`, users lift holds and resume paused runs, because those never expire.
        if let Some(hold) = awaited_hold(&state)
            && users
                .lift(&hold.scope, hold.revocation, hold.everywhere, 2)
                .await
        {
            return true;
        }
        // If the submission got no response, no user knows the execution's ID, so nobody can act on it.
        let Some(name) = self.observer.name(id) else {
            return false;
        };
        let (request, via) = match phase(&state) {
            "paused" => (ExecutionRequest::Control(Control::Resume), 1),
            _ if ending == EndingBehavior::Silence => return false,
            "awaiting a draft" => (ExecutionRequest::OfferDraft(Plan::Chain), 1),
            "verified, by hand" => (ExecutionRequest::Start(None), 2),
            _ => match next_approver(&state) {
                Some(by) => (ExecutionRequest::Vote(Vote::approval(by)), 1),
                None => return false,
            },
        };
        users.send(name, request, via).await;
        true
    }

    async fn replay(&self, evaluator: &Arc<PolicyEvaluator>) {
        let source = Source::Journal(Arc::new(self.memory.clone()));
        let detail = match replay::run_with(source, &Selection::All, Arc::clone(evaluator)).await {
            Ok(report) if report.exit_code() == 0 => return,
            Ok(report) => report.to_string(),
            Err(error) => journal::format_error_chain(&error),
        };
        self.observer.report(Rule::Replay, None, detail);
    }

    async fn count_outcomes(&self, coverage: &mut Coverage) {
        for id in self.observer.ids() {
            let state = self.users.state(id).await;
            let finished = state.valid_state().filter(|it| it.is_finished());
            let stop = finished.and_then(|it| it.stop.as_ref());
            let outcome = stop.map_or(phase(&state), |stop| stop.code.as_str());
            crate::coverage::count(&mut coverage.outcomes, outcome);
        }
    }
}

/// Returns an approver who may vote on the open approval request and has not yet done so.
fn next_approver(state: &Execution) -> Option<Person> {
    let (_, block) = open_block(state)?;
    let excluded = domain::record::approval(state.valid_state()?, &block).excluded;
    let voters = block.votes.keys().chain(excluded.iter().flatten());
    let is_excluded = |person: &Person| voters.clone().any(|it| it.as_str() == person.as_str());
    [Person::Grace, Person::Heidi]
        .into_iter()
        .find(|it| !is_excluded(it))
}
