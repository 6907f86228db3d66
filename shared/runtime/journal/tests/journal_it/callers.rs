//! Caller accounts. A reply subject that a caller specifies reaches only its own account, and the inbox
//! acknowledges the messages that it stores.

use std::time::Duration;

use async_nats::HeaderMap;
use bytes::Bytes;
use contracts::caller::CALLER_INBOX_PREFIX;
use contracts::event::EventName;
use futures::StreamExt as _;
use journal::{
    Messaging as _, Streams as _,
    delivery::Message,
    jetstream::{ConnectError, ConnectOptions, Inbox, InstallOptions, install},
    permissions::{CROSS_ACCOUNT_PREFIX, caller_name},
    request::{Reply, skill_subject},
};
use serde_json::{Value, json};
use testkit::{
    nats::{DATA_DIRECTORY, NatsServer},
    user_client::UserClient,
};

use crate::{
    backends::{count, soon},
    broker_permissions::{
        SKILL, acme, assert_cannot_subscribe, assert_cannot_write, broker, connect, empty_broker,
        event_subject, guest, options_of, wanted,
    },
    samples::workspace,
    servers::{request, server_with, server_with_store, stream_config, update_stream},
    starting::unchanged_report,
};

async fn connect_caller(server: &NatsServer, user: &str) -> UserClient {
    let password = format!("{user}-password");
    UserClient::connect(&server.url(), user, &password, CALLER_INBOX_PREFIX).await
}

#[tokio::test]
async fn a_caller_can_only_send_requests_in_its_own_name() {
    let server = broker().await;
    let ada = "ada".parse().unwrap();
    let user = caller_name(&acme(), &ada);
    let mut caller = connect_caller(&server, &user).await;
    let own = "cp.api.acme.ada.intent.submit".to_owned();
    assert!(caller.may_publish(&own).await);
    assert!(caller.may_publish("cp.inbox.acme.ada").await);
    let forbidden = [
        "cp.api.acme.bob.intent.submit",
        "cp.inbox.acme.bob",
        "cp.inbox.acme.ada.x",
        "cp.inbox.globex.ada",
        "cp.refused.acme.ada.1",
        "cp.api.acme.adam.intent.submit",
        "cp.api.globex.ada.intent.submit",
        "cp.api.acme.ada",
        "cp.timer.arm.executor.x",
        "cp.object.x",
        &skill_subject(&acme(), SKILL),
        "$JS.API.STREAM.MSG.GET.CONTROL_PLANE_00",
        "$JS.API.DIRECT.GET.CONTROL_PLANE_00",
        "$SRV.INFO",
        "_INBOX.x",
        "_INBOX_intake.x",
    ];
    assert_cannot_write(&mut caller, &forbidden).await;
    assert!(caller.may_subscribe("_INBOX.x").await);
    let forbidden = [
        "cp.api.>",
        "cp.api.acme.ada.>",
        "controlPlane.>",
        "events.>",
        "$SRV.>",
        "_INBOX_intake.>",
        "_R_.>",
        ">",
    ];
    assert_cannot_subscribe(&mut caller, &forbidden).await;
}

/// Returns reply subjects that do not belong to the caller.
fn elsewhere() -> Vec<String> {
    let mut subjects = vec![
        event_subject(EventName::IntentReceived),
        event_subject(EventName::PolicyActivated),
        "cp.inbox.acme.bob".to_owned(),
        "cp.refused.acme.bob.1".to_owned(),
        "cp.api.acme.bob.intent.submit".to_owned(),
        skill_subject(&acme(), SKILL),
        "$JS.API.STREAM.DELETE.CONTROL_PLANE_00".to_owned(),
    ];
    subjects.extend(["_INBOX.bobs", "_INBOX_executor.x"].map(str::to_owned));
    subjects
}

