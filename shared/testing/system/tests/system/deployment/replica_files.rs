//! `status` and `doctor` report the configuration files that a replica cannot use.

use std::{fs, path::Path};

use serde_json::json;
use testkit::{process::Process, time::poll};

use crate::{
    cli::edit_json,
    world::{World, command},
};

/// Starts another intake beside the one in `up`.
async fn intake(world: &World, principals: &Path, quotas: &Path) -> Process {
    let secret = |name: &str| world.data().join("secrets").join(name);
    let mut intake = command(&["service", "intake"]);
    intake
        .env("CONTROL_PLANE_NATS_URL", world.context_field("/natsUrl"))
        .env(
            "CONTROL_PLANE_NATS_PASSWORD_FILE",
            secret("intake.password"),
        )
        .env("CONTROL_PLANE_SESSION_KEY_FILE", secret("sessions.key"))
        .env("CONTROL_PLANE_NATS_USER", "intake")
        .env("CONTROL_PLANE_LISTEN", "127.0.0.1:0")
        .env("CONTROL_PLANE_PRINCIPALS_FILE", principals)
        .env("CONTROL_PLANE_QUOTAS_FILE", quotas);
    let process = Process::spawn("intake", intake, &world.path("second-intake.log"));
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
        world.ask(&["status"])["services"] == json!([])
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
    let _intake = intake(&world, &principals, &quotas).await;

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
