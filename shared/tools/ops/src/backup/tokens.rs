//! Replaces tokens whose only local copy was lost with the data directory.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use auth::principals::token_hash;
use client::{failure::Failure, secrets::random_secret};
use contracts::{
    event::Service,
    events::{RULES_VERSION, principal::PrincipalTokensChanged},
    ids::{PrincipalId, WorkspaceId},
    principal::{PrincipalSource, StoredToken, TOKENS_MAX},
    subject::AggregateId,
};
use domain::principal::PrincipalHistory;
use host::{
    aggregate::load_confirmed,
    clock::{Ambient as _, System},
};
use journal::Journal;

use super::append::{restore_actor, store};
use crate::broker::BrokerSettings;

#[derive(Default)]
pub struct Issued {
    pub tokens: BTreeMap<PrincipalId, String>,
    /// The principals that are not revoked, but have no valid token, or too many.
    pub omitted: Vec<PrincipalId>,
}

/// Gives each principal one more token, which expires with its others. A rotation would end the copies in use elsewhere.
pub async fn issue(
    broker: &BrokerSettings,
    workspace: &WorkspaceId,
    principals: BTreeSet<PrincipalId>,
) -> Result<Issued, Failure> {
    let journal = crate::log::connect(&broker.required_options(Service::Intake.as_str())?).await?;
    let issued = issue_each(&journal, workspace, principals).await;
    journal.close().await;
    issued
}

async fn issue_each(
    journal: &Arc<dyn Journal>,
    workspace: &WorkspaceId,
    principals: BTreeSet<PrincipalId>,
) -> Result<Issued, Failure> {
    let mut issued = Issued::default();
    for id in principals {
        let aggregate = AggregateId::principal(workspace.clone(), &id);
        let history = load_confirmed(journal.as_ref(), &aggregate).await;
        let history: PrincipalHistory = history.map_err(anyhow::Error::new)?;
        let Some(account) = history
            .active()
            .filter(|it| it.source == PrincipalSource::Api)
        else {
            continue;
        };
        let now = System.now();
        let valid = || account.tokens.values().filter(|it| it.is_valid_at(now));
        if !(1..TOKENS_MAX).contains(&valid().count()) {
            issued.omitted.push(id);
            continue;
        }
        let expiries: Option<Vec<_>> = valid().map(|it| it.not_after).collect();
        let token = random_secret();
        let changed = PrincipalTokensChanged {
            principal_id: id.clone(),
            issued: vec![StoredToken {
                hash: token_hash(&token),
                not_after: expiries.into_iter().flatten().max(),
            }],
            updated: Vec::new(),
            revoked: Vec::new(),
            by: Some(restore_actor()?),
            changed_at: now,
            rules: RULES_VERSION,
        };
        store(journal, &aggregate, history, vec![changed.into()], now).await?;
        issued.tokens.insert(id, token);
    }
    Ok(issued)
}
