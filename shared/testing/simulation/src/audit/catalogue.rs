//! The state of the catalog at each sequence, and the time of each change.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    bundle::Trust,
    canonical::Digest,
    event::Event,
    ids::{ActionName, InstallationId, Pin, SkillKey, SkillVersion, WorkspaceId},
    manifest::{DeclaredRisk, Effect, SkillManifest},
    plan::RiskTier,
    record::RecordedEvent,
    time::Timestamp,
};

use super::{
    rule::{Check, Rule, ensure, require, violated},
    step::is_builtin,
};

#[derive(Default)]
pub(super) struct Catalogue {
    /// The time at which each sequence was stored.
    stored_at: Vec<(Timestamp, u64)>,
    policies: BTreeMap<WorkspaceId, Policies>,
    skills: BTreeMap<(WorkspaceId, SkillKey), Vec<SkillVersionState>>,
    requested: BTreeMap<(WorkspaceId, InstallationId), PendingInstallation>,
    /// The risk tier of each action of the installed skills, as the publisher declares it.
    declared: BTreeMap<(WorkspaceId, SkillKey, SkillVersion), BTreeMap<ActionName, RiskTier>>,
}

#[derive(Default)]
struct Policies {
    /// The bundles whose activation is pending, each with the digest of its trust configuration.
    requested: BTreeMap<Digest, Digest>,
    /// The activated bundles, in the order of their sequences.
    active: Vec<ActiveBundle>,
}

struct ActiveBundle {
    sequence: u64,
    hash: Digest,
    trust: Digest,
}

/// The state of a skill version, starting at a sequence.
struct SkillVersionState {
    sequence: u64,
    version: SkillVersion,
    digest: Option<Digest>,
    enabled: bool,
}

struct PendingInstallation {
    /// The oldest catalog position that the decision on this installation may use.
    min_catalogue: u64,
    key: SkillKey,
    version: SkillVersion,
    /// True if the skill was disabled while the request was pending, in which case it is installed as disabled.
    disabled: bool,
    /// The risk tier of each action, as the manifest declares it.
    declared: BTreeMap<ActionName, RiskTier>,
}

/// The catalog state that decides whether a step may start: the active policy, and whether the skill is enabled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Facts {
    pub policy: Option<Digest>,
    pub enabled: bool,
}

impl Catalogue {
    pub fn end(&self) -> u64 {
        self.stored_at.last().map_or(0, |(_, sequence)| *sequence)
    }

    /// Returns the last sequence that was definitely stored before a given time.
    pub fn last_sequence_before(&self, time: Timestamp) -> u64 {
        let stored = self.stored_at.partition_point(|(at, _)| *at < time);
        let last = stored.checked_sub(1).and_then(|at| self.stored_at.get(at));
        last.map_or(0, |(_, sequence)| *sequence)
    }

    pub fn policy(&self, workspace: &WorkspaceId, sequence: u64) -> Option<Digest> {
        self.active(workspace, sequence).map(|active| active.hash)
    }

    fn active(&self, workspace: &WorkspaceId, sequence: u64) -> Option<&ActiveBundle> {
        let active = &self.policies.get(workspace)?.active;
        active.iter().rfind(|active| active.sequence <= sequence)
    }

    pub fn enabled(&self, workspace: &WorkspaceId, pin: &Pin, sequence: u64) -> bool {
        let global = WorkspaceId::global();
        let own = [workspace, &global]
            .into_iter()
            .find_map(|owner| self.enabled_for_owner(owner, pin, sequence));
        own.unwrap_or_else(|| is_builtin(pin))
    }

    fn enabled_for_owner(&self, owner: &WorkspaceId, pin: &Pin, sequence: u64) -> Option<bool> {
        let versions = self.skills.get(&(owner.clone(), pin.key.clone()))?;
        let last = versions
            .iter()
            .rfind(|it| it.sequence <= sequence && it.version == pin.version)?;
        (last.digest == Some(pin.digest)).then_some(last.enabled)
    }

    /// Returns the risk tier that the publisher declares for an action, ignoring policy.
    pub fn declared_tier(
        &self,
        workspace: &WorkspaceId,
        pin: &Pin,
        action: &ActionName,
    ) -> Check<RiskTier> {
        if is_builtin(pin) {
            return Ok(RiskTier::Low);
        }
        let global = WorkspaceId::global();
        let declared = [workspace, &global].into_iter().find_map(|owner| {
            let of = (owner.clone(), pin.key.clone(), pin.version.clone());
            self.declared.get(&of)?.get(action)
        });
        require(declared.copied(), Rule::PlanMismatch, || {
            format!("no installed skill `{pin}` has the action `{action}`")
        })
    }

