//! Control planes that encrypt every connection, with the CLI as their client.

use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{
    authority::{Authority, Certificate},
    nats::NatsServer,
    process::{Process, binary},
};

use crate::{
    cli::HELLO_MESSAGE,
    deployment::installing::{broker_config, start_broker},
    world::{Answer, World, directory, type_in},
};

/// A certificate authority, its certificates, and the files of a broker that the CLI configures.
struct Place {
    directory: TempDir,
    ca: PathBuf,
    client: Certificate,
    token: String,
}

impl Place {
    fn new() -> Self {
        let directory = directory();
        let authority = Authority::new();
        let ca = directory.path().join("ca.crt");
        authority.write(&ca);
        let issue = |name: &str| authority.issue(directory.path(), name, &["127.0.0.1"]);
        issue("broker");
        issue("services");
        let principals = directory.path().join("principals.json");
        let add = ["--json", "user", "add", "sam", "--role", "submitter"];
        let file = ["--principals", principals.to_str().unwrap()];
        let added = type_in(&[&add[..], &file, &["--workspace", "demo"]].concat()).json();
        Self {
            ca,
            client: issue("client"),
            token: added["token"].as_str().unwrap().to_owned(),
            directory,
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn text(&self, name: &str) -> String {
        self.path(name).to_str().unwrap().to_owned()
    }

    async fn broker(&self) -> (NatsServer, String) {
        let files = [
            ("--principals", "principals.json"),
            ("--tls-cert", "broker.crt"),
            ("--tls-key", "broker.key"),
            ("--tls-client-ca", "ca.crt"),
        ];
        let files = files.map(|(option, name)| (option, self.text(name)));
        let options = files.each_ref().map(|(option, file)| [*option, file]);
        let config = broker_config(&self.text("passwords"), options.as_flattened());
        let server = start_broker(config).await;
        let url = server.url().replacen("nats://", "tls://", 1);
        (server, url)
    }

    /// Returns the TLS options that the CLI needs to connect to the broker.
    fn nats(&self) -> [String; 6] {
        let shown = |path: &Path| path.to_str().unwrap().to_owned();
        [
            "--nats-ca".to_owned(),
            shown(&self.ca),
            "--nats-cert".to_owned(),
            shown(&self.client.cert),
            "--nats-key".to_owned(),
            shown(&self.client.key),
        ]
    }

    fn install(&self, url: &str, nats: &[String]) -> Answer {
        let password = self.text("passwords/installer.password");
        let mut words = vec!["install", "--nats-url", url];
        words.extend(["--nats-password-file", &password]);
        words.extend(nats.iter().map(String::as_str));
        type_in(&words)
    }

    /// Starts intake or the projector as a single process, and returns its address.
    async fn service(&self, name: &str, url: &str) -> (Process, SocketAddr) {
        let mut command = Command::new(binary(name));
        let database = format!("sqlite://{}", self.text("read.db"));
        for (setting, value) in [
            ("NATS_URL", url),
            ("NATS_USER", name),
            (
                "NATS_PASSWORD_FILE",
                &self.text(&format!("passwords/{name}.password")),
            ),
            ("NATS_CA_FILE", &self.text("ca.crt")),
            ("NATS_CERT_FILE", &self.text("client.crt")),
            ("NATS_KEY_FILE", &self.text("client.key")),
            ("NATS_API", "on"),
            ("LISTEN", "0.0.0.0:0"),
            ("TLS_CERT_FILE", &self.text("services.crt")),
            ("TLS_KEY_FILE", &self.text("services.key")),
            ("PRINCIPALS_FILE", &self.text("principals.json")),
            ("DATABASE_URL", &database),
        ] {
            command.env(format!("CONTROL_PLANE_{setting}"), value);
        }
        let process = Process::spawn(name, command, &self.path(&format!("{name}.log")));
        process.line("serving operations over NATS").await;
        let line = process.line("running").await;
        let (_, rest) = line.split_once("address=").unwrap();
        let port = rest.split(' ').next().unwrap().rsplit(':').next().unwrap();
        (
            process,
            SocketAddr::from(([127, 0, 0, 1], port.parse().unwrap())),
        )
    }

    fn ask(&self, context: &Value, words: &[&str]) -> Answer {
        let file = self.path("context.json");
        fs::write(&file, context.to_string()).unwrap();
        let mut all = vec!["--context", file.to_str().unwrap(), "--as", "sam"];
        all.extend(words);
        type_in(&all)
    }
}

#[tokio::test]
async fn the_cli_connects_to_services_over_https_and_nats_with_tls() {
    let place = Place::new();
    let (_broker, url) = place.broker().await;
    assert_eq!(
        place.install(&url, &[]).code,
        3,
        "the broker's certificate is not trusted"
    );
    place.install(&url, &place.nats()).exits(0);
    let (_intake, intake) = place.service("intake", &url).await;
    let (_projector, queries) = place.service("projector", &url).await;

    let mut context = json!({
        "url": format!("https://{intake}"),
        "queriesUrl": format!("https://{queries}"),
        "natsUrl": url,
        "caFile": place.ca,
        "natsTls": {
            "caFile": place.ca, "certFile": place.client.cert, "keyFile": place.client.key,
        },
        "workspace": "demo",
        "streams": 1,
        "identities": { "sam": {
            "id": "sam", "token": place.token,
            "broker": { "user": "demo.sam", "passwordFile": place.path("passwords/demo.sam.password") },
        } },
        "reader": {
            "user": "operator", "passwordFile": place.path("passwords/operator.password"),
        },
    });
    place
        .ask(&context, &["intent", "submit", "Say hello"])
        .exits(0);
    for words in [
        vec!["execution", "list"],
        vec!["--over", "nats", "execution", "list"],
        vec!["events", "export"],
    ] {
        let answer = place.ask(&context, &words);
        assert_eq!(answer.code, 0, "{words:?}: {}", answer.err);
    }

    let examined = place.ask(&context, &["doctor"]);
    for address in [
        format!("https://{intake}"),
        format!("https://{queries}"),
        url.clone(),
    ] {
        let good = format!("the certificate of {address} is valid until");
        examined.stdout_has(&good);
    }

    // A server is trusted only if a known CA signed its certificate.
    context["caFile"] = json!(null);
    let examined = place.ask(&context, &["doctor"]);
    let refused = format!("the certificate of https://{intake} is not trusted");
    examined.stdout_has(&refused);
    place
        .ask(&context, &["execution", "list"])
        .exits(3)
        .stderr_has("caFile");
    context["caFile"] = json!(place.path("nowhere"));
    place
        .ask(&context, &["execution", "list"])
        .exits(2)
        .stderr_has("nowhere");
    context["natsTls"] = json!({});
    let refused = place.ask(&context, &["--over", "nats", "execution", "list"]);
    assert_ne!(refused.code, 0, "{}", refused.out);
}

#[tokio::test]
async fn up_runs_on_a_broker_with_tls() {
    let place = Place::new();
    let (_broker, url) = place.broker().await;
    let passwords = place.text("passwords");
    let mut options = vec!["--nats-url", url.as_str(), "--nats-passwords", &passwords];
    let nats = place.nats();
    options.extend(nats.iter().map(String::as_str));
    let world = World::up_with(&options).await;
    let id = world.submit(&["Say hello", "--draft", HELLO_MESSAGE]);
    world.wait_until(&id, "execution.completed").await;
    world.replays_without_differences();
}

#[tokio::test]
async fn up_requires_tls_to_serve_other_hosts() {
    let place = Place::new();
    let (cert, key) = (place.text("services.crt"), place.text("services.key"));
    let [data, ca, other] = ["data", "ca.crt", "client.key"].map(|name| place.text(name));
    let refused = type_in(&["up", "--data", &data, "--listen", "0.0.0.0:0"]);
    refused.exits(2).stderr_has("--tls-cert");
    let mismatched = ["--tls-cert", &cert, "--tls-key", &other];
    let refused = type_in(&[&["up", "--data", &data][..], &mismatched].concat());
    refused.exits(2).stderr_has("does not match the key");

    let everywhere = ["--listen", "0.0.0.0:0", "--tls-ca", &ca];
    let encrypted = ["--tls-cert", &cert, "--tls-key", &key];
    let world = World::up_with(&[&everywhere[..], &encrypted[..]].concat()).await;
    let url = world.context_field("/url");
    assert!(url.starts_with("https://127.0.0.1:"), "{url}");
    let id = world.submit(&["Say hello", "--draft", HELLO_MESSAGE]);
    world.wait_until(&id, "execution.completed").await;
}
