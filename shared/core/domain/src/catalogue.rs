//! The fold of the catalog stream: installed skills, active policies, holds, principals and notification rules,
//! per workspace.
//!
//! The planner, verifier and executor base their decisions on the catalog. Each event records the sequence that its
//! decision used, and replay folds up to the same sequence.

mod holds;

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::Arc,
};

use compiler::skills::{InstalledSkill, builtins::builtins};
use contracts::{
    bundle::Bundle,
    canonical::Digest,
    event::Event,
    events::workspace::WorkspaceCreated,
    hold::HoldScope,
    ids::{ActionName, InstallationId, Pin, ScheduleId, SkillKey, SkillVersion, WorkspaceId},
    manifest::{ActionDefinition, SkillManifest},
    record::RecordedEvent,
    subject::{AggregateId, AggregateKind},
    time::Timestamp,
};
use semver::Version;

use crate::{
    backup_wait::BackupWaits, hold::ActiveHolds, notices::Notices, principal::directory::Directory,
    restore::Restores,
};

/// The skills, policies and holds as of [`Catalogue::sequence`]. Cloning is cheap because manifests and policy
/// bundles are reference-counted.
#[derive(Debug, Clone)]
pub struct Catalogue {
    sequence: u64,
    skills: BTreeMap<WorkspaceId, BTreeMap<SkillKey, Versions>>,
    builtins: BTreeMap<SkillKey, Arc<InstalledSkill>>,
    policies: BTreeMap<WorkspaceId, Policies>,
    /// Installation requests awaiting the verifier's decision.
    pending_installations: BTreeMap<(WorkspaceId, InstallationId), PendingInstallation>,
    holds: BTreeMap<WorkspaceId, ActiveHolds>,
    notices: BTreeMap<WorkspaceId, Notices>,
    principals: Arc<Directory>,
    restores: Restores,
    backup_waits: BackupWaits,
    /// The IDs of enabled schedules. Deciders do not need to know what a schedule submits.
    schedules: BTreeMap<WorkspaceId, BTreeSet<ScheduleId>>,
    workspaces: Workspaces,
}

/// Every workspace that has an event in the catalog, with the record of its creation if there is one.
pub type Workspaces = BTreeMap<WorkspaceId, Option<Arc<WorkspaceCreated>>>;

/// Copies of the catalog share this map, because each edit of a project can add a version.
type Versions = rpds::RedBlackTreeMapSync<Version, Arc<InstalledSkill>>;

#[derive(Debug, Clone)]
struct PendingInstallation {
    manifest: Arc<SkillManifest>,
    /// Whether the skill was disabled while the request was pending. If so, the skill is installed disabled,
    /// because the disable command is the more recent one.
    disabled: bool,
}

#[derive(Debug, Clone, Default)]
struct Policies {
    active: Option<Arc<ActivePolicy>>,
    requested: BTreeMap<Digest, Arc<Bundle>>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ActivePolicy {
    pub hash: Digest,
    pub bundle: Arc<Bundle>,
}

impl compiler::skills::Skills for Catalogue {
    fn resolve(
        &self,
        workspace: &WorkspaceId,
        key: &SkillKey,
        version: Option<&SkillVersion>,
    ) -> Option<&InstalledSkill> {
        Self::resolve(self, workspace, key, version)
    }

    fn has_version(&self, workspace: &WorkspaceId, key: &SkillKey) -> bool {
        self.versions(workspace, key).next().is_some()
    }

    fn available_skills<'a>(
        &'a self,
        workspace: &'a WorkspaceId,
    ) -> Box<dyn Iterator<Item = &'a InstalledSkill> + 'a> {
        Box::new(Self::available_skills(self, workspace))
    }

    fn successor(
        &self,
        workspace: &WorkspaceId,
        pin: &Pin,
        action: &ActionName,
    ) -> Option<&ActionDefinition> {
        Self::successor(self, workspace, pin, action)
    }
}

impl Default for Catalogue {
    fn default() -> Self {
        Self::empty()
    }
}

impl Catalogue {
    /// Returns the catalog before its first event: only the built-in skills, and no policy.
    pub fn empty() -> Self {
        Self {
            sequence: 0,
            skills: BTreeMap::new(),
            builtins: builtins(),
            policies: BTreeMap::new(),
            pending_installations: BTreeMap::new(),
            holds: BTreeMap::new(),
            notices: BTreeMap::new(),
            principals: Arc::default(),
            restores: Restores::default(),
            backup_waits: BackupWaits::default(),
            schedules: BTreeMap::new(),
            workspaces: BTreeMap::new(),
        }
    }

