//! The storage of `up`: moves, changes, outages, erasure and the saved settings.

use std::{fs, path::Path, process::Command};

use journal::{
    archive::WindowSize,
    broker::ACCOUNT,
    generation::{Binding, Generation, Settings},
    jetstream::{ConnectOptions, InstallOptions, install},
    layout::{ARCHIVE, StreamCount},
};
use local::up::{self as local_up, directory::Directory};
use serde_json::{Value, json};
use testkit::nats::NatsServer;

use super::{
    DELETES_SOON, SUBJECT, assert_erased, cluster::archive, contains, echo, erase, erase_command,
    request, run_due, stop_when_idle, until_completed,
};
use crate::{
    cli::{assert_contains, read_json, run},
    deployment::{installing::start_broker, self_recovery::until},
    storage::{
        backups::restore,
        store_encryption::{try_up, up, write_key},
    },
    support::agent::eventually,
    world::{STOP_WITHIN, World, data_in, directory, type_in},
};

async fn serve(store: &Path) -> NatsServer {
    start_broker(format!(
        "jetstream {{ store_dir: \"{}\" }}\nno_auth_user: test\n\
         accounts {{ {ACCOUNT} {{ jetstream: enabled, users: [{{ user: test }}] }} }}",
        store.display()
    ))
    .await
}

/// Starts a control plane whose erasures need little padding.
pub async fn up_with_small_windows(options: &[&str], variables: &[(&str, &str)]) -> World {
    let directory = directory();
    let data = data_in(directory.path());
    local_up::directory::Settings::load_or_create(
        &Directory::open(&data).unwrap(),
        &local_up::Args::default(),
    )
    .unwrap();
    let server = serve(&data.join("broker/data")).await;
    let streams = InstallOptions {
        archive_window: WindowSize::try_new(64).unwrap(),
        ..InstallOptions::new(StreamCount::ONE)
    };
    install(&ConnectOptions::new(server.url(), "installer"), streams)
        .await
        .unwrap();
    server.process().term();
    server.process().wait(STOP_WITHIN).await;
    World::up_in_with_env(directory, options, variables).await
}

/// Moves the first windows, of five events each, to the broker's archive. The log must have no storage yet.
pub async fn archive_in_broker(data: &Path, windows: u64) {
    let server = serve(&data.join("broker/data")).await;
    // The archiver needs streams that the first release lacks.
    type_in(&["install", "--nats-url", &server.url()]).exits(0);
    let client = server.client().await;
    let request = async |verb: &str, body: String| {
        let reply = client
            .request(format!("$JS.API.STREAM.{verb}.{ARCHIVE}"), body.into())
            .await;
        serde_json::from_slice::<Value>(&reply.unwrap().payload).unwrap()
    };
    let mut config = request("INFO", String::new()).await["config"].take();
    config["metadata"]["control-plane.archive-window"] = json!("5");
    assert_eq!(
        request("UPDATE", config.to_string()).await["error"],
        Value::Null
    );
    archive(&server.url(), 0..windows).await;
    server.process().term();
    server.process().wait(STOP_WITHIN).await;
}

/// Waits until the default storage has a complete backup.
pub async fn until_backed_up(world: &World) {
    eventually(|| {
        world
            .path("storage/generations/1/active")
            .exists()
            .then_some(())
    })
    .await;
}

fn abort_at(failpoint: &str, world: &World, mut command: Command) {
    command
        .env("CONTROL_PLANE_FAILPOINT", failpoint)
        .env("CONTROL_PLANE_FAILPOINT_FILE", world.scratch(failpoint));
    let output = command.output().unwrap();
    assert_eq!(output.status.code(), None, "{output:?}");
}

/// Returns a stopped control plane whose storage has archived these messages, and their executions.
async fn with_archived(messages: [&str; 3]) -> (World, [String; 3]) {
    let store = directory();
    let server = serve(store.path()).await;
    let mut world = World::up_with(&["--nats-url", &server.url()]).await;
    let ids = messages.map(|it| echo(&world, it));
    stop_when_idle(&world).await;
    server.process().term();
    server.process().wait(STOP_WITHIN).await;
    fs::rename(store.path(), world.path("broker/data")).unwrap();
    archive_in_broker(&world.data(), 5).await;
    world.again().await;
    until_backed_up(&world).await;
    world.stop().await;
    (world, ids)
}

