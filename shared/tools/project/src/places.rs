//! Where the paths in rules are. The host that runs the tools records that, so that every checkout gives the same rules.

use std::path::Path;

use client::{api::Api, calls, failure::Failure};
use contracts::{bundle::Bundle, operations::health::RunnerStatus, visible::VisibleInput};
use paths::{folders::Places, links};

use crate::{changes::Change, loaded::Project};

/// Other hosts may record theirs at the same time.
const ATTEMPTS_MAX: usize = 5;

/// Returns the places on this machine. There are none if no call could depend on them.
pub(crate) fn here(project: &Project, bundle: &Bundle) -> Places {
    let inputs = || {
        bundle
            .all_visible()
            .map(|it| it.1)
            .filter(|it| it.has_folders())
    };
    if inputs().next().is_none() && project.file.tools.values().all(|it| it.command.is_none()) {
        return Places::new();
    }
    let folders = inputs().flat_map(|it| it.folders().chain(&it.base));
    links::with_targets(
        &bridge::path_guard::anchors(Some(&project.root)),
        folders,
        Path::read_link,
    )
}

/// Returns the bundle as it would decide on this machine, without a pending edit. Two such bundles can be compared.
pub(crate) fn assumed(project: &Project, bundle: &Bundle) -> Bundle {
    Bundle {
        places: here(project, bundle),
        pending: None,
        ..bundle.clone()
    }
}

/// Returns a warning if the rules have relative paths, but no host has recorded where they start.
pub(crate) fn warning(bundle: &Bundle) -> Option<String> {
    let is_relative = |input: &VisibleInput| {
        input
            .allowed
            .values()
            .flatten()
            .any(|it| !it.starts_with('/'))
    };
    (bundle.places.is_empty() && bundle.visible.values().any(is_relative)).then(|| {
        "an `allow` with a relative path matches no absolute one until the tools' directory is known: apply again once the runner has started, or pass `--directory` to `apply`".to_owned()
    })
}

/// Adds the places that runners report, and describes the new ones.
pub fn add_reported(
    project: &Project,
    runners: &[RunnerStatus],
    bundle: &mut Bundle,
) -> Vec<Change> {
    let mut changes = Vec::new();
    if project.file.tools.values().all(|it| it.command.is_none()) {
        return changes;
    }
    for runner in runners {
        let mut added = Vec::new();
        for anchor in [paths::PROJECT, paths::HOME, paths::CREDENTIALS] {
            for path in runner.places.get(anchor).into_iter().flatten() {
                let is_plain = paths::argument::normalize(path, None).is_ok_and(|it| it == *path);
                if is_plain
                    && bundle
                        .places
                        .entry(anchor.to_owned())
                        .or_default()
                        .insert(path.clone())
                {
                    added.push(path.as_str());
                }
            }
        }
        if !added.is_empty() {
            let text = format!(
                "+ the paths of the runner on {}: {}",
                runner.host,
                added.join(", ")
            );
            changes.push(Change::listed(text));
        }
    }
    changes
}

/// Adds this machine's places to the active policy, unless it has them.
pub async fn record(api: &Api, project: &Project) -> Result<(), Failure> {
    let mut result = Ok(());
    for _ in 0..ATTEMPTS_MAX {
        let active = calls::policy(api, None, None).await?;
        let mut bundle = active.bundle.clone();
        for (path, own) in here(project, &active.bundle) {
            bundle.places.entry(path).or_default().extend(own);
        }
        if bundle == active.bundle {
            return Ok(());
        }
        let message = Some("Record the directory in which the tools run");
        result = match calls::activate_policy(api, bundle, Some(active.summary.hash), message).await
        {
            Ok(output) => return calls::policy(api, None, output.position).await.map(drop),
            Err(failure) if failure.status() == Some(409) => Err(failure),
            Err(failure) => return Err(failure),
        };
    }
    result
}
