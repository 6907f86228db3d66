//! Combines the verdicts on a batch's items into one.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    batch::describe_items,
    facts::{ApprovalRule, StepVerdict},
    ids::StepId,
    limit::Tally,
    plan::{RiskTier, Verdict},
    task::RepeatedOutcome,
    wording::format_money,
};

use super::Items;

/// The items for which the same policies reach the same decision.
pub(super) struct Group {
    verdict: StepVerdict,
    repeats: Option<RepeatedOutcome>,
    items: Vec<u32>,
    /// The item that `verdict` describes: the first denied item, or else the last that differs, whose budget totals include the others.
    example: u32,
}

impl Group {
    pub fn add(
        groups: &mut Vec<Self>,
        index: u32,
        verdict: StepVerdict,
        repeats: Option<RepeatedOutcome>,
    ) {
        let Some(group) = groups
            .iter_mut()
            .find(|it| it.repeats == repeats && it.verdict.is_same_decision(&verdict))
        else {
            return groups.push(Self {
                verdict,
                repeats,
                items: vec![index],
                example: index,
            });
        };
        group.items.push(index);
        if verdict.verdict != Verdict::Blocked && verdict.reasons != group.verdict.reasons {
            group.verdict = verdict;
            group.example = index;
        }
    }

    fn reasons(&self, batch: &StepId, size: u32) -> Vec<String> {
        let named = describe_items(batch, &self.items);
        let own = &self.verdict.reasons;
        let example = format!("`{batch}-{}`", self.example);
        match self.items.len() {
            1 => vec![format!("for {named}, {}", own.join("; "))],
            all if all == size as usize => {
                let scope = format!("this applies to every item, with the details of {example}");
                own.iter().cloned().chain([scope]).collect()
            }
            _ => vec![
                format!("for {named}, {}", own.join("; ")),
                format!("the details are for {example}"),
            ],
        }
    }
}

/// Returns the strictest verdict, and the fewest approval rules that satisfy those of all items.
pub(super) fn combine(
    batch: &StepId,
    groups: &[Group],
    size: u32,
) -> (StepVerdict, Vec<ApprovalRule>) {
    let verdict = groups
        .iter()
        .map(|it| it.verdict.verdict)
        .max()
        .unwrap_or(Verdict::Autonomous);
    let deciding = || groups.iter().filter(|it| it.verdict.verdict == verdict);
    let mut rules: Vec<ApprovalRule> = Vec::new();
    for rule in deciding().flat_map(|it| &it.verdict.approval) {
        if !rules.iter().any(|it| it.implies(rule)) {
            rules.retain(|it| !rule.implies(it));
            rules.push(rule.clone());
        }
    }
    let policies: BTreeSet<_> = deciding()
        .flat_map(|it| it.verdict.policy_ids.iter().cloned())
        .collect();
    let lowered_by: BTreeSet<_> = groups
        .iter()
        .flat_map(|it| &it.verdict.lowered_by)
        .collect();
    let denied_by: BTreeSet<_> = deciding().flat_map(|it| &it.verdict.denied_by).collect();
    let rounds = (rules.len() > 1).then(|| {
        format!(
            "the items have {} different approval rules, which are requested one after another",
            rules.len()
        )
    });
    let combined = StepVerdict {
        verdict,
        tier: groups
            .iter()
            .map(|it| it.verdict.tier)
            .max()
            .unwrap_or(RiskTier::Low),
        reasons: deciding()
            .flat_map(|it| it.reasons(batch, size))
            .chain(rounds)
            .collect(),
        policy_ids: policies.into_iter().collect(),
        approval: rules.first().cloned(),
        dynamic: false,
        excludes_standing: false,
        excludes_batch: false,
        counts_as_automatic: false,
        lowered_by: lowered_by.into_iter().cloned().collect(),
        confirmation: None,
        confirmable: None,
        waived: deciding().find_map(|it| it.verdict.waived.clone()),
        causes: deciding()
            .next()
            .map(|it| it.verdict.causes.clone())
            .unwrap_or_default(),
        denied_by: denied_by.into_iter().cloned().collect(),
    };
    (combined, rules)
}

/// Describes the total of each currency, if there are several.
pub(super) fn describe_currencies(items: &Items) -> Option<String> {
    let mut totals: BTreeMap<&str, Tally> = BTreeMap::new();
    for (_, item) in items {
        let total = totals.entry(&item.amount.as_ref()?.currency).or_default();
        *total = total.plus(&item.share());
    }
    let totals: Vec<_> = totals
        .values()
        .map(|it| it.amount.as_ref().map(format_money))
        .collect::<Option<_>>()?;
    (totals.len() > 1).then(|| format!("the list totals {}", totals.join(" and ")))
}
