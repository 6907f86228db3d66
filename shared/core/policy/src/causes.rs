//! Finds the policy that best explains why calls were interrupted, for statistics that record only policy IDs.

use std::collections::BTreeMap;

use cedar_policy::Effect;
use contracts::plan::RiskTier;

use crate::{engine::Engine, reason_text::Rank};

/// The policies of a bundle, by ID.
#[derive(Debug, Default)]
pub struct Causes(BTreeMap<String, Cause>);

#[derive(Debug)]
struct Cause {
    rank: Rank,
    /// See [`LoadedPolicy::is_general`](crate::engine::LoadedPolicy::is_general).
    is_general: bool,
    reason: Option<String>,
}

impl Causes {
    pub fn of(engine: &Engine) -> Self {
        let automatic = engine.automatic_permit_ids();
        let policies = engine.policies.iter().map(|(id, policy)| {
            let annotations = &policy.annotations;
            let rank = if annotations.risk >= Some(RiskTier::High) {
                Rank::HighRiskPolicy
            } else if automatic.contains(id) {
                Rank::Context
            } else if annotations.labels.rule.is_some() || policy.is_over_limit() {
                Rank::Rule
            } else if policy.effect == Effect::Forbid {
                Rank::Forbid
            } else {
                Rank::Permit
            };
            let cause = Cause {
                rank,
                is_general: policy.is_general(),
                reason: annotations.reason.clone(),
            };
            (id.clone(), cause)
        });
        Self(policies.collect())
    }

    /// Returns the policy among those of a verdict whose reason the verdict lists first. A permit to run automatically
    /// is never a cause. A policy that the bundle no longer has ranks as a permit.
    pub fn deciding<'a>(&self, policy_ids: &'a [String]) -> Option<&'a String> {
        let has_rule = policy_ids
            .iter()
            .filter_map(|id| self.0.get(id))
            .any(|it| it.rank == Rank::Rule);
        let rank = |id: &String| match self.0.get(id) {
            Some(cause) if has_rule && cause.is_general => cause.rank.max(Rank::Forbid),
            Some(cause) => cause.rank,
            None => Rank::Permit,
        };
        let causes = policy_ids.iter().filter(|id| rank(id) != Rank::Context);
        causes.min_by_key(|id| rank(id))
    }

    pub fn reason(&self, policy_id: &str) -> Option<&str> {
        self.0.get(policy_id)?.reason.as_deref()
    }
}
