//! The processes of a local server that several requesters use.

use std::num::NonZeroUsize;

use bridge::file::{McpClient, McpTools, Tools};
use serde_json::json;

use crate::{
    mcp::script,
    served::{Served, discover},
};

pub async fn local_server(configure: impl FnOnce(&mut McpTools)) -> Served {
    let server = json!({ "process": { "command": ["sh", &script(), "/dev/null"] } });
    let Tools::Mcp(mut tools) = discover(server).await else {
        panic!("not an MCP server");
    };
    configure(&mut tools);
    Served::with(Tools::Mcp(tools)).await
}

async fn pid(bridge: &Served, principal: &str) -> String {
    let reply = bridge.call_as(principal, "pid").await;
    reply["output"]["text"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn each_requester_keeps_its_own_process_and_a_question_blocks_only_that_one() {
    let bridge = local_server(|_| {}).await;
    let first = pid(&bridge, "first").await;
    assert_ne!(pid(&bridge, "second").await, first);
    assert_eq!(pid(&bridge, "first").await, first);

    let running = bridge.call_as("first", "asks").await;
    pid(&bridge, "second").await;
    assert_eq!(
        bridge.call_as("first", "pid").await["error"]["code"],
        "TOOL_OCCUPIED"
    );
    bridge.answer(&running, json!(null)).await;
    bridge.done().await;
}

#[tokio::test]
async fn a_file_without_client_settings_shares_one_process() {
    let bridge = local_server(|tools| tools.client = McpClient::default()).await;
    assert_eq!(pid(&bridge, "first").await, pid(&bridge, "second").await);
    bridge.done().await;
}

#[tokio::test]
async fn at_the_limit_a_call_waits_until_a_process_is_idle() {
    let bridge = local_server(|tools| {
        tools.client.sessions_max = Some(NonZeroUsize::MIN);
        tools.client.idle_timeout_ms = Some(0);
    })
    .await;
    let running = bridge.call_as("first", "asks").await;
    let waiting = bridge.call_as("second", "pid").await;
    assert!(waiting["unavailable"].is_object(), "{waiting}");
    testkit::assert_contains(&waiting.to_string(), "sessionsMax");

    let finished = bridge.answer(&running, json!({ "action": "accept" })).await;
    assert_eq!(finished["output"]["text"], "person: yes, model: no");
    pid(&bridge, "second").await;
    bridge.done().await;
}