#[tokio::test]
async fn erasure_covers_the_storage_wherever_it_is() {
    let values = [
        SUBJECT,
        "vwx.jzq.vwx.jzq.vwx.jzq@large.example",
        "kqy.kqy.kqy.kqy@later.example",
    ];
    let padded = format!("{}{}", "0123456789 ".repeat(30_000), values[1]);
    let (original, [small, large, later]) = with_archived([values[0], &padded, values[2]]).await;
    let found = |path: &Path| values.map(|it| contains(path, it));

    // An erasure in a copy leaves the original alone, and a repeated one deletes what a crash left behind.
    let copy = directory();
    let data = data_in(copy.path());
    run(Command::new("cp").arg("-a").arg(original.data()).arg(&data)).exits(0);
    abort_at(
        "after-store-replaced",
        &original,
        erase_command(&data, &[&small, &large]),
    );
    assert_eq!(found(&data.join("storage")), [true; 3]);
    run(&mut erase_command(&data, &[&small, &large])).exits(0);
    assert_eq!(found(&data), [false, false, true]);
    assert_eq!(found(&original.path("storage")), [true; 3]);
    fs::remove_dir_all(original.data()).unwrap();
    fs::rename(&data, original.data()).unwrap();

    let mut world = original;
    let (storage, unmounted) = (world.scratch("storage"), world.scratch("unmounted"));
    try_up(&world, &["--storage", &world.scratch("mistyped/storage")])
        .exits(2)
        .stderr_has("no directory");
    try_up(&world, &["--storage-key", &world.scratch("absent")])
        .exits(2)
        .stderr_has("storage key");
    abort_at(
        "storage-changed",
        &world,
        up(&world, &["--storage", &storage]),
    );
    world.again().await;
    assert!(!world.path("storage").exists());
    assert_erased(&world, &large);
    world.ask(&request("privacy-1", &[&later]));
    world.stop().await;

    fs::rename(&storage, &unmounted).unwrap();
    fs::write(&storage, "").unwrap();
    erase(&world, &["--due"]).exits(1);
    world.again_with_env(&[], &[DELETES_SOON]).await;
    world.process().line("nothing is backed up").await;
    assert_contains(&run_due(&world).await, "run failed");
    assert_eq!(found(unmounted.as_ref()), [false, false, true]);
    fs::remove_file(&storage).unwrap();
    fs::rename(&unmounted, &storage).unwrap();
    world.process().notify();
    until_completed(&world, "privacy-1").await;
    assert_eq!(found(storage.as_ref()), [false; 3]);
    world.replays_without_differences();
}

#[tokio::test]
async fn settings_return_after_a_restore_and_the_original_stops() {
    let files = directory();
    let notices = files.path().join("notices.json");
    let destinations = json!({ "destinations": {} });
    fs::write(&notices, destinations.to_string()).unwrap();
    let mut world = World::up_with(&["--notices", notices.to_str().unwrap(), "--republish"]).await;
    eventually(|| contains(&world.path("storage"), "notices.json").then_some(())).await;
    assert!(contains(&world.path("storage"), r#"notices.json":null"#));
    world.stop().await;

    let (storage, key) = (world.scratch("storage"), write_key(&world, "1"));
    world
        .again_with(&[
            "--storage",
            &storage,
            "--storage-key",
            &key,
            "--allow-private-tools",
        ])
        .await;
    until_notices_are_saved(&storage, &key).await;
    fs::remove_file(&notices).unwrap();
    let restored = directory();
    let data = data_in(restored.path());
    restore(storage.as_ref(), &data, &["--storage-key", &key])
        .exits(0)
        .stdout_has_all(&["was restored as", "--allow-private-tools"]);
    assert_eq!(world.process().wait(STOP_WITHIN).await.code(), Some(1));
    assert_contains(
        &world.process().output().concat(),
        "a restore replaced this installation",
    );
    try_up(&world, &["--notices", "off"])
        .exits(1)
        .stderr_has("a restore replaced this installation");

    assert_eq!(
        read_json(data.join("addresses.json")),
        read_json(world.path("addresses.json"))
    );
    let restored = World::up_in(restored).await;
    restored.process().line("hold lift --restore").await;
    let settings = read_json(restored.path("settings.json"));
    assert_eq!(settings["republish"], true);
    assert_eq!(
        read_json(settings["notices"].as_str().unwrap()),
        destinations
    );
}

async fn until_notices_are_saved(storage: &str, key: &str) {
    let settings = Settings {
        location: storage.parse().unwrap(),
        key_file: Some(key.into()),
        credentials_file: None,
    };
    let binding = Binding::active(&settings).await.unwrap().pop().unwrap();
    let generation = Generation::open(binding).await.unwrap();
    until("the settings to be saved", async || {
        let saved = generation
            .saved_settings()
            .await
            .unwrap()
            .unwrap_or_default();
        String::from_utf8_lossy(&saved).contains(r#"notices.json":""#)
    })
    .await;
}