    /// Returns a catalog that no log backs, for evaluation without a server. Each manifest comes with its digest.
    pub fn assume(
        workspace: &WorkspaceId,
        policy: ActivePolicy,
        manifests: Vec<(SkillManifest, Digest)>,
    ) -> Self {
        let mut catalogue = Self::empty();
        catalogue
            .policies
            .entry(workspace.clone())
            .or_default()
            .active = Some(Arc::new(policy));
        for (manifest, digest) in manifests {
            let pending = PendingInstallation {
                manifest: Arc::new(manifest),
                disabled: false,
            };
            catalogue.install(workspace, &pending, Some(digest), Timestamp::from_millis(0));
        }
        catalogue
    }

    /// Like [`Self::assume`], with the skills of this catalog.
    #[must_use]
    pub fn assume_policy(&self, workspace: &WorkspaceId, policy: ActivePolicy) -> Self {
        Self {
            skills: self.skills.clone(),
            ..Self::assume(workspace, policy, Vec::new())
        }
    }

    pub fn backup_waits(&self) -> &BackupWaits {
        &self.backup_waits
    }

    /// Returns the sequence of the last applied event.
    pub fn sequence(&self) -> u64 {
        self.sequence
    }

    /// Advances to `sequence` without applying events. Used to skip events that belong to other workspaces.
    pub fn advance_to(&mut self, sequence: u64) {
        self.sequence = self.sequence.max(sequence);
    }

