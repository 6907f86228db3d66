//! A broker, the services that run executions, and access to the log in the role of intake.

use std::{
    process::Command,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use contracts::{
    bundle::{Bundle, TrustedKey, TrustedPublisher},
    canonical::Digest,
    event::{Event, EventName, Service},
    facts::{Actor, ActorType},
    ids::{ExecutionId, WorkspaceId},
    manifest::SkillManifest,
    plan::{Mode, Start},
    position::Positions,
    record::{Cause, RecordedEvent, seal},
    subject::AggregateId,
    time::Timestamp,
};
use domain::{
    execution::{Execution, intake},
    policy::{self, Policy},
    skill::{self, Skill},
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
use tempfile::TempDir;
use testkit::{
    nats::{Cluster, DATA_DIRECTORY, NatsServer, ServerOptions},
    process::{LOG_FILTER, Process, binary},
};

/// The time limit for everything that a test waits for. It is generous because other tests share the cores.
const PATIENCE: Duration = Duration::from_secs(90);

/// The delay before a dead process's unacknowledged messages are redelivered.
const ACK_WAIT_MS: &str = "2000";

pub struct World {
    pub servers: Vec<NatsServer>,
    pub journal: Arc<dyn Journal>,
    streams: StreamCount,
    directory: TempDir,
}

fn urls(servers: &[NatsServer]) -> String {
    let urls: Vec<String> = servers.iter().map(NatsServer::url).collect();
    urls.join(",")
}

pub fn workspace() -> WorkspaceId {
    "demo".parse().unwrap()
}

pub fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    Timestamp::from_millis(i64::try_from(since.as_millis()).unwrap())
}

pub fn actor(id: &str, grants: &[&str]) -> Actor {
    Actor {
        via: None,
        kind: ActorType::User,
        id: id.parse().unwrap(),
        grants: grants.iter().map(|grant| (*grant).to_owned()).collect(),
    }
}

pub fn approver() -> Actor {
    actor("ann", &["execution.approve"])
}

/// Returns an intent with a draft of `steps`.
pub fn intent(steps: &Value) -> intake::Submission {
    intake::Submission {
        actor: actor("sam", &["intent.submit"]),
        channel_key: None,
        text: "run these steps".to_owned(),
        metadata: None,
        draft: Some(json!({ "steps": steps })),
        start: Start::Auto,
        mode: Mode::Autonomous,
        deadline_at: None,
        schedule: None,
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
        world.activate(&trusting()).await;
        world.install_shop().await;
        (world, services)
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
        Self::on(
            vec![NatsServer::start(ServerOptions::default()).await],
            streams,
        )
        .await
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
        Self::made(servers, wanted).await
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
        Self::made(vec![server], wanted).await
    }

    async fn made(servers: Vec<NatsServer>, wanted: InstallOptions) -> Self {
        let streams = wanted.streams;
        let options = ConnectOptions::new(urls(&servers), "intake").streams(streams);
        install(&options, wanted).await.unwrap();
        let journal = JetStreamJournal::connect(&options).await.unwrap();
        Self {
            servers,
            journal: Arc::new(journal),
            streams,
            directory: tempfile::tempdir().unwrap(),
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
        self.process(name, command)
    }

    /// Starts a process, with its log output in a file of the world's directory.
    pub fn process(&self, name: &str, command: Command) -> Process {
        let log = self.directory.path().join(format!("{name}.log"));
        Process::spawn(name, command, &log)
    }

    /// Returns the comma-separated broker URLs.
    pub fn url(&self) -> String {
        urls(&self.servers)
    }

    /// Writes a file for a process to read.
    pub fn file(&self, name: &str, text: &str) -> std::path::PathBuf {
        let path = self.directory.path().join(name);
        std::fs::write(&path, text).unwrap();
        path
    }

    /// Returns the settings for a failpoint that kills the first process to reach it.
    pub fn failpoint(&self, name: &str) -> Vec<(String, String)> {
        let mark = self.mark(name);
        vec![
            ("CONTROL_PLANE_FAILPOINT".to_owned(), name.to_owned()),
            (
                "CONTROL_PLANE_FAILPOINT_FILE".to_owned(),
                mark.display().to_string(),
            ),
        ]
    }

    pub fn mark(&self, name: &str) -> std::path::PathBuf {
        self.directory.path().join(format!("{name}.reached"))
    }

    /// Appends the events that `decide` returns for an execution, and decides again after each conflict.
    pub async fn decide<E>(
        &self,
        id: ExecutionId,
        decide: impl Fn(&Execution) -> Result<Vec<Event>, E>,
    ) -> Result<(), E> {
        let aggregate = AggregateId::execution(workspace(), id);
        loop {
            let Ok(history) = self
                .journal
                .load(&aggregate, ReadConsistency::Confirmed)
                .await
            else {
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
        for event in events {
            let (envelope, recorded) = seal(
                aggregate,
                head.as_ref(),
                event,
                Service::Intake,
                &Cause::default(),
                now(),
            )
            .unwrap();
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

    pub async fn submit(&self, submission: &intake::Submission) -> ExecutionId {
        let id = ExecutionId::of(uuid::Uuid::now_v7());
        self.decide(id, |state| intake::submit(state, id, submission, now()))
            .await
            .unwrap();
        id
    }

    /// Approves an open block as an approver who has seen the current plan.
    pub async fn approve(&self, id: ExecutionId, step: &str) -> Result<(), intake::Rejection> {
        self.decide(id, |state| {
            let known = intake::require_existing(state, id)?;
            let ballot = intake::Ballot {
                step: step.parse().unwrap(),
                block: None,
                by: approver(),
                plan_hash: known.compiled().map(|compiled| compiled.deterministic_hash),
                inputs_digest: None,
            };
            intake::approve(known, &ballot, None, now())
        })
        .await
    }

    pub async fn cancel(&self, id: ExecutionId) {
        self.decide(id, |state| {
            intake::cancel(
                intake::require_existing(state, id)?,
                &approver(),
                Some("test"),
                now(),
            )
        })
        .await
        .unwrap();
    }

    /// Requests activation of `bundle` and waits until the verifier has activated it.
    pub async fn activate(&self, bundle: &Bundle) {
        let aggregate = AggregateId::policy(workspace());
        let history = self
            .journal
            .load(&aggregate, ReadConsistency::Confirmed)
            .await
            .unwrap();
        let state = Policy::fold(history.iter().map(|(_, recorded)| recorded));
        let by = actor("root", &["policy.activate"]);
        let (events, hash) = policy::request_activation(&state, bundle, &by, now()).unwrap();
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
        self.ask_to_install(shop(), EventName::SkillInstalled).await;
    }

    /// Requests an installation and waits for its result, an event named `answer`.
    pub async fn ask_to_install(
        &self,
        manifest: SkillManifest,
        answer: EventName,
    ) -> RecordedEvent {
        let root = actor("root", &["skill.install"]);
        self.ask_to_install_as(root, None, manifest, answer).await
    }

    pub async fn ask_to_install_as(
        &self,
        by: Actor,
        lowering_reason: Option<&str>,
        manifest: SkillManifest,
        answer: EventName,
    ) -> RecordedEvent {
        let key = manifest.skill.key.parse().unwrap();
        let aggregate = AggregateId::skill(workspace(), &key);
        let install = skill::InstallRequest {
            lowering_reason: lowering_reason.map(str::to_owned),
            key,
            version: manifest.skill.version.parse().unwrap(),
            artifact_digest: manifest.artifact.digest.clone(),
            manifest,
            by,
        };
        let history = self
            .journal
            .load(&aggregate, ReadConsistency::Confirmed)
            .await
            .unwrap();
        let state = Skill::fold(history.iter().map(|(_, recorded)| recorded));
        let (events, _) = skill::request_install(&state, &install, now()).unwrap();
        let asked = events.iter().find_map(|event| match event {
            Event::SkillInstallRequested(asked) => Some(asked.installation_id),
            _ => None,
        });
        assert!(self.append(&aggregate, state.head, events).await);
        // The history also contains the results of earlier installations.
        let answered = |event: &Event| match event {
            Event::SkillInstalled(installed) => Some(installed.installation_id),
            Event::SkillRejected(rejected) => Some(rejected.installation_id),
            _ => None,
        };
        let is_answer = |event: &Event| event.name() == answer && answered(event) == asked;
        self.until_any(&aggregate, is_answer).await
    }

    /// Returns the whole history of an execution.
    pub async fn history(&self, id: ExecutionId) -> Vec<RecordedEvent> {
        let aggregate = AggregateId::execution(workspace(), id);
        let history = self
            .journal
            .load(&aggregate, ReadConsistency::Confirmed)
            .await
            .unwrap();
        history.into_iter().map(|(_, recorded)| recorded).collect()
    }

    /// Waits for an event of the execution.
    pub async fn until(&self, id: ExecutionId, name: EventName) -> RecordedEvent {
        self.until_in(&AggregateId::execution(workspace(), id), name)
            .await
    }

    async fn until_in(&self, aggregate: &AggregateId, name: EventName) -> RecordedEvent {
        self.until_any(aggregate, |event| event.name() == name)
            .await
    }

    /// Waits for an event of any aggregate.
    pub async fn until_anywhere(&self, mut is_wanted: impl FnMut(&Event) -> bool) {
        let beginning = Positions::start();
        let mut tail = self
            .journal
            .tail(&beginning, Scope::Everything)
            .await
            .unwrap();
        let wanted = async { while !is_wanted(&tail.next().await.recorded.unwrap().event) {} };
        tokio::time::timeout(PATIENCE, wanted).await.unwrap();
    }

    pub async fn until_any(
        &self,
        aggregate: &AggregateId,
        is_wanted: impl Fn(&Event) -> bool,
    ) -> RecordedEvent {
        let scope = Scope::Aggregate(aggregate.clone());
        let mut tail = self.journal.tail(&Positions::start(), scope).await.unwrap();
        let wanted = async {
            loop {
                let entry = tail.next().await;
                let recorded = entry.recorded.unwrap();
                if is_wanted(&recorded.event) {
                    return recorded;
                }
            }
        };
        if let Ok(recorded) = tokio::time::timeout(PATIENCE, wanted).await {
            return recorded;
        }
        let history = self
            .journal
            .load(aggregate, ReadConsistency::Confirmed)
            .await
            .unwrap();
        let history: Vec<RecordedEvent> =
            history.into_iter().map(|(_, recorded)| recorded).collect();
        panic!(
            "timed out after {PATIENCE:?} waiting for an event of `{aggregate}`: {:#?}",
            names(&history)
        );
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
        let aggregate = AggregateId::execution(workspace(), id);
        match self.until_any(&aggregate, is_last).await.event {
            Event::StepBlocked(blocked) => blocked.plan_hash,
            event => panic!("expected a block, got {}", event.name()),
        }
    }

    /// Waits for an execution to finish, checks its history, and returns it.
    pub async fn finished(&self, id: ExecutionId) -> Vec<RecordedEvent> {
        let scope = Scope::Aggregate(AggregateId::execution(workspace(), id));
        let mut tail = self.journal.tail(&Positions::start(), scope).await.unwrap();
        let ended = async {
            loop {
                let recorded = tail.next().await.recorded.unwrap();
                let ends = match &recorded.event {
                    Event::PlanRejected(rejected) => rejected.is_final,
                    Event::ExecutionCompleted(_) | Event::ExecutionFailed(_) => true,
                    _ => false,
                };
                if ends {
                    return;
                }
            }
        };
        let ended = tokio::time::timeout(PATIENCE, ended).await;
        let history = self.history(id).await;
        assert!(
            ended.is_ok(),
            "the execution did not finish within {PATIENCE:?}: {:#?}",
            names(&history)
        );
        check(&history);
        history
    }
}

pub fn names(history: &[RecordedEvent]) -> Vec<String> {
    history
        .iter()
        .map(|recorded| match &recorded.event {
            Event::StepStarted(event) => format!(
                "{} {} #{}{}",
                recorded.event.name(),
                event.step_id,
                event.attempt,
                if event.takeover { " takeover" } else { "" }
            ),
            Event::StepCompleted(event) => {
                format!(
                    "{} {} #{}",
                    recorded.event.name(),
                    event.step_id,
                    event.attempt
                )
            }
            Event::StepFailed(event) => format!(
                "{} {} #{} {}",
                recorded.event.name(),
                event.step_id,
                event.attempt,
                event.error_code
            ),
            Event::ExecutionFailed(event) => {
                format!("{} {}", recorded.event.name(), event.error_code.as_str())
            }
            event => event.name().to_string(),
        })
        .collect()
}

/// Checks the invariants of a finished history: it can be folded, and each step completes at most once.
pub fn check(history: &[RecordedEvent]) {
    let state = Execution::fold(history);
    assert!(
        matches!(state, Execution::Valid(_)),
        "{state:?}\n{:#?}",
        names(history)
    );
    let mut ends = std::collections::BTreeSet::new();
    for recorded in history {
        if let Event::StepCompleted(event) = &recorded.event {
            assert!(
                ends.insert(event.step_id.clone()),
                "a step completed twice: {:#?}",
                names(history)
            );
        }
    }
}

pub fn key() -> ed25519_dalek::SigningKey {
    skills::key::keygen([7; 32])
}

/// Returns the default policy bundle with the publisher of `shop` added as trusted.
pub fn trusting() -> Bundle {
    let mut bundle = ::policy::defaults::default_bundle();
    bundle.trust.publishers.push(TrustedPublisher {
        id: "tests".to_owned(),
        provenances: ["source".to_owned()].into(),
        keys: vec![TrustedKey {
            public_key: skills::key::public_key_text(&key().verifying_key()).unwrap(),
            ..TrustedKey::default()
        }],
        ..TrustedPublisher::default()
    });
    bundle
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
    let manifest: SkillManifest = serde_json::from_value(json!({
        "schemaVersion": "1.0.0",
        "skill": { "key": "test.shop", "version": "1.0.0", "entryPoint": "nats:shop" },
        "publisher": { "id": "tests", "provenance": "source" },
        "artifact": { "digest": "a".repeat(64) },
        "compatibility": {
            "contractsSpec": { "minVersion": "1.0.0" },
            "controlPlaneFeature": { "minVersion": "1.0.0" },
        },
        "metadata": { "actions": {
            "look": action("read", "low"),
            "refund": action("money", "medium"),
            "delete": action("irreversible", "high"),
            // The manifest does not declare that the worker deduplicates by key.
            "post": { "input": { "type": "object" }, "output": { "type": "object" }, "effect": "external", "risk": "medium" },
        }},
    }))
    .unwrap();
    skills::signature::sign(&manifest, &key(), skills::signature::Validity::default()).unwrap()
}
