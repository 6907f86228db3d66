//! A process is suspended while the history that it has loaded is archived and purged. The optimistic concurrency
//! check of its next append would then pass, so it must not append anything.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use contracts::{
    envelope::Envelope,
    event::Service,
    ids::ExecutionId,
    position::Position,
    record::{Cause, RecordedEvent, seal},
    subject::AggregateId,
    time::Timestamp,
};
use domain::execution::{Execution, intake, planning};
use edge::config::names;
use harness::log::{self, load};
use host::{
    clock::{Ambient as _, System},
    engine,
    process::Host,
    wake::Wake,
};
use journal::{
    Journal, archive::WindowSize, delivery::Message, jetstream::InstallOptions,
    layout::StreamCount, memory::MemoryJournal,
};
use serde_json::{Value, json};
use testkit::process::Process;
use tokio::time::Instant;

use super::pipeline::{World, execution, intent, names as names_of, trusting};

const WINDOW: u64 = 16;

/// The minimum age for archiving. It is longer than any uninterrupted decision takes, even on a busy machine.
const LIVE_AGE: &str = "20s";

fn settings() -> Vec<(&'static str, &'static str)> {
    vec![(names::LIVE_EVENTS, "1"), (names::LIVE_AGE, LIVE_AGE)]
}

fn echo() -> Value {
    json!([{ "id": "say", "uses": "core.echo/echo", "with": {} }])
}

