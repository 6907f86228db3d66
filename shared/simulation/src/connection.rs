//! The connection from one process to the broker: the in-memory journal, wrapped with the faults that can affect a
//! message or the process.
//!
//! A killed process keeps running here, but each of its calls blocks forever, so it has no visible effect. From
//! outside, this is equivalent to `kill -9` at exactly that point.

mod deliveries;

use std::{
    future::pending,
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

use async_trait::async_trait;
use bytes::Bytes;
use contracts::{
    canonical::Digest,
    envelope::Envelope,
    event::Service,
    ids::{Incarnation, WorkspaceId},
    position::{Position, Positions, StreamId},
    record::{Head, RecordedEvent},
    subject::AggregateId,
    time::Timestamp,
};
use journal::{
    Aggregates, Connection, Messaging, Objects, Streams, Timers, Unavailable,
    append::{AppendAllError, AppendError, append_individually},
    delivery::{ConsumerSpec, Deliveries, Message},
    history::{LoadError, Page, ReadConsistency},
    layout::StreamCount,
    memory::MemoryJournal,
    object::ObjectError,
    request::{Reply, Request, RequestError, Requests},
    stored::Entry,
    tail::{Scope, Tail, TailError},
    timer::Timer,
    turn::{Turn, Turns},
};
use tokio::time::{Duration, Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use self::deliveries::{FaultyDeliveries, FaultyTail, FaultyTurns};
use crate::{
    network::Network,
    rng::{SeededRng, hash_label},
    script::{CrashSite, Instance},
};

/// The time at which a request was sent. The worker receives it in a dedicated header.
#[derive(Debug, Clone, Copy)]
pub struct SendTime {
    pub at: Timestamp,
    /// True if the sender was paused shortly before.
    pub was_paused: bool,
}

impl SendTime {
    const NAME: &str = "Simulated-Sent";

    fn header(self) -> (String, String) {
        let paused = if self.was_paused { "paused" } else { "awake" };
        (
            Self::NAME.to_owned(),
            format!("{} {paused}", self.at.as_millis()),
        )
    }

    pub fn of(headers: &[(String, String)]) -> Self {
        let value = headers.iter().find(|(name, _)| name == Self::NAME);
        let (at, paused) = value
            .and_then(|(_, value)| value.split_once(' '))
            .unwrap_or(("0", "paused"));
        Self {
            at: Timestamp::from_millis(at.parse().unwrap_or(0)),
            was_paused: paused == "paused",
        }
    }
}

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
enum CallKind {
    Append,
    Dispatch,
    Arm,
    Ack,
    Other,
}

pub struct FaultyJournal {
    memory: MemoryJournal,
    link: Arc<ProcessLink>,
}

/// The state of one process's connection, shared by its journal, deliveries and tails.
pub struct ProcessLink {
    pub instance: Instance,
    network: Arc<Network>,
    memory: MemoryJournal,
    calls: AtomicU64,
    /// A sequence number for this process start, unique across all processes.
    start_number: u64,
    faults: Mutex<FaultState>,
    shutdown: CancellationToken,
    supervisor: Supervisor,
    /// The identity of the process in the log, once it has started.
    incarnation: OnceLock<Incarnation>,
}

struct FaultState {
    dead: bool,
    crash_site: Option<CrashSite>,
    paused_until: Option<Instant>,
    /// How long the process pauses before its next append, in milliseconds.
    append_delay_ms: Option<u64>,
    responses_to_drop: u32,
    acks_to_drop: u32,
}

impl FaultyJournal {
    pub fn new(
        process: Instance,
        start_index: u64,
        shared_network: Arc<Network>,
        memory: MemoryJournal,
        shutdown: CancellationToken,
        supervisor: Supervisor,
    ) -> Self {
        let process_link = Arc::new(ProcessLink {
            instance: process,
            network: shared_network,
            memory: memory.clone(),
            calls: AtomicU64::new(0),
            start_number: start_index,
            faults: Mutex::new(FaultState {
                dead: false,
                crash_site: None,
                paused_until: None,
                append_delay_ms: None,
                responses_to_drop: 0,
                acks_to_drop: 0,
            }),
            shutdown,
            supervisor,
            incarnation: OnceLock::new(),
        });
        Self {
            memory,
            link: process_link,
        }
    }

    pub fn link(&self) -> Arc<ProcessLink> {
        Arc::clone(&self.link)
    }
}

impl ProcessLink {
    fn faults(&self) -> MutexGuard<'_, FaultState> {
        self.faults.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the identity of the process in the log.
    pub fn set_incarnation(&self, incarnation: Incarnation) {
        let _ = self.incarnation.set(incarnation);
    }

    /// Reports that the process has received a message.
    fn notify_delivered(&self, message: &Message) {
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
    pub fn report_exit(&self, exit_reason: ExitReason) {
        // The supervisor is gone once the simulation has ended.
        let _ = self.supervisor.send(ProcessExit {
            instance: self.instance,
            start_number: self.start_number,
            reason: exit_reason,
        });
    }

    /// Makes the process crash when it next reaches `point`.
    pub fn arm_crash(&self, point: CrashSite) {
        match point {
            CrashSite::Now => self.kill(point),
            CrashSite::BeforeAppend
            | CrashSite::AfterAppend
            | CrashSite::BeforeDispatch
            | CrashSite::AfterDispatch
            | CrashSite::BeforeArm
            | CrashSite::AfterArm
            | CrashSite::BeforeAck => self.faults().crash_site = Some(point),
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
    fn crash_if_armed(&self, point: CrashSite) -> bool {
        let is_armed = self
            .faults()
            .crash_site
            .take_if(|site| *site == point)
            .is_some();
        if is_armed {
            self.kill(point);
        }
        is_armed
    }

    fn rng_key(&self, call: u64) -> [u64; 3] {
        [
            hash_label(&self.instance.to_string()),
            self.start_number,
            call,
        ]
    }

    /// Waits while the process is paused, or forever if it is dead.
    async fn wait_until_running(&self) {
        loop {
            let until = {
                let faults = self.faults();
                if faults.dead {
                    None
                } else {
                    Some(faults.paused_until.filter(|until| *until > Instant::now()))
                }
            };
            match until {
                None => pending::<()>().await,
                Some(None) => return,
                Some(Some(until)) => sleep_until(until).await,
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
    async fn transmit_call(&self, call: CallKind) -> u64 {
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
    async fn transmit_response(&self, call: CallKind, number: u64) {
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
    fn check_available(&self, operation: &str) -> Result<(), Unavailable> {
        if self.network.is_in_outage() {
            return Err(Unavailable::new(operation, "there is no leader"));
        }
        Ok(())
    }

    /// Decides randomly whether a message is stored despite a leader change.
    fn is_stored_despite_failover(&self, number: u64) -> bool {
        let [process, start_index, call] = self.rng_key(number);
        SeededRng::at(self.network.seed, [process, start_index, call, 1]).percent(20)
    }

    fn should_drop_response(&self) -> bool {
        let mut faults = self.faults();
        let should_drop = faults.responses_to_drop > 0;
        faults.responses_to_drop = faults.responses_to_drop.saturating_sub(1);
        should_drop
    }

    fn should_drop_ack(&self) -> bool {
        if self.network.is_in_outage() {
            return true;
        }
        let mut faults = self.faults();
        let should_drop = faults.acks_to_drop > 0;
        faults.acks_to_drop = faults.acks_to_drop.saturating_sub(1);
        should_drop
    }
}

#[async_trait]
impl Connection for FaultyJournal {
    async fn close(&self) {}

    fn epoch(&self) -> u64 {
        self.memory.epoch()
    }

    async fn reconnected(&self, epoch: u64) {
        self.memory.reconnected(epoch).await;
    }

    fn is_connected(&self) -> bool {
        !self.link.network.is_in_outage()
    }

    /// Adds no latency, because the simulation never has an excessive backlog.
    async fn backlog(&self) -> Result<u64, Unavailable> {
        self.memory.backlog().await
    }
}

#[async_trait]
impl Aggregates for FaultyJournal {
    /// Returns true for odd seeds, so that both batched and individual appends are tested.
    fn supports_batches(&self) -> bool {
        self.link.network.seed % 2 == 1
    }

    /// Appends the events, and sometimes simulates a lost response by reporting only the first event as stored.
    /// More events may then be stored than the caller knows of.
    async fn append_all(
        &self,
        envelopes: &[Envelope],
        until: Option<Instant>,
    ) -> Result<usize, AppendAllError> {
        let stored = append_individually(self, envelopes, until).await?;
        let is_lost = stored > 1 && self.link.should_drop_response();
        Ok(if is_lost { 1 } else { stored })
    }

    async fn append(&self, envelope: &Envelope) -> Result<Position, AppendError> {
        let number = self.link.transmit_call(CallKind::Append).await;
        let unknown = || AppendError::Unavailable {
            subject: envelope.subject.to_string(),
            source: Unavailable::new("append an event", "there was no answer"),
        };
        let in_outage = self.link.network.is_in_outage();
        if in_outage && !self.link.is_stored_despite_failover(number) {
            self.link.transmit_response(CallKind::Other, number).await;
            return Err(unknown());
        }
        if self.link.network.is_full() {
            self.link.transmit_response(CallKind::Other, number).await;
            return Err(AppendError::Rejected {
                subject: envelope.subject.to_string(),
                reason: "there is no room".to_owned(),
            });
        }
        let stored = self.memory.append(envelope).await;
        if let Ok(_) | Err(AppendError::Conflict { .. }) = &stored {
            let aggregate = &envelope.subject.aggregate;
            let (shared_network, process) = (&self.link.network, self.link.instance);
            shared_network.record_race(process, aggregate, stored.is_ok());
        }
        let call = if stored.is_ok() {
            CallKind::Append
        } else {
            CallKind::Other
        };
        self.link.transmit_response(call, number).await;
        if in_outage || (stored.is_ok() && self.link.should_drop_response()) {
            return Err(unknown());
        }
        stored
    }

    async fn page(&self, aggregate: &AggregateId, after: Option<&Head>) -> Result<Page, LoadError> {
        let number = self.link.transmit_call(CallKind::Other).await;
        self.link.check_available("load an aggregate")?;
        let page = self.memory.page(aggregate, after).await;
        self.link.transmit_response(CallKind::Other, number).await;
        page
    }

    async fn load(
        &self,
        aggregate: &AggregateId,
        read: ReadConsistency,
    ) -> Result<Vec<(Position, RecordedEvent)>, LoadError> {
        let number = self.link.transmit_call(CallKind::Other).await;
        if read == ReadConsistency::Confirmed {
            self.link.check_available("load an aggregate")?;
        }
        let loaded = self.memory.load(aggregate, read).await;
        self.link.transmit_response(CallKind::Other, number).await;
        loaded
    }

    async fn head(&self, aggregate: &AggregateId) -> Result<Option<(Position, Head)>, LoadError> {
        let number = self.link.transmit_call(CallKind::Other).await;
        self.link.check_available("read a head")?;
        let head = self.memory.head(aggregate).await;
        self.link.transmit_response(CallKind::Other, number).await;
        head
    }

    /// Adds no latency, because the request that follows this one already does.
    async fn exists(&self, aggregate: &AggregateId) -> Result<bool, Unavailable> {
        self.memory.exists(aggregate).await
    }
}

#[async_trait]
impl Streams for FaultyJournal {
    fn stream_count(&self) -> StreamCount {
        self.memory.stream_count()
    }

    async fn last_sequence(&self, stream: StreamId) -> Result<u64, Unavailable> {
        let number = self.link.transmit_call(CallKind::Other).await;
        self.link.check_available("query the last sequence")?;
        let last = self.memory.last_sequence(stream).await;
        self.link.transmit_response(CallKind::Other, number).await;
        last
    }

    async fn read(
        &self,
        stream: StreamId,
        after: u64,
        max_events: usize,
    ) -> Result<Vec<Entry>, Unavailable> {
        let number = self.link.transmit_call(CallKind::Other).await;
        let read = self.memory.read(stream, after, max_events).await;
        self.link.transmit_response(CallKind::Other, number).await;
        read
    }

    async fn tail(&self, after: &Positions, scope: Scope) -> Result<Box<dyn Tail>, TailError> {
        let number = self.link.transmit_call(CallKind::Other).await;
        self.link.check_available("follow")?;
        let tail = self.memory.tail(after, scope).await?;
        self.link.transmit_response(CallKind::Other, number).await;
        Ok(Box::new(FaultyTail::new(tail, self.link())))
    }

    async fn consume(&self, spec: ConsumerSpec) -> Result<Box<dyn Deliveries>, Unavailable> {
        self.link.transmit_call(CallKind::Other).await;
        let deliveries = self.memory.consume(spec).await?;
        Ok(Box::new(FaultyDeliveries::new(deliveries, self.link())))
    }
}

#[async_trait]
impl Timers for FaultyJournal {
    async fn arm(&self, timer: &Timer) -> Result<(), Unavailable> {
        let number = self.link.transmit_call(CallKind::Arm).await;
        self.link.check_available("arm a timer")?;
        if self.link.network.is_full() {
            self.link.transmit_response(CallKind::Other, number).await;
            return Err(Unavailable::new("arm a timer", "there is no room").permanent(true));
        }
        self.memory.arm(timer).await?;
        self.link.transmit_response(CallKind::Arm, number).await;
        Ok(())
    }

    async fn armed(
        &self,
        service: Service,
        workspace: &WorkspaceId,
        key: &str,
    ) -> Result<Vec<AggregateId>, Unavailable> {
        let number = self.link.transmit_call(CallKind::Other).await;
        self.link.check_available("list timers")?;
        let armed = self.memory.armed(service, workspace, key).await;
        self.link.transmit_response(CallKind::Other, number).await;
        armed
    }
}

#[async_trait]
impl Objects for FaultyJournal {
    async fn put_object(&self, bytes: Bytes) -> Result<Digest, ObjectError> {
        self.link.transmit_call(CallKind::Other).await;
        self.memory.put_object(bytes).await
    }

    async fn get_object(&self, digest: &Digest) -> Result<Bytes, ObjectError> {
        self.link.transmit_call(CallKind::Other).await;
        self.memory.get_object(digest).await
    }
}

#[async_trait]
impl Messaging for FaultyJournal {
    async fn request(&self, mut request: Request) -> Result<Reply, RequestError> {
        let at = self.link.network.now();
        let number = self.link.transmit_call(CallKind::Dispatch).await;
        let was_paused = self.link.was_recently_paused();
        request.headers.push(SendTime { at, was_paused }.header());
        let time_limit = request.timeout;
        let subject = request.subject.clone();
        let round_trip = async {
            let pending_reply = self.memory.request(request);
            // The process crashes once the worker has the request, regardless of the request's outcome.
            tokio::pin!(pending_reply);
            let reply = std::future::poll_fn(|context| {
                let polled = pending_reply.as_mut().poll(context);
                if polled.is_pending() {
                    self.link.crash_if_armed(CrashSite::AfterDispatch);
                }
                polled
            })
            .await;
            self.link.transmit_response(CallKind::Other, number).await;
            reply
        };
        if let Ok(reply) = tokio::time::timeout(time_limit, round_trip).await {
            return reply;
        }
        self.link.wait_until_running().await;
        Err(RequestError::Timeout {
            subject,
            timeout: time_limit,
        })
    }

    async fn serve(&self, subject: &str, queue: &str) -> Result<Box<dyn Requests>, Unavailable> {
        self.memory.serve(subject, queue).await
    }

    async fn announce_turn(&self, turn: &Turn) -> Result<(), Unavailable> {
        self.link.transmit_call(CallKind::Other).await;
        self.link.check_available("announce a turn")?;
        self.memory.announce_turn(turn).await
    }

    async fn turns(&self) -> Result<Box<dyn Turns>, Unavailable> {
        let turns = self.memory.turns().await?;
        Ok(Box::new(FaultyTurns::new(turns, self.link())))
    }
}
