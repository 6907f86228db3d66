//! Runs intake as a process with identity providers, and builds tokens for them.

use std::path::PathBuf;

use contracts::problem::Code;
use edge::config::names;
use serde_json::{Value, json};
use testkit::{
    http::{self, Response},
    issuer::SigningKey,
    process::Process,
    sandbox::Sandbox,
    time::{now, poll, within},
};

use super::{
    cases::{echo, intent},
    in_process::{WORKSPACE, World, credential, everybody},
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
    now().as_millis() / 1000 + seconds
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

pub fn with(field: &str, value: Value) -> Value {
    let mut claims = claims();
    claims[field] = value;
    claims
}

pub fn without(field: &str) -> Value {
    let mut claims = claims();
    claims.as_object_mut().unwrap().remove(field);
    claims
}

/// An intake process configured with identity providers.
pub struct Gate {
    // Dropped before the directory that it uses.
    pub process: Process,
    pub world: World,
}

impl Gate {
    pub async fn open(providers: &Value) -> Self {
        let mut world = World::on_broker().await;
        let mut people = everybody();
        let local = credential("kc:local", "user", WORKSPACE, &[]);
        people.principals.push(local);
        let principals = world.sandbox.write("people.json", &json!(people));
        let file = write_providers(&world, providers);
        let process = world.spawn_with(&[
            (names::PRINCIPALS_FILE, &principals),
            (names::IDENTITY_PROVIDERS_FILE, &file),
        ]);
        world.address = process.address().await;
        Self { process, world }
    }

    /// Starts intake with one provider that has these `keys` settings.
    pub async fn with_provider(keys: &Value) -> Self {
        Self::open(&json!([provider("kc", ISSUER, keys)])).await
    }

    /// Starts intake with one provider whose keys are in a file.
    pub async fn with_keys(keys: &Value) -> Self {
        let sandbox = Sandbox::default();
        let file = sandbox.write("keys.json", keys);
        Self::with_provider(&json!({ "file": file })).await
    }

    pub async fn submit(&self, token: &str) -> Response {
        self.call("/v1/intent.submit", token, &intent(echo())).await
    }

    pub async fn call(&self, path: &str, token: &str, input: &Value) -> Response {
        http::post_json(self.world.address, path, token, &[], input).await
    }

    /// Asserts that the token is rejected, with `reason` in both the response body and the `WWW-Authenticate`
    /// header.
    pub async fn rejects(&self, case: &str, token: &str, reason: &str) {
        let response = self.submit(token).await;
        response.is(Code::Unauthenticated);
        let detail = response.body["detail"].as_str().unwrap();
        assert!(detail.contains(reason), "{case}: {detail}");
        let challenge = response.header("www-authenticate").unwrap();
        assert!(
            challenge.starts_with("Bearer error=\"invalid_token\", error_description=\"")
                && challenge.contains(reason),
            "{case}: {challenge}"
        );
    }

    /// Asserts that the token is reported as unverifiable rather than accepted or invalid.
    pub async fn cannot_verify(&self, case: &str, token: &str) {
        let response = self.submit(token).await;
        response.is(Code::TokenUnverifiable);
        let again = response.header("retry-after").unwrap();
        assert!(again.parse::<u32>().unwrap() > 0, "{case}: {again}");
        assert_eq!(response.header("www-authenticate"), None, "{case}");
    }

    /// Retries until the response has this status. Intake checks its files for changes only once per second.
    pub async fn until(&self, token: &str, status: u16) {
        let has_status = async || self.submit(token).await.status == status;
        poll(&format!("status {status}"), has_status).await;
    }

    /// Repeats `attempt` until the process log contains `reason`. Only a sample of rejections is logged.
    pub async fn until_logged(&self, reason: &str, attempt: impl AsyncFn()) {
        let is_logged = |line: &String| line.contains("token rejected: ") && line.contains(reason);
        let trying = async {
            while !self.process.output().iter().any(is_logged) {
                attempt().await;
            }
        };
        within(30, &format!("`{reason}` in the log"), trying).await;
    }

    pub async fn actor(&self, token: &str) -> Value {
        let execution = self.submit(token).await.text("executionId");
        self.world.first_event(&execution).await["actor"].clone()
    }
}

pub fn keys() -> [SigningKey; 3] {
    [
        SigningKey::rsa("rsa"),
        SigningKey::p256("p256"),
        SigningKey::ed25519("ed", 1),
    ]
}

/// Creates or replaces the identity providers file.
pub fn write_providers(world: &World, providers: &Value) -> PathBuf {
    let document = json!({ "providers": providers });
    world.sandbox.write("providers.json", &document)
}
