//! The credentials that a connection derives from a bridge file.

use std::{fs, path::Path};

use bridge::{
    file::{BridgeFileError, Remote},
    remote::Connection,
};
use serde_json::{Value, json};

use crate::cli::assert_contains;

fn connect(directory: &Path, mut settings: Value) -> Result<Connection, BridgeFileError> {
    settings["url"] = json!("https://api.invalid/v1");
    let mut remote: Remote = serde_json::from_value(settings).unwrap();
    remote.resolve_paths(directory);
    Connection::new(&remote)
}

#[tokio::test]
async fn a_rotated_file_is_used_at_once_and_both_values_stay_masked() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("key");
    fs::write(&file, "first/key\n").unwrap();
    let settings = json!({
        "headers": { "Cookie": { "file": "key", "prefix": "session=" } },
        "query": { "key": { "file": "key" } },
    });
    let connection = connect(directory.path(), settings).unwrap();
    let first = connection.credentials().await.unwrap();
    assert!(first == connection.credentials().await.unwrap());
    fs::write(&file, "second/key\n").unwrap();
    let second = connection.credentials().await.unwrap();
    assert!(first != second);

    let request = connection
        .client()
        .get("https://api.invalid/v1?ids=1,2&key=own");
    let mut request = request.header("Cookie", "theme=dark").build().unwrap();
    second.apply(&mut request);
    assert_eq!(request.url().query(), Some("ids=1,2&key=second%2Fkey"));
    assert_eq!(
        request.headers()["cookie"],
        "session=second/key; theme=dark"
    );
    let masked = connection.secrets().mask("first/key, second%2Fkey");
    assert_eq!(masked, "[REDACTED], [REDACTED]");

    fs::remove_file(&file).unwrap();
    let error = connection.credentials().await.err().unwrap();
    assert!(error.is_transient() && !error.failure().may_have_been_done);
}

#[tokio::test]
async fn basic_authentication_masks_the_secret_part_only() {
    let directory = tempfile::tempdir().unwrap();
    for (name, text) in [
        ("user", "account"),
        ("key", "api-key"),
        ("pair", "account:api-key"),
    ] {
        fs::write(directory.path().join(name), text).unwrap();
    }
    let file = |name: &str| json!({ "file": name });
    for (basic, encoded) in [
        (
            json!({ "username": file("user"), "password": file("key") }),
            "YWNjb3VudDphcGkta2V5",
        ),
        (json!({ "username": file("pair") }), "YWNjb3VudDphcGkta2V5"),
        (json!({ "username": file("key") }), "YXBpLWtleTo="),
        (
            json!({ "username": file("key"), "password": "X" }),
            "YXBpLWtleTpY",
        ),
    ] {
        let connection = connect(directory.path(), json!({ "auth": { "basic": basic } })).unwrap();
        let credentials = connection.credentials().await.unwrap();
        assert_eq!(
            credentials.headers["authorization"],
            format!("Basic {encoded}")
        );
        let masked = connection
            .secrets()
            .mask(&format!("account api-key {encoded}"));
        assert_eq!(masked, "account [REDACTED] [REDACTED]");
    }
}

#[test]
fn invalid_settings_are_rejected_before_any_request() {
    let directory = tempfile::tempdir().unwrap();
    let oauth = |url: &str| json!({ "auth": { "oauth": { "tokenUrl": url, "clientId": "id" } } });
    let basic = json!({ "basic": { "username": "user" } });
    for (settings, expected) in [
        (oauth("http://127.0.0.1/token"), "is a private address"),
        (oauth("file:///token"), "invalid URL `file:///token`"),
        (
            json!({ "query": { "key": { "file": "missing" } } }),
            "cannot read the secret file",
        ),
        (
            json!({ "headers": { "X-Key": "a\nb" } }),
            "invalid header `X-Key`",
        ),
        (
            json!({ "headers": { "AUTHORIZATION": "a" }, "auth": basic }),
            "remove one",
        ),
        (
            json!({ "tls": { "caFile": "missing" } }),
            "as a certificate authority",
        ),
    ] {
        let error = connect(directory.path(), settings).err().unwrap();
        assert_contains(&error.to_string(), expected);
    }
    let connection = connect(directory.path(), json!({})).unwrap();
    assert!(matches!(
        connection.with_url("http://[::1]/"),
        Err(BridgeFileError::Private(_))
    ));
}
