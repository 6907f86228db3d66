//! Erasure of live, archived and rejected messages on three brokers.

use std::{fs, time::Duration};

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

use super::{RECORD, SUBJECT, assert_erased, echo, save, stop_when_idle};
use crate::{
    cli::run,
    store_encryption::contains,
    world::{World, command},
};

/// Archives and purges these windows.
async fn archive(url: &str, windows: std::ops::Range<u64>) {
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
            payload: text.into(),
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

#[tokio::test]
async fn no_server_keeps_erased_data_and_archiving_continues() {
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
    let mut world = World::up_with(&["--nats-url", &url]).await;
    // The first execution is archived, the second partly, and the third not at all.
    let ids = [(); 3].map(|()| echo(&world, SUBJECT));
    store_rejections(&cluster).await;
    let (checkpoint, output) = (
        save(&world, "checkpoint", &["evidence", "checkpoint"]),
        world.scratch("erased"),
    );
    let key = world.path("secrets/checkpoints.pem");
    let words = [
        "erase",
        "--containing",
        SUBJECT,
        "--workspace",
        "demo",
        "--nats-url",
        &url,
        "--output",
        &output,
        "--checkpoint",
        &checkpoint,
        "--checkpoint-key",
    ];
    run(command(&words)
        .arg(world.path("keys/development.pem"))
        .args(RECORD))
    .exits(2)
    .stderr_has("was not signed");
    let erase = || run(command(&words).arg(&key).args(RECORD));
    erase().exits(1).stderr_has("stop all services");
    stop_when_idle(&world).await;
    archive(&url, 0..2).await;
    assert!(
        cluster
            .servers
            .iter()
            .any(|it| contains(&it.directory(), SUBJECT))
    );
    erase()
        .exits(0)
        .stdout_has("3 executions, 0 tasks and 1 rejected inbox message");
    drop(cluster);

    let cluster = Cluster::start(3).await;
    let url = cluster.url();
    run(&mut command(&["restore", &output, "--nats-url", &url])).exits(0);
    archive(&url, 2..4).await;
    let snapshots = SnapshotClient::open(&ConnectOptions::new(&url, "backup"))
        .await
        .unwrap();
    assert_eq!(
        snapshots.find(REJECTED, |_| Some(())).await.unwrap(),
        [(2, ())].into()
    );

    let mut projector = command(&["up", "--listen", "0", "--nats-url", &url, "--data"]);
    projector.arg(world.data());
    let stale =
        testkit::process::Process::spawn("up", projector, world.scratch("stale.log").as_ref());
    crate::agent::eventually(|| {
        world
            .file("logs/projector.log")
            .contains("contains erased data")
            .then_some(())
    })
    .await;
    drop(stale);
    crate::agent::eventually(|| world.processes().is_empty().then_some(())).await;
    for suffix in ["", "-wal", "-shm"] {
        let _ = fs::remove_file(world.path(&format!("read-model.sqlite{suffix}")));
    }
    world.again_with(&["--nats-url", &url]).await;
    for id in &ids {
        assert_erased(&world, id);
    }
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
