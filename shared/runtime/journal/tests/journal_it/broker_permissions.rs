//! The generated broker configuration. Each user can do everything that its role requires, and nothing else.

use std::time::Duration;

use apidocs::asyncapi;
use bytes::Bytes;
use contracts::{
    canonical::Digest,
    event::{EventName, Service},
    ids::{ExecutionId, Incarnation, WorkspaceId},
    subject::AggregateId,
};
use futures::StreamExt as _;
use journal::{
    Aggregates as _, Connection as _, Messaging as _, Streams as _, Timers as _,
    append::AppendError,
    archive::PurgeOutcome,
    broker::{Durability, ServerConfig, User},
    delivery::{ConsumerSpec, execution_consumers, triggering_events},
    jetstream::{Archiver, ConnectOptions, InstallOptions, JetStreamJournal, install},
    permissions::{self, OPERATOR, Permissions, SERVERS_QUERY, caller_name, inbox_prefix},
    request::{Reply, Request, skill_subject},
    timer::Timer,
    turn::{Turn, TurnState},
};
use serde_json::Value;
use testkit::{
    nats::{DATA_DIRECTORY, NatsServer},
    user_client::UserClient,
};
use uuid::Uuid;

use crate::{
    backends::{WINDOW, count, live, now, soon},
    durable_timers::{timer, timers},
    samples::{KINDS, append_each, execution, sealed, sized_history, workspace},
    servers::server_with,
    stored::{load, tail_all},
};

const STREAMS: u8 = 2;
pub const SKILL: &str = "refunds";

pub fn acme() -> WorkspaceId {
    workspace("acme")
}

pub fn globex() -> WorkspaceId {
    workspace("globex")
}

pub async fn broker() -> NatsServer {
    let server = empty_broker().await;
    install(&options_of(&server, "installer"), wanted())
        .await
        .unwrap();
    server
}

/// Starts a broker that has users but no streams.
pub async fn empty_broker() -> NatsServer {
    empty_broker_with([]).await
}

