//! Evaluates plans and policies without a server, by running the services' own deciders in memory.
//!
//! * [`Workspace`]: the skills and the policy
//! * [`diagnostics`], [`references`]: the errors and warnings of a bundle
//! * [`request`]: what is submitted, and by whom
//! * [`dry_run`]: runs requests with sample outputs instead of workers
//! * `ledgers`: the budgets and tasks of a dry run
//! * [`report`], [`diagram`]: the result of a request
//! * [`suite`], [`junit`]: policy test cases and their results

pub mod diagnostics;
pub mod diagram;
pub mod dry_run;
pub mod junit;
mod ledgers;
pub mod references;
pub mod report;
pub mod request;
pub mod suite;

use std::{collections::BTreeSet, sync::Arc};

use anyhow::ensure;
use contracts::{
    bundle::Bundle, canonical::Digest, ids::WorkspaceId, manifest::SkillManifest,
    operations::action::ActionSummary,
};
use domain::catalogue::{ActivePolicy, Catalogue};
use policy::{engine::Engine, verifier::PolicyEvaluator};

/// A workspace with installed skills and an active policy.
pub struct Workspace {
    id: WorkspaceId,
    catalogue: Catalogue,
    evaluator: PolicyEvaluator,
    /// Ends a dry run with an error once it returns true.
    is_out_of_time: Box<dyn Fn() -> bool + Send + Sync>,
}

impl Workspace {
    /// The bundle and the manifests must be valid. Signatures are not checked.
    pub fn new(bundle: Bundle, manifests: Vec<SkillManifest>) -> anyhow::Result<Self> {
        let mut installed: Vec<(SkillManifest, Digest)> = Vec::new();
        for manifest in manifests {
            let key = &manifest.skill.key;
            let version = &manifest.skill.version;
            let publisher = &manifest.publisher.id;
            // Every step of the skill would be blocked, so a test that expects this would pass for the wrong reason.
            ensure!(
                bundle.trust.publishers.iter().any(|it| it.id == *publisher),
                "the bundle does not trust the publisher of `{key}`: add {} to `trust.publishers` in `bundle.json`",
                serde_json::json!({ "id": publisher, "provenances": [manifest.publisher.provenance], "keys": [] })
            );
            let digest = Digest::of(&skills::canonical::canonical_bytes(&manifest)?);
            let conflicts = |(other, its_digest): &(SkillManifest, Digest)| {
                (&other.skill.key, &other.skill.version) == (key, version) && *its_digest != digest
            };
            ensure!(
                !installed.iter().any(conflicts),
                "two different manifests describe `{key}@{version}`: remove one of them"
            );
            installed.push((manifest, digest));
        }
        let id = "offline".parse()?;
        let policy = ActivePolicy {
            hash: bundle.hash()?,
            bundle: Arc::new(bundle),
        };
        Ok(Self {
            catalogue: Catalogue::assume(&id, policy, installed),
            id,
            evaluator: PolicyEvaluator::default(),
            is_out_of_time: Box::new(|| false),
        })
    }

    /// Combines a valid bundle with the skills that a control plane has installed.
    pub fn with_installed_skills(
        id: WorkspaceId,
        installed: &Catalogue,
        policy: ActivePolicy,
        is_out_of_time: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Self {
        Self {
            catalogue: installed.assume_policy(&id, policy),
            id,
            evaluator: PolicyEvaluator::default(),
            is_out_of_time: Box::new(is_out_of_time),
        }
    }

    pub fn actions(&self) -> Vec<ActionSummary> {
        let skills = self.catalogue.available_skills(&self.id);
        skills
            .flat_map(|skill| {
                skill
                    .metadata
                    .actions
                    .iter()
                    .map(|(name, it)| skill.summarize(name, it))
            })
            .collect()
    }

    fn engine(&self) -> Option<Arc<Engine>> {
        self.evaluator.active_engine(&self.id, &self.catalogue)
    }

    /// Returns the IDs of the policy's rules.
    pub fn rules(&self) -> BTreeSet<String> {
        self.engine()
            .iter()
            .flat_map(|it| it.policy_ids().cloned())
            .collect()
    }
}
