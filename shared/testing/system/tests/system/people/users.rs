//! Adding users, rotating their tokens and revoking them while the control plane is running.

use serde_json::{Value, json};

use crate::{
    cli::{HELLO, HELLO_MESSAGE, read_json},
    deployment::installing::broker_config,
    support::agent::eventually,
    world::{Answer, STOP_WITHIN, World, directory, type_in},
};

fn with_token(world: &World, token: &str, words: &[&str]) -> Answer {
    as_user(world, "maria", token, words)
}

/// Runs a command as the given user.
pub fn as_user(world: &World, name: &str, token: &str, words: &[&str]) -> Answer {
    let mut context = world.context();
    context["identities"] = json!({ name: { "id": name, "token": token } });
    let file = world.path(&format!("{name}.json"));
    std::fs::write(&file, context.to_string()).unwrap();
    let mut all = vec!["--context", file.to_str().unwrap(), "--as", name];
    all.extend(words);
    type_in(&all)
}

/// Waits until a token is rejected. Services reload the principals file once a second.
async fn until_rejected(world: &World, token: &str) {
    let list = || with_token(world, token, &["execution", "list"]);
    eventually(|| Some(list()).filter(|it| it.code == 1 && it.err.contains("UNAUTHENTICATED")))
        .await;
}

async fn until_accepted(world: &World, token: &str) {
    let list = || with_token(world, token, &["execution", "list"]);
    eventually(|| (list().code == 0).then_some(())).await;
}

