//! Validates a token's time and audience claims, and maps the claims to a principal.

use std::{collections::BTreeSet, fmt::Write as _};

use contracts::{
    facts::{Actor, ActorType},
    ids::{PrincipalId, WorkspaceId},
    registry::Grant,
    time::Timestamp,
};
use serde_json::Value;

use super::{
    document::{Mapped, Pointer, Provider},
    token_error::InvalidToken,
};
use crate::principals::Principal;

/// Derives the principal from the claims of a token whose signature has been verified.
pub fn principal(
    provider: &Provider,
    claims: &Value,
    now: Timestamp,
) -> Result<Principal, InvalidToken> {
    check_times(provider, claims, now)?;
    if !has_audience(claims, &provider.audiences) && !super::mcp::has_audience(provider, claims) {
        return Err(InvalidToken::Audience);
    }
    let client = super::mcp::client(provider, claims);
    Ok(map_principal(provider, claims)?.through_client(client.as_deref()))
}

/// Derives the principal from claims whose times and audience have already been checked, such as at sign-in.
pub fn map_principal(provider: &Provider, claims: &Value) -> Result<Principal, InvalidToken> {
    let value = provider.principal.lookup(claims).and_then(Value::as_str);
    let value = value.ok_or(InvalidToken::NoPrincipal)?;
    check_revoked(provider, claims, value)?;
    let kind = actor_type(provider, claims)?;
    let grants = grants(provider, claims, kind);
    if grants.is_empty() && has_group_overage(provider, claims) {
        return Err(InvalidToken::GroupOverage);
    }
    Ok(Principal {
        actor: Actor {
            task: None,
            via: None,
            name_since: None,
            client: None,
            kind,
            id: principal_id(&provider.name, value)?,
            grants,
        },
        workspace: workspace(provider, claims)?,
    })
}

/// Returns `true` if Entra ID replaced a mapped claim with a reference to Microsoft Graph, which it does for users
/// in more than 200 groups.
pub fn has_group_overage(provider: &Provider, claims: &Value) -> bool {
    let roles = provider.roles.iter().map(|rule| &rule.claim);
    let mut pointers = roles.chain(provider.grants.iter().map(|rule| &rule.claim));
    pointers.any(|pointer| {
        let is_referenced = claims
            .get("_claim_names")
            .and_then(|it| pointer.lookup(it))
            .is_some();
        let is_flagged = claims.get("hasgroups").is_some() && pointer.segments().eq(["groups"]);
        claim_names(pointer, claims).next().is_none() && (is_referenced || is_flagged)
    })
}

pub fn check_times(
    provider: &Provider,
    claims: &Value,
    now: Timestamp,
) -> Result<(), InvalidToken> {
    let skew = u64::from(provider.clock_skew_seconds);
    let now = unix_seconds(now);
    let expires_at = time_claim(claims, "exp")?.ok_or(InvalidToken::NoExpiry)?;
    if now >= expires_at.saturating_add(skew) {
        return Err(InvalidToken::Expired);
    }
    if time_claim(claims, "nbf")?.is_some_and(|from| now.saturating_add(skew) < from) {
        return Err(InvalidToken::NotYetValid);
    }
    let issued = time_claim(claims, "iat")?;
    if issued.is_some_and(|at| now.saturating_add(skew) < at) {
        return Err(InvalidToken::NotYetValid);
    }
    let lifetime = expires_at.saturating_sub(issued.unwrap_or(now));
    if lifetime > u64::from(provider.max_lifetime_seconds) {
        return Err(InvalidToken::LifetimeTooLong);
    }
    Ok(())
}

pub fn unix_seconds(now: Timestamp) -> u64 {
    u64::try_from(now.as_millis()).unwrap_or(0) / 1000
}

/// Returns the Unix time in seconds from which a token with these claims is rejected.
pub fn expiry_seconds(provider: &Provider, claims: &Value) -> Result<u64, InvalidToken> {
    let expires_at = time_claim(claims, "exp")?.ok_or(InvalidToken::NoExpiry)?;
    Ok(expires_at.saturating_add(provider.clock_skew_seconds.into()))
}

/// Reads a claim as a Unix time in seconds. Fractional seconds, which some issuers emit, are truncated.
fn time_claim(claims: &Value, name: &str) -> Result<Option<u64>, InvalidToken> {
    let Some(value) = claims.get(name) else {
        return Ok(None);
    };
    let fraction = || {
        let whole = value.as_f64()?.trunc();
        whole.to_string().parse().ok()
    };
    match value.as_u64().or_else(fraction) {
        Some(seconds) => Ok(Some(seconds)),
        None => Err(InvalidToken::MalformedTimeClaim),
    }
}

