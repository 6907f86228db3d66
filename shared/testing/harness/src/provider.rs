//! The identity provider `acme`, whose users belong to the workspace that `up` creates.

use std::{fs, path::Path};

use serde_json::json;
use testkit::{
    issuer::{SigningKey, key_set},
    time::now,
};

pub const FILE: &str = "providers.json";
const ISSUER: &str = "https://id.example.com";

fn key() -> SigningKey {
    SigningKey::ed25519("key", 1)
}

/// Writes the providers file and the provider's keys.
pub fn configure(directory: &Path) {
    let keys = directory.join("provider-keys.json");
    fs::write(&keys, key_set([&key()]).to_string()).unwrap();
    let provider = json!({
        "name": "acme", "issuer": ISSUER, "audiences": ["control-plane"], "keys": { "file": keys },
        "algorithms": ["EdDSA"], "principal": "/sub", "workspace": { "constant": "demo" },
        "type": { "constant": "user" }, "roles": { "claim": "/roles", "values": { "vote": ["approver"] } },
    });
    fs::write(
        directory.join(FILE),
        json!({ "providers": [provider] }).to_string(),
    )
    .unwrap();
}

/// Returns a token for the approver `acme:<subject>`.
pub fn approver_token(subject: &str) -> String {
    let issued_at = now().as_millis() / 1000;
    key().token(&json!({
        "iss": ISSUER, "aud": "control-plane", "sub": subject, "iat": issued_at, "exp": issued_at + 3600,
        "roles": ["vote"],
    }))
}
