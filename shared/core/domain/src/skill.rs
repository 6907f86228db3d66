//! The skill aggregate: every version of one key, and whether it was requested, installed, rejected or disabled.

use std::{collections::BTreeMap, sync::Arc};

use contracts::{
    canonical::Digest,
    event::Event,
    events::{
        RULES_VERSION,
        intake::{SkillDisabled, SkillInstallRequested},
        verifier::{SkillInstalled, SkillRejected},
    },
    facts::{Actor, facts_digest},
    ids::{InstallationId, SkillKey, SkillVersion, uuid_v5},
    manifest::{SkillManifest, VerificationReport},
    record::{Head, RecordedEvent},
    time::Timestamp,
};
use uuid::Uuid;

/// Every version of one key, folded from its events.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Skill {
    pub head: Option<Head>,
    pub installations: BTreeMap<InstallationId, Installation>,
    /// The current installation of each version.
    pub installed: BTreeMap<String, CurrentInstallation>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Installation {
    /// The version of the event that requested the installation.
    pub version: u64,
    pub request: Arc<SkillInstallRequested>,
    pub outcome: Option<InstallOutcome>,
    /// Set if the version was disabled while the request was pending. The skill is then installed disabled, because
    /// the disable command is the more recent one.
    pub disabled: Option<Arc<SkillDisabled>>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum InstallOutcome {
    Installed(Arc<SkillInstalled>),
    Rejected(Arc<SkillRejected>),
}

#[derive(Debug, Clone, PartialEq)]
pub struct CurrentInstallation {
    pub installation: InstallationId,
    pub content: Digest,
    pub disabled: Option<Arc<SkillDisabled>>,
}

/// The reason why a request was rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    #[error(
        "`{key}` `{version}` is already installed or requested with different content: publish this under a \
         new version"
    )]
    VersionConflict {
        key: SkillKey,
        version: SkillVersion,
    },
    #[error("version `{version}` of `{key}` is not installed")]
    VersionNotFound {
        key: SkillKey,
        version: SkillVersion,
    },
    #[error("`{0}` is not installed")]
    NotFound(SkillKey),
}

impl Rejection {
    pub const fn code(&self) -> &'static str {
        match self {
            Self::VersionConflict { .. } => "SKILL_VERSION_CONFLICT",
            Self::VersionNotFound { .. } | Self::NotFound(_) => "SKILL_NOT_FOUND",
        }
    }
}

impl Skill {
    pub fn fold<'a>(events: impl IntoIterator<Item = &'a RecordedEvent>) -> Self {
        events.into_iter().fold(Self::default(), Self::evolve)
    }

    /// Applies the next event. Events of other kinds of aggregates never occur here.
    #[must_use]
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "a skill's subjects contain only these events; the broker rejects others"
    )]
    pub fn evolve(mut self, recorded: &RecordedEvent) -> Self {
        match &recorded.event {
            Event::SkillInstallRequested(request) => {
                self.installations.insert(
                    request.installation_id,
                    Installation {
                        version: recorded.version(),
                        request: Arc::clone(request),
                        outcome: None,
                        disabled: None,
                    },
                );
            }
            Event::SkillInstalled(installed) => {
                if let Some(installation) = self.installations.get_mut(&installed.installation_id) {
                    self.installed.insert(
                        installed.version.to_string(),
                        CurrentInstallation {
                            installation: installed.installation_id,
                            content: content_digest(&installation.request.manifest),
                            disabled: installation.disabled.clone(),
                        },
                    );
                    installation.outcome = Some(InstallOutcome::Installed(Arc::clone(installed)));
                }
            }
            Event::SkillRejected(rejected) => {
                if let Some(installation) = self.installations.get_mut(&rejected.installation_id) {
                    installation.outcome = Some(InstallOutcome::Rejected(Arc::clone(rejected)));
                }
            }
            Event::SkillDisabled(disabled) => {
                for installation in self.installations.values_mut() {
                    let version = &installation.request.version;
                    let named = disabled.version.as_ref();
                    if installation.outcome.is_none() && named.is_none_or(|named| named == version)
                    {
                        installation
                            .disabled
                            .get_or_insert_with(|| Arc::clone(disabled));
                    }
                }
                for (version, current) in &mut self.installed {
                    let named = disabled.version.as_ref();
                    if named.is_none_or(|named| named.as_str() == version) {
                        current.disabled.get_or_insert_with(|| Arc::clone(disabled));
                    }
                }
            }
            _ => {}
        }
        self.head = Some(recorded.head());
        self
    }

    /// Returns the requests that the verifier has not decided yet, oldest first.
    pub fn pending_requests(&self) -> impl Iterator<Item = &SkillInstallRequested> {
        self.installations_in_order(|installation| installation.outcome.is_none())
            .into_iter()
            .map(|installation| installation.request.as_ref())
    }

    /// Returns the matching installations, oldest first.
    pub fn installations_in_order(
        &self,
        matches: impl Fn(&Installation) -> bool,
    ) -> Vec<&Installation> {
        let mut installations: Vec<_> = self
            .installations
            .values()
            .filter(|it| matches(it))
            .collect();
        installations.sort_by_key(|installation| installation.version);
        installations
    }
}

