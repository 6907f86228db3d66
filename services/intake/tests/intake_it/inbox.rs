//! Intents queued in the broker's inbox, with intake running as a process.

use std::{collections::BTreeMap, time::Duration};

use contracts::{
    caller::CALLER_INBOX_PREFIX, ids::ExecutionId, problem::Code, subject::AggregateId,
};
use domain::execution::{
    Execution,
    intake::{SubmissionEndpoint, keyed_id},
};
use edge::config::names;
use journal::{
    Streams as _, history::ReadConsistency, inbox::InboxRejection, jetstream::JetStreamJournal,
};
use serde_json::json;
use testkit::{time::soon, user_client::UserClient};

use super::{
    cases::{echo, intent, merged},
    events::event,
    in_process::{ELSEWHERE, WORKSPACE, World, everybody, install_with, options_of},
    process::{hostile_headers, hpub, send_raw},
};

fn subject(who: &str) -> String {
    format!("cp.inbox.{WORKSPACE}.{who}")
}

/// Publishes to the inbox as `who`, without headers.
pub async fn publish(world: &World, who: &str, payload: &str) {
    let message = format!("PUB {} {}\r\n{payload}\r\n", subject(who), payload.len());
    send_raw(world, who, message.as_bytes()).await;
}

/// Publishes to the inbox as `sam`, with these raw header lines.
async fn publish_with(world: &World, headers: &[u8], payload: &str) {
    send_raw(world, "sam", &hpub(&subject("sam"), headers, payload)).await;
}

pub fn echo_event(id: &str) -> String {
    event(id, &intent(echo())).to_string()
}

fn execution(workspace: &str, id: &str) -> ExecutionId {
    let endpoint = SubmissionEndpoint::CloudEvents;
    keyed_id(&workspace.parse().unwrap(), endpoint, "/orders/desk", id)
}

pub async fn received(world: &World, id: &str) {
    let is_there = |state: &Execution| !matches!(state, Execution::NeverReceived);
    let execution = execution(WORKSPACE, id).to_string();
    world.until(&execution, is_there).await;
    assert_eq!(world.count(&execution, "intent.received").await, 1);
}

pub async fn rejections(world: &World) -> Vec<InboxRejection> {
    let options = options_of(world.broker.as_ref().unwrap(), "operator");
    let reader = JetStreamJournal::connect(&options).await.unwrap();
    let workspace = WORKSPACE.parse().unwrap();
    let found = reader.rejections(&workspace, 0, 100).await.unwrap();
    found.into_iter().map(|(_, rejection)| rejection).collect()
}

/// Waits until `count` rejections are stored. Each is logged before it is stored.
async fn until_rejected(world: &World, count: usize) -> Vec<InboxRejection> {
    let waiting = async {
        loop {
            let found = rejections(world).await;
            if found.len() >= count {
                return found;
            }
        }
    };
    soon(waiting).await
}

#[tokio::test]
async fn messages_published_while_intake_is_down_are_consumed_on_startup() {
    let world = World::on_broker().await;
    publish(&world, "sam", &echo_event("1")).await;
    let structured = b"content-type: application/cloudevents+json; charset=UTF-8\r\n";
    publish_with(&world, structured, &echo_event("2")).await;
    let binary = b"Ce-Id: 3\r\nce-source: /orders/desk\r\nce-specversion: 1.0\r\n\
        ce-type: controlPlane.intent.submit\r\ncontent-type: application/json\r\n";
    let three = intent(echo()).to_string();
    publish_with(&world, binary, &three).await;
    // Resend the message, like a producer that received no acknowledgment.
    publish_with(&world, binary, &three).await;
    let _process = world.spawn(&[]);
    for id in ["1", "2", "3"] {
        received(&world, id).await;
    }
    assert_eq!(rejections(&world).await, []);
}

