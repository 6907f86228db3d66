//! A worker whose replies break the connection of the client that reads them.

use contracts::{
    event::{Event, EventName},
    manifest::SkillManifest,
};
use harness::publisher::signed;
use journal::request::skill_subject;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpStream,
};

use super::pipeline::{World, one_step, shop, workspace};

/// A skill of the workspace that is served by [`reply_unreadably`].
fn hostile_skill() -> SkillManifest {
    let mut manifest = shop();
    "test.hostile".clone_into(&mut manifest.skill.key);
    "nats:hostile".clone_into(&mut manifest.skill.entry_point);
    signed(&manifest)
}

/// Replies to every call with a header that no client can parse, using the raw NATS protocol.
async fn reply_unreadably(address: &str) {
    let stream = TcpStream::connect(address).await.unwrap();
    let (read, mut write) = stream.into_split();
    let subject = skill_subject(&workspace(), "hostile");
    let hello =
        format!("CONNECT {{\"verbose\":false,\"headers\":true}}\r\nSUB {subject} 1\r\nPING\r\n");
    write.write_all(hello.as_bytes()).await.unwrap();
    let mut lines = BufReader::new(read).lines();
    while !lines
        .next_line()
        .await
        .unwrap()
        .unwrap()
        .starts_with("PONG")
    {}
    tokio::spawn(async move {
        while let Ok(Some(line)) = lines.next_line().await {
            let mut words = line.split(' ');
            if words.next() == Some("PING") {
                write.write_all(b"PONG\r\n").await.unwrap();
            }
            // The line contains the subject, the subscription, the reply subject and the sizes.
            let Some(reply) = line.strip_prefix("HMSG ").and_then(|_| words.nth(2)) else {
                continue;
            };
            let block = b"NATS/1.0\r\nX: a\rb\r\n\r\n";
            let mut message =
                format!("HPUB {reply} {} {}\r\n", block.len(), block.len() + 2).into_bytes();
            message.extend(block);
            message.extend(b"{}\r\n");
            write.write_all(&message).await.unwrap();
        }
    });
}

#[tokio::test]
async fn worker_that_breaks_the_connection_affects_neither_the_log_nor_other_steps() {
    let (world, services) = World::running(1).await;
    world.install(hostile_skill()).await;
    reply_unreadably(world.servers[0].url().trim_start_matches("nats://")).await;
    let worker = world.worker(300).await;

    let theirs = world.submit(&one_step("one", "test.hostile/look")).await;
    world.until(theirs, EventName::StepStarted).await;
    let ours = world.submit(&one_step("one", "test.shop/look")).await;
    world.completed(ours).await;

    let failed = world.until(theirs, EventName::StepFailed).await;
    let Event::StepFailed(failed) = failed.event else {
        panic!("{failed:?}");
    };
    assert_eq!(failed.error_code, "INVALID_REPLY");
    assert!(services.executor.is_running());
    let after = world.submit(&one_step("one", "test.shop/look")).await;
    world.completed(after).await;
    assert_eq!(worker.counts().len(), 2);
}
