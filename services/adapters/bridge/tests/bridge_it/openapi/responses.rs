//! Successful calls are reported as successful, and their responses are preserved.

use axum::{
    http::{Response, StatusCode},
    response::IntoResponse as _,
};
use bridge::http::{Api, import::Options};
use serde_json::{Value, json};
use worker::Reply;

use super::{Attached, Recorded, document, http, with_token};
use crate::cli::assert_contains;

fn respond(request: &Recorded) -> axum::response::Response {
    let token = request.headers.get("authorization");
    let token = token.map_or("", |it| it.to_str().unwrap());
    let typed = |kind, body: &'static [u8]| (200, ("content-type", kind), body);
    let (status, header, body): (u16, _, &[u8]) = match request.target.split_once('/').unwrap().1 {
        "pdf" => typed("application/pdf", b"%PDF\xff"),
        "latin" => typed("text/csv; charset=ISO-8859-1", b"M\xfcller"),
        "windows" => typed("text/csv; charset=Windows-1252", b"5 \x80"),
        "japanese" => typed("text/plain; charset=Shift_JIS", b"\x93\xfa"),
        "truncated" => typed("text/plain; charset=Shift_JIS", b"\x93"),
        "broken" => typed("application/json", b"{\"a\":"),
        "long" => typed("application/json", b"[1851234567890123457]"),
        "page" => (200, ("link", "</page?after=7>; rel=\"next\""), b""),
        "busy" => (429, ("retry-after", "1"), b""),
        "created" => (303, ("location", "/page"), b""),
        "expired" => (303, ("location", "/users/sign_in?next=/"), b""),
        // The text `ok`, compressed.
        "zipped" => (
            200,
            ("content-encoding", "deflate"),
            b"\x78\x9c\xcb\xcf\x06\x00\x01\x4b\x00\xdb",
        ),
        "invalid" => (422, ("x-request-id", "r-7"), &[b'x'; 2000]),
        "moved" => (302, ("location", "/latin"), b""),
        "away" => (302, ("location", "https://other.example/?signature=1"), b""),
        "loop" => (302, ("location", "/loop"), b""),
        "echo-text" => (200, ("x-echo", token), token.as_bytes()),
        "echo-bytes" => (200, ("content-type", "image/png"), token.as_bytes()),
        "echo-error" => (403, ("x-echo", token), token.as_bytes()),
        _ => return StatusCode::NOT_FOUND.into_response(),
    };
    let response = Response::builder()
        .status(status)
        .header(header.0, header.1);
    let response = response.header("set-cookie", "session=1");
    response.body(body.to_vec().into()).unwrap()
}

async fn attached(method: &str, options: Options) -> Attached {
    Attached::with(&document(method, "/{case}", json!({})), options, respond).await
}

async fn output(api: &Attached, case: &str) -> Value {
    let response = api.call("run", json!({ "case": case })).await;
    assert!(response.keep_invalid_output, "{response:?}");
    match response.reply {
        Reply::Output(output) => output,
        other => panic!("{case}: {other:?}"),
    }
}

async fn failure(api: &Attached, case: &str) -> worker::Failure {
    crate::served::failure(api.call("run", json!({ "case": case })).await.reply)
}

#[tokio::test]
async fn bodies_and_headers_are_preserved() {
    let api = attached("get", Options::default()).await;
    for (case, body, bytes) in [
        ("pdf", Value::Null, Some("JVBERv8=")),
        ("latin", json!("Müller"), None),
        ("windows", json!("5 €"), None),
        ("japanese", json!("日"), None),
        ("truncated", Value::Null, Some("kw==")),
        ("broken", json!("{\"a\":"), None),
        ("long", json!([1_851_234_567_890_123_457_u64]), None),
    ] {
        let output = output(&api, case).await;
        assert_eq!(
            (&output["body"], output["bodyBase64"].as_str()),
            (&body, bytes)
        );
    }
    let headers = &output(&api, "page").await["headers"];
    assert_eq!(headers["link"], "</page?after=7>; rel=\"next\"");
    assert_eq!(headers.get("set-cookie"), None);
}

