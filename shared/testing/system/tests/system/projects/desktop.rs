//! What a developer notices of a project on their own machine.

use std::{fs, path::Path};

use serde_json::{Value, json};
use testkit::time::poll;

use super::{Shop, call, sessions::counter};
use crate::{cli::assert_contains, world};

#[tokio::test]
async fn a_waiting_call_is_announced() {
    let shop = counter(false, "ask");
    let world = shop.up().await;
    assert_eq!(call(&world, "list", "").await["outcome"], "done");
    let waiting = call(&world, "migrate", "42").await;
    let link = format!("/executions/{}", waiting["executionId"].as_str().unwrap());
    world.process().line(&link).await;
}

#[tokio::test]
async fn a_server_follows_its_env_file() {
    let shop = counter(true, "allow");
    let path = |name: &str| shop.files.path().join(name);
    let script = "echo $ACCOUNT $API_TOKEN > seen; exec python3 counter.py counts";
    let tool = json!({ "command": ["sh", "-c", script], "envFile": ".env", "env": { "ACCOUNT": "default" } });
    fs::write(
        shop.file(),
        json!({ "tools": { "shop": tool } }).to_string(),
    )
    .unwrap();
    fs::write(
        path(".env"),
        "\u{feff}ACCOUNT=staging\r\nAPI_TOKEN=first-token\r\n",
    )
    .unwrap();
    let world = shop.up().await;
    assert_eq!(call(&world, "list", "").await["outcome"], "done");
    assert_eq!(
        fs::read_to_string(path("seen")).unwrap(),
        "staging first-token\n"
    );

    fs::write(path(".env"), "API_TOKEN=second-token\n").unwrap();
    poll("the server has the new values", async || {
        call(&world, "list", "").await;
        fs::read_to_string(path("seen")).unwrap() == "default second-token\n"
    })
    .await;
}

/// Runs `init` as a user with this home directory, and returns its exit code and all its output.
fn init(home: &Path, directory: &str, options: &[&str]) -> (i32, String) {
    let mut command = world::command(&[&["init", "--yes"], options].concat());
    let command = command
        .env_clear()
        .env("HOME", home)
        .current_dir(home.join(directory));
    let output = command.output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), text)
}

#[test]
fn a_users_servers_follow_their_project_until_they_leave_it() {
    let files = tempfile::tempdir().unwrap();
    let home = &files.path().canonicalize().unwrap();
    fs::create_dir_all(home.join("shop/src")).unwrap();
    let file = home.join(".claude.json");
    let servers = json!({
        "Notes": { "command": "notes", "env": { "API_TOKEN": "first-token" } },
        "files": { "command": "mcp-server-filesystem" },
    });
    let original = json!({ "mcpServers": servers }).to_string();
    fs::write(&file, &original).unwrap();
    assert_contains(
        &init(home, "shop", &[]).1,
        "in rules, `Notes` is named `notes`",
    );
    let project = fs::read_to_string(home.join("shop/controlplane.yaml")).unwrap();
    assert_contains(&project, "command: mcp-server-filesystem .\n");
    let (code, refusal) = init(home, "shop/src", &[]);
    assert_eq!(code, 2);
    assert_contains(&refusal, "belongs to the project");

    fs::rename(home.join("shop"), home.join("store")).unwrap();
    fs::create_dir(home.join("other")).unwrap();
    assert_contains(&init(home, "other", &[]).1, "shop` no longer exists");
    init(home, "store", &[]);
    let redirected = fs::read_to_string(&file).unwrap();
    assert!(
        redirected.contains("/store/") && !redirected.contains("/shop/"),
        "{redirected}"
    );

    fs::write(
        home.join("store/.control-plane-private/notes.API_TOKEN"),
        "second-token",
    )
    .unwrap();
    let (code, report) = init(home, "store", &["--undo"]);
    assert_eq!(code, 0);
    assert_contains(&report, "has another secret");
    assert_eq!(fs::read_to_string(&file).unwrap(), original);
}

#[tokio::test]
async fn only_the_owners_link_can_choose_the_voter() {
    let shop = Shop::new("teams: { buyers: [ann] }\nagents: [helper]\n");
    let world = shop.up().await;
    let url = world.context_field("/url");
    let http = client::api::client().unwrap();
    let post = async |path: &str, token: &str, body: Value| {
        let request = http
            .post(format!("{url}/sign-in-links{path}"))
            .bearer_auth(token);
        let response = request.json(&body).send().await.unwrap();
        (
            response.status().as_u16(),
            response.json::<Value>().await.unwrap(),
        )
    };
    let redeem = async |options: &[&str]| {
        let link = world.ask(&[&["open"], options].concat())["url"].take();
        let code = link.as_str().unwrap().split_once("#code=").unwrap().1;
        post("/redeem", "", json!({ "code": code })).await.1
    };
    let token = |name: &str| world.context_field(&format!("/identities/{name}/token"));

    assert_eq!(redeem(&["--as", "approver"]).await["voterKey"], Value::Null);
    for name in ["approver", "submitter", "ann"] {
        assert_eq!(
            post("/owner", &token(name), json!({})).await.0,
            403,
            "{name}"
        );
    }
    let key = redeem(&[]).await["voterKey"].take();
    let choose = async |key: &Value, id: &str| {
        post("/voters/choose", "", json!({ "key": key, "id": id })).await
    };
    assert_eq!(choose(&key, "ann").await.1["token"], token("ann"));
    for id in ["admin", "helper", "nobody"] {
        assert_eq!(choose(&key, id).await.0, 400, "{id}");
    }
    assert_eq!(choose(&json!("guess"), "ann").await.0, 403);
    assert_eq!(
        post("/voters/forget", "", json!({ "key": key })).await.0,
        200
    );
    assert_eq!(choose(&key, "ann").await.0, 403);
}

#[tokio::test]
async fn the_log_shows_local_time() {
    let shop = Shop::new("");
    let world = shop.up().await;
    let entry = call(&world, "list", "").await;
    let minute = entry["requestedAt"].as_str().unwrap().get(13..19).unwrap();
    let mut command = world::command(&["log", "--since", "yesterday", "--context"]);
    let output = command
        .arg(world.path("context.json"))
        .env("TZ", "Asia/Tokyo")
        .output()
        .unwrap();
    assert_contains(
        &String::from_utf8(output.stdout).unwrap(),
        &format!("{minute} JST"),
    );
}
