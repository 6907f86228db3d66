//! The services as simulated processes, which can be started, stopped, killed, and restarted by a supervisor.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicI64, AtomicU64, Ordering},
    },
};

use auth::principals::Principals;
use axum::Router;
use contracts::{event::Service, time::Timestamp};
use edge::{
    config::{Config, QUEUED_MAX_DEFAULT},
    http::admission::{Authenticator, Limits},
    serve::Work,
};
use host::{clock::Ambient, process::Host};
use journal::{delivery::ACK_WAIT, jetstream::BrokerTls, memory::MemoryJournal};
use policy::verifier::PolicyEvaluator;
use telemetry::logging::LogFormat;
use tokio::{
    sync::{RwLock, RwLockWriteGuard, mpsc},
    time::{Duration, sleep},
};
use tokio_util::sync::CancellationToken;

use crate::{
    connection::{ExitReason, FaultyJournal, ProcessExit, ProcessLink, Supervisor},
    lock,
    network::Network,
    observer::Observer,
    rng::{SeededRng, hash_label},
    script::{CrashSite, INSTANCES, Instance},
    shop::SHOP_FIXTURE,
};

/// The minimum and maximum delay before the supervisor restarts a killed process, in milliseconds.
const RESTART_MS_MIN: u64 = 200;
pub const RESTART_MS_MAX: u64 = 2500;

pub struct Processes {
    network: Arc<Network>,
    memory: MemoryJournal,
    evaluator: Arc<PolicyEvaluator>,
    supervisor: Supervisor,
    observer: Arc<Observer>,
    running: Mutex<BTreeMap<Instance, RunningProcess>>,
    /// The clock offset of each process's machine, in milliseconds. It survives restarts of the process.
    clocks: BTreeMap<Instance, Arc<AtomicI64>>,
    starts: AtomicU64,
    /// Held exclusively while no process may start.
    downtime: RwLock<()>,
    /// Includes the processes that are still shutting down.
    links: Mutex<Vec<Arc<ProcessLink>>>,
}

struct RunningProcess {
    start_number: u64,
    link: Arc<ProcessLink>,
    shutdown: CancellationToken,
    /// The HTTP routes, if the process is an intake.
    routes: Option<Router>,
}

impl Processes {
    pub fn new(
        network: Arc<Network>,
        memory: MemoryJournal,
        evaluator: Arc<PolicyEvaluator>,
        observer: Arc<Observer>,
    ) -> Arc<Self> {
        let (supervisor, exits) = mpsc::unbounded_channel();
        let processes = Arc::new(Self {
            network,
            memory,
            evaluator,
            supervisor,
            observer,
            running: Mutex::new(BTreeMap::new()),
            clocks: INSTANCES
                .into_iter()
                .map(|process| (process, Arc::new(AtomicI64::new(0))))
                .collect(),
            starts: AtomicU64::new(0),
            downtime: RwLock::new(()),
            links: Mutex::default(),
        });
        tokio::spawn(supervise(Arc::clone(&processes), exits));
        processes
    }

