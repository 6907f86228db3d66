//! Faults of the log that a process reports through its readiness check.

use std::time::Duration;

use bytes::Bytes;
use contracts::{event::Service, position::StreamId};
use journal::{
    Journal,
    delivery::ConsumerSpec,
    fault::Fault,
    jetstream::{ConnectOptions, InstallOptions, install},
};
use testkit::nats::{DATA_DIRECTORY, NatsServer, ServerOptions};

use crate::{
    samples::workspace,
    world::{World, connect, count, make_streams, soon},
};

/// The pause between two checks. Known faults are reported at once, so a loop without a pause would take the
/// machine from other tests.
const BETWEEN: Duration = Duration::from_millis(50);

/// Checks until the condition holds. The broker needs time to notice some faults, and a check reports a broker
/// that responds late as down, so no single check is conclusive.
async fn until(journal: &dyn Journal, is_so: impl Fn(Option<Fault>) -> bool) {
    let asking = async {
        while !is_so(journal.fault().await) {
            tokio::time::sleep(BETWEEN).await;
        }
    };
    soon(asking).await;
}

#[tokio::test]
async fn a_log_that_can_be_worked_with_has_no_fault() {
    for world in [World::one_server(4).await, World::three_servers(2).await] {
        let journal = world.journal().await;
        until(&*journal, |fault| fault.is_none()).await;
        // The check stores no messages.
        for stream in journal.streams() {
            assert_eq!(journal.last_sequence(stream).await.unwrap(), 0);
        }
    }
}

#[tokio::test]
async fn a_broker_that_is_gone_and_one_without_jetstream() {
    let mut server = NatsServer::start(ServerOptions::default()).await;
    make_streams(&server.url(), 1, 1).await;
    let journal = connect(&server.url(), count(1)).await;
    server.kill9().await;
    until(&*journal, |fault| fault == Some(Fault::Unreachable)).await;
    server.restart_with("").await;
    until(&*journal, |fault| matches!(fault, Some(Fault::Down(_)))).await;
    assert!(journal.is_connected());
    server.kill9().await;
    let again = format!("jetstream {{ store_dir: \"{DATA_DIRECTORY}\" }}\n");
    server.restart_with(&again).await;
    until(&*journal, |fault| fault.is_none()).await;
}

#[tokio::test]
async fn a_cluster_of_three_that_lost_two() {
    let world = World::three_servers(1).await;
    let journal = world.journal().await;
    let World::Three { mut cluster, .. } = world else {
        panic!("three servers were asked for");
    };
    until(&*journal, |fault| fault.is_none()).await;
    for server in &cluster.servers[1..] {
        server.kill9().await;
    }
    until(&*journal, |fault| matches!(fault, Some(Fault::Down(_)))).await;
    cluster.servers[1].restart().await;
    until(&*journal, |fault| fault.is_none()).await;
}

#[tokio::test]
async fn a_store_that_is_full() {
    let config = format!("jetstream {{ store_dir: \"{DATA_DIRECTORY}\", max_file_store: 80MB }}\n");
    let options = ServerOptions {
        config,
        sync_always: false,
    };
    let server = NatsServer::start(options).await;
    make_streams(&server.url(), 1, 1).await;
    let journal = connect(&server.url(), count(1)).await;
    until(&*journal, |fault| fault.is_none()).await;
    let mut number = 0_u32;
    // Storing an object is retried for a while when the disk is full, but the fault is reported at once.
    while journal.fault().await != Some(Fault::Full(StreamId::Log(0))) {
        assert!(number < 100, "the store does not fill up");
        number += 1;
        let mut bytes = vec![0; 8 * 1024 * 1024];
        bytes[..4].copy_from_slice(&number.to_be_bytes());
        let putting = journal.put_object(Bytes::from(bytes));
        let _ = tokio::time::timeout(Duration::from_secs(2), putting).await;
    }
}

#[tokio::test]
async fn a_consumer_that_is_gone_and_cannot_be_made_again() {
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
    until(&*journal, |fault| fault.is_none()).await;
    let jetstream = async_nats::jetstream::new(server.client().await);
    jetstream.delete_stream(INBOX).await.unwrap();
    until(&*journal, |fault| fault == Some(Fault::Unheard)).await;
    install(&options, wanted).await.unwrap();
    until(&*journal, |fault| fault.is_none()).await;
    consuming.stop().await.unwrap();
}

#[tokio::test]
async fn a_stream_that_is_gone() {
    let world = World::one_server(2).await;
    let journal = world.journal().await;
    let jetstream = async_nats::jetstream::new(world.raw_client().await.unwrap());
    for (name, stream) in [
        ("CONTROL_PLANE_TIMERS", None),
        ("CONTROL_PLANE_CATALOGUE", Some(StreamId::Catalogue)),
        ("CONTROL_PLANE_01", Some(StreamId::Log(1))),
    ] {
        jetstream.delete_stream(name).await.unwrap();
        until(&*journal, |fault| fault == Some(Fault::Down(stream))).await;
    }
}
