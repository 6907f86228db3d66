//! Tokens and entries of the principals file.

use contracts::canonical::Digest;
use serde_json::{Value, json};

/// Returns a principal's token. It is derived from the name, because it protects nothing.
pub fn token(who: &str) -> String {
    Digest::of(who.as_bytes()).to_string()
}

/// Returns the entry of a principal that authenticates with its [`token`].
pub fn entry(who: &str, kind: &str, workspace: &str, grants: &[&str]) -> Value {
    let hash = Digest::of(token(who).as_bytes());
    json!({ "id": who, "type": kind, "workspace": workspace, "grants": grants, "tokenHash": hash })
}
