//! Runs intake as a process with identity providers, and builds tokens for them.

use std::{path::PathBuf, process::Command, time::Duration};

use contracts::problem::Code;
use edge::config::names;
use host::clock::{Ambient as _, System};
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{issuer::SigningKey, process::Process};

use crate::{
    caller::{self, Answer},
    cases::{echo, intent},
    process::{address, command},
    world::{WORKSPACE, World, credential, everybody},
};

pub const ISSUER: &str = "https://id.example.com/realms/acme";
pub const AUDIENCE: &str = "control-plane";

/// Returns a Keycloak-style identity provider configuration.
pub fn provider(name: &str, issuer: &str, keys: &Value) -> Value {
    json!({
        "name": name,
        "issuer": issuer,
        "audiences": [AUDIENCE],
        "keys": keys,
        "algorithms": ["RS256", "PS256", "ES256", "EdDSA"],
        "principal": "/sub",
        "workspace": { "claim": "/workspace", "among": [WORKSPACE] },
        "type": {
            "claim": "/kind",
            "values": { "person": "user", "bot": "agent", "job": "service" },
        },
        "roles": {
            "claim": "/realm_access/roles",
            "values": { "cp-submit": ["submitter"], "cp-vote": ["approver"] },
        },
        "grants": { "claim": "/groups", "values": { "treasury": ["approve.refunds"] } },
    })
}

/// Returns the Unix time `seconds` from now.
pub fn at(seconds: i64) -> i64 {
    System.now().as_millis() / 1000 + seconds
}

/// Returns the claims of a valid token for a user who can submit intents.
pub fn claims() -> Value {
    json!({
        "iss": ISSUER, "aud": AUDIENCE, "sub": "maria", "jti": "t-1",
        "iat": at(-1), "nbf": at(-1), "exp": at(300),
        "workspace": WORKSPACE, "kind": "person",
        "realm_access": { "roles": ["cp-submit", "offline_access"] },
    })
}

pub fn with(member: &str, value: Value) -> Value {
    let mut claims = claims();
    claims[member] = value;
    claims
}

pub fn without(member: &str) -> Value {
    let mut claims = claims();
    claims.as_object_mut().unwrap().remove(member);
    claims
}

/// An intake process configured with identity providers.
pub struct Gate {
    pub world: World,
    pub process: Process,
    directory: TempDir,
}

impl Gate {
    pub async fn open(providers: &Value) -> Self {
        let mut world = World::on_broker().await;
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("providers.json");
        std::fs::write(&file, json!({ "providers": providers }).to_string()).unwrap();
        let mut people = everybody();
        people
            .principals
            .push(credential("kc:local", "user", WORKSPACE, &[]));
        let principals = directory.path().join("principals.json");
        std::fs::write(&principals, serde_json::to_vec(&people).unwrap()).unwrap();
        let mut command: Command = command(&world, directory.path());
        command
            .env(names::PRINCIPALS_FILE, principals)
            .env(names::IDENTITY_PROVIDERS_FILE, file);
        let process = Process::spawn("intake", command, &directory.path().join("log"));
        world.address = address(&process).await;
        Self {
            world,
            process,
            directory,
        }
    }

    /// Starts intake with one provider whose keys are in a file.
    pub async fn with_keys(keys: &Value) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("keys.json");
        std::fs::write(&file, keys.to_string()).unwrap();
        Self::open(&json!([provider("kc", ISSUER, &json!({ "file": file }))])).await
    }

    pub fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub async fn submit(&self, token: &str) -> Answer {
        self.ask("/v1/intent.submit", token, &intent(echo())).await
    }

    pub async fn ask(&self, path: &str, token: &str, input: &Value) -> Answer {
        let bearer = format!("Bearer {token}");
        let headers = [
            ("content-type", "application/json"),
            ("authorization", bearer.as_str()),
        ];
        let body = input.to_string();
        caller::post(self.world.address, path, &headers, body.as_bytes()).await
    }

    /// Asserts that the token is rejected, with `reason` in both the response body and the `WWW-Authenticate`
    /// header.
    pub async fn refuses(&self, case: &str, token: &str, reason: &str) {
        let answer = self.submit(token).await;
        answer.is(Code::Unauthenticated);
        let detail = answer.body["detail"].as_str().unwrap();
        assert!(detail.contains(reason), "{case}: {detail}");
        let challenge = answer.header("www-authenticate").unwrap();
        assert!(
            challenge.starts_with("Bearer error=\"invalid_token\", error_description=\"")
                && challenge.contains(reason),
            "{case}: {challenge}"
        );
    }

    /// Asserts that the token is reported as unverifiable rather than accepted or invalid.
    pub async fn cannot_verify(&self, case: &str, token: &str) {
        let answer = self.submit(token).await;
        answer.is(Code::TokenUnverifiable);
        let again = answer.header("retry-after").unwrap();
        assert!(again.parse::<u32>().unwrap() > 0, "{case}: {again}");
        assert_eq!(answer.header("www-authenticate"), None, "{case}");
    }

    /// Retries until the response has this status. Intake checks its files for changes only once per second.
    pub async fn until(&self, token: &str, status: u16) {
        let asking = async {
            while self.submit(token).await.status != status {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        let asked = tokio::time::timeout(Duration::from_secs(30), asking).await;
        assert!(asked.is_ok(), "timed out waiting for status {status}");
    }

    /// Repeats `attempt` until the process log contains `reason`. Only a sample of rejections is logged.
    pub async fn until_said(&self, reason: &str, attempt: impl AsyncFn()) {
        let said = |line: &String| line.contains("token rejected: ") && line.contains(reason);
        let trying = async {
            while !self.process.output().iter().any(said) {
                attempt().await;
            }
        };
        let tried = tokio::time::timeout(Duration::from_secs(30), trying).await;
        assert!(tried.is_ok(), "the log does not contain `{reason}`");
    }

    pub async fn actor(&self, token: &str) -> Value {
        let execution = self.submit(token).await.text("executionId");
        let history = self.world.history(&execution).await;
        history[0].event.to_json().unwrap()["actor"].clone()
    }
}

pub fn keys() -> [SigningKey; 3] {
    [
        SigningKey::rsa("rsa"),
        SigningKey::p256("p256"),
        SigningKey::ed25519("ed", 1),
    ]
}

/// Replaces a file atomically, so that no reader sees partial content.
pub fn replace(path: &std::path::Path, document: &Value) {
    let part = path.with_extension("part");
    std::fs::write(&part, document.to_string()).unwrap();
    std::fs::rename(part, path).unwrap();
}
