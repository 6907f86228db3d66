//! Intake on an event log. The other services are represented by their deciders, driven by the same loop as in
//! production. No step is actually dispatched.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use auth::principals::{Credential, Document, Principals};
use contracts::{
    canonical::Digest,
    event::{Event, Service},
    ids::WorkspaceId,
    plan::Status,
    position::Positions,
    record::{Cause, Head, RecordedEvent, seal},
    registry::Kind,
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};
use domain::{
    execution::{
        Execution, ExecutionState, planning,
        running::{self, Context},
    },
    policy::Policy,
    skill::Skill,
};
use edge::{
    config::QUEUED_MAX_DEFAULT,
    http::{
        admission::{Authenticator, Limits},
        server::{self, ConnectionLimits},
    },
    micro,
};
use host::{
    aggregate,
    clock::System,
    engine::{self, MessageHandler},
    process::Host,
    processing_error::ProcessingError,
    wake::Wake,
};
use journal::{
    Journal,
    broker::{Durability, ServerConfig, ServerTls, User},
    delivery::{ConsumerSpec, triggering_events},
    jetstream::{ConnectOptions, InstallOptions, JetStreamJournal, install},
    layout::StreamCount,
    memory::MemoryJournal,
    permissions::{self, Permissions},
};
use policy::verifier::{Budgets, PolicyEvaluator};
use serde_json::{Value, json};
use testkit::{
    http::listen,
    nats::{DATA_DIRECTORY, NatsServer, ServerOptions},
    principals::entry,
    sandbox::Sandbox,
    time::now,
};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub const WORKSPACE: &str = "acme";

/// The workspace that only `eve` belongs to.
pub const ELSEWHERE: &str = "elsewhere";

/// A broker user that can publish requests as any principal, and shares the services' account.
pub const NEIGHBOUR: &str = "neighbour";

/// Long enough for a busy machine, and short enough for tests in which no outcome arrives.
pub const OUTCOME_WITHIN: Duration = Duration::from_secs(8);

pub struct World {
    pub address: SocketAddr,
    pub journal: Arc<dyn Journal>,
    pub principals_file: PathBuf,
    pub shutdown: CancellationToken,
    pub sandbox: Sandbox,
    pub broker: Option<NatsServer>,
}

/// The settings of intake and the surrounding services.
#[derive(Clone, Copy)]
struct Settings {
    /// Whether the planner, verifier and executor run.
    others: bool,
    limits: Limits,
    bounds: ConnectionLimits,
    outcome_within: Duration,
    over_nats: bool,
    waiting_max: u64,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            others: true,
            limits: Limits::default(),
            bounds: ConnectionLimits::default(),
            outcome_within: OUTCOME_WITHIN,
            over_nats: true,
            waiting_max: QUEUED_MAX_DEFAULT,
        }
    }
}

impl Settings {
    fn alone() -> Self {
        Self {
            others: false,
            outcome_within: Duration::from_millis(300),
            ..Self::default()
        }
    }
}

impl World {
    /// Starts all services on an in-memory log.
    pub async fn new() -> Self {
        Self::on(&memory()).await
    }

    pub async fn limited(limits: Limits) -> Self {
        let settings = Settings {
            limits,
            ..Settings::default()
        };
        Self::with(&each(&memory()), settings).await
    }

    pub async fn with_backlog_limit(waiting_max: u64) -> Self {
        let settings = Settings {
            waiting_max,
            ..Settings::alone()
        };
        Self::with(&each(&memory()), settings).await
    }

    pub async fn bounded(bounds: ConnectionLimits) -> Self {
        let settings = Settings {
            bounds,
            ..Settings::alone()
        };
        Self::with(&each(&memory()), settings).await
    }

    pub async fn on(log: &MemoryJournal) -> Self {
        Self::with(&each(log), Settings::default()).await
    }

    /// Starts intake without the other services.
    pub async fn alone() -> Self {
        Self::alone_on(&memory()).await
    }

    pub async fn alone_on(log: &MemoryJournal) -> Self {
        Self::with(&each(log), Settings::alone()).await
    }

    /// Starts all services on a real broker, each with only its own permissions.
    pub async fn on_broker() -> Self {
        Self::on_broker_with(Settings::default()).await
    }

