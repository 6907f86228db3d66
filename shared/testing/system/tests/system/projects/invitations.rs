//! `apply` leaves no person's token in the checkout.

use std::fs;

use serde_json::{Value, json};

use super::Shop;
use crate::{
    cli::{read_json, run},
    world::{Answer, World, command, type_in},
};

/// Saves the context under `name`, in a directory of its own.
fn log_in(world: &World, name: &str, credential: &str) -> Answer {
    let file = world.scratch("credential");
    fs::write(&file, credential).unwrap();
    let url = world.context_field("/url");
    let words = ["login", name, "--url", &url, "--token-file", &file];
    run(command(&words).env("XDG_CONFIG_HOME", world.scratch("home")))
}

fn list_with(world: &World, id: &str, token: &str) -> Answer {
    let mut context = world.context();
    context["identities"] = json!({ id: { "id": id, "token": token } });
    let context = world.write("own.json", &context);
    type_in(&["--context", &context, "execution", "list"])
}

fn apply(world: &World) -> Shop {
    let shop = Shop::new("people: { ann: submitter }\nagents: [bot]");
    type_in(&["check", "--project", &shop.file()]).exits(0);
    let applied = world.type_in(&["apply", "--project", &shop.file(), "--yes"]);
    applied.exits(0).stdout_has("one-time invitation of `ann`");
    shop
}

fn saved(shop: &Shop, id: &str) -> String {
    let file = format!(".control-plane-private/{id}.token");
    let text = fs::read_to_string(shop.files.path().join(file)).unwrap();
    text.trim().to_owned()
}

#[tokio::test]
async fn a_person_gets_an_invitation_that_works_once() {
    let world = World::up().await;
    let shop = apply(&world);
    list_with(&world, "bot", &saved(&shop, "bot")).exits(0);
    let invitation = saved(&shop, "ann");
    list_with(&world, "ann", &invitation).stderr_has("this is an invitation");
    log_in(&world, "cut", &invitation[..80]).stderr_has("invalid invitation");

    log_in(&world, "first", &invitation)
        .exits(0)
        .stdout_has("logged in as ann");
    log_in(&world, "second", &invitation).stderr_has("has been used");
    let context = read_json(world.scratch("home") + "/controlplane/contexts/first.json");
    let token = context["identities"]["me"]["token"].as_str().unwrap();
    list_with(&world, "ann", token).exits(0);
    world.replays_without_differences();
}

#[tokio::test]
async fn an_invitation_ends_when_it_is_replaced_or_its_person_is_revoked() {
    let world = World::up().await;
    let shop = apply(&world);
    let invite = || {
        let words = ["user", "rotate", "ann", "--invite", "--overlap", "0"];
        let output: Value = world.ask(&words);
        output["invitation"].as_str().unwrap().to_owned()
    };
    let second = invite();
    log_in(&world, "replaced", &saved(&shop, "ann")).stderr_has("was withdrawn");
    log_in(&world, "current", &second).exits(0);
    let third = invite();
    world.type_in(&["user", "revoke", "ann"]).exits(0);
    log_in(&world, "revoked", &third).stderr_has("was withdrawn");
}
