//! The identity provider `acme`, whose users belong to the workspace that `up` creates.

use std::{fs, path::Path};

use serde_json::{Value, json};
use testkit::{
    issuer::{SigningKey, key_set},
    time::now,
};

pub const FILE: &str = "providers.json";
pub const ISSUER: &str = "https://id.example.com";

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
        "type": { "constant": "user" }, "roles": { "claim": "/roles", "values": { "vote": ["approver"], "call": ["submitter"] } },
    });
    fs::write(
        directory.join(FILE),
        json!({ "providers": [provider] }).to_string(),
    )
    .unwrap();
}

/// Returns a token for the approver `acme:<subject>`.
pub fn approver_token(subject: &str) -> String {
    token(json!({ "aud": "control-plane", "sub": subject, "roles": ["vote"] }))
}

/// Returns a token with these claims that is valid for an hour.
pub fn token(mut claims: Value) -> String {
    let issued_at = now().as_millis() / 1000;
    claims["iss"] = ISSUER.into();
    claims["iat"] = issued_at.into();
    claims["exp"] = (issued_at + 3600).into();
    key().token(&claims)
}
