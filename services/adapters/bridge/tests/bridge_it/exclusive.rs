//! Exclusive calls to an MCP server run one at a time.

use std::sync::Arc;

use axum::{Json, Router, extract::State, response::Response, routing::post};
use bridge::file::Tools;
use serde_json::{Value, json};
use tokio::sync::Barrier;
use worker::Reply;

use crate::{
    mock::{listen, mcp_fallback, mcp_result},
    served::{Served, discover},
};

/// The tool `slow` synchronizes with the test at the barrier when it starts, and again before it responds.
async fn serve(State(barrier): State<Arc<Barrier>>, Json(request): Json<Value>) -> Response {
    let tool = |name| json!({ "name": name, "inputSchema": { "type": "object" } });
    let result = match request["method"].as_str().unwrap() {
        "tools/list" => json!({ "tools": [tool("slow"), tool("write"), tool("shared")] }),
        "tools/call" => {
            if request["params"]["name"] == "slow" {
                barrier.wait().await;
                barrier.wait().await;
            }
            json!({ "content": [] })
        }
        _ => return mcp_fallback(&request, "local"),
    };
    mcp_result(&request, &result)
}

#[tokio::test]
async fn an_exclusive_call_is_not_sent_while_another_one_runs() {
    let barrier = Arc::new(Barrier::new(2));
    let routes = Router::new().route("/mcp", post(serve));
    let routes = routes.with_state(Arc::clone(&barrier));
    let url = format!("http://{}/mcp", listen(routes).await);
    let server = json!({ "http": { "url": url, "private": true } });
    let Tools::Mcp(mut tools) = discover(server).await else {
        panic!("not an MCP server");
    };
    for action in tools.actions.values_mut() {
        assert!(!action.exclusive, "a remote server has many clients");
        action.exclusive = action.tool != "shared";
    }
    let bridge = Served::with(Tools::Mcp(tools)).await;

    let meanwhile = async {
        barrier.wait().await;
        let occupied = bridge.call_once("write").await;
        assert!(
            matches!(&occupied, Reply::Error(it) if it.code == "TOOL_OCCUPIED" && it.retryable),
            "{occupied:?}"
        );
        let other_session = bridge.call_as("another", "write").await;
        assert_eq!(other_session["error"]["code"], "TOOL_OCCUPIED");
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
