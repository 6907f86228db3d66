//! The state of the catalog at each sequence, and the time of each change.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    bundle::Trust,
    canonical::Digest,
    event::Event,
    ids::{ActionName, InstallationId, Pin, SkillKey, SkillVersion, WorkspaceId},
    manifest::{DeclaredRisk, Effect, SkillManifest},
    plan::RiskTier,
    record::Recorded,
    time::Timestamp,
};

use super::{
    promise::Promise,
    rule::{Check, Rule, ensure},
    step::is_builtin,
};

#[derive(Default)]
pub(super) struct Catalogue {
    /// The time at which each sequence was stored.
    instants: Vec<(Timestamp, u64)>,
    policies: BTreeMap<WorkspaceId, Policies>,
    skills: BTreeMap<(WorkspaceId, SkillKey), Vec<Standing>>,
    requested: BTreeMap<(WorkspaceId, InstallationId), Requested>,
    /// The risk tier of each action of the installed skills, as the publisher declares it.
    declared: BTreeMap<(WorkspaceId, SkillKey, SkillVersion), BTreeMap<ActionName, RiskTier>>,
}

#[derive(Default)]
struct Policies {
    /// The bundles whose activation is pending, each with the digest of its trust configuration.
    requested: BTreeMap<Digest, Digest>,
    /// The activated bundles, in the order of their sequences.
    active: Vec<Active>,
}

struct Active {
    sequence: u64,
    hash: Digest,
    trust: Digest,
}

/// The state of a skill version, starting at a sequence.
struct Standing {
    sequence: u64,
    version: SkillVersion,
    digest: Option<Digest>,
    enabled: bool,
}

struct Requested {
    /// The minimum catalog position for the response.
    asked: u64,
    key: SkillKey,
    version: SkillVersion,
    /// True if the skill was disabled while the request was pending. The later event takes precedence.
    disabled: bool,
    /// The risk tier of each action, as the manifest declares it.
    declared: BTreeMap<ActionName, RiskTier>,
}

/// The facts on which a start is decided.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Facts {
    pub policy: Option<Digest>,
    pub enabled: bool,
}

impl Catalogue {
    pub fn end(&self) -> u64 {
        self.instants.last().map_or(0, |(_, sequence)| *sequence)
    }

    /// Returns the last sequence that was definitely stored before a given time.
    pub fn before(&self, instant: Timestamp) -> u64 {
        let stored = self.instants.partition_point(|(at, _)| *at < instant);
        let last = stored.checked_sub(1).and_then(|at| self.instants.get(at));
        last.map_or(0, |(_, sequence)| *sequence)
    }

    pub fn policy(&self, workspace: &WorkspaceId, sequence: u64) -> Option<Digest> {
        self.active(workspace, sequence).map(|active| active.hash)
    }

    fn active(&self, workspace: &WorkspaceId, sequence: u64) -> Option<&Active> {
        let active = &self.policies.get(workspace)?.active;
        active.iter().rfind(|active| active.sequence <= sequence)
    }

    pub fn enabled(&self, workspace: &WorkspaceId, pin: &Pin, sequence: u64) -> bool {
        let global = WorkspaceId::global();
        let own = [workspace, &global]
            .into_iter()
            .find_map(|owner| self.standing(owner, pin, sequence));
        own.unwrap_or_else(|| is_builtin(pin))
    }

    fn standing(&self, owner: &WorkspaceId, pin: &Pin, sequence: u64) -> Option<bool> {
        let versions = self.skills.get(&(owner.clone(), pin.key.clone()))?;
        let last = versions
            .iter()
            .rfind(|it| it.sequence <= sequence && it.version == pin.version)?;
        (last.digest == Some(pin.digest)).then_some(last.enabled)
    }

    /// Returns the risk tier that the publisher declares for an action, ignoring policy.
    pub fn declared(
        &self,
        workspace: &WorkspaceId,
        pin: &Pin,
        action: &ActionName,
    ) -> Check<RiskTier> {
        if is_builtin(pin) {
            return Ok(RiskTier::Low);
        }
        let global = WorkspaceId::global();
        let said = [workspace, &global].into_iter().find_map(|owner| {
            let of = (owner.clone(), pin.key.clone(), pin.version.clone());
            self.declared.get(&of)?.get(action)
        });
        said.copied().ok_or_else(|| super::rule::Fault {
            rule: Rule::OtherThanPlanned,
            detail: format!("no installed skill `{pin}` has the action `{action}`"),
        })
    }

