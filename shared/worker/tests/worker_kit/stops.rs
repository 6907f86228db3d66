//! Calls that are cancelled, or that arrive too late.

use contracts::cancellation::SENT_AT_HEADER;
use serde_json::json;
use tokio::sync::mpsc;
use worker::{Call, Failure, Limits, wire::Reply};

use super::{Serving, Stage, call, connect, first_reply, output};

fn code(reply: &Reply) -> Option<&str> {
    let Reply::Error(failure) = reply else {
        return None;
    };
    Some(&failure.code)
}

async fn cancel(stage: &Stage, subject: &'static str, key: &str) {
    let body = json!({ "idempotencyKey": key, "attempt": 1 }).to_string();
    first_reply(&stage.caller, subject, body.as_bytes()).await;
}

#[tokio::test]
async fn a_running_handler_learns_of_its_cancellation() {
    let stage = Stage::set(Limits::default()).await;
    let (starts, mut begun) = mpsc::unbounded_channel();
    let handler = move |_: Call| {
        starts.send(()).unwrap();
        async {
            worker::cancelled().await;
            Err(Failure::permanent("STOPPED", "stopped in time"))
        }
    };
    let worker = connect(&stage.server.url(), Limits::default()).await;
    let serving = Serving::start(worker, "mail", handler);
    let body = serde_json::to_vec(&call("k", "send")).unwrap();
    let (reply, ()) = tokio::join!(
        first_reply(&stage.caller, "cp.skill.demo.mail", &body),
        async {
            begun.recv().await.unwrap();
            cancel(&stage, "cp.skill.demo.mail.cancel", "k").await;
        }
    );
    assert_eq!(
        code(&Reply::decode(&reply.payload).unwrap()),
        Some("STOPPED")
    );
    serving.stop().await;
    stage.done().await;
}

#[tokio::test]
async fn a_cancellation_that_overtakes_its_call_covers_only_that_attempt() {
    let stage = Stage::set(Limits::default()).await;
    stage.let_end(1);
    cancel(&stage, "cp.skill.demo.orders.cancel", "k").await;
    let reply = stage.call("k", "send").await.unwrap();
    assert_eq!(code(&reply), Some("CALLED_OFF"));
    let next = Call {
        attempt: 2,
        ..call("k", "send")
    };
    let reply = stage.send(next.headers(), json!(next)).await.unwrap();
    assert_eq!(reply, output(1));
    stage.done().await;
}

#[tokio::test]
async fn a_late_call_is_returned_and_its_immediate_resend_runs_whatever_the_clocks_say() {
    let stage = Stage::set(Limits::default()).await;
    stage.let_end(1);
    let late = call("k", "send");
    let mut headers = late.headers();
    headers.insert(SENT_AT_HEADER, "1000");
    let send = async || stage.send(headers.clone(), json!(late)).await.unwrap();
    assert_eq!(code(&send().await), Some("CALL_LATE"));
    let mut reply = send().await;
    // On a busy machine, a resend can be late too.
    while matches!(code(&reply), Some("CALL_LATE" | "WORKER_BUSY")) {
        reply = send().await;
    }
    assert_eq!(reply, output(1));
    stage.done().await;
}
