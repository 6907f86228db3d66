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

/// The longest regular timer: ten days. Only the timer of an execution that waits for a hold is later, and progress
/// must not depend on it.
const TIMER_MS_MAX: u64 = 10 * 24 * 60 * 60 * 1000;

/// The time after which schedules whose runs keep the system busy are disabled, in milliseconds.
const DISABLE_SCHEDULES_AFTER_MS: u64 = 30_000;

/// The interval at which users check for pending work after the faults have stopped.
const POLL_INTERVAL_MS: u64 = 400;

/// The result of a simulation.
pub struct Outcome {
    pub violation: Option<Violation>,
    pub coverage: Coverage,
    /// The transcript, with one line per occurrence. Empty unless it was requested.
    pub transcript: Vec<String>,
    pub journal: MemoryJournal,
    pub events: u64,
}

/// Runs a script. `judge` caches the bundles that it has loaded.
pub fn run(script: &Script, judge: &Arc<PolicyEvaluator>, tells: bool) -> Outcome {
    prepare();
    let catalogue = &*CATALOGUE;
    in_paused_time(simulate(script, judge, catalogue, tells))
}

/// Creates the state that all simulations share. Must be called before a bug is planted, so that the bug does not
/// affect that state.
pub fn prepare() {
    LazyLock::force(&CATALOGUE);
}

#[expect(
    clippy::expect_used,
    reason = "the simulation cannot run without a runtime"
)]
fn in_paused_time<T>(living: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .expect("the runtime starts");
    runtime.block_on(living)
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
    judge: &Arc<PolicyEvaluator>,
    catalogue: &[Raw],
    tells: bool,
) -> Outcome {
    let mut beginning: Timestamp = START_TIME.parse().expect("the timestamp is valid");
    if !catalogue.is_empty() {
        // The first minute ends in the middle of the script, so that schedules run while faults are injected.
        beginning = beginning.plus_ms(600_000 - MINUTE_ENDS_MS);
    }
    let sea = Arc::new(Network::new(script, beginning));
    let streams = StreamCount::try_new(script.streams).expect("the stream count is valid");
    let memory = MemoryJournal::new(streams, beginning);
    let seen = Arc::new(Observer::new(Arc::clone(&sea), tells));
    let processes = Processes::new(
        Arc::clone(&sea),
        memory.clone(),
        Arc::clone(judge),
        Arc::clone(&seen),
    );
    {
        // Weak references, because the log and `sea` own these closures, and `seen` owns `sea`.
        let (stored, heard) = (Arc::downgrade(&seen), Arc::downgrade(&seen));
        memory.observe(move |entry| {
            if let Some(seen) = stored.upgrade() {
                seen.on_stored(entry);
            }
        });
        sea.set_listener(move |who, wake| {
            if let Some(seen) = heard.upgrade() {
                seen.on_delivered(who, wake);
            }
        });
    }
    for raw in catalogue {
        memory.store_raw(StreamId::Catalogue, raw.clone());
    }
    seen.on_script_started();
    {
        let (memory, sea) = (memory.clone(), Arc::clone(&sea));
        tokio::spawn(async move {
            let clock = || sea.now();
            let until = |at| sleep_until(sea.instant_of(at));
            memory.sync_time(clock, until).await;
        });
    }
    let people = Arc::new(SimulatedUsers {
        processes: Arc::clone(&processes),
        memory: memory.clone(),
        observer: Arc::clone(&seen),
    });
    workers::serve(&memory, script, &people).await;
    processes.start_all().await;
    // Time advances only when every process is idle. By then every durable consumer exists.
    sleep(Duration::from_millis(1)).await;
    sea.enable_latency();
    let world = World {
        users: people,
        network: sea,
        memory: memory.clone(),
        processes,
        observer: Arc::clone(&seen),
    };
    world.run_script(script).await;
    if seen.is_violation_free() {
        world.settle(script).await;
    }
    if seen.is_violation_free() {
        world.replay(judge).await;
    }
    let (violation, mut coverage, transcript) = seen.take_results();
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
        let over = CancellationToken::new();
        let mut timeline = Vec::new();
        let mut waiting = Vec::new();
        for TimedAction { when, action } in &script.actions {
            match *when {
                When::At(ms) => timeline.push((ms, action)),
                When::After { of, event, ms } => {
                    waiting.push(self.perform_after(of, event, ms, action, &over));
                }
            }
        }
        let timeline = async {
            for (at_ms, action) in timeline {
                sleep_until(self.network.after_ms(at_ms)).await;
                self.perform_and_check(action).await;
            }
            // The last requests must have started before the faults stop.
            let mut chance = SeededRng::at(script.seed, [hash_label("afterwards")]);
            let ms = chance.pick(&[20, 300, 2000, 9000], 300);
            sleep(Duration::from_millis(ms)).await;
            over.cancel();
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
        over: &CancellationToken,
    ) {
        let happened = over.run_until_cancelled(self.observer.wait_for_event(of, event));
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
                if let Some(line) = self.processes.link(*who) {
                    line.arm_crash(*at);
                }
            }
            Action::Pause { who, ms } => {
                if let Some(line) = self.processes.link(*who) {
                    line.pause(*ms);
                }
            }
            Action::Hesitate { who, ms } => {
                if let Some(line) = self.processes.link(*who) {
                    line.delay_next_append(*ms);
                }
            }
            Action::Restart { who } => self.processes.stop(*who),
            Action::StepClock { who, ms } => self.processes.step_clock(*who, *ms),
            Action::Outage { ms } => self.network.start_outage(*ms),
            Action::Full { ms } => self.network.fill_storage(*ms),
            Action::LoseAnswers { who, count } => {
                if let Some(line) = self.processes.link(*who) {
                    line.drop_responses(*count);
                }
            }
            Action::LoseAcks { who, count } => {
                if let Some(line) = self.processes.link(*who) {
                    line.drop_acks(*count);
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
                let (people, action) = (Arc::clone(&self.users), action.clone());
                let asking = self.observer.track_request();
                tokio::spawn(async move {
                    send_request(&people, action).await;
                    drop(asking);
                });
            }
        }
    }

    /// Checks that every unfinished execution has a future wake-up.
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
            let rests = self.memory.is_idle() && !self.observer.has_requests_in_flight();
            if self.observer.is_scheduled() && (rests || active_ms > DISABLE_SCHEDULES_AFTER_MS) {
                if rests {
                    self.observer.check_idle_schedules();
                }
                // Otherwise the simulation would never finish.
                self.users.unschedule(1).await;
                continue;
            }
            if open.is_empty() && rests {
                break;
            }
            if active_ms > SETTLE_TIMEOUT_MS {
                self.observer
                    .report_stuck(&open, &self.memory.unacknowledged());
                return;
            }
            let mut asked = false;
            for aggregate in &open {
                asked |= self.unblock(aggregate, script.ending).await;
            }
            if rests && !asked {
                // Nothing more happens until time advances.
                let Some(next) = self.memory.next_deadline() else {
                    self.observer.report_stuck(&open, &[]);
                    return;
                };
                let ahead = next.since_ms(self.network.now());
                if ahead > TIMER_MS_MAX {
                    // Lifting a hold should have woken them.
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
        let people = &self.users;
        let state = people.state(id).await;
        // Even with `EndingBehavior::Silence`, users lift holds and resume paused runs, because those never expire.
        if let Some((scope, everywhere)) = awaited_hold(&state)
            && people.lift(&scope, everywhere, 2).await
        {
            return true;
        }
        // No user knows the execution if its submission got no response.
        let Some(name) = self.observer.name(id) else {
            return false;
        };
        let phase = phase(&state);
        if phase == "paused" {
            people.control(name, Control::Resume, 1).await;
            return true;
        }
        if ending == EndingBehavior::Silence {
            return false;
        }
        match phase {
            "awaiting a draft" => {
                let plan = crate::script::Plan::Chain;
                people.offer_draft(name, plan, 1).await;
                true
            }
            "verified, by hand" => {
                people.start(name, None, 2).await;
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
                    people.vote(&vote).await;
                    true
                }
                None => false,
            },
        }
    }

    async fn replay(&self, judge: &Arc<PolicyEvaluator>) {
        let source = Source::Journal(Arc::new(self.memory.clone()));
        match replay::run_with(source, &Selection::All, Arc::clone(judge)).await {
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
                Execution::Valid(known) => match &known.stop {
                    Some(stop) if known.is_finished() => stop.code.as_str().to_owned(),
                    Some(_) | None => phase(&state).to_owned(),
                },
                Execution::NeverReceived | Execution::Corrupt(_) => phase(&state).to_owned(),
            };
            crate::coverage::count(&mut coverage.outcomes, &end);
        }
    }
}

