//! Mock notification receivers on 127.0.0.1: one for webhooks and one for mail.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{
    Router,
    body::Bytes,
    extract::State,
    http::{HeaderMap, StatusCode, header::LOCATION},
    response::{IntoResponse as _, Response},
    routing::post,
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use host::clock::{Ambient as _, System};
use ring::hmac;
use serde_json::Value;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    sync::mpsc,
    time::timeout,
};

use crate::mock::ThreadServer;

/// The maximum time to wait for an expected message. It is generous because tests share the CPU cores.
const WITHIN: Duration = Duration::from_mins(1);

/// The clock skew tolerance that Standard Webhooks recommends.
const TOLERANCE_S: u64 = 5 * 60;

pub const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

/// How a receiver responds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Behavior {
    Accepts,
    /// Returns 500 for every request.
    Fails,
    /// Never responds.
    Hangs,
    /// Redirects every request to `/elsewhere`.
    Redirects,
}

/// A request as it was received.
#[derive(Debug, Clone)]
pub struct Hook {
    pub headers: HeaderMap,
    pub body: Bytes,
}

pub struct Receiver {
    pub url: String,
    behavior: Arc<Mutex<Behavior>>,
    hooks: mpsc::UnboundedReceiver<Hook>,
    _server: ThreadServer,
}

#[derive(Clone)]
struct Desk {
    behavior: Arc<Mutex<Behavior>>,
    hooks: mpsc::UnboundedSender<Hook>,
}

impl Receiver {
    pub fn new(behavior: Behavior) -> Self {
        let (sender, hooks) = mpsc::unbounded_channel();
        let behavior = Arc::new(Mutex::new(behavior));
        let desk = Desk {
            behavior: Arc::clone(&behavior),
            hooks: sender,
        };
        let routes = Router::new()
            .route("/hook", post(take))
            .route("/elsewhere", post(take))
            .with_state(desk);
        let server = ThreadServer::start(routes);
        Self {
            url: format!("http://{}/hook", server.address),
            behavior,
            hooks,
            _server: server,
        }
    }

    pub fn becomes(&self, behavior: Behavior) {
        *self.behavior.lock().unwrap() = behavior;
    }

    pub async fn next(&mut self) -> Hook {
        self.next_after(Duration::ZERO).await
    }

    /// Returns the next request, allowing an additional `delay` for it to become due.
    pub async fn next_after(&mut self, delay: Duration) -> Hook {
        let next = timeout(delay + WITHIN, self.hooks.recv()).await;
        next.expect("no message arrived").unwrap()
    }

    /// Returns the requests that have arrived and have not been read yet.
    pub fn rest(&mut self) -> Vec<Hook> {
        std::iter::from_fn(|| self.hooks.try_recv().ok()).collect()
    }
}

async fn take(State(desk): State<Desk>, headers: HeaderMap, body: Bytes) -> Response {
    let behavior = *desk.behavior.lock().unwrap();
    let _ = desk.hooks.send(Hook { headers, body });
    match behavior {
        Behavior::Accepts => StatusCode::NO_CONTENT.into_response(),
        Behavior::Fails => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
        Behavior::Hangs => std::future::pending().await,
        Behavior::Redirects => (StatusCode::FOUND, [(LOCATION, "/elsewhere")]).into_response(),
    }
}

impl Hook {
    pub fn header(&self, name: &str) -> &str {
        self.headers[name].to_str().unwrap()
    }

    pub fn id(&self) -> &str {
        self.header("webhook-id")
    }

    /// Verifies the signature according to Standard Webhooks and returns the message.
    pub fn verified(&self) -> Value {
        let timestamp = self.header("webhook-timestamp");
        let now = u64::try_from(System.now().as_millis() / 1000).unwrap();
        let apart = now.abs_diff(timestamp.parse().unwrap());
        assert!(apart <= TOLERANCE_S, "{apart} s");
        let signed = [format!("{}.{timestamp}.", self.id()).as_bytes(), &self.body].concat();
        let secret = STANDARD
            .decode(SECRET.strip_prefix("whsec_").unwrap())
            .unwrap();
        let key = hmac::Key::new(hmac::HMAC_SHA256, &secret);
        let mut signatures = self.header("webhook-signature").split(' ');
        let is_good = signatures.any(|signature| {
            let tag = signature
                .strip_prefix("v1,")
                .map(|tag| STANDARD.decode(tag).unwrap());
            tag.is_some_and(|tag| hmac::verify(&key, &signed, &tag).is_ok())
        });
        assert!(is_good, "{:?}", self.headers);
        self.json()
    }

    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap()
    }
}

/// A mail server. It rejects `unknown@`, defers `greylisted@` once, and accepts everything else.
pub struct PostOffice {
    pub address: String,
    pub commands: Arc<Mutex<Vec<String>>>,
    mails: mpsc::UnboundedReceiver<String>,
}

impl PostOffice {
    pub async fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (sender, mails) = mpsc::unbounded_channel();
        let commands = Arc::default();
        let recorded = Arc::clone(&commands);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, sender.clone(), Arc::clone(&recorded)));
            }
        });
        Self {
            address,
            commands,
            mails,
        }
    }

    /// Returns the next mail, including its headers. The first line lists its recipients.
    pub async fn next(&mut self) -> String {
        let next = timeout(WITHIN, self.mails.recv()).await;
        next.expect("no mail arrived").unwrap()
    }
}

async fn serve(
    mut stream: TcpStream,
    mails: mpsc::UnboundedSender<String>,
    commands: Arc<Mutex<Vec<String>>>,
) {
    let (reader, mut writer) = stream.split();
    let mut lines = BufReader::new(reader).lines();
    writer.write_all(b"220 post office\r\n").await.unwrap();
    let mut mail = String::new();
    while let Ok(Some(line)) = lines.next_line().await {
        let verb = line.split([' ', ':']).next().unwrap().to_uppercase();
        let is_new = !commands.lock().unwrap().contains(&line);
        commands.lock().unwrap().push(line.clone());
        let answer = match verb.as_str() {
            "EHLO" => "250-post office\r\n250 AUTH XOAUTH2",
            "AUTH" => "235 accepted",
            "RCPT" if line.contains("<unknown@") => "550 no such user",
            "RCPT" if line.contains("<greylisted@") && is_new => "450 try again later",
            "RCPT" => {
                mail.push_str(&line);
                "250 ok"
            }
            "DATA" => {
                writer.write_all(b"354 go on\r\n").await.unwrap();
                while let Ok(Some(line)) = lines.next_line().await
                    && line != "."
                {
                    mail.push('\n');
                    mail.push_str(&line);
                }
                mails.send(std::mem::take(&mut mail)).unwrap();
                "250 taken"
            }
            "QUIT" => "221 bye",
            _ => "250 ok",
        };
        let answer = format!("{answer}\r\n");
        if writer.write_all(answer.as_bytes()).await.is_err() {
            return;
        }
    }
}
