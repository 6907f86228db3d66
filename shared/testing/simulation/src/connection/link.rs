//! The faults of one process, and how they delay, drop or block its calls to the broker.

use std::{
    future::pending,
    sync::{
        Arc, Mutex, MutexGuard, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
};

use contracts::ids::Incarnation;
use journal::{Unavailable, delivery::Message, memory::MemoryJournal};
use tokio::time::{Duration, Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::{
    lock,
    network::Network,
    rng::{SeededRng, hash_label},
    script::{CrashSite, Instance},
};

/// The channel to the supervisor, which restarts processes.
pub type Supervisor = tokio::sync::mpsc::UnboundedSender<ProcessExit>;

/// A process that has exited.
#[derive(Debug, Clone, Copy)]
pub struct ProcessExit {
    pub instance: Instance,
    pub start_number: u64,
    pub reason: ExitReason,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExitReason {
    Killed(CrashSite),
    /// The process was asked to stop, or exited on its own.
    Stopped,
}

/// The kinds of calls that faults distinguish.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CallKind {
    Append,
    Dispatch,
    Arm,
    Ack,
    Other,
}

/// The state of one process's connection, shared by its journal, deliveries and tails.
pub struct ProcessLink {
    pub instance: Instance,
    pub(super) network: Arc<Network>,
    pub(super) memory: MemoryJournal,
    calls: AtomicU64,
    /// A sequence number for this process start, unique across all processes.
    start_number: u64,
    faults: Mutex<FaultState>,
    shutdown: CancellationToken,
    supervisor: Supervisor,
    /// The identity of the process in the log, once it has started.
    incarnation: OnceLock<Incarnation>,
}

#[derive(Default)]
struct FaultState {
    dead: bool,
    crash_site: Option<CrashSite>,
    paused_until: Option<Instant>,
    /// How long the process pauses before its next append, in milliseconds.
    append_delay_ms: Option<u64>,
    responses_to_drop: u32,
    acks_to_drop: u32,
}

impl ProcessLink {
    pub fn new(
        instance: Instance,
        start_number: u64,
        network: Arc<Network>,
        memory: MemoryJournal,
        shutdown: CancellationToken,
        supervisor: Supervisor,
    ) -> Self {
        Self {
            instance,
            network,
            memory,
            calls: AtomicU64::new(0),
            start_number,
            faults: Mutex::default(),
            shutdown,
            supervisor,
            incarnation: OnceLock::new(),
        }
    }

    fn faults(&self) -> MutexGuard<'_, FaultState> {
        lock(&self.faults)
    }

    /// Sets the identity of the process in the log.
    pub fn set_incarnation(&self, incarnation: Incarnation) {
        let _ = self.incarnation.set(incarnation);
    }

    /// Reports that the process has received a message.
    pub(super) fn notify_delivered(&self, message: &Message) {
        if let (Some(incarnation), Some(trigger)) = (self.incarnation.get(), message.id()) {
            self.network.notify_delivered(*incarnation, trigger);
        }
    }

    pub fn is_dead(&self) -> bool {
        self.faults().dead
    }

    /// Kills the process, as `kill -9` does. Its tasks finish or block forever, and have no further visible effect.
    fn kill(&self, at: CrashSite) {
        let was_dead = std::mem::replace(&mut self.faults().dead, true);
        self.shutdown.cancel();
        if !was_dead {
            self.report_exit(ExitReason::Killed(at));
        }
    }

    /// Reports the exit of the process to the supervisor, which starts a replacement.
    pub fn report_exit(&self, reason: ExitReason) {
        // The supervisor is gone once the simulation has ended.
        let _ = self.supervisor.send(ProcessExit {
            instance: self.instance,
            start_number: self.start_number,
            reason,
        });
    }

    /// Makes the process crash when it next reaches `point`.
    pub fn arm_crash(&self, point: CrashSite) {
        if point == CrashSite::Now {
            self.kill(point);
        } else {
            self.faults().crash_site = Some(point);
        }
    }

    pub fn disarm(&self) {
        let mut faults = self.faults();
        faults.crash_site = None;
        faults.append_delay_ms = None;
        faults.responses_to_drop = 0;
        faults.acks_to_drop = 0;
    }

    pub fn pause(&self, ms: u64) {
        let mut faults = self.faults();
        let until = Some(Instant::now() + Duration::from_millis(ms));
        faults.paused_until = faults.paused_until.max(until);
    }

    /// Makes the process pause before its next append.
    pub fn delay_next_append(&self, ms: u64) {
        self.faults().append_delay_ms = Some(ms);
    }

    /// Returns whether the process was paused so recently that its requests may be stale.
    pub fn was_recently_paused(&self) -> bool {
        let paused = self
            .faults()
            .paused_until
            .is_some_and(|until| until + Duration::from_secs(3) > Instant::now());
        paused || self.network.was_recently_paused()
    }

    pub fn drop_responses(&self, count: u32) {
        self.faults().responses_to_drop = count;
    }

    pub fn drop_acks(&self, count: u32) {
        self.faults().acks_to_drop = count;
    }

    /// Kills the process if it is set to crash at `point`, and returns whether it did.
    pub(super) fn crash_if_armed(&self, point: CrashSite) -> bool {
        let armed = self.faults().crash_site.take_if(|site| *site == point);
        let is_armed = armed.is_some();
        if is_armed {
            self.kill(point);
        }
        is_armed
    }

    fn rng_key(&self, call: u64) -> [u64; 3] {
        let process = hash_label(&self.instance.to_string());
        [process, self.start_number, call]
    }

    /// Waits while the process is paused, or forever if it is dead.
    pub(super) async fn wait_until_running(&self) {
        loop {
            if self.is_dead() {
                pending::<()>().await;
            }
            let paused_until = self.faults().paused_until;
            match paused_until.filter(|until| *until > Instant::now()) {
                Some(until) => sleep_until(until).await,
                None => return,
            }
        }
    }

    async fn simulate_latency(&self, number: u64) {
        if !self.network.admit_call() {
            pending::<()>().await;
        }
        let latency = self.network.latency(self.rng_key(number));
        if latency.is_zero() {
            tokio::task::yield_now().await;
        } else {
            sleep(latency).await;
        }
        self.memory.advance(self.network.now());
    }

    /// Applies faults and latency to a call on its way to the broker, and returns the call's sequence number.
    pub(super) async fn transmit_call(&self, call: CallKind) -> u64 {
        let number = self.calls.fetch_add(2, Ordering::Relaxed);
        let is_append = matches!(call, CallKind::Append);
        let delay_ms = self.faults().append_delay_ms.take_if(|_| is_append);
        if let Some(ms) = delay_ms {
            self.pause(ms);
        }
        self.wait_until_running().await;
        let point = match call {
            CallKind::Append => Some(CrashSite::BeforeAppend),
            CallKind::Dispatch => Some(CrashSite::BeforeDispatch),
            CallKind::Arm => Some(CrashSite::BeforeArm),
            CallKind::Ack => Some(CrashSite::BeforeAck),
            CallKind::Other => None,
        };
        if point.is_some_and(|point| self.crash_if_armed(point)) {
            pending::<()>().await;
        }
        self.simulate_latency(number).await;
        number
    }

    /// Applies faults and latency to a response on its way from the broker.
    pub(super) async fn transmit_response(&self, call: CallKind, number: u64) {
        let point = match call {
            CallKind::Append => Some(CrashSite::AfterAppend),
            CallKind::Arm => Some(CrashSite::AfterArm),
            // `CrashSite::AfterDispatch` is handled in `request`, as soon as the worker has received the request.
            CallKind::Dispatch | CallKind::Ack | CallKind::Other => None,
        };
        if point.is_some_and(|point| self.crash_if_armed(point)) {
            pending::<()>().await;
        }
        self.simulate_latency(number + 1).await;
        self.wait_until_running().await;
    }

    /// Fails while the broker is unavailable.
    pub(super) fn check_available(&self, operation: &str) -> Result<(), Unavailable> {
        if self.network.is_in_outage() {
            return Err(Unavailable::new(operation, "there is no leader"));
        }
        Ok(())
    }

    /// Decides randomly whether a message is stored despite a leader change.
    pub(super) fn is_stored_despite_failover(&self, number: u64) -> bool {
        let [process, start_number, call] = self.rng_key(number);
        SeededRng::at(self.network.seed, [process, start_number, call, 1]).percent(20)
    }

    pub(super) fn should_drop_response(&self) -> bool {
        count_down(&mut self.faults().responses_to_drop)
    }

    pub(super) fn should_drop_ack(&self) -> bool {
        self.network.is_in_outage() || count_down(&mut self.faults().acks_to_drop)
    }
}

/// Decrements `remaining`. Returns false if it was already zero.
fn count_down(remaining: &mut u32) -> bool {
    let next = remaining.saturating_sub(1);
    std::mem::replace(remaining, next) > 0
}
