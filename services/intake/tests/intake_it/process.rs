//! Tests of the intake binary, run the way an operator runs it.

use std::{
    path::Path,
    process::Command,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use contracts::{event::Event, problem::Code};
use edge::config::names;
use journal::{
    jetstream::{Caller, ConnectOptions, InstallOptions, install},
    layout::StreamCount,
};
use serde_json::json;
use testkit::{
    nats::{NatsServer, ServerOptions},
    process::Process,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    sync::Notify,
};

use crate::{
    caller,
    cases::{echo, intent, refund},
    world::{NEIGHBOUR, WORKSPACE, World, token},
};

pub fn spawn(world: &World, principals: Option<&Path>, directory: &Path) -> Process {
    spawn_with(world, principals, directory, &[])
}

pub fn spawn_with(
    world: &World,
    principals: Option<&Path>,
    directory: &Path,
    settings: &[(&str, &str)],
) -> Process {
    let mut command = command(world, directory);
    command.envs(settings.iter().copied());
    if let Some(path) = principals {
        command.env(names::PRINCIPALS_FILE, path);
    }
    Process::spawn("intake", command, &directory.join("log"))
}

/// Builds the command that starts intake, without a principals file.
pub fn command(world: &World, directory: &Path) -> Command {
    let password = directory.join("password");
    std::fs::write(&password, "intake-password\n").unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_intake"));
    command
        .env(names::NATS_URL, world.broker.as_ref().unwrap().url())
        .env(names::NATS_USER, "intake")
        .env(names::NATS_PASSWORD_FILE, password)
        .env(names::NATS_API, "on")
        .env(names::LISTEN, "127.0.0.1:0");
    command
}

pub async fn address(process: &Process) -> std::net::SocketAddr {
    let line = process.line("running").await;
    let (_, rest) = line.split_once("address=").unwrap();
    rest.split(' ').next().unwrap().parse().unwrap()
}

#[tokio::test]
async fn binary_serves_until_sigterm() {
    let mut world = World::on_broker().await;
    let directory = tempfile::tempdir().unwrap();
    let process = spawn(&world, Some(&world.principals_file), directory.path());
    world.address = address(&process).await;
    let world = world.equipped().await;
    let (execution, _) = world.blocked(refund(), "refund").await;
    let vote = json!({ "executionId": execution, "stepId": "refund", "approvedBy": "ada" });
    world.ask("ada", "execution.approve", &vote).await.ok();
    for path in ["/healthz", "/readyz"] {
        let answer = caller::get(world.address, path).await;
        assert_eq!(answer.status, 200, "{answer:#?}");
    }
    let said = process.output().join("\n");
    assert!(
        said.contains("ignoring grant `execution.approve`"),
        "{said}"
    );
    assert!(
        !said.contains(&token("sam")),
        "the log must not contain a token"
    );
    process.term();
    assert!(process.wait(Duration::from_secs(10)).await.success());
}

/// A load balancer may still send requests after SIGTERM. The listener stays open and serves them.
#[tokio::test]
async fn keeps_serving_during_the_drain_period_after_sigterm() {
    let mut world = World::on_broker().await;
    let directory = tempfile::tempdir().unwrap();
    let principals = Some(world.principals_file.as_path());
    let settings = [(names::STOP_AFTER, "5m")];
    let process = spawn_with(&world, principals, directory.path(), &settings);
    world.address = address(&process).await;
    process.term();
    process.line("received SIGTERM").await;
    let ready = caller::get(world.address, "/readyz").await;
    assert_eq!(ready.status, 503, "{ready:#?}");
    assert_eq!(
        ready.body["reasons"]["process"],
        "the process is shutting down"
    );
    let input = json!({ "workspaceId": WORKSPACE, "text": "in the last moment" });
    let answer = world.ask("sam", "intent.submit", &input).await;
    answer.ok();
    assert_eq!(answer.header("connection"), Some("close"));
    process.term();
    assert!(process.wait(Duration::from_secs(10)).await.success());
}

#[test]
fn command_line_arguments_do_not_start_the_service() {
    let called = |argument: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_intake"));
        let output = command.arg(argument).output().unwrap();
        let text = [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap());
        (output.status.code(), text)
    };
    let (code, [said, _]) = called("--help");
    assert_eq!(code, Some(0));
    assert!(
        said.contains("Usage: intake") && said.contains(names::NATS_URL),
        "{said}"
    );
    let (code, [_, complained]) = called("--prot=8080");
    assert_eq!(code, Some(2));
    assert!(
        complained.contains("--prot=8080") && complained.contains("--help"),
        "{complained}"
    );
}

#[tokio::test]
async fn without_principals_every_request_is_rejected_and_a_warning_is_logged() {
    let mut world = World::on_broker().await;
    let directory = tempfile::tempdir().unwrap();
    let process = spawn(&world, None, directory.path());
    world.address = address(&process).await;
    world
        .submit(&intent(echo()))
        .await
        .is(Code::Unauthenticated);
    process
        .line("no principals are configured, so every request is rejected")
        .await;
}

#[tokio::test]
async fn invalid_principals_file_prevents_startup() {
    let world = World::on_broker().await;
    let directory = tempfile::tempdir().unwrap();
    let faulty = directory.path().join("principals.json");
    std::fs::write(&faulty, "{\"principals\": [{}]}").unwrap();
    let process = spawn(&world, Some(&faulty), directory.path());
    assert!(!process.wait(Duration::from_secs(30)).await.success());
    let said = process.line("missing field").await;
    assert!(said.contains("principals.json"), "{said}");
}

