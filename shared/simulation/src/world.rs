//! One simulation, with two processes of every service on one log. It runs a script, and then continues without
//! faults until every execution has finished.

use std::sync::{Arc, LazyLock};

use contracts::{event::EventName, position::StreamId, subject::AggregateId, time::Timestamp};
use domain::execution::Execution;
use futures::future::{join, join_all};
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
    audit::Violation,
    coverage::{Coverage, phase},
    generate::MINUTE_ENDS_MS,
    network::{Network, START_TIME},
    observer::Observer,
    processes::Processes,
    rng::{SeededRng, hash_label},
    script::{
        Action, Bundle, Control, EndingBehavior, ExecutionName, HoldTarget, LatencyProfile, Person,
        RedeliveryScope, ReviewedContent, Script, Skill, TimedAction, Vote, When, Workers,
    },
    shop,
    users::{SimulatedUsers, holds::awaited_hold, open_block},
    workers,
};

/// The maximum time from the last fault until everything has finished, in milliseconds. Skipped idle time does not
/// count.
const SETTLE_TIMEOUT_MS: u64 = 240_000;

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
    let actions = [
        Action::Activate {
            bundle: Bundle::Base,
            via: 1,
        },
        Action::Install {
            skill: Skill::Shop,
            via: 1,
        },
        Action::Install {
            skill: Skill::Mail,
            via: 1,
        },
    ];

    let script = Script {
        seed: 0,
        latency: LatencyProfile::Prompt,
        workers: Workers::Honest,
        ending: EndingBehavior::Promise,
        streams: 1,
        actions: (0..)
            .zip(actions)
            .map(|(number, action)| TimedAction {
                when: When::At(number * 500),
                action,
            })
            .collect(),
    };
    in_paused_time(async {
        let lived = simulate(&script, &Arc::default(), &[], false).await;
        let stored = lived.journal.read(StreamId::Catalogue, 0, 100).await;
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
    let mut start_time: Timestamp = START_TIME.parse().expect("the timestamp is valid");
    if !catalogue.is_empty() {
        // Start shortly before a full minute, so that the every-minute schedule fires during the script, while
        // faults are injected.
        start_time = start_time.plus_ms(600_000 - MINUTE_ENDS_MS);
    }
    let simulated_network = Arc::new(Network::new(script, start_time));
    let streams = StreamCount::try_new(script.streams).expect("the stream count is valid");
    let memory = MemoryJournal::new(streams, start_time);
    let shared_observer = Arc::new(Observer::new(
        Arc::clone(&simulated_network),
        with_transcript,
    ));
    let processes = Processes::new(
        Arc::clone(&simulated_network),
        memory.clone(),
        Arc::clone(evaluator),
        Arc::clone(&shared_observer),
    );
    {
        // Use weak references to avoid a cycle: the journal and the `Network` own these closures, and the
        // `Observer` owns the `Network`.
        let (stored, delivered) = (
            Arc::downgrade(&shared_observer),
            Arc::downgrade(&shared_observer),
        );
        memory.observe(move |entry| {
            if let Some(shared_observer) = stored.upgrade() {
                shared_observer.on_stored(entry);
            }
        });
        simulated_network.set_listener(move |who, trigger| {
            if let Some(shared_observer) = delivered.upgrade() {
                shared_observer.on_delivered(who, trigger);
            }
        });
    }
    for raw in catalogue {
        memory.store_raw(StreamId::Catalogue, raw.clone());
    }
    shared_observer.on_script_started();
    {
        let (memory, simulated_network) = (memory.clone(), Arc::clone(&simulated_network));
        tokio::spawn(async move {
            let clock = || simulated_network.now();
            let until = |at| sleep_until(simulated_network.instant_of(at));
            memory.sync_time(clock, until).await;
        });
    }
    let simulated_users = Arc::new(SimulatedUsers {
        processes: Arc::clone(&processes),
        memory: memory.clone(),
        observer: Arc::clone(&shared_observer),
    });
    workers::serve(&memory, script, &simulated_users).await;
    processes.start_all().await;
    // The paused clock advances only when every process is idle, so after this sleep every durable consumer
    // exists.
    sleep(Duration::from_millis(1)).await;
    simulated_network.enable_latency();
    let world = World {
        users: simulated_users,
        network: simulated_network,
        memory: memory.clone(),
        processes,
        observer: Arc::clone(&shared_observer),
    };
    world.run_script(script).await;
    if shared_observer.is_violation_free() {
        world.settle(script).await;
    }
    if shared_observer.is_violation_free() {
        world.replay(evaluator).await;
    }
    let (violation, mut coverage, transcript) = shared_observer.take_results();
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
}

impl World {
    async fn run_script(&self, script: &Script) {
        let script_finished = CancellationToken::new();
        let mut timeline = Vec::new();
        let mut waiting = Vec::new();
        for TimedAction { when, action } in &script.actions {
            match *when {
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
            let ms = rng.pick(&[20, 300, 2000, 9000], 300);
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
        action: &Action,
        script_finished: &CancellationToken,
    ) {
        let happened = script_finished.run_until_cancelled(self.observer.wait_for_event(of, event));
        if happened.await.is_some() {
            sleep(Duration::from_millis(ms)).await;
            self.perform_and_check(action).await;
        }
    }

    async fn perform_and_check(&self, action: &Action) {
        if self.observer.is_violation_free() {
            self.observer.on_action(action);
            self.perform(action).await;
            self.check_wake_ups();
        }
    }

    async fn perform(&self, action: &Action) {
        match action {
            Action::Crash { who, at } => {
                if let Some(process_link) = self.processes.link(*who) {
                    process_link.arm_crash(*at);
                }
            }
            Action::Pause { who, ms } => {
                if let Some(process_link) = self.processes.link(*who) {
                    process_link.pause(*ms);
                }
            }
            Action::Hesitate { who, ms } => {
                if let Some(process_link) = self.processes.link(*who) {
                    process_link.delay_next_append(*ms);
                }
            }
            Action::Restart { who } => self.processes.stop(*who),
            Action::StepClock { who, ms } => self.processes.step_clock(*who, *ms),
            Action::Outage { ms } => self.network.start_outage(*ms),
            Action::Full { ms } => self.network.fill_storage(*ms),
            Action::LoseAnswers { who, count } => {
                if let Some(process_link) = self.processes.link(*who) {
                    process_link.drop_responses(*count);
                }
            }
            Action::LoseAcks { who, count } => {
                if let Some(process_link) = self.processes.link(*who) {
                    process_link.drop_acks(*count);
                }
            }
            Action::DeliverAgain {
                what: RedeliveryScope::Held,
            } => {
                self.memory.redeliver_unacknowledged();
            }
            Action::DeliverAgain {
                what: RedeliveryScope::Everything,
            } => self.memory.redeliver_all(),
            Action::Lag { events } => self
                .memory
                .lag(usize::try_from(*events).unwrap_or(usize::MAX)),
            Action::Reconnect => self.memory.reconnect(),
            Action::Jump { ms } => {
                self.network.record_pause();
                tokio::time::advance(Duration::from_millis(*ms)).await;
                self.network.record_pause();
                self.memory.advance(self.network.now());
            }
            Action::Submit(_)
            | Action::Repeat { .. }
            | Action::OfferDraft { .. }
            | Action::AskPlan { .. }
            | Action::Vote(_)
            | Action::Cancel { .. }
            | Action::Start { .. }
            | Action::Verify { .. }
            | Action::Control { .. }
            | Action::Resolve { .. }
            | Action::Tell { .. }
            | Action::Activate { .. }
            | Action::Install { .. }
            | Action::Disable { .. }
            | Action::Hold { .. }
            | Action::Lift { .. }
            | Action::Schedule { .. }
            | Action::Unschedule { .. } => {
                let (simulated_users, action) = (Arc::clone(&self.users), action.clone());
                let in_flight = self.observer.track_request();
                tokio::spawn(async move {
                    send_request(&simulated_users, action).await;
                    drop(in_flight);
                });
            }
        }
    }

    /// Checks that every unfinished execution has a pending message or a timer that will resume it.
    fn check_wake_ups(&self) {
        for aggregate in self.observer.unfinished() {
            if let PendingTriggers::Timers(timers) = self.memory.pending_triggers(&aggregate) {
                self.observer.check_idle(&aggregate, &timers);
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
            let open = self.observer.unfinished();
            let is_quiet = self.memory.is_idle() && !self.observer.has_requests_in_flight();
            if self.observer.is_scheduled() && (is_quiet || active_ms > DISABLE_SCHEDULES_AFTER_MS)
            {
                if is_quiet {
                    self.observer.check_idle_schedules();
                }
                // Disable the schedule, or the simulation would never finish.
                self.users.unschedule(1).await;
                continue;
            }
            if open.is_empty() && is_quiet {
                break;
            }
            if active_ms > SETTLE_TIMEOUT_MS {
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
        self.observer.finish();
    }

    /// Performs the user action that an execution is waiting for. Returns false if there is none.
    async fn unblock(&self, aggregate: &AggregateId, ending: EndingBehavior) -> bool {
        let Some(id) = aggregate.execution_id() else {
            return false;
        };
        let simulated_users = &self.users;
        let state = simulated_users.state(id).await;
        // Even with `EndingBehavior::Silence`, users lift holds and resume paused runs, because those never expire.
        if let Some((scope, everywhere)) = awaited_hold(&state)
            && simulated_users.lift(&scope, everywhere, 2).await
        {
            return true;
        }
        // If the submission got no response, no user knows the execution's ID, so nobody can act on it.
        let Some(name) = self.observer.name(id) else {
            return false;
        };
        let phase = phase(&state);
        if phase == "paused" {
            simulated_users.control(name, Control::Resume, 1).await;
            return true;
        }
        if ending == EndingBehavior::Silence {
            return false;
        }
        match phase {
            "awaiting a draft" => {
                let plan = crate::script::Plan::Chain;
                simulated_users.offer_draft(name, plan, 1).await;
                true
            }
            "verified, by hand" => {
                simulated_users.start(name, None, 2).await;
                true
            }
            _ => match next_approver(&state) {
                Some(by) => {
                    let vote = Vote {
                        execution: name,
                        by,
                        approves: true,
                        delay_ms: 0,
                        reviewed: ReviewedContent::Everything,
                        via: 1,
                    };
                    simulated_users.vote(&vote).await;
                    true
                }
                None => false,
            },
        }
    }

    async fn replay(&self, evaluator: &Arc<PolicyEvaluator>) {
        let source = Source::Journal(Arc::new(self.memory.clone()));
        match replay::run_with(source, &Selection::All, Arc::clone(evaluator)).await {
            Ok(report) if report.exit_code() == 0 => {}
            Ok(report) => self.observer.report_replay_difference(&report.to_string()),
            Err(error) => self
                .observer
                .report_replay_difference(&journal::format_error_chain(&error)),
        }
    }

    async fn count_outcomes(&self, coverage: &mut Coverage) {
        for id in self.observer.ids() {
            let state = self.users.state(id).await;
            let end = match &state {
                Execution::Valid(execution) => match &execution.stop {
                    Some(stop) if execution.is_finished() => stop.code.as_str().to_owned(),
                    Some(_) | None => phase(&state).to_owned(),
                },
                Execution::NeverReceived | Execution::Corrupt(_) => phase(&state).to_owned(),
            };
            crate::coverage::count(&mut coverage.outcomes, &end);
        }
    }
}

/// Returns an approver who may vote on the open approval request and has not yet done so.
fn next_approver(state: &Execution) -> Option<Person> {
    let (_, block) = open_block(state)?;
    let excluded = domain::record::approval(state.valid_state()?, &block).excluded;
    let voters = block.votes.keys().chain(excluded.iter().flatten());
    [Person::Grace, Person::Heidi].into_iter().find(|person| {
        !voters
            .clone()
            .any(|voter| voter.as_str() == person.as_str())
    })
}

async fn send_request(simulated_users: &SimulatedUsers, action: Action) {
    match action {
        Action::Submit(submit) => simulated_users.submit(&submit).await,
        Action::Repeat {
            of,
            other_body,
            via,
        } => simulated_users.repeat(of, other_body, via).await,
        Action::OfferDraft { of, plan, via } => simulated_users.offer_draft(of, plan, via).await,
        Action::AskPlan { of, via } => simulated_users.request_plan(of, via).await,
        Action::Vote(vote) => simulated_users.vote(&vote).await,
        Action::Cancel { of, by, via } => simulated_users.cancel(of, by, via).await,
        Action::Start { of, mode, via } => simulated_users.start(of, mode, via).await,
        Action::Verify { of, via } => simulated_users.verify(of, via).await,
        Action::Control { of, what, via } => simulated_users.control(of, what, via).await,
        Action::Resolve { of, by, said, via } => simulated_users.resolve(of, by, said, via).await,
        Action::Tell { of, what, via } => simulated_users.send_message(of, what, via).await,
        Action::Activate { bundle, via } => simulated_users.activate(bundle, via).await,
        Action::Install { skill, via } => simulated_users.install(skill, via).await,
        Action::Disable { skill, via } => simulated_users.disable(skill, via).await,
        Action::Hold { what, via } => simulated_users.hold(what, via).await,
        Action::Lift { what, via } => {
            simulated_users
                .lift(&shop::scope(what), what == HoldTarget::Everywhere, via)
                .await;
        }
        Action::Schedule { plan, skips, via } => simulated_users.schedule(plan, skips, via).await,
        Action::Unschedule { via } => simulated_users.unschedule(via).await,
        Action::Crash { .. }
        | Action::Pause { .. }
        | Action::Hesitate { .. }
        | Action::Restart { .. }
        | Action::StepClock { .. }
        | Action::Outage { .. }
        | Action::Full { .. }
        | Action::LoseAnswers { .. }
        | Action::LoseAcks { .. }
        | Action::DeliverAgain { .. }
        | Action::Lag { .. }
        | Action::Reconnect
        | Action::Jump { .. } => {}
    }
}
