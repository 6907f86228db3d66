//! The network conditions that all processes share: time, latency, and leader changes of the broker.

use std::{
    collections::BTreeMap,
    sync::{
        Mutex, MutexGuard, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use contracts::{
    event::Service,
    ids::{EventId, Incarnation},
    subject::AggregateId,
    time::Timestamp,
};
use tokio::time::{Duration, Instant};

use crate::{
    backup::Backup,
    lock,
    rng::SeededRng,
    script::{self, Instance, Script},
};

/// The start time of every simulation.
pub const START_TIME: &str = "2026-03-02T08:00:00Z";

/// The maximum time after a pause until a message that it delayed arrives, in milliseconds.
const WAKE_MS: u64 = 3000;

/// The maximum message latency, in milliseconds.
const LATENCY_MS_MAX: u64 = 3000;

/// A listener for each message that a process receives.
type DeliveryListener = Box<dyn Fn(Incarnation, EventId) + Send + Sync>;

/// The maximum number of consecutive write conflicts that an intake process may have on one execution. Intake
/// announces a `Turn` to ask the executor to yield. Two conflicts are typical, because the executor receives the
/// `Turn` while it is writing. Without it, a plan with fast steps would cause dozens.
const LOST_RACES_MAX: u32 = 8;

/// The maximum number of calls by all processes within one millisecond. Hundreds are typical, and thousands
/// indicate a loop.
const CALLS_MAX: u64 = 20_000;

pub struct Network {
    pub seed: u64,
    /// Set only if the script has a storage outage or a restore.
    pub backup: OnceLock<Backup>,
    latency_profile: script::LatencyProfile,
    start_time: Timestamp,
    started: Instant,
    conditions: Mutex<NetworkConditions>,
    /// The number of calls in the latest millisecond, and that millisecond.
    calls: Mutex<(u64, u64)>,
    spinning: AtomicBool,
    /// The number of consecutive write conflicts that each process has had, by aggregate.
    lost_races: Mutex<BTreeMap<(Instance, AggregateId), u32>>,
    starved: OnceLock<(Instance, AggregateId)>,
    listener: OnceLock<DeliveryListener>,
}

struct NetworkConditions {
    /// The broker does not respond before this time.
    outage_until: Instant,
    /// The broker stores nothing before this time.
    full_until: Instant,
    /// True if messages have no latency, regardless of the script.
    zero_latency: bool,
    /// The last time at which the whole system was paused.
    last_paused: Option<Instant>,
}

impl Network {
    pub fn new(script: &Script, beginning: Timestamp) -> Self {
        let now = Instant::now();
        Self {
            seed: script.seed,
            backup: OnceLock::new(),
            latency_profile: script.latency,
            start_time: beginning,
            started: now,
            conditions: Mutex::new(NetworkConditions {
                outage_until: now,
                full_until: now,
                // True until every process has started, because startup is not under test.
                zero_latency: true,
                last_paused: None,
            }),
            calls: Mutex::new((0, 0)),
            spinning: AtomicBool::new(false),
            lost_races: Mutex::default(),
            starved: OnceLock::new(),
            listener: OnceLock::new(),
        }
    }

    /// Applies the script's latency from now on.
    pub fn enable_latency(&self) {
        self.conditions().zero_latency = false;
    }

    fn conditions(&self) -> MutexGuard<'_, NetworkConditions> {
        lock(&self.conditions)
    }

    /// Returns the true simulation time, which may differ from the clock of a process.
    pub fn now(&self) -> Timestamp {
        self.start_time.plus_ms(self.elapsed_ms())
    }

    pub fn elapsed_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Converts a simulated timestamp to an `Instant` of the runtime's clock.
    pub fn instant_of(&self, at: Timestamp) -> Instant {
        self.started + Duration::from_millis(at.since_ms(self.start_time))
    }

    pub fn after_ms(&self, ms: u64) -> Instant {
        self.started + Duration::from_millis(ms)
    }

    pub fn start_outage(&self, ms: u64) {
        let mut conditions = self.conditions();
        let until = Instant::now() + Duration::from_millis(ms);
        conditions.outage_until = conditions.outage_until.max(until);
    }

    pub fn is_in_outage(&self) -> bool {
        self.conditions().outage_until > Instant::now()
    }

    pub fn outage_until(&self) -> Instant {
        self.conditions().outage_until
    }

    pub fn fill_storage(&self, ms: u64) {
        let mut conditions = self.conditions();
        let until = Instant::now() + Duration::from_millis(ms);
        conditions.full_until = conditions.full_until.max(until);
    }

    pub fn is_full(&self) -> bool {
        self.conditions().full_until > Instant::now()
    }

    pub fn stop_faults(&self) {
        if let Some(backup) = self.backup.get() {
            backup.end_outage();
        }
        let mut conditions = self.conditions();
        conditions.full_until = Instant::now();
        conditions.zero_latency = true;
        conditions.outage_until = Instant::now();
    }

    pub fn record_pause(&self) {
        self.conditions().last_paused = Some(Instant::now());
    }

    /// Returns whether the whole system was paused so recently that an old message may still arrive.
    pub fn was_recently_paused(&self) -> bool {
        let conditions = self.conditions();
        conditions
            .last_paused
            .is_some_and(|at| at.elapsed() < Duration::from_millis(WAKE_MS))
    }

    pub fn set_listener(&self, listener: impl Fn(Incarnation, EventId) + Send + Sync + 'static) {
        let _ = self.listener.set(Box::new(listener));
    }

    /// Reports that a process has received an event or a timer.
    pub fn notify_delivered(&self, by: Incarnation, trigger: EventId) {
        if let Some(listener) = self.listener.get() {
            listener(by, trigger);
        }
    }

    /// Returns the maximum message latency, in milliseconds.
    pub fn latency_ms_max(&self) -> u64 {
        match self.latency_profile {
            script::LatencyProfile::Prompt => 0,
            script::LatencyProfile::Noisy => LATENCY_MS_MAX,
        }
    }

    /// Records whether an intake process's append succeeded or conflicted with another writer. Nothing is recorded
    /// when network latency is simulated, because the `Turn` may arrive too late for the executor to let intake write
    /// first.
    pub fn record_race(&self, process: Instance, aggregate: &AggregateId, has_won: bool) {
        if self.latency_ms_max() > 0 || process.service != Service::Intake {
            return;
        }
        let mut lost = lock(&self.lost_races);
        let key = (process, aggregate.clone());
        if has_won {
            lost.remove(&key);
            return;
        }
        let count = lost.entry(key.clone()).or_default();
        *count += 1;
        if *count > LOST_RACES_MAX {
            let _ = self.starved.set(key);
        }
    }

    /// Returns the process that exceeded `LOST_RACES_MAX`, if any, and the aggregate that it tried to write to.
    pub fn starved(&self) -> Option<&(Instance, AggregateId)> {
        self.starved.get()
    }

    /// Returns whether processes are in a busy loop that keeps time from advancing. From then on no call gets a
    /// response, so that the simulation ends.
    pub fn is_spinning(&self) -> bool {
        self.spinning.load(Ordering::Relaxed)
    }

    /// Counts a call. Returns false if the number of calls in one millisecond indicates an endless loop.
    pub fn admit_call(&self) -> bool {
        let now = self.elapsed_ms();
        let mut calls = lock(&self.calls);
        if calls.1 != now {
            *calls = (0, now);
        }
        calls.0 += 1;
        if calls.0 > CALLS_MAX {
            self.spinning.store(true, Ordering::Relaxed);
        }
        !self.is_spinning()
    }

    /// Returns the latency of a message.
    pub fn latency(&self, rng_key: [u64; 3]) -> Duration {
        if self.latency_profile == script::LatencyProfile::Prompt || self.conditions().zero_latency
        {
            return Duration::ZERO;
        }
        let mut rng = SeededRng::at(self.seed, rng_key);
        let ms = match rng.below(1000) {
            0..700 => 0,
            700..930 => rng.between(1, 4),
            930..990 => rng.between(5, 60),
            990..998 => rng.between(60, 700),
            _ => rng.between(700, LATENCY_MS_MAX),
        };
        Duration::from_millis(ms)
    }
}
