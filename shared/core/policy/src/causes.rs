//! Finds the policy that best explains why calls were interrupted, for statistics that record only policy IDs.

use std::collections::BTreeMap;

use cedar_policy::Effect;
use contracts::plan::RiskTier;

use crate::{engine::Engine, reason_text::Rank};

/// The rank and the `@reason` of each policy in a bundle.
#[derive(Debug, Default)]
pub struct Causes(BTreeMap<String, (Rank, Option<String>)>);

impl Causes {
    pub fn of(engine: &Engine) -> Self {
        let automatic = engine.automatic_permit_ids();
        let policies = engine.policies.iter().map(|(id, policy)| {
            let annotations = &policy.annotations;
            let rank = if annotations.risk >= Some(RiskTier::High) {
                Rank::HighRiskPolicy
            } else if policy.effect == Effect::Forbid {
                Rank::Forbid
            } else if automatic.contains(id) {
                Rank::Context
            } else {
                Rank::Permit
            };
            (id.clone(), (rank, annotations.reason.clone()))
        });
        Self(policies.collect())
    }

    /// Returns the policy among those of a verdict whose reason the verdict lists first. A permit to run automatically
    /// is never a cause. A policy that the bundle no longer has ranks as a permit.
    pub fn deciding<'a>(&self, policy_ids: &'a [String]) -> Option<&'a String> {
        let rank = |id: &String| self.0.get(id).map_or(Rank::Permit, |it| it.0);
        let causes = policy_ids.iter().filter(|id| rank(id) != Rank::Context);
        causes.min_by_key(|id| rank(id))
    }

    pub fn reason(&self, policy_id: &str) -> Option<&str> {
        self.0.get(policy_id)?.1.as_deref()
    }
}