    /// Applies the event at `sequence` of the catalog stream.
    #[expect(clippy::too_many_lines, reason = "one arm for each kind of event")]
    pub fn apply(&mut self, sequence: u64, recorded: &RecordedEvent) {
        self.advance_to(sequence);
        let workspace = recorded.subject.aggregate.workspace();
        self.backup_waits.note_rules(recorded.event.rules());
        let creation = self.workspaces.entry(workspace.clone()).or_default();
        match &recorded.event {
            Event::WorkspaceCreated(event) => *creation = Some(Arc::clone(event)),
            Event::BackupWaitSet(event) => self.backup_waits.set(workspace, event),
            Event::SkillInstallRequested(event) => {
                self.pending_installations.insert(
                    (workspace.clone(), event.installation_id),
                    PendingInstallation {
                        manifest: Arc::new(event.manifest.clone()),
                        disabled: false,
                    },
                );
            }
            Event::SkillInstalled(event) => {
                let request = (workspace.clone(), event.installation_id);
                if let Some(requested) = self.pending_installations.remove(&request) {
                    self.install(
                        workspace,
                        &requested,
                        event.manifest_digest,
                        event.installed_at,
                    );
                }
            }
            Event::SkillRejected(event) => {
                self.pending_installations
                    .remove(&(workspace.clone(), event.installation_id));
            }
            Event::SkillDisabled(event) => {
                self.disable(workspace, &event.skill_key, event.version.as_ref());
                for ((owner, _), requested) in &mut self.pending_installations {
                    let skill = &requested.manifest.skill;
                    let named = event.version.as_ref();
                    requested.disabled |= owner == workspace
                        && skill.key == event.skill_key.as_str()
                        && named.is_none_or(|named| named.as_str() == skill.version);
                }
            }
            Event::PolicyActivationRequested(event) => {
                let policies = self.policies.entry(workspace.clone()).or_default();
                policies
                    .requested
                    .insert(event.hash, Arc::new(event.bundle.clone()));
            }
            Event::PolicyActivated(event) => {
                let policies = self.policies.entry(workspace.clone()).or_default();
                if let Some(bundle) = policies.requested.remove(&event.hash) {
                    policies.active = Some(Arc::new(ActivePolicy {
                        hash: event.hash,
                        bundle,
                    }));
                }
            }
            Event::PolicyRefused(event) => {
                let policies = self.policies.entry(workspace.clone()).or_default();
                policies.requested.remove(&event.hash);
            }
            Event::NoticesSet(_) | Event::NoticeTestRequested(_) | Event::NoticesReported(_) => {
                let notices = self.notices.entry(workspace.clone()).or_default();
                *notices = mem::take(notices).evolve(recorded);
            }
            Event::HoldPlaced(event) => {
                self.restores.hold_placed(workspace, event);
                self.holds
                    .entry(workspace.clone())
                    .or_default()
                    .place(workspace, event);
            }
            Event::HoldLifted(event) => {
                self.restores.hold_lifted(workspace, event);
                if let HoldScope::Actor(id) = &event.scope
                    && let Some(number) = event.revocation
                {
                    Arc::make_mut(&mut self.principals).lift_hold(workspace, id, number);
                } else {
                    self.holds.entry(workspace.clone()).or_default().lift(event);
                }
            }
            Event::PrincipalAdded(_)
            | Event::PrincipalChanged(_)
            | Event::PrincipalTokensChanged(_)
            | Event::ConnectionChanged(_)
            | Event::PrincipalRevoked(_) => {
                Arc::make_mut(&mut self.principals).apply(sequence, recorded);
            }
            Event::ScheduleCreated(event) => {
                let schedules = self.schedules.entry(workspace.clone()).or_default();
                schedules.insert(event.schedule_id.clone());
            }
            Event::ScheduleDisabled(event) => {
                let schedules = self.schedules.entry(workspace.clone()).or_default();
                schedules.remove(&event.schedule_id);
            }
            // Events of executions, budgets and incidents are not stored in the catalog stream.
            Event::IntentReceived(_)
            | Event::PlanDrafted(_)
            | Event::PlanVerificationRequested(_)
            | Event::ExecutionStartRequested(_)
            | Event::StepAnswered(_)
            | Event::ExecutionApproved(_)
            | Event::ExecutionRejected(_)
            | Event::StepReported(_)
            | Event::StepResolved(_)
            | Event::CancelRequested(_)
            | Event::Paused(_)
            | Event::Resumed(_)
            | Event::RetryRequested(_)
            | Event::StepCorrected(_)
            | Event::StepReopened(_)
            | Event::ExecutionSignalled(_)
            | Event::ExecutionCommented(_)
            | Event::CallerReported(_)
            | Event::StepCompared(_)
            | Event::IncidentResolved(_)
            | Event::DraftRequested(_)
            | Event::PlanCompiled(_)
            | Event::PlanRejected(_)
            | Event::PlanVerified(_)
            | Event::StepJudged(_)
            | Event::ExecutionStarted(_)
            | Event::ExecutionHeld(_)
            | Event::StepProposed(_)
            | Event::StepBlocked(_)
            | Event::ApproversChanged(_)
            | Event::VoteLapsed(_)
            | Event::StepQueued(_)
            | Event::ConnectionRequested(_)
            | Event::BatchStarted(_)
            | Event::BatchFinished(_)
            | Event::StepOffered(_)
            | Event::StepClaimed(_)
            | Event::SlotsUpdated(_)
            | Event::RepeatsUpdated(_)
            | Event::StepStarted(_)
            | Event::StepAccepted(_)
            | Event::QuestionAsked(_)
            | Event::QuestionAnswered(_)
            | Event::StepCompleted(_)
            | Event::StepFailed(_)
            | Event::StepSkipped(_)
            | Event::StepCompensated(_)
            | Event::ExecutionStopping(_)
            | Event::ExecutionCompleted(_)
            | Event::ExecutionFailed(_)
            | Event::TaskOpened(_)
            | Event::TaskContinued(_)
            | Event::SubtaskOpened(_)
            | Event::TaskDeclared(_)
            | Event::TaskApprovalRevoked(_)
            | Event::TaskClosed(_)
            | Event::TaskCallRecorded(_)
            | Event::TaskValuesAttempted(_)
            | Event::TaskResultRecorded(_)
            | Event::BudgetUpdated(_)
            | Event::ErasureRecorded(_)
            | Event::RetentionChanged(_)
            | Event::ErasureRequested(_)
            | Event::ErasureCancelled(_)
            | Event::ErasureCompleted(_)
            | Event::IncidentRaised(_) => {}
        }
    }

    /// Applies the stub of an erased event. Returns false and changes nothing unless it is a schedule's, because
    /// skipping any other event could lose a hold or a revocation.
    #[must_use]
    pub fn apply_stub(&mut self, sequence: u64, history: &AggregateId) -> bool {
        if history.kind() != AggregateKind::Schedule {
            return false;
        }
        self.advance_to(sequence);
        self.workspaces
            .entry(history.workspace().clone())
            .or_default();
        // The schedule's creation may have been read before the erasure.
        if let Some(schedules) = self.schedules.get_mut(history.workspace()) {
            schedules.retain(|id| id.as_str() != history.id());
        }
        true
    }

