//! A client sends its cancellation only once, so nothing may lose it.

use std::{
    io::{BufRead as _, BufReader, Write as _},
    process::Stdio,
};

use serde_json::{Value, json};

use crate::{
    cli::assert_contains,
    support::agent::{Office, pending},
    world::{command, kill9},
};

fn assert_cancelled(office: &Office, execution: &str) {
    office.world.watch(execution).exits(1);
    assert_eq!(
        office.world.ask(&["log", execution])["outcome"],
        "cancelled"
    );
    assert!(office.calls().is_empty());
}

#[tokio::test]
async fn a_call_that_its_cancellation_has_overtaken_is_not_submitted() {
    let office = Office::open().await;
    let agent = office.patient_agent().await;
    agent.cancel(1).await;
    let call = json!({ "name": "office__set" });
    let overtaken = agent.request("tools/call", call).await;
    assert_contains(&overtaken["error"].to_string(), "cancelled");

    agent.call("office__set", json!({ "next": true })).await;
    assert_eq!(office.calls(), [json!({ "next": true })]);
}

#[tokio::test]
async fn a_cancellation_outlasts_a_restart_of_intake() {
    let office = Office::open().await;
    let agent = office.agent(0).await;
    let waiting = pending(&agent.call("office__send", json!({})).await);
    office.wait_until_listed(&waiting);
    kill9(office.world.pid_of("intake"));
    agent.cancel(1).await;
    assert_cancelled(&office, &waiting);
}

#[tokio::test]
async fn a_cancellation_outlasts_the_end_of_its_stdio_client() {
    let office = Office::open().await;
    let context = office.world.path("context.json").display().to_string();
    let mut server = command(&["--context", &context, "mcp", "--wait", "0"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = server.stdin.take().unwrap();
    let mut lines = BufReader::new(server.stdout.take().unwrap()).lines();
    let mut send = move |mut message: Value| {
        message["jsonrpc"] = json!("2.0");
        writeln!(input, "{message}").unwrap();
    };
    let mut response = |id: u64| {
        let messages = lines
            .by_ref()
            .map(|it| it.unwrap().parse::<Value>().unwrap());
        let mut responses = messages.filter(|it| it["id"] == id);
        responses.next().unwrap()["result"].take()
    };
    let hello = json!({
        "protocolVersion": "2025-11-25", "capabilities": {}, "clientInfo": { "name": "test", "version": "1" },
    });
    send(json!({ "id": 0, "method": "initialize", "params": hello }));
    response(0);
    send(json!({ "method": "notifications/initialized" }));
    send(json!({ "id": 1, "method": "tools/call", "params": { "name": "office__send" } }));
    let waiting = pending(&response(1));

    send(json!({ "method": "notifications/cancelled", "params": { "requestId": 1 } }));
    drop(send);
    assert!(server.wait().unwrap().success());
    assert_cancelled(&office, &waiting);
}