#[tokio::test]
async fn rejected_messages_are_stored_with_the_reason() {
    let world = World::on_broker().await;
    let _process = world.spawn(&[]);
    let whole = event("1", &intent(echo()));
    let changed = |fields| merged(whole.clone(), fields).to_string();
    let mistyped = changed(json!({ "type": "com.example" }));
    let elsewhere = json!({ "data": { "workspaceId": "globex", "text": "?" } });
    let cases = [
        ("sam", "nonsense".to_owned(), Code::InvalidJson),
        ("sam", String::new(), Code::InvalidJson),
        ("sam", mistyped.clone(), Code::InvalidInput),
        ("sam", changed(elsewhere), Code::WorkspaceMismatch),
        ("guest", whole.to_string(), Code::Forbidden),
        ("old", whole.to_string(), Code::Unauthenticated),
    ];
    for (who, payload, _) in &cases {
        publish(&world, who, payload).await;
    }
    let batch = b"content-type: application/cloudevents-batch+json\r\n";
    publish_with(&world, batch, "[]").await;
    let kept = until_rejected(&world, cases.len() + 1).await;
    let by_sequence: BTreeMap<u64, Code> = kept
        .iter()
        .map(|rejection| (rejection.sequence, rejection.problem.code))
        .collect();
    let found: Vec<Code> = by_sequence.into_values().collect();
    let mut wanted = cases.map(|(_, _, code)| code).to_vec();
    wanted.push(Code::UnsupportedMediaType);
    assert_eq!(found, wanted);
    let third = kept.iter().find(|it| it.sequence == 3).unwrap();
    assert_eq!(third.subject, subject("sam"));
    assert_eq!(third.problem.findings[0].path, "/type");
    assert_eq!(third.payload_bytes, mistyped.len());
    // Intake continues with the next message.
    publish(&world, "sam", &whole.to_string()).await;
    received(&world, "1").await;
}

/// A client that parses headers like these loses its connection on every delivery.
#[tokio::test]
async fn malformed_headers_do_not_block_the_inbox() {
    let world = World::on_broker().await;
    let process = world.spawn(&[]);
    let taken = format!("consuming intents from the inbox workspace={WORKSPACE}");
    process.line(&taken).await;
    let hostile = hostile_headers();
    for (number, headers) in hostile.iter().enumerate() {
        publish_with(&world, headers, &echo_event(&format!("bad-{number}"))).await;
        publish(&world, "sam", &echo_event(&format!("good-{number}"))).await;
    }
    for number in 0..hostile.len() {
        received(&world, &format!("good-{number}")).await;
    }
    assert!(process.is_running());
    // The last message is valid and merely has many headers. Intake ignores them and accepts the event.
    let readable = hostile.len() - 1;
    received(&world, &format!("bad-{readable}")).await;
    let kept = until_rejected(&world, readable).await;
    assert_eq!(kept.len(), readable);
    for rejection in &kept {
        assert_eq!(rejection.problem.code, Code::InvalidInput, "{rejection:#?}");
    }
}

/// Neither the principals file nor the broker notifies intake of a new workspace.
#[tokio::test]
async fn inbox_of_a_workspace_added_later_is_consumed() {
    let world = World::on_broker().await;
    let broker = world.broker.as_ref().unwrap();
    let whole = everybody();
    let mut known = whole.clone();
    known
        .principals
        .retain(|principal| principal.workspace.as_str() == WORKSPACE);
    let file = world.sandbox.write("known.json", &json!(known));
    let process = world.spawn_with(&[(names::PRINCIPALS_FILE, &file)]);
    let taken = |workspace: &str| format!("consuming intents from the inbox workspace={workspace}");
    process.line(&taken(WORKSPACE)).await;
    world.sandbox.write("known.json", &json!(whole));
    process
        .line("create it with `controlplane install --principals`")
        .await;
    install_with(&options_of(broker, "installer"), whole.workspaces()).await;
    process.line(&taken(ELSEWHERE)).await;
    let caller = UserClient::connect(
        &broker.url(),
        &format!("{ELSEWHERE}.eve"),
        &format!("{ELSEWHERE}.eve-password"),
        CALLER_INBOX_PREFIX,
    )
    .await;
    let mut wanted = intent(echo());
    wanted["workspaceId"] = ELSEWHERE.into();
    let text = event("1", &wanted).to_string();
    let subject = format!("cp.inbox.{ELSEWHERE}.eve");
    let kept = caller.client.request(subject, text.into()).await.unwrap();
    let kept = String::from_utf8(kept.payload.to_vec()).unwrap();
    assert!(kept.contains("CONTROL_PLANE_INBOX_elsewhere"), "{kept}");
    let aggregate = AggregateId::execution(ELSEWHERE.parse().unwrap(), execution(ELSEWHERE, "1"));
    let load = || world.journal.load(&aggregate, ReadConsistency::Confirmed);
    while load().await.unwrap().is_empty() {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn crash_between_append_and_ack_processes_the_message_once() {
    let world = World::on_broker().await;
    let process = world.spawn(&world.sandbox.failpoint("intake.appended").kill());
    publish(&world, "sam", &echo_event("1")).await;
    process.wait(Duration::from_mins(1)).await;
    received(&world, "1").await;
    let _process = world.spawn(&[]);
    publish(&world, "sam", &echo_event("2")).await;
    received(&world, "2").await;
    received(&world, "1").await;
    assert_eq!(rejections(&world).await, []);
}