/// A client that submits with idempotency keys and retries whenever the log is unavailable.
struct Submitter<'a> {
    world: &'a World,
    number: usize,
    refused: &'a Notify,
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
                let keyed = [("idempotency-key", key.as_str())];
                let answer = self
                    .world
                    .ask_with("sam", "intent.submit", &input, &keyed)
                    .await;
                if answer.status == 503 {
                    answer.is(Code::LogUnavailable);
                    assert_eq!(answer.header("retry-after"), Some("1"));
                    self.refused.notify_one();
                    continue;
                }
                after += usize::from(begun_after);
                break answer.text("executionId");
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
    let mut world = World::on_broker().await;
    let directory = tempfile::tempdir().unwrap();
    let process = spawn(&world, Some(&world.principals_file), directory.path());
    world.address = address(&process).await;
    let mut broker = world.broker.take().unwrap();
    let (refused, restarted) = (Notify::new(), AtomicBool::new(false));
    let submitters = (0..16).map(|number| {
        let submitter = Submitter {
            world: &world,
            number,
            refused: &refused,
            restarted: &restarted,
        };
        async move { submitter.run().await }
    });
    let outage = async {
        process.line("connected to the broker").await;
        broker.kill9().await;
        refused.notified().await;
        let answer = caller::get(world.address, "/readyz").await;
        assert_eq!(answer.status, 503, "{answer:#?}");
        assert!(answer.body["reasons"]["log"].is_string(), "{answer:#?}");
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
    let ready = async { while caller::get(world.address, "/readyz").await.status != 200 {} };
    tokio::time::timeout(testkit::process::WAIT_TIMEOUT, ready)
        .await
        .unwrap();
}

/// Sends raw protocol bytes to the broker as this principal, and ignores the replies.
pub async fn send_raw(world: &World, who: &str, commands: &[u8]) {
    let url = world.broker.as_ref().unwrap().url();
    let mut stream = TcpStream::connect(url.strip_prefix("nats://").unwrap())
        .await
        .unwrap();
    let connect = json!({
        "user": format!("{WORKSPACE}.{who}"), "pass": format!("{WORKSPACE}.{who}-password"),
        "verbose": false, "pedantic": false, "headers": true, "protocol": 1,
    });
    stream
        .write_all(format!("CONNECT {connect}\r\n").as_bytes())
        .await
        .unwrap();
    stream.write_all(commands).await.unwrap();
    stream.write_all(b"PING\r\n").await.unwrap();
    // The `PONG` confirms that the broker has processed everything sent before it.
    let mut read = Vec::new();
    while !String::from_utf8_lossy(&read).contains("PONG") {
        assert_ne!(stream.read_buf(&mut read).await.unwrap(), 0, "{read:?}");
    }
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
    let answered = async {
        loop {
            let headers = vec![("Idempotency-Key".to_owned(), key.to_owned())];
            let patience = Duration::from_secs(2);
            let asked = caller.call("intent.submit", headers, input.clone().into(), patience);
            if let Ok(answer) = asked.await {
                return answer.header("Cp-Status").unwrap().parse().unwrap();
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(30), answered)
        .await
        .unwrap()
}

/// Returns headers that the broker accepts but a client may fail to parse.
pub fn hostile_headers() -> [Vec<u8>; 6] {
    let many = (0..2000).fold(String::new(), |mut many, number| {
        many.push('h');
        many.push_str(&number.to_string());
        many.push_str(": x\r\n");
        many
    });
    [
        b"x: a\rb\r\n".to_vec(),
        b"no colon\r\n".to_vec(),
        b": empty\r\n".to_vec(),
        b"x: \xff\xfe\r\n".to_vec(),
        b"\x00: \x00\r\n".to_vec(),
        many.into_bytes(),
    ]
}

/// Such headers can make a client library drop its connection, or worse. The event log uses a separate connection.
#[tokio::test]
async fn malformed_nats_headers_do_not_stop_intake() {
    let mut world = World::on_broker().await;
    let directory = tempfile::tempdir().unwrap();
    let process = spawn(&world, Some(&world.principals_file), directory.path());
    world.address = address(&process).await;
    process.line("serving operations over NATS").await;
    let caller = caller_of(&world, "sam").await;
    assert_eq!(submitted_over_nats(&caller, "before").await, 201);
    for (number, lines) in hostile_headers().into_iter().enumerate() {
        let mut block = b"NATS/1.0\r\n".to_vec();
        block.extend(lines);
        block.extend(b"\r\n");
        let subject = format!("cp.api.{WORKSPACE}.sam.intent.submit");
        let mut message =
            format!("HPUB {subject} {} {}\r\n", block.len(), block.len() + 2).into_bytes();
        message.extend(&block);
        message.extend(b"{}\r\n");
        send_raw(&world, "sam", &message).await;
        world.submit(&intent(echo())).await.ok();
        let key = format!("after-{number}");
        assert!(matches!(
            submitted_over_nats(&caller, &key).await,
            200 | 201
        ));
    }
    assert!(process.is_running());
}

/// Callers that share the services' account are not served, because their responses could be sent to anyone or be
/// stored.
#[tokio::test]
async fn nats_callers_must_use_a_separate_account() {
    let mut world = World::on_broker().await;
    let directory = tempfile::tempdir().unwrap();
    let process = spawn(&world, Some(&world.principals_file), directory.path());
    world.address = address(&process).await;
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
    let directory = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_intake"));
    command
        .env(names::NATS_URL, broker.url())
        .env(names::NATS_USER, "intake")
        .env(names::NATS_API, "on")
        .env(names::LISTEN, "127.0.0.1:0");
    let process = Process::spawn("intake", command, &directory.path().join("log"));
    process
        .line("the broker does not require authentication")
        .await;
    let client = broker.client().await;
    let asked = client
        .request(format!("cp.api.{WORKSPACE}.sam.intent.submit"), "{}".into())
        .await;
    assert!(asked.is_err(), "{asked:?}");
}
