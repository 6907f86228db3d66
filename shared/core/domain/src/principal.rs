//! Principals: the history of one ID, and the decisions about it.
//!
//! * [`administrators`]: who can manage users, and for how long
//! * [`connections`]: a user's own accounts at tools
//! * [`directory`]: all principals in the catalog, and what their revocation means for work in progress
//! * [`file`]: recording changes to the principals file

pub mod administrators;
pub mod connections;
pub mod directory;
pub mod file;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use contracts::{
    canonical::Digest,
    connection::Connection,
    event::Event,
    events::{
        RULES_VERSION,
        principal::{PrincipalAdded, PrincipalChanged, PrincipalRevoked, PrincipalTokensChanged},
    },
    facts::{Actor, ActorType},
    ids::{PrincipalId, SkillKey},
    operations::principal::{PrincipalSummary, TokenSummary},
    principal::{Permissions, PrincipalSource, StoredToken, TOKENS_MAX},
    record::{Head, RecordedEvent},
    time::Timestamp,
};

use crate::version::{self, Conflict};

/// The history of one principal ID, which may have belonged to several principals in turn.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PrincipalHistory {
    pub head: Option<Head>,
    /// The latest principal. `None` for a user of an identity provider that was never reinstated.
    latest: Option<Account>,
    /// Set while the ID is revoked.
    pub revoked: Option<Arc<PrincipalRevoked>>,
    /// The number of times that the ID has been revoked.
    pub revocations: u32,
    /// The user's own accounts at tools. They end with the user's revocation.
    pub connections: BTreeMap<SkillKey, Connection>,
    /// Tokens from the principals file that were revoked through the API. They stay invalid even though the file
    /// may still contain them.
    blocked_tokens: BTreeSet<Digest>,
}

/// One principal, from when it is added until it is revoked.
#[derive(Debug, Clone, PartialEq)]
pub struct Account {
    pub kind: ActorType,
    pub source: PrincipalSource,
    pub permissions: Permissions,
    pub tokens: BTreeMap<Digest, StoredToken>,
    pub added_at: Timestamp,
    /// The `addedAt` of its entry in the principals file.
    pub declared_at: Option<Timestamp>,
    /// The grants that the principal once held and no longer does.
    pub lost_grants: BTreeSet<String>,
}

/// Why a request about a principal is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    #[error("principal `{0}` not found: it does not exist in this workspace, or it was revoked")]
    NotFound(PrincipalId),
    #[error("principal `{0}` already exists: issue a new token for it, or revoke it first")]
    Exists(PrincipalId),
    #[error("principal `{0}` is declared in the principals file: change it there")]
    DeclaredInFile(PrincipalId),
    #[error("principal `{0}` signs in through an identity provider: change it there")]
    DeclaredByProvider(PrincipalId),
    #[error("`{0}` cannot change its own permissions: ask another user administrator")]
    OwnPermissions(PrincipalId),
    #[error(
        "`{0}` is the only user administrator with a valid token: add another one first, or rotate its token with an overlap of 0"
    )]
    LastAdministrator(PrincipalId),
    #[error(
        "your access ends at {0}, so you cannot issue a token that is valid for longer: specify an expiry no later than that, or ask another user administrator"
    )]
    TokenOutlastsCaller(Timestamp),
    #[error(
        "your access ends at {1}, so you cannot make `{0}`, whose token is valid for longer, a user administrator: ask another user administrator"
    )]
    PromotionOutlastsCaller(PrincipalId, Timestamp),
    #[error("`{0}` differs from the principal `{1}` only in letter case: check the spelling")]
    SimilarName(PrincipalId, PrincipalId),
    #[error("all tokens of `{0}` have expired: specify when the new token expires")]
    Expired(PrincipalId),
    #[error(
        "`{0}` has reached the limit of {TOKENS_MAX} valid tokens: rotate with an overlap of 0"
    )]
    TooManyTokens(PrincipalId),
}

pub type Decision = Result<Vec<Event>, Rejection>;

impl PrincipalHistory {
    #[must_use]
    pub fn evolve(mut self, recorded: &RecordedEvent) -> Self {
        match (&recorded.event, &mut self.latest) {
            (Event::PrincipalAdded(event), latest) => {
                *latest = Some(Account::of(event));
                self.revoked = None;
                self.connections.clear();
            }
            (Event::PrincipalChanged(event), Some(account)) => account.change(&event.permissions),
            (Event::PrincipalTokensChanged(event), Some(account)) => {
                account
                    .tokens
                    .retain(|hash, _| !event.revoked.contains(hash));
                let tokens = event.issued.iter().chain(&event.updated);
                account.tokens.extend(tokens.map(|it| (it.hash, *it)));
            }
            (Event::ConnectionChanged(event), _) => {
                match &event.connection {
                    Some(connection) => self
                        .connections
                        .insert(event.skill.clone(), connection.clone()),
                    None => self.connections.remove(&event.skill),
                };
            }
            (Event::PrincipalRevoked(event), latest) => {
                self.connections.clear();
                if let Some(account) = latest {
                    let tokens = std::mem::take(&mut account.tokens);
                    if account.source == PrincipalSource::File && event.by.is_some() {
                        self.blocked_tokens.extend(tokens.into_keys());
                    }
                }
                self.revoked = Some(Arc::clone(event));
                self.revocations = self.revocations.saturating_add(1);
            }
            _ => {}
        }
        self.head = Some(recorded.head());
        self
    }