#[tokio::test]
async fn a_download_returns_its_exact_bytes_on_request() {
    let returning = |media_type: &str, schema: Value| {
        let content = json!({ media_type: { "schema": schema } });
        let operation = json!({ "responses": { "200": { "content": content } } });
        document("get", "/{case}", operation)
    };
    let (object, file) = (
        json!({ "type": "object" }),
        json!({ "type": "string", "format": "binary" }),
    );
    for (media_type, schema, is_offered) in [
        ("text/csv", json!({}), true),
        ("application/json", file, true),
        ("application/json", object, false),
    ] {
        let described = super::described(&returning(media_type, schema));
        let inputs = &super::action(&described, "run").input["properties"];
        assert_eq!(
            inputs.get("rawResponse").is_some(),
            is_offered,
            "{media_type}"
        );
    }
    let api = Attached::with(&returning("*/*", json!({})), Options::default(), respond).await;
    for (case, bytes) in [("latin", "TfxsbGVy"), ("broken", "eyJhIjo="), ("page", "")] {
        let response = api
            .call("run", json!({ "case": case, "rawResponse": true }))
            .await;
        let Reply::Output(output) = response.reply else {
            panic!("{case}: {response:?}");
        };
        assert_eq!(
            (&output["body"], &output["bodyBase64"]),
            (&Value::Null, &json!(bytes))
        );
    }
}

#[tokio::test]
async fn a_redirect_after_a_write_is_never_reported_as_not_done() {
    let api = attached("post", Options::default()).await;
    assert_eq!(
        output(&api, "created").await["headers"]["location"],
        "/page"
    );
    assert!(failure(&api, "moved").await.may_have_been_done);
    assert_eq!(api.recorded.lock().unwrap().len(), 2);
}

#[tokio::test]
async fn a_read_follows_redirects_only_within_the_origin() {
    let api = attached("get", Options::default()).await;
    assert_eq!(output(&api, "moved").await["body"], "Müller");
    for case in ["away", "loop"] {
        let failure = failure(&api, case).await;
        assert_eq!(failure.code, "API_REDIRECTS");
        assert!(!failure.message.contains("signature"));
    }
}

#[tokio::test]
async fn an_action_without_a_response_format_keeps_its_output_shape() {
    let mut api = attached("post", Options::default()).await;
    let mut file = http(&api.described).clone();
    for action in file.actions.values_mut() {
        action.response = None;
    }
    api.api = Api::new(file).unwrap();
    assert_eq!(
        output(&api, "page").await,
        json!({ "status": 200, "body": null })
    );
    assert!(failure(&api, "created").await.may_have_been_done);
    let accept = api.recorded.lock().unwrap()[0].headers["accept"].clone();
    assert_eq!(accept, "application/json");
}

#[tokio::test]
async fn an_echoed_credential_is_masked() {
    let directory = tempfile::tempdir().unwrap();
    let options = with_token(directory.path(), "sample-token-5f1c");
    let api = attached("get", options).await;
    let text = output(&api, "echo-text").await;
    assert_eq!(text["body"], "Bearer [REDACTED]");
    assert_eq!(text["headers"]["x-echo"], "Bearer [REDACTED]");
    assert_eq!(
        output(&api, "echo-bytes").await["bodyBase64"],
        "QmVhcmVyIFtSRURBQ1RFRF0="
    );
    let error = failure(&api, "echo-error").await;
    assert!(error.message.ends_with("Bearer [REDACTED]"));
}

#[tokio::test]
async fn a_rate_limited_write_is_left_to_the_executor() {
    let api = attached("post", Options::default()).await;
    let busy = failure(&api, "busy").await;
    assert_eq!(
        (&*busy.code, busy.retryable, busy.may_have_been_done),
        ("API_BUSY", true, false)
    );
    assert_eq!(api.recorded.lock().unwrap().len(), 1);
}

#[tokio::test]
async fn a_redirect_to_a_sign_in_page_is_not_a_success() {
    let api = attached("post", Options::default()).await;
    let expired = failure(&api, "expired").await;
    assert_eq!(
        (&*expired.code, expired.may_have_been_done),
        ("API_REDIRECTS", true)
    );
}

#[tokio::test]
async fn compressed_bodies_and_rejections_arrive_whole() {
    let api = attached("post", Options::default()).await;
    assert_eq!(output(&api, "zipped").await["body"], "ok");
    let rejected = api.call("run", json!({ "case": "invalid" })).await;
    let native = rejected.native.unwrap().to_string();
    assert_contains(&native, "r-7");
    assert_contains(&native, &"x".repeat(2000));
}
