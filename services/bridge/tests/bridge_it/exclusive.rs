//! Exclusive calls to an MCP server run one at a time.

use std::{sync::Arc, time::Duration};

use axum::{Json, Router, extract::State, routing::post};
use bridge::{file::Tools, mcp::import};
use serde_json::{Value, json};
use tokio::{net::TcpListener, sync::Barrier};
use worker::Reply;

use crate::served::Served;

/// The tool `slow` synchronizes with the test at the barrier when it starts, and again before it responds.
async fn serve(State(barrier): State<Arc<Barrier>>, Json(request): Json<Value>) -> Json<Value> {
    let tool = |name| json!({ "name": name, "inputSchema": { "type": "object" } });
    let result = match request["method"].as_str().unwrap() {
        "initialize" => json!({
            "protocolVersion": "2025-11-25", "capabilities": { "tools": {} },
            "serverInfo": { "name": "local", "version": "1.0.0" },
        }),
        "tools/list" => json!({ "tools": [tool("slow"), tool("write"), tool("shared")] }),
        "tools/call" => {
            if request["params"]["name"] == "slow" {
                barrier.wait().await;
                barrier.wait().await;
            }
            json!({ "content": [] })
        }
        _ => {
            let error = json!({ "code": -32601, "message": "unknown method" });
            return Json(json!({ "jsonrpc": "2.0", "id": request["id"], "error": error }));
        }
    };
    Json(json!({ "jsonrpc": "2.0", "id": request["id"], "result": result }))
}

#[tokio::test]
async fn an_exclusive_call_is_not_sent_while_another_one_runs() {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let barrier = Arc::new(Barrier::new(2));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/mcp", listener.local_addr().unwrap());
    let routes = Router::new().route("/mcp", post(serve));
    let routes = routes.with_state(Arc::clone(&barrier));
    tokio::spawn(async { axum::serve(listener, routes).await });
    let remote =
        serde_json::from_value(json!({ "http": { "url": url, "private": true } })).unwrap();
    let offered = import::discover(remote, import::Timeouts::default()).await;
    let Tools::Mcp(mut tools) = offered.unwrap().discovered.tools else {
        panic!("not an MCP server");
    };
    for action in tools.actions.values_mut() {
        assert!(!action.exclusive, "a remote server has many clients");
        action.exclusive = action.tool != "shared";
    }
    let bridge = Served::with(Tools::Mcp(tools)).await;

    let meanwhile = async {
        barrier.wait().await;
        let occupied = bridge.call_within("write", Duration::from_secs(6)).await;
        assert!(
            matches!(&occupied, Reply::Error(it) if it.code == "TOOL_OCCUPIED" && it.retryable),
            "{occupied:?}"
        );
        assert!(matches!(bridge.call("shared").await, Reply::Output(_)));
        tokio::join!(bridge.call("write"), barrier.wait()).0
    };
    let replies = tokio::join!(bridge.call("slow"), meanwhile);
    assert!(
        matches!(replies, (Reply::Output(_), Reply::Output(_))),
        "{replies:?}"
    );
    bridge.done().await;
}
