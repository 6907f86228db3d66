//! Named contexts for working with several control planes.

use std::{fs, os::unix::fs::PermissionsExt as _, path::Path, process::Stdio};

use crate::{
    cli::run,
    world::{Answer, World, command},
};

/// Runs the CLI with its own set of contexts, in a directory that has no control plane.
fn type_in(home: &Path, words: &[&str], input: &str) -> Answer {
    let file = home.join("input");
    fs::write(&file, input).unwrap();
    run(command(words)
        .env("XDG_CONFIG_HOME", home)
        .env_remove("CONTROL_PLANE_CONTEXT")
        .current_dir(home)
        .stdin(Stdio::from(fs::File::open(&file).unwrap())))
}

#[tokio::test]
async fn no_context_file_is_needed_after_login() {
    let world = World::up().await;
    let url = &world.context_field("/url");
    let token = |name: &str| world.context_field(&format!("/identities/{name}/token"));
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let login = ["login", "desk", "--url", url];
    type_in(home, &login, &token("submitter"))
        .exits(0)
        .stdout_has("submitter in workspace demo");
    let cli = |words: &[&str]| type_in(home, words, "");
    let file = home.join("controlplane/contexts/desk.json");
    assert_eq!(
        fs::metadata(&file).unwrap().permissions().mode() & 0o777,
        0o600
    );

    let submitted = cli(&["--json", "intent", "submit", "Say hello"]);
    let submitted = submitted.exits(0).json();
    let id = submitted["executionId"].as_str().unwrap();

    let voter = ["login", "voter", "--url", url];
    type_in(home, &voter, &token("approver")).exits(0);
    let listed = cli(&["--json", "context", "list"]).exits(0).json();
    let chosen = listed["items"].as_array().unwrap().iter();
    let chosen: Vec<_> = chosen
        .map(|item| (item["name"].as_str().unwrap(), item["chosen"] == true))
        .collect();
    assert_eq!(chosen, [("desk", false), ("voter", true)]);
    // The current identity may not submit. `--context` selects the other one.
    let refused = cli(&["intent", "submit", "Say hello"]);
    refused.exits(1);
    cli(&["--context", "desk", "execution", "get", id]).exits(0);
    cli(&["context", "use", "desk"]).exits(0);
    cli(&["-w", "demo", "execution", "get", id]).exits(0);
    cli(&["-w", "other", "execution", "get", id]).exits(2);
    // `-w` does not choose between two users.
    let mut elsewhere = world.context();
    elsewhere["workspace"] = "other".into();
    let elsewhere = world.write("elsewhere.json", &elsewhere);
    cli(&[
        "--context",
        &elsewhere,
        "-w",
        "demo",
        "execution",
        "get",
        id,
    ])
    .exits(2)
    .stderr_has("desk, voter");

    // These commands use the API, which checks the grant.
    for words in [
        &["user", "revoke", "approver"][..],
        &["user", "add", "eve", "--role", "viewer"],
    ] {
        cli(words).exits(1).stderr_has("FORBIDDEN");
    }
    cli(&["context", "remove", "desk"]).exits(0);
    cli(&["execution", "list"]).stderr_has("controlplane up");
    assert!(!file.exists());
    cli(&["context", "use", "desk"])
        .exits(2)
        .stderr_has("use one of voter");
}

#[tokio::test]
async fn an_unknown_token_is_not_stored() {
    let world = World::up().await;
    let url = &world.context_field("/url");
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    for (name, token, code) in [
        ("desk", "nonsense", 1),
        ("desk", "", 2),
        ("../desk", "nonsense", 2),
    ] {
        let refused = type_in(home, &["login", name, "--url", url], token);
        assert_eq!(refused.code, code, "{name} {token}");
    }
    assert!(!home.join("controlplane").exists());
}

#[tokio::test]
async fn login_warns_if_a_local_context_takes_precedence() {
    let world = World::up().await;
    let (url, token) = (
        world.context_field("/url"),
        world.context_field("/identities/approver/token"),
    );
    let home = crate::world::directory();
    let login = || type_in(home.path(), &["login", "desk", "--url", &url], &token);
    assert!(!login().exits(0).out.contains("takes precedence"));

    let local = home.path().join(".control-plane");
    std::fs::create_dir(&local).unwrap();
    std::fs::copy(world.path("context.json"), local.join("context.json")).unwrap();
    login()
        .exits(0)
        .stdout_has("takes precedence: pass `--context desk`");
}

#[tokio::test]
async fn commands_for_a_stopped_local_control_plane_do_not_reach_the_default_context() {
    let world = World::up().await;
    let (url, token) = (
        world.context_field("/url"),
        world.context_field("/identities/admin/token"),
    );
    let home = crate::world::directory();
    let cli = |words: &[&str]| type_in(home.path(), words, "");
    type_in(home.path(), &["login", "team", "--url", &url], &token).exits(0);
    cli(&["policy", "list"]).exits(0);

    fs::create_dir(home.path().join(".control-plane")).unwrap();
    cli(&["policy", "list"])
        .exits(3)
        .stderr_has("cannot read the context `.control-plane/context.json`");
    cli(&["--context", "team", "policy", "list"]).exits(0);
}
