//! A store key that can be read only once, as from a secret manager.

use std::{fs, path::Path, process::Command, thread};

use super::{
    AT_ONCE, DELETES_SOON, SUBJECT, contains, online::assert_unreadable, request, stop_when_idle,
    until_completed, up_with_small_windows,
};
use crate::{
    cli::HELLO,
    storage::{
        backups::{backup, restore},
        store_encryption::try_up,
    },
    world::{World, data_in, directory},
};

const KEPT: &str = "a-request-that-is-kept";

/// Returns a named pipe that supplies the key once.
fn pipe(directory: &Path, digit: &str) -> String {
    let path = directory.join(digit);
    if !path.exists() {
        assert!(
            Command::new("mkfifo")
                .arg(&path)
                .status()
                .unwrap()
                .success()
        );
    }
    let (file, key) = (path.clone(), digit.repeat(64));
    thread::spawn(move || fs::write(file, key).unwrap());
    path.to_str().unwrap().to_owned()
}

#[tokio::test]
async fn a_piped_key_supports_erasure_rotation_and_restores() {
    let pipes = directory();
    let key = |digit| pipe(pipes.path(), digit);
    let mut world = up_with_small_windows(&["--store-key", &key("1")], &[]).await;
    let [erased, kept] = [SUBJECT, KEPT].map(|text| world.submit(&[text, "--draft", HELLO]));
    for execution in [&erased, &kept] {
        world.watch(execution).exits(0);
    }
    world.kill9().await;

    key("1");
    world.again_with_env(&AT_ONCE, &[DELETES_SOON]).await;
    world.ask(&request("privacy-1", &[&erased]));
    until_completed(&world, "privacy-1").await;
    assert_unreadable(&world);
    world.stop().await;

    key("1");
    world.again_with(&["--store-key", &key("2")]).await;
    world.replays_without_differences();
    let full = world.scratch("full");
    backup(&world, full.as_ref()).exits(0);
    stop_when_idle(&world).await;
    assert!(!contains(&world.path("storage"), KEPT));
    for digit in ["1", "2"] {
        assert!(!contains(&world.data(), &digit.repeat(64)));
    }

    let second = directory();
    let both = ["--storage-key", &pipe(second.path(), "2")];
    for (source, extra) in [
        (world.data(), &[][..]),
        (full.into(), &[]),
        (world.path("storage"), &both),
    ] {
        let restored = directory();
        let options = ["--drill", "--store-key", &key("2")];
        restore(
            &source,
            &data_in(restored.path()),
            &[&options, extra].concat(),
        )
        .exits(0);
        key("2");
        let copy = World::up_in(restored).await;
        copy.type_in(&["--json", "execution", "get", &kept])
            .stdout_has(KEPT);
        copy.replays_without_differences();
    }
    drop(pipes);
    try_up(&world, &[]).exits(2).stderr_has("pipe it again");
}
