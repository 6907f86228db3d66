//! Encryption of the broker's store, and changes of its key.

use std::{fs, path::Path};

use testkit::{nats::server_binary, process::Process};

use crate::{
    cli::{HELLO, read_json, run},
    deployment::installing::{broker_config, start_broker},
    people::remote_users::add,
    storage::erasure::residue,
    world::{Answer, World, command, data_in, directory, type_in},
};

const MARKER: &str = "a-recognizable-request";

/// Writes a key that the server would parse as a number if it were not quoted.
pub fn write_key(world: &World, digit: &str) -> String {
    let file = world.scratch(&format!("{digit}.key"));
    fs::write(&file, digit.repeat(64) + "\n").unwrap();
    file
}

pub fn contains(path: &Path, text: &str) -> bool {
    match fs::read_dir(path) {
        Ok(mut entries) => entries.any(|it| contains(&it.unwrap().path(), text)),
        Err(_) => String::from_utf8_lossy(&fs::read(path).unwrap()).contains(text),
    }
}

pub fn up(world: &World, options: &[&str]) -> std::process::Command {
    command(
        &[
            &[
                "up",
                "--listen",
                "0",
                "--data",
                world.data().to_str().unwrap(),
            ],
            options,
        ]
        .concat(),
    )
}

pub fn try_up(world: &World, options: &[&str]) -> Answer {
    run(&mut up(world, options))
}

#[tokio::test]
async fn work_survives_encryption_rotation_and_decryption() {
    let mut world = World::up().await;
    let pending = world.submit_blocked(MARKER, HELLO).await;
    let wait = r#"{"steps": [{"id": "wait", "uses": "core.wait/wait", "with": {"ms": 4000}}]}"#;
    let timed = world.submit(&["Wait", "--draft", wait]);
    world.wait_until(&timed, "execution.step.started").await;
    world.stop().await;
    for digit in ["1", "2"] {
        world
            .again_with(&["--store-key", &write_key(&world, digit)])
            .await;
        // This reloads the broker's configuration.
        add(&world, &format!("user-{digit}"), &["--role", "viewer"]);
        world
            .watch(&world.submit(&[MARKER, "--draft", HELLO]))
            .exits(0);
        world.kill9().await;
        assert!(!contains(&world.path("broker"), MARKER));
        assert!(!residue::contains(&world.path("storage"), MARKER));
        assert!(!contains(&world.data(), &digit.repeat(64)));
        assert_eq!(read_json(world.path("settings.json"))["format"], 2);
    }
    fs::remove_file(world.scratch("1.key")).unwrap();
    world.again_with(&["--store-key", "off"]).await;
    world.ask(&["execution", "approve", &pending, "--yes"]);
    world.watch(&pending).exits(0);
    world.watch(&timed).exits(0);
    world.replays_without_differences();
    world.stop().await;
    assert!(contains(&world.path("broker"), MARKER));
    assert!(residue::contains(&world.path("storage"), MARKER));
    assert_eq!(read_json(world.path("settings.json"))["format"], 1);
}

#[tokio::test]
async fn a_wrong_key_or_an_interrupted_rotation_loses_nothing() {
    let original = World::up().await;
    let id = original.submit_blocked(MARKER, HELLO).await;
    let (backup, key, restored) = (
        original.scratch("backup"),
        write_key(&original, "1"),
        directory(),
    );
    original.ask(&["backup", &backup]);
    original.stop().await;
    let data = data_in(restored.path());
    run(&mut command(&[
        "restore",
        &backup,
        "--data",
        data.to_str().unwrap(),
        "--store-key",
        &key,
    ]))
    .exits(0);
    assert!(!contains(&data, MARKER));
    let mut world = World::up_in(restored).await;
    crate::storage::backups::finish_review(&world);
    world.stop().await;

    fs::write(&key, "2".repeat(64)).unwrap();
    try_up(&world, &[])
        .exits(2)
        .stderr_has("no longer contains the key");
    try_up(&world, &["--store-key", &key])
        .exits(2)
        .stderr_has("no longer contains the key");
    try_up(&world, &["--store-key", server_binary().to_str().unwrap()])
        .exits(2)
        .stderr_has("openssl rand");
    fs::write(&key, format!("\u{feff}{}\r\n", "1".repeat(64))).unwrap();

    let (record, aside) = (
        world.path("broker/data/encryption.json"),
        world.scratch("record"),
    );
    let next = write_key(&world, "3");
    fs::rename(&record, &aside).unwrap();
    for options in [&[][..], &["--store-key", &next]] {
        try_up(&world, options).exits(1).stderr_has("cannot open");
    }
    fs::rename(&aside, &record).unwrap();

    // The state between the two renames that replace the store.
    fs::rename(
        world.path("broker/data"),
        world.path("broker/data.rekey-copy"),
    )
    .unwrap();
    fs::create_dir(world.path("broker/data.rekey-original")).unwrap();
    let rotation = Process::spawn(
        "up",
        up(&world, &["--store-key", &next]),
        Path::new(&world.scratch("rotation.log")),
    );
    rotation.line("copying all streams").await;
    rotation.kill9().await;
    world.again().await;
    assert_eq!(fs::read_dir(world.path("broker")).unwrap().count(), 2);
    world.ask(&["execution", "approve", &id, "--yes"]);
    world.watch(&id).exits(0);
}

#[tokio::test]
async fn install_does_not_replace_streams_that_the_broker_cannot_decrypt() {
    let directory = directory();
    let passwords = directory.path().to_str().unwrap();
    let config = broker_config(passwords, &["--encrypt-store"]);
    let with_key = |key: &str| format!("NATS_STORE_KEY: {key}\n{config}");
    let mut server = start_broker(with_key("right")).await;
    let (url, password) = (server.url(), format!("{passwords}/installer.password"));
    let install = || {
        type_in(&[
            "install",
            "--nats-url",
            &url,
            "--nats-password-file",
            &password,
        ])
    };
    install().exits(0).stdout_has("created");
    server.kill9().await;
    server.restart_with(&with_key("wrong")).await;
    install()
        .exits(1)
        .stderr_has("restart it with the right key");
    let broker = ["--nats-url", &url, "--nats-passwords", passwords];
    type_in(&[&["doctor"][..], &broker].concat()).stdout_has("the right key");
    type_in(&[&["backup", &format!("{passwords}/backup")][..], &broker].concat())
        .stderr_has("the right key");
    server.kill9().await;
    server.restart_with(&with_key("right")).await;
    install().exits(0).stdout_has("all streams are up to date");
}

#[test]
fn a_broker_does_not_start_with_an_empty_key() {
    let directory = directory();
    let file = directory.path().join("broker.conf");
    let passwords = directory.path().to_str().unwrap();
    fs::write(&file, broker_config(passwords, &["--encrypt-store"])).unwrap();
    for (key, code) in [("", 1), (" ", 1), ("\"\"", 1), ("\"key+/=_-\"", 0)] {
        let mut server = std::process::Command::new(server_binary());
        run(server
            .args(["-t", "-c"])
            .arg(&file)
            .env("NATS_STORE_KEY", key))
        .exits(code);
    }
}
