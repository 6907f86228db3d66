//! Protects installed skills from a new installation, which must not take a key or entry point that another
//! publisher owns, or weaken the safeguards that an earlier version declares.

mod lowering;

use std::{borrow::Cow, collections::BTreeSet};

use contracts::{
    ids::WorkspaceId,
    manifest::{ActionDefinition, VerificationIssue, VerificationReport},
    pointer::tokens,
};
use domain::{
    catalogue::Catalogue,
    skill::{InstallOutcome, Skill},
};
use serde_json::Value;
use skills::{manifest_error::Code, verify::Request};

use crate::facts::RISK_LABELS;

/// The first version of the verification rules under which a publisher may use one entry point for several skills.
/// From this version on, using another publisher's skill key or entry point is a manifest error and does not affect
/// whether the publisher is trusted.
const SHARED_ENTRY_POINT_SINCE: u32 = 2;

/// The first version of the verification rules under which administrators can lower the effect of an action.
const LOWERING_ALLOWED_SINCE: u32 = 3;

/// The first version under which an issue states whether it is such a lowering.
const LOWERING_MARKED_SINCE: u32 = 5;

/// Checks the request for conflicts with installed skills and for weakened safeguards, and adds any issues to
/// `report`.
pub(super) fn check(
    workspace: &WorkspaceId,
    state: &Skill,
    request: &Request<'_>,
    rules: u32,
    catalogue: &Catalogue,
    report: &mut VerificationReport,
) {
    let uses_legacy_rules = rules < SHARED_ENTRY_POINT_SINCE;
    let conflicts = [
        key_conflict(workspace, state, request, catalogue),
        entry_point_conflict(workspace, request, uses_legacy_rules, catalogue),
    ];
    for message in conflicts.into_iter().flatten() {
        if uses_legacy_rules {
            report.publisher_trusted = false;
            reject(report, issue(Code::PublisherUntrusted, message));
        } else {
            reject(report, issue(Code::ManifestInvalid, message));
        }
    }
    let remedy = if rules < LOWERING_ALLOWED_SINCE {
        Some("publish it under a different action name".to_owned())
    } else {
        lowering::unmet_requirement(workspace, state, request, catalogue)
    };
    if let Some(remedy) = remedy {
        for loss in lowered_actions(workspace, state, request, catalogue) {
            let lowering = VerificationIssue {
                is_lowering: rules >= LOWERING_MARKED_SINCE,
                ..issue(Code::ManifestInvalid, format!("{loss}: {remedy}"))
            };
            reject(report, lowering);
        }
    }
}

fn issue(code: Code, message: String) -> VerificationIssue {
    VerificationIssue {
        code: code.as_str().to_owned(),
        message,
        is_lowering: false,
    }
}

fn reject(report: &mut VerificationReport, issue: VerificationIssue) {
    report.verified = false;
    report.issues.push(issue);
}

fn key_conflict(
    workspace: &WorkspaceId,
    state: &Skill,
    request: &Request<'_>,
    catalogue: &Catalogue,
) -> Option<String> {
    // Check `state` as well as the catalog, which may not contain the latest installations yet.
    let own = state
        .installations
        .values()
        .filter(|installation| matches!(installation.outcome, Some(InstallOutcome::Installed(_))))
        .map(|installation| &installation.request.manifest.publisher.id);
    let listed = catalogue
        .versions(workspace, request.skill_key)
        .map(|skill| &skill.publisher);
    let owner = own
        .chain(listed)
        .find(|owner| **owner != request.manifest.publisher.id)?;
    Some(format!(
        "the key `{}` belongs to publisher `{owner}`, who installed it: use a different key",
        request.skill_key
    ))
}

