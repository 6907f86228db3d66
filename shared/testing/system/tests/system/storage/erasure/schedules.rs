//! Erasure of schedules, whose events are in the catalog.

use std::fs;

use super::{
    AT_ONCE, DELETES_SOON, SUBJECT, contains, erase, online::assert_unreadable, request, save,
    stop_when_idle, until_completed, up_with_small_windows,
};
use crate::{
    cli::{HELLO, assert_contains},
    storage::backups::{backup, restore},
    support::agent::eventually,
    world::{Answer, World, data_in, directory},
};

fn create(world: &World, id: &str, text: &str) -> Answer {
    world.type_in(&[
        "schedule",
        "create",
        id,
        text,
        "--cron",
        "0 0 29 2 *",
        "--draft",
        HELLO,
    ])
}

#[tokio::test]
async fn a_schedule_is_deleted_online_and_stays_erased_in_every_copy() {
    let mut world = up_with_small_windows(&AT_ONCE, &[DELETES_SOON]).await;
    create(&world, "leap", SUBJECT).exits(0);
    create(&world, "other", "Unrelated").exits(0);
    world.ask(&["schedule", "disable", "leap", "--reason", SUBJECT]);
    let execution = world.run_hello();
    let checkpoint = save(&world, "checkpoint", &["evidence", "checkpoint"]);
    let key = world.context_field("/checkpointKey");
    let check = |world: &World| {
        assert!(!contains(&world.data(), SUBJECT));
        create(world, "leap", "Again").exits(1).stderr_has("erased");
        world
            .type_in(&["--json", "schedule", "list", "--disabled"])
            .stdout_has("Unrelated");
        world.ask(&[
            "replay",
            "--all",
            "--checkpoint",
            &checkpoint,
            "--key",
            &key,
        ]);
    };
    assert!(contains(&world.path("broker"), SUBJECT));

    world.ask(&request("privacy-1", &["--containing", SUBJECT]));
    until_completed(&world, "privacy-1").await;
    assert_unreadable(&world);
    check(&world);
    let full = world.scratch("full");
    backup(&world, full.as_ref()).exits(0);
    stop_when_idle(&world).await;
    let storage = world.path("storage");
    for source in [full.as_ref(), storage.as_path()] {
        let restored = directory();
        restore(source, &data_in(restored.path()), &["--drill"]).exits(0);
        check(&World::up_in(restored).await);
    }

    erase(&world, &[&execution]).exits(0);
    world.again().await;
    check(&world);
}

#[tokio::test]
async fn a_republished_schedule_is_hidden_online_and_deleted_offline() {
    let mut world =
        up_with_small_windows(&["--erase-at", "auto", "--republish"], &[DELETES_SOON]).await;
    create(&world, "leap", SUBJECT).exits(0);
    world
        .type_in(&request("privacy-1", &["--containing", SUBJECT]))
        .exits(0)
        .stdout_has_all(&["schedule:leap", "still enabled"]);
    world.ask(&["schedule", "disable", "leap"]);
    world.process().line("1 schedule").await;
    assert_unreadable(&world);
    world.replays_without_differences();
    eventually(|| {
        world
            .type_in(&["erasure", "show", "privacy-1"])
            .out
            .find("erase --due")
    })
    .await;
    world.stop().await;

    erase(&world, &["--due"])
        .exits(0)
        .stdout_has("already unreadable item");
    assert!(!contains(&world.data(), SUBJECT));
    world.again_with_env(&AT_ONCE, &[DELETES_SOON]).await;
    until_completed(&world, "privacy-1").await;
    assert_contains(&world.file("erasures.jsonl"), "leap");
    world.run_hello();
    world.replays_without_differences();
}

#[tokio::test]
async fn a_lost_payload_stops_only_its_schedule() {
    let mut world = World::up().await;
    create(&world, "leap", "Note").exits(0);
    // Once the read model has the schedule, the projection does not read its payload again.
    eventually(|| world.ask(&["schedule", "list"]).to_string().find("leap")).await;
    world.stop().await;
    let accounts = fs::read_dir(world.path("broker/data/jetstream")).unwrap();
    let mut folders: Vec<_> = accounts
        .map(|it| {
            it.unwrap()
                .path()
                .join("streams/CONTROL_PLANE_OBJECTS/msgs")
        })
        .collect();
    folders.push(world.path("storage/generations/1/objects"));
    for folder in folders.iter().filter(|it| it.exists()) {
        fs::remove_dir_all(folder).unwrap();
    }
    world.again().await;
    world.run_hello();
    create(&world, "other", "Note").exits(0);
    eventually(|| world.ask(&["incident", "list"]).to_string().find("leap")).await;
    world
        .type_in(&["replay", "--all"])
        .exits(1)
        .stdout_has("no object found");
}
