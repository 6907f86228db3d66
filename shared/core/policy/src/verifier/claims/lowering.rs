//! Approval rules for a skill version that lowers the effect or risk of an installed action, or removes a
//! protective label.
//!
//! When a skill is imported, the effects of its actions are inferred and may be overestimated. An administrator
//! corrects that by installing a new version with a reason. Outside development, that request is rejected until a
//! second administrator submits the same manifest. Both requests and their reasons stay in the log.

use std::collections::BTreeSet;

use contracts::{
    bundle::DEVELOPMENT,
    events::intake::SkillInstallRequested,
    facts::ActorType,
    ids::{ActionName, WorkspaceId},
    manifest::ActionDefinition,
};
use domain::{
    catalogue::Catalogue,
    skill::{InstallOutcome, Installation, Skill},
};
use skills::verify::Request;

use crate::exemptions::is_second_person;

/// Describes what this request still needs before it may lower an action's effect or risk. Returns `None` if all
/// requirements are met.
pub(super) fn unmet_requirement(
    workspace: &WorkspaceId,
    state: &Skill,
    request: &Request<'_>,
    catalogue: &Catalogue,
) -> Option<String> {
    let mut pending = state.pending_requests();
    let current = pending.find(|candidate| candidate.manifest == *request.manifest);
    let Some(current) = current.filter(|candidate| candidate.lowering_reason.is_some()) else {
        let remedy = "if this is intended, confirm it with `skill install --lower <reason>`";
        return Some(remedy.to_owned());
    };
    if current.by.kind == ActorType::Agent {
        return Some("an agent is not allowed to lower it".to_owned());
    }
    // A development signature skips the second administrator only if no installed version has a production
    // signature.
    let own = state.installations.values().filter(|it| is_installed(it));
    let own = own.map(|it| &it.request.manifest.publisher.provenance);
    let listed = catalogue.versions(workspace, request.skill_key);
    let mut provenances = own.chain(listed.map(|skill| &skill.provenance));
    let is_development = request.manifest.publisher.provenance == DEVELOPMENT
        && provenances.all(|provenance| provenance == DEVELOPMENT);
    let mut earlier = state.installations.values();
    if is_development || earlier.any(|it| it.outcome.is_some() && confirms(current, &it.request)) {
        return None;
    }
    Some(format!(
        "the request by `{}` has been recorded; a second administrator must confirm it within seven days by \
         running `skill install --lower <reason>` with the same signed manifest",
        current.by.acting_principal()
    ))
}

/// Returns whether `current` confirms the `earlier` request by a different person.
fn confirms(current: &SkillInstallRequested, earlier: &SkillInstallRequested) -> bool {
    earlier.lowering_reason.is_some()
        && is_second_person(
            (&earlier.by, earlier.requested_at),
            (&current.by, current.requested_at),
        )
        && earlier.manifest == current.manifest
}

/// Returns the definitions of `action` from versions that were installed with `--lower` after `version` was first
/// installed. Later versions can keep these definitions without a new confirmation.
pub(super) fn accepted_since<'a>(
    state: &'a Skill,
    version: &'a str,
    action: &'a ActionName,
) -> impl Iterator<Item = ActionDefinition> + 'a {
    // Reinstalling a version needs no confirmation, so only its first installation counts.
    let mut seen = BTreeSet::new();
    let installed = state.installations_in_order(is_installed).into_iter();
    installed
        .filter(move |it| seen.insert(it.request.version.as_str()))
        .skip_while(move |it| it.request.version.as_str() != version)
        .filter(|it| it.request.lowering_reason.is_some())
        .filter_map(move |it| {
            it.request
                .manifest
                .skill_metadata()
                .ok()?
                .actions
                .remove(action)
        })
}

fn is_installed(installation: &Installation) -> bool {
    matches!(installation.outcome, Some(InstallOutcome::Installed(_)))
}
