//! `status` and `doctor` report a replica whose configuration is invalid, or differs from that of the others.

use std::{fs, path::Path};

use axum::{Router, http::StatusCode};
use serde_json::json;
use testkit::{process::Process, time::poll};

use crate::{
    cli::edit_json,
    mock::ThreadServer,
    world::{World, command},
};

/// Starts another replica beside the one in `up`. `settings` has the names of variables without their prefix.
async fn replica(world: &World, service: &str, settings: &[(&str, &Path)]) -> Process {
    let secret = |name: &str| world.data().join("secrets").join(name);
    let mut replica = command(&["service", service]);
    replica
        .env("CONTROL_PLANE_NATS_URL", world.context_field("/natsUrl"))
        .env("CONTROL_PLANE_NATS_USER", service)
        .env(
            "CONTROL_PLANE_NATS_PASSWORD_FILE",
            secret(&format!("{service}.password")),
        )
        .env("CONTROL_PLANE_SESSION_KEY_FILE", secret("sessions.key"))
        .env("CONTROL_PLANE_CONSOLE_URL", world.context_field("/url"))
        .env("CONTROL_PLANE_LISTEN", "127.0.0.1:0");
    for (name, value) in settings {
        replica.env(format!("CONTROL_PLANE_{name}"), value);
    }
    let process = Process::spawn(service, replica, &world.path("replica.log"));
    process.line("running").await;
    process
}

async fn await_problem(world: &World, expected: &str) -> String {
    let problems = || world.ask(&["status"])["services"].to_string();
    poll(expected, async || problems().contains(expected)).await;
    problems()
}

async fn await_none(world: &World) {
    poll("the problem is gone", async || {
        let problems = world.ask(&["status"])["services"].to_string();
        !problems.contains("is invalid") && !problems.contains("principals files")
    })
    .await;
}

#[tokio::test]
async fn an_invalid_or_different_file_is_reported_until_it_is_corrected() {
    let world = World::up().await;
    let original = fs::read(world.path("principals.json")).unwrap();
    let (principals, quotas) = (world.path("copy.json"), world.path("second-quotas.json"));
    fs::write(&principals, &original).unwrap();
    fs::write(&quotas, "{}").unwrap();
    let settings = [("PRINCIPALS_FILE", &*principals), ("QUOTAS_FILE", &quotas)];
    let _intake = replica(&world, "intake", &settings).await;
    await_problem(&world, "differ in `CONTROL_PLANE_QUOTAS_FILE`").await;

    for (file, valid) in [(&principals, original.as_slice()), (&quotas, b"{}")] {
        fs::write(file, r#"{ "principals": "hunter22" }"#).unwrap();
        let problems = await_problem(&world, "would not start again").await;
        assert!(problems.contains(file.to_str().unwrap()), "{problems}");
        assert!(!problems.contains("hunter22"), "{problems}");
        world.type_in(&["doctor"]).exits(1).stdout_has("is invalid");
        fs::write(file, valid).unwrap();
        await_none(&world).await;
    }

    fs::write(&principals, "").unwrap();
    await_problem(&world, "missing or blank").await;
    fs::write(&principals, &original).unwrap();
    await_none(&world).await;

    edit_json(&principals, |it| {
        it["principals"][0]["notAfter"] = json!("2999-01-01T00:00:00.000Z");
    });
    await_problem(&world, "different principals files").await;
    // The order and the format make no difference.
    fs::write(&principals, &original).unwrap();
    edit_json(&principals, |it| {
        it["principals"].as_array_mut().unwrap().reverse();
    });
    await_none(&world).await;
}

#[tokio::test]
async fn a_projector_without_the_files_of_the_others_is_reported() {
    let world = World::up().await;
    let database = format!("sqlite://{}", world.path("second.db").display());
    let _projector = replica(
        &world,
        "projector",
        &[("DATABASE_URL", Path::new(&database))],
    )
    .await;
    await_problem(&world, "that lacks `CONTROL_PLANE_PRINCIPALS_FILE`").await;
    await_problem(&world, "differ in `CONTROL_PLANE_CHECKPOINT_KEY_FILE`").await;
}

#[tokio::test]
async fn a_new_projector_does_not_claim_to_know_all_replicas() {
    let health = json!({
        "services": [], "replicas": [{ "service": "projector", "host": "n1", "sessionKeys": [] }], "isIncomplete": true,
    });
    let server = ThreadServer::start(Router::new().fallback(async move || axum::Json(health)));
    let url = format!("http://{}", server.address);
    let api = client::api::TokenClient::new(client::api::client().unwrap(), url.clone(), url);
    let api = api.assume("admin".parse().unwrap(), "demo".parse().unwrap());
    let finding = ops::doctor::services::hosts(&api, false).await.unwrap();
    assert_eq!(finding.state, ops::doctor::finding::State::Unknown);
}

#[tokio::test]
async fn a_gateway_that_cannot_reach_the_api_is_reported() {
    let world = World::up().await;
    let ingress = ThreadServer::start(Router::new().fallback(async || StatusCode::BAD_GATEWAY));
    let url = format!("http://{}", ingress.address);
    let _gateway = replica(&world, "gateway", &[("API_URL", Path::new(&url))]).await;
    await_problem(&world, "cannot reach the API").await;
}

#[tokio::test]
async fn an_older_principals_file_does_not_undo_a_revocation() {
    let world = World::up().await;
    world.ask(&["user", "add", "carol", "--role=admin"]);
    let copy = world.path("copy.json");
    let original = fs::read(world.path("principals.json")).unwrap();
    fs::write(&copy, &original).unwrap();
    let url = world.context_field("/url");
    let api = client::api::TokenClient::new(client::api::client().unwrap(), url.clone(), url);
    let admin = api.with_token(&world.context_field("/identities/admin/token"));
    let admin = admin.identify().await.unwrap();
    let is_active = async || {
        let all = client::calls::principals(&admin, true).await.unwrap();
        let carol = all.into_iter().find(|it| it.id.as_str() == "carol");
        carol.is_some_and(|it| it.revoked_at.is_none())
    };
    poll("the user is recorded", is_active).await;
    edit_json(world.path("principals.json"), |it| {
        let entries = it["principals"].as_array_mut().unwrap();
        entries.retain(|it| it["id"] != "carol");
    });
    poll("the user is revoked", async || !is_active().await).await;

    let intake = replica(&world, "intake", &[("PRINCIPALS_FILE", &copy)]).await;
    intake.line("was revoked after this copy was written").await;
    intake.kill9().await;
    assert!(!is_active().await);

    fs::write(&copy, &original).unwrap();
    let _intake = replica(&world, "intake", &[("PRINCIPALS_FILE", &copy)]).await;
    poll("a newer copy restores the user", is_active).await;
}
