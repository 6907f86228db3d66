//! Finds policies that require more votes than there are eligible approvers with credentials.

use std::collections::BTreeSet;

use contracts::{
    facts::{ActorType, Eligible},
    ids::WorkspaceId,
    registry::Grant,
    time::Timestamp,
};

use super::Credential;

/// A policy with too few eligible approvers. A step that it applies to would wait forever.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApproverShortage {
    pub policy: String,
    pub quorum: u32,
    pub eligible: BTreeSet<Eligible>,
    /// The number of eligible approvers.
    pub voters: usize,
}

/// Finds all policies that have too few approvers at `now`.
///
/// `policies` yields each policy with its quorum and eligible approvers. `credentials` must have their roles
/// expanded into grants, as returned by [`super::Document::read`].
pub fn find_shortages<'a>(
    policies: impl Iterator<Item = (&'a str, u32, BTreeSet<Eligible>)>,
    credentials: &[Credential],
    workspace: &WorkspaceId,
    now: Timestamp,
) -> Vec<ApproverShortage> {
    let voters: Vec<&Credential> = credentials
        .iter()
        .filter(|credential| {
            credential.workspace == *workspace && credential.kind != ActorType::Agent
        })
        .filter(|credential| credential.is_valid_at(now))
        .filter(|credential| credential.grants.contains(Grant::ExecutionApprove.as_str()))
        .collect();
    let shortages = policies.filter_map(|(policy, quorum, eligible)| {
        let approvers = voters
            .iter()
            .filter(|credential| is_eligible(credential, &eligible));
        // Count distinct principals, because one approver may have several tokens.
        let approvers: BTreeSet<_> = approvers.map(|credential| &credential.id).collect();
        let is_enough = approvers.len() >= usize::try_from(quorum).unwrap_or(usize::MAX);
        (!is_enough).then(|| ApproverShortage {
            policy: policy.to_owned(),
            quorum,
            voters: approvers.len(),
            eligible,
        })
    });
    shortages.collect()
}

fn is_eligible(credential: &Credential, eligible: &BTreeSet<Eligible>) -> bool {
    eligible.iter().any(|eligible| match eligible {
        Eligible::Grant(grant) => credential.grants.contains(grant),
        Eligible::Principal(id) => credential.id == *id,
    })
}
