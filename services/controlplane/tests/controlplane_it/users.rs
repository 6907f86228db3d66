//! Adding users, rotating their tokens and revoking them while the control plane is running.

use std::time::Duration;

use serde_json::{Value, json};

use crate::{
    submitting::wait_until,
    world::{Answer, STOP_WITHIN, World, directory, type_in},
};

fn with_token(world: &World, token: &str, words: &[&str]) -> Answer {
    as_user(world, "maria", token, words)
}

/// Runs a command as the given user.
pub fn as_user(world: &World, name: &str, token: &str, words: &[&str]) -> Answer {
    let mut context: Value = serde_json::from_str(&world.file("context.json")).unwrap();
    context["identities"] = json!({ name: { "id": name, "token": token } });
    let file = world.path(&format!("{name}.json"));
    std::fs::write(&file, context.to_string()).unwrap();
    let mut all = vec!["--context", file.to_str().unwrap(), "--as", name];
    all.extend(words);
    type_in(&all)
}

/// Waits until a token is rejected. Services reload the principals file once a second.
async fn until_refused(world: &World, token: &str) {
    let refused = async {
        loop {
            let answer = with_token(world, token, &["execution", "list"]);
            if answer.code == 1 && answer.err.contains("UNAUTHENTICATED") {
                return;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let waited = tokio::time::timeout(Duration::from_secs(20), refused).await;
    assert!(waited.is_ok(), "the token is still valid");
}

async fn until_let_in(world: &World, token: &str) {
    let let_in = async {
        while with_token(world, token, &["execution", "list"]).code != 0 {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let waited = tokio::time::timeout(Duration::from_secs(20), let_in).await;
    assert!(waited.is_ok(), "the token was not accepted");
}

pub fn token_of(answer: &Value) -> String {
    answer["token"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn a_user_can_be_added_rotated_and_revoked_without_a_restart() {
    let world = World::up().await;
    let first = token_of(&world.ask(&["user", "add", "maria", "--role", "viewer"]));
    until_let_in(&world, &first).await;
    let submitted = with_token(&world, &first, &["intent", "submit", "Something"]);
    assert_eq!(submitted.code, 1);
    assert!(submitted.err.contains("intent.submit"), "{}", submitted.err);

    let again = world.type_in(&["user", "add", "maria", "--role", "admin"]);
    assert_eq!(again.code, 2, "{}", again.err);
    assert!(again.err.contains("user rotate"), "{}", again.err);

    // Both tokens are valid during the overlap. `--overlap 0` invalidates earlier tokens immediately.
    let second = token_of(&world.ask(&["user", "rotate", "maria"]));
    until_let_in(&world, &second).await;
    assert_eq!(with_token(&world, &first, &["execution", "list"]).code, 0);
    let third = token_of(&world.ask(&["user", "rotate", "maria", "--overlap", "0"]));
    until_refused(&world, &first).await;
    until_refused(&world, &second).await;
    until_let_in(&world, &third).await;

    let listed = world.ask(&["user", "list"]);
    let names = |value: &Value| -> Vec<String> {
        let items = value["items"].as_array().unwrap().iter();
        items
            .map(|item| item["id"].as_str().unwrap().to_owned())
            .collect()
    };
    assert!(names(&listed).contains(&"maria".to_owned()), "{listed}");
    let shown = world.type_in(&["user", "list"]);
    assert!(shown.out.contains("viewer"), "{}", shown.out);
    assert!(
        !shown.out.contains(&third),
        "a token must be shown only once"
    );
    assert!(!world.file("principals.json").contains(&third));

    world.ask(&["user", "revoke", "maria"]);
    until_refused(&world, &third).await;
    let gone = world.type_in(&["user", "revoke", "maria"]);
    assert_eq!(gone.code, 1);
    assert!(
        gone.err.contains("admin, approver, submitter"),
        "{}",
        gone.err
    );
    let unknown = world.type_in(&["user", "add", "maria", "--role", "root"]);
    assert_eq!(unknown.code, 2);
    assert!(unknown.err.contains("viewer, submitter"), "{}", unknown.err);
}

/// A principal of type `agent` cannot vote, even if its role permits voting.
#[tokio::test]
async fn an_agent_never_votes() {
    let world = World::up().await;
    let words = [
        "user", "add", "maria", "--type", "agent", "--role", "approver",
    ];
    let token = token_of(&world.ask(&words));
    until_let_in(&world, &token).await;
    let hello = r#"{"steps":[{"id":"hello","uses":"core.echo/echo","with":{"message":"x"}}]}"#;
    let id = world.submit(&["Say hello", "--draft", hello, "--mode", "assist"]);
    wait_until(&world, &id, "execution.step.blocked").await;
    let vote = [
        "execution",
        "reject",
        &id,
        "hello",
        "--yes",
        "--reason",
        "no",
    ];
    let refused = with_token(&world, &token, &vote);
    assert_eq!(refused.code, 1, "{}{}", refused.out, refused.err);
    assert!(refused.err.contains("execution.approve"), "{}", refused.err);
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
    assert_eq!(with_token(&world, &token, &["execution", "list"]).code, 0);
    assert_eq!(world.type_in(&["execution", "list"]).code, 0);
}

/// Commands that use the context must work with the new token, both immediately and after a restart.
#[tokio::test]
async fn rotating_an_identitys_token_updates_the_context() {
    let mut world = World::up().await;
    let token = |world: &World, file: &str, at: &str| {
        let document: Value = serde_json::from_str(&world.file(file)).unwrap();
        document.pointer(at).unwrap().as_str().unwrap().to_owned()
    };
    let before = token(&world, "context.json", "/identities/submitter/token");
    let rotated = world.ask(&["user", "rotate", "submitter", "--overlap", "0"]);
    let new = token_of(&rotated);
    assert_eq!(
        token(&world, "context.json", "/identities/submitter/token"),
        new
    );
    assert_eq!(token(&world, "credentials.json", "/submitter/token"), new);
    until_refused(&world, &before).await;
    let mine = ["--as", "submitter", "execution", "list"];
    assert_eq!(world.type_in(&mine).code, 0);
    world.process().term();
    assert!(world.process().wait(STOP_WITHIN).await.success());
    world.again().await;
    assert_eq!(world.type_in(&mine).code, 0);
}

#[test]
fn listing_users_does_not_take_the_lock() {
    let directory = directory();
    let file = directory.path().join("principals.json");
    let place = [
        "--principals",
        file.to_str().unwrap(),
        "--workspace",
        "acme",
    ];
    let typed = |words: &[&str]| {
        let mut all = words.to_vec();
        all.extend(place);
        type_in(&all)
    };
    assert_eq!(typed(&["user", "list"]).code, 0);
    assert!(
        !file.with_extension("lock").exists(),
        "listing must not create the lock file"
    );
    assert_eq!(typed(&["user", "add", "maria", "--role", "viewer"]).code, 0);
    let lock = std::fs::File::options()
        .write(true)
        .open(file.with_extension("lock"));
    let lock = lock.unwrap();
    lock.lock().unwrap();
    assert_eq!(typed(&["user", "revoke", "maria"]).code, 1);
    let listed = typed(&["user", "list"]);
    assert_eq!(listed.code, 0, "{}", listed.err);
    assert!(listed.out.contains("maria"), "{}", listed.out);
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
        let added = type_in(&[
            "user",
            "add",
            name,
            "--role",
            "viewer",
            "--principals",
            file,
            "--workspace",
            &workspace,
        ]);
        assert_eq!(added.code, 0, "{}", added.err);
    }
    let config = || {
        let config = type_in(&[
            "broker-config",
            "--store",
            "s",
            "--principals",
            file,
            "--passwords",
            passwords.to_str().unwrap(),
        ]);
        assert_eq!(config.code, 0, "{}", config.err);
        config.out
    };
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
    let revoked = type_in(&[
        "user",
        "revoke",
        &names[0],
        "--principals",
        file,
        "--workspace",
        &workspace,
    ]);
    assert!(
        long.iter().any(|name| revoked.out.contains(name)),
        "{}",
        revoked.out
    );
}

#[tokio::test]
async fn a_global_hold_applies_to_all_workspaces_and_only_its_operator_can_lift_it() {
    let world = World::up().await;
    let added = world.ask(&[
        "user",
        "add",
        "maria",
        "--role",
        "operator",
        "--workspace",
        "global",
    ]);
    let on_call = |words: &[&str]| with_token(&world, &token_of(&added), words);
    let until = tokio::time::Instant::now() + testkit::process::WAIT_TIMEOUT;
    while on_call(&["hold", "list"]).code != 0 {
        assert!(
            tokio::time::Instant::now() < until,
            "the token was not accepted"
        );
    }
    let placed = on_call(&["hold", "place", "--skill", "core.echo"]);
    assert!(
        placed.out.contains("in every workspace"),
        "{}{}",
        placed.out,
        placed.err
    );

    let draft = r#"{"steps":[{"id":"hello","uses":"core.echo/echo","with":{}}]}"#;
    let id = world.submit(&["Say hello", "--draft", draft]);
    wait_until(&world, &id, "execution.held").await;
    assert_eq!(world.ask(&["hold", "list"])["holds"][0]["everywhere"], true);
    let lift = ["hold", "lift", "--skill", "core.echo"];
    assert!(world.type_in(&lift).err.contains("HOLD_NOT_FOUND"));

    assert_eq!(on_call(&lift).code, 0);
    assert_eq!(world.type_in(&["execution", "watch", &id]).code, 0);
    assert_eq!(world.type_in(&["replay", "--all"]).code, 0);
    assert_eq!(world.type_in(&["replay", &id]).code, 0);
}
