//! Requests are built as the document specifies.

use std::fs;

use axum::{http::StatusCode, response::IntoResponse as _};
use bridge::{http::import::Options, proposal::OAuthClient};
use serde_json::{Value, json};
use worker::Reply;

use super::{Attached, accepts, action, document, only, with_body, with_token};

/// The expected values come from the table of style examples in the OpenAPI specification.
#[tokio::test]
async fn every_parameter_style_is_serialized_as_specified() {
    let values = [json!(["blue", "black"]), json!({ "R": 100, "G": 200 })];
    for (place, style, explode, expected) in [
        ("path", "simple", false, ["blue,black", "R,100,G,200"]),
        ("path", "simple", true, ["blue,black", "R=100,G=200"]),
        ("path", "label", false, [".blue,black", ".R,100,G,200"]),
        ("path", "label", true, [".blue.black", ".R=100.G=200"]),
        ("path", "matrix", false, [";c=blue,black", ";c=R,100,G,200"]),
        ("path", "matrix", true, [";c=blue;c=black", ";R=100;G=200"]),
        ("query", "form", false, ["?c=blue,black", "?c=R,100,G,200"]),
        ("query", "form", true, ["?c=blue&c=black", "?R=100&G=200"]),
        (
            "query",
            "spaceDelimited",
            false,
            ["?c=blue%20black", "?c=R%20100%20G%20200"],
        ),
        (
            "query",
            "pipeDelimited",
            false,
            ["?c=blue%7Cblack", "?c=R%7C100%7CG%7C200"],
        ),
        (
            "query",
            "deepObject",
            true,
            [
                "?c%5B0%5D=blue&c%5B1%5D=black",
                "?c%5BR%5D=100&c%5BG%5D=200",
            ],
        ),
    ] {
        let parameter = json!({ "name": "c", "in": place, "style": style, "explode": explode });
        let path = if place == "path" { "/{c}" } else { "/" };
        let api = Attached::new(&document("get", path, json!({ "parameters": [parameter] }))).await;
        for (value, expected) in values.iter().zip(expected) {
            let sent = api.sent(json!({ "c": value })).await;
            assert_eq!(sent.target, format!("GET /{expected}"), "{style}");
        }
    }
}

#[tokio::test]
async fn values_cannot_change_the_structure_of_a_request() {
    let parameters = json!([
        { "name": "id", "in": "path" },
        { "name": "id", "in": "query", "allowReserved": true },
        { "name": "$filter", "in": "query", "content": { "application/json": {} } },
        { "name": "X-Reason", "in": "header" },
        { "name": "session", "in": "cookie" },
    ]);
    let document = document("post", "/orders/{id}", json!({ "parameters": parameters }));
    let api = Attached::new(&document).await;
    let inputs = json!({
        "id": "a/b ü?", "id_query": "a/b&c=d#", "filter": { "a": 1 }, "X-Reason": [1, 2], "session": "x; y=z",
    });
    let sent = api.sent(inputs).await;
    assert_eq!(
        sent.target,
        "POST /orders/a%2Fb%20%C3%BC%3F?%24filter=%7B%22a%22%3A1%7D&id=a/b%26c%3Dd%23"
    );
    for (name, value) in [
        ("x-reason", "1,2"),
        ("cookie", "session=x%3B%20y=z"),
        ("content-length", "0"),
        ("accept", "*/*"),
        ("idempotency-key", "key"),
    ] {
        assert_eq!(sent.headers[name], value);
    }
    assert!(sent.headers.contains_key("user-agent"));
    for inputs in [
        json!({ "id": ".." }),
        json!({ "id": "" }),
        json!({ "id": "1", "X-Reason": "a\r\nb: c" }),
    ] {
        api.rejects(inputs).await;
    }
    assert!(api.recorded.lock().unwrap().is_empty());
}

