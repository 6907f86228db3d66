//! A broker, the services that run executions, and access to the log in the role of intake.

use std::{process::Command, sync::Arc, time::Duration};

use contracts::{
    bundle::Bundle,
    canonical::Digest,
    event::{Event, EventName, Service},
    facts::Actor,
    ids::ExecutionId,
    manifest::SkillManifest,
    record::{Cause, RecordedEvent, seal},
    subject::AggregateId,
};
use domain::{
    execution::{Execution, intake},
    policy::{self, Policy},
    skill::{self, Skill},
};
use harness::{
    log,
    publisher::{Publisher, signed},
    requests,
};
use journal::{
    Journal,
    append::AppendError,
    history::ReadConsistency,
    jetstream::{ConnectOptions, InstallOptions, JetStreamJournal, install},
    layout::StreamCount,
    tail::Scope,
};
use serde_json::{Value, json};
pub use testkit::fixtures::{actor, workspace};
use testkit::{
    nats::{Cluster, DATA_DIRECTORY, NatsServer, ServerOptions},
    process::{LOG_FILTER, Process, binary},
    sandbox::Sandbox,
    time::now,
};

use super::worker::Worker;

/// The time limit for everything that a test waits for. It is generous because other tests share the cores.
const TIMEOUT: Duration = Duration::from_secs(90);

/// The delay before a dead process's unacknowledged messages are redelivered.
const ACK_WAIT_MS: &str = "2000";

const PUBLISHER: Publisher = Publisher {
    id: "tests",
    provenance: "source",
};

pub struct World {
    pub servers: Vec<NatsServer>,
    pub journal: Arc<dyn Journal>,
    streams: StreamCount,
    pub sandbox: Sandbox,
}

fn urls(servers: &[NatsServer]) -> String {
    let urls: Vec<String> = servers.iter().map(NatsServer::url).collect();
    urls.join(",")
}

fn approver() -> Actor {
    actor("ann", &["execution.approve"])
}

/// Returns an intent with a draft of `steps`.
pub fn intent(steps: &Value) -> intake::Submission {
    intake::Submission {
        draft: Some(json!({ "steps": steps })),
        ..requests::submission(actor("sam", &["intent.submit"]), "run these steps")
    }
}

/// One process of each service that runs executions.
pub struct Services {
    pub planner: Process,
    pub verifier: Process,
    pub executor: Process,
}

impl Services {
    /// Kills all of them with `kill -9`.
    pub async fn kill9(&self) {
        for process in [&self.planner, &self.verifier, &self.executor] {
            process.kill9().await;
        }
    }
}

impl World {
    /// Creates a world with its services, the default policy, and the `shop` skill.
    pub async fn running(streams: u8) -> (Self, Services) {
        let world = Self::new(streams).await;
        let services = world.services();
        world.equip().await;
        (world, services)
    }

    /// Activates the default policy and installs the `shop` skill.
    pub async fn equip(&self) {
        self.activate(&trusting()).await;
        self.install_shop().await;
    }

    /// Starts a worker for `shop` whose calls each take `ms` milliseconds.
    pub async fn worker(&self, ms: u64) -> Worker {
        Worker::serve(&self.journal, Duration::from_millis(ms), 0).await
    }

    pub fn services(&self) -> Services {
        Services {
            planner: self.spawn(Service::Planner, "planner"),
            verifier: self.spawn(Service::Verifier, "verifier"),
            executor: self.spawn(Service::Executor, "executor"),
        }
    }

    /// Starts a broker and installs a log with `streams` streams.
    pub async fn new(streams: u8) -> Self {
        let server = NatsServer::start(ServerOptions::default()).await;
        Self::on(vec![server], streams).await
    }

    /// Starts a cluster of three brokers that replicate the log.
    pub async fn on_three(streams: u8) -> Self {
        Self::on(Cluster::start(3).await.servers, streams).await
    }

    async fn on(servers: Vec<NatsServer>, streams: u8) -> Self {
        let wanted = InstallOptions {
            replicas: Some(u8::try_from(servers.len()).unwrap()),
            ..InstallOptions::new(StreamCount::try_new(streams).unwrap())
        };
        Self::install_on(servers, wanted).await
    }

