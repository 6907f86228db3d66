//! Tests of the intake binary, run the way an operator runs it.

use std::{
    path::Path,
    process::Command,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use client::caller::Caller;
use contracts::{event::Event, problem::Code};
use edge::config::names;
use journal::{
    jetstream::{ConnectOptions, InstallOptions, install},
    layout::StreamCount,
};
use serde_json::json;
use testkit::{
    assert_contains, http,
    nats::{NatsServer, ServerOptions},
    principals::token,
    process::{Process, binary},
    sandbox::Sandbox,
    time::{soon, within},
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    sync::Notify,
};

use super::{
    cases::{echo, intent, refund},
    in_process::{NEIGHBOUR, WORKSPACE, World},
};

/// Starts intake on a free port.
pub fn spawn(sandbox: &Sandbox, settings: &[(&str, &Path)]) -> Process {
    let mut command = Command::new(binary("intake"));
    command.env(names::LISTEN, "127.0.0.1:0");
    command.envs(settings.iter().copied());
    sandbox.spawn("intake", command)
}

impl World {
    /// Starts a world on a real broker, whose requests go to an intake process with these settings.
    async fn with_binary(settings: &[(&str, &str)]) -> (Self, Process) {
        let mut world = Self::on_broker().await;
        let process = world.spawn(settings);
        world.address = process.address().await;
        (world, process)
    }

    /// Starts intake on the world's broker, with the world's principals.
    pub fn spawn(&self, settings: &[(&str, &str)]) -> Process {
        let mut all = vec![(names::PRINCIPALS_FILE, self.principals_file.as_path())];
        all.extend(settings.iter().map(|&(name, it)| (name, Path::new(it))));
        self.spawn_with(&all)
    }

    /// Starts intake on the world's broker, without a default principals file.
    pub fn spawn_with(&self, settings: &[(&str, &Path)]) -> Process {
        let url = self.broker.as_ref().unwrap().url();
        let password = self.sandbox.write("password", "intake-password\n");
        let broker = [
            (names::NATS_URL, Path::new(&url)),
            (names::NATS_USER, Path::new("intake")),
            (names::NATS_PASSWORD_FILE, &password),
            (names::NATS_API, Path::new("on")),
        ];
        spawn(&self.sandbox, &[&broker[..], settings].concat())
    }
}

#[tokio::test]
async fn binary_serves_until_sigterm() {
    let (world, process) = World::with_binary(&[]).await;
    let world = world.equipped().await;
    let (execution, _) = world.blocked(refund(), "refund").await;
    let vote = json!({ "executionId": execution, "stepId": "refund", "approvedBy": "ada" });
    world.approve("ada", &vote).await.ok();
    for path in ["/healthz", "/readyz"] {
        let response = http::get(world.address, path).await;
        response.has_status(200);
    }
    let output = process.output().join("\n");
    assert_contains(&output, "ignoring grant `execution.approve`");
    assert!(
        !output.contains(&token("sam")),
        "the log must not contain a token"
    );
    process.term();
    assert!(process.wait(Duration::from_secs(10)).await.success());
}

/// A load balancer may still send requests after SIGTERM. The listener stays open and serves them.
#[tokio::test]
async fn keeps_serving_during_the_drain_period_after_sigterm() {
    let (world, process) = World::with_binary(&[(names::STOP_AFTER, "5m")]).await;
    process.term();
    process.line("received SIGTERM").await;
    let ready = http::get(world.address, "/readyz").await;
    ready.has_status(503);
    assert_eq!(
        ready.body["reasons"]["process"],
        "the process is shutting down"
    );
    let input = json!({ "workspaceId": WORKSPACE, "text": "in the last moment" });
    let response = world.submit(&input).await;
    response.ok();
    assert_eq!(response.header("connection"), Some("close"));
    process.term();
    assert!(process.wait(Duration::from_secs(10)).await.success());
}

#[test]
fn command_line_arguments_do_not_start_the_service() {
    let called = |argument: &str| {
        let mut command = Command::new(binary("intake"));
        let output = command.arg(argument).output().unwrap();
        let text = [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap());
        (output.status.code(), text)
    };
    let (code, [output, _]) = called("--help");
    assert_eq!(code, Some(0));
    assert_contains(&output, "Usage: intake");
    assert_contains(&output, names::NATS_URL);
    let (code, [_, error]) = called("--prot=8080");
    assert_eq!(code, Some(2));
    assert_contains(&error, "--prot=8080");
    assert_contains(&error, "--help");
}

#[tokio::test]
async fn without_principals_every_request_is_rejected_and_a_warning_is_logged() {
    let mut world = World::on_broker().await;
    let process = world.spawn_with(&[]);
    world.address = process.address().await;
    world
        .submit(&intent(echo()))
        .await
        .is(Code::Unauthenticated);
    process.line("no principals are configured in a file").await;
}

#[tokio::test]
async fn invalid_principals_file_prevents_startup() {
    let world = World::on_broker().await;
    let document = json!({ "principals": [{}] });
    let invalid = world.sandbox.write("invalid-principals.json", &document);
    let process = world.spawn_with(&[(names::PRINCIPALS_FILE, &invalid)]);
    assert!(!process.wait(Duration::from_secs(30)).await.success());
    let output = process.line("missing field").await;
    assert!(output.contains("principals.json"), "{output}");
}

/// A client that submits with idempotency keys and retries whenever the log is unavailable.
struct Submitter<'a> {
    world: &'a World,
    number: usize,
    rejected: &'a Notify,
    restarted: &'a AtomicBool,
}