    pub fn was_activated(&self, workspace: &WorkspaceId, hash: Digest) -> bool {
        let policies = self.policies.get(workspace);
        policies.is_some_and(|policies| policies.active.iter().any(|it| it.hash == hash))
    }

    /// Returns whether a skill version was enabled after each of its changes. Empty if it was never installed.
    pub fn enabled_history(
        &self,
        workspace: &WorkspaceId,
        key: &SkillKey,
        version: &SkillVersion,
    ) -> Vec<bool> {
        let states = self.skills.get(&(workspace.clone(), key.clone()));
        let states = states
            .into_iter()
            .flatten()
            .filter(|it| it.version == *version);
        states.map(|it| it.enabled).collect()
    }

    pub fn facts(&self, workspace: &WorkspaceId, pin: &Pin, sequence: u64) -> Facts {
        Facts {
            policy: self.policy(workspace, sequence),
            enabled: self.enabled(workspace, pin, sequence),
        }
    }

    /// Returns whether the [`Facts`] at `sequence` were also current at some time between `since` and `until`.
    pub fn is_current_between(
        &self,
        workspace: &WorkspaceId,
        pin: &Pin,
        sequence: u64,
        (since, until): (Timestamp, Timestamp),
    ) -> bool {
        let decided = self.facts(workspace, pin, sequence);
        (self.last_sequence_before(since)..=self.last_sequence_before(until.plus_ms(1)))
            .any(|sequence| self.facts(workspace, pin, sequence) == decided)
    }

    /// Checks that the catalog position recorded in an event exists and is at least `least`.
    pub fn check_fresh(
        &self,
        specified: u64,
        least: u64,
        describe: impl FnOnce() -> String,
    ) -> Check {
        let end = self.end();
        ensure((least..=end).contains(&specified), Rule::StaleFacts, || {
            let event = describe();
            format!("{event} specifies catalog position {specified}, expected {least} to {end}")
        })
    }

    pub fn check_policy(
        &self,
        workspace: &WorkspaceId,
        sequence: u64,
        specified: Option<Digest>,
    ) -> Check {
        let active = self.policy(workspace, sequence);
        ensure(specified == active, Rule::OtherPolicy, || {
            format!(
                "a verdict at position {sequence} specifies policy {specified:?}, expected {active:?}"
            )
        })
    }

    /// Checks that no installation or activation is still pending.
    pub fn check_decided(&self) -> Check {
        if let Some(PendingInstallation { key, version, .. }) = self.requested.values().next() {
            let detail = format!("the installation of `{key}` {version} is still pending");
            return violated(Rule::NeverEnded, detail);
        }
        let mut pending = self.policies.values().flat_map(|it| it.requested.keys());
        if let Some(hash) = pending.next() {
            let detail = format!("the activation of {hash} is still pending");
            return violated(Rule::NeverEnded, detail);
        }
        Ok(())
    }