    fn install(
        &mut self,
        workspace: &WorkspaceId,
        requested: &PendingInstallation,
        digest: Option<Digest>,
        at: Timestamp,
    ) {
        let Some((version, mut skill)) = build_installed_skill(&requested.manifest, digest, at)
        else {
            // Unreachable in practice: the verifier installs only manifests that parse.
            return;
        };
        skill.enabled = !requested.disabled;
        skill.sequence = self.sequence;
        self.skills
            .entry(workspace.clone())
            .or_default()
            .entry(skill.pin.key.clone())
            .or_default()
            .insert_mut(version, Arc::new(skill));
    }

    fn disable(&mut self, workspace: &WorkspaceId, key: &SkillKey, version: Option<&SkillVersion>) {
        let skills = self.skills.get_mut(workspace);
        let Some(versions) = skills.and_then(|skills| skills.get_mut(key)) else {
            return;
        };
        for (number, known) in &versions.clone() {
            if known.enabled
                && version.is_none_or(|version| *version == known.pin.version)
                && let Some(skill) = versions.get_mut(number)
            {
                Arc::make_mut(skill).enabled = false;
            }
        }
    }

    pub fn workspaces(&self) -> &Workspaces {
        &self.workspaces
    }

    pub fn restores(&self) -> &Restores {
        &self.restores
    }

    pub fn principals(&self) -> &Arc<Directory> {
        &self.principals
    }

    /// Returns a workspace's notification state, or `None` if it has never had a rule.
    pub fn notices(&self, workspace: &WorkspaceId) -> Option<&Notices> {
        self.notices.get(workspace)
    }

    /// Returns the enabled schedules of a workspace.
    pub fn schedules(&self, workspace: &WorkspaceId) -> impl Iterator<Item = &ScheduleId> {
        self.schedules.get(workspace).into_iter().flatten()
    }

    /// Returns the enabled schedules of all workspaces.
    pub fn all_schedules(&self) -> impl Iterator<Item = (&WorkspaceId, &ScheduleId)> {
        let all = self.schedules.iter();
        all.flat_map(|(workspace, ids)| ids.iter().map(move |id| (workspace, id)))
    }

    /// Finds the skill that exactly matches `pin`, whether or not it is enabled. Searches the workspace's own,
    /// shared and built-in skills.
    pub fn skill(&self, workspace: &WorkspaceId, pin: &Pin) -> Option<&InstalledSkill> {
        self.versions(workspace, &pin.key)
            .find(|skill| skill.pin == *pin)
    }

    /// Finds the requested version, or the newest enabled one if no version is given. The workspace's own skills
    /// take precedence over shared ones.
    pub fn resolve(
        &self,
        workspace: &WorkspaceId,
        key: &SkillKey,
        version: Option<&SkillVersion>,
    ) -> Option<&InstalledSkill> {
        self.versions(workspace, key).find(|skill| match version {
            Some(version) => skill.pin.version == *version,
            None => skill.enabled,
        })
    }

