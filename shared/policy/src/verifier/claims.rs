//! Protects installed skills from a new installation, which must not take a key or entry point that another
//! publisher owns, or weaken the safeguards that an earlier version declares.

mod lowering;

use std::borrow::Cow;

use contracts::{
    ids::WorkspaceId,
    manifest::{ActionDefinition, VerificationIssue, VerificationReport},
};
use domain::{
    catalogue::Catalogue,
    skill::{InstallOutcome, Skill},
};
use skills::{manifest_error::Code, verify::Request};

use crate::facts::RISK_LABELS;

/// The first rules version under which a publisher may use one entry point for several skills. From this version
/// on, a name owned by another publisher is a manifest error and does not affect whether the publisher is trusted.
const SHARED_ENTRY_POINT_SINCE: u32 = 2;

/// The first version of the rules under which administrators can lower the effect of an action.
const LOWERING_ALLOWED_SINCE: u32 = 3;

/// Runs the checks and adds their issues to the report.
pub(super) fn check(
    workspace: &WorkspaceId,
    state: &Skill,
    request: &Request<'_>,
    rules: u32,
    catalogue: &Catalogue,
    report: &mut VerificationReport,
) {
    let is_of_trust = rules < SHARED_ENTRY_POINT_SINCE;
    let taken = [
        key_conflict(workspace, state, request, catalogue),
        entry_point_conflict(workspace, request, is_of_trust, catalogue),
    ];
    for message in taken.into_iter().flatten() {
        if is_of_trust {
            report.publisher_trusted = false;
            reject(report, Code::PublisherUntrusted, message);
        } else {
            reject(report, Code::ManifestInvalid, message);
        }
    }
    let remedy = if rules < LOWERING_ALLOWED_SINCE {
        Some("publish it under a different action name".to_owned())
    } else {
        lowering::unmet_requirement(workspace, state, request, catalogue)
    };
    if let Some(remedy) = remedy {
        for loss in lowered_actions(workspace, state, request, catalogue) {
            reject(report, Code::ManifestInvalid, format!("{loss}: {remedy}"));
        }
    }
}

fn reject(report: &mut VerificationReport, code: Code, message: String) {
    report.verified = false;
    report.issues.push(VerificationIssue {
        code: code.as_str().to_owned(),
        message,
    });
}

fn key_conflict(
    workspace: &WorkspaceId,
    state: &Skill,
    request: &Request<'_>,
    catalogue: &Catalogue,
) -> Option<String> {
    // The catalog may be older than the skill's own events.
    let own = state
        .installations
        .values()
        .filter(|installation| matches!(installation.outcome, Some(InstallOutcome::Installed(_))))
        .map(|installation| &installation.request.manifest.publisher.id);
    let listed = catalogue
        .versions(workspace, request.skill_key)
        .map(|skill| &skill.publisher);
    let holder = own
        .chain(listed)
        .find(|holder| **holder != request.manifest.publisher.id)?;
    Some(format!(
        "the key `{}` belongs to publisher `{holder}`, who installed it: use a different key",
        request.skill_key
    ))
}

/// Reports an entry point that another publisher's skill uses. With `is_alone`, other skills from the same
/// publisher also conflict.
fn entry_point_conflict(
    workspace: &WorkspaceId,
    request: &Request<'_>,
    is_alone: bool,
    catalogue: &Catalogue,
) -> Option<String> {
    let entry_point = &request.manifest.skill.entry_point;
    let holder = catalogue.available_skills(workspace).find(|skill| {
        skill.pin.key != *request.skill_key
            && (is_alone || skill.publisher != request.manifest.publisher.id)
            && skill.entry_point.to_string() == *entry_point
    })?;
    Some(format!(
        "the entry point `{entry_point}` is already used by `{}` from publisher `{}`: use a different name",
        holder.pin.key, holder.publisher
    ))
}

/// Describes the actions that would be evaluated more leniently than in some previously installed version. All
/// versions are compared, because an action is still the same action after a version omits it.
fn lowered_actions(
    workspace: &WorkspaceId,
    state: &Skill,
    request: &Request<'_>,
    catalogue: &Catalogue,
) -> Vec<String> {
    // A previously installed version may be reinstalled, because its content is unchanged.
    if state.installed.contains_key(request.version.as_str()) {
        return Vec::new();
    }
    let Ok(metadata) = request.manifest.skill_metadata() else {
        // The invalid metadata has already been reported.
        return Vec::new();
    };
    let listed = catalogue.versions(workspace, request.skill_key);
    let listed = listed.map(|skill| {
        (
            skill.pin.version.to_string(),
            Cow::Borrowed(&skill.metadata),
        )
    });
    // The catalog may be older than the skill's own events.
    let own = state.installations.values().filter_map(|installation| {
        let asked = &installation.request;
        let metadata = matches!(installation.outcome, Some(InstallOutcome::Installed(_)))
            .then(|| asked.manifest.skill_metadata().ok())??;
        Some((asked.version.to_string(), Cow::Owned(metadata)))
    });
    let installed: Vec<_> = listed.chain(own).collect();
    let lowered = metadata.actions.iter().filter_map(|(name, action)| {
        let (version, what) = installed.iter().find_map(|(version, metadata)| {
            let what = lost_safeguard(metadata.actions.get(name)?, action)?;
            let mut accepted = lowering::accepted_since(state, version, name);
            (!accepted.any(|lowered| lost_safeguard(&lowered, action).is_none()))
                .then_some((version, what))
        })?;
        Some(format!(
            "the action `{name}` has {what} than in the installed version `{version}`"
        ))
    });
    lowered.collect()
}

/// Describes the safeguard that an action has lost, if any.
fn lost_safeguard(before: &ActionDefinition, now: &ActionDefinition) -> Option<&'static str> {
    let has = |action: &ActionDefinition, caution: &str| {
        action.labels.iter().any(|label| label.as_str() == caution)
    };
    if now.effect < before.effect || now.risk < before.risk {
        return Some("a lower effect or risk");
    }
    let was_major = before.amount.as_ref().and_then(|it| it.decimal.as_ref());
    if was_major.is_some() && now.amount.as_ref().is_some_and(|it| it.minor.is_some()) {
        return Some("a smaller unit for its amount");
    }
    let mut cautions = RISK_LABELS.iter();
    cautions
        .any(|caution| has(before, caution) && !has(now, caution))
        .then_some("fewer protective labels")
}