    pub fn apply(&mut self, at: Timestamp, sequence: u64, recorded: &RecordedEvent) -> Check {
        self.stored_at.push((at, sequence));
        let workspace = recorded.subject.aggregate.workspace();
        #[expect(
            clippy::wildcard_enum_match_arm,
            reason = "other events only occupy a position; holds are tracked separately"
        )]
        match &recorded.event {
            Event::SkillInstallRequested(event) => {
                let request = PendingInstallation {
                    min_catalogue: self.last_sequence_before(at),
                    key: event.skill_key.clone(),
                    version: event.version.clone(),
                    disabled: false,
                    declared: declared_tiers(&event.manifest),
                };
                let id = (workspace.clone(), event.installation_id);
                self.requested.insert(id, request);
                Ok(())
            }
            Event::SkillInstalled(event) => {
                let request = self.take_pending_installation(workspace, event.installation_id)?;
                check_matches_request(&request, &event.skill_key, Some(&event.version))?;
                self.check_evaluation(workspace, &request, event.catalogue, event.trust_digest)?;
                let of = (
                    workspace.clone(),
                    request.key.clone(),
                    request.version.clone(),
                );
                self.declared.insert(of, request.declared);
                let key = (workspace.clone(), request.key);
                self.skills.entry(key).or_default().push(SkillVersionState {
                    sequence,
                    version: request.version,
                    digest: event.manifest_digest,
                    enabled: !request.disabled,
                });
                Ok(())
            }
            Event::SkillRejected(event) => {
                let request = self.take_pending_installation(workspace, event.installation_id)?;
                check_matches_request(&request, &event.skill_key, event.version.as_ref())?;
                self.check_evaluation(workspace, &request, event.catalogue, event.trust_digest)
            }
            Event::SkillDisabled(event) => {
                self.disable(
                    workspace,
                    sequence,
                    &event.skill_key,
                    event.version.as_ref(),
                );
                Ok(())
            }
            Event::PolicyActivationRequested(event) => {
                let policies = self.policies.entry(workspace.clone()).or_default();
                let trust = event.bundle.trust.digest();
                policies.requested.insert(event.hash, trust);
                Ok(())
            }
            Event::PolicyActivated(event) => {
                let trust = self.take_pending_activation(workspace, event.hash)?;
                let policies = self.policies.entry(workspace.clone()).or_default();
                policies.active.push(ActiveBundle {
                    sequence,
                    hash: event.hash,
                    trust,
                });
                Ok(())
            }
            Event::PolicyRefused(event) => self
                .take_pending_activation(workspace, event.hash)
                .map(drop),
            _ => Ok(()),
        }
    }

    fn take_pending_installation(
        &mut self,
        workspace: &WorkspaceId,
        id: InstallationId,
    ) -> Check<PendingInstallation> {
        let request = self.requested.remove(&(workspace.clone(), id));
        require(request, Rule::WrongState, || {
            format!("installation {id} was decided without a request")
        })
    }

    fn take_pending_activation(&mut self, workspace: &WorkspaceId, hash: Digest) -> Check<Digest> {
        let policies = self.policies.get_mut(workspace);
        let trust = policies.and_then(|policies| policies.requested.remove(&hash));
        require(trust, Rule::WrongState, || {
            format!("policy {hash} was decided without a request")
        })
    }

    /// Checks that an installation was evaluated against a catalog no older than the request, with the trust
    /// configuration that was active at that position.
    fn check_evaluation(
        &self,
        workspace: &WorkspaceId,
        request: &PendingInstallation,
        catalogue: u64,
        trust: Digest,
    ) -> Check {
        self.check_fresh(catalogue, request.min_catalogue, || {
            format!("the decision on `{}` {}", request.key, request.version)
        })?;
        let active = self.active(workspace, catalogue);
        let expected = active.map_or_else(|| Trust::default().digest(), |active| active.trust);
        ensure(trust == expected, Rule::OtherPolicy, || {
            format!(
                "`{}` {} was verified against trust {trust} at position {catalogue}, expected {expected}",
                request.key, request.version
            )
        })
    }

    fn disable(
        &mut self,
        workspace: &WorkspaceId,
        sequence: u64,
        key: &SkillKey,
        version: Option<&SkillVersion>,
    ) {
        let specified = |it: &SkillVersion| version.is_none_or(|version| version == it);
        for ((owner, _), request) in &mut self.requested {
            request.disabled |=
                owner == workspace && request.key == *key && specified(&request.version);
        }
        let Some(versions) = self.skills.get_mut(&(workspace.clone(), key.clone())) else {
            return;
        };
        let known: BTreeSet<SkillVersion> = versions.iter().map(|it| it.version.clone()).collect();
        for version in known.into_iter().filter(|version| specified(version)) {
            let last = versions.iter().rfind(|it| it.version == version);
            let digest = last.and_then(|last| last.digest);
            versions.push(SkillVersionState {
                sequence,
                version,
                digest,
                enabled: false,
            });
        }
    }
}

fn declared_tiers(manifest: &SkillManifest) -> BTreeMap<ActionName, RiskTier> {
    let metadata = manifest.skill_metadata().unwrap_or_default();
    let actions = metadata.actions.into_iter();
    actions
        .map(|(name, action)| {
            let of_effect = match action.effect {
                Effect::Read | Effect::Write => RiskTier::Low,
                Effect::External | Effect::Money => RiskTier::Medium,
                Effect::Irreversible => RiskTier::High,
            };
            let declared = match action.risk {
                DeclaredRisk::Low => RiskTier::Low,
                DeclaredRisk::Medium => RiskTier::Medium,
                DeclaredRisk::High => RiskTier::High,
            };
            (name, of_effect.max(declared))
        })
        .collect()
}

fn check_matches_request(
    request: &PendingInstallation,
    key: &SkillKey,
    version: Option<&SkillVersion>,
) -> Check {
    let same = request.key == *key && version.is_none_or(|version| request.version == *version);
    ensure(same, Rule::WrongState, || {
        format!(
            "the decision is for `{key}` {version:?} and the request was for `{}` {}",
            request.key, request.version
        )
    })
}