    /// Returns the principal that currently has this ID.
    pub fn active(&self) -> Option<&Account> {
        if self.revoked.is_some() {
            return None;
        }
        self.latest.as_ref()
    }

    pub fn is_token_blocked(&self, hash: &Digest) -> bool {
        self.blocked_tokens.contains(hash)
    }

    /// Describes the latest principal with this ID. An ID without a history belongs to an identity provider.
    pub fn summary(&self, id: &PrincipalId) -> PrincipalSummary {
        let latest = self.latest.as_ref();
        let local = latest.filter(|it| it.source != PrincipalSource::Provider);
        let permissions = local.map(|it| it.permissions.clone()).unwrap_or_default();
        let tokens = local.into_iter().flat_map(|it| it.tokens.values());
        let mut expiries: Vec<_> = tokens.map(|it| it.not_after).collect();
        expiries.sort_by_key(|at| (at.is_none(), *at));
        PrincipalSummary {
            id: id.clone(),
            version: Some(version_of(&permissions, self.revocations)),
            source: local.map_or(PrincipalSource::Provider, |it| it.source),
            roles: permissions.roles,
            grants: permissions.grants,
            tokens: expiries
                .into_iter()
                .map(|not_after| TokenSummary { not_after })
                .collect(),
            kind: local.map(|it| it.kind),
            added_at: latest.map(|it| it.added_at),
            revoked_at: self.revoked.as_ref().map(|it| it.revoked_at),
            revocations: Some(self.revocations).filter(|count| *count > 0),
        }
    }

    /// Returns the active principal if the API may change it.
    pub fn changeable(&self, id: &PrincipalId) -> Result<&Account, Rejection> {
        let account = self.active();
        let account = account.ok_or_else(|| Rejection::NotFound(id.clone()))?;
        match account.source {
            PrincipalSource::Api => Ok(account),
            PrincipalSource::File => Err(Rejection::DeclaredInFile(id.clone())),
            PrincipalSource::Provider => Err(Rejection::DeclaredByProvider(id.clone())),
        }
    }

    /// Checks that assigning `permissions` overwrites only the version `based_on`.
    pub fn check_replacement(
        &self,
        based_on: Option<Digest>,
        permissions: &Permissions,
    ) -> Result<(), Conflict> {
        let none = Permissions::default();
        let current = self.active().map_or(&none, |it| &it.permissions);
        version::check(
            based_on,
            version_of(current, self.revocations),
            version_of(permissions, self.revocations),
        )
    }

    fn has_token(&self, hash: &Digest) -> bool {
        self.active().is_some_and(|it| it.tokens.contains_key(hash))
    }
}

impl Account {
    fn of(event: &PrincipalAdded) -> Self {
        Self {
            kind: event.kind,
            source: event.source,
            permissions: event.permissions.clone(),
            tokens: event.tokens.iter().map(|it| (it.hash, *it)).collect(),
            added_at: event.added_at,
            declared_at: event.declared_at,
            lost_grants: BTreeSet::new(),
        }
    }

    /// Returns whether an entry of the principals file with this `addedAt` belongs to a later principal.
    pub fn is_replaced_by(&self, declared_at: Option<Timestamp>) -> bool {
        declared_at > self.declared_at
    }

    fn change(&mut self, new: &Permissions) {
        let old = std::mem::replace(&mut self.permissions, new.clone());
        self.lost_grants.extend(old.effective_grants);
        self.lost_grants
            .retain(|grant| !new.effective_grants.contains(grant));
    }
}

/// Returns the [version](crate::version) of a principal's roles and individual grants. The number of `revocations`
/// distinguishes principals that had the same ID.
pub fn version_of(permissions: &Permissions, revocations: u32) -> Digest {
    let Ok(version) = Digest::of_json(&(&permissions.roles, &permissions.grants, revocations))
    else {
        unreachable!("permissions contain only strings");
    };
    version
}

/// Adds a principal. Appends nothing if this very event is already stored, which its token shows.
pub fn add(history: &PrincipalHistory, added: PrincipalAdded) -> Decision {
    if history.active().is_none() {
        Ok(vec![added.into()])
    } else if added.tokens.iter().any(|it| history.has_token(&it.hash)) {
        Ok(Vec::new())
    } else {
        Err(Rejection::Exists(added.principal_id))
    }
}

