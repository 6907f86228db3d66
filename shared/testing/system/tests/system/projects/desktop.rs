//! What a developer notices of a project on their own machine.

use std::fs;

use serde_json::json;
use testkit::time::poll;

use super::{call, sessions::counter};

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
