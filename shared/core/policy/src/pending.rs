//! An edit that is not fully applied yet. It can only make a verdict stricter, so it needs no confirmation.

use std::collections::BTreeSet;

use contracts::{
    bundle::{Bundle, BundleFinding},
    facts::{Actor, StepVerdict},
    limit::Limit,
    plan::Verdict,
};

use crate::{approval, bundle_error::BundleError, engine::Engine, survey::is_looser};

/// Marks the IDs of the edit's policies in a verdict.
pub(crate) const SUFFIX: &str = ".pending";

const APPROVERS_DIFFER: &str = "an edit of the project file replaces the approvers of this call: try again once it is confirmed or reverted";

/// Returns whether two budgets can share their total. Their tools and the IDs of their policies may differ.
pub fn is_same_budget(one: &Limit, other: &Limit) -> bool {
    let unmatched = |it: &Limit| {
        (
            it.matching.is_empty(),
            Limit {
                of: BTreeSet::new(),
                patterns: BTreeSet::new(),
                matching: BTreeSet::new(),
                ..it.clone()
            },
        )
    };
    unmatched(one) == unmatched(other)
}

impl Engine {
    /// Loads the bundle's pending edit. This engine then also collects the facts that the edit reads.
    pub(crate) fn with_pending(mut self, bundle: &Bundle) -> Result<Self, Vec<BundleFinding>> {
        let Some(edited) = bundle.edited() else {
            return Ok(self);
        };
        let inputs = edited
            .visible
            .iter()
            .filter(|(name, new)| bundle.visible.get(*name).is_some_and(|it| it != *new));
        let limits = edited.limits.iter().filter(|(name, new)| {
            bundle
                .limits
                .get(*name)
                .is_some_and(|it| !is_same_budget(it, new))
        });
        if let Some(name) = inputs.map(|it| it.0).chain(limits.map(|it| it.0)).next() {
            return Err(vec![
                BundleError::PendingConflict { name: name.clone() }.finding_at("/pending"),
            ]);
        }
        let pending = Self::load(&edited).map_err(locate)?;
        for (name, mut limit) in edited.limits {
            let matching = std::mem::take(&mut limit.matching);
            let shared = self.limits.entry(name).or_insert_with(|| limit.clone());
            shared.of.extend(limit.of);
            shared.patterns.extend(limit.patterns);
            shared
                .matching
                .extend(matching.into_iter().map(|it| it + SUFFIX));
        }
        self.listed_values.add_pending(&pending.listed_values);
        self.pending = Some(Box::new(pending));
        Ok(self)
    }

    /// Returns the stricter of two verdicts. If both require approval, their requirements are combined.
    pub(crate) fn stricter(
        &self,
        confirmed: StepVerdict,
        mut edited: StepVerdict,
        requester: &Actor,
    ) -> StepVerdict {
        for id in edited
            .policy_ids
            .iter_mut()
            .chain(&mut edited.denied_by)
            .chain(&mut edited.lowered_by)
        {
            id.push_str(SUFFIX);
        }
        let rules = confirmed.approval.as_ref().zip(edited.approval.as_ref());
        let combined = rules.map(|(old, new)| approval::during_edit(old, new, requester));
        if combined.as_ref().is_some_and(Option::is_none) {
            return StepVerdict {
                verdict: Verdict::Blocked,
                reasons: vec![APPROVERS_DIFFER.to_owned()],
                causes: Vec::new(),
                approval: None,
                confirmable: None,
                ..confirmed
            };
        }
        let was_automatic = confirmed.verdict == Verdict::Autonomous;
        let is_stricter = (is_looser(&confirmed, &edited) && !is_looser(&edited, &confirmed))
            || (combined.is_some() && edited.tier > confirmed.tier)
            || (edited.verdict == confirmed.verdict
                && edited.confirmation.is_some()
                && confirmed.confirmation.is_none());
        let (mut verdict, other) = if is_stricter {
            (edited, confirmed)
        } else {
            (confirmed, edited)
        };
        if verdict.verdict == other.verdict {
            verdict.approval = combined.flatten();
            verdict.confirmable = other.confirmable.and(verdict.confirmable);
            verdict.excludes_standing |= other.excludes_standing;
        }
        // The call counts toward the limits of both.
        verdict.counts_as_automatic = was_automatic && verdict.verdict == Verdict::Assist;
        let counted = other
            .policy_ids
            .into_iter()
            .filter(|id| self.limits.values().any(|it| it.matching.contains(id)));
        verdict.policy_ids.extend(counted);
        verdict.policy_ids.sort();
        verdict
    }
}

pub(crate) fn locate(mut findings: Vec<BundleFinding>) -> Vec<BundleFinding> {
    for finding in &mut findings {
        finding.path.insert_str(0, "/pending");
    }
    findings
}
