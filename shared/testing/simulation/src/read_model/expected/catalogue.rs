//! The expected rows for skills and policies.

use std::collections::BTreeMap;

use contracts::{
    event::Event,
    events::{
        intake::SkillInstallRequested,
        verifier::{SkillInstalled, SkillRejected},
    },
    ids::WorkspaceId,
    record::RecordedEvent,
    subject::AggregateId,
};
use domain::catalogue::Catalogue;

use crate::read_model::{
    difference::Difference,
    rows::{ExpectedCell, Rows, integer, optional, text},
};

pub fn add_builtin_rows(skills: &mut Rows) {
    let global = WorkspaceId::global();
    let catalogue = Catalogue::empty();
    for skill in catalogue.skills(&global) {
        let pin = &skill.pin;
        skills.insert(
            [text(&global), text(&pin.key), text(&pin.version)],
            [
                integer(0),
                text("installed"),
                text(&skill.publisher),
                text(&skill.provenance),
                text(&pin.digest),
                super::Cell::Null,
            ],
        );
    }
}

/// A request to install a skill, and its outcome.
struct Request<'a> {
    event: &'a SkillInstallRequested,
    version: u64,
    outcome: Option<InstallOutcome<'a>>,
    disabled: bool,
}

#[derive(Clone, Copy)]
enum InstallOutcome<'a> {
    Installed(&'a SkillInstalled),
    Rejected(&'a SkillRejected),
}

impl Request<'_> {
    fn is_installed(&self) -> bool {
        matches!(self.outcome, Some(InstallOutcome::Installed(_)))
    }
}

/// Adds a row for each version of a skill, describing its latest installation or, if there was none, its latest
/// request.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "a skill's subjects contain only these events"
)]
pub fn add_skill_rows(id: &AggregateId, events: &[&RecordedEvent], skills: &mut Rows) {
    let mut requests: Vec<Request<'_>> = Vec::new();
    // Maps each version to the index of its most recent successful installation request.
    let mut latest_installed: BTreeMap<&str, usize> = BTreeMap::new();
    for recorded in events {
        match &recorded.event {
            Event::SkillInstallRequested(event) => requests.push(Request {
                event,
                version: recorded.version(),
                outcome: None,
                disabled: false,
            }),
            Event::SkillInstalled(event) => {
                let matching = requests
                    .iter_mut()
                    .enumerate()
                    .find(|(_, it)| it.event.installation_id == event.installation_id);
                if let Some((index, request)) = matching {
                    request.outcome = Some(InstallOutcome::Installed(event));
                    latest_installed.insert(event.version.as_str(), index);
                }
            }
            Event::SkillRejected(event) => {
                let matching = requests
                    .iter_mut()
                    .find(|it| it.event.installation_id == event.installation_id);
                if let Some(request) = matching {
                    request.outcome = Some(InstallOutcome::Rejected(event));
                }
            }
            Event::SkillDisabled(event) => {
                let affected = requests.iter_mut().filter(|request| {
                    let version = event.version.as_ref();
                    version.is_none_or(|version| *version == request.event.version)
                });
                for request in affected {
                    // Disabling a skill does not affect a request that was already rejected.
                    request.disabled |= request.outcome.is_none() || request.is_installed();
                }
            }
            _ => {}
        }
    }
    let mut latest: BTreeMap<&str, &Request<'_>> = BTreeMap::new();
    for request in &requests {
        latest.insert(request.event.version.as_str(), request);
    }
    for (version, index) in latest_installed {
        if let Some(request) = requests.get(index) {
            latest.insert(version, request);
        }
    }
    for (version, request) in latest {
        let manifest = &request.event.manifest;
        let (status, digest, at) = match request.outcome {
            None => ("requested", None, None),
            Some(InstallOutcome::Rejected(it)) => ("rejected", it.manifest_digest, None),
            Some(InstallOutcome::Installed(it)) if request.disabled => {
                ("disabled", it.manifest_digest, Some(it.installed_at))
            }
            Some(InstallOutcome::Installed(it)) => {
                ("installed", it.manifest_digest, Some(it.installed_at))
            }
        };
        skills.insert(
            [
                text(id.workspace()),
                text(&request.event.skill_key),
                text(version),
            ],
            [
                integer(request.version),
                text(status),
                text(&manifest.publisher.id),
                text(&manifest.publisher.provenance),
                optional(digest.as_ref(), text),
                optional(at, |at| integer(at.as_millis())),
            ],
        );
    }
}

/// Adds a row for each policy activation request. Its status comes from the first decision on that bundle, unless
/// the same bundle was requested again before that decision.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "a policy's subjects contain only these events"
)]
pub fn add_policy_rows(
    id: &AggregateId,
    events: &[&RecordedEvent],
    policies: &mut Rows,
) -> Result<(), Difference> {
    for (index, recorded) in events.iter().enumerate() {
        let Event::PolicyActivationRequested(request) = &recorded.event else {
            continue;
        };
        let mut later = events.iter().skip(index + 1).map(|it| &it.event);
        let decision = later.find(|event| match event {
            Event::PolicyActivationRequested(repeated) => repeated.hash == request.hash,
            Event::PolicyActivated(it) => it.hash == request.hash,
            Event::PolicyRefused(it) => it.hash == request.hash,
            _ => false,
        });
        let none = serde_json::json!([]);
        let (status, findings, decided_at, replaced) = match decision {
            Some(Event::PolicyActivated(it)) => {
                let next = later.find_map(|event| match event {
                    Event::PolicyActivated(next) => Some(next.activated_at),
                    _ => None,
                });
                let status = next.map_or("active", |_| "replaced");
                (status, none, Some(it.activated_at), next)
            }
            Some(Event::PolicyRefused(it)) => {
                let findings = serde_json::to_value(&it.findings)?;
                ("refused", findings, Some(it.refused_at), None)
            }
            Some(_) | None => ("requested", none, None, None),
        };
        policies.insert(
            [text(id.workspace()), integer(recorded.version())],
            vec![
                text(&request.hash).into(),
                text(status).into(),
                ExpectedCell::Json(serde_json::to_value(&request.bundle)?),
                ExpectedCell::Json(findings),
                integer(request.requested_at.as_millis()).into(),
                text(&request.by.id).into(),
                optional(decided_at, |at| integer(at.as_millis())).into(),
                optional(replaced, |at| integer(at.as_millis())).into(),
                optional(request.message.as_deref(), text).into(),
            ],
        );
    }
    Ok(())
}