    /// Starts intake on a real broker, without the other services.
    pub async fn alone_on_broker() -> Self {
        Self::on_broker_with(Settings::alone()).await
    }

    async fn on_broker_with(settings: Settings) -> Self {
        let broker = broker_with(None).await;
        install_on(&options_of(&broker, "installer")).await;
        let mut journals = Journals::new();
        for service in Service::ALL {
            let options = options_of(&broker, service.as_str());
            let journal = JetStreamJournal::connect(&options).await.unwrap();
            journals.insert(service, Arc::new(journal));
        }
        let settings = Settings {
            // On a real broker, only the binary serves requests over NATS.
            over_nats: false,
            ..settings
        };
        let mut world = Self::with(&journals, settings).await;
        world.broker = Some(broker);
        world
    }

    async fn with(journals: &Journals, settings: Settings) -> Self {
        let shutdown = CancellationToken::new();
        let sandbox = Sandbox::default();
        let principals_file = sandbox.write("principals.json", &json!(everybody()));
        let principals = Principals::load(Some(&principals_file)).unwrap();
        let host = |service| host(service, &journals[&service], &shutdown);
        let authenticator = Authenticator::new(principals, settings.limits, Arc::new(System));
        let routes = intake::routes(
            host(Service::Intake),
            Arc::clone(&authenticator),
            settings.outcome_within,
            settings.waiting_max,
        );
        if settings.over_nats {
            let journal = Arc::clone(&journals[&Service::Intake]);
            let commands = Kind::Command;
            let intake = host(Service::Intake);
            let serving =
                micro::open(intake, journal, authenticator, routes.clone(), commands).await;
            tokio::spawn(serving.unwrap());
        }
        let (listener, address) = listen().await;
        let serving = server::serve(listener, None, routes, shutdown.clone(), settings.bounds);
        tokio::spawn(serving);
        if settings.others {
            for service in [Service::Planner, Service::Verifier, Service::Executor] {
                let purposes = triggering_events(service).iter();
                let specs = purposes.map(|(purpose, _)| ConsumerSpec::of(service, *purpose));
                let specs = specs.collect();
                let handler = Arc::new(Other {
                    service,
                    evaluator: PolicyEvaluator::default(),
                });
                tokio::spawn(engine::run(host(service), specs, handler));
            }
        }
        Self {
            address,
            journal: Arc::clone(&journals[&Service::Projector]),
            principals_file,
            shutdown,
            sandbox,
            broker: None,
        }
    }

    pub async fn history(&self, execution: &str) -> Vec<RecordedEvent> {
        harness::log::history(self.journal.as_ref(), &aggregate_of(execution)).await
    }

    /// Returns the execution's first event as JSON.
    pub async fn first_event(&self, execution: &str) -> Value {
        self.history(execution).await[0].event.to_json().unwrap()
    }

    /// Counts the execution's events with this name.
    pub async fn count(&self, execution: &str, event: &str) -> usize {
        let names = self.names(execution).await;
        names.iter().filter(|name| *name == event).count()
    }

    pub async fn names(&self, execution: &str) -> Vec<String> {
        let history = self.history(execution).await;
        let names = history.iter().map(|it| it.event.name().to_string());
        names.collect()
    }

    /// Waits until `is_so` holds for the execution, and returns its fold.
    pub async fn until(
        &self,
        execution: &str,
        condition: impl Fn(&Execution) -> bool,
    ) -> Execution {
        let aggregate = aggregate_of(execution);
        let scope = journal::tail::Scope::Aggregate(aggregate);
        let mut tail = self.journal.tail(&Positions::start(), scope).await.unwrap();
        let mut state = Execution::NeverReceived;
        let waiting = async {
            while !condition(&state) {
                state = state.clone().evolve(&tail.next().await.recorded.unwrap());
            }
        };
        let waited = tokio::time::timeout(Duration::from_secs(30), waiting).await;
        assert!(waited.is_ok(), "{state:#?}");
        state
    }

    pub async fn until_finished(&self, execution: &str) -> Execution {
        let is_finished =
            |it: &Execution| it.valid_state().is_some_and(ExecutionState::is_finished);
        self.until(execution, is_finished).await
    }

    pub async fn until_status(&self, execution: &str, status: Status) -> Execution {
        let has_status = |state: &Execution| state.status() == Some(status);
        self.until(execution, has_status).await
    }

