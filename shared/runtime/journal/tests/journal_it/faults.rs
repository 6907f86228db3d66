//! Log failures that a process reports through its readiness check.

use std::time::Duration;

use bytes::Bytes;
use contracts::{event::Service, position::StreamId};
use journal::{
    Journal,
    delivery::ConsumerSpec,
    health::HealthError,
    jetstream::{ConnectOptions, InstallOptions, install},
};
use testkit::nats::{DATA_DIRECTORY, NatsServer, ServerOptions};

use crate::{
    backends::{World, connect, count, make_streams, soon},
    samples::workspace,
    servers::server_with_store,
};

/// The interval between checks. Known failures are reported immediately, so a busy loop would starve other tests of
/// CPU.
const BETWEEN: Duration = Duration::from_millis(50);

/// Polls until the condition holds. No single check is conclusive: the broker needs time to notice some failures,
/// and a slow broker is reported as down.
async fn until(journal: &dyn Journal, condition: impl Fn(Option<HealthError>) -> bool) {
    let polling = async {
        while !condition(journal.health_error().await) {
            tokio::time::sleep(BETWEEN).await;
        }
    };
    soon(polling).await;
}

fn is_down(error: Option<HealthError>) -> bool {
    matches!(error, Some(HealthError::Down(_)))
}

#[tokio::test]
async fn a_healthy_log_reports_no_failure() {
    for world in [World::one_server(4).await, World::three_servers(2).await] {
        let journal = world.journal().await;
        until(&*journal, |error| error.is_none()).await;
        // The check stores no messages.
        for stream in journal.streams() {
            assert_eq!(journal.last_sequence(stream).await.unwrap(), 0);
        }
    }
}

#[tokio::test]
async fn an_unreachable_broker_and_disabled_jetstream_are_reported() {
    let mut world = World::one_server(1).await;
    let journal = world.journal().await;
    let server = world.server_mut();
    server.kill9().await;
    until(&*journal, |it| it == Some(HealthError::Unreachable)).await;
    server.restart_with("").await;
    until(&*journal, is_down).await;
    assert!(journal.is_connected());
    server.kill9().await;
    let again = format!("jetstream {{ store_dir: \"{DATA_DIRECTORY}\" }}\n");
    server.restart_with(&again).await;
    until(&*journal, |error| error.is_none()).await;
}

#[tokio::test]
async fn a_cluster_that_lost_its_quorum_is_reported() {
    let world = World::three_servers(1).await;
    let journal = world.journal().await;
    let World::Three { mut cluster, .. } = world else {
        panic!("this test requires three servers");
    };
    until(&*journal, |error| error.is_none()).await;
    for server in &cluster.servers[1..] {
        server.kill9().await;
    }
    until(&*journal, is_down).await;
    cluster.servers[1].restart().await;
    until(&*journal, |error| error.is_none()).await;
}

#[tokio::test]
async fn a_full_store_is_reported() {
    let server = server_with_store("80MB").await;
    make_streams(&server.url(), 1, 1).await;
    let journal = connect(&server.url(), count(1)).await;
    until(&*journal, |error| error.is_none()).await;
    let mut number = 0_u32;
    // When the disk is full, storing an object is retried for a while, but the failure is reported immediately.
    while journal.health_error().await != Some(HealthError::Full(StreamId::Log(0))) {
        assert!(number < 100, "the store never filled up");
        number += 1;
        let mut bytes = vec![0; 8 * 1024 * 1024];
        bytes[..4].copy_from_slice(&number.to_be_bytes());
        let putting = journal.put_object(Bytes::from(bytes));
        let _ = tokio::time::timeout(Duration::from_secs(2), putting).await;
    }
}

#[tokio::test]
async fn a_deleted_consumer_that_cannot_be_recreated_is_reported() {
    const INBOX: &str = "CONTROL_PLANE_INBOX_acme";
    let server = NatsServer::start(ServerOptions::default()).await;
    let options = ConnectOptions::new(server.url(), "installer");
    let wanted = InstallOptions {
        inboxes: [workspace("acme")].into(),
        ..InstallOptions::new(count(1))
    };
    install(&options, wanted.clone()).await.unwrap();
    let journal = connect(&server.url(), count(1)).await;
    let spec = ConsumerSpec::inbox(Service::Intake, workspace("acme"));
    let consuming = journal.consume(spec).await.unwrap();
    until(&*journal, |error| error.is_none()).await;
    let jetstream = async_nats::jetstream::new(server.client().await);
    jetstream.delete_stream(INBOX).await.unwrap();
    until(&*journal, |it| it == Some(HealthError::ConsumerMissing)).await;
    install(&options, wanted).await.unwrap();
    until(&*journal, |error| error.is_none()).await;
    consuming.stop().await.unwrap();
}

#[tokio::test]
async fn a_deleted_stream_is_reported() {
    let world = World::one_server(2).await;
    let journal = world.journal().await;
    let jetstream = async_nats::jetstream::new(world.raw_client().await.unwrap());
    for (name, stream) in [
        ("CONTROL_PLANE_TIMERS", None),
        ("CONTROL_PLANE_CATALOGUE", Some(StreamId::Catalogue)),
        ("CONTROL_PLANE_01", Some(StreamId::Log(1))),
    ] {
        jetstream.delete_stream(name).await.unwrap();
        until(&*journal, |it| it == Some(HealthError::Down(stream))).await;
    }
}

#[tokio::test]
async fn a_consumer_that_responds_again_is_not_missing_even_if_recreating_it_failed() {
    const INBOX: &str = "CONTROL_PLANE_INBOX_acme";
    let config = |denied: &str| {
        format!(
            "jetstream {{ store_dir: \"{}\" }}\nno_auth_user: admin\naccounts {{ LOG {{ jetstream: enabled, users: [\n\
         {{ user: admin }}\n{{ user: service, password: service, permissions: {{ publish: {{ deny: \"{denied}\" }} }} }}\n] }} }}\n",
            testkit::nats::DATA_DIRECTORY
        )
    };
    let mut server = NatsServer::start(ServerOptions {
        config: config("nothing"),
        sync_always: false,
    })
    .await;
    let options = ConnectOptions::new(server.url(), "service").credentials("service", "service");
    let wanted = InstallOptions {
        inboxes: [workspace("acme")].into(),
        ..InstallOptions::new(count(1))
    };
    install(&options, wanted.clone()).await.unwrap();
    let journal = journal::jetstream::JetStreamJournal::connect(&options)
        .await
        .unwrap();
    let journal: &dyn Journal = &journal;
    let spec = || ConsumerSpec::inbox(Service::Intake, workspace("acme"));
    let _consuming = journal.consume(spec()).await.unwrap();
    server.kill9().await;
    server
        .restart_with(&config("$JS.API.CONSUMER.CREATE.>"))
        .await;
    async_nats::jetstream::new(server.client().await)
        .delete_stream(INBOX)
        .await
        .unwrap();
    until(journal, |it| it == Some(HealthError::ConsumerMissing)).await;
    install(&options, wanted).await.unwrap();
    let other = connect(&server.url(), count(1)).await;
    let _recreated = other.consume(spec()).await.unwrap();
    until(journal, |error| error.is_none()).await;
}