/// Returns an approver who has not yet voted on the open block.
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

async fn send_request(people: &SimulatedUsers, action: Action) {
    match action {
        Action::Submit(submit) => people.submit(&submit).await,
        Action::Repeat {
            of,
            other_body,
            via,
        } => people.repeat(of, other_body, via).await,
        Action::OfferDraft { of, plan, via } => people.offer_draft(of, plan, via).await,
        Action::AskPlan { of, via } => people.request_plan(of, via).await,
        Action::Vote(vote) => people.vote(&vote).await,
        Action::Cancel { of, by, via } => people.cancel(of, by, via).await,
        Action::Start { of, mode, via } => people.start(of, mode, via).await,
        Action::Verify { of, via } => people.verify(of, via).await,
        Action::Control { of, what, via } => people.control(of, what, via).await,
        Action::Resolve { of, by, said, via } => people.resolve(of, by, said, via).await,
        Action::Tell { of, what, via } => people.send_message(of, what, via).await,
        Action::Activate { bundle, via } => people.activate(bundle, via).await,
        Action::Install { skill, via } => people.install(skill, via).await,
        Action::Disable { skill, via } => people.disable(skill, via).await,
        Action::Hold { what, via } => people.hold(what, via).await,
        Action::Lift { what, via } => {
            people
                .lift(&shop::scope(what), what == HoldTarget::Everywhere, via)
                .await;
        }
        Action::Schedule { plan, skips, via } => people.schedule(plan, skips, via).await,
        Action::Unschedule { via } => people.unschedule(via).await,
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