    /// Stores an event as another service would.
    pub async fn store(&self, service: Service, execution: &str, event: impl Into<Event>) {
        let aggregate = aggregate_of(execution);
        let loaded =
            aggregate::load_confirmed::<Execution>(self.journal.as_ref(), &aggregate).await;
        let state = loaded.unwrap();
        self.append(&aggregate, state.head(), service, event).await;
    }

    /// Appends an event after `head`.
    pub async fn append(
        &self,
        aggregate: &AggregateId,
        head: Option<&Head>,
        service: Service,
        event: impl Into<Event>,
    ) {
        let cause = Cause::default();
        let sealed = seal(aggregate, head, event.into(), service, &cause, now());
        let (envelope, _) = sealed.unwrap();
        self.journal.append(&envelope).await.unwrap();
    }
}

impl Drop for World {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

fn aggregate_of(execution: &str) -> AggregateId {
    AggregateId::execution(WORKSPACE.parse().unwrap(), execution.parse().unwrap())
}

/// Each service's handle to the same log.
type Journals = BTreeMap<Service, Arc<dyn Journal>>;

pub fn memory() -> MemoryJournal {
    MemoryJournal::new(StreamCount::ONE, now())
}

fn each(log: &MemoryJournal) -> Journals {
    let journal: Arc<dyn Journal> = Arc::new(log.clone());
    Service::ALL
        .map(|service| (service, Arc::clone(&journal)))
        .into()
}

/// Creates the log's streams and the inbox of [`WORKSPACE`].
pub async fn install_on(options: &ConnectOptions) {
    install_with(options, [WORKSPACE.parse().unwrap()].into()).await;
}

pub async fn install_with(options: &ConnectOptions, inboxes: BTreeSet<WorkspaceId>) {
    let wanted = InstallOptions {
        inboxes,
        ..InstallOptions::new(StreamCount::ONE)
    };
    install(options, wanted).await.unwrap();
}

/// Starts a broker on which each service and principal has only its own permissions. It has no streams yet.
pub async fn broker_with(tls: Option<ServerTls>) -> NatsServer {
    let user = |name: &str, permissions| User {
        name: name.to_owned(),
        password: format!("{name}-password"),
        permissions,
    };
    let inboxes = everybody().workspaces();
    let services = Service::ALL.map(|service| {
        let permissions = permissions::for_service(service, StreamCount::ONE, &inboxes);
        user(service.as_str(), permissions)
    });
    let installer = user("installer", permissions::installer("installer"));
    let operator = user("operator", permissions::reader(StreamCount::ONE));
    let neighbour = user(
        &format!("{WORKSPACE}.{NEIGHBOUR}"),
        Permissions {
            publish: vec!["cp.api.>".to_owned()],
            ..Permissions::default()
        },
    );
    let callers = everybody().principals.into_iter().map(|principal| {
        let name = permissions::caller_name(&principal.workspace, &principal.id);
        journal::broker::Caller::new(
            &principal.workspace,
            &principal.id,
            format!("{name}-password"),
        )
    });
    let config = ServerConfig {
        encrypts_store: false,
        listen: "127.0.0.1:-1".to_owned(),
        data_directory: DATA_DIRECTORY.to_owned(),
        durability: Durability::Process,
        tls,
        users: services
            .into_iter()
            .chain([installer, operator, neighbour])
            .collect(),
        callers: callers.collect(),
    };
    let options = ServerOptions {
        config: config.render(),
        sync_always: false,
    };
    NatsServer::start(options).await
}

pub fn options_of(server: &NatsServer, user: &str) -> ConnectOptions {
    ConnectOptions::new(server.url(), user).credentials(user, format!("{user}-password"))
}

fn host(service: Service, journal: &Arc<dyn Journal>, shutdown: &CancellationToken) -> Arc<Host> {
    Arc::new(Host::new(
        service,
        Arc::clone(journal),
        Arc::new(System),
        Duration::from_secs(15),
        shutdown.clone(),
    ))
}

pub fn credential(who: &str, kind: &str, workspace: &str, grants: &[&str]) -> Credential {
    serde_json::from_value(entry(who, kind, workspace, grants)).unwrap()
}

const COMMANDS: [&str; 8] = [
    "intent.submit",
    "plan.compile",
    "plan.verify",
    "execution.start",
    "execution.cancel",
    "skill.install",
    "skill.disable",
    "policy.activate",
];

const OPERATING: [&str; 4] = [
    "execution.cancel",
    "execution.pause",
    "execution.retry",
    "incident.resolve",
];

/// Returns the test principals. `sam` can do everything except vote, `ada` and `bob` vote, `olga` is an operator,
/// `tom` and `ivy` own schedules, `proxy` acts for others, `bot` is an agent, `llm` only drafts, `guest` has no
/// grants, `eve` is in another workspace, and the credential of `old` has expired.
pub fn everybody() -> Document {
    let mut old = credential("old", "user", WORKSPACE, &COMMANDS);
    old.not_after = Some(Timestamp::from_millis(1_000_000));
    let everything: Vec<&str> = COMMANDS.into_iter().chain(["execution.approve"]).collect();
    let scheduling = ["intent.submit", "schedule.create"];
    let disabling = ["intent.submit", "schedule.create", "schedule.disable"];
    let acting = [
        "act-as",
        "intent.submit",
        "execution.approve",
        "execution.cancel",
    ];
    Document {
        principals: vec![
            credential("sam", "user", WORKSPACE, &COMMANDS),
            credential("ada", "user", WORKSPACE, &["execution.approve"]),
            credential("bob", "user", WORKSPACE, &["execution.approve"]),
            credential("olga", "user", WORKSPACE, &OPERATING),
            credential("tom", "user", WORKSPACE, &disabling),
            credential("ivy", "user", WORKSPACE, &scheduling),
            credential("proxy", "service", WORKSPACE, &acting),
            credential("bot", "agent", WORKSPACE, &everything),
            credential("llm", "service", WORKSPACE, &["plan.draft"]),
            credential("guest", "user", WORKSPACE, &[]),
            credential("eve", "user", ELSEWHERE, &everything),
            old,
        ],
    }
}

/// Waits until the next millisecond. Identical requests within one millisecond produce identical bytes, and the log
/// cannot distinguish the second from a retried append.
pub async fn a_moment() {
    tokio::time::sleep(Duration::from_millis(2)).await;
}

struct Other {
    service: Service,
    evaluator: PolicyEvaluator,
}

#[async_trait]
impl MessageHandler for Other {
    async fn handle(
        &self,
        host: &Host,
        wake: Wake,
        received: Instant,
    ) -> Result<(), ProcessingError> {
        let evaluator = &self.evaluator;
        let workspace = wake.aggregate.workspace();
        let nothing = |_: &Execution| Vec::new();
        match (self.service, wake.aggregate.kind()) {
            (Service::Planner, _) => {
                engine::settle(host, &wake, received, planning::decide, nothing).await
            }
            (Service::Executor, _) => {
                let decide = |state: &Execution, catalogue: &_, now| {
                    let context = Context {
                        now,
                        owner: host.incarnation,
                        fresh_triggers: &BTreeSet::new(),
                        in_flight: &|_, _| true,
                        overdue: &|_, _| false,
                        catalogue,
                        has_capacity: &|_, _| true,
                        earlier_call: &|_| None,
                        session: &|_| None,
                        token_hash: &|step, _| Digest::of(step.as_str().as_bytes()),
                    };
                    running::drive(state, &context)
                };
                engine::settle(host, &wake, received, decide, nothing).await
            }
            (_, AggregateKind::Skill) => {
                let decide = |state: &Skill, catalogue: &_, now| {
                    evaluator.decide_installation(workspace, state, catalogue, now)
                };
                engine::settle(host, &wake, received, decide, |_| Vec::new()).await
            }
            (_, AggregateKind::Policy) => {
                let decide = |state: &Policy, _: &_, now| evaluator.decide_activations(state, now);
                engine::settle(host, &wake, received, decide, |_| Vec::new()).await
            }
            (_, _) => {
                let decide = |state: &Execution, catalogue: &_, now| {
                    let decision = evaluator.decide_execution(
                        state,
                        catalogue,
                        now,
                        (
                            &Budgets::new(),
                            &domain::task::Task::default(),
                            &domain::task::identical::Inspected::new(),
                        ),
                    );
                    decision.unwrap().events
                };
                engine::settle(host, &wake, received, decide, nothing).await
            }
        }
    }
}
