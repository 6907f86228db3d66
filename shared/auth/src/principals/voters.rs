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
/// `asked` yields each policy with its quorum and eligible approvers. `credentials` must have their roles expanded
/// into grants, as returned by [`super::Document::read`].
pub fn find_shortages<'a>(
    asked: impl Iterator<Item = (&'a str, u32, BTreeSet<Eligible>)>,
    credentials: &[Credential],
    workspace: &WorkspaceId,
    now: Timestamp,
) -> Vec<ApproverShortage> {
    let voters: Vec<&Credential> = credentials
        .iter()
        .filter(|held| held.workspace == *workspace && held.kind != ActorType::Agent)
        .filter(|held| held.not_after.is_none_or(|end| now < end))
        .filter(|held| held.grants.contains(Grant::ExecutionApprove.as_str()))
        .collect();
    let lacks = asked.filter_map(|(policy, quorum, eligible)| {
        let people = voters.iter().filter(|held| is_eligible(held, &eligible));
        // One approver may have several tokens.
        let people: BTreeSet<_> = people.map(|held| &held.id).collect();
        let is_enough = people.len() >= usize::try_from(quorum).unwrap_or(usize::MAX);
        (!is_enough).then(|| ApproverShortage {
            policy: policy.to_owned(),
            quorum,
            voters: people.len(),
            eligible,
        })
    });
    lacks.collect()
}

fn is_eligible(held: &Credential, eligible: &BTreeSet<Eligible>) -> bool {
    eligible.iter().any(|eligible| match eligible {
        Eligible::Grant(grant) => held.grants.contains(grant),
        Eligible::Principal(id) => held.id == *id,
    })
}
