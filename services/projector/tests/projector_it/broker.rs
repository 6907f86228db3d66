//! The projector as a process on a real broker, with repeated kills.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    time::Duration,
};

use contracts::plan::Mode;
use edge::config::names;
use journal::{
    Journal,
    jetstream::{ConnectOptions, InstallOptions, JetStreamJournal, install},
    layout::StreamCount,
};
use policy::defaults::default_bundle;
use tempfile::TempDir;
use testkit::{
    nats::{NatsServer, ServerOptions},
    process::{LOG_FILTER, Process, binary},
};

use super::{
    in_process::{Caller, READER, principals},
    queries::{connect, items},
    story::{Story, chained, echo, faulty},
};

const STREAMS: u8 = 4;

pub struct Broker {
    pub server: NatsServer,
    pub journal: Arc<dyn Journal>,
    pub directory: TempDir,
    install: InstallOptions,
}

/// Waits for a process to log `running`, and returns its address.
pub async fn address(process: &Process) -> SocketAddr {
    let line = process.line("running").await;
    let (_, rest) = line.split_once("address=").unwrap();
    let address = rest.split_whitespace().next().unwrap();
    address.parse().unwrap()
}

pub async fn terminate(process: &Process) {
    process.term();
    assert!(process.wait(Duration::from_secs(20)).await.success());
}

fn options(server: &NatsServer, streams: StreamCount) -> ConnectOptions {
    ConnectOptions::new(server.url(), "intake").streams(streams)
}

impl Broker {
    pub async fn start() -> Self {
        let streams = StreamCount::try_new(STREAMS).unwrap();
        Self::with(InstallOptions::new(streams)).await
    }

    pub async fn with(wanted: InstallOptions) -> Self {
        let server = NatsServer::start(ServerOptions::default()).await;
        let options = options(&server, wanted.streams);
        install(&options, wanted.clone()).await.unwrap();
        let journal = JetStreamJournal::connect(&options).await.unwrap();
        Self {
            server,
            journal: Arc::new(journal),
            directory: tempfile::tempdir().unwrap(),
            install: wanted,
        }
    }

    /// Returns a writer for the log, in which the default policy is active.
    pub async fn story(&self) -> Story {
        let story = Story::new(Arc::clone(&self.journal));
        story.activate(&default_bundle()).await;
        story
    }

    /// Creates any missing streams.
    async fn install(&self) {
        let options = options(&self.server, self.install.streams);
        install(&options, self.install.clone()).await.unwrap();
    }

    fn database(&self) -> PathBuf {
        self.directory.path().join("read.db")
    }

    pub fn projector(&self, name: &str) -> Process {
        self.projector_with(name, &self.database(), &[])
    }

    pub fn projector_with(
        &self,
        name: &str,
        database: &Path,
        settings: &[(&str, String)],
    ) -> Process {
        let mut command = Command::new(binary("projector"));
        command
            .env(names::NATS_URL, self.server.url())
            .env(names::STREAMS, self.install.streams.get().to_string())
            .env(names::LOG, LOG_FILTER)
            .env(names::PRINCIPALS_FILE, principals(self.directory.path()))
            .env(
                names::DATABASE_URL,
                format!("sqlite://{}", database.display()),
            )
            .envs(settings.iter().map(|(name, value)| (name, value)));
        Process::spawn(
            name,
            command,
            &self.directory.path().join(format!("{name}.log")),
        )
    }

    /// Waits for a process to log `running`, and returns a client for it.
    pub async fn caller(process: &Process) -> Caller {
        Caller::new(address(process).await, READER)
    }

    /// Returns the event count and the first and last sequence of each stream in the read model.
    pub async fn stored_in(database: &Path) -> BTreeMap<String, (i64, i64, i64)> {
        let mut connection = connect(database).await;
        let rows: Vec<(String, i64, i64, i64)> = sqlx::query_as(
            "SELECT stream, COUNT(*), MIN(sequence), MAX(sequence) FROM events GROUP BY stream",
        )
        .fetch_all(&mut connection)
        .await
        .unwrap();
        rows.into_iter()
            .map(|(stream, count, first, last)| (stream, (count, first, last)))
            .collect()
    }
}

