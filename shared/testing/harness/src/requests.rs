//! Requests with only their required fields. A test sets the others with struct update syntax.

use contracts::{
    facts::Actor,
    manifest::SkillManifest,
    plan::{Mode, Start},
};
use domain::{
    execution::intake::{Ballot, Submission},
    skill::InstallRequest,
};
use serde_json::{Value, json};

/// Returns an intent that has no draft, starts automatically and runs autonomously.
pub fn submission(actor: Actor, text: &str) -> Submission {
    Submission {
        actor,
        channel_key: None,
        text: text.to_owned(),
        metadata: None,
        draft: None,
        start: Start::Auto,
        mode: Mode::Autonomous,
        deadline_at: None,
        repeats: None,
        epoch: None,
        request_id: None,
        local_client: None,
        local_environment: None,
        cloud_event: None,
        confirmation: None,
        schedule: None,
    }
}

/// Returns a vote on a step that specifies neither the block, nor the plan, nor the inputs.
pub fn ballot(by: Actor, step: &str) -> Ballot {
    Ballot {
        standing: None,
        step: step.parse().unwrap(),
        block: None,
        by,
        plan_hash: None,
        inputs_digest: None,
    }
}

/// Returns the request to install a manifest, in the form that the decider takes.
pub fn install_request(by: Actor, manifest: SkillManifest) -> InstallRequest {
    InstallRequest {
        lowering_reason: None,
        key: manifest.skill.key.parse().unwrap(),
        version: manifest.skill.version.parse().unwrap(),
        artifact_digest: manifest.artifact.digest.clone(),
        manifest,
        by,
    }
}

/// Returns the input of `skill.install` for a manifest.
pub fn installation(manifest: &SkillManifest) -> Value {
    json!({
        "skillKey": manifest.skill.key,
        "version": manifest.skill.version,
        "artifactDigest": manifest.artifact.digest,
        "manifest": manifest,
    })
}