#[tokio::test]
async fn a_form_nests_its_fields_as_the_encoding_specifies() {
    let content = json!({ "encoding": {
        "items": { "style": "deepObject" }, "ids": { "explode": false },
    } });
    let api = Attached::new(&with_body("application/x-www-form-urlencoded", &content)).await;
    let body = json!({
        "amount": 18_446_744_073_709_551_615_u64, "ids": [1, 2], "tags": ["a b", "c"],
        "items": [{ "price": { "id": "p" } }], "options": { "x": true },
    });
    let sent = api.sent(json!({ "body": body })).await;
    assert_eq!(
        sent.headers["content-type"],
        "application/x-www-form-urlencoded"
    );
    assert_eq!(
        sent.body,
        "amount=18446744073709551615&ids=1,2&tags=a%20b&tags=c&items%5B0%5D%5Bprice%5D%5Bid%5D=p\
         &options=%7B%22x%22%3Atrue%7D"
    );
}

#[tokio::test]
async fn a_body_with_files_is_sent_as_multipart() {
    let file = json!({ "type": "string", "format": "binary" });
    let mut document = with_body(
        "application/json",
        &json!({ "schema": { "type": "object" } }),
    );
    document["paths"]["/things"]["post"]["requestBody"]["content"]["multipart/form-data"] = json!({
        "schema": { "properties": { "scans": { "type": "array", "items": file } } },
        "encoding": { "scans": { "contentType": "image/png" } },
    });
    let api = Attached::new(&document).await;
    let plain = api.sent(json!({ "body": { "meta": 1 } })).await;
    assert_eq!(plain.body, r#"{"meta":1}"#);

    let scan = json!({ "base64": "/wA=", "filename": "a\"\r\n.png" });
    let body = json!({ "meta": { "a": 1 }, "scans": [scan] });
    let sent = api.sent(json!({ "body": body })).await;
    let content_type = sent.headers["content-type"].to_str().unwrap();
    let boundary = content_type
        .strip_prefix("multipart/form-data; boundary=")
        .unwrap();
    let start = format!("--{boundary}\r\nContent-Disposition: form-data; name=");
    let head = format!(
        "{start}\"meta\"\r\nContent-Type: application/json\r\n\r\n{{\"a\":1}}\r\n\
         {start}\"scans\"; filename=\"a%22%0D%0A.png\"\r\nContent-Type: image/png\r\n\r\n"
    );
    let end = format!("\r\n--{boundary}--\r\n");
    assert_eq!(
        sent.body,
        [head.as_bytes(), b"\xff\0", end.as_bytes()].concat()
    );
}

/// Returns a document whose operation accepts one schema in three formats.
fn with_three_formats() -> Value {
    let content = json!({ "schema": { "type": "object", "properties": {
        "extra": { "nullable": true }, "tags": { "type": "array" }, "note": { "type": "string", "nullable": true },
    } } });
    let mut document = with_body("application/json", &content);
    let formats = &mut document["paths"]["/things"]["post"]["requestBody"]["content"];
    formats["application/x-www-form-urlencoded"] = content.clone();
    formats["multipart/form-data"] = content;
    document
}

#[tokio::test]
async fn an_array_in_an_untyped_form_field_is_one_value() {
    let api = Attached::new(&with_three_formats()).await;
    let body = json!({ "extra": [1, null], "tags": [3, 4] });
    let sent = async |format: &str| {
        let sent = api.sent(json!({ "body": body, "bodyMediaType": format }));
        String::from_utf8(sent.await.body.to_vec()).unwrap()
    };
    assert_eq!(
        sent("application/x-www-form-urlencoded").await,
        "extra=%5B1%2Cnull%5D&tags=3&tags=4"
    );
    let parts = sent("multipart/form-data").await;
    let values = parts
        .split("\r\n\r\n")
        .skip(1)
        .filter_map(|it| it.lines().next());
    assert_eq!(values.collect::<Vec<_>>(), ["[1,null]", "3", "4"]);
}

#[tokio::test]
async fn a_form_rejects_values_that_only_the_json_format_can_express() {
    let api = Attached::new(&with_three_formats()).await;
    for body in [
        json!({ "tags": [] }),
        json!({ "tags": [1, null] }),
        json!({ "note": null }),
    ] {
        assert_eq!(
            api.sent(json!({ "body": body })).await.body,
            body.to_string()
        );
        for format in ["application/x-www-form-urlencoded", "multipart/form-data"] {
            let inputs = json!({ "body": body, "bodyMediaType": format });
            api.rejects(inputs).await;
        }
    }
    assert!(api.recorded.lock().unwrap().is_empty());
}

#[tokio::test]
async fn a_body_has_its_declared_media_type() {
    for (media_type, body, bytes) in [
        (
            "application/merge-patch+json",
            json!({ "a": null }),
            &br#"{"a":null}"#[..],
        ),
        ("application/xml", json!("<a/>"), b"<a/>"),
        ("image/png", json!({ "base64": "/wA" }), b"\xff\0"),
    ] {
        let api = Attached::new(&with_body(media_type, &json!({}))).await;
        let sent = api.sent(json!({ "body": body })).await;
        assert_eq!(sent.headers["content-type"], media_type);
        assert_eq!(sent.body, bytes);
    }
}

/// The planner checks the schema, so a malformed file never reaches an approver.
#[tokio::test]
async fn the_schema_of_a_file_accepts_only_what_can_be_sent() {
    let document = with_body("image/png", &json!({}));
    let api = Attached::new(&document).await;
    let is_valid = |file: &Value| accepts(action(&api.described, "run"), &json!({ "body": file }));
    for (file, bytes) in [
        (json!("a"), &b"a"[..]),
        (json!({ "text": "a", "filename": "a.txt" }), b"a"),
        (json!({ "base64": "" }), b""),
        (json!({ "base64": "YWJj\r\nZA==\n" }), b"abcd"),
        (json!({ "base64": "YR" }), b"a"),
    ] {
        assert!(is_valid(&file), "{file}");
        assert_eq!(api.sent(json!({ "body": file })).await.body, bytes);
    }
    for file in [
        json!({ "filename": "a.txt" }),
        json!({ "text": "a", "base64": "YQ==" }),
        json!({ "base64": "_-8=" }),
        json!({ "base64": "YWJjZ" }),
        json!({ "base64": "YQ==YQ==" }),
        json!({ "base64": "data:image/png;base64,YQ==" }),
    ] {
        assert!(!is_valid(&file), "{file}");
    }
}

#[tokio::test]
async fn swagger_parameters_become_a_query_and_a_form() {
    let list = |name: &str, place: &str, format: Value| json!({ "name": name, "in": place, "type": "array", "collectionFormat": format });
    let api = Attached::new(&json!({
        "swagger": "2.0",
        "paths": { "/things": { "post": { "operationId": "run", "parameters": [
            list("a", "query", Value::Null),
            list("b", "query", json!("multi")),
            list("c", "formData", json!("tsv")),
            { "name": "d", "in": "formData", "type": "integer", "required": true },
        ] } } },
    }))
    .await;
    let inputs = json!({ "a": [1, 2], "b": [1, 2], "body": { "c": [1, 2], "d": 3 } });
    let sent = api.sent(inputs).await;
    assert_eq!(sent.target, "POST /things?a=1,2&b=1&b=2");
    assert_eq!(sent.body, "c=1%092&d=3");
    assert_eq!(
        action(&api.described, "run").input["required"],
        json!(["body"])
    );
}

fn secured(scheme: &Value) -> Value {
    let mut document = document("get", "/", json!({ "security": [{ "main": ["read"] }] }));
    let unused = json!({ "type": "http", "scheme": "bearer" });
    document["components"] = json!({ "securitySchemes": { "unused": unused, "main": scheme } });
    document
}

#[tokio::test]
async fn a_token_is_sent_as_the_security_scheme_specifies() {
    let directory = tempfile::tempdir().unwrap();
    let options = with_token(directory.path(), "user:secret\n");
    let key = |place: &str| json!({ "type": "apiKey", "in": place, "name": "key" });
    let http = |scheme: &str| json!({ "type": "http", "scheme": scheme });
    for (scheme, header, expected) in [
        (key("header"), "key", "user:secret"),
        (key("cookie"), "cookie", "key=user:secret"),
        (key("query"), "", "GET /?key=user%3Asecret"),
        (http("Basic"), "authorization", "Basic dXNlcjpzZWNyZXQ="),
        (http("bearer"), "authorization", "Bearer user:secret"),
    ] {
        let api = Attached::with(&secured(&scheme), options.clone(), |_| ().into_response()).await;
        let sent = api.sent(json!({})).await;
        let found = sent.headers.get(header).map(|it| it.to_str().unwrap());
        assert_eq!(found.unwrap_or(&sent.target), expected);
    }
}

#[tokio::test]
async fn a_rejected_access_token_is_renewed_only_once() {
    let directory = tempfile::tempdir().unwrap();
    let secret = directory.path().join("secret");
    fs::write(&secret, "client-secret").unwrap();
    let mut options = Options::default();
    options.access.oauth = Some(OAuthClient {
        id: "client".to_owned(),
        secret_file: Some(secret),
        ..OAuthClient::default()
    });
    let flows = json!({ "clientCredentials": { "tokenUrl": "/token" } });
    let document = secured(&json!({ "type": "oauth2", "flows": flows }));
    let api = Attached::with(&document, options, |request| {
        static ISSUED: std::sync::atomic::AtomicU8 = std::sync::atomic::AtomicU8::new(0);
        if request.target != "POST /token" {
            return StatusCode::UNAUTHORIZED.into_response();
        }
        let number = ISSUED.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let token = json!({ "access_token": format!("token-{number}"), "token_type": "Bearer" });
        axum::Json(token).into_response()
    })
    .await;
    let response = api.call("run", json!({})).await;
    assert!(matches!(response.reply, Reply::Error(failure) if failure.code == "API_REFUSED"));
    let recorded = api.recorded.lock().unwrap();
    let targets: Vec<&str> = recorded.iter().map(|it| it.target.as_str()).collect();
    assert_eq!(targets, ["POST /token", "GET /", "POST /token", "GET /"]);
    assert!(String::from_utf8_lossy(&recorded[0].body).contains("scope=read"));
    assert_eq!(recorded[3].headers["authorization"], "Bearer token-1");
}

#[tokio::test]
async fn long_decimals_keep_every_digit() {
    let mut document = with_body("application/json", &json!({}));
    document["paths"]["/things"]["post"]["parameters"] = json!([{ "name": "rate", "in": "query" }]);
    let inputs = br#"{"rate": 0.12345678901234567891, "body": [0.12345678901234567891]}"#;
    let inputs = contracts::canonical::parsing::Reader::RESULT.value(inputs);
    let sent = Attached::new(&document).await.sent(inputs.unwrap()).await;
    assert_eq!(sent.target, "POST /things?rate=0.12345678901234567891");
    assert_eq!(sent.body, "[0.12345678901234567891]");
}

#[tokio::test]
async fn a_path_parameter_cannot_select_another_operation() {
    let id =
        json!({ "name": "id", "in": "path", "required": true, "schema": { "type": "string" } });
    let mut document = document("post", "/orders/{id}", json!({ "parameters": [id] }));
    for path in [
        "/orders/{id}/purge",
        "/orders/import",
        "/orders/{id}:cancel",
        "/orders/{id}/files/{path}",
        "/{any}",
    ] {
        document["paths"][path] = json!({ "post": {} });
    }
    let typed = |name, schema| json!({ "post": { "parameters": [{ "name": name, "in": "path", "schema": schema }] } });
    document["paths"]["/orders/{id}.{format}"] = typed("format", json!({ "enum": ["csv"] }));
    document["paths"]["/orders/{id}/lines"] = typed("id", json!({ "type": "integer" }));
    document["paths"]["/orders/{id}/history"] = json!({ "get": {} });
    let options = only("run");
    let api = Attached::with(&document, options, |_| ().into_response()).await;
    for id in [
        "8/purge",
        "8/purge/",
        "a/b/purge",
        "import",
        "8:cancel",
        "v1.0.csv",
        "+8/lines",
        "8/files/a/b",
        "8/../../admin",
    ] {
        api.rejects(json!({ "id": id })).await;
    }
    assert!(api.recorded.lock().unwrap().is_empty());
    for (id, path) in [
        ("a/b.txt", "a%2Fb.txt"),
        ("8/history", "8%2Fhistory"),
        ("purge", "purge"),
        ("v1.0", "v1.0"),
        ("new/lines", "new%2Flines"),
        ("imports", "imports"),
    ] {
        assert_eq!(
            api.sent(json!({ "id": id })).await.target,
            format!("POST /orders/{path}")
        );
    }
}

#[tokio::test]
async fn the_media_type_of_a_patch_matches_its_body() {
    let [list, merge, strategic] =
        ["json", "merge", "strategic-merge"].map(|it| format!("application/{it}-patch+json"));
    let schema = json!({ "schema": { "type": "object" } });
    for (content, for_object) in [
        (json!({ &list: schema, &merge: schema }), &merge),
        (
            json!({ &list: schema, &merge: schema, &strategic: schema }),
            &strategic,
        ),
    ] {
        let operation = json!({ "requestBody": { "content": content } });
        let api = Attached::new(&document("patch", "/web", operation)).await;
        let sent = api.sent(json!({ "body": { "replicas": 0 } })).await;
        assert_eq!(sent.headers["content-type"], *for_object);
        let sent = api
            .sent(json!({ "body": [{ "op": "remove", "path": "/replicas" }] }))
            .await;
        assert_eq!(sent.headers["content-type"], list);
    }
}

#[tokio::test]
async fn a_version_that_the_accept_header_requires_is_sent() {
    let [first, second] = [1, 2].map(|it| format!("application/vnd.shop+json;version={it}"));
    let json = "application/json";
    for (required, schema, inputs, expected) in [
        (
            true,
            json!({ "default": second }),
            json!({}),
            second.as_str(),
        ),
        (true, json!({ "enum": [second] }), json!({}), &second),
        (
            true,
            json!({ "enum": [first, second] }),
            json!({ "Accept": second }),
            &second,
        ),
        (true, json!({ "type": "string" }), json!({}), json),
        (false, json!({ "default": second }), json!({}), &second),
        (false, json!({ "default": "text/xml" }), json!({}), json),
    ] {
        let operation = json!({
            "parameters": [{ "name": "Accept", "in": "header", "required": required, "schema": schema }],
            "responses": { "200": { "content": { json: {} } } },
        });
        let api = Attached::new(&document("get", "/", operation)).await;
        assert_eq!(
            api.sent(inputs).await.headers["accept"],
            expected,
            "{schema}"
        );
    }
}

#[tokio::test]
async fn a_renamed_parameter_states_the_name_that_is_sent() {
    let parameter = |name| json!({ "name": name, "in": "query", "schema": { "type": "string" } });
    let operation = json!({ "parameters": [parameter("$filter"), parameter("filter")] });
    let api = Attached::new(&document("get", "/", operation)).await;
    let listed = &action(&api.described, "run").input["properties"];
    assert_eq!(listed["filter"]["description"], "The parameter `$filter`.");
    assert_eq!(
        listed["filter_query"]["description"],
        "The parameter `filter`."
    );
    let sent = api
        .sent(json!({ "filter": "a", "filter_query": "b" }))
        .await;
    assert_eq!(sent.target, "GET /?%24filter=a&filter=b");
}
