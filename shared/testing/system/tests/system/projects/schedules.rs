//! Who makes the calls of a project's schedules.

use serde_json::{Value, json};

use super::Shop;
use crate::world::{World, type_in};

fn owners(world: &World) -> Vec<Value> {
    let listed = world.ask(&["schedule", "list"]);
    let items = listed["items"].as_array().unwrap();
    items.iter().map(|it| it["owner"].clone()).collect()
}

/// Adds a user with these roles, and returns their context file.
fn sign_in(world: &World, name: &str, roles: &[&str]) -> String {
    let mut words = vec!["user", "add", name];
    words.extend(roles.iter().flat_map(|it| ["--role", it]));
    let token = world.ask(&words)["token"].clone();
    let mut context = world.context();
    context["identities"] = json!({ name: { "id": name, "token": token } });
    world.write(&format!("{name}.json"), &context)
}

#[tokio::test]
async fn an_agent_owns_each_schedule_whoever_applies_it() {
    let entry = "cron: '0 6 1 1 *', call: shop/list";
    let shop = Shop::new(&format!(
        "agents: [bot]\nschedules: {{ a: {{ {entry} }}, b: {{ {entry}, agent: bot }} }}"
    ));
    let world = World::up().await;
    type_in(&["check", "--project", &shop.file()]).exits(0);
    for name in ["ci", "second"] {
        let context = sign_in(&world, name, &["admin", "user-admin"]);
        type_in(&[
            "--context",
            &context,
            "apply",
            "--project",
            &shop.file(),
            "--yes",
        ])
        .exits(0);
        assert_eq!(owners(&world), ["project-scheduler", "bot"]);
    }
    let events = world
        .type_in(&["--json", "events", "show", "--payloads"])
        .out;
    assert_eq!(events.matches(r#""createdBy":{"#).count(), 2, "{events}");
    assert!(
        !shop
            .files
            .path()
            .join(".control-plane-private/project-scheduler.token")
            .exists()
    );
    world.replays_without_differences();
}

#[tokio::test]
async fn a_schedule_keeps_its_earlier_owner_until_its_entry_changes() {
    let file = |hour| format!("schedules: {{ a: {{ cron: '0 {hour} 1 1 *', call: shop/list }} }}");
    let shop = Shop::new(&file(6));
    let world = World::up().await;
    let apply = ["apply", "--project", &shop.file(), "--yes"];
    type_in(&["check", "--project", &shop.file()]).exits(0);
    let context = sign_in(&world, "ci", &["admin", "submitter"]);
    type_in(&[&["--context", &context], &apply[..]].concat())
        .exits(0)
        .stdout_has("runs with the permissions of `ci`");
    assert_eq!(owners(&world), ["ci"]);
    world.type_in(&apply).exits(0);
    assert_eq!(owners(&world), ["submitter"]);
    shop.write(&file(7));
    world.type_in(&apply).exits(0);
    assert_eq!(owners(&world), ["project-scheduler"]);
}

#[tokio::test]
async fn only_a_user_administrator_names_an_owner_and_only_an_agent_of_the_api() {
    let world = World::up().await;
    world.ask(&["user", "add", "bot", "--role", "agent"]);
    world.ask(&["user", "add", "ann", "--role", "submitter"]);
    for (caller, owner, code) in [
        ("submitter", "bot", "FORBIDDEN"),
        ("admin", "ann", "OWNER_UNKNOWN"),
        ("admin", "desktop-agent", "OWNER_UNKNOWN"),
        ("admin", "nobody", "OWNER_UNKNOWN"),
    ] {
        let input =
            json!({ "scheduleId": "a", "cron": "@yearly", "text": "Greet", "owner": owner });
        let words = [
            "--json",
            "--as",
            caller,
            "ask",
            "schedule.create",
            &input.to_string(),
        ];
        world.type_in(&words).exits(1).stderr_has(code);
    }
    assert!(owners(&world).is_empty());
}

#[tokio::test]
async fn check_and_apply_name_a_schedules_invalid_argument() {
    let file = |note| {
        format!(
            "schedules: {{ a: {{ cron: '0 6 1 1 *', call: shop/list, with: {{ note: {note} }} }} }}"
        )
    };
    let shop = Shop::new(&file("fine"));
    let world = World::up().await;
    let check = ["check", "--project", &shop.file()];
    let apply = ["apply", "--project", &shop.file(), "--yes"];
    type_in(&check).exits(0);
    world.type_in(&apply).exits(0);
    shop.write(&file("[1]"));
    let problem = "schedule `a`: invalid argument `note`";
    type_in(&check).stderr_has(problem);
    // Stopping the earlier version is a restriction, which never waits.
    world
        .type_in(&apply)
        .stderr_has(problem)
        .stderr_has("the edit is incomplete");
}