impl Submitter<'_> {
    /// Returns the key and execution of each submission made before, during and after the outage.
    async fn run(&self) -> Vec<(String, String)> {
        let (mut taken, mut after) = (Vec::new(), 0);
        while after < 3 {
            let key = format!("{}-{}", self.number, taken.len());
            let input = json!({ "workspaceId": WORKSPACE, "text": key });
            let execution = loop {
                let begun_after = self.restarted.load(Ordering::SeqCst);
                let response = self.world.submit_once(&key, &input).await;
                if response.status == 503 {
                    response.is(Code::LogUnavailable);
                    assert_eq!(response.header("retry-after"), Some("1"));
                    self.rejected.notify_one();
                    continue;
                }
                after += usize::from(begun_after);
                break response.text("executionId");
            };
            taken.push((key, execution));
        }
        taken
    }
}

/// The broker is killed while requests are in flight. Some get a late response and some get 503, but none is lost
/// or stored twice.
#[tokio::test]
async fn nothing_is_lost_when_the_broker_is_killed_under_load() {
    let (mut world, process) = World::with_binary(&[]).await;
    let mut broker = world.broker.take().unwrap();
    let (rejected, restarted) = (Notify::new(), AtomicBool::new(false));
    let submitters = (0..16).map(|number| {
        let submitter = Submitter {
            world: &world,
            number,
            rejected: &rejected,
            restarted: &restarted,
        };
        async move { submitter.run().await }
    });
    let outage = async {
        process.line("connected to the broker").await;
        broker.kill9().await;
        rejected.notified().await;
        let response = http::get(world.address, "/readyz").await;
        response.has_status(503);
        assert!(response.body["reasons"]["log"].is_string(), "{response:#?}");
        broker.restart().await;
        restarted.store(true, Ordering::SeqCst);
    };
    let (taken, ()) = tokio::join!(futures::future::join_all(submitters), outage);
    for (key, execution) in taken.iter().flatten() {
        let history = world.history(execution).await;
        let received: Vec<_> = history
            .iter()
            .filter_map(|recorded| {
                let Event::IntentReceived(received) = &recorded.event else {
                    return None;
                };
                Some(received.text.as_str())
            })
            .collect();
        assert_eq!(received, [key.as_str()]);
    }
    // Intake accepts commands again before the schedule consumers have recovered.
    let ready = async { while http::get(world.address, "/readyz").await.status != 200 {} };
    soon(ready).await;
}

/// Sends raw protocol bytes to the broker as this principal, and ignores the replies.
pub async fn send_raw(world: &World, who: &str, commands: &[u8]) {
    let url = world.broker.as_ref().unwrap().url();
    let address = url.strip_prefix("nats://").unwrap();
    let mut stream = TcpStream::connect(address).await.unwrap();
    let connect = json!({
        "user": format!("{WORKSPACE}.{who}"), "pass": format!("{WORKSPACE}.{who}-password"),
        "verbose": false, "pedantic": false, "headers": true, "protocol": 1,
    });
    let connect = format!("CONNECT {connect}\r\n");
    let all = [connect.as_bytes(), commands, b"PING\r\n"].concat();
    stream.write_all(&all).await.unwrap();
    // The `PONG` confirms that the broker has processed everything sent before it.
    let mut read = Vec::new();
    while !String::from_utf8_lossy(&read).contains("PONG") {
        assert_ne!(stream.read_buf(&mut read).await.unwrap(), 0, "{read:?}");
    }
}

