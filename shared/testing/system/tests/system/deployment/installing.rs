//! Tests of `install`, the only command that creates streams, and of a control plane on an externally managed
//! broker.

use std::{fs, os::unix::fs::PermissionsExt as _, path::Path};

use contracts::caller::CALLER_INBOX_PREFIX;
use testkit::{
    nats::{NatsServer, ServerOptions},
    process::Process,
    user_client::UserClient,
};

use crate::{
    cli::{assert_contains, run},
    support::agent::eventually,
    world::{STOP_WITHIN, World, command, directory, type_in},
};

#[tokio::test]
async fn install_creates_missing_streams_and_rejects_different_settings() {
    let server = NatsServer::start(ServerOptions::default()).await;
    let url = server.url();
    let directory = directory();
    let principals = directory.path().join("principals.json");
    let held = serde_json::json!({
        "id": "ada", "type": "user", "workspace": "acme", "roles": ["submitter"], "grants": [],
        "tokenHash": "0".repeat(64),
    });
    let document = serde_json::json!({ "principals": [held] });
    fs::write(&principals, document.to_string()).unwrap();
    let install = |streams: &str| {
        type_in(&[
            "install",
            "--json",
            "--nats-url",
            &url,
            "--streams",
            streams,
            "--principals",
            principals.to_str().unwrap(),
        ])
    };
    let first = install("2");
    first.exits(0);
    let report = first.json();
    let made = report["made"].as_array().unwrap();
    assert_eq!(made.len(), 12);
    assert_eq!(made[10..], ["CONTROL_PLANE_INBOX_acme", "CP_OUTCOMES_acme"]);
    let second = install("2").json();
    assert_eq!(second["made"].as_array().unwrap().len(), 0);
    install("4").exits(1).stderr_has("2 streams");
    install("3").exits(2);
    server.kill9().await;
    install("2").exits(3);
}