    /// Returns whether the catalog contains the change that was confirmed to a caller.
    pub fn has_stored(&self, answered: &Promise) -> bool {
        let stands =
            |workspace: &WorkspaceId, key: &SkillKey, which: &dyn Fn(&Standing) -> bool| {
                let versions = self.skills.get(&(workspace.clone(), key.clone()));
                versions.is_some_and(|versions| versions.iter().any(which))
            };
        match answered {
            Promise::Activated { workspace, hash } => self
                .policies
                .get(workspace)
                .is_some_and(|policies| policies.active.iter().any(|it| it.hash == *hash)),
            Promise::Installed {
                workspace,
                key,
                version,
            } => stands(workspace, key, &|it| it.version == *version),
            Promise::Disabled {
                workspace,
                key,
                version,
            } => stands(workspace, key, &|it| it.version == *version && !it.enabled),
            Promise::Submitted { .. }
            | Promise::Approved { .. }
            | Promise::Rejected { .. }
            | Promise::Cancelled { .. }
            | Promise::Signalled { .. }
            | Promise::Planned { .. }
            | Promise::Judged { .. }
            | Promise::Started { .. }
            | Promise::Paused { .. }
            | Promise::Resumed { .. }
            | Promise::Retried { .. }
            | Promise::Reported { .. }
            | Promise::Held { .. }
            | Promise::Lifted { .. }
            | Promise::Resolved { .. } => false,
        }
    }

    pub fn facts(&self, workspace: &WorkspaceId, pin: &Pin, sequence: u64) -> Facts {
        Facts {
            policy: self.policy(workspace, sequence),
            enabled: self.enabled(workspace, pin, sequence),
        }
    }

    /// Returns whether the facts at `sequence` were also current at some time in an interval.
    pub fn holds_between(
        &self,
        workspace: &WorkspaceId,
        pin: &Pin,
        sequence: u64,
        (since, until): (Timestamp, Timestamp),
    ) -> bool {
        let decided = self.facts(workspace, pin, sequence);
        (self.before(since)..=self.before(until.plus_ms(1)))
            .any(|sequence| self.facts(workspace, pin, sequence) == decided)
    }

    /// Checks that the position in an event exists and is at least `least`.
    pub fn is_fresh(&self, named: u64, least: u64, what: impl FnOnce() -> String) -> Check {
        let end = self.end();
        ensure(least <= named && named <= end, Rule::StaleFacts, || {
            format!(
                "{} specifies catalog position {named}, expected {least} to {end}",
                what()
            )
        })
    }

    pub fn names_policy(
        &self,
        workspace: &WorkspaceId,
        sequence: u64,
        named: Option<Digest>,
    ) -> Check {
        let active = self.policy(workspace, sequence);
        ensure(named == active, Rule::OtherPolicy, || {
            format!(
                "a verdict at position {sequence} specifies policy {named:?}, expected {active:?}"
            )
        })
    }

    pub fn unanswered(&self) -> Option<String> {
        let installation = self.requested.values().next().map(|requested| {
            format!(
                "the installation of `{}` {} is still pending",
                requested.key, requested.version
            )
        });
        let activation = || {
            let mut waiting = self.policies.values().flat_map(|it| it.requested.keys());
            let hash = waiting.next()?;
            Some(format!("the activation of {hash} is still pending"))
        };
        installation.or_else(activation)
    }

