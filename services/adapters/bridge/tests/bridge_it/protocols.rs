//! Remote servers that use continuations, tasks, rate limits, subscriptions or the HTTP+SSE transport.

use std::{
    convert::Infallible,
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{
    Json, Router,
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response, Sse, sse::Event},
    routing::{get, post},
};
use bridge::file::Tools;
use futures::{
    StreamExt as _,
    channel::mpsc::{UnboundedSender, unbounded},
};
use serde_json::{Value, json};
use worker::Reply;

use crate::{
    mock::{listen, mcp_fallback, mcp_result},
    served::{Served, discover},
};

async fn attach(routes: Router) -> Served {
    let url = format!("http://{}/mcp", listen(routes).await);
    Served::with(discover(json!({ "http": { "url": url, "private": true } })).await).await
}

fn tool(name: &str) -> Value {
    json!({ "name": name, "inputSchema": { "type": "object" } })
}

fn text(text: &str) -> Value {
    json!({ "content": [{ "type": "text", "text": text }] })
}

fn task(id: &Value, result_type: &str, status: &str) -> Value {
    let time = "2030-01-01T00:00:00Z";
    json!({
        "resultType": result_type, "taskId": id, "status": status, "createdAt": time, "lastUpdatedAt": time, "ttlMs": null,
    })
}

/// A server of protocol 2026-07-28. `book` requests a room and then starts a task, and `lost` forgets its task.
async fn stateless(Json(request): Json<Value>) -> Response {
    let params = &request["params"];
    let result = match request["method"].as_str().unwrap() {
        "server/discover" => json!({
            "resultType": "complete", "supportedVersions": ["2026-07-28"], "capabilities": { "tools": {} },
            "ttlMs": 0, "cacheScope": "private",
        }),
        "tools/list" => {
            json!({ "tools": [tool("book"), tool("lost"), tool("busy"), tool("whoami"), tool("era")] })
        }
        "tools/call" => match params["name"].as_str().unwrap() {
            "busy" => {
                return (StatusCode::TOO_MANY_REQUESTS, [("retry-after", "7")]).into_response();
            }
            "whoami" => text(
                params["_meta"]["control-plane/caller"]["principal"]
                    .as_str()
                    .unwrap(),
            ),
            "era" => text(
                params["_meta"]["io.modelcontextprotocol/protocolVersion"]
                    .as_str()
                    .unwrap_or("legacy"),
            ),
            "lost" => task(&json!("lost"), "task", "working"),
            _ if params["requestState"] == "asked" => task(
                &params["inputResponses"]["where"]["content"]["room"],
                "task",
                "working",
            ),
            _ => json!({
                "resultType": "input_required", "requestState": "asked",
                "inputRequests": { "where": {
                    "method": "elicitation/create",
                    "params": { "message": "Which room?", "requestedSchema": { "type": "object", "properties": {} } },
                } },
            }),
        },
        "tasks/get" if params["taskId"] != "lost" => {
            let mut task = task(&params["taskId"], "complete", "completed");
            task["result"] = text(params["taskId"].as_str().unwrap());
            task
        }
        _ => return mcp_fallback(&request, "stateless"),
    };
    mcp_result(&request, &result)
}

#[tokio::test]
async fn concurrent_continuations_receive_their_own_answers() {
    let bridge = attach(Router::new().route("/mcp", post(stateless))).await;
    let first = bridge.call_as("agent", "book").await;
    let second = bridge.call_as("agent", "book").await;
    for (question, room) in [(second, "Oslo"), (first, "Lisbon")] {
        let result = bridge
            .answer(
                &question,
                json!({ "action": "accept", "content": { "room": room } }),
            )
            .await;
        assert_eq!(result["output"]["text"], room, "{result}");
    }
    assert_eq!(
        bridge.call_as("agent", "whoami").await["output"]["text"],
        "agent"
    );
    bridge.done().await;
}

#[tokio::test]
async fn a_rate_limited_call_waits_and_a_lost_task_has_an_unknown_outcome() {
    let bridge = attach(Router::new().route("/mcp", post(stateless))).await;
    assert_eq!(
        bridge.call_as("agent", "busy").await["unavailable"]["retryAfterMs"],
        7000
    );
    assert!(bridge.failure("lost").await.may_have_been_done);
    bridge.done().await;
}

/// The event stream of the latest HTTP+SSE session.
type Stream = Arc<Mutex<Option<UnboundedSender<Event>>>>;

async fn open_stream(State(stream): State<Stream>) -> impl IntoResponse {
    let (sender, events) = unbounded();
    sender
        .unbounded_send(Event::default().event("endpoint").data("/messages"))
        .unwrap();
    *stream.lock().unwrap() = Some(sender);
    Sse::new(events.map(Ok::<_, Infallible>))
}

