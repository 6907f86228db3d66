//! A project across erasures, restores and outages of the storage.

use std::fs;

use serde_json::json;
use testkit::time::poll;

use super::{Shop, call, requested_edit};
use crate::{
    storage::{
        backups::{finish_review, restore},
        erasure::{erase, stop_when_idle},
    },
    world::{World, data_in, directory, type_in},
};

#[tokio::test]
async fn an_erased_schedule_does_not_block_edits() {
    const DENIAL: &str = "rules: [{ deny: shop/list }]\n";
    let schedule =
        "schedules:\n  leap: { cron: '0 0 29 2 *', call: shop/order, with: { note: C-1042 } }\n";
    let shop = Shop::new(schedule);
    let mut world = shop.up().await;
    world.ask(&["schedule", "disable", "leap"]);
    stop_when_idle(&world).await;
    erase(&world, &["--containing", "C-1042"])
        .exits(0)
        .stdout_has("1 schedule");

    for rest in [schedule, DENIAL] {
        shop.write(rest);
        world
            .again_with(&["--project", &shop.file(), "--yes"])
            .await;
        assert_eq!(world.ask(&["status"])["project"]["state"], "applied");
        world.stop().await;
    }
}

#[tokio::test]
async fn only_an_edit_needs_a_confirmation_after_a_restore_in_another_directory() {
    let rules = |folder: &str| {
        format!("rules: [{{ allow: shop/drop, when: {{ note: {{ under: {folder} }} }} }}]\n")
    };
    let mut shop = Shop::new(&rules("./notes"));
    let place = directory();
    let storage = place.path().join("storage");
    let mut world = World::up_with(&[
        "--project",
        &shop.file(),
        "--storage",
        storage.to_str().unwrap(),
    ])
    .await;

    let unmounted = place.path().join("unmounted");
    fs::rename(&storage, &unmounted).unwrap();
    world
        .type_in(&["hold", "place", "--skill", "core.wait"])
        .exits(0)
        .stderr_has("not backed up yet");
    world.process().line("the backup has stalled").await;
    let mut context = world.context();
    context
        .as_object_mut()
        .unwrap()
        .retain(|name, _| !["reader", "worker"].contains(&name.as_str()));
    context["natsUrl"] = json!("");
    let without_broker = world.write("remote.json", &context);
    let ask = |command| type_in(&["--context", &without_broker, command]);
    poll("status reports it", async || {
        ask("status").out.contains("the backup has failed for")
    })
    .await;
    ask("doctor")
        .exits(1)
        .stdout_has_all(&["the backup has failed for", "files were not checked"]);
    world.stop().await;
    // The services may have created directories in its place.
    let _ = fs::remove_dir_all(&storage);
    fs::rename(&unmounted, &storage).unwrap();
    world.again_with(&["--project", &shop.file()]).await;
    world.stop().await;

    let elsewhere = directory();
    fs::rename(shop.files.path(), elsewhere.path()).unwrap();
    shop.files = elsewhere;
    fs::remove_dir_all(world.data()).unwrap();
    restore(&storage, &world.data(), &[]).exits(0);
    shop.write(&rules("./other"));
    world.again_with(&["--project", &shop.file()]).await;
    world.process().line("may be an old copy").await;
    world.process().line("restart with `up --yes`").await;
    world.type_in(&["doctor"]).stdout_has("hold lift --restore");

    shop.write(&rules("./notes"));
    world.process().line("the edit is applied").await;
    finish_review(&world);
    let note = shop.files.path().join("notes/a");
    assert_eq!(
        call(&world, "drop", note.to_str().unwrap()).await["outcome"],
        "done"
    );
}

#[tokio::test]
async fn a_restore_to_an_earlier_time_keeps_the_denial_of_a_waiting_edit() {
    let shop = Shop::new("");
    let lost = shop.up().await;
    assert_eq!(call(&lost, "list", "a").await["outcome"], "done");
    let at = testkit::time::now().to_string();
    shop.write("rules: [{ deny: shop/list, when: { note: a } }, { allow: shop/drop }]");
    requested_edit(&lost).await;
    lost.stop().await;

    let place = directory();
    restore(&lost.data(), &data_in(place.path()), &["--at", &at])
        .exits(0)
        .stdout_has("kept the later prohibitions");
    let world = World::up_in(place).await;
    finish_review(&world);
    assert_eq!(call(&world, "list", "a").await["outcome"], "denied");
    assert_eq!(call(&world, "drop", "a").await["outcome"], "waiting");
}

#[tokio::test]
async fn commands_for_an_incident_know_the_users_of_the_project() {
    let shop = Shop::new("agents: [support]\n");
    let world = shop.up().await;
    for (actor, is_typo) in [("support", false), ("suport", true)] {
        let held = world.type_in(&["hold", "place", "--actor", actor]);
        assert_eq!(held.exits(0).err.contains("spelling"), is_typo);
    }
    world
        .type_in(&["user", "revoke", "suport"])
        .exits(1)
        .stderr_has("support");
    world.ask(&["user", "revoke", "support"]);
    world
        .type_in(&["user", "revoke", "support"])
        .exits(0)
        .stdout_has("already revoked");
    assert!(!world.type_in(&["doctor"]).out.contains("user rotate"));
}

#[tokio::test]
async fn an_edit_is_applied_once_its_missing_secret_appears() {
    let shop = Shop::new("");
    let world = shop.up().await;
    shop.write("notifications:\n  chat: { kind: slack, urlFile: ./hook.url, private: true }\n");
    world.process().line("the edit is not applied").await;
    let written = shop.files.path().join("hook.new");
    fs::write(&written, shop.url()).unwrap();
    fs::rename(written, shop.files.path().join("hook.url")).unwrap();
    poll("the error ends", async || {
        world.ask(&["status"])["project"]["state"] != "failed"
    })
    .await;
}