/// Encodes a NATS message with these raw header lines.
pub fn hpub(subject: &str, headers: &[u8], payload: &str) -> Vec<u8> {
    let block = [b"NATS/1.0\r\n", headers, b"\r\n"].concat();
    let (head, all) = (block.len(), block.len() + payload.len());
    let command = format!("HPUB {subject} {head} {all}\r\n");
    [command.as_bytes(), &block, payload.as_bytes(), b"\r\n"].concat()
}

pub async fn caller_of(world: &World, who: &str) -> Caller {
    let password = format!("{WORKSPACE}.{who}-password");
    let url = world.broker.as_ref().unwrap().url();
    let workspace = WORKSPACE.parse().unwrap();
    Caller::connect(&url, &workspace, &who.parse().unwrap(), &password)
        .await
        .unwrap()
}

/// Retries a request over NATS until it gets a response, because intake may be reconnecting.
pub async fn submitted_over_nats(caller: &Caller, key: &str) -> u16 {
    let input = serde_json::to_vec(&intent(echo())).unwrap();
    let calling = async {
        loop {
            let headers = vec![("Idempotency-Key".to_owned(), key.to_owned())];
            let timeout = Duration::from_secs(2);
            let result = caller.call("intent.submit", headers, input.clone().into(), timeout);
            if let Ok(response) = result.await {
                return response.header("Cp-Status").unwrap().parse().unwrap();
            }
        }
    };
    within(30, "a response over NATS", calling).await
}

/// Returns headers that the broker accepts but a client may fail to parse.
pub fn hostile_headers() -> [Vec<u8>; 6] {
    let many = (0..2000).flat_map(|number| format!("h{number}: x\r\n").into_bytes());
    [
        b"x: a\rb\r\n".to_vec(),
        b"no colon\r\n".to_vec(),
        b": empty\r\n".to_vec(),
        b"x: \xff\xfe\r\n".to_vec(),
        b"\x00: \x00\r\n".to_vec(),
        many.collect(),
    ]
}

/// Such headers can make a client library drop its connection, or worse. The event log uses a separate connection.
#[tokio::test]
async fn malformed_nats_headers_do_not_stop_intake() {
    let (world, process) = World::with_binary(&[]).await;
    process.line("serving operations over NATS").await;
    let caller = caller_of(&world, "sam").await;
    assert_eq!(submitted_over_nats(&caller, "before").await, 201);
    for (number, lines) in hostile_headers().into_iter().enumerate() {
        let subject = format!("cp.api.{WORKSPACE}.sam.intent.submit");
        send_raw(&world, "sam", &hpub(&subject, &lines, "{}")).await;
        world.submit(&intent(echo())).await.ok();
        let key = format!("after-{number}");
        let status = submitted_over_nats(&caller, &key).await;
        assert!(matches!(status, 200 | 201));
    }
    assert!(process.is_running());
}

/// Callers that share the services' account are not served, because their responses could be sent to anyone or be
/// stored.
#[tokio::test]
async fn nats_callers_must_use_a_separate_account() {
    let (world, process) = World::with_binary(&[]).await;
    process.line("serving operations over NATS").await;
    let input = intent(echo()).to_string();
    let subject = format!("cp.api.{WORKSPACE}.sam.intent.submit");
    for inbox in ["_INBOX_executor.x", "_INBOX.x", "_INBOX_neighbour.x"] {
        let message = format!("PUB {subject} {inbox} {}\r\n{input}\r\n", input.len());
        send_raw(&world, NEIGHBOUR, message.as_bytes()).await;
        process.line(&format!("reply=\"{inbox}\"")).await;
    }
    let last = world
        .journal
        .last_sequence(StreamCount::ONE.streams()[0])
        .await;
    assert_eq!(last.unwrap(), 0, "nothing should be submitted");
}

#[tokio::test]
async fn nats_api_is_disabled_on_a_broker_without_authentication() {
    let broker = NatsServer::start(ServerOptions::default()).await;
    let options = ConnectOptions::new(broker.url(), "installer");
    let streams = InstallOptions::new(StreamCount::ONE);
    install(&options, streams).await.unwrap();
    let (sandbox, url) = (Sandbox::default(), broker.url());
    let settings = [
        (names::NATS_URL, Path::new(&url)),
        (names::NATS_USER, Path::new("intake")),
        (names::NATS_API, Path::new("on")),
    ];
    let process = spawn(&sandbox, &settings);
    process
        .line("the broker does not require authentication")
        .await;
    let client = broker.client().await;
    let result = client
        .request(format!("cp.api.{WORKSPACE}.sam.intent.submit"), "{}".into())
        .await;
    assert!(result.is_err(), "{result:?}");
}