    /// Returns every known version of a skill, newest first, with the workspace's own versions before shared ones.
    pub fn versions<'a>(
        &'a self,
        workspace: &WorkspaceId,
        key: &SkillKey,
    ) -> impl Iterator<Item = &'a InstalledSkill> {
        let of = |workspace: &str| {
            let versions = self.skills.get(workspace).and_then(|it| it.get(key));
            versions.into_iter().flat_map(|it| it.values().rev())
        };
        of(workspace.as_str())
            .chain(of(WorkspaceId::GLOBAL))
            .chain(self.builtins.get(key))
            .map(Arc::as_ref)
    }

    /// Returns the skills installed in the workspace itself, ordered by key and then newest version first, followed
    /// by the built-in skills.
    pub fn skills<'a>(
        &'a self,
        workspace: &'a WorkspaceId,
    ) -> impl Iterator<Item = &'a InstalledSkill> {
        self.installed_in(workspace.as_str())
            .chain(self.builtins.values().map(Arc::as_ref))
    }

    /// Returns the skills available to a workspace: its own, then shared, then built-in skills.
    pub fn available_skills<'a>(
        &'a self,
        workspace: &'a WorkspaceId,
    ) -> impl Iterator<Item = &'a InstalledSkill> {
        self.installed_in(workspace.as_str())
            .chain(self.installed_in(WorkspaceId::GLOBAL))
            .chain(self.builtins.values().map(Arc::as_ref))
    }

    /// Returns the newest enabled version of each skill that a workspace can use, except the built-in ones.
    pub fn current_skills<'a>(
        &'a self,
        workspace: &'a WorkspaceId,
    ) -> impl Iterator<Item = &'a InstalledSkill> {
        let owners = [workspace.as_str(), WorkspaceId::GLOBAL].into_iter();
        owners
            .filter_map(|it| self.skills.get(it))
            .flat_map(BTreeMap::keys)
            .filter_map(|key| self.resolve(workspace, key, None))
    }

    fn installed_in<'a>(
        &'a self,
        workspace: &str,
    ) -> impl Iterator<Item = &'a InstalledSkill> + use<'a> {
        let skills = self.skills.get(workspace).into_iter();
        skills
            .flat_map(BTreeMap::values)
            .flat_map(|versions| versions.values().rev())
            .map(Arc::as_ref)
    }

    /// Finds the same action in the newest enabled version of the skill, if that is newer than the pin.
    pub fn successor(
        &self,
        workspace: &WorkspaceId,
        pin: &Pin,
        action: &ActionName,
    ) -> Option<&ActionDefinition> {
        self.newer_version(workspace, pin)?
            .metadata
            .actions
            .get(action)
    }

    /// Returns the sequence at which an action's [successor](Self::successor) was installed, if the successor
    /// differs from the pinned action in a field that policy reads, such as its effect or risk.
    pub fn reclassified_at(
        &self,
        workspace: &WorkspaceId,
        pin: &Pin,
        action: &ActionName,
    ) -> Option<u64> {
        let newer = self.newer_version(workspace, pin)?;
        let new = newer.metadata.actions.get(action)?;
        let (_, old) = self.action(workspace, pin, action)?;
        let is_same = (new.effect, new.risk) == (old.effect, old.risk)
            && (&new.labels, &new.amount, &new.visible) == (&old.labels, &old.amount, &old.visible)
            && new.targets == old.targets
            && (&new.sensitive_inputs, &new.trusted_outputs)
                == (&old.sensitive_inputs, &old.trusted_outputs);
        (!is_same).then_some(newer.sequence)
    }

    fn newer_version(&self, workspace: &WorkspaceId, pin: &Pin) -> Option<&InstalledSkill> {
        let newer = self.versions(workspace, &pin.key);
        newer
            .take_while(|skill| skill.pin != *pin)
            .find(|skill| skill.enabled)
    }

    /// Finds an action of the skill that exactly matches `pin`.
    pub fn action(
        &self,
        workspace: &WorkspaceId,
        pin: &Pin,
        action: &ActionName,
    ) -> Option<(&InstalledSkill, &ActionDefinition)> {
        let skill = self.skill(workspace, pin)?;
        Some((skill, skill.metadata.actions.get(action)?))
    }

    pub fn active_policy(&self, workspace: &WorkspaceId) -> Option<&ActivePolicy> {
        self.policies.get(workspace)?.active.as_deref()
    }

    /// Returns the hash of the active policy, which verdicts record as `policyVersion`.
    pub fn policy_version(&self, workspace: &WorkspaceId) -> Option<Digest> {
        self.active_policy(workspace).map(|policy| policy.hash)
    }
}

fn build_installed_skill(
    manifest: &SkillManifest,
    digest: Option<Digest>,
    at: Timestamp,
) -> Option<(Version, InstalledSkill)> {
    let version: SkillVersion = manifest.skill.version.parse().ok()?;
    let skill = InstalledSkill {
        pin: Pin {
            key: manifest.skill.key.parse().ok()?,
            version: version.clone(),
            digest: digest?,
        },
        entry_point: manifest.skill.entry_point.parse().ok()?,
        publisher: manifest.publisher.id.clone(),
        provenance: manifest.publisher.provenance.clone(),
        signature: manifest.signature.clone(),
        metadata: manifest.skill_metadata().ok()?,
        enabled: true,
        installed_at: Some(at),
        sequence: 0,
    };
    Some((Version::parse(version.as_str()).ok()?, skill))
}
