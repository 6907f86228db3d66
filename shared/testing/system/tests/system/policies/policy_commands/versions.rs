//! A replacement of a policy, of notification rules or of roles does not overwrite a change that it has not seen.

use std::{fs, thread};

use serde_json::json;

use crate::{cli::edit_json, people::remote_users::add, world::World};

/// Exports the active policy, and adds a prohibition to the copy.
fn edited_export(world: &World, name: &str) -> String {
    let directory = world.scratch(name);
    world.ask(&["policy", "get", "--write", &directory]);
    forbid(&directory, name);
    directory
}

fn forbid(directory: &str, label: &str) {
    let rule = format!(
        "@id(\"{label}\")\nforbid (principal, action, resource) when {{ resource.labels.contains(\"{label}\") }};"
    );
    fs::write(format!("{directory}/{label}.cedar"), rule).unwrap();
}

#[tokio::test]
async fn one_of_two_simultaneous_activations_is_rejected() {
    let world = World::up().await;
    let backup = world.scratch("backup");
    world.ask(&["policy", "get", "--write", &backup]);
    let exports = ["first", "second"].map(|name| edited_export(&world, name));
    let activate = |directory: &str| world.type_in(&["policy", "activate", directory]);
    let answers = thread::scope(|scope| {
        let running = exports.each_ref().map(|it| scope.spawn(|| activate(it)));
        running.map(|it| it.join().unwrap())
    });
    let winner = usize::from(answers[0].code != 0);
    let loser = 1 - winner;
    answers[winner].exits(0);
    answers[loser].exits(1).stderr_has("VERSION_CONFLICT");

    // The winner's copy stays current after each of its activations.
    forbid(&exports[winner], "third");
    let active = world.ask(&["policy", "activate", &exports[winner]]);
    let active = active["hash"].as_str().unwrap();
    activate(&exports[loser])
        .exits(1)
        .stderr_has(active)
        .stderr_has("--based-on");
    world.ask(&["policy", "activate", &exports[loser], "--based-on", active]);

    // A copy from another control plane is not based on any bundle of this one.
    fs::write(
        format!("{}/.based-on/version", exports[winner]),
        "0".repeat(64),
    )
    .unwrap();
    activate(&exports[winner]).exits(0);

    // An unedited copy is a rollback.
    activate(&backup).exits(0).stderr_has("removes");
    world.replays_without_differences();
}

#[tokio::test]
async fn outdated_notification_rules_are_rejected() {
    let world = World::up_notifying().await;
    let [first, second] = ["first", "second"].map(|name| {
        let file = world.scratch(&format!("{name}.json"));
        world.ask(&["notice", "list", "--write", &file]);
        edit_json(&file, |it| {
            it["rules"] = json!([{ "on": ["incident.raised"], "to": [name] }]);
        });
        file
    });
    let set = world.ask(&["notice", "set", &first]);
    world
        .type_in(&["notice", "set", &second])
        .exits(1)
        .stderr_has("VERSION_CONFLICT");
    let listed = world.ask(&["notice", "list"]);
    assert_eq!(listed["rules"], set["rules"]);
    let version = listed["version"].as_str().unwrap();
    world.ask(&["notice", "set", &second, "--based-on", version]);
    world.type_in(&["notice", "set", &first]).exits(1);
}

#[tokio::test]
async fn outdated_roles_are_rejected_in_the_api_and_in_the_file() {
    let world = World::up().await;
    add(&world, "maria", &["--role", "viewer"]);
    let listed = world.ask(&["user", "list"]);
    for id in ["maria", "approver"] {
        let mut rows = listed["items"].as_array().unwrap().iter();
        let version = rows.find(|it| it["id"] == id).unwrap()["version"]
            .as_str()
            .unwrap();
        let change =
            |role| world.type_in(&["user", "change", id, "--role", role, "--based-on", version]);
        change("auditor").exits(0);
        change("operator")
            .exits(1)
            .stderr_has("the current version is");
        // A repetition changes nothing.
        change("auditor").exits(0);
    }
}
