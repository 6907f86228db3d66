//! Managing users through the API, and recording changes to the principals file.

mod administrators;

use axum::{Router, http::StatusCode};
use serde_json::{Value, json};

use crate::{
    cli::{HELLO, edit_json},
    mock::ThreadServer,
    people::users::{as_user, token_of},
    support::agent::eventually,
    world::{Answer, World, type_in},
};

/// Runs a command as the administrator, with a context that has no principals file next to it.
pub fn remotely(world: &World, words: &[&str]) -> Answer {
    let context = world.write("remote.json", &world.context());
    type_in(&[&["--context", &context, "--as", "admin"], words].concat())
}

/// Adds a user through the API and returns its token.
pub fn add(world: &World, id: &str, options: &[&str]) -> String {
    let words = [&["--json", "user", "add", id], options].concat();
    token_of(&remotely(world, &words).exits(0).json())
}

/// Returns the rows of the report of changes that are about `id`, as the change and its author.
fn changes(world: &World, id: &str) -> Vec<String> {
    let report = world.type_in(&["--as", "admin", "report", "changes", "--since", "1h"]);
    let rows = report
        .exits(0)
        .out
        .lines()
        .map(|line| line.replace('"', ""));
    let rows = rows.filter_map(|line| {
        let cells: Vec<_> = line
            .split(',')
            .skip_while(|it| !it.starts_with("principal."))
            .collect();
        (cells.get(1) == Some(&id)).then(|| format!("{} by {}", cells[0], cells[2]))
    });
    rows.collect()
}

#[tokio::test]
async fn a_user_is_managed_through_the_api_and_survives_a_restore() {
    let world = World::up().await;
    let first = add(&world, "maria", &["--role", "viewer"]);
    let submit = |token: &str| {
        as_user(
            &world,
            "maria",
            token,
            &["intent", "submit", "Hi", "--draft", HELLO],
        )
    };
    submit(&first).exits(1).stderr_has("intent.submit");
    remotely(&world, &["user", "add", "maria", "--role", "admin"])
        .exits(1)
        .stderr_has("PRINCIPAL_EXISTS");
    world
        .type_in(&["user", "add", "maria", "--role", "admin"])
        .exits(2)
        .stderr_has("already exists");

    // The local CLI uses the API for a user that is not in the file.
    world.ask(&["user", "change", "maria", "--role", "submitter"]);
    submit(&first).exits(0);
    let second = token_of(&world.ask(&["user", "rotate", "maria", "--overlap", "0"]));
    submit(&second).exits(0);
    eventually(|| submit(&first).err.contains("UNAUTHENTICATED").then_some(())).await;
    as_user(&world, "maria", &second, &["ask", "principal.list", "{}"])
        .exits(1)
        .stderr_has("principal.read");
    remotely(&world, &["user", "change", "approver", "--role", "admin"])
        .exits(1)
        .stderr_has("principals file");
    remotely(&world, &["user", "revoke", "mario"])
        .exits(1)
        .stderr_has("PRINCIPAL_NOT_FOUND");
    let words = [
        "user",
        "add",
        "root",
        "--role",
        "user-admin",
        "--workspace",
        "other",
    ];
    let foreign = token_of(&world.ask(&words));
    for operation in [
        "principal.get",
        "principal.change",
        "principal.rotate",
        "principal.revoke",
    ] {
        let asked = as_user(
            &world,
            "root",
            &foreign,
            &["ask", operation, r#"{"principalId":"maria"}"#],
        );
        asked.exits(1).stderr_has("PRINCIPAL_NOT_FOUND");
    }
    assert_eq!(
        changes(&world, "maria"),
        [
            "principal.added by admin",
            "principal.changed by admin",
            "principal.tokens.changed by admin"
        ]
    );
    let log = world.type_in(&["--json", "events", "show", "--payloads"]);
    assert!(
        !log.exits(0).out.contains(&second) && !world.file("principals.json").contains("maria")
    );

    let in_file = token_of(&world.ask(&["user", "add", "filed", "--role", "submitter"]));
    as_user(
        &world,
        "filed",
        &in_file,
        &["intent", "submit", "Hi", "--draft", HELLO],
    )
    .exits(0);
    let backup = world.scratch("backup");
    world.ask(&["backup", &backup]);
    let restored = crate::world::directory();
    let data = crate::world::data_in(restored.path());
    type_in(&["restore", &backup, "--data", data.to_str().unwrap()]).exits(0);
    let restored = World::up_in(restored).await;
    crate::storage::backups::finish_review(&restored);
    for (id, token) in [("maria", &second), ("filed", &in_file)] {
        as_user(
            &restored,
            id,
            token,
            &["intent", "submit", "Hi", "--draft", HELLO, "--watch"],
        )
        .exits(0);
    }
    assert_eq!(changes(&restored, "filed"), ["principal.added by "]);
}

#[tokio::test]
async fn edits_to_the_file_are_recorded_but_do_not_undo_a_revocation() {
    let mut world = World::up().await;
    let token = token_of(&world.ask(&["user", "add", "maria", "--role", "viewer"]));
    let recorded = async |world: &World, count| {
        eventually(|| Some(changes(world, "maria")).filter(|it| it.len() >= count)).await
    };
    recorded(&world, 1).await;
    let file = world.path("principals.json");
    edit_json(&file, |file| {
        let mut credentials = file["principals"].as_array_mut().unwrap().iter_mut();
        credentials.find(|it| it["id"] == "maria").unwrap()["roles"] = json!(["auditor"]);
    });
    assert_eq!(
        recorded(&world, 2).await,
        ["principal.added by ", "principal.changed by "]
    );

    // A blank file revokes nobody.
    let content = world.file("principals.json");
    std::fs::write(&file, "").unwrap();
    eventually(|| {
        remotely(&world, &["hold", "lift", "--all"])
            .err
            .contains("UNAUTHENTICATED")
            .then_some(())
    })
    .await;
    std::fs::write(&file, content).unwrap();

    remotely(
        &world,
        &["user", "revoke", "maria", "--reason", "stolen token"],
    )
    .exits(0);
    world.stop().await;
    world.again().await;
    as_user(&world, "maria", &token, &["execution", "list"])
        .exits(1)
        .stderr_has("revoked");
    world.run_hello();
    assert_eq!(
        changes(&world, "maria")[2..],
        ["principal.revoked by admin"]
    );
    let ids = |listed: Value| listed["items"].to_string().contains("maria");
    assert!(!ids(world.ask(&["user", "list"])) && ids(world.ask(&["user", "list", "--revoked"])));
    world.replays_without_differences();
}

#[tokio::test]
async fn a_revocation_needs_no_projector() {
    let world = World::up().await;
    let token = add(&world, "leaver", &["--role", "viewer"]);
    let unavailable = Router::new().fallback(async || StatusCode::SERVICE_UNAVAILABLE);
    let unavailable = ThreadServer::start(unavailable);
    let mut context = world.context();
    context["queriesUrl"] = json!(format!("http://{}", unavailable.address));
    let context = world.write("partial.json", &context);

    type_in(&[
        "--context",
        &context,
        "--as",
        "admin",
        "user",
        "revoke",
        "leaver",
    ])
    .exits(0)
    .stderr_has("cannot report which calls had already been sent");
    as_user(&world, "leaver", &token, &["execution", "list"]).stderr_has("UNAUTHENTICATED");
}