    /// Starts a broker with an account for the services, as in production. The default account does not publish
    /// disconnect events.
    pub async fn with_an_account() -> Self {
        let config = "accounts { CONTROL_PLANE { jetstream: enabled, users: [{ user: all, password: all }] } }\n\
                      no_auth_user: all\n";
        let options = ServerOptions {
            config: format!("jetstream {{ store_dir: \"{DATA_DIRECTORY}\" }}\n{config}"),
            ..ServerOptions::default()
        };
        Self::on(vec![NatsServer::start(options).await], 1).await
    }

    /// Starts a broker and installs a log with these options.
    pub async fn with(wanted: InstallOptions) -> Self {
        let server = NatsServer::start(ServerOptions::default()).await;
        Self::install_on(vec![server], wanted).await
    }

    async fn install_on(servers: Vec<NatsServer>, wanted: InstallOptions) -> Self {
        let streams = wanted.streams;
        let options = ConnectOptions::new(urls(&servers), "intake").streams(streams);
        install(&options, wanted).await.unwrap();
        let journal = JetStreamJournal::connect(&options).await.unwrap();
        Self {
            servers,
            journal: Arc::new(journal),
            streams,
            sandbox: Sandbox::default(),
        }
    }

    /// Starts a service as a process, with its log output in a file of the world's directory.
    pub fn spawn(&self, service: Service, name: &str) -> Process {
        self.spawn_with(service, name, &[])
    }

    pub fn spawn_with(&self, service: Service, name: &str, settings: &[(&str, &str)]) -> Process {
        use edge::config::names;
        let mut command = Command::new(binary(service.as_str()));
        command
            .env(names::NATS_URL, urls(&self.servers))
            .env(names::STREAMS, self.streams.get().to_string())
            .env(names::ACK_WAIT_MS, ACK_WAIT_MS)
            .env(names::LOG, LOG_FILTER)
            .envs(settings.iter().copied());
        self.sandbox.spawn(name, command)
    }

    /// Returns the comma-separated broker URLs.
    pub fn url(&self) -> String {
        urls(&self.servers)
    }

    /// Appends the events that `decide` returns for an execution, and decides again after each conflict.
    pub async fn decide<E>(
        &self,
        id: ExecutionId,
        decide: impl Fn(&Execution) -> Result<Vec<Event>, E>,
    ) -> Result<(), E> {
        let aggregate = execution(id);
        loop {
            let loading = self.journal.load(&aggregate, ReadConsistency::Confirmed);
            let Ok(history) = loading.await else {
                continue;
            };
            let state = Execution::fold(history.iter().map(|(_, recorded)| recorded));
            let events = decide(&state)?;
            if self.append(&aggregate, state.head().copied(), events).await {
                return Ok(());
            }
        }
    }

    /// Returns `false` if the decision has to be made again.
    pub async fn append(
        &self,
        aggregate: &AggregateId,
        mut head: Option<contracts::record::Head>,
        events: Vec<Event>,
    ) -> bool {
        let (writer, cause) = (Service::Intake, Cause::default());
        for event in events {
            let sealed = seal(aggregate, head.as_ref(), event, writer, &cause, now());
            let (envelope, recorded) = sealed.unwrap();
            match self.journal.append(&envelope).await {
                Ok(_) => head = Some(recorded.head()),
                // During a leader election, it is unknown whether the event was stored. Reread the log and decide
                // again, as every caller does.
                Err(AppendError::Conflict { .. } | AppendError::Unavailable { .. }) => {
                    return false;
                }
                Err(error) => panic!("cannot append: {error:?}"),
            }
        }
        true
    }

    /// Submits an intent with a draft of `steps`.
    pub async fn submit(&self, steps: &Value) -> ExecutionId {
        let submission = intent(steps);
        let id = ExecutionId::of(uuid::Uuid::now_v7());
        let submit = |state: &Execution| intake::submit(state, id, &submission, now());
        self.decide(id, submit).await.unwrap();
        id
    }

    /// Submits `steps`, waits until the execution has finished, and returns its history.
    pub async fn run(&self, steps: &Value) -> Vec<RecordedEvent> {
        self.finished(self.submit(steps).await).await
    }

    /// Waits for a block, and approves the step as an approver who has seen the current plan.
    pub async fn approve(&self, id: ExecutionId, step: &str) {
        self.until(id, EventName::StepBlocked).await;
        let approve = |state: &Execution| {
            let known = intake::require_existing(state, id)?;
            let ballot = intake::Ballot {
                plan_hash: known.compiled().map(|compiled| compiled.deterministic_hash),
                ..requests::ballot(approver(), step)
            };
            intake::approve(known, &ballot, None, now())
        };
        self.decide(id, approve).await.unwrap();
    }

