//! An MCP server over HTTP that sends oversized responses, requests input, and shuts down.

use std::thread::JoinHandle;

use axum::{
    Json, Router,
    http::{StatusCode, header::CONTENT_TYPE},
    response::{IntoResponse as _, Response},
    routing::post,
};
use bridge::{
    file::{McpServer, Remote, Tools},
    mcp::import,
};
use serde_json::{Value, json};
use tokio::{net::TcpListener, runtime::Builder};
use tokio_util::sync::CancellationToken;
use worker::{Failure, Reply};

use crate::served::Served;

struct Server {
    url: String,
    stop: CancellationToken,
    thread: JoinHandle<()>,
}

impl Server {
    fn start() -> Self {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/mcp", listener.local_addr().unwrap());
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        // All connections close when this thread's runtime is dropped.
        let thread = std::thread::spawn(move || {
            let runtime = Builder::new_current_thread().enable_all().build();
            runtime.unwrap().block_on(async {
                listener.set_nonblocking(true).unwrap();
                let listener = TcpListener::from_std(listener).unwrap();
                let routes = Router::new().route("/mcp", post(answer));
                tokio::select! {
                    served = axum::serve(listener, routes) => served.unwrap(),
                    () = stopped.cancelled() => {}
                }
            });
        });
        Self { url, stop, thread }
    }

    fn goes_away(self) {
        self.stop.cancel();
        self.thread.join().unwrap();
    }
}

async fn answer(Json(asked): Json<Value>) -> Response {
    let flood = || "x".repeat(30_000_000);
    let text = |text: String| json!({ "content": [{ "type": "text", "text": text }] });
    let result = match (asked["method"].as_str(), asked["params"]["name"].as_str()) {
        (Some("initialize"), _) => json!({
            "protocolVersion": "2025-11-25", "capabilities": { "tools": {} },
            "serverInfo": { "name": "remote", "version": "1.0.0" },
        }),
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
        _ if asked["id"].is_null() => return StatusCode::ACCEPTED.into_response(),
        _ => {
            let error = json!({ "code": -32601, "message": "unknown" });
            let answer = json!({ "jsonrpc": "2.0", "id": asked["id"], "error": error });
            return Json(answer).into_response();
        }
    };
    let answer = json!({ "jsonrpc": "2.0", "id": asked["id"], "result": result });
    if asked["params"]["name"] == "streams" {
        let event = format!("event: message\ndata: {answer}\n\n");
        return ([(CONTENT_TYPE, "text/event-stream")], event).into_response();
    }
    Json(answer).into_response()
}

#[tokio::test]
async fn oversized_responses_input_requests_and_outages_of_a_remote_server_are_handled() {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let server = Server::start();
    let reached = McpServer::Http(Remote {
        url: format!("{}?key=secret", server.url),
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
        let flooded = bridge.call(action).await;
        let Reply::Error(flooded) = flooded else {
            panic!("{flooded:?}");
        };
        assert_eq!(flooded.code, expected, "{flooded:?}");
        assert!(flooded.may_have_been_done, "{flooded:?}");
        assert!(flooded.message.contains("more than"), "{flooded:?}");
    }
    let asks = bridge.call("asks").await;
    let Reply::Error(asks) = asks else {
        panic!("{asks:?}");
    };
    assert_eq!(
        (asks.code.as_str(), asks.may_have_been_done),
        ("TOOL_ASKS", false)
    );
    let done = Reply::Output(json!({ "text": "done" }));
    assert_eq!(bridge.call("works").await, done);

    server.goes_away();
    let gone = bridge.call("works").await;
    let Reply::Error(Failure {
        code,
        message,
        may_have_been_done,
        ..
    }) = gone
    else {
        panic!("{gone:?}");
    };
    assert_eq!(
        (code.as_str(), may_have_been_done),
        ("TOOL_UNREACHABLE", false)
    );
    // The URLs of such servers often contain a secret.
    let unreached = import::discover(reached, import::Timeouts::default())
        .await
        .unwrap_err()
        .to_string();
    for told in [message, unreached] {
        assert!(!told.contains("secret"), "{told}");
    }
    bridge.done().await;
}