/// The service has permissions that the caller lacks. Even so, its response goes only to the caller's account,
/// which contains only the caller's own subjects.
#[tokio::test]
async fn a_caller_cannot_redirect_a_service_response() {
    let server = broker().await;
    let intake = connect(&server, "intake").await;
    let mut requests = intake.serve("cp.api.>", "intake").await.unwrap();
    let caller = connect_caller(&server, "acme.ada").await;
    let bob = connect_caller(&server, "acme.bob").await;
    let mut heard_by_bob = bob.client.subscribe("_INBOX.bobs").await.unwrap();
    bob.client.flush().await.unwrap();
    let subject = "cp.api.acme.ada.intent.submit";
    let answer = || Reply {
        headers: Vec::new(),
        payload: Bytes::from_static(b"done"),
    };
    for reply in elsewhere() {
        let requesting = caller.client.publish_with_reply(subject, reply, "x".into());
        requesting.await.unwrap();
        let incoming = soon(requests.next()).await.unwrap();
        assert_eq!(incoming.subject, subject);
        let reply = incoming.reply.as_ref().unwrap();
        assert!(reply.starts_with(CROSS_ACCOUNT_PREFIX));
        incoming.respond(answer()).await.unwrap();
    }
    let requesting = caller.client.request(subject, "x".into());
    let answering = async {
        let request = soon(requests.next()).await.unwrap();
        // None of the earlier responses arrived as a request, from this caller or another.
        assert_eq!(request.subject, subject);
        request.respond(answer()).await.unwrap();
    };
    let (answered, ()) = tokio::join!(requesting, answering);
    assert_eq!(answered.unwrap().payload, "done");
    for stream in intake.streams() {
        assert_eq!(intake.last_sequence(stream).await.unwrap(), 0);
    }
    // Bob receives his own response, and nothing before it.
    let requesting = bob.client.publish_with_reply(
        "cp.api.acme.bob.intent.submit",
        "_INBOX.bobs",
        "bob's".into(),
    );
    requesting.await.unwrap();
    let incoming = soon(requests.next()).await.unwrap();
    incoming.respond(answer()).await.unwrap();
    let heard = soon(heard_by_bob.next()).await.unwrap();
    assert_eq!(heard.payload, "done");
}

/// Inbox messages are acknowledged by the broker itself, which has all permissions.
#[tokio::test]
async fn a_caller_cannot_redirect_an_inbox_acknowledgement() {
    let server = broker().await;
    let intake = connect(&server, "intake").await;
    let caller = connect_caller(&server, "acme.ada").await;
    let subject = "cp.inbox.acme.ada";
    let elsewhere = elsewhere();
    let sent = elsewhere.len();
    for reply in elsewhere {
        let sending = caller.client.publish_with_reply(subject, reply, "x".into());
        sending.await.unwrap();
    }
    caller.client.publish(subject, "last".into()).await.unwrap();
    let inbox = Inbox::open(&options_of(&server, "intake"), acme())
        .await
        .unwrap();
    let mut letters = inbox.consume(Duration::from_secs(15), 16).await.unwrap();
    let mut subjects = Vec::new();
    while subjects.len() <= sent {
        let delivery = soon(letters.next()).await;
        let Message::Inbox { raw, .. } = delivery.message.as_ref() else {
            panic!("{delivery:?}");
        };
        subjects.push(raw.subject.clone());
    }
    assert_eq!(subjects, vec![subject; sent + 1]);
    for stream in intake.streams() {
        assert_eq!(intake.last_sequence(stream).await.unwrap(), 0);
    }
}

/// The broker acknowledges a message that it stores, and rejects others with a reason.
#[tokio::test]
async fn the_inbox_acknowledges_stored_messages() {
    let server = broker().await;
    let caller = connect_caller(&server, "acme.ada").await;
    let publishing = async_nats::jetstream::new(caller.client);
    let subject = "cp.inbox.acme.ada";
    let kept = publishing.publish(subject, "x".into()).await.unwrap();
    assert_eq!(soon(kept.into_future()).await.unwrap().sequence, 1);
    let too_large = vec![b'x'; 128 * 1024 + 1];
    let refused = publishing.publish(subject, too_large.into()).await.unwrap();
    let error = soon(refused.into_future()).await.unwrap_err();
    assert!(
        error.to_string().contains("message size exceeds"),
        "{error}"
    );
    for _ in 1..1_000 {
        let kept = publishing.publish(subject, "x".into()).await.unwrap();
        soon(kept.into_future()).await.unwrap();
    }
    let refused = publishing.publish(subject, "x".into()).await.unwrap();
    let error = soon(refused.into_future()).await.unwrap_err();
    assert!(error.to_string().contains("maximum messages"), "{error}");
}

