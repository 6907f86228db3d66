//! Mock HTTP and MCP servers on loopback.

use std::{net::SocketAddr, thread::JoinHandle};

use axum::{
    Json, Router,
    http::StatusCode,
    response::{IntoResponse as _, Response},
};
use serde_json::{Value, json};
use tokio::{net::TcpListener, runtime::Builder, sync::oneshot};

/// Serves the routes on the test's runtime.
pub async fn listen(routes: Router) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, routes).await });
    address
}

/// A server on its own thread, which responds while a command blocks the test's thread. Dropping it stops it.
pub struct ThreadServer {
    pub address: SocketAddr,
    stop: oneshot::Sender<()>,
    thread: JoinHandle<()>,
}

impl ThreadServer {
    pub fn start(routes: Router) -> Self {
        Self::on(std::net::TcpListener::bind("127.0.0.1:0").unwrap(), routes)
    }

    pub fn on(listener: std::net::TcpListener, routes: Router) -> Self {
        let address = listener.local_addr().unwrap();
        listener.set_nonblocking(true).unwrap();
        let (stop, stopped) = oneshot::channel();
        // All connections close when this thread's runtime is dropped.
        let thread = std::thread::spawn(move || {
            let runtime = Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async {
                let listener = TcpListener::from_std(listener).unwrap();
                tokio::select! {
                    served = axum::serve(listener, routes) => served.unwrap(),
                    _ = stopped => {}
                }
            });
        });
        Self {
            address,
            stop,
            thread,
        }
    }

    /// Stops the server and waits until its connections are closed.
    pub fn stop(self) {
        drop(self.stop);
        self.thread.join().unwrap();
    }
}

pub fn mcp_result(request: &Value, result: &Value) -> Response {
    Json(json!({ "jsonrpc": "2.0", "id": request["id"], "result": result })).into_response()
}

/// Responds to MCP messages that are not about tools: the handshake, notifications and unknown methods.
pub fn mcp_fallback(request: &Value, server_name: &str) -> Response {
    if request["method"] == "initialize" {
        let hello = json!({
            "protocolVersion": "2025-11-25", "capabilities": { "tools": {} },
            "serverInfo": { "name": server_name, "version": "1.0.0" },
        });
        return mcp_result(request, &hello);
    }
    if request["id"].is_null() {
        return StatusCode::ACCEPTED.into_response();
    }
    let error = json!({ "code": -32601, "message": "unknown method" });
    Json(json!({ "jsonrpc": "2.0", "id": request["id"], "error": error })).into_response()
}
