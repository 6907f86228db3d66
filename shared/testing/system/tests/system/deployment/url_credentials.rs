//! Credentials in a broker's URL are used, and never shown.

use std::{fs, path::Path};

use client::context::BrokerUrl;
use testkit::nats::{DATA_DIRECTORY, NatsServer, ServerOptions};

use crate::world::{World, command, directory, type_in};

const SECRET: &str = "Wal7rus9Tusk";

async fn server(config: String) -> NatsServer {
    NatsServer::start(ServerOptions {
        config,
        sync_always: true,
    })
    .await
}

fn with_credentials(server: &NatsServer, credentials: &str) -> String {
    server.url().replace("://", &format!("://{credentials}@"))
}

fn files_with_secret(directory: &Path) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap().flatten() {
        let content = fs::read(entry.path()).unwrap_or_default();
        if entry.path().is_dir() {
            found.extend(files_with_secret(&entry.path()));
        } else if String::from_utf8_lossy(&content).contains(SECRET) {
            found.push(entry.file_name().into_string().unwrap());
        }
    }
    found
}

#[test]
fn addresses_never_contain_credentials() {
    for (text, addresses, user) in [
        ("nats://a:4222, b", "nats://a:4222, b", None),
        ("nats://ann:x@a:4222", "nats://a:4222", Some("ann")),
        ("ann%40shop:x@[::1]:4222", "[::1]:4222", Some("ann@shop")),
        ("tls://token@a", "tls://a", None),
        ("nats://ann:x,y@z/#?@a,b", "nats://a,b", Some("ann")),
        ("ann:x://y@a", "a", Some("ann")),
        (
            "nats://a, nats://ann:x@b,nats://bob:y@c",
            "nats://a,nats://b,nats://c",
            Some("ann"),
        ),
    ] {
        let url = BrokerUrl::from(text);
        assert_eq!((url.as_str(), url.user()), (addresses, user), "{text}");
        assert_eq!(
            format!("{url} {url:?}"),
            format!("{addresses} {addresses:?}")
        );
        assert_eq!(url.reveal(), text);
    }
}

#[tokio::test]
async fn up_uses_a_password_in_the_url_and_keeps_it_private() {
    let user = format!("{{ user: platform, password: \"%{SECRET},@/\" }}");
    let server = server(format!(
        "jetstream {{ store_dir: \"{DATA_DIRECTORY}\", sync_interval: always }}\n\
         accounts {{ PLANE {{ jetstream: enabled, users: [{user}] }} }}\n"
    ))
    .await;
    let url = with_credentials(&server, &format!("platform:%25{SECRET},@/"));
    let world = World::up_with(&["--nats-url", &url]).await;
    world.run_hello();
    world.replays_without_differences();
    let doctor = world.type_in(&["doctor"]);
    doctor.stdout_has(&format!("at {}", server.url()));
    assert!(!doctor.out.contains(SECRET), "{}", doctor.out);

    for (pid, name) in world.processes() {
        let arguments = fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        assert_eq!(
            arguments.contains(SECRET),
            pid == world.process().pid(),
            "{name}"
        );
    }
    assert_eq!(files_with_secret(world.directory.path()), ["context.json"]);
}

#[tokio::test]
async fn no_command_prints_rejected_credentials() {
    let server = server("authorization { token: correct }\n".to_owned()).await;
    let accepted = with_credentials(&server, "correct");
    // This check of the broker follows the login.
    type_in(&["install", "--nats-url", &accepted])
        .exits(1)
        .stderr_has("this broker has a single account");

    let directory = directory();
    let rejected = with_credentials(&server, &format!("platform:{SECRET}"));
    let invalid = format!("http://{SECRET}@127.0.0.1:port");
    for url in [&rejected, &invalid] {
        for line in [
            "install --nats-url URL",
            "up --listen 0 --nats-url URL",
            "doctor --nats-url URL",
            "backup copy --nats-url URL",
            "service planner",
        ] {
            let words: Vec<_> = line
                .split(' ')
                .map(|it| if it == "URL" { url } else { it })
                .collect();
            let output = command(&words)
                .current_dir(directory.path())
                .env("CONTROL_PLANE_NATS_URL", url)
                .output()
                .unwrap();
            let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            assert!(!output.status.success(), "{line}: {printed}");
            assert!(printed.contains("://127.0.0.1:"), "{line}: {printed}");
            assert!(!printed.contains(SECRET), "{line}: {printed}");
        }
    }
}
