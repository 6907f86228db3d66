//! Calls to an HTTP API that fails in various ways.

use bridge::file::Tools;
use serde_json::{Map, json};
use worker::{Failure, Reply};

use crate::{
    api::{Api, OPERATIONS},
    served::Served,
};

async fn served(api: &Api) -> Served {
    let actions = OPERATIONS.map(|name| {
        let path = format!("/{name}");
        let action = json!({ "method": "POST", "path": path, "reportsLater": name == "later" });
        (name.to_owned(), action)
    });
    let tools = json!({ "http": {
        "server": { "url": api.url(), "private": true },
        "actions": Map::from_iter(actions),
    } });
    Served::with(serde_json::from_value::<Tools>(tools).unwrap()).await
}

#[tokio::test]
async fn a_reply_reports_whether_the_call_may_have_taken_effect() {
    let api = Api::new();
    let served = served(&api).await;
    let done = json!({ "status": 200, "body": { "done": true } });
    let in_doubt = |code, message| Reply::Error(Failure::in_doubt(code, message));
    let final_in_doubt = |code, message| {
        let mut failure = Failure::in_doubt(code, message);
        failure.retryable = false;
        Reply::Error(failure)
    };
    for (action, reply) in [
        ("works", Reply::Output(done)),
        (
            "breaks",
            in_doubt(
                "API_FAILED",
                r#"the API responded with 500 Internal Server Error: {"error":"the disk is full"}"#,
            ),
        ),
        (
            "shut",
            Reply::Error(Failure::transient(
                "API_BUSY",
                "retry after 18446744073709551615 s: the API responded with 429 Too Many Requests",
            )),
        ),
        ("later", Reply::Accepted(json!({}))),
        (
            "floods",
            final_in_doubt(
                "OUTPUT_TOO_LARGE",
                "the response is larger than 12582912 bytes",
            ),
        ),
        (
            "moves",
            final_in_doubt(
                "API_REDIRECTS",
                "the API responded with 307 Temporary Redirect to `/works`, which the bridge does \
                     not follow: correct the path parameters, or the URL in the bridge file",
            ),
        ),
    ] {
        assert_eq!(served.call(action).await, reply, "{action}");
        let requests = api.requests(action);
        assert_eq!(requests.len(), 1, "{action}");
        // Only actions that report later receive the token for reporting the step.
        assert_eq!(requests[0].token.is_some(), action == "later", "{action}");
    }
    served.done().await;
}
