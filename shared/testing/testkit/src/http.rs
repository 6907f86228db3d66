//! Raw HTTP requests, so that tests can send input that no real client would.

use std::{fmt::Write as _, net::SocketAddr};

use contracts::problem::Code;
use serde_json::Value;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

pub const JSON: &str = "application/json";

pub type Headers<'a> = [(&'a str, &'a str)];

#[derive(Debug)]
pub struct Response {
    pub status: u16,
    pub headers: Vec<(String, String)>,
    pub body: Value,
}

impl Response {
    pub fn header(&self, name: &str) -> Option<&str> {
        let (_, value) = self.headers.iter().find(|(key, _)| key == name)?;
        Some(value)
    }

    #[track_caller]
    pub fn ok(&self) -> &Value {
        assert!(matches!(self.status, 200 | 201), "{self:#?}");
        &self.body
    }

    #[track_caller]
    pub fn text(&self, field: &str) -> String {
        self.ok()[field].as_str().expect(field).to_owned()
    }

    /// Asserts the status, and returns the body.
    #[track_caller]
    pub fn has_status(&self, status: u16) -> &Value {
        assert_eq!(self.status, status, "{self:#?}");
        &self.body
    }

    /// Asserts that the problem's detail contains `text`.
    #[track_caller]
    pub fn mentions(&self, text: &str) {
        crate::assert_contains(self.body["detail"].as_str().unwrap(), text);
    }

    /// Asserts that the response is a problem with this code and exactly these findings.
    #[track_caller]
    pub fn has_findings(&self, code: Code, findings: &[&str]) {
        assert_eq!(self.is(code).findings(), findings, "{self:#?}");
    }

    /// Asserts that the response is a problem with this code, the matching status and all required fields.
    #[track_caller]
    pub fn is(&self, code: Code) -> &Self {
        assert_eq!(self.body["code"], code.as_str(), "{self:#?}");
        assert_eq!(self.status, code.http(), "{self:#?}");
        assert_eq!(self.body["status"], self.status);
        assert_eq!(
            self.header("content-type"),
            Some("application/problem+json")
        );
        let kind = format!("urn:control-plane:problem:{code}");
        assert_eq!(self.body["type"], kind.as_str());
        assert!(self.body["title"].is_string() && self.body["detail"].is_string());
        self
    }

    /// Returns `code path` for each finding.
    pub fn findings(&self) -> Vec<String> {
        let findings = self.body["findings"].as_array().into_iter().flatten();
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let describe = |it: &Value| format!("{} {}", text(&it["code"]), text(&it["path"]));
        findings.map(describe).collect()
    }
}

/// Sends one request on a new connection.
pub async fn raw(address: SocketAddr, head: &str, body: &[u8]) -> Response {
    parse(&exchange(address, head, body).await)
}

/// Like [`raw`], but returns the bytes received, which are empty if there was no response.
pub async fn exchange(address: SocketAddr, head: &str, body: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(head.as_bytes()).await.unwrap();
    // The server may reject the request and close the connection before the whole body is written.
    let _ = stream.write_all(body).await;
    read_all(&mut stream).await
}

/// Reads until the connection is closed or reset.
pub async fn read_all(stream: &mut (impl AsyncRead + Unpin)) -> Vec<u8> {
    let mut read = Vec::new();
    let _ = stream.read_to_end(&mut read).await;
    read
}

pub fn parse(read: &[u8]) -> Response {
    let text = String::from_utf8_lossy(read);
    let (head, body) = text.split_once("\r\n\r\n").expect("no response");
    let mut lines = head.split("\r\n");
    let status = lines.next().unwrap().split(' ').nth(1).unwrap();
    let headers = lines
        .map(|line| line.split_once(':').unwrap())
        .map(|(name, value)| (name.to_ascii_lowercase(), value.trim().to_owned()))
        .collect();
    Response {
        status: status.parse().unwrap(),
        headers,
        body: serde_json::from_str(body).unwrap_or(Value::Null),
    }
}

/// Sends an unauthenticated `GET` to `path`.
pub async fn get(address: SocketAddr, path: &str) -> Response {
    raw(address, &get_head(path), b"").await
}

/// Fetches the service's metrics.
pub async fn metrics(address: SocketAddr) -> String {
    let read = exchange(address, &get_head("/metrics"), b"").await;
    String::from_utf8(read).unwrap()
}

fn get_head(path: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nhost: test\r\nconnection: close\r\n\r\n")
}

/// Sends a `POST` to `path`, with only these headers.
pub async fn post(address: SocketAddr, path: &str, headers: &Headers<'_>, body: &[u8]) -> Response {
    raw(address, &post_head(path, headers, body.len()), body).await
}

/// Returns the head of a `POST` whose body has `length` bytes.
pub fn post_head(path: &str, headers: &Headers<'_>, length: usize) -> String {
    let mut head = format!("POST {path} HTTP/1.1\r\nhost: test\r\nconnection: close\r\n");
    for (name, value) in headers {
        let _ = write!(head, "{name}: {value}\r\n");
    }
    format!("{head}content-length: {length}\r\n\r\n")
}

/// Returns the head of a `POST` with a bearer token, a JSON body of `length` bytes, and additional headers.
pub fn json_head(path: &str, token: &str, headers: &Headers<'_>, length: usize) -> String {
    let bearer = format!("Bearer {token}");
    let usual = [("authorization", bearer.as_str()), ("content-type", JSON)];
    post_head(path, &[&usual[..], headers].concat(), length)
}

/// Posts JSON with a bearer token and additional headers.
pub async fn post_json(
    address: SocketAddr,
    path: &str,
    token: &str,
    headers: &Headers<'_>,
    input: &Value,
) -> Response {
    let body = input.to_string();
    let head = json_head(path, token, headers, body.len());
    raw(address, &head, body.as_bytes()).await
}

/// Listens on a free loopback port.
pub async fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}