/// Replaces a principal's permissions.
pub fn change(
    history: &PrincipalHistory,
    id: &PrincipalId,
    permissions: Permissions,
    by: &Actor,
    now: Timestamp,
) -> Decision {
    let account = history.changeable(id)?;
    if account.permissions.is_same_assignment(&permissions) {
        return Ok(Vec::new());
    }
    if by.names().any(|name| name == id) {
        return Err(Rejection::OwnPermissions(id.clone()));
    }
    Ok(vec![
        PrincipalChanged {
            principal_id: id.clone(),
            permissions,
            by: Some(by.clone()),
            changed_at: now,
            rules: RULES_VERSION,
        }
        .into(),
    ])
}

/// Issues `token`, and makes the earlier tokens expire after `overlap_ms`. A token without an expiry inherits the
/// latest one, so that a rotation does not turn temporary access into permanent access.
pub fn rotate(
    history: &PrincipalHistory,
    id: &PrincipalId,
    mut token: StoredToken,
    overlap_ms: u64,
    by: &Actor,
    now: Timestamp,
) -> Decision {
    let account = history.changeable(id)?;
    if history.has_token(&token.hash) {
        return Ok(Vec::new());
    }
    let earlier = || account.tokens.values();
    if token.not_after.is_none() && earlier().all(|it| it.not_after.is_some()) {
        token.not_after = earlier().filter_map(|it| it.not_after).max();
    }
    if !token.is_valid_at(now) {
        return Err(Rejection::Expired(id.clone()));
    }
    let (kept, revoked): (Vec<&StoredToken>, _) =
        earlier().partition(|it| overlap_ms > 0 && it.is_valid_at(now));
    if kept.len() >= TOKENS_MAX {
        return Err(Rejection::TooManyTokens(id.clone()));
    }
    let end = now.plus_ms(overlap_ms);
    let shortened = kept.into_iter().filter(|it| it.is_valid_at(end));
    let shorten = |it: &StoredToken| StoredToken {
        not_after: Some(end),
        ..*it
    };
    Ok(vec![
        PrincipalTokensChanged {
            principal_id: id.clone(),
            issued: vec![token],
            updated: shortened.map(shorten).collect(),
            revoked: revoked.into_iter().map(|it| it.hash).collect(),
            by: Some(by.clone()),
            changed_at: now,
            rules: RULES_VERSION,
        }
        .into(),
    ])
}

/// Replaces a valid token with one that expires at the same time. Returns `None` if there is no such token.
pub fn exchange_token(
    history: &PrincipalHistory,
    earlier: &Digest,
    hash: Digest,
    owner: &Actor,
    now: Timestamp,
) -> Option<Vec<Event>> {
    let account = history.changeable(&owner.id).ok()?;
    if history.has_token(&hash) {
        return Some(Vec::new());
    }
    let token = account
        .tokens
        .get(earlier)
        .filter(|it| it.is_valid_at(now))?;
    let event = PrincipalTokensChanged {
        principal_id: owner.id.clone(),
        issued: vec![StoredToken { hash, ..*token }],
        updated: Vec::new(),
        revoked: vec![*earlier],
        by: Some(owner.clone()),
        changed_at: now,
        rules: RULES_VERSION,
    };
    Some(vec![event.into()])
}

/// Revokes an ID, which needs no history if it belongs to an identity provider. Appends nothing if it is already
/// revoked.
pub fn revoke(
    history: &PrincipalHistory,
    id: &PrincipalId,
    reason: Option<&str>,
    by: Option<&Actor>,
    now: Timestamp,
) -> Vec<Event> {
    let event = PrincipalRevoked {
        principal_id: id.clone(),
        reason: reason.map(str::to_owned),
        by: by.cloned(),
        revoked_at: now,
        rules: RULES_VERSION,
    };
    let is_needed = history.revoked.is_none();
    is_needed.then(|| event.into()).into_iter().collect()
}

/// Lets a revoked user of an identity provider sign in again. Appends nothing if the ID is not revoked.
pub fn reinstate(
    history: &PrincipalHistory,
    id: &PrincipalId,
    by: &Actor,
    now: Timestamp,
) -> Vec<Event> {
    let event = PrincipalAdded {
        declared_at: None,
        principal_id: id.clone(),
        kind: ActorType::User,
        source: PrincipalSource::Provider,
        permissions: Permissions::default(),
        tokens: Vec::new(),
        by: Some(by.clone()),
        added_at: now,
        rules: RULES_VERSION,
    };
    let is_needed = history.revoked.is_some();
    is_needed.then(|| event.into()).into_iter().collect()
}