/// Returns the key for one part of a skill that is too large for a single manifest: `shop`, `shop-part2` and so on.
pub fn part_key(key: &SkillKey, number: usize) -> String {
    match number {
        1 => key.to_string(),
        _ => format!("{key}-part{number}"),
    }
}

/// Returns the part number, if `part` is the key of an additional part of `key`.
pub fn part_number(key: &SkillKey, part: &str) -> Option<usize> {
    let number = part.strip_prefix(key.as_str())?.strip_prefix("-part")?;
    number.parse().ok()
}

/// A submitted installation request.
#[derive(Debug, Clone, PartialEq)]
pub struct InstallRequest {
    pub key: SkillKey,
    pub version: SkillVersion,
    pub artifact_digest: String,
    pub manifest: SkillManifest,
    /// The justification for declaring a lower effect or risk than an installed version.
    pub lowering_reason: Option<String>,
    pub by: Actor,
}

/// Returns the digest of a manifest's content, excluding its signature.
fn content_digest(manifest: &SkillManifest) -> Digest {
    let unsigned = SkillManifest {
        signature: None,
        ..manifest.clone()
    };
    facts_digest(&unsigned)
}

/// Requests an installation. Returns the events and the ID of the installation to wait for. Appends nothing if the
/// same content is already installed or pending. Content that was rejected before is requested again.
pub fn request_install(
    skill: &Skill,
    install: &InstallRequest,
    now: Timestamp,
) -> Result<(Vec<Event>, InstallationId), Rejection> {
    let digest = content_digest(&install.manifest);
    let of_version = |installation: &&Installation| {
        installation.outcome.is_none() && installation.request.version == install.version
    };
    let mut requested = skill.installations.values().filter(of_version);
    let current = skill.installed.get(install.version.as_str());
    let other_content = current.is_some_and(|current| current.content != digest)
        || requested.any(|installation| content_digest(&installation.request.manifest) != digest);
    if other_content {
        return Err(Rejection::VersionConflict {
            key: install.key.clone(),
            version: install.version.clone(),
        });
    }
    // Only an identical request reuses the earlier result. The same content with a different signature or artifact
    // must be verified again.
    let manifest_digest = facts_digest(&install.manifest);
    let same = |installation: &&Installation| {
        installation.request.version == install.version
            && facts_digest(&installation.request.manifest) == manifest_digest
            && installation.request.artifact_digest == install.artifact_digest
    };
    let active = current
        .filter(|current| current.disabled.is_none())
        .and_then(|current| skill.installations.get(&current.installation))
        .filter(same);
    let pending = skill
        .installations
        .values()
        .filter(|installation| installation.outcome.is_none())
        .find(same);
    if let Some(requested) = active.or(pending) {
        return Ok((Vec::new(), requested.request.installation_id));
    }
    let id = installation_id(skill, install, &digest);
    let event = SkillInstallRequested {
        installation_id: id,
        skill_key: install.key.clone(),
        version: install.version.clone(),
        artifact_digest: install.artifact_digest.clone(),
        manifest: install.manifest.clone(),
        lowering_reason: install.lowering_reason.clone(),
        by: install.by.clone(),
        requested_at: now,
        rules: RULES_VERSION,
    };
    Ok((vec![event.into()], id))
}

