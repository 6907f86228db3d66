//! An MCP server over HTTP that forgets its sessions and rotates its token.

use std::{
    fs,
    sync::{Arc, Mutex},
};

use axum::{
    Json, Router,
    extract::State,
    http::{HeaderMap, StatusCode},
    response::{IntoResponse as _, Response},
    routing::post,
};
use serde_json::{Value, json};
use tempfile::TempDir;
use worker::Reply;

use crate::{
    mock::{listen, mcp_fallback, mcp_result},
    served::{Served, discover},
    world::directory,
};

#[derive(Default)]
struct Server {
    /// The number of the only valid session.
    session: u32,
    /// The status and the JSON-RPC error code for an unknown session. Without a code, the body is plain text.
    rejection: (u16, Option<i32>),
    token: String,
    calls: u32,
}

type Shared = Arc<Mutex<Server>>;

async fn serve(
    State(server): State<Shared>,
    headers: HeaderMap,
    Json(request): Json<Value>,
) -> Response {
    let mut server = server.lock().unwrap();
    let header = |name| headers.get(name).map(|it| it.to_str().unwrap());
    if header("authorization") != Some(&server.token) {
        return StatusCode::UNAUTHORIZED.into_response();
    }

    let session = server.session.to_string();
    if request["method"] == "initialize" {
        let hello = mcp_fallback(&request, "forgetful");
        return ([("mcp-session-id", session)], hello).into_response();
    }
    if header("mcp-session-id") != Some(&session) {
        let (status, code) = server.rejection;
        let status = StatusCode::from_u16(status).unwrap();
        let error = json!({ "code": code, "message": "unknown session" });
        let body = json!({ "jsonrpc": "2.0", "id": null, "error": error });
        return match code {
            Some(_) => (status, Json(body)).into_response(),
            None => (status, "unknown session").into_response(),
        };
    }
    let result = match request["method"].as_str().unwrap() {
        "tools/list" => {
            json!({ "tools": [{ "name": "write", "inputSchema": { "type": "object" } }] })
        }
        "tools/call" => {
            server.calls += 1;
            json!({ "content": [{ "type": "text", "text": format!("by {}", server.token) }] })
        }
        _ if request["id"].is_null() => return StatusCode::ACCEPTED.into_response(),
        _ => json!({}),
    };
    mcp_result(&request, &result)
}

async fn attached() -> (Shared, Served, TempDir) {
    let directory = directory();
    let file = directory.path().join("token");
    fs::write(&file, "first-secret-token").unwrap();
    let server = Arc::new(Mutex::new(Server {
        rejection: (400, None),
        token: "first-secret-token".to_owned(),
        ..Server::default()
    }));
    let routes = Router::new().route("/mcp", post(serve));
    let address = listen(routes.with_state(Arc::clone(&server))).await;
    let remote = json!({ "http": {
        "url": format!("http://{address}/mcp"),
        "private": true, "headers": { "Authorization": { "file": file } },
    } });
    let bridge = Served::with(discover(remote).await).await;
    (server, bridge, directory)
}

fn done() -> Reply {
    Reply::Output(json!({ "text": "by [REDACTED]" }))
}

#[tokio::test]
async fn a_call_that_a_restarted_server_rejects_is_sent_once_in_a_new_session() {
    let (server, bridge, _directory) = attached().await;
    let rejections = [
        (404, None),
        (400, None),
        (400, Some(-32000)),
        (401, None),
        (403, None),
        (410, Some(-32600)),
        (200, Some(-32001)),
    ];
    for (count, rejection) in (1..).zip(rejections) {
        {
            let mut server = server.lock().unwrap();
            (server.session, server.rejection) = (count, rejection);
        }
        assert_eq!(bridge.call("write").await, done(), "{rejection:?}");
        assert_eq!(server.lock().unwrap().calls, count, "{rejection:?}");
    }
    bridge.done().await;
}

#[tokio::test]
async fn after_a_server_error_for_an_unknown_session_the_next_call_works() {
    let (server, bridge, _directory) = attached().await;
    for (session, rejection) in [(1, (500, None)), (2, (500, Some(-32603)))] {
        {
            let mut server = server.lock().unwrap();
            (server.session, server.rejection) = (session, rejection);
        }
        // The call succeeds if the tool list was due for a refresh, because that request is sent first.
        match bridge.call("write").await {
            Reply::Error(failure) => assert!(failure.may_have_been_done, "{failure:?}"),
            reply => assert_eq!(reply, done()),
        }
        assert_eq!(bridge.call("write").await, done(), "{rejection:?}");
    }
    bridge.done().await;
}

#[tokio::test]
async fn a_rotated_token_is_used_and_an_outdated_one_is_reported() {
    let (server, bridge, directory) = attached().await;
    "second-secret-token".clone_into(&mut server.lock().unwrap().token);
    let failure = bridge.failure("write").await;
    assert_eq!(failure.code, "TOOL_UNAUTHORIZED");
    assert!(!failure.may_have_been_done);
    fs::write(directory.path().join("token"), "second-secret-token").unwrap();
    assert_eq!(bridge.call("write").await, done());
    assert_eq!(server.lock().unwrap().calls, 1);
    bridge.done().await;
}
