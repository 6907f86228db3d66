//! Decides which events bring the log in line with one entry of the principals file.

use contracts::{
    event::Event,
    events::{
        RULES_VERSION,
        principal::{PrincipalAdded, PrincipalChanged, PrincipalTokensChanged},
    },
    facts::ActorType,
    ids::PrincipalId,
    principal::{Permissions, PrincipalSource, StoredToken},
    time::Timestamp,
};

use super::{Account, PrincipalHistory, revoke};

/// What the principals file declares for one ID, across all of its credentials.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Declaration {
    pub kind: ActorType,
    pub permissions: Permissions,
    pub tokens: Vec<StoredToken>,
    pub declared_at: Option<Timestamp>,
}

/// Returns the events that record `declared`, which is `None` if the file does not contain the ID.
///
/// The file never overrides the API: it does not change a principal that was added through the API, and does not
/// restore a token that was revoked through it.
pub fn record(
    history: &PrincipalHistory,
    id: &PrincipalId,
    declared: Option<&Declaration>,
    now: Timestamp,
) -> Vec<Event> {
    let declared = declared.cloned().and_then(|mut declared| {
        let tokens = &mut declared.tokens;
        tokens.retain(|token| !history.is_token_blocked(&token.hash));
        (!tokens.is_empty()).then_some(declared)
    });
    let revocation = |reason| revoke(history, id, Some(reason), None, now);
    let Some(account) = history.active() else {
        return declared.map(|it| added(id, it, now)).into_iter().collect();
    };
    match (account.source, declared) {
        (PrincipalSource::Api, _) | (PrincipalSource::Provider, None) => Vec::new(),
        (PrincipalSource::File, None) => revocation("removed from the principals file"),
        (PrincipalSource::File, Some(declared))
            if declared.kind == account.kind && !account.is_replaced_by(declared.declared_at) =>
        {
            changes(account, id, declared, now)
        }
        (PrincipalSource::File | PrincipalSource::Provider, Some(declared)) => {
            let mut events = revocation("replaced in the principals file");
            events.push(added(id, declared, now));
            events
        }
    }
}

fn added(id: &PrincipalId, declared: Declaration, now: Timestamp) -> Event {
    PrincipalAdded {
        principal_id: id.clone(),
        kind: declared.kind,
        source: PrincipalSource::File,
        permissions: declared.permissions,
        tokens: declared.tokens,
        by: None,
        added_at: now,
        declared_at: declared.declared_at,
        rules: RULES_VERSION,
    }
    .into()
}

fn changes(
    account: &Account,
    id: &PrincipalId,
    declared: Declaration,
    now: Timestamp,
) -> Vec<Event> {
    let mut events = Vec::new();
    if !account
        .permissions
        .is_same_assignment(&declared.permissions)
    {
        let changed = PrincipalChanged {
            principal_id: id.clone(),
            permissions: declared.permissions,
            by: None,
            changed_at: now,
            rules: RULES_VERSION,
        };
        events.push(changed.into());
    }
    let known = &account.tokens;
    let wanted = declared.tokens;
    let different = wanted.iter().filter(|it| known.get(&it.hash) != Some(it));
    let (updated, issued): (Vec<StoredToken>, Vec<StoredToken>) =
        different.partition(|it| known.contains_key(&it.hash));
    let revoked = known.keys().copied();
    let revoked: Vec<_> = revoked
        .filter(|hash| wanted.iter().all(|it| it.hash != *hash))
        .collect();
    if !(issued.is_empty() && updated.is_empty() && revoked.is_empty()) {
        let changed = PrincipalTokensChanged {
            principal_id: id.clone(),
            issued,
            updated,
            revoked,
            by: None,
            changed_at: now,
            rules: RULES_VERSION,
        };
        events.push(changed.into());
    }
    events
}