/// Republishing is off by default. Enabling it does not affect anything else.
#[tokio::test]
async fn stored_events_are_republished_when_enabled() {
    let world = World::up_with(&["--republish"]).await;
    assert_contains(&world.process().output().join("\n"), "events-reader");
    let config = world.file("broker/nats-server.conf");
    let reader = config.split("user: \"events-reader\"").nth(1).unwrap();
    assert_contains(reader, r#"subscribe: { allow: ["events.demo.>"] }"#);
    assert!(reader.contains(r#"publish: { deny: [">"] }"#), "{reader}");
    let url = world.context_field("/natsUrl");
    let password = world.path("secrets/installer.password");
    let login = ["--nats-password-file", password.to_str().unwrap()];
    let install = |republish: &[&str]| {
        let words = ["install", "--json", "--nats-url", &url];
        let answer = type_in(&[&words[..], &login, republish].concat());
        let report = answer.exits(0).json();
        report["changed"].as_array().unwrap().len()
    };
    assert_eq!(install(&["--republish"]), 0);
    assert_eq!(install(&["--republish", "off"]), 2);
    assert_eq!(install(&[]), 0);
    assert_eq!(install(&["--republish", "on"]), 2);
    world.run_hello();
    // This broker's configuration has an archiving user, so the projector archives.
    let log = world.file("logs/projector.log");
    assert_contains(&log, "archiving events outside the live window");
}

#[tokio::test]
async fn up_runs_on_a_broker_configured_with_broker_config() {
    let directory = directory();
    let passwords = directory.path().join("passwords");
    let passwords = passwords.to_str().unwrap();
    let config = broker_config(passwords, &[]);
    assert!(config.contains("sync_interval: always"), "{config}");
    let server = start_broker(config).await;
    let url = server.url();
    let world = World::up_with(&["--nats-url", &url, "--nats-passwords", passwords]).await;
    let password = format!("{passwords}/installer.password");
    let install = |storage: &str| {
        type_in(&[
            "install",
            "--nats-url",
            &url,
            "--nats-password-file",
            &password,
            "--storage",
            storage,
        ])
    };
    let (first, second) = (world.scratch("first"), world.scratch("second"));
    install(&first).exits(0).stderr_has("all hosts must share");
    install(&first).exits(0);
    world.run_hello();
    eventually(|| {
        Path::new(&first)
            .join("generations/1/active")
            .exists()
            .then_some(())
    })
    .await;
    install(&second).exits(1).stderr_has("stop all services");
    world.process().term();
    assert!(world.process().wait(STOP_WITHIN).await.success());
    install(&second).exits(0).stderr_has("keeps its copy");
    assert_eq!(world.processes(), []);
    assert!(
        server.process().is_running(),
        "an external broker must not be stopped"
    );
}

#[tokio::test]
async fn the_broker_starts_again_if_its_port_is_taken_at_the_last_moment() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let directory = directory();
    let file = directory.path().join("nats-server");
    let real = testkit::nats::server_binary().display();
    let script = format!(
        "#!/bin/sh\n\
         [ \"$1\" != --version ] && mkdir \"$0.tried\" 2>/dev/null && set -- \"$@\" --port {port}\n\
         exec '{real}' \"$@\"\n"
    );
    fs::write(&file, script).unwrap();
    fs::set_permissions(&file, fs::Permissions::from_mode(0o700)).unwrap();

    let world = World::up_with(&["--nats-server", file.to_str().unwrap()]).await;
    world.run_hello();
    let log = fs::read_to_string(world.path("logs/nats-server.log")).unwrap();
    assert_eq!(log.matches("address already in use").count(), 1, "{log}");
}

#[tokio::test]
async fn an_unusable_nats_server_is_rejected_with_advice() {
    let directory = directory();
    let file = directory.path().join("nats-server");
    let data = directory.path().join("data");
    let up = |file: &Path, content: &[u8]| {
        fs::write(file, content).unwrap();
        fs::set_permissions(file, fs::Permissions::from_mode(0o700)).unwrap();
        let [data, file] = [&data, file].map(|path| path.to_str().unwrap());
        type_in(&["up", "--data", data, "--nats-server", file])
    };
    let start = |script: &str| up(&file, format!("#!/bin/sh\n{script}\n").as_bytes());
    start("echo nats-server: v2.10.7")
        .exits(1)
        .stderr_has("is nats-server 2.10");
    start("exit 3").exits(1).stderr_has("omit `--nats-server`");

    // The header of an executable for 64-bit ARM.
    let foreign = b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0\x02\0\xb7\0";
    up(&directory.path().join("foreign"), foreign)
        .exits(1)
        .stderr_has("not an executable for this platform");

    let dies = "[ \"$1\" = --version ] && { echo nats-server: v2.14.0; exit; }; echo alas; echo ay; exit 3";
    start(&dies.replace("alas", "an earlier life")).stderr_has("an earlier life");
    let dead = start(dies);
    dead.exits(1);
    // The message ends with the output of the last process, line by line, and contains no output from earlier
    // ones.
    assert!(
        dead.err.ends_with("nats-server.log:\n  alas\n  ay\n"),
        "{}",
        dead.err
    );
    assert_eq!(crate::world::processes_of(directory.path()), []);
}

#[tokio::test]
async fn a_listen_address_that_is_in_use_is_reported() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let directory = directory();
    let data = directory.path().join("data");
    let words = ["up", "--data", data.to_str().unwrap(), "--listen", &address];
    let up = Process::spawn("up", command(&words), &directory.path().join("up.log"));
    assert_eq!(up.wait(STOP_WITHIN).await.code(), Some(1));
    up.line("specify another address with `--listen`").await;
    assert_eq!(crate::world::processes_of(directory.path()), []);
}

/// Returns the output of `broker-config` without its listen address, so that the test can choose one.
pub fn broker_config(passwords: &str, options: &[&str]) -> String {
    let words = ["broker-config", "--store", "@DATA@", "--passwords"];
    let config = type_in(&[&words[..], &[passwords], options].concat());
    config.exits(0);
    config.out.replacen("listen: \"127.0.0.1:4222\"\n", "", 1)
}

pub async fn start_broker(config: String) -> NatsServer {
    let options = ServerOptions {
        config,
        sync_always: false,
    };
    NatsServer::start(options).await
}

#[tokio::test]
async fn up_runs_inbox_intents_on_a_broker_with_users_for_principals() {
    let directory = directory();
    let passwords = directory.path().join("passwords");
    let passwords = passwords.to_str().unwrap();
    let mut server = start_broker(broker_config(passwords, &[])).await;
    let url = server.url();
    let options = ["--nats-url", &url, "--nats-passwords", passwords];
    let mut world = World::up_with(&options).await;
    assert_contains(&world.process().output().join("\n"), "the inboxes are off");
    world.stop().await;

    let principals = world.path("principals.json");
    let config = broker_config(passwords, &["--principals", principals.to_str().unwrap()]);
    server.kill9().await;
    server.restart_with(&config).await;
    world.again_with(&options).await;
    let password = fs::read_to_string(format!("{passwords}/demo.submitter.password")).unwrap();
    let client = UserClient::connect(&url, "demo.submitter", &password, CALLER_INBOX_PREFIX).await;
    let event = serde_json::json!({
        "specversion": "1.0", "type": "controlPlane.intent.submit", "id": "order-1", "source": "/shop",
        "data": { "workspaceId": "demo", "text": "Say hello" },
    });
    client
        .publish("cp.inbox.demo.submitter", event.to_string().as_bytes())
        .await;
    eventually(|| (world.ask(&["execution", "list"])["total"] == 1).then_some(())).await;
}

#[test]
fn an_empty_secret_file_is_rejected() {
    let directory = directory();
    let file = directory.path().join("intake.password");
    fs::write(&file, "\n").unwrap();
    let passwords = directory.path().to_str().unwrap();
    type_in(&[
        "broker-config",
        "--store",
        passwords,
        "--passwords",
        passwords,
    ])
    .exits(1)
    .stderr_has("intake.password` is empty");
    for name in [
        "NATS_PASSWORD",
        "ARCHIVER_PASSWORD",
        "SESSION_KEY",
        "POSTGRES_URL",
    ] {
        let name = format!("CONTROL_PLANE_{name}_FILE");
        let mut projector = command(&["service", "projector"]);
        projector
            .env("CONTROL_PLANE_NATS_URL", "none://")
            .env(&name, &file);
        run(&mut projector).stderr_has(&format!("`{name}` is empty"));
    }
}
