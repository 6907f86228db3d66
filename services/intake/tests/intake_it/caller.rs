//! Raw HTTP requests, so that tests can send input that no real client would.

use std::{fmt::Write as _, net::SocketAddr};

use contracts::{problem::Code, registry::OperationName};
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use crate::conforming::{check_answer, check_problem};

#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    pub headers: Vec<(String, String)>,
    pub body: Value,
}

impl Answer {
    pub fn header(&self, name: &str) -> Option<&str> {
        let (_, value) = self.headers.iter().find(|(held, _)| held == name)?;
        Some(value)
    }

    #[track_caller]
    pub fn ok(&self) -> &Value {
        assert!(matches!(self.status, 200 | 201), "{self:#?}");
        &self.body
    }

    #[track_caller]
    pub fn text(&self, member: &str) -> String {
        self.ok()[member].as_str().expect(member).to_owned()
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
        let findings = self.body["findings"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        findings
            .iter()
            .map(|finding| {
                let text = |member: &str| finding[member].as_str().unwrap().to_owned();
                format!("{} {}", text("code"), text("path"))
            })
            .collect()
    }
}

/// Sends one request on a new connection.
pub async fn raw(address: SocketAddr, head: &str, body: &[u8]) -> Answer {
    parse(&answered(address, head, body).await)
}

async fn answered(address: SocketAddr, head: &str, body: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(head.as_bytes()).await.unwrap();
    // The server may reject the request and close the connection before the whole body is written.
    let _ = stream.write_all(body).await;
    let mut read = Vec::new();
    let _ = stream.read_to_end(&mut read).await;
    read
}

pub fn parse(read: &[u8]) -> Answer {
    let text = String::from_utf8_lossy(read);
    let (head, body) = text
        .split_once("\r\n\r\n")
        .unwrap_or_else(|| panic!("no response: {text}"));
    let mut lines = head.split("\r\n");
    let status = lines
        .next()
        .unwrap()
        .split(' ')
        .nth(1)
        .unwrap()
        .parse()
        .unwrap();
    let headers = lines
        .map(|line| line.split_once(':').unwrap())
        .map(|(name, value)| (name.to_ascii_lowercase(), value.trim().to_owned()))
        .collect();
    Answer {
        status,
        headers,
        body: serde_json::from_str(body).unwrap_or(Value::Null),
    }
}

/// Sends an unauthenticated `GET` to `path`.
pub async fn get(address: SocketAddr, path: &str) -> Answer {
    raw(address, &to_get(path), b"").await
}

/// Fetches the service's metrics.
pub async fn metrics(address: SocketAddr) -> String {
    let read = answered(address, &to_get("/metrics"), b"").await;
    String::from_utf8(read).unwrap()
}

fn to_get(path: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nhost: test\r\nconnection: close\r\n\r\n")
}

/// Sends a `POST` to `path`, with these headers instead of the usual ones.
pub async fn post(
    address: SocketAddr,
    path: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> Answer {
    let mut head = format!("POST {path} HTTP/1.1\r\nhost: test\r\nconnection: close\r\n");
    for (name, value) in headers {
        let _ = write!(head, "{name}: {value}\r\n");
    }
    let _ = write!(head, "content-length: {}\r\n\r\n", body.len());
    raw(address, &head, body).await
}

/// Asserts that a response matches its published schema, and that the registry lists its error code for the
/// operation.
#[track_caller]
pub fn check_registered(operation: &str, answer: &Answer) {
    let name = OperationName::parse(&format!("controlPlane.{operation}")).unwrap();
    let Some(code) = answer.body["code"].as_str() else {
        check_answer(name, &answer.body);
        return;
    };
    check_problem(&answer.body);
    let code: Code = code.parse().unwrap();
    let registered = name.entry().all_errors().any(|error| error == code);
    assert!(
        registered,
        "`{operation}` returned {code}, which the registry does not list"
    );
}
