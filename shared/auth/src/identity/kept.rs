//! The claims stored in a session. A session stores only the few claims that the provider's rules read, so a token
//! of any length becomes a short cookie. The rules are applied on every request, so changes to the file also affect
//! existing sessions.

use contracts::time::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::{
    Providers,
    claims::{self, in_seconds},
    document::{Mapped, Provider},
    genuine,
    invalid::Invalid,
    token::Token,
};
use crate::principals::Principal;

/// The claims that are always stored, to identify the issuer and check for revocation.
const ALWAYS: [&str; 3] = ["iss", "sub", "jti"];

/// The session of a user authenticated by a provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// When the session expires, as a Unix time in seconds.
    until: u64,
    claims: Value,
}

impl Session {
    pub(super) fn of(provider: &Provider, claims: &Value, until: u64) -> Self {
        let mut kept = Value::Object(Map::new());
        keep_names(&mut kept, provider.roles.as_ref(), claims);
        keep_names(&mut kept, provider.grants.as_ref(), claims);
        let rules = [&provider.workspace.claim, &provider.kind.claim];
        let rules = rules.into_iter().flatten().chain([&provider.principal]);
        for pointer in rules {
            if let Some(value) = pointer.of(claims) {
                put(&mut kept, pointer.names(), value.clone());
            }
        }
        for name in ALWAYS {
            if let Some(value) = claims.get(name) {
                put(&mut kept, [name.to_owned()].into_iter(), value.clone());
            }
        }
        Self {
            until,
            claims: kept,
        }
    }
}

/// Stores the claim values that have a mapping in the file.
fn keep_names<T>(kept: &mut Value, rule: Option<&Mapped<T>>, claims: &Value) {
    let Some(rule) = rule else {
        return;
    };
    let names = claims::names(&rule.claim, claims);
    let known = names.filter(|name| rule.values.contains_key(*name));
    let mut known: Vec<Value> = known.map(Value::from).collect();
    // Roles and grants may come from the same claim.
    if let Some(Value::Array(others)) = rule.claim.of(kept) {
        known.extend(others.iter().cloned());
    }
    put(kept, rule.claim.names(), Value::Array(known));
}

/// Writes a value at the path given by `names`.
fn put(into: &mut Value, names: impl Iterator<Item = String>, value: Value) {
    let mut place = into;
    for name in names {
        if !place.is_object() {
            *place = Value::Object(Map::new());
        }
        let Value::Object(members) = place else {
            return;
        };
        place = members.entry(name).or_insert(Value::Null);
    }
    *place = value;
}

impl Providers {
    /// Creates a session from a token. The session expires with the token.
    pub async fn session(&self, text: &str, now: Timestamp) -> Result<Session, Invalid> {
        let token = Token::parse(text)?;
        let all = self.current();
        let provider = &genuine(&all, &token).await?.provider;
        claims::principal(provider, &token.claims, now)?;
        let until = claims::end(provider, &token.claims)?;
        Ok(Session::of(provider, &token.claims, until))
    }

    /// Returns the principal of a session.
    pub fn resumed(&self, session: &Session, now: Timestamp) -> Result<Principal, Invalid> {
        if in_seconds(now) >= session.until {
            return Err(Invalid::Expired);
        }
        let issuer = session.claims.get("iss").and_then(Value::as_str);
        let all = self.current();
        let mut providers = all.iter().map(|trusted| &trusted.provider);
        let provider = providers.find(|provider| Some(provider.issuer.as_str()) == issuer);
        claims::vouched(provider.ok_or(Invalid::Issuer)?, &session.claims)
    }
}