async fn receive_message(State(stream): State<Stream>, Json(request): Json<Value>) -> StatusCode {
    let stream = stream.lock().unwrap().clone().unwrap();
    let send = |mut message: Value| {
        message["jsonrpc"] = json!("2.0");
        stream
            .unbounded_send(Event::default().data(message.to_string()))
            .unwrap();
    };
    let result = match request["method"].as_str().unwrap_or("answer") {
        // A question has the ID of its call.
        "tools/call" if request["params"]["name"] == "choose" => {
            let params = json!({ "message": "Which?", "requestedSchema": { "type": "object", "properties": {} } });
            send(json!({ "id": request["id"], "method": "elicitation/create", "params": params }));
            return StatusCode::ACCEPTED;
        }
        "answer" => json!({ "content": [], "isError": request["error"].is_object() }),
        "initialize" => json!({
            "protocolVersion": "2025-11-25", "serverInfo": { "name": "older", "version": "1.0.0" },
            "capabilities": { "tools": {}, "completions": {}, "resources": { "subscribe": true } },
        }),
        "tools/list" => {
            let mut export = tool("export");
            export["execution"] = json!({ "taskSupport": "required" });
            let mut choose = tool("choose");
            choose["annotations"] = json!({ "readOnlyHint": true });
            json!({ "tools": [export, choose] })
        }
        "tools/call" if request["params"]["task"].is_object() => {
            json!({ "task": { "taskId": "t1" } })
        }
        "tasks/result" => {
            send(
                json!({ "method": "notifications/message", "params": { "level": "info", "data": "exporting" } }),
            );
            text("12 rows")
        }
        "resources/list" => json!({ "resources": [{ "uri": "notes://1", "name": "note" }] }),
        "resources/templates/list" => json!({ "resourceTemplates": [] }),
        "resources/subscribe" => {
            for uri in ["notes://2", "notes://1"] {
                send(
                    json!({ "method": "notifications/resources/updated", "params": { "uri": uri } }),
                );
            }
            json!({})
        }
        "completion/complete" => json!({ "completion": { "values": ["Lisbon"] } }),
        _ => return StatusCode::ACCEPTED,
    };
    send(json!({ "id": request["id"], "result": result }));
    StatusCode::ACCEPTED
}

#[tokio::test]
async fn the_older_transport_carries_tasks_logs_subscriptions_and_completions() {
    let bridge = older_server().await;
    let mut reports = bridge.reports().await;
    let mut next_report =
        async || serde_json::from_slice::<Value>(&reports.recv().await.unwrap().payload).unwrap();
    let call = |action, inputs| bridge.call_with(action, inputs, Duration::from_mins(1));

    assert_eq!(
        call("export", json!({})).await,
        Reply::Output(json!({ "text": "12 rows" }))
    );
    assert_eq!(next_report().await["log"]["data"], "exporting");

    assert_eq!(
        call("resources.subscribe", json!({ "uri": "notes://1" })).await,
        Reply::Output(json!({}))
    );
    assert_eq!(next_report().await["updatedResource"], "notes://1");

    let inputs = json!({ "ref": { "type": "ref/prompt", "name": "book" }, "argument": { "name": "room", "value": "L" } });
    assert_eq!(
        call("completion.complete", inputs).await,
        Reply::Output(json!({ "completion": { "values": ["Lisbon"] } }))
    );
    bridge.done().await;
}

#[tokio::test]
async fn a_read_whose_question_is_ambiguous_waits_and_then_runs_alone() {
    let bridge = older_server().await;
    let first = bridge.call_as("agent", "choose").await;
    let returned = bridge.call_as("agent", "choose").await;
    assert!(returned["unavailable"].is_object(), "{returned}");
    assert!(bridge.answer(&first, json!(null)).await["output"].is_object());

    let second = bridge.call_as("agent", "choose").await;
    assert_eq!(
        bridge.call_as("agent", "export").await["error"]["code"],
        "TOOL_OCCUPIED"
    );
    assert!(bridge.answer(&second, json!(null)).await["output"].is_object());
    bridge.done().await;
}

async fn older_server() -> Served {
    let routes = Router::new()
        .route("/mcp", get(open_stream))
        .route("/messages", post(receive_message));
    attach(routes.with_state(Stream::default())).await
}

#[tokio::test]
async fn a_server_with_both_protocols_gets_the_newer_one_unless_it_is_marked_as_legacy() {
    let address = listen(Router::new().route("/mcp", post(stateless))).await;
    let server = json!({ "http": { "url": format!("http://{address}/mcp"), "private": true } });
    for (legacy, era) in [(false, "2026-07-28"), (true, "legacy")] {
        let Tools::Mcp(mut tools) = discover(server.clone()).await else {
            panic!("not an MCP server");
        };
        tools.client.legacy = legacy;
        let bridge = Served::with(Tools::Mcp(tools)).await;
        assert_eq!(bridge.call_as("first", "era").await["output"]["text"], era);
        bridge.done().await;
    }
}