/// Reports a conflict if another publisher's skill uses the same entry point. If `is_exclusive` is set, other
/// skills from the same publisher also conflict.
fn entry_point_conflict(
    workspace: &WorkspaceId,
    request: &Request<'_>,
    is_exclusive: bool,
    catalogue: &Catalogue,
) -> Option<String> {
    let entry_point = &request.manifest.skill.entry_point;
    let owner = catalogue.available_skills(workspace).find(|skill| {
        skill.pin.key != *request.skill_key
            && (is_exclusive || skill.publisher != request.manifest.publisher.id)
            && skill.entry_point != compiler::skills::EntryPoint::Caller
            && skill.entry_point.to_string() == *entry_point
    })?;
    Some(format!(
        "the entry point `{entry_point}` is already used by `{}` from publisher `{}`: use a different name",
        owner.pin.key, owner.publisher
    ))
}

/// Describes the actions that would be evaluated more leniently than in some previously installed version. All
/// versions are compared, so that removing an action in one version and adding it back later cannot bypass the
/// check.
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
    let listed = listed.map(|skill| (skill.pin.version.as_str(), Cow::Borrowed(&skill.metadata)));
    // Check `state` as well as the catalog, which may not contain the latest installations yet.
    let in_workspace = catalogue
        .skills(workspace)
        .filter(|it| it.pin.key == *request.skill_key);
    let known: BTreeSet<&str> = in_workspace.map(|it| it.pin.version.as_str()).collect();
    let own = state.installations.values().filter_map(|installation| {
        let install_request = &installation.request;
        // Parsing every earlier manifest again would make each installation slower than the last.
        if known.contains(install_request.version.as_str()) {
            return None;
        }
        let metadata = matches!(installation.outcome, Some(InstallOutcome::Installed(_)))
            .then(|| install_request.manifest.skill_metadata().ok())??;
        Some((install_request.version.as_str(), Cow::Owned(metadata)))
    });
    let installed: Vec<_> = listed.chain(own).collect();
    let lowered = metadata.actions.iter().filter_map(|(name, action)| {
        let (version, safeguard) = installed.iter().find_map(|(version, metadata)| {
            let safeguard = lost_safeguard(metadata.actions.get(name)?, action)?;
            let mut accepted = lowering::accepted_since(state, version, name);
            (!accepted.any(|lowered| lost_safeguard(&lowered, action).is_none()))
                .then_some((version, safeguard))
        })?;
        Some(format!(
            "the action `{name}` has {safeguard} than in the installed version `{version}`"
        ))
    });
    lowered.collect()
}

/// Returns whether an action's amount ignores a field that it used to add or to treat as unknown, although the inputs
/// still have that field.
fn overlooks_money(before: &ActionDefinition, now: &ActionDefinition) -> bool {
    let Some(old) = &before.amount else {
        return false;
    };
    let Some(new) = &now.amount else {
        return false;
    };
    let schema = now.input.to_string();
    let is_input = |name: &String| schema.contains(&format!("{}:", Value::from(name.as_str())));
    let counted: BTreeSet<String> = new.pointers().flat_map(|it| tokens(it)).collect();
    let is_overlooked =
        |name: &String| is_input(name) && !counted.contains(name) && !new.unknown_if.contains(name);
    let added = old.plus.iter().flat_map(|it| [&it.minor, &it.decimal]);
    let mut added = added.flatten().flat_map(|it| tokens(it));
    added.any(|name| is_overlooked(&name)) || old.unknown_if.iter().any(is_overlooked)
}

/// Describes the safeguard that an action has lost, if any.
fn lost_safeguard(before: &ActionDefinition, now: &ActionDefinition) -> Option<&'static str> {
    let has = |action: &ActionDefinition, risk_label: &str| {
        action
            .labels
            .iter()
            .any(|label| label.as_str() == risk_label)
    };
    if now.effect < before.effect || now.risk < before.risk {
        return Some("a lower effect or risk");
    }
    let was_major = before.amount.as_ref().and_then(|it| it.decimal.as_ref());
    if was_major.is_some() && now.amount.as_ref().is_some_and(|it| it.minor.is_some()) {
        return Some("a smaller unit for its amount");
    }
    if overlooks_money(before, now) {
        return Some("fewer money fields in its amount");
    }
    let mut risk_labels = RISK_LABELS.iter();
    risk_labels
        .any(|risk_label| has(before, risk_label) && !has(now, risk_label))
        .then_some("fewer protective labels")
}
