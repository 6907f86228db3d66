//! Responses that a healthy server does not produce. `shared/testing/chaos/recovery.py` uses a real server.

use std::fs;

use tempfile::NamedTempFile;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpListener,
};

use crate::{Settings, Storage};

const LIST: &str = "GET /logs/?prefix=g%2F&versions=";

struct Server {
    listener: TcpListener,
    credentials: NamedTempFile,
    settings: Settings,
}

impl Server {
    async fn start() -> (Self, Storage) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let credentials = NamedTempFile::new().unwrap();
        fs::write(
            &credentials,
            "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=hunter2",
        )
        .unwrap();
        let location = format!(
            "s3://logs?endpoint=http://{}",
            listener.local_addr().unwrap()
        );
        let settings = Settings {
            location: location.parse().unwrap(),
            key_file: None,
            credentials_file: Some(credentials.path().to_owned()),
        };
        let storage = Storage::open(&settings).unwrap();
        (
            Self {
                listener,
                credentials,
                settings,
            },
            storage,
        )
    }

    /// Responds to the next request, and returns its headers.
    async fn respond(&self, expected: &str, status: u16, body: &str) -> String {
        let mut stream = BufReader::new(self.listener.accept().await.unwrap().0);
        let mut head = String::new();
        while stream.read_line(&mut head).await.unwrap() > 2 {}
        assert!(head.starts_with(expected), "expected {expected}: {head}");
        let length = body.len();
        let response = format!(
            "HTTP/1.1 {status} -\r\nconnection: close\r\netag: \"1\"\r\ncontent-length: {length}\r\n\r\n{body}"
        );
        stream.write_all(response.as_bytes()).await.unwrap();
        stream.read_to_end(&mut Vec::new()).await.unwrap();
        head
    }
}

fn error(code: &str) -> String {
    format!("<Error><Code>{code}</Code><Message>hunter2</Message></Error>")
}

fn entry(kind: &str, name: &str, id: u8, is_latest: bool) -> String {
    format!(
        "<{kind}><Key>g/{name}</Key><VersionId>{id}</VersionId><IsLatest>{is_latest}</IsLatest></{kind}>"
    )
}

fn page(is_truncated: bool, content: &[&str]) -> String {
    let content = content.concat();
    format!(
        "<ListVersionsResult><IsTruncated>{is_truncated}</IsTruncated>{content}</ListVersionsResult>"
    )
}

#[tokio::test]
async fn only_a_missing_key_reads_as_absent() {
    let (server, storage) = Server::start().await;
    for (status, body, expected) in [
        (404, error("NoSuchKey"), "Ok(None)"),
        (404, error("NoSuchBucket"), "the bucket does not exist"),
        (404, "<html>hunter2</html>".to_owned(), "is an S3 API"),
        (403, error("SignatureDoesNotMatch"), "AWS_SECRET_ACCESS_KEY"),
        (416, error("InvalidRange"), "Ok(Some(b\"\"))"),
    ] {
        let (result, _) = tokio::join!(
            storage.get_range("a", 5..9),
            server.respond("GET /logs/a", status, &body)
        );
        let result = format!("{result:?}");
        assert!(
            result.contains(expected) && !result.contains("hunter2"),
            "{result}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_server_causes_an_error() {
    let (_server, storage) = Server::start().await;
    let error = storage.get("a").await.unwrap_err().to_string();
    assert!(
        error.ends_with("check the server and the endpoint"),
        "{error}"
    );
}

#[tokio::test]
async fn a_replaced_access_key_applies_to_the_next_request() {
    let (server, storage) = Server::start().await;
    fs::write(
        &server.credentials,
        "AWS_ACCESS_KEY_ID=next\nAWS_SECRET_ACCESS_KEY=b",
    )
    .unwrap();
    let (created, head) = tokio::join!(
        storage.create("a", "1".into()),
        server.respond("PUT /logs/a", 412, "")
    );
    assert!(!created.unwrap());
    assert!(head.contains("Credential=next/"));
}

#[tokio::test]
async fn incomplete_credentials_are_rejected_before_any_request() {
    let (server, _) = Server::start().await;
    for (text, is_complete) in [
        ("AWS_ACCESS_KEY_ID=id", false),
        ("AWS_ROLE_ARN=role", false),
        ("AWS_ROLE_ARN=role\nAWS_WEB_IDENTITY_TOKEN_FILE=token", true),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI=http://localhost", false),
        (
            "AWS_CONTAINER_CREDENTIALS_FULL_URI=http://localhost\nAWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=token",
            true,
        ),
    ] {
        fs::write(&server.credentials, text).unwrap();
        assert_eq!(
            Storage::open(&server.settings).is_ok(),
            is_complete,
            "{text}"
        );
    }
}

#[tokio::test]
async fn a_delete_marker_outlasts_its_versions_and_the_placeholder_outlasts_all() {
    let (server, storage) = Server::start().await;
    let marker = entry("DeleteMarker", "a", 3, true);
    let placeholder = entry("Version", "deleting", 4, true);
    let script = async {
        let first = page(
            true,
            &[
                "<NextKeyMarker>g/a</NextKeyMarker>",
                &marker,
                &entry("Version", "a", 2, false),
            ],
        );
        server.respond(LIST, 200, &first).await;
        server.respond("PUT /logs/g/deleting", 200, "").await;
        server
            .respond("DELETE /logs/g/a?versionId=2", 204, "")
            .await;
        let second = page(
            false,
            &[&entry("Version", "a", 1, false), &marker, &placeholder],
        );
        server.respond(LIST, 200, &second).await;
        server
            .respond("DELETE /logs/g/a?versionId=1", 204, "")
            .await;
        server
            .respond("DELETE /logs/g/a?versionId=3", 204, "")
            .await;
        server
            .respond(LIST, 200, &page(false, &[&placeholder]))
            .await;
        server
            .respond("DELETE /logs/g/deleting?versionId=4", 204, "")
            .await;
        server.respond(LIST, 200, &page(false, &[])).await;
    };
    tokio::join!(async { storage.destroy("g").await.unwrap() }, script);
}

#[tokio::test]
async fn a_version_that_cannot_be_deleted_is_an_error() {
    let (server, storage) = Server::start().await;
    let listing = page(false, &[&entry("Version", "a", 1, true)]);
    let script = async {
        server.respond(LIST, 200, &listing).await;
        server.respond("PUT", 200, "").await;
        server.respond("DELETE", 403, &error("AccessDenied")).await;
    };
    let (result, ()) = tokio::join!(storage.destroy("g"), script);
    assert!(result.unwrap_err().to_string().contains("access is denied"));
}

#[tokio::test]
async fn a_server_without_conditional_writes_is_named() {
    let (server, storage) = Server::start().await;
    for (second, is_ignored) in [(200, true), (412, false)] {
        let responses = async {
            server.respond("PUT /logs/conditional-write", 200, "").await;
            server
                .respond("PUT /logs/conditional-write", second, "")
                .await;
            server
                .respond("DELETE /logs/conditional-write", 204, "")
                .await;
        };
        let result = tokio::join!(storage.ignores_conditional_writes(), responses).0;
        assert_eq!(result.unwrap(), is_ignored);
    }
    let rejection = super::Rejection::new(
        reqwest::StatusCode::NOT_IMPLEMENTED,
        &error("NotImplemented"),
    );
    assert!(rejection.to_string().contains("conditional writes"));
}
