//! An MCP server over HTTP that sends oversized responses, requests input, and shuts down.

use axum::{
    Json, Router,
    http::header::CONTENT_TYPE,
    response::{IntoResponse as _, Response},
    routing::post,
};
use bridge::{
    file::{McpServer, Remote, Tools},
    mcp::import,
};
use serde_json::{Value, json};
use worker::Reply;

use crate::{
    mock::{ThreadServer, mcp_fallback},
    served::Served,
};

async fn answer(Json(request): Json<Value>) -> Response {
    let flood = || "x".repeat(30_000_000);
    let text = |text: String| json!({ "content": [{ "type": "text", "text": text }] });
    let tool = request["params"]["name"].as_str();
    let result = match (request["method"].as_str(), tool) {
        (Some("tools/list"), _) => {
            let tool = |name| json!({ "name": name, "inputSchema": { "type": "object" } });
            let tools = ["works", "floods", "streams", "asks"].map(tool);
            json!({ "tools": tools })
        }
        (Some("tools/call"), Some("works")) => text("done".to_owned()),
        (Some("tools/call"), Some("floods" | "streams")) => text(flood()),
        (Some("tools/call"), Some("asks")) => {
            json!({ "resultType": "input_required", "requestState": "a question" })
        }
        _ => return mcp_fallback(&request, "remote"),
    };
    let answer = json!({ "jsonrpc": "2.0", "id": request["id"], "result": result });
    if tool == Some("streams") {
        let event = format!("event: message\ndata: {answer}\n\n");
        return ([(CONTENT_TYPE, "text/event-stream")], event).into_response();
    }
    Json(answer).into_response()
}

#[tokio::test]
async fn oversized_responses_input_requests_and_outages_of_a_remote_server_are_handled() {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let server = ThreadServer::start(Router::new().route("/mcp", post(answer)));
    let reached = McpServer::Http(Remote {
        url: format!("http://{}/mcp?key=secret", server.address),
        private: true,
        ..Remote::default()
    });
    let offered = import::discover(reached.clone(), import::Timeouts::default())
        .await
        .unwrap();
    let Tools::Mcp(mut tools) = offered.discovered.tools else {
        panic!("the import found no MCP server");
    };
    // A call waits this long for an unavailable server.
    tools.start_timeout_ms = Some(5000);
    let bridge = Served::with(Tools::Mcp(tools)).await;
    for (action, expected) in [
        ("floods", "OUTPUT_TOO_LARGE"),
        ("streams", "TOOL_BROKE_OFF"),
    ] {
        let flooded = bridge.failure(action).await;
        assert_eq!(flooded.code, expected, "{flooded:?}");
        assert!(flooded.may_have_been_done, "{flooded:?}");
        assert!(flooded.message.contains("more than"), "{flooded:?}");
    }
    let asks = bridge.failure("asks").await;
    assert_eq!(asks.code, "TOOL_ASKS");
    assert!(!asks.may_have_been_done);
    let done = Reply::Output(json!({ "text": "done" }));
    assert_eq!(bridge.call("works").await, done);

    server.stop();
    let gone = bridge.failure("works").await;
    assert_eq!(gone.code, "TOOL_UNREACHABLE");
    assert!(!gone.may_have_been_done);
    // The URLs of such servers often contain a secret.
    let unreached = import::discover(reached, import::Timeouts::default()).await;
    for message in [gone.message, unreached.unwrap_err().to_string()] {
        assert!(!message.contains("secret"), "{message}");
    }
    bridge.done().await;
}
