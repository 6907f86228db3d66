//! A workspace keeps a user administrator, and temporary access stays temporary.

use std::thread;

use super::{add, remotely};
use crate::{people::users::as_user, world::World};

#[tokio::test]
async fn the_last_user_administrator_cannot_be_removed_from_the_file() {
    let world = World::up().await;
    let demote = ["user", "change", "admin", "--role", "admin"];
    for words in [&["user", "revoke", "admin"][..], &demote] {
        world
            .type_in(words)
            .exits(1)
            .stderr_has("only user administrator");
    }
    add(&world, "root", &["--role", "user-admin"]);
    world.ask(&demote);
}

#[tokio::test]
async fn two_user_administrators_cannot_revoke_each_other_at_once() {
    let world = World::up().await;
    let ann = add(&world, "ann", &["--role", "user-admin"]);
    let bob = add(&world, "bob", &["--role", "user-admin"]);
    world.ask(&["user", "revoke", "admin"]);
    let revoke = |by, token: &str, id| {
        let input = format!(r#"{{"principalId":"{id}"}}"#);
        as_user(&world, by, token, &["ask", "principal.revoke", &input]).code
    };
    let mut codes = thread::scope(|scope| {
        let first = scope.spawn(|| revoke("ann", &ann, "bob"));
        [revoke("bob", &bob, "ann"), first.join().unwrap()]
    });
    codes.sort_unstable();
    assert_eq!(codes, [0, 1]);
}

#[tokio::test]
async fn a_temporary_user_administrator_cannot_extend_its_access() {
    let world = World::up().await;
    let token = add(&world, "temp", &["--role", "user-admin", "--expires", "1h"]);
    add(&world, "lasting", &["--role", "viewer"]);
    let context = {
        let mut context = world.context();
        context["identities"] = serde_json::json!({ "temp": { "id": "temp", "token": token } });
        world.write("temp.json", &context)
    };
    let as_temp =
        |words: &[&str]| crate::world::type_in(&[&["--context", &context, "user"], words].concat());
    for words in [
        &["rotate", "temp", "--expires", "2h"][..],
        &["add", "twin", "--role", "user-admin", "--expires", "2h"],
        &["rotate", "lasting"],
        &["change", "lasting", "--role", "user-admin"],
    ] {
        as_temp(words).exits(1).stderr_has("your access ends at");
    }
    as_temp(&["change", "lasting", "--role", "approver"]).exits(0);
    as_temp(&["add", "twin", "--role", "user-admin"])
        .exits(0)
        .stderr_has("when your own access ends");
    as_temp(&["rotate", "temp"]).exits(0);
    let listed = remotely(&world, &["--json", "user", "list"]).json();
    let expiry = |id: &str| {
        let mut rows = listed["items"].as_array().unwrap().iter();
        rows.rfind(|it| it["id"] == id).unwrap()["notAfter"]
            .as_str()
            .unwrap()
    };
    assert_eq!(expiry("twin"), expiry("temp"));
    remotely(&world, &["user", "rotate", "temp", "--expires", "2h"]).exits(0);
}
