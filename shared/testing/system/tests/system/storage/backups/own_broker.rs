//! Restores into an external broker, of a log whose oldest events exist only in the storage.

use std::{fs, time::Duration};

use contracts::position::StreamId;
use journal::{
    archive::{LiveWindow, PurgeOutcome, WindowSize},
    jetstream::{Archiver, ConnectOptions, InstallOptions, install},
    layout::StreamCount,
};
use serde_json::json;
use testkit::{
    nats::{NatsServer, ServerOptions},
    process::Process,
};

use super::{events_of, finish_review};
use crate::{
    cli::{read_json, run},
    support::agent::eventually,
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

#[tokio::test]
async fn a_projector_reports_that_a_restore_has_replaced_its_installation() {
    let original = NatsServer::start(ServerOptions::default()).await;
    let url = original.url();
    let world = World::up_with(&["--nats-url", &url]).await;
    let admin = json!({ "id": "admin", "token": world.context_field("/identities/admin/token") });
    world.stop().await;
    let storage = world.scratch("storage");
    let password = world.scratch("archiver.password");
    fs::write(&password, "unused").unwrap();
    type_in(&["install", "--nats-url", &url, "--storage", &storage]).exits(0);
    let address = world.scratch("projector.address");
    let mut projector = command(&["service", "projector"]);
    projector
        .env("CONTROL_PLANE_NATS_URL", &url)
        .env("CONTROL_PLANE_ARCHIVER_PASSWORD_FILE", &password)
        .env("CONTROL_PLANE_LISTEN", "127.0.0.1:0")
        .env("CONTROL_PLANE_ADDRESS_FILE", &address)
        .env(
            "CONTROL_PLANE_PRINCIPALS_FILE",
            world.path("principals.json"),
        )
        .env(
            "CONTROL_PLANE_DATABASE_URL",
            format!("sqlite://{}", world.scratch("model")),
        );
    let _projector = Process::spawn("projector", projector, &world.path("projector.log"));
    let address = eventually(|| fs::read_to_string(&address).ok()).await;
    let context = json!({
        "url": format!("http://{}", address.trim()), "workspace": "demo", "streams": 1, "identities": { "admin": admin },
    });
    let file = world.scratch("login.json");
    fs::write(&file, context.to_string()).unwrap();
    let status_with = async |text: &str| {
        let status = || type_in(&["status", "--json", "--context", &file]).out;
        eventually(|| Some(status()).filter(|it| it.contains(text))).await
    };
    status_with("start `controlplane service executor`").await;
    status_with("current, according").await;

    let other = NatsServer::start(ServerOptions::default()).await;
    type_in(&["restore", &storage, "--nats-url", &other.url()]).exits(0);
    let status = status_with("a restore replaced this installation").await;
    assert!(
        !status.contains("start `") && !status.contains("current,"),
        "{status}"
    );
}
