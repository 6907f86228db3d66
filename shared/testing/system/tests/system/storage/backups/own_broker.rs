//! Restores into an external broker, of a log whose oldest events exist only in the storage.

use std::{fs, time::Duration};

use contracts::position::StreamId;
use journal::{
    archive::{LiveWindow, PurgeOutcome, WindowSize},
    jetstream::{Archiver, ConnectOptions, InstallOptions, install},
    layout::StreamCount,
};
use testkit::nats::{NatsServer, ServerOptions};

use super::{events_of, finish_review};
use crate::{
    cli::{read_json, run},
    world::{World, command, type_in},
};

async fn archive_first_window(url: &str) {
    let live = LiveWindow::try_new(1, Duration::ZERO).unwrap();
    let options = ConnectOptions::new(url, "archiver");
    let archiver = Archiver::connect_with_consumers(&options, live, Vec::new())
        .await
        .unwrap();
    archiver.migrate(|| {}).await.unwrap();
    let verified = archiver.store(StreamId::Log(0), 0).await.unwrap();
    assert!(matches!(
        archiver.purge(verified).await.unwrap(),
        PurgeOutcome::UpTo(_)
    ));
    archiver.close().await;
}

#[tokio::test]
async fn a_full_backup_outlives_the_storage_and_a_killed_restore_can_be_repeated() {
    let original = NatsServer::start(ServerOptions::default()).await;
    let url = original.url();
    let options = InstallOptions {
        archive_window: WindowSize::try_new(5).unwrap(),
        ..InstallOptions::new(StreamCount::ONE)
    };
    install(&ConnectOptions::new(&url, "installer"), options)
        .await
        .unwrap();
    let mut world = World::up_with(&["--nats-url", &url]).await;
    let archived = world.run_hello();
    let events = events_of(&world, &archived);
    world.run_hello();
    let storage = world.scratch("storage");
    type_in(&["install", "--nats-url", &url, "--storage", &storage]).exits(0);
    Box::pin(archive_first_window(&url)).await;
    let backup = world.scratch("backup");
    type_in(&["backup", &backup, "--nats-url", &url]).exits(0);
    assert_eq!(read_json(world.scratch("backup/backup.json"))["format"], 2);
    let lost = world.run_hello();
    let position = world.ask(&["execution", "get", &lost])["position"].take();
    world.ask(&[
        "execution",
        "list",
        "--at-least",
        position.as_str().unwrap(),
    ]);
    world.stop().await;
    fs::remove_dir_all(&storage).unwrap();

    let server = NatsServer::start(ServerOptions::default()).await;
    let url = server.url();
    let restore = [
        "restore",
        &backup,
        "--nats-url",
        &url,
        "--storage",
        &storage,
    ];
    type_in(&restore[..4])
        .exits(2)
        .stderr_has("needs a storage");
    let killed = command(&restore)
        .env("CONTROL_PLANE_FAILPOINT", "restore-loaded")
        .env("CONTROL_PLANE_FAILPOINT_FILE", world.scratch("killed"))
        .output();
    assert_eq!(killed.unwrap().status.code(), None);
    run(command(&["service", "executor"]).env("CONTROL_PLANE_NATS_URL", &url))
        .exits(1)
        .stderr_has("has not finished");
    type_in(&restore).exits(0);
    let other = world.scratch("other");
    type_in(&[&restore[..5], &[&other]].concat())
        .exits(1)
        .stderr_has("already has the stream");

    // The read model still has the lost execution.
    world.again_with(&["--nats-url", &url]).await;
    finish_review(&world);
    assert_eq!(world.ask(&["execution", "list"])["total"], 2);
    assert_eq!(events_of(&world, &archived), events);
    world.replays_without_differences();
}
