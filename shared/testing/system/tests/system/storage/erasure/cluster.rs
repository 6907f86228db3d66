//! Erasure of live, archived and rejected messages on three brokers.

use std::{path::Path, time::Duration};

use contracts::{
    position::StreamId,
    problem::{Code, Problem},
    time::Timestamp,
};
use journal::{
    archive::{LiveWindow, PurgeOutcome, WindowSize},
    inbox::InboxRejection,
    jetstream::{Archiver, ConnectOptions, InstallOptions, SnapshotClient, install},
    layout::{REJECTED, StreamCount},
    stored::Raw,
};
use testkit::nats::Cluster;

use super::{SUBJECT, assert_erased, contains, echo, save, stop_when_idle};
use crate::{
    cli::run,
    world::{World, command},
};

/// Archives and purges these windows.
pub async fn archive(url: &str, windows: std::ops::Range<u64>) {
    let live = LiveWindow::try_new(1, Duration::ZERO).unwrap();
    let archiver =
        Archiver::connect_with_consumers(&ConnectOptions::new(url, "archiver"), live, Vec::new())
            .await
            .unwrap();
    for index in windows {
        archiver
            .open(StreamId::Log(0), index)
            .await
            .unwrap()
            .seal()
            .await
            .unwrap();
        let verified = archiver.verify(StreamId::Log(0), index).await.unwrap();
        assert!(matches!(
            archiver.purge(verified).await.unwrap(),
            PurgeOutcome::UpTo(_)
        ));
    }
    archiver.close().await;
}

async fn store_rejections(cluster: &Cluster) {
    let client = cluster.servers[0].client().await;
    for (sequence, text) in [(1, SUBJECT), (2, "other")] {
        let raw = Raw {
            subject: "cp.inbox.demo.submitter".to_owned(),
            headers: Vec::new(),
            payload: text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        };
        let rejection = InboxRejection::new(
            sequence,
            &raw,
            Problem::of(Code::InvalidInput),
            Timestamp::from_millis(0),
        );
        client
            .request(
                format!("cp.refused.demo.submitter.{sequence}"),
                serde_json::to_vec(&rejection).unwrap().into(),
            )
            .await
            .unwrap();
    }
}

async fn install_cluster() -> Cluster {
    let cluster = Cluster::start(3).await;
    let url = cluster.url();
    let options = InstallOptions {
        replicas: Some(3),
        archive_window: WindowSize::try_new(5).unwrap(),
        ..InstallOptions::new(StreamCount::ONE)
    };
    install(&ConnectOptions::new(&url, "installer"), options)
        .await
        .unwrap();
    cluster
}

async fn until_read_model_is_rebuilt(world: &World) {
    crate::support::agent::eventually(|| {
        world
            .file("logs/projector.log")
            .contains("predates an erasure")
            .then_some(())
    })
    .await;
}

#[tokio::test]
async fn no_server_keeps_erased_data_and_archiving_continues() {
    let cluster = install_cluster().await;
    let url = cluster.url();
    let mut world = World::up_with(&["--nats-url", &url]).await;
    // The first execution is archived, the second partly, and the third not at all.
    let ids = [(); 3].map(|()| echo(&world, SUBJECT));
    store_rejections(&cluster).await;
    world
        .type_in(&[
            "erasure",
            "request",
            "privacy-1",
            "--containing",
            SUBJECT,
            "--reason",
            "Privacy",
            "--yes",
        ])
        .exits(0)
        .stdout_has_all(&["message:1", "4 pending"]);
    let task = world.ask(&["task", "open", "Unrelated", "--agent", "desktop-agent"]);
    let (checkpoint, output) = (
        save(&world, "checkpoint", &["evidence", "checkpoint"]),
        world.scratch("erased"),
    );
    let key = world.path("secrets/checkpoints.pem");
    let words = [
        "erase",
        "--due",
        "--nats-url",
        &url,
        "--output",
        &output,
        "--checkpoint",
        &checkpoint,
        "--checkpoint-key",
    ];
    run(command(&words).arg(world.path("keys/development.pem")))
        .exits(2)
        .stderr_has("was not signed");
    let erase = || run(command(&words).arg(&key));
    erase().exits(1).stderr_has("stop all services");
    stop_when_idle(&world).await;
    archive(&url, 0..2).await;
    let before = world.scratch("before");
    run(&mut command(&["backup", &before, "--nats-url", &url])).exits(0);
    assert!(contains(
        &Path::new(&before).join("CONTROL_PLANE_ARCHIVE.snapshot"),
        SUBJECT
    ));
    run(&mut command(&[
        "restore",
        &before,
        "--nats-url",
        &url,
        "--after-erase",
    ]))
    .exits(2);
    erase()
        .exits(0)
        .stdout_has("3 executions, 0 tasks and 1 rejected inbox message");
    assert!(!contains(Path::new(&output), SUBJECT));
    drop(cluster);

    let cluster = Cluster::start(3).await;
    let url = cluster.url();
    run(&mut command(&[
        "restore",
        &output,
        "--nats-url",
        &url,
        "--after-erase",
    ]))
    .exits(0);
    archive(&url, 2..4).await;
    let snapshots = SnapshotClient::open(&ConnectOptions::new(&url, "backup"))
        .await
        .unwrap();
    assert_eq!(
        snapshots.find(REJECTED, |_| Some(())).await.unwrap(),
        [(2, ())].into()
    );

    world.again_with(&["--nats-url", &url]).await;
    until_read_model_is_rebuilt(&world).await;
    for id in &ids {
        assert_erased(&world, id);
    }
    world
        .type_in(&["erasure", "list"])
        .stdout_has_all(&["completed", "4 erased"]);
    world.ask(&[
        "task",
        "continue",
        task["taskId"].as_str().unwrap(),
        "Still open",
    ]);
    world.ask(&["replay", "--all", "--checkpoint", &checkpoint]);
    stop_when_idle(&world).await;
    for server in &cluster.servers {
        server.kill9().await;
        assert!(!contains(&server.directory(), SUBJECT));
    }
}

#[test]
fn the_rejection_of_an_erased_intent_has_no_content() {
    let raw = Raw {
        subject: "cp.inbox.demo.submitter".to_owned(),
        headers: vec![("ce-subject".to_owned(), SUBJECT.to_owned())],
        payload: SUBJECT.into(),
    };
    let rejection = InboxRejection::new(
        1,
        &raw,
        Problem::of(Code::Erased),
        Timestamp::from_millis(0),
    );
    assert!(rejection.payload.is_empty() && rejection.headers.is_empty());
}