/// Like [`empty_broker`], with additional users.
pub async fn empty_broker_with(
    more: impl IntoIterator<Item = (&'static str, Permissions)>,
) -> NatsServer {
    let streams = count(STREAMS);
    let user = |name: &str, permissions: Permissions| User {
        name: name.to_owned(),
        password: format!("{name}-password"),
        permissions,
    };
    let inboxes = wanted().inboxes;
    let mut users: Vec<_> = Service::ALL
        .into_iter()
        .map(|service| {
            let permissions = permissions::for_service(service, streams, &inboxes);
            user(service.as_str(), permissions)
        })
        .collect();
    users.push(user(
        "worker",
        permissions::worker("worker", &acme(), [SKILL]),
    ));
    users.push(user("installer", permissions::installer("installer")));
    users.push(user(OPERATOR, permissions::reader(streams)));
    users.push(user(
        "archiver",
        permissions::archiver("archiver", streams, &wanted().inboxes),
    ));
    for (name, of) in [("events-reader", Some(acme())), ("events-of-all", None)] {
        users.push(user(name, permissions::events_reader(of.as_ref())));
    }
    users.extend(more.into_iter().map(|(name, allowed)| user(name, allowed)));
    let callers = [(acme(), "ada"), (acme(), "bob"), (globex(), "eve")];
    let callers = callers.map(|(workspace, id)| {
        let id = id.parse().unwrap();
        let password = format!("{}-password", caller_name(&workspace, &id));
        journal::broker::Caller::new(&workspace, &id, password)
    });
    let config = ServerConfig {
        encrypts_store: false,
        listen: "127.0.0.1:-1".to_owned(),
        data_directory: DATA_DIRECTORY.to_owned(),
        durability: Durability::Disk,
        tls: None,
        users,
        callers: callers.into(),
    };
    server_with(config.render()).await
}

pub fn wanted() -> InstallOptions {
    InstallOptions {
        inboxes: [acme(), globex()].into(),
        archive_window: WINDOW,
        ..InstallOptions::new(count(STREAMS))
    }
}

pub fn options_of(server: &NatsServer, user: &str) -> ConnectOptions {
    ConnectOptions::new(server.url(), user)
        .credentials(user, format!("{user}-password"))
        .streams(count(STREAMS))
}

pub async fn connect(server: &NatsServer, user: &str) -> JetStreamJournal {
    JetStreamJournal::connect(&options_of(server, user))
        .await
        .unwrap()
}

/// Connects as this user with a raw client, which can send requests that the journal never would.
pub async fn guest(server: &NatsServer, user: &str) -> UserClient {
    let password = format!("{user}-password");
    UserClient::connect(&server.url(), user, &password, &inbox_prefix(user)).await
}

pub fn event_subject(event: EventName) -> String {
    let kind = event.aggregate().as_str();
    format!("controlPlane.acme.{kind}.2a.some-id.1.{event}")
}

/// Checks that a user cannot publish any event, or to any of the other subjects.
pub async fn assert_cannot_write(user: &mut UserClient, others: &[&str]) {
    let events = EventName::ALL.map(event_subject);
    let events = events.iter().map(String::as_str);
    for subject in events.chain(others.iter().copied()) {
        assert!(!user.may_publish(subject).await, "{subject}");
    }
}

pub async fn assert_cannot_subscribe(user: &mut UserClient, subjects: &[&str]) {
    for subject in subjects {
        assert!(!user.may_subscribe(subject).await, "{subject}");
    }
}

#[tokio::test]
async fn a_service_writes_its_own_events_and_no_others() {
    let server = broker().await;
    for service in Service::ALL {
        let mut intruder = guest(&server, service.as_str()).await;
        for event in EventName::ALL {
            let own = event.writers().contains(&service);
            let may = intruder.may_publish(&event_subject(event)).await;
            assert_eq!(may, own, "{service} and {event}");
        }
        for event in ["invented", "intent.received.v2"] {
            let subject = format!("controlPlane.acme.execution.2a.some-id.1.{event}");
            assert!(
                !intruder.may_publish(&subject).await,
                "{service} and {event}"
            );
        }
    }
}

#[tokio::test]
async fn a_service_cannot_use_the_subjects_of_other_roles() {
    let server = broker().await;
    for service in Service::ALL {
        let mut intruder = guest(&server, service.as_str()).await;
        let mut forbidden = vec![
            "$JS.API.STREAM.CREATE.MINE".to_owned(),
            "$JS.API.STREAM.UPDATE.CONTROL_PLANE_00".to_owned(),
            "$JS.API.STREAM.DELETE.CONTROL_PLANE_00".to_owned(),
            "$JS.API.STREAM.PURGE.CONTROL_PLANE_00".to_owned(),
            "$JS.API.STREAM.MSG.DELETE.CONTROL_PLANE_00".to_owned(),
            "$JS.API.CONSUMER.CREATE.CONTROL_PLANE_00".to_owned(),
            "$JS.API.CONSUMER.CREATE.CONTROL_PLANE_TIMERS.mine".to_owned(),
            "$JS.API.CONSUMER.DURABLE.CREATE.CONTROL_PLANE_00.mine".to_owned(),
            format!("cp.timer.due.{service}.acme.execution.2a.some-id.x"),
            "cp.api.acme.ada.intent.submit".to_owned(),
            "_INBOX_stranger.x".to_owned(),
            "events.x".to_owned(),
            "$JS.API.STREAM.MSG.DELETE.CONTROL_PLANE_INBOX_other".to_owned(),
            "$JS.API.STREAM.PURGE.CONTROL_PLANE_ARCHIVE".to_owned(),
            "cp.archive.acme.execution.2a.some-id.1".to_owned(),
            "cp.sealed.CONTROL_PLANE_00.0".to_owned(),
        ];
        if service != Service::Intake {
            forbidden.extend([
                "$JS.API.CONSUMER.CREATE.CONTROL_PLANE_INBOX_acme.intake-inbox".to_owned(),
                "$JS.API.CONSUMER.MSG.NEXT.CONTROL_PLANE_INBOX_acme.intake-inbox".to_owned(),
                "$JS.API.STREAM.MSG.GET.CONTROL_PLANE_INBOX_acme".to_owned(),
                "$JS.API.STREAM.MSG.DELETE.CONTROL_PLANE_INBOX_acme".to_owned(),
            ]);
        }
        for other in Service::ALL.into_iter().filter(|other| *other != service) {
            forbidden.extend([
                format!("$JS.API.CONSUMER.CREATE.CONTROL_PLANE_00.{other}-drive"),
                format!("$JS.API.CONSUMER.DELETE.CONTROL_PLANE_00.{other}-drive"),
                format!("$JS.API.CONSUMER.MSG.NEXT.CONTROL_PLANE_00.{other}-drive"),
                format!("$JS.ACK.CONTROL_PLANE_00.{other}-drive.1.1.1.1.0"),
                format!("_INBOX_{other}.x"),
            ]);
        }
        if service != Service::Executor {
            forbidden.push(skill_subject(&acme(), SKILL));
        }
        if service != Service::Verifier {
            forbidden.push(format!("cp.spent.acme.{}", Digest::of(b"refunds")));
        }
        let wakes_itself = service != Service::Projector;
        for other in Service::ALL {
            if other != service || !wakes_itself {
                forbidden.push(format!("cp.timer.arm.{other}.acme.execution.2a.some-id.x"));
            }
        }
        for subject in forbidden {
            assert!(
                !intruder.may_publish(&subject).await,
                "{service} and {subject}"
            );
        }
        for subject in [
            "controlPlane.>",
            "_INBOX_stranger.>",
            "cp.skill.>",
            "$JS.>",
            ">",
        ] {
            assert!(
                !intruder.may_subscribe(subject).await,
                "{service} and {subject}"
            );
        }
    }
}

#[tokio::test]
async fn a_service_can_do_everything_that_its_role_requires() {
    let server = broker().await;
    for service in Service::ALL {
        let journal = connect(&server, service.as_str()).await;
        let aggregate = execution();
        let own = KINDS
            .into_iter()
            .find(|kind| kind.writers().contains(&service));
        if service == Service::Intake {
            // Only intake queries the size of the backlog.
            journal.backlog().await.unwrap();
        }
        if let Some(kind) = own {
            let large = "x".repeat(400_000);
            let (envelope, recorded) = sealed(&aggregate, None, kind, &large);
            journal.append(&envelope).await.unwrap();
            let stored = load(&journal, &aggregate).await;
            assert_eq!(stored[0].1, recorded);
        }
        let foreign = KINDS
            .into_iter()
            .find(|kind| !kind.writers().contains(&service))
            .unwrap();
        let (envelope, _) = sealed(&execution(), None, foreign, "");
        // The rejection must be immediate, not delayed until the append times out.
        let refused = tokio::time::timeout(Duration::from_secs(1), journal.append(&envelope)).await;
        assert!(matches!(
            refused.unwrap(),
            Err(AppendError::Rejected { .. })
        ));

        if service == Service::Verifier {
            let count = Digest::of(b"refunds");
            let totals = journal.legacy_budget_totals(&acme(), &[count]).await;
            assert!(totals.unwrap().is_empty());
        }
        if service != Service::Projector {
            for (purpose, _) in triggering_events(service) {
                let spec = ConsumerSpec::of(service, *purpose);
                soon(journal.consume(spec).await.unwrap().stop())
                    .await
                    .unwrap();
            }
            let mut deliveries = timers(&journal, service).await;
            let timer = Timer {
                service,
                ..timer(&aggregate, "x", 1, now(), 0)
            };
            journal.arm(&timer).await.unwrap();
            journal.armed(service, &acme(), "x").await.unwrap();
            soon(deliveries.next()).await.handle.ack().await.unwrap();
        }
        for stream in journal.streams() {
            journal.last_sequence(stream).await.unwrap();
            journal.read(stream, 0, 10).await.unwrap();
        }
        assert!(journal.head(&execution()).await.unwrap().is_none());
        if matches!(service, Service::Intake | Service::Projector) {
            let mut tail = tail_all(&journal).await;
            soon(tail.next()).await;
        }
        journal.close().await;
    }
}

#[tokio::test]
async fn a_reader_can_read_but_not_write() {
    let server = broker().await;
    let intake = connect(&server, "intake").await;
    let aggregate = execution();
    let (envelope, _) = sealed(&aggregate, None, EventName::Paused, "");
    intake.append(&envelope).await.unwrap();
    let reader = connect(&server, OPERATOR).await;
    assert_eq!(load(&reader, &aggregate).await.len(), 1);
    let mut tail = tail_all(&reader).await;
    soon(tail.next()).await;
    let mut intruder = guest(&server, OPERATOR).await;
    assert_cannot_write(&mut intruder, &[]).await;
}

/// Services can write and read with their generated permissions, and the archiver can archive and
/// purge.
#[tokio::test]
async fn an_archiver_can_archive_but_not_write_events() {
    let server = broker().await;
    let intake = connect(&server, "intake").await;
    let aggregate = execution();
    let stream = intake.stream_count().stream_of(&aggregate);
    let sizes = vec![0; usize::try_from(WINDOW.get()).unwrap() + 1];
    append_each(&intake, &sized_history(&aggregate, &sizes)).await;
    let mut consuming = Vec::new();
    for (service, purpose, event) in execution_consumers() {
        let spec = ConsumerSpec::events(service, purpose, [event]);
        let service = connect(&server, service.as_str()).await;
        let mut deliveries = service.consume(spec).await.unwrap();
        if event == EventName::Paused {
            for _ in 0..=WINDOW.get() {
                let delivery = soon(deliveries.next()).await;
                delivery.handle.ack().await.unwrap();
            }
        }
        consuming.push(deliveries);
    }
    let options = options_of(&server, "archiver");
    let archiver = Archiver::connect(&options, live(1)).await.unwrap();
    let sealing = archiver.open(stream, 0).await.unwrap();
    sealing.seal().await.unwrap();
    let verified = archiver.verify(stream, 0).await.unwrap();
    let purged = archiver.purge(verified).await.unwrap();
    assert_eq!(purged, PurgeOutcome::UpTo(WINDOW.get()));
    // Every user who may read the log may also read its archive.
    for user in [
        "intake",
        "planner",
        "executor",
        "projector",
        OPERATOR,
        "archiver",
    ] {
        let reader = connect(&server, user).await;
        let loaded = load(&reader, &aggregate).await;
        assert_eq!(loaded.len() as u64, WINDOW.get() + 1);
        assert_eq!(reader.read(stream, 0, 3).await.unwrap().len(), 3);
    }
    let mut intruder = guest(&server, "archiver").await;
    let forbidden = [
        "$JS.API.STREAM.UPDATE.CONTROL_PLANE_ARCHIVE",
        "$JS.API.STREAM.PURGE.CONTROL_PLANE_CATALOGUE",
        "$JS.API.STREAM.PURGE.CONTROL_PLANE_TIMERS",
        "$JS.API.STREAM.UPDATE.CONTROL_PLANE_00",
        "$JS.API.STREAM.DELETE.CONTROL_PLANE_00",
        "$JS.API.STREAM.MSG.DELETE.CONTROL_PLANE_00",
        "$JS.API.STREAM.MSG.DELETE.CONTROL_PLANE_ARCHIVE",
        "$JS.API.CONSUMER.DELETE.CONTROL_PLANE_00.executor-drive-plan-verified",
        "$JS.ACK.CONTROL_PLANE_00.executor-drive-plan-verified.1.1.1.1.0",
        "cp.timer.arm.executor.acme.execution.2a.some-id.x",
        "cp.api.acme.ada.intent.submit",
    ];
    assert_cannot_write(&mut intruder, &forbidden).await;
}

#[tokio::test]
async fn a_worker_can_only_respond_to_its_calls() {
    let server = broker().await;
    let own = skill_subject(&acme(), SKILL);
    let mut worker = guest(&server, "worker").await;
    assert!(worker.may_subscribe(&own).await);
    let forbidden = [
        "cp.skill.>",
        &skill_subject(&acme(), "another"),
        &skill_subject(&globex(), SKILL),
        "cp.api.>",
        "controlPlane.>",
        "_INBOX_executor.>",
    ];
    assert_cannot_subscribe(&mut worker, &forbidden).await;
    let forbidden = [
        own.as_str(),
        "cp.timer.arm.executor.x",
        "cp.object.x",
        "$JS.API.INFO",
        "_INBOX_executor.x",
    ];
    assert_cannot_write(&mut worker, &forbidden).await;

    let mut calls = worker.client.subscribe(own.clone()).await.unwrap();
    worker.client.flush().await.unwrap();
    let executor = connect(&server, "executor").await;
    let requesting = executor.request(Request {
        subject: own,
        headers: Vec::new(),
        payload: Bytes::from_static(b"order 7"),
        timeout: Duration::from_secs(10),
        dedicated_connection: false,
    });
    let answering = async {
        let call = soon(calls.next()).await.unwrap();
        worker
            .client
            .publish(call.reply.unwrap(), "done".into())
            .await
            .unwrap();
    };
    let (reply, ()) = tokio::join!(requesting, answering);
    assert_eq!(
        reply.unwrap(),
        Reply {
            headers: Vec::new(),
            payload: Bytes::from_static(b"done"),
        }
    );
}

#[tokio::test]
async fn an_events_reader_receives_its_workspace_events_and_cannot_publish() {
    let server = broker().await;
    let on = InstallOptions {
        republish: Some(true),
        ..InstallOptions::new(count(STREAMS))
    };
    let changed = install(&options_of(&server, "installer"), on)
        .await
        .unwrap();
    assert_eq!(changed.changed.len(), usize::from(STREAMS) + 1);
    let mut reader = guest(&server, "events-reader").await;
    let mut all = guest(&server, "events-of-all").await;
    let mut heard = reader.client.subscribe("events.acme.>").await.unwrap();
    let mut of_all = all.client.subscribe("events.>").await.unwrap();
    for intruder in [&reader, &all] {
        intruder.client.flush().await.unwrap();
    }
    let intake = connect(&server, "intake").await;
    let padding = AggregateId::task(workspace("global"), contracts::ids::TaskId::of(Uuid::nil()));
    let padding = format!("{}.2.task.declared", padding.prefix());
    let writer = guest(&server, "intake").await;
    writer.client.request(padding, "".into()).await.unwrap();
    let mut stored = Vec::new();
    for name in ["globex", "acme", "global", "acme"] {
        let aggregate = AggregateId::execution(workspace(name), ExecutionId::of(Uuid::new_v4()));
        let (envelope, _) = sealed(&aggregate, None, EventName::Paused, "x");
        intake.append(&envelope).await.unwrap();
        stored.push((name, envelope));
    }
    let described = asyncapi::document();
    let described = described.pointer("/components/schemas/EventHeaders/properties");
    let described = described.and_then(Value::as_object).unwrap();
    for (name, envelope) in &stored {
        let mut subscribers = vec![&mut of_all];
        if *name == "acme" {
            subscribers.push(&mut heard);
        }
        for subscriber in subscribers {
            let message = soon(subscriber.next()).await.unwrap();
            let subject = envelope.subject.to_string();
            let expected = subject.replacen("controlPlane.", "events.", 1);
            assert!(expected.starts_with(&format!("events.{name}.execution.")));
            assert_eq!(message.subject.as_str(), expected);
            assert_eq!(message.payload, envelope.payload);
            let headers = message.headers.unwrap();
            for (name, value) in envelope.headers.iter() {
                assert_eq!(headers.get(name).unwrap().as_str(), value);
            }
            assert_eq!(headers.get("Nats-Subject").unwrap().as_str(), subject);
            for name in described.keys().filter(|name| name.starts_with("Nats-")) {
                assert!(headers.get(name.as_str()).is_some(), "{name}");
            }
        }
    }
    let forbidden = [
        "events.acme.x",
        "cp.api.acme.ada.intent.submit",
        "cp.timer.arm.executor.x",
        "cp.object.x",
        "$JS.API.INFO",
        "$JS.API.STREAM.MSG.GET.CONTROL_PLANE_00",
        "_INBOX_events-reader.x",
    ];
    assert_cannot_write(&mut reader, &forbidden).await;
    assert_cannot_write(&mut all, &forbidden).await;
    let forbidden = ["events.>", "events.globex.>", "events.*.execution.>", ">"];
    assert_cannot_subscribe(&mut reader, &forbidden).await;
    let forbidden = ["controlPlane.>", "cp.>", "$JS.>", "_INBOX.>", ">"];
    assert_cannot_subscribe(&mut all, &forbidden).await;
}

#[tokio::test]
async fn other_writers_can_request_a_turn_from_the_executor() {
    let server = broker().await;
    let executor = connect(&server, "executor").await;
    let mut turns = executor.turns().await.unwrap();
    for writer in ["intake", "planner", "verifier"] {
        let turn = Turn {
            aggregate: execution(),
            writer: Incarnation::of(Uuid::new_v4()),
            state: TurnState::Requested,
        };
        let writing = connect(&server, writer).await;
        writing.announce_turn(&turn).await.unwrap();
        assert_eq!(soon(turns.next()).await, turn, "{writer}");
    }
}

/// The request goes to the broker's system account, and only the archiver may send it.
#[tokio::test]
async fn the_archiver_queries_the_storage_usage_of_each_server() {
    let server = broker().await;
    let options = options_of(&server, "archiver");
    let archiver = Archiver::connect(&options, live(1)).await.unwrap();
    let servers = archiver.servers().await.unwrap();
    assert_eq!(servers.len(), 1, "{servers:?}");
    let known = servers.values().next().unwrap();
    assert!(known.can_store && known.bytes_max > 0, "{known:?}");
    for other in ["intake", OPERATOR, "worker"] {
        let mut intruder = guest(&server, other).await;
        assert!(!intruder.may_publish(SERVERS_QUERY).await, "{other}");
    }
}
