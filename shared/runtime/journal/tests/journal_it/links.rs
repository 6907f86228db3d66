//! Connections over network links that are slow, unresponsive or broken.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use contracts::position::StreamId;
use journal::{
    Connection as _, Messaging as _, Streams as _,
    jetstream::{ConnectOptions, JetStreamJournal},
    permissions::inbox_prefix,
    request::{Reply, Request, RequestError, skill_subject},
};
use testkit::{relay::Relay, user_client::UserClient};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use crate::{
    backends::World,
    broker_permissions::{SKILL, acme, broker, connect},
};

/// The time within which an unresponsive peer must be dropped and another address used. The configured timeouts add
/// up to between 9 and 14 s, and a busy machine takes longer.
const LEFT_WITHIN: Duration = Duration::from_secs(18);

async fn service(url: String) -> JetStreamJournal {
    let options = ConnectOptions::new(url, "service");
    JetStreamJournal::connect(&options).await.unwrap()
}

fn empty_request(subject: &str, timeout: Duration) -> Request {
    Request {
        subject: subject.to_owned(),
        headers: Vec::new(),
        payload: Bytes::new(),
        timeout,
        dedicated_connection: false,
    }
}

#[tokio::test]
async fn the_client_fails_over_from_an_unresponsive_broker() {
    let world = World::one_server(1).await;
    let server = world.server();
    let wires = [
        Relay::start(&server.url()).await,
        Relay::start(&server.url()).await,
    ];
    let url = wires.each_ref().map(Relay::url).join(",");
    let journal = service(url).await;
    let epoch = journal.epoch();
    wires.iter().find(|wire| wire.is_used()).unwrap().stall();
    let reconnected = timeout(LEFT_WITHIN, journal.reconnected(epoch)).await;
    assert!(
        reconnected.is_ok(),
        "still connected to the unresponsive address"
    );
    journal.last_sequence(StreamId::Catalogue).await.unwrap();
}

/// The worker's host disappears without closing its connection. The broker must stop sending calls to it.
#[tokio::test]
async fn the_broker_disconnects_an_unresponsive_worker() {
    let server = broker().await;
    let wire = Relay::start(&server.url()).await;
    let inbox = inbox_prefix("worker");
    let worker = UserClient::connect(&wire.url(), "worker", "worker-password", &inbox).await;
    let subject = skill_subject(&acme(), SKILL);
    let _answering = worker.respond(&subject, |_, _| b"done".to_vec()).await;
    let executor = connect(&server, "executor").await;
    let call = empty_request(&subject, Duration::from_millis(500));
    while executor.request(call.clone()).await.is_err() {}

    wire.stall();
    let left = async {
        while !matches!(
            executor.request(call.clone()).await,
            Err(RequestError::NoResponders { .. })
        ) {}
    };
    let left = timeout(LEFT_WITHIN, left).await;
    assert!(
        left.is_ok(),
        "calls are still routed to the unresponsive worker"
    );
}

#[tokio::test]
async fn the_caller_is_notified_when_a_worker_reconnects() {
    let server = broker().await;
    let wire = Relay::start(&server.url()).await;
    let inbox = inbox_prefix("worker");
    let worker = UserClient::connect(&wire.url(), "worker", "worker-password", &inbox).await;
    let subject = skill_subject(&acme(), SKILL);
    let _answering = worker.respond(&subject, |_, _| b"done".to_vec()).await;
    let executor = connect(&server, "executor").await;
    let call = empty_request(&subject, Duration::from_secs(1));
    while executor.request(call.clone()).await.is_err() {}

    let lost = executor.response_lost(&subject, Instant::now());
    let quiet = timeout(Duration::from_secs(5), lost).await;
    assert!(
        quiet.is_err(),
        "a loss was reported although no connection changed"
    );
    let lost = async {
        tokio::join!(executor.response_lost(&subject, Instant::now()), async {
            wire.cut();
        });
    };
    timeout(LEFT_WITHIN, lost)
        .await
        .expect("the lost connection was not reported");
    // A lost connection of another skill's worker must not be reported.
    let other = skill_subject(&acme(), "another");
    let others = async {
        tokio::join!(executor.response_lost(&other, Instant::now()), async {
            wire.cut();
        });
    };
    assert!(timeout(Duration::from_secs(5), others).await.is_err());
}

/// Requests are constantly in flight, for a few milliseconds each, while endpoints start and stop.
#[tokio::test]
async fn an_endpoint_that_stops_loses_no_request() {
    const ROUNDS: usize = 30;
    let world = World::one_server(1).await;
    let server = world.server();
    let wire = Relay::start(&server.url()).await;
    wire.delay(Duration::from_millis(2));
    let serving = service(wire.url()).await;
    let requester = Arc::new(service(server.url()).await);
    let mut answered = 0;
    for round in 0..ROUNDS {
        let subject = format!("cp.api.stopping.{round}");
        let mut requests = serving.serve(&subject, "queue").await.unwrap();
        let mut in_flight = JoinSet::new();
        let call = empty_request(&subject, Duration::from_secs(5));
        let calls = async {
            for _ in 0..100 {
                let (requester, call) = (Arc::clone(&requester), call.clone());
                in_flight.spawn(async move { requester.request(call).await });
                sleep(Duration::from_micros(100)).await;
            }
        };
        let answering = async {
            let first = requests.next().await.unwrap();
            first.respond(Reply::default()).await.unwrap();
            requests.drain().await;
            while let Some(request) = requests.next().await {
                request.respond(Reply::default()).await.unwrap();
            }
        };
        tokio::join!(calls, answering);
        while let Some(result) = in_flight.join_next().await {
            match result.unwrap() {
                Ok(_) => answered += 1,
                Err(RequestError::NoResponders { .. }) => {}
                Err(error) => panic!("round {round}: {error}"),
            }
        }
    }
    assert!(answered > ROUNDS, "no requests were in flight: {answered}");
}
