//! Computes the approval rule for a step: the strictest combination of the requirements of the policies that
//! determined its verdict.

use std::collections::BTreeSet;

use contracts::{
    facts::{Actor, ApprovalRule, ApproverList, Deputy, Eligible},
    plan::RiskTier,
};

use crate::annotations::{Annotations, can_reach_quorum};

/// The grant that makes a voter eligible if no policy specifies approvers.
pub const APPROVE_GRANT: &str = "execution.approve";

/// The default lifetime of an approval request: 24 hours, which covers a working day and a night.
pub const EXPIRES_AFTER_MS: u64 = 24 * 60 * 60 * 1000;

/// Maximum number of deputy periods in one approval rule. The number of overlapping periods multiplies with each
/// combined policy, and every verdict stores all of them.
const DEPUTIES_MAX: usize = 256;

/// The reason why the approval required by the deciding policies can never be given.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnsatisfiableApproval {
    #[error("the deciding policies have no approvers in common")]
    NoCommonApprovers,
    #[error(
        "{quorum} approvals are required, but only {named} of the listed approvers can vote, excluding the \
         requester"
    )]
    QuorumUnreachable { quorum: u32, named: usize },
    #[error(
        "the deciding policies define more than {DEPUTIES_MAX} deputy periods; use a grant, or merge periods"
    )]
    TooManyDeputies,
}

/// Returns the default approval rule, used if no policy sets one.
pub fn default_rule(tier: RiskTier) -> ApprovalRule {
    ApprovalRule {
        quorum: 1,
        eligible: BTreeSet::from([Eligible::Grant(APPROVE_GRANT.to_owned())]),
        expires_after_ms: EXPIRES_AFTER_MS,
        plan_hash_required: tier >= RiskTier::High,
        deputies: BTreeSet::new(),
        edit_and_approve: false,
        lists: BTreeSet::new(),
    }
}

/// Combines the annotations of the deciding policies into one rule, with the largest quorum, the approvers that
/// every policy accepts, and the shortest expiry. A deputy may vote only during periods in which every policy that
/// specifies approvers accepts that deputy.
pub(crate) fn strictest<'a>(
    deciding: impl Iterator<Item = &'a Annotations>,
    tier: RiskTier,
    requester: &Actor,
) -> Result<ApprovalRule, UnsatisfiableApproval> {
    let mut rule = default_rule(tier);
    let mut voters: Option<BTreeSet<Deputy>> = None;
    let mut expires_after_ms: Option<u64> = None;
    let mut may_edit: Option<bool> = None;
    for annotations in deciding {
        // Edit-and-approve requires that at least one policy allows it and that no policy disallows it.
        may_edit = may_edit
            .into_iter()
            .chain(annotations.edit_and_approve)
            .min();
        rule.quorum = rule.quorum.max(annotations.quorum.unwrap_or(1));
        if let Some(list) = &annotations.approver_list {
            let deputies = annotations.all_deputies().map(|it| it.who.clone());
            rule.lists.insert(ApproverList {
                deputies: deputies.collect(),
                ..list.clone()
            });
        }
        if let Some(approvers) = &annotations.approvers {
            let approvers = approvers.iter().cloned().map(Deputy::always);
            let own = approvers
                .chain(annotations.all_deputies().cloned())
                .collect();
            voters = Some(match voters {
                None => own,
                Some(previous) => intersect_voters(&previous, &own),
            });
            if voters
                .iter()
                .flatten()
                .filter(|it| !is_approver(it))
                .count()
                > DEPUTIES_MAX
            {
                return Err(UnsatisfiableApproval::TooManyDeputies);
            }
        }
        if let Some(ms) = annotations.expires_after_ms {
            expires_after_ms = Some(expires_after_ms.map_or(ms, |previous| previous.min(ms)));
        }
    }
    if rule.lists.iter().all(|it| it.teams.is_empty()) {
        rule.lists.clear();
    }
    rule.edit_and_approve = may_edit == Some(true) && tier < RiskTier::High;
    if let Some(mut voters) = voters {
        let always = voters.iter().filter(|it| is_approver(it));
        rule.eligible = always.map(|it| it.who.clone()).collect();
        voters.retain(|it| !rule.eligible.contains(&it.who));
        rule.deputies = voters;
    }
    if let Some(ms) = expires_after_ms {
        rule.expires_after_ms = ms;
    }
    if rule.eligible.is_empty() {
        return Err(UnsatisfiableApproval::NoCommonApprovers);
    }
    let others = without_requester(&rule.eligible, requester);
    if !can_reach_quorum(rule.quorum, &others) {
        return Err(UnsatisfiableApproval::QuorumUnreachable {
            quorum: rule.quorum,
            named: others.len(),
        });
    }
    Ok(rule)
}

/// Returns a rule whose votes satisfy both versions while an edit waits. Returns `None` if that would take votes from each of
/// two groups, which one rule cannot require.
pub(crate) fn during_edit(
    confirmed: &ApprovalRule,
    edited: &ApprovalRule,
    requester: &Actor,
) -> Option<ApprovalRule> {
    if edited.implies(confirmed) {
        return Some(edited.clone());
    }
    if confirmed.implies(edited) {
        return Some(confirmed.clone());
    }
    let anyone = Eligible::Grant(APPROVE_GRANT.to_owned());
    let common = &confirmed.eligible & &edited.eligible;
    let can_reach = |quorum, eligible: &BTreeSet<Eligible>| {
        can_reach_quorum(quorum, &without_requester(eligible, requester))
    };
    let quorum = confirmed.quorum.max(edited.quorum);
    // A list is safe if its quorum always includes enough approvers of each version.
    let satisfies = |eligible: &BTreeSet<Eligible>, rule: &ApprovalRule| {
        rule.eligible.contains(&anyone)
            || !can_reach(quorum - rule.quorum + 1, &(eligible - &rule.eligible))
    };
    let eligible = [&common, &edited.eligible, &confirmed.eligible]
        .into_iter()
        .find(|it| can_reach(quorum, it) && satisfies(it, confirmed) && satisfies(it, edited))?;
    Some(ApprovalRule {
        quorum,
        eligible: eligible.clone(),
        expires_after_ms: confirmed.expires_after_ms.min(edited.expires_after_ms),
        plan_hash_required: confirmed.plan_hash_required || edited.plan_hash_required,
        deputies: intersect_voters(&confirmed.deputies, &edited.deputies),
        edit_and_approve: confirmed.edit_and_approve && edited.edit_and_approve,
        lists: if confirmed.lists == edited.lists {
            edited.lists.clone()
        } else {
            BTreeSet::new()
        },
    })
}

fn without_requester(eligible: &BTreeSet<Eligible>, requester: &Actor) -> BTreeSet<Eligible> {
    let mut others = eligible.clone();
    others.remove(&Eligible::Principal(requester.id.clone()));
    others
}

fn is_approver(voter: &Deputy) -> bool {
    *voter == Deputy::always(voter.who.clone())
}

/// Returns the voters in both sets, each for the intersection of their periods.
fn intersect_voters(voters: &BTreeSet<Deputy>, others: &BTreeSet<Deputy>) -> BTreeSet<Deputy> {
    let pairs = voters.iter().flat_map(|one| {
        let same = others.iter().filter(|other| other.who == one.who);
        same.map(|other| Deputy {
            who: one.who.clone(),
            from: one.from.max(other.from),
            until: one.until.into_iter().chain(other.until).min(),
            after_percent: one.after_percent.max(other.after_percent),
        })
    });
    pairs
        .filter(|it| it.until.is_none() || it.from < it.until)
        .collect()
}
