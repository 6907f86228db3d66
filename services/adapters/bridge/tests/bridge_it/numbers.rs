//! Long numbers keep all their digits in the round trip to an MCP server.

use std::time::Duration;

use axum::{Router, http::StatusCode, response::IntoResponse as _, routing::post};
use bridge::mcp::numbers::without_lone_surrogates;
use contracts::canonical::{decimal, parsing::Reader};
use serde_json::{Value, json};
use worker::Reply;

use crate::{
    mock::listen,
    served::{Served, discover},
};

const NUMBERS: &str = r#"{"rate":0.123456789012345678,"wei":100000000000000000000}"#;
const HELLO: &str = r#"{"protocolVersion":"2025-11-25","capabilities":{"tools":{}},"serverInfo":{"name":"n","version":"1"}}"#;
const TOOLS: &str = r#"{"tools":[{"name":"echo","inputSchema":{"type":"object"},"outputSchema":{"type":"object"}}]}"#;

/// A server that returns the numbers only if it received them with all their digits, or received the argument
/// `short`.
const SCRIPT: &str = r#"
while IFS= read -r message; do
    id=$(printf '%s\n' "$message" | sed -n 's/.*"id":\([0-9]*\).*/\1/p')
    case $message in
    *'"initialize"'*) result="\"result\":$1" ;;
    *'"tools/list"'*) result="\"result\":$2" ;;
    *"$3"* | *short*) result="\"result\":{\"content\":[],\"structuredContent\":$3}" ;;
    *'"id":'*) result='"error":{"code":-32601,"message":"unknown"}' ;;
    *) continue ;;
    esac
    printf '{"jsonrpc":"2.0","id":%s,%s}\n' "$id" "$result"
done"#;

async fn echoes(server: Value) {
    let bridge = Served::with(discover(server).await).await;
    let inputs = Reader::LARGE_INPUT.value(NUMBERS.as_bytes()).unwrap();
    for inputs in [inputs, json!({ "short": 1 })] {
        let call = bridge.call_with("echo", inputs, Duration::from_secs(30));
        match call.await {
            Reply::Output(output) => assert_eq!(decimal::untag(&output.to_string()), NUMBERS),
            reply => panic!("{reply:?}"),
        }
    }
    bridge.done().await;
}

#[tokio::test]
async fn with_a_child_process() {
    let command = ["sh", "-c", SCRIPT, "server", HELLO, TOOLS, NUMBERS];
    echoes(json!({ "process": { "command": command } })).await;
}

#[tokio::test]
async fn over_http() {
    for kind in ["application/json", "text/event-stream"] {
        let respond = move |message: String| async move {
            let request: Value = serde_json::from_str(&message).unwrap();
            let result = match request["method"].as_str().unwrap() {
                "initialize" => format!(r#""result":{HELLO}"#),
                "tools/list" => format!(r#""result":{TOOLS}"#),
                _ if message.contains(NUMBERS) || message.contains("short") => {
                    format!(r#""result":{{"content":[],"structuredContent":{NUMBERS}}}"#)
                }
                _ if request["id"].is_null() => return StatusCode::ACCEPTED.into_response(),
                _ => r#""error":{"code":-32601,"message":"unknown"}"#.to_owned(),
            };
            let mut body = format!(r#"{{"jsonrpc":"2.0","id":{},{result}}}"#, request["id"]);
            if kind == "text/event-stream" {
                body = format!("data: {body}\n\n");
            }
            ([("content-type", kind)], body).into_response()
        };
        let routes = Router::new().route("/mcp", post(respond));
        let url = format!("http://{}/mcp", listen(routes).await);
        echoes(json!({ "http": { "url": url, "private": true } })).await;
    }
}

#[test]
fn only_unpaired_surrogates_are_replaced() {
    let json = br#""\ud83d\ude00 \\ud83d \ud83d\ud83d\ude00 \ude00 \ud83d""#;
    let text: String = serde_json::from_slice(&without_lone_surrogates(json)).unwrap();
    assert_eq!(text, "😀 \\ud83d \u{fffd}😀 \u{fffd} \u{fffd}");
}