    pub async fn cancel(&self, id: ExecutionId) {
        let cancel = |state: &Execution| {
            let known = intake::require_existing(state, id)?;
            intake::cancel(known, &approver(), Some("test"), now())
        };
        self.decide(id, cancel).await.unwrap();
    }

    /// Requests activation of `bundle` and waits until the verifier has activated it.
    pub async fn activate(&self, bundle: &Bundle) {
        let aggregate = AggregateId::policy(workspace());
        let state = Policy::fold(&self.events(&aggregate).await);
        let by = actor("root", &["policy.activate"]);
        let (events, hash) = policy::request_activation(&state, bundle, None, &by, now()).unwrap();
        assert!(self.append(&aggregate, state.head, events).await);
        // Another bundle may have been activated before.
        self.until_any(
            &aggregate,
            |event| matches!(event, Event::PolicyActivated(activated) if activated.hash == hash),
        )
        .await;
    }

    /// Installs the skill `shop`. Its publisher is trusted by [`trusting`].
    pub async fn install_shop(&self) {
        self.install(shop()).await;
    }

    pub async fn install(&self, manifest: SkillManifest) {
        let installed = EventName::SkillInstalled;
        self.request_install(manifest, installed).await;
    }

    /// Requests an installation and waits for its result, an event named `result`.
    pub async fn request_install(
        &self,
        manifest: SkillManifest,
        result: EventName,
    ) -> RecordedEvent {
        let root = actor("root", &["skill.install"]);
        self.request_install_as(root, None, manifest, result).await
    }

    pub async fn request_install_as(
        &self,
        by: Actor,
        lowering_reason: Option<&str>,
        manifest: SkillManifest,
        result: EventName,
    ) -> RecordedEvent {
        let install = skill::InstallRequest {
            lowering_reason: lowering_reason.map(str::to_owned),
            ..requests::install_request(by, manifest)
        };
        let aggregate = AggregateId::skill(workspace(), &install.key);
        let state = Skill::fold(&self.events(&aggregate).await);
        let (events, _) = skill::request_install(&state, &install, now()).unwrap();
        let requested = events.iter().find_map(|event| match event {
            Event::SkillInstallRequested(requested) => Some(requested.installation_id),
            _ => None,
        });
        assert!(self.append(&aggregate, state.head, events).await);
        // The history also contains the results of earlier installations.
        let installation = |event: &Event| match event {
            Event::SkillInstalled(installed) => Some(installed.installation_id),
            Event::SkillRejected(rejected) => Some(rejected.installation_id),
            _ => None,
        };
        let is_result = |event: &Event| event.name() == result && installation(event) == requested;
        self.until_any(&aggregate, is_result).await
    }

    /// Returns the whole history of an execution.
    pub async fn history(&self, id: ExecutionId) -> Vec<RecordedEvent> {
        self.events(&execution(id)).await
    }

    async fn events(&self, aggregate: &AggregateId) -> Vec<RecordedEvent> {
        log::history(self.journal.as_ref(), aggregate).await
    }

    /// Waits for an event of the execution.
    pub async fn until(&self, id: ExecutionId, name: EventName) -> RecordedEvent {
        let is_wanted = |event: &Event| event.name() == name;
        self.until_any(&execution(id), is_wanted).await
    }

    /// Waits for an event of any aggregate.
    pub async fn until_anywhere(&self, is_wanted: impl FnMut(&Event) -> bool) {
        let wanted = log::first(self.journal.as_ref(), Scope::Everything, is_wanted);
        tokio::time::timeout(TIMEOUT, wanted).await.unwrap();
    }

    pub async fn until_any(
        &self,
        aggregate: &AggregateId,
        is_wanted: impl Fn(&Event) -> bool,
    ) -> RecordedEvent {
        let scope = Scope::Aggregate(aggregate.clone());
        let wanted = log::first(self.journal.as_ref(), scope, is_wanted);
        if let Ok(recorded) = tokio::time::timeout(TIMEOUT, wanted).await {
            return recorded;
        }
        let history = names(&self.events(aggregate).await);
        panic!("timed out after {TIMEOUT:?} waiting for an event of `{aggregate}`: {history:#?}");
    }