fn archiver(world: &World) -> Process {
    let sandbox = &world.sandbox;
    let password = sandbox.write("password", "any: this broker asks nobody");
    let principals = sandbox.write("principals.json", r#"{"principals":[]}"#);
    let database = format!("sqlite://{}", sandbox.path("read.db").display());
    let mut settings = settings();
    settings.extend([
        (names::ARCHIVER_PASSWORD_FILE, password.to_str().unwrap()),
        (names::PRINCIPALS_FILE, principals.to_str().unwrap()),
        (names::DATABASE_URL, database.as_str()),
    ]);
    world.spawn_with(Service::Projector, "projector", &settings)
}

/// A log with small archive windows, and the services on it.
struct Running {
    world: World,
    processes: BTreeMap<Service, Process>,
}

impl Running {
    async fn new() -> Self {
        let world = World::with(InstallOptions {
            archive_window: WindowSize::try_new(WINDOW).unwrap(),
            ..InstallOptions::new(StreamCount::ONE)
        })
        .await;
        let mut running = Self {
            world,
            processes: BTreeMap::new(),
        };
        for service in [Service::Planner, Service::Verifier, Service::Executor] {
            running.start(service, service.as_str());
        }
        running.world.activate(&trusting()).await;
        running
    }

    fn start(&mut self, service: Service, name: &str) {
        let process = self.world.spawn_with(service, name, &settings());
        self.processes.insert(service, process);
    }

    /// Starts a second process of the same service, which finishes the execution. Then archives and purges the
    /// whole history, and resumes the `stopped` process.
    async fn resume_after_archiving(mut self, service: Service, stopped: Process, id: ExecutionId) {
        self.start(service, "again");
        let history = self.world.finished(id).await;
        let (journal, aggregate) = (Arc::clone(&self.world.journal), execution(id));
        let stored = load(journal.as_ref(), &aggregate).await;
        let last = stored.last().unwrap().0;
        let target = last.sequence.div_ceil(WINDOW) * WINDOW;
        while journal.last_sequence(last.stream).await.unwrap() <= target {
            self.world.run(&echo()).await;
        }
        let projector = archiver(&self.world);
        projector.line(&format!("sequence={target}")).await;

        let before = journal.last_sequence(last.stream).await.unwrap();
        assert!(stopped.is_running());
        stopped.resume();
        // The process handles its remaining messages before it exits.
        self.world.run(&echo()).await;
        stopped.term();
        assert!(stopped.wait(Duration::from_secs(30)).await.success());
        assert_eq!(load(journal.as_ref(), &aggregate).await, stored);
        let entries = journal.read(last.stream, before, 1000).await.unwrap();
        let of_it = entries
            .iter()
            .filter(|entry| entry.raw.subject.starts_with(aggregate.prefix()));
        assert_eq!(of_it.count(), 0, "{:#?}", names_of(&history));
    }
}

/// Suspends a process after its decision, right before its append.
async fn suspend_before_append(service: Service) {
    let mut running = Running::new().await;
    // Kill the regular process so that the one with the failpoint makes the decision.
    running.processes.remove(&service).unwrap().kill9().await;
    let armed = running.world.sandbox.failpoint("before-append");
    let stopping = [settings(), armed.suspend()].concat();
    let stopped = running.world.spawn_with(service, "stopped", &stopping);
    let id = running.world.submit(&echo()).await;
    stopped.line("suspended at failpoint").await;
    running.resume_after_archiving(service, stopped, id).await;
}

#[tokio::test]
async fn resumed_planner_appends_nothing_to_an_archived_execution() {
    suspend_before_append(Service::Planner).await;
}

#[tokio::test]
async fn resumed_verifier_appends_nothing_to_an_archived_execution() {
    suspend_before_append(Service::Verifier).await;
}

#[tokio::test]
async fn resumed_executor_appends_nothing_to_an_archived_execution() {
    suspend_before_append(Service::Executor).await;
}

fn new_execution() -> AggregateId {
    execution(ExecutionId::of(uuid::Uuid::now_v7()))
}

/// Handles a delivery as the planner does.
async fn plan(host: &Host, wake: &Wake, received: Instant) {
    let nothing = |_: &Execution| Vec::new();
    let settled = engine::settle(host, wake, received, planning::decide, nothing);
    settled.await.unwrap();
}

fn planner(journal: &Arc<dyn Journal>) -> Host {
    log::host(
        Service::Planner,
        Arc::clone(journal),
        Duration::from_secs(2),
    )
}

/// Builds the first event of an execution, `intent.received`.
fn received(aggregate: &AggregateId, at: Timestamp) -> (Envelope, RecordedEvent) {
    let id = aggregate.execution_id().unwrap();
    let events = intake::submit(&Execution::NeverReceived, id, &intent(&echo()), at);
    let event = events.unwrap().remove(0);
    let cause = Cause::default();
    seal(aggregate, None, event, Service::Intake, &cause, at).unwrap()
}

/// An event appended after a lost one would be in the log without its predecessor.
#[tokio::test]
async fn event_delivered_over_a_lost_connection_is_not_trusted() {
    for lost in [false, true] {
        let memory = MemoryJournal::new(StreamCount::ONE, System.now());
        let journal: Arc<dyn Journal> = Arc::new(memory.clone());
        let host = planner(&journal);
        let aggregate = new_execution();
        let (_, recorded) = received(&aggregate, System.now());
        let position = Position {
            stream: StreamCount::ONE.stream_of(&aggregate),
            sequence: 1,
        };
        let message = Message::Event { position, recorded };
        let wake = Wake::of(&message, journal.epoch()).unwrap();
        if lost {
            memory.reconnect();
        }
        plan(&host, &wake, Instant::now()).await;
        // A process that did not detect the loss continues.
        let appended = journal.last_sequence(position.stream).await.unwrap();
        assert_eq!(appended == 0, lost);
    }
}

/// Redelivers an event after its history was archived. The arguments are the ages of the delivery and of the event.
async fn delivered_late(received_ago: Duration, stored_ago_ms: i64) {
    let now = System.now();
    let stored_at = Timestamp::from_millis(now.as_millis() - stored_ago_ms);
    let memory = MemoryJournal::new(StreamCount::ONE, now);
    let journal: Arc<dyn Journal> = Arc::new(memory.clone());
    let host = planner(&journal);
    let aggregate = new_execution();
    let (envelope, recorded) = received(&aggregate, stored_at);
    let position = journal.append(&envelope).await.unwrap();
    let message = Message::Event { position, recorded };
    let wake = Wake::of(&message, journal.epoch()).unwrap();
    plan(&host, &wake, Instant::now()).await;
    let planned = load(journal.as_ref(), &aggregate).await;
    assert!(planned.len() > 1);
    let (event, cause) = (planned[0].1.event.clone(), Cause::default());
    let (other, _) = seal(&new_execution(), None, event, Service::Intake, &cause, now).unwrap();
    journal.append(&other).await.unwrap();
    let end = journal.last_sequence(position.stream).await.unwrap();
    assert_eq!(memory.archive(position.stream, end), end - 1);

    let delivered = Instant::now().checked_sub(received_ago).unwrap();
    plan(&host, &wake, delivered).await;
    assert_eq!(journal.last_sequence(position.stream).await.unwrap(), end);
    assert_eq!(load(journal.as_ref(), &aggregate).await, planned);
}

/// The first event counts as an execution's whole history only if it was stored and delivered recently.
#[tokio::test]
async fn intent_delayed_inside_the_planner_is_not_planned_again() {
    delivered_late(Duration::from_mins(5), 0).await;
}

#[tokio::test]
async fn intent_delayed_before_delivery_is_not_planned_again() {
    let minutes = Duration::from_mins(11).as_millis();
    delivered_late(Duration::ZERO, i64::try_from(minutes).unwrap()).await;
}
