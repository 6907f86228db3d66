//! The projection inside the projector's process, on a real broker.

use std::{net::SocketAddr, process::Command, sync::Arc};

use edge::config::names;
use journal::{
    Streams as _,
    archive::WindowSize,
    delivery::{ConsumerSpec, execution_consumers},
    jetstream::{ConnectOptions, InstallOptions, JetStreamJournal, install},
    layout::StreamCount,
};
use serde_json::json;
use testkit::{
    http,
    nats::{DATA_DIRECTORY, NatsServer, ServerOptions},
    postgres::Postgres,
    principals::{entry, token},
    process::{Process, WAIT_TIMEOUT, binary},
    sandbox::Sandbox,
    time::poll,
};
use tokio::task::JoinSet;

use super::support::{Client, Replica, append, append_completed, history, metric};
use crate::deciders::kit::{assist, given_blocked};

const PASSWORD: &str = "hunter2-hunter2";

async fn install_log(broker: &NatsServer) -> Arc<JetStreamJournal> {
    let options = ConnectOptions::new(broker.url(), "intake");
    let wanted = InstallOptions {
        archive_window: WindowSize::try_new(16).unwrap(),
        ..InstallOptions::new(StreamCount::ONE)
    };
    install(&options, wanted).await.unwrap();
    Arc::new(JetStreamJournal::connect(&options).await.unwrap())
}

/// Acknowledges events as the other services would, so that they can be archived.
async fn acknowledge_everything(log: &JetStreamJournal) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    for (service, purpose, event) in execution_consumers() {
        let spec = ConsumerSpec::events(service, purpose, [event]);
        let mut deliveries = log.consume(spec).await.unwrap();
        tasks.spawn(async move {
            loop {
                deliveries.next().await.handle.ack().await.unwrap();
            }
        });
    }
    tasks
}

fn projector(name: &str, files: &Sandbox, broker: &NatsServer, url: &str) -> Process {
    let principals = json!({ "principals": [entry("rita", "user", "acme", &["execution.read"])] });
    let mut command = Command::new(binary("projector"));
    command
        .env(names::NATS_URL, broker.url())
        .env(names::LISTEN, "127.0.0.1:0")
        .env(names::LOG, "debug,sqlx=trace,async_nats=warn")
        .env(
            names::PRINCIPALS_FILE,
            files.write("principals.json", &principals),
        )
        .env(
            names::DATABASE_URL,
            format!("sqlite://{}", files.path("read.db").display()),
        )
        .env(
            names::ARCHIVER_PASSWORD_FILE,
            files.write("archiver", "unused"),
        )
        .env(names::LIVE_EVENTS, "5")
        .env(names::LIVE_AGE, "0s")
        .env(
            names::POSTGRES_URL_FILE,
            files.write("url", &format!("{url}\n")),
        );
    files.spawn(name, command)
}

/// Waits until the projector is ready and lists `count` executions.
async fn assert_serves(address: SocketAddr, count: usize) {
    let head = format!(
        "GET /v1/executions HTTP/1.1\r\nhost: test\r\nconnection: close\r\nauthorization: Bearer {}\r\n\r\n",
        token("rita")
    );
    poll("the list of executions", async || {
        let list = http::raw(address, &head, b"").await;
        let is_ready = http::get(address, "/readyz").await.status == 200;
        is_ready
            && list.body["items"]
                .as_array()
                .is_some_and(|it| it.len() == count)
    })
    .await;
}

fn assert_no_password(process: &Process) {
    let leak = process
        .output()
        .into_iter()
        .find(|it| it.contains(PASSWORD));
    assert_eq!(leak, None);
}

#[tokio::test]
async fn the_projector_serves_and_archives_while_postgresql_is_unusable() {
    let (mut server, files) = (Postgres::create().await, Sandbox::default());
    let broker = NatsServer::start(ServerOptions::default()).await;
    let log = install_log(&broker).await;
    let _services = acknowledge_everything(&log).await;
    let world = given_blocked(assist());
    let blocked = world.log.len();
    let slow = history(&world.after_approval("a", "ann").after_success("a"), 0);
    append(&log, &slow[..blocked]).await;
    for number in 1..6 {
        append_completed(&log, number).await;
    }

    let url = server.url_as("projector", PASSWORD, "postgres");
    let malformed = projector("malformed", &files, &broker, &url.replace('@', "/@"));
    malformed.line("percent-encode").await;
    assert!(!malformed.wait(WAIT_TIMEOUT).await.success());
    assert_no_password(&malformed);

    let first = projector("first", &files, &broker, &url);
    let address = first.address().await;
    first.line("check that PostgreSQL is running").await;
    assert_serves(address, 6).await;
    let stream = log.streams()[0];
    let events = log.last_sequence(stream).await.unwrap();
    poll("the lag", async || {
        metric(&http::metrics(address).await, "lag_events") == events
    })
    .await;
    poll("a purge", async || {
        log.size(stream).await.unwrap().messages + 16 <= events
    })
    .await;
    server.restart().await;
    first.line("check the user and password").await;
    let client = Client::connect(&server.url("postgres")).await;
    let user = format!(
        "CREATE USER projector PASSWORD '{PASSWORD}'; GRANT CREATE ON DATABASE postgres TO projector"
    );
    client.run(&user).await;
    client.caught_up(&log).await;
    poll("no lag", async || {
        metric(&http::metrics(address).await, "lag_events") == 0
    })
    .await;

    // The process is killed while its transaction waits for a lock, after it has written other tables.
    let analyst = Client::connect(&server.url("postgres")).await;
    analyst.run("BEGIN; LOCK votes").await;
    append_completed(&log, 6).await;
    client
        .until("SELECT count(*) FROM pg_locks WHERE NOT granted", &["1"])
        .await;
    assert_serves(address, 7).await;
    first.kill9().await;
    analyst.run("COMMIT").await;

    // The next process restores a fold from the archive.
    append(&log, &slow[blocked..]).await;
    let second = projector("second", &files, &broker, &url);
    client.assert_equals_rebuild(&server, &log).await;
    let statuses = client
        .run("SELECT status, count(*) FROM executions GROUP BY 1")
        .await;
    assert_eq!(statuses, ["completed 7"]);
    assert_no_password(&first);
    assert_no_password(&second);
}

#[tokio::test]
async fn a_broker_that_returns_without_its_latest_events_stops_the_projection_until_a_rebuild() {
    let server = Postgres::start().await;
    let mut broker = NatsServer::start(ServerOptions::default()).await;
    let log = install_log(&broker).await;
    let replica = Replica::start(&log, &server.url("postgres"));
    let client = Client::connect(&server.url("postgres")).await;
    append_completed(&log, 1).await;
    append_completed(&log, 2).await;
    client.caught_up(&log).await;
    let before = client.dump().await;

    broker.kill9().await;
    broker
        .restart_with(&format!(
            "jetstream {{ store_dir: \"{DATA_DIRECTORY}-restored\" }}"
        ))
        .await;
    let restored = install_log(&broker).await;
    append_completed(&restored, 1).await;
    replica.until("failing", 1).await;
    append_completed(&restored, 3).await;
    append_completed(&restored, 4).await;
    assert_eq!(client.dump().await, before);

    client.run("DELETE FROM positions").await;
    client.assert_equals_rebuild(&server, &restored).await;
}