    /// Waits until `steps` steps are blocked, and returns the hash of their plan.
    pub async fn blocked(&self, id: ExecutionId, steps: usize) -> Digest {
        let left = std::cell::Cell::new(steps);
        let is_last = |event: &Event| {
            if event.name() == EventName::StepBlocked {
                left.set(left.get() - 1);
            }
            left.get() == 0
        };
        match self.until_any(&execution(id), is_last).await.event {
            Event::StepBlocked(blocked) => blocked.plan_hash,
            event => panic!("expected a block, got {}", event.name()),
        }
    }

    /// Waits for an execution to finish, checks its history, and returns it.
    pub async fn finished(&self, id: ExecutionId) -> Vec<RecordedEvent> {
        let is_last = |event: &Event| match event {
            Event::PlanRejected(rejected) => rejected.is_final,
            Event::ExecutionCompleted(_) | Event::ExecutionFailed(_) => true,
            _ => false,
        };
        self.until_any(&execution(id), is_last).await;
        let history = self.history(id).await;
        check(&history);
        history
    }

    /// Like [`Self::finished`], and asserts that the execution completed.
    pub async fn completed(&self, id: ExecutionId) -> Vec<RecordedEvent> {
        let history = self.finished(id).await;
        assert_last(&history, "execution.completed");
        history
    }
}

pub fn execution(id: ExecutionId) -> AggregateId {
    AggregateId::execution(workspace(), id)
}

#[track_caller]
pub fn assert_last(history: &[RecordedEvent], expected: &str) {
    let names = names(history);
    assert_eq!(names.last().unwrap(), expected, "{names:#?}");
}

pub fn names(history: &[RecordedEvent]) -> Vec<String> {
    history.iter().map(|it| describe(&it.event)).collect()
}

fn describe(event: &Event) -> String {
    let name = event.name();
    match event {
        Event::StepStarted(it) => {
            let takeover = if it.takeover { " takeover" } else { "" };
            format!("{name} {} #{}{takeover}", it.step_id, it.attempt)
        }
        Event::StepCompleted(it) => format!("{name} {} #{}", it.step_id, it.attempt),
        Event::StepFailed(it) => format!("{name} {} #{} {}", it.step_id, it.attempt, it.error_code),
        Event::ExecutionFailed(it) => format!("{name} {}", it.error_code.as_str()),
        _ => name.to_string(),
    }
}

/// Checks the invariants of a finished history: it can be folded, and each step completes at most once.
fn check(history: &[RecordedEvent]) {
    let state = Execution::fold(history);
    let names = names(history);
    let is_valid = matches!(state, Execution::Valid(_));
    assert!(is_valid, "{state:?}\n{names:#?}");
    let mut ends = std::collections::BTreeSet::new();
    for recorded in history {
        if let Event::StepCompleted(event) = &recorded.event {
            let is_first = ends.insert(event.step_id.clone());
            assert!(is_first, "a step completed twice: {names:#?}");
        }
    }
}

/// Returns the default policy bundle with the publisher of `shop` added as trusted.
pub fn trusting() -> Bundle {
    PUBLISHER.trusted_by(::policy::defaults::default_bundle())
}

/// Returns a skill with one action for each kind of effect, served as `shop`.
pub fn shop() -> SkillManifest {
    let action = |effect: &str, risk: &str| {
        json!({
            "input": { "type": "object" },
            "output": { "type": "object" },
            "effect": effect,
            "risk": risk,
            "retry": { "maxAttempts": 5, "backoffMs": 50, "backoffMsMax": 200 },
        })
    };
    let metadata = json!({ "actions": {
        "look": action("read", "low"),
        "refund": action("money", "medium"),
        "delete": action("irreversible", "high"),
        // The manifest does not declare that the worker deduplicates by key.
        "post": { "input": { "type": "object" }, "output": { "type": "object" }, "effect": "external", "risk": "medium" },
    } });
    signed(&PUBLISHER.manifest("test.shop", "1.0.0", "shop", &metadata))
}

/// Returns a draft of one step with an `order` input.
pub fn one_step(id: &str, uses: &str) -> Value {
    json!([{ "id": id, "uses": uses, "with": { "order": "7" } }])
}

/// Returns a draft of two reads, the second of which depends on the first.
pub fn two_steps() -> Value {
    json!([
        { "id": "first", "uses": "test.shop/look", "with": { "order": "7" } },
        { "id": "then", "uses": "test.shop/look", "needs": ["first"], "with": { "order": "8" } },
    ])
}