pub fn token_of(answer: &Value) -> String {
    answer["token"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn a_user_can_be_added_rotated_and_revoked_without_a_restart() {
    let world = World::up().await;
    let first = token_of(&world.ask(&["user", "add", "maria", "--role", "viewer"]));
    until_accepted(&world, &first).await;
    with_token(&world, &first, &["intent", "submit", "Something"])
        .exits(1)
        .stderr_has("intent.submit");

    world
        .type_in(&["user", "add", "maria", "--role", "admin"])
        .exits(2)
        .stderr_has("user rotate");

    // Both tokens are valid during the overlap. `--overlap 0` invalidates earlier tokens immediately.
    let second = token_of(&world.ask(&["user", "rotate", "maria"]));
    with_token(&world, &second, &["execution", "list"]).exits(0);
    with_token(&world, &first, &["execution", "list"]).exits(0);
    let third = token_of(&world.ask(&["user", "rotate", "maria", "--overlap", "0"]));
    until_rejected(&world, &first).await;
    until_rejected(&world, &second).await;
    until_accepted(&world, &third).await;

    let listed = world.ask(&["user", "list"]);
    let items = listed["items"].as_array().unwrap();
    assert!(items.iter().any(|it| it["id"] == "maria"), "{listed}");
    let shown = world.type_in(&["user", "list"]);
    shown.stdout_has("viewer");
    assert!(
        !shown.out.contains(&third),
        "a token must be shown only once"
    );
    assert!(!world.file("principals.json").contains(&third));

    let revoked = world.type_in(&["user", "revoke", "maria"]);
    revoked.exits(0).stdout_has("0 unfinished executions held");
    until_rejected(&world, &third).await;
    world
        .type_in(&["user", "revoke", "maria"])
        .exits(1)
        .stderr_has("admin, agent-host, approver, desktop-agent, submitter");
    world
        .type_in(&["user", "add", "maria", "--role", "root"])
        .exits(2)
        .stderr_has("viewer, dashboard, submitter");
}

/// A principal of type `agent` cannot vote, even if its role permits voting.
#[tokio::test]
async fn an_agent_never_votes() {
    let world = World::up().await;
    let words = [
        "user", "add", "maria", "--type", "agent", "--role", "approver",
    ];
    let token = token_of(&world.ask(&words));
    until_accepted(&world, &token).await;
    let id = world.submit_blocked("Say hello", HELLO_MESSAGE).await;
    let vote = ["execution", "reject", &id, "hello", "--yes"];
    let refused = with_token(&world, &token, &[&vote[..], &["--reason", "no"]].concat());
    refused.exits(1).stderr_has("execution.approve");
}

/// `up` generates new tokens for its own users if they are lost, and leaves all other users unchanged.
#[tokio::test]
async fn added_users_are_kept_when_up_regenerates_its_own_tokens() {
    let mut world = World::up().await;
    let token = token_of(&world.ask(&["user", "add", "maria", "--role", "viewer"]));
    world.process().term();
    assert!(world.process().wait(STOP_WITHIN).await.success());
    std::fs::remove_file(world.path("credentials.json")).unwrap();
    world.again().await;
    with_token(&world, &token, &["execution", "list"]).exits(0);
    world.type_in(&["execution", "list"]).exits(0);
}

/// Commands that use the context must work with the new token, both immediately and after a restart.
#[tokio::test]
async fn rotating_an_identitys_token_updates_the_context() {
    let mut world = World::up().await;
    let before = world.context_field("/identities/submitter/token");
    let rotated = world.ask(&["user", "rotate", "submitter", "--overlap", "0"]);
    let new = token_of(&rotated);
    assert_eq!(world.context_field("/identities/submitter/token"), new);
    let credentials = read_json(world.path("credentials.json"));
    assert_eq!(credentials["submitter"]["token"], new);
    until_rejected(&world, &before).await;
    let mine = ["--as", "submitter", "execution", "list"];
    world.type_in(&mine).exits(0);
    world.process().term();
    assert!(world.process().wait(STOP_WITHIN).await.success());
    world.again().await;
    world.type_in(&mine).exits(0);
}

/// Runs a `user` command on a principals file, without a control plane.
fn in_file(words: &[&str], file: &str, workspace: &str) -> Answer {
    type_in(&[words, &["--principals", file, "--workspace", workspace]].concat())
}

#[test]
fn listing_users_does_not_take_the_lock() {
    let directory = directory();
    let file = directory.path().join("principals.json");
    let typed = |words: &[&str]| in_file(words, file.to_str().unwrap(), "acme");
    typed(&["user", "list"]).exits(0);
    assert!(
        !file.with_extension("lock").exists(),
        "listing must not create the lock file"
    );
    typed(&["user", "add", "maria", "--role", "viewer"]).exits(0);
    let lock = std::fs::File::options()
        .write(true)
        .open(file.with_extension("lock"));
    let lock = lock.unwrap();
    lock.lock().unwrap();
    typed(&["user", "revoke", "maria"]).exits(1);
    typed(&["user", "list"]).exits(0).stdout_has("maria");
}

/// Every user has its own password file, whose name is short enough for any file system.
#[test]
fn users_with_maximum_length_names_get_password_files() {
    let directory = directory();
    let file = directory.path().join("principals.json");
    let file = file.to_str().unwrap();
    let passwords = directory.path().join("passwords");
    let workspace = "w".repeat(63);
    // The names differ only in their last character.
    let names = ["x", "y"].map(|end| format!("{}{end}", "@".repeat(127)));
    for name in &names {
        in_file(&["user", "add", name, "--role", "viewer"], file, &workspace).exits(0);
    }
    let config = || broker_config(passwords.to_str().unwrap(), &["--principals", file]);
    let first = config();
    assert_eq!(config(), first, "the passwords must not change");
    let kept: Vec<_> = std::fs::read_dir(&passwords).unwrap().flatten().collect();
    let long: Vec<_> = kept
        .iter()
        .map(|entry| entry.file_name().into_string().unwrap())
        .filter(|name| name.starts_with(&workspace))
        .collect();
    assert_eq!(long.len(), 2, "{long:?}");
    assert!(
        long.iter()
            .all(|name| name.len() < 255 && name.contains('~')),
        "{long:?}"
    );
    let revoked = in_file(&["user", "revoke", &names[0]], file, &workspace);
    assert!(
        long.iter().any(|name| revoked.out.contains(name)),
        "{}",
        revoked.out
    );
}

#[tokio::test]
async fn a_global_hold_applies_to_all_workspaces_and_only_its_operator_can_lift_it() {
    let world = World::up().await;
    let add = ["user", "add", "maria", "--role", "operator"];
    let added = world.ask(&[&add[..], &["--workspace", "global"]].concat());
    let on_call = |words: &[&str]| with_token(&world, &token_of(&added), words);
    let until = tokio::time::Instant::now() + testkit::process::WAIT_TIMEOUT;
    while on_call(&["hold", "list"]).code != 0 {
        assert!(
            tokio::time::Instant::now() < until,
            "the token was not accepted"
        );
    }
    on_call(&["hold", "place", "--skill", "core.echo"]).stdout_has("in every workspace");

    let id = world.submit(&["Say hello", "--draft", HELLO]);
    world.wait_until(&id, "execution.held").await;
    assert_eq!(world.ask(&["hold", "list"])["holds"][0]["everywhere"], true);
    let lift = ["hold", "lift", "--skill", "core.echo"];
    assert!(world.type_in(&lift).err.contains("HOLD_NOT_FOUND"));

    on_call(&lift).exits(0);
    world.watch(&id).exits(0);
    world.replays_without_differences();
    world.type_in(&["replay", &id]).exits(0);
}