#[tokio::test]
async fn repeated_kills_neither_lose_nor_duplicate_events() {
    let broker = Broker::start().await;
    let story = broker.story().await;
    let mut all = Vec::new();
    for round in 0..6 {
        let projector = broker.projector(&format!("projector-{round}"));
        for (mode, steps) in [
            (Mode::Autonomous, echo()),
            (Mode::Autonomous, chained()),
            (Mode::Autonomous, faulty()),
            (Mode::Assist, echo()),
        ] {
            all.push(story.submitted(mode, &steps).await);
        }
        if round % 2 == 0 {
            // Every second kill happens while the projector is storing events. The others happen at an arbitrary
            // time.
            projector.line("stored").await;
        }
        projector.kill9().await;
    }
    let projector = broker.projector("projector-last");
    let caller = Broker::caller(&projector).await;
    let end = story.end().await;
    let list = caller.list_at(&end).await;
    assert_eq!(list["total"], all.len());
    for (row, id) in items(&list).iter().zip(all.iter().rev()) {
        assert_eq!(row["executionId"], id.to_string());
        assert_eq!(row["status"], story.status(*id).await.as_str());
    }
    terminate(&projector).await;

    let stored = Broker::stored_in(&broker.database()).await;
    let reached: BTreeMap<String, (i64, i64, i64)> = end
        .iter()
        .map(|at| {
            let sequence = i64::try_from(at.sequence).unwrap();
            (at.stream.name(), (sequence, 1, sequence))
        })
        .collect();
    assert_eq!(stored, reached);
}

#[tokio::test]
async fn projection_resumes_after_a_broker_restart() {
    let mut broker = Broker::start().await;
    let story = broker.story().await;
    story.submitted(Mode::Autonomous, &echo()).await;
    let projector = broker.projector("projector");
    let caller = Broker::caller(&projector).await;
    assert_eq!(caller.list(&story).await["total"], 1);

    broker.server.kill9().await;
    broker.server.restart().await;
    let id = story.submitted(Mode::Autonomous, &echo()).await;
    let list = caller.list(&story).await;
    assert_eq!(list["total"], 2);
    let mut feed = caller.events(id).await;
    assert_eq!(feed.all().await.len(), story.events(id).await.len());
}

#[tokio::test]
async fn read_model_from_another_broker_is_rejected() {
    let (first, second) = (Broker::start().await, Broker::start().await);
    let story = first.story().await;
    let projector = first.projector("first");
    let caller = Broker::caller(&projector).await;
    caller
        .ok(&format!("/v1/skill.list?atLeast={}", story.end().await))
        .await;
    terminate(&projector).await;

    std::fs::copy(first.database(), second.database()).unwrap();
    let projector = second.projector("second");
    let ended = projector.wait(Duration::from_secs(20)).await;
    assert!(!ended.success());
    projector.line("the read model is ahead of the log").await;
}

/// While the broker is down, queries are either served from the read model or rejected. Open feeds resume
/// afterward.
#[tokio::test]
async fn queries_and_feeds_survive_a_broker_outage() {
    let mut broker = Broker::start().await;
    let story = broker.story().await;
    let id = story.submitted(Mode::Assist, &echo()).await;
    let before = story.end().await;
    let projector = broker.projector("projector");
    let caller = Broker::caller(&projector).await;
    let list = format!("/v1/executions?atLeast={before}");
    assert_eq!(caller.ok(&list).await["total"], 1);
    let mut feed = caller.events(id).await;
    feed.some(5).await;

    let get = format!("/v1/executions/{id}");
    broker.server.kill9().await;
    projector.line("lost the connection to the broker").await;
    let (status, ready) = caller.get("/readyz").await;
    assert_eq!(status, 503);
    assert!(ready["reasons"]["log"].is_string(), "{ready}");
    assert_eq!(caller.get("/healthz").await.0, 200);
    assert_eq!(caller.ok(&list).await["total"], 1);
    caller.get_fails(&get, 503, "LOG_UNAVAILABLE").await;
    // These queries run while the broker restarts. Each is either answered correctly or rejected.
    let requests = (0..16).map(|_| caller.get(&get));
    let (responses, ()) =
        tokio::join!(futures::future::join_all(requests), broker.server.restart());
    for response in &responses {
        match response.0 {
            200 => assert_eq!(response.1["execution"]["status"], "blocked"),
            _ => Caller::refused(response, 503, "LOG_UNAVAILABLE"),
        }
    }

    story.approve(id, "say").await;
    story.finish(id).await;
    assert_eq!(feed.all().await.len(), 4);
    let list = caller.list(&story).await;
    assert_eq!(list["items"][0]["status"], "completed");
    assert_eq!(caller.get("/readyz").await.0, 200);
}

/// A broker may restart with a different or older log. The projector must not continue from its positions in the
/// original log.
#[tokio::test]
async fn projector_exits_if_the_log_was_replaced_during_an_outage() {
    let mut broker = Broker::start().await;
    let story = broker.story().await;
    story.submitted(Mode::Autonomous, &echo()).await;
    let projector = broker.projector("projector");
    let caller = Broker::caller(&projector).await;
    caller.list(&story).await;
    let client = broker.server.client().await;
    for stream in broker.journal.streams() {
        let subject = format!("$JS.API.STREAM.DELETE.{}", stream.name());
        client.request(subject, "".into()).await.unwrap();
    }
    broker.install().await;
    broker.server.kill9().await;
    broker.server.restart().await;
    let ended = projector.wait(Duration::from_secs(40)).await;
    assert!(!ended.success());
    projector.line("the read model is ahead of the log").await;
}