fn installation_id(skill: &Skill, install: &InstallRequest, content: &Digest) -> InstallationId {
    /// A project-specific namespace, generated randomly once.
    const NAMESPACE: Uuid = Uuid::from_u128(0x3b5a_97b4_6e2f_4c02_9d15_77c3_0a4e_6b88);
    let number = skill.installations.len();
    let name = format!("{}\n{}\n{content}\n{number}", install.key, install.version);
    InstallationId::of(uuid_v5(&NAMESPACE, name.as_bytes()))
}

/// Disables one version or all versions. Appends nothing if they are already disabled.
pub fn disable(
    skill: &Skill,
    key: &SkillKey,
    version: Option<&SkillVersion>,
    by: &Actor,
    reason: Option<&str>,
    now: Timestamp,
) -> Result<Vec<Event>, Rejection> {
    let named: Vec<&CurrentInstallation> = skill
        .installed
        .iter()
        .filter(|(installed, _)| version.is_none_or(|version| version.as_str() == *installed))
        .map(|(_, current)| current)
        .collect();
    if named.is_empty() {
        return Err(match version {
            Some(version) => Rejection::VersionNotFound {
                key: key.clone(),
                version: version.clone(),
            },
            None => Rejection::NotFound(key.clone()),
        });
    }
    if named.iter().all(|current| current.disabled.is_some()) {
        return Ok(Vec::new());
    }
    Ok(vec![
        SkillDisabled {
            skill_key: key.clone(),
            version: version.cloned(),
            by: by.clone(),
            reason: reason.map(str::to_owned),
            disabled_at: now,
            rules: RULES_VERSION,
        }
        .into(),
    ])
}

/// The verifier's findings about a request.
#[derive(Debug, Clone, PartialEq)]
pub struct VerificationResult {
    pub report: VerificationReport,
    pub manifest_digest: Option<Digest>,
    pub trust_digest: Digest,
    /// The sequence of the catalog whose trust document was used.
    pub catalogue: u64,
}

/// Returns the verifier's decision on `request`, or nothing if it was already decided.
pub fn decide_installation(
    skill: &Skill,
    request: &SkillInstallRequested,
    checked: VerificationResult,
    now: Timestamp,
) -> Vec<Event> {
    let is_decided = skill
        .installations
        .get(&request.installation_id)
        .is_none_or(|installation| installation.outcome.is_some());
    if is_decided {
        return Vec::new();
    }
    let publisher = &request.manifest.publisher;
    if checked.report.verified {
        return vec![
            SkillInstalled {
                installation_id: request.installation_id,
                skill_key: request.skill_key.clone(),
                version: request.version.clone(),
                installed_at: now,
                publisher: Some(publisher.id.clone()),
                provenance: Some(publisher.provenance.clone()),
                manifest_digest: checked.manifest_digest,
                trust_digest: checked.trust_digest,
                report: checked.report,
                catalogue: checked.catalogue,
                rules: RULES_VERSION,
            }
            .into(),
        ];
    }
    let codes: Vec<&str> = checked
        .report
        .issues
        .iter()
        .map(|issue| issue.code.as_str())
        .collect();
    vec![
        SkillRejected {
            installation_id: request.installation_id,
            skill_key: request.skill_key.clone(),
            version: Some(request.version.clone()),
            rejected_at: now,
            reason: codes.join(", "),
            provenance: Some(publisher.provenance.clone()),
            manifest_digest: checked.manifest_digest,
            issues: Some(checked.report.issues.clone()),
            trust_digest: checked.trust_digest,
            report: checked.report,
            catalogue: checked.catalogue,
            rules: RULES_VERSION,
        }
        .into(),
    ]
}