    pub fn take(&mut self, at: Timestamp, sequence: u64, recorded: &Recorded) -> Check {
        self.instants.push((at, sequence));
        let workspace = recorded.subject.aggregate.workspace();
        #[expect(
            clippy::wildcard_enum_match_arm,
            reason = "other events only occupy a position; holds are tracked separately"
        )]
        match &recorded.event {
            Event::SkillInstallRequested(event) => {
                let request = Requested {
                    asked: self.before(at),
                    key: event.skill_key.clone(),
                    version: event.version.clone(),
                    disabled: false,
                    declared: declared(&event.manifest),
                };
                let id = (workspace.clone(), event.installation_id);
                self.requested.insert(id, request);
                Ok(())
            }
            Event::SkillInstalled(event) => {
                let request = self.answered(workspace, event.installation_id)?;
                is_of(&request, &event.skill_key, Some(&event.version))?;
                self.judged(workspace, &request, event.catalogue, event.trust_digest)?;
                let of = (
                    workspace.clone(),
                    request.key.clone(),
                    request.version.clone(),
                );
                self.declared.insert(of, request.declared);
                let key = (workspace.clone(), request.key);
                self.skills.entry(key).or_default().push(Standing {
                    sequence,
                    version: request.version,
                    digest: event.manifest_digest,
                    enabled: !request.disabled,
                });
                Ok(())
            }
            Event::SkillRejected(event) => {
                let request = self.answered(workspace, event.installation_id)?;
                is_of(&request, &event.skill_key, event.version.as_ref())?;
                self.judged(workspace, &request, event.catalogue, event.trust_digest)
            }
            Event::SkillDisabled(event) => {
                self.disabled(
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
                let trust = self.decided(workspace, event.hash)?;
                let policies = self.policies.entry(workspace.clone()).or_default();
                policies.active.push(Active {
                    sequence,
                    hash: event.hash,
                    trust,
                });
                Ok(())
            }
            Event::PolicyRefused(event) => self.decided(workspace, event.hash).map(drop),
            _ => Ok(()),
        }
    }

    fn answered(&mut self, workspace: &WorkspaceId, id: InstallationId) -> Check<Requested> {
        let request = self.requested.remove(&(workspace.clone(), id));
        request.ok_or_else(|| super::rule::Fault {
            rule: Rule::OutOfTurn,
            detail: format!("installation {id} was decided without a request"),
        })
    }

    fn decided(&mut self, workspace: &WorkspaceId, hash: Digest) -> Check<Digest> {
        let policies = self.policies.get_mut(workspace);
        let trust = policies.and_then(|policies| policies.requested.remove(&hash));
        trust.ok_or_else(|| super::rule::Fault {
            rule: Rule::OutOfTurn,
            detail: format!("policy {hash} was decided without a request"),
        })
    }

    /// Checks that an installation was evaluated against a catalog no older than the request, with the trust
    /// configuration that was active at that position.
    fn judged(
        &self,
        workspace: &WorkspaceId,
        request: &Requested,
        catalogue: u64,
        trust: Digest,
    ) -> Check {
        self.is_fresh(catalogue, request.asked, || {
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

    fn disabled(
        &mut self,
        workspace: &WorkspaceId,
        sequence: u64,
        key: &SkillKey,
        version: Option<&SkillVersion>,
    ) {
        let named = |it: &SkillVersion| version.is_none_or(|version| version == it);
        for ((owner, _), request) in &mut self.requested {
            request.disabled |=
                owner == workspace && request.key == *key && named(&request.version);
        }
        let Some(versions) = self.skills.get_mut(&(workspace.clone(), key.clone())) else {
            return;
        };
        let known: BTreeSet<SkillVersion> = versions.iter().map(|it| it.version.clone()).collect();
        for version in known.into_iter().filter(|version| named(version)) {
            let last = versions.iter().rfind(|it| it.version == version);
            let digest = last.and_then(|last| last.digest);
            versions.push(Standing {
                sequence,
                version,
                digest,
                enabled: false,
            });
        }
    }
}

fn declared(manifest: &SkillManifest) -> BTreeMap<ActionName, RiskTier> {
    let metadata = manifest.skill_metadata().unwrap_or_default();
    let actions = metadata.actions.into_iter();
    actions
        .map(|(name, action)| {
            let of_effect = match action.effect {
                Effect::Read | Effect::Write => RiskTier::Low,
                Effect::External | Effect::Money => RiskTier::Medium,
                Effect::Irreversible => RiskTier::High,
            };
            let said = match action.risk {
                DeclaredRisk::Low => RiskTier::Low,
                DeclaredRisk::Medium => RiskTier::Medium,
                DeclaredRisk::High => RiskTier::High,
            };
            (name, of_effect.max(said))
        })
        .collect()
}

fn is_of(request: &Requested, key: &SkillKey, version: Option<&SkillVersion>) -> Check {
    let same = request.key == *key && version.is_none_or(|version| request.version == *version);
    ensure(same, Rule::OutOfTurn, || {
        format!(
            "the decision is for `{key}` {version:?} and the request was for `{}` {}",
            request.key, request.version
        )
    })
}
