//! Reports installed skills that the active policy no longer trusts, and the effect on their steps.
//!
//! Steps are denied only if the bundle of their own workspace does not list the skill's publisher. The signing key
//! and the provenance are enforced only at installation, against the bundle of the workspace that owns the skill.

use compiler::skills::InstalledSkill;
use contracts::{
    bundle::Trust,
    ids::WorkspaceId,
    operations::skill::{SkillStatus, UntrustedSkill},
    time::Timestamp,
};
use domain::catalogue::Catalogue;
use skills::{
    manifest_error::{Code, ManifestError},
    verify::Origin,
};

use crate::database::read::catalogue::ListedSkill;

/// Returns why a listed skill is not trusted. Returns `None` if it is trusted, built in, or not enabled.
pub(super) fn check(
    catalogue: &Catalogue,
    workspace: &WorkspaceId,
    listed: &ListedSkill,
    now: Timestamp,
) -> Option<UntrustedSkill> {
    let summary = &listed.skill;
    let global = WorkspaceId::global();
    let owner = if listed.is_shared { &global } else { workspace };
    let skill = catalogue.resolve(owner, &summary.skill_key, Some(&summary.version))?;
    if summary.status != SkillStatus::Installed || skill.signature.is_none() {
        return None;
    }
    let first_error = |workspace: &WorkspaceId| {
        let policy = catalogue.active_policy(workspace);
        let no_trust = Trust::default();
        let trust = policy.map_or(&no_trust, |policy| &policy.bundle.trust);
        origin(skill).trust_errors(trust, now).into_iter().next()
    };
    let denial = first_error(workspace).filter(|error| error.code() == Code::PublisherUntrusted);
    let is_denied = denial.is_some();
    let error = denial.or_else(|| first_error(owner))?;
    let is_foreign = owner != workspace;
    Some(UntrustedSkill {
        skill_key: summary.skill_key.clone(),
        version: summary.version.clone(),
        manifest_digest: skill.pin.digest,
        is_shared: listed.is_shared,
        is_denied,
        code: error.code().as_str().to_owned(),
        message: message(&error, workspace, is_denied, is_foreign),
        advice: advice(skill, &error, is_denied, is_foreign),
    })
}

fn origin(skill: &InstalledSkill) -> Origin<'_> {
    Origin {
        publisher: &skill.publisher,
        provenance: &skill.provenance,
        signature: skill.signature.as_ref(),
    }
}

fn message(
    error: &ManifestError,
    workspace: &WorkspaceId,
    is_denied: bool,
    is_foreign: bool,
) -> String {
    match (is_denied, is_foreign) {
        (true, _) if workspace.is_global() => format!(
            "{error}, so its steps are denied in `global`, but can still run in workspaces that trust the publisher"
        ),
        (true, _) => format!("{error}, so its steps are denied"),
        (false, true) => {
            format!("in workspace `global`, {error}, but its steps can still run here")
        }
        (false, false) => format!("{error}, but its steps can still run"),
    }
}

fn advice(
    skill: &InstalledSkill,
    error: &ManifestError,
    is_denied: bool,
    is_foreign: bool,
) -> String {
    let key = &skill.pin.key;
    let version = &skill.pin.version;
    let disable = format!("run `controlplane skill disable {key} --only {version}`");
    match (is_denied, is_foreign) {
        (true, true) => {
            "to use it, add the publisher to `trust` in this workspace's bundle".to_owned()
        }
        (true, false) => format!("add the publisher to `trust` in the bundle, or {disable}"),
        (false, true) => format!(
            "to stop it, remove the publisher from `trust` in this workspace's bundle, or {disable} in \
             workspace `global`"
        ),
        (false, false) if error.code() == Code::KeyUntrusted => {
            format!(
                "to stop it, {disable}; to keep it, sign it with a trusted key and install it again"
            )
        }
        (false, false) => {
            format!(
                "to stop it, {disable}; to keep it, add its provenance to `trust` in the bundle"
            )
        }
    }
}