    fn running(&self) -> MutexGuard<'_, BTreeMap<Instance, RunningProcess>> {
        lock(&self.running)
    }

    pub async fn start_all(&self) {
        for process in INSTANCES {
            self.start(process).await;
        }
    }

    /// Kills every process. They restart after the guard is dropped.
    pub async fn stop_all(&self) -> RwLockWriteGuard<'_, ()> {
        let downtime = self.downtime.write().await;
        for link in lock(&self.links).drain(..) {
            link.arm_crash(CrashSite::Now);
        }
        // Wait for the messages that the processes had already sent.
        sleep(Duration::from_millis(self.network.latency_ms_max() + 1)).await;
        downtime
    }

    async fn start(&self, process: Instance) {
        let _uptime = self.downtime.read().await;
        let start_number = self.starts.fetch_add(1, Ordering::Relaxed);
        let shutdown = CancellationToken::new();
        let link = Arc::new(ProcessLink::new(
            process,
            start_number,
            Arc::clone(&self.network),
            self.memory.clone(),
            shutdown.clone(),
            self.supervisor.clone(),
        ));
        lock(&self.links).push(Arc::clone(&link));
        let offset = self.clocks.get(&process).cloned().unwrap_or_default();
        let ambient = Arc::new(SimulatedAmbient {
            network: Arc::clone(&self.network),
            offset,
            rng_key: [hash_label(&process.to_string()), start_number],
            draws: AtomicU64::new(0),
        });
        let host = Arc::new(Host::new(
            process.service,
            Arc::new(FaultyJournal::new(Arc::clone(&link))),
            ambient,
            ACK_WAIT,
            shutdown.clone(),
        ));
        link.set_incarnation(host.incarnation);
        // Returns no routes, because only an intake has any.
        let supervised = |started: anyhow::Result<Work>| {
            if let Ok(work) = started {
                let (task, link) = (work.task, Arc::clone(&link));
                tokio::spawn(async move {
                    // The process is restarted regardless of how it exited.
                    let _ = task.await;
                    link.report_exit(ExitReason::Stopped);
                });
            } else {
                link.report_exit(ExitReason::Stopped);
            }
            None
        };
        let routes = match process.service {
            Service::Intake => {
                let principals = Principals::of(SHOP_FIXTURE.principals.clone());
                let principals = principals.with_log(Arc::clone(&host)).await;
                let authenticator =
                    Authenticator::new(principals, Limits::default(), Arc::clone(&host.ambient));
                let (routes, schedules) = intake::with_schedules(
                    host,
                    authenticator,
                    intake::OUTCOME_TIMEOUT,
                    QUEUED_MAX_DEFAULT,
                );
                tokio::spawn(schedules);
                Some(routes)
            }
            Service::Planner => supervised(planner::start(host, config()).await),
            Service::Verifier => {
                supervised(verifier::start_with(host, Arc::clone(&self.evaluator)).await)
            }
            Service::Executor => supervised(executor::start(host, config()).await),
            // These services are not simulated. The projector writes only incidents, and its read model is checked
            // after the simulation. The notifier makes no decisions.
            Service::Projector | Service::Notifier => return,
        };
        let running = RunningProcess {
            start_number,
            link,
            shutdown,
            routes,
        };
        self.running().insert(process, running);
    }

    /// Returns the HTTP routes of intake instance number `via`, or `None` if that process is not running.
    pub fn routes(&self, via: u8) -> Option<Router> {
        let process = Instance::of(Service::Intake, via);
        let running = self.running();
        let intake = running
            .get(&process)
            .filter(|running| !running.link.is_dead())?;
        intake.routes.clone()
    }

    /// Injects a fault into the connection of a process, if the process is running.
    pub fn with_link(&self, process: Instance, inject: impl FnOnce(&ProcessLink)) {
        if let Some(running) = self.running().get(&process) {
            inject(&running.link);
        }
    }

    pub fn stop(&self, process: Instance) {
        let running = self.running();
        let Some(running) = running.get(&process) else {
            return;
        };
        running.shutdown.cancel();
        if process.service == Service::Intake {
            running.link.report_exit(ExitReason::Stopped);
        }
    }

    pub fn step_clock(&self, process: Instance, ms: i64) {
        if let Some(clock) = self.clocks.get(&process) {
            clock.fetch_add(ms, Ordering::Relaxed);
        }
    }

    /// Stops injecting faults and resets every clock. A paused process stays paused until its pause ends.
    pub fn stop_faults(&self) {
        for running in self.running().values() {
            running.link.disarm();
        }
        for clock in self.clocks.values() {
            clock.store(0, Ordering::Relaxed);
        }
    }
}

async fn supervise(processes: Arc<Processes>, mut exits: mpsc::UnboundedReceiver<ProcessExit>) {
    while let Some(exit) = exits.recv().await {
        let (process, start_number, reason) = (exit.instance, exit.start_number, exit.reason);
        let is_current = processes
            .running()
            .get(&process)
            .is_some_and(|running| running.start_number == start_number);
        if !is_current {
            continue;
        }
        if let Some(running) = processes.running().remove(&process) {
            running.shutdown.cancel();
        }
        if let ExitReason::Killed(at) = reason {
            processes.observer.on_crash(process, at);
        }
        let processes = Arc::clone(&processes);
        tokio::spawn(async move {
            if let ExitReason::Killed(_) = reason {
                let mut rng = SeededRng::at(
                    processes.network.seed,
                    [hash_label("restart"), start_number],
                );
                let ms = rng.between(RESTART_MS_MIN, RESTART_MS_MAX);
                sleep(Duration::from_millis(ms)).await;
            }
            processes.start(process).await;
        });
    }
}

/// Returns the configuration that a process would read from its environment. Most of it applies to parts that are
/// not simulated.
fn config() -> Config {
    Config {
        nats_url: journal::jetstream::BrokerUrl::default(),
        nats_user: None,
        nats_password: None,
        nats_tls: BrokerTls::default(),
        nats_api: false,
        streams: journal::layout::StreamCount::ONE,
        durability: journal::broker::Durability::Process,
        ack_wait: ACK_WAIT,
        listen: SocketAddr::from(([127, 0, 0, 1], 0)),
        tls: None,
        plaintext: false,
        shutdown_delay: std::time::Duration::ZERO,
        address_file: None,
        log: String::new(),
        log_format: LogFormat::Text,
        traces: telemetry::trace::settings::TraceSettings::default(),
        principals_file: None,
        identity_providers_file: None,
        session_key: None,
        database_url: None,
        postgres_url: None,
        queued_max: QUEUED_MAX_DEFAULT,
        archive: edge::config::archive::Archive::default(),
        checkpoints: edge::config::Checkpoints::default(),
        notices_file: None,
        project: None,
        console_url: None,
    }
}

/// The clock and the random source of one process.
struct SimulatedAmbient {
    network: Arc<Network>,
    /// The clock offset, in milliseconds.
    offset: Arc<AtomicI64>,
    rng_key: [u64; 2],
    draws: AtomicU64,
}

impl Ambient for SimulatedAmbient {
    fn now(&self) -> Timestamp {
        let offset = self.offset.load(Ordering::Relaxed);
        Timestamp::from_millis(self.network.now().as_millis().saturating_add(offset))
    }

    fn random_bytes(&self) -> [u8; 32] {
        let [process, start_number] = self.rng_key;
        let draw_index = self.draws.fetch_add(1, Ordering::Relaxed);
        SeededRng::at(self.network.seed, [process, start_number, draw_index]).bytes()
    }
}