/// Inboxes do not reserve storage in advance.
#[tokio::test]
async fn a_small_store_has_room_for_the_inboxes_of_many_workspaces() {
    let server = server_with_store("1GB").await;
    let options = ConnectOptions::new(server.url(), "installer");
    let many = || InstallOptions {
        inboxes: (0..20).map(|it| workspace(&format!("w-{it}"))).collect(),
        ..InstallOptions::new(count(1))
    };
    let installed = install(&options, many()).await.unwrap();
    assert_eq!(installed.created.len(), 9 + 2 * 20);

    // `install` updates an inbox that was created by an older version.
    let client = server.client().await;
    let inbox = "CONTROL_PLANE_INBOX_w-0";
    let limits = |config: &Value| [&config["max_msgs"], &config["max_bytes"]].map(Clone::clone);
    let mut older = stream_config(&client, inbox).await;
    let newer = limits(&older);
    (older["max_msgs"], older["max_bytes"]) = (json!(-1), json!(256 * 1024 * 1024));
    update_stream(&client, inbox, &older).await;
    assert!(Inbox::open(&options, workspace("w-0")).await.is_ok());
    let again = install(&options, many()).await.unwrap();
    assert_eq!(again.changed, [inbox]);
    assert_eq!(limits(&stream_config(&client, inbox).await), newer);
    assert!(Inbox::open(&options, workspace("w-0")).await.is_ok());
}

#[tokio::test]
async fn a_store_that_is_too_small_is_rejected_immediately_with_a_fix() {
    let server = server_with_store("10MB").await;
    let options = ConnectOptions::new(server.url(), "installer");
    let installing = install(&options, InstallOptions::new(count(1)));
    let refused = tokio::time::timeout(Duration::from_secs(10), installing).await;
    let error = refused.unwrap().unwrap_err();
    assert!(
        matches!(error, ConnectError::InsufficientStorage { .. }),
        "{error:?}"
    );
    assert!(error.to_string().contains("`max_file_store`"), "{error}");
}

/// A caller gets the same responses whether or not another workspace has pending messages. This holds for every
/// expectation header and for the sequence number of the caller's message.
#[tokio::test]
async fn a_caller_cannot_observe_the_inbox_of_another_workspace() {
    let mut observed = Vec::new();
    for is_busy in [false, true] {
        let server = broker().await;
        if is_busy {
            let ada = async_nats::jetstream::new(connect_caller(&server, "acme.ada").await.client);
            for id in ["one", "two", "three"] {
                let headers = headers(&[("Nats-Msg-Id", id)]);
                let kept = ada.publish_with_headers("cp.inbox.acme.ada", headers, "x".into());
                soon(kept.await.unwrap().into_future()).await.unwrap();
            }
        }
        let eve = connect_caller(&server, "globex.eve").await;
        let mut answers = Vec::new();
        for expected in [
            &[("Nats-Msg-Id", "three")][..],
            &[("Nats-Expected-Last-Msg-Id", "three")],
            &[("Nats-Expected-Last-Msg-Id", "four")],
            &[("Nats-Expected-Last-Sequence", "3")],
            &[("Nats-Expected-Last-Sequence", "4")],
            &[("Nats-Expected-Stream", "CONTROL_PLANE_INBOX_acme")],
            &[("Nats-Expected-Stream", "CONTROL_PLANE_INBOX_nobody")],
            &[
                ("Nats-Expected-Last-Subject-Sequence", "0"),
                (
                    "Nats-Expected-Last-Subject-Sequence-Subject",
                    "cp.inbox.acme.ada",
                ),
            ],
            &[
                ("Nats-Expected-Last-Subject-Sequence", "3"),
                (
                    "Nats-Expected-Last-Subject-Sequence-Subject",
                    "cp.inbox.*.*",
                ),
            ],
            &[],
        ] {
            let headers = headers(expected);
            let requesting =
                eve.client
                    .request_with_headers("cp.inbox.globex.eve", headers, "x".into());
            let answer = soon(requesting).await.unwrap();
            answers.push(String::from_utf8(answer.payload.to_vec()).unwrap());
        }
        observed.push(answers);
    }
    assert_eq!(observed[0], observed[1]);
    // These responses come from the broker, and some messages were accepted.
    let all = observed[0].join("\n");
    assert!(all.contains("CONTROL_PLANE_INBOX_globex"), "{all}");
    assert!(all.contains("error"), "{all}");
    assert!(!all.contains("acme"), "{all}");
}

fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
    let mut headers = HeaderMap::new();
    for (name, value) in pairs {
        headers.insert(*name, *value);
    }
    headers
}

/// Older logs have one inbox for all workspaces. It is removed only when it is empty, so that no message is
/// lost.
#[tokio::test]
async fn the_legacy_shared_inbox_is_replaced_once_it_is_empty() {
    let server = empty_broker().await;
    let installer = guest(&server, "installer").await;
    let (client, inbox) = (&installer.client, "CONTROL_PLANE_INBOX");
    let settings = json!({
        "name": "CONTROL_PLANE_INBOX", "subjects": ["cp.inbox.>"], "retention": "workqueue",
        "no_ack": true, "max_bytes": 1_000_000, "discard": "new",
    });
    let create = format!("$JS.API.STREAM.CREATE.{inbox}");
    request(client, &create, settings.to_string()).await;
    let caller = connect_caller(&server, "acme.ada").await;
    caller
        .client
        .publish("cp.inbox.acme.ada", "x".into())
        .await
        .unwrap();
    caller.client.flush().await.unwrap();
    let options = options_of(&server, "installer");
    let refused = install(&options, wanted()).await;
    assert!(
        matches!(refused, Err(ConnectError::SharedInbox { waiting: 1 })),
        "{refused:?}"
    );
    // The old inbox keeps its subjects, so that it can still be drained.
    let mut settings = stream_config(client, inbox).await;
    assert_eq!(settings["subjects"], json!(["cp.inbox.>"]));
    settings["max_age"] = json!(100_000_000);
    settings["duplicate_window"] = json!(100_000_000);
    update_stream(client, inbox, &settings).await;
    let done = loop {
        match install(&options, wanted()).await {
            Ok(done) => break done,
            Err(error) => assert!(matches!(error, ConnectError::SharedInbox { waiting: 1 })),
        }
    };
    assert_eq!(done.removed, ["CONTROL_PLANE_INBOX"]);
    assert!(
        done.created
            .contains(&"CONTROL_PLANE_INBOX_acme".to_owned())
    );
    let again = install(&options, wanted()).await;
    assert_eq!(again.unwrap(), unchanged_report(1));
    let publishing = async_nats::jetstream::new(caller.client);
    let kept = publishing.publish("cp.inbox.acme.ada", "x".into()).await;
    assert_eq!(
        soon(kept.unwrap().into_future()).await.unwrap().stream,
        "CONTROL_PLANE_INBOX_acme"
    );
}

/// With a single shared account, a caller could choose where its acknowledgement is stored.
#[tokio::test]
async fn installation_fails_on_a_broker_with_a_single_account() {
    for permissions in ["", "permissions: { publish: \"$JS.API.>\" }"] {
        let config = format!(
            "listen: \"127.0.0.1:-1\"\njetstream {{ store_dir: \"{DATA_DIRECTORY}\" }}\n\
             authorization {{ users: [ {{ user: installer, password: installer-password, \
             {permissions} }} ] }}\n"
        );
        let server = server_with(config).await;
        let refused = install(&options_of(&server, "installer"), wanted()).await;
        assert!(
            matches!(refused, Err(ConnectError::SingleAccount)),
            "{refused:?}"
        );
    }
}