/// Returns `true` if the `aud` claim contains one of `audiences`.
pub fn has_audience(claims: &Value, audiences: &[String]) -> bool {
    any_audience(claims, |it| audiences.iter().any(|ours| ours == it))
}

/// Returns `true` if the `aud` claim is well-formed and contains an accepted value.
pub fn any_audience(claims: &Value, is_accepted: impl Fn(&str) -> bool) -> bool {
    let is_ours = |audience: &Value| audience.as_str().is_some_and(&is_accepted);
    match claims.get("aud") {
        Some(Value::Array(value)) => {
            value.iter().all(Value::is_string) && value.iter().any(is_ours)
        }
        Some(one) => is_ours(one),
        None => false,
    }
}

fn check_revoked(provider: &Provider, claims: &Value, value: &str) -> Result<(), InvalidToken> {
    let is_listed = |revoked: &[String], text: Option<&str>| {
        text.is_some_and(|text| revoked.iter().any(|it| it == text))
    };
    let text = |name: &str| claims.get(name).and_then(Value::as_str);
    let revoked = &provider.revoked;
    if is_listed(&revoked.ids, text("jti"))
        || is_listed(&revoked.subjects, text("sub"))
        || is_listed(&revoked.subjects, Some(value))
    {
        return Err(InvalidToken::Revoked);
    }
    Ok(())
}

fn workspace(provider: &Provider, claims: &Value) -> Result<WorkspaceId, InvalidToken> {
    let rule = &provider.workspace;
    if let Some(constant) = &rule.constant {
        return Ok(constant.clone());
    }
    let value = rule.claim.as_ref().and_then(|claim| claim.lookup(claims));
    let value = value
        .and_then(Value::as_str)
        .ok_or(InvalidToken::NoWorkspace)?;
    let workspace = value.parse().map_err(|_| InvalidToken::NoWorkspace)?;
    if rule.allows(&workspace) {
        Ok(workspace)
    } else {
        Err(InvalidToken::Workspace)
    }
}

fn actor_type(provider: &Provider, claims: &Value) -> Result<ActorType, InvalidToken> {
    let rule = &provider.kind;
    if let Some(constant) = rule.constant {
        return Ok(constant);
    }
    let value = rule.claim.as_ref().and_then(|claim| claim.lookup(claims));
    let value = value.and_then(Value::as_str);
    let kind = value.and_then(|value| rule.values.get(value));
    kind.copied().ok_or(InvalidToken::NoType)
}

/// Builds a principal ID that is unique to the provider and the claim value. Each byte that is not allowed in an ID
/// is escaped as `+` followed by two hexadecimal digits.
fn principal_id(provider: &str, value: &str) -> Result<PrincipalId, InvalidToken> {
    if value.is_empty() {
        return Err(InvalidToken::NoPrincipal);
    }
    let mut id = format!("{provider}:");
    for byte in value.bytes() {
        if byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'@' | b':' | b'-') {
            id.push(char::from(byte));
        } else {
            // Writing to a `String` cannot fail.
            let _ = write!(id, "+{byte:02X}");
        }
    }
    id.parse().map_err(|_| InvalidToken::PrincipalTooLong)
}

/// Maps the claims to grants as configured. Agents never receive the grant to vote.
fn grants(provider: &Provider, claims: &Value, kind: ActorType) -> BTreeSet<String> {
    let roles = mapped_values(provider.roles.as_ref(), claims);
    let of_roles = roles
        .flat_map(|role| role.grants_for(kind))
        .map(|grant| grant.to_string());
    let mut grants: BTreeSet<String> = of_roles.collect();
    grants.extend(mapped_values(provider.grants.as_ref(), claims).cloned());
    for grant in Grant::ALL {
        if !grant.may_be_held_by(kind) {
            grants.remove(grant.as_str());
        }
    }
    grants
}

fn mapped_values<'a, T>(
    rule: Option<&'a Mapped<T>>,
    claims: &'a Value,
) -> impl Iterator<Item = &'a T> + use<'a, T> {
    rule.into_iter().flat_map(|rule| {
        let values = claim_names(&rule.claim, claims).filter_map(|name| rule.values.get(name));
        values.flatten()
    })
}

/// Returns the names in a claim, which is either an array of strings or a space-separated string.
pub fn claim_names<'a>(
    pointer: &Pointer,
    claims: &'a Value,
) -> impl Iterator<Item = &'a str> + use<'a> {
    names(pointer.lookup(claims)).into_iter()
}

/// Like [`claim_names`], for the value of a claim.
pub fn names(claim: Option<&Value>) -> Vec<&str> {
    match claim {
        Some(Value::Array(names)) => names.iter().filter_map(Value::as_str).collect(),
        Some(Value::String(names)) => names.split(' ').collect(),
        Some(_) | None => Vec::new(),
    }
}
