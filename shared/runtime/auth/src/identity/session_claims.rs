//! The claims stored in a session. A session stores only the few claims that the provider's rules read, so a token
//! of any length becomes a short cookie. The rules are applied on every request, so changes to the providers file
//! also affect existing sessions.

use contracts::time::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::{
    Providers,
    claims::{self, unix_seconds},
    document::{Mapped, Provider},
    find_issuer,
    token::Token,
    token_error::InvalidToken,
    validate,
};
use crate::principals::Principal;

/// The claims that are always stored, to identify the issuer and check for revocation.
const ALWAYS_STORED_CLAIMS: [&str; 3] = ["iss", "sub", "jti"];

/// The session of a user authenticated by a provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// When the session expires, as a Unix time in seconds.
    until: u64,
    claims: Value,
    /// Present if the session was created from the token of an MCP client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    client: Option<String>,
}

impl Session {
    pub(super) fn of(provider: &Provider, claims: &Value, expires_at: u64) -> Self {
        let mut stored = Value::Object(Map::new());
        store_mapped_values(&mut stored, provider.roles.as_ref(), claims);
        store_mapped_values(&mut stored, provider.grants.as_ref(), claims);
        let rules = [&provider.workspace.claim, &provider.kind.claim];
        let rules = rules.into_iter().flatten().chain([&provider.principal]);
        for pointer in rules {
            if let Some(value) = pointer.lookup(claims) {
                insert_at_path(&mut stored, pointer.segments(), value.clone());
            }
        }
        for name in ALWAYS_STORED_CLAIMS {
            if let Some(value) = claims.get(name) {
                insert_at_path(&mut stored, [name.to_owned()].into_iter(), value.clone());
            }
        }
        Self {
            until: expires_at,
            claims: stored,
            client: None,
        }
    }
}

/// Stores only the claim values that `rule` maps to roles or grants.
fn store_mapped_values<T>(stored: &mut Value, rule: Option<&Mapped<T>>, claims: &Value) {
    let Some(rule) = rule else {
        return;
    };
    let names = claims::claim_names(&rule.claim, claims);
    let known = names.filter(|name| rule.values.contains_key(*name));
    let mut known: Vec<Value> = known.map(Value::from).collect();
    // Keep any values already stored for this claim, because roles and grants may come from the same claim.
    if let Some(Value::Array(others)) = rule.claim.lookup(stored) {
        known.extend(others.iter().cloned());
    }
    insert_at_path(stored, rule.claim.segments(), Value::Array(known));
}

/// Writes a value at the path given by `names`.
fn insert_at_path(into: &mut Value, names: impl Iterator<Item = String>, value: Value) {
    let mut node = into;
    for name in names {
        if !node.is_object() {
            *node = Value::Object(Map::new());
        }
        let Value::Object(fields) = node else {
            return;
        };
        node = fields.entry(name).or_insert(Value::Null);
    }
    *node = value;
}

impl Providers {
    /// Creates a session from a token. The session expires with the token.
    pub async fn create_session(
        &self,
        text: &str,
        now: Timestamp,
    ) -> Result<Session, InvalidToken> {
        let token = Token::parse(text)?;
        let all = self.current();
        let (provider, principal) = validate(&all, &token, now).await?;
        let expires_at = claims::expiry_seconds(provider, &token.claims)?;
        Ok(Session {
            client: principal.actor.client,
            ..Session::of(provider, &token.claims, expires_at)
        })
    }

    /// Returns the principal of a session.
    pub fn resume_session(
        &self,
        session: &Session,
        now: Timestamp,
    ) -> Result<Principal, InvalidToken> {
        if unix_seconds(now) >= session.until {
            return Err(InvalidToken::Expired);
        }
        let all = self.current();
        let provider = &find_issuer(&all, &session.claims)?.provider;
        let principal = claims::map_principal(provider, &session.claims)?;
        Ok(principal.through_client(session.client.as_deref()))
    }
}
