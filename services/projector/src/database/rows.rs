//! Rows for events, and for the aggregates derived from them.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use compiler::skills::InstalledSkill;
use contracts::{
    bundle::BundleFinding,
    canonical::Digest,
    event::Event,
    events::intake::{PolicyActivationRequested, ScheduleCreated, ScheduleDisabled},
    facts::{Actor, Amount, StepFacts},
    ids::{ActionName, Pin, PrincipalId, SkillKey, SkillVersion, StepId, WorkspaceId},
    operations::{
        approval::{ApprovalImpact, EarlierEffect, InputChange, StandingOptions},
        execution::{Comment, ExecutionRecord, OpenApproval},
        policy::BundleState,
        skill::SkillStatus,
        summary::CallSummary,
    },
    plan::{RiskTier, Status},
    position::{Position, StreamId},
    record::{Head, RecordedEvent},
    subject::Subject,
    time::Timestamp,
    wording::format_money,
};
use domain::{
    catalogue::Catalogue,
    execution::{Block, ExecutionState, intake::standing_options},
    record::{self, review::Review},
    schedule::Schedule,
    skill::{self, Skill},
    trace,
};
use journal::{
    erased::Stub,
    stored::{Entry, Raw},
};
use masking::Secrets;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use summary::Summaries;

use crate::{excerpt, mixed_batch};

/// An event as it was written, whether or not it can be decoded.
#[derive(Debug)]
pub struct EventRow<'e> {
    pub ordinal: i64,
    pub position: Position,
    pub raw: &'e Raw,
    pub subject: Option<Cow<'e, Subject>>,
    pub time: Option<Timestamp>,
    /// The time the event was stored, according to the broker's clock.
    pub stored_at: Option<Timestamp>,
    pub hash: Digest,
    pub error: Option<String>,
    /// The execution's state after this event, or `None` if the event does not belong to an execution.
    pub execution_state: Option<StateAfterEvent>,
    /// The requester as JSON. It is stored only for events that may change who can vote, because queries do not
    /// need it for other events.
    pub requester: Option<Arc<str>>,
    /// The step that the event refers to.
    pub step: Option<&'e StepId>,
    /// The names of the approver, if the event is an approval.
    pub approver: Option<String>,
    /// See [`masking::SecretCollector::apply`].
    pub adds_secrets: bool,
}

/// The state of an execution after one of its events.
#[derive(Debug, Clone, PartialEq)]
pub struct StateAfterEvent {
    pub status: Status,
    /// The requester, or `None` if the history is corrupt.
    pub requester: Option<Arc<Actor>>,
    pub may_have_secrets: bool,
}

/// The requester of an execution, which is the same for all of its events.
#[derive(Debug, Clone)]
pub struct Requester {
    pub actor: Arc<Actor>,
    pub json: Arc<str>,
}

impl Requester {
    pub fn of(state: &ExecutionState) -> serde_json::Result<Self> {
        let actor = state.requester();
        Ok(Self {
            json: serde_json::to_string(actor)?.into(),
            actor: Arc::new(actor.clone()),
        })
    }
}

impl StateAfterEvent {
    pub const fn corrupt() -> Self {
        Self {
            status: Status::Corrupt,
            may_have_secrets: true,
            requester: None,
        }
    }
}

impl<'e> EventRow<'e> {
    pub fn of(entry: &'e Entry, ordinal: i64) -> Self {
        let recorded = entry.recorded.as_ref().ok();
        Self {
            ordinal,
            position: entry.position,
            raw: &entry.raw,
            subject: match recorded {
                Some(recorded) => Some(Cow::Borrowed(&recorded.subject)),
                None => entry.raw.subject.parse().ok().map(Cow::Owned),
            },
            time: recorded.map(RecordedEvent::time),
            stored_at: entry.stored_at,
            hash: recorded.map_or_else(|| entry.raw.hash(), |recorded| recorded.hash),
            error: match &entry.recorded {
                Ok(_) => None,
                Err(error) => Some(journal::format_error_chain(error)),
            },
            execution_state: None,
            adds_secrets: false,
            requester: None,
            step: recorded.and_then(|recorded| trace::step_of(&recorded.event)),
            approver: recorded.and_then(|it| {
                let Event::ExecutionApproved(vote) = &it.event else {
                    return None;
                };
                Some(
                    vote.by
                        .names()
                        .map(PrincipalId::as_str)
                        .collect::<Vec<_>>()
                        .join(" "),
                )
            }),
        }
    }

    /// Builds the row of an erased event or of padding. Padding belongs to no workspace, so only Merkle trees include it.
    pub fn of_stub(entry: &'e Entry, ordinal: i64) -> Self {
        let row = Self::of(entry, ordinal);
        if entry.stub().is_some_and(Stub::is_padding) {
            return Self {
                subject: None,
                error: None,
                ..row
            };
        }
        let summary = entry
            .stub()
            .and_then(|it| Some(&it.tombstone.as_ref()?.summary))
            .filter(|it| it.execution.is_some());
        Self {
            time: summary.map(|it| it.updated_at),
            requester: summary.and_then(|it| Some(it.requester.as_ref()?.as_str().into())),
            ..row
        }
    }

    /// Returns the message if the row keeps a copy. The catalog is small, and all evidence includes much of it. An undecodable
    /// message may have no other columns to be found by.
    pub fn copy(&self) -> Option<&'e Raw> {
        (self.position.stream == StreamId::Catalogue || self.error.is_some()).then_some(self.raw)
    }
}

/// An execution and its pending approvals.
#[derive(Debug, Clone, PartialEq)]
pub struct ExecutionRow {
    pub workspace: WorkspaceId,
    pub record: ExecutionRecord,
    pub listed_text: String,
    pub has_secrets: bool,
    pub measures: BTreeMap<String, i64>,
    /// The IDs of the caller's requests, each after a space. Absent once the execution has finished.
    pub requests: Option<String>,
    pub drafter: Option<contracts::ids::PrincipalId>,
    pub approvals: Vec<ApprovalRow>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ApprovalRow {
    pub step: String,
    pub tier: RiskTier,
    pub opened_at: Timestamp,
    pub open_approval: OpenApproval,
    /// `None` if the plan has no such step.
    pub subject: Option<VoteSubject>,
}

/// The details of a step awaiting approval, as shown in a list.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct VoteSubject {
    pub summary: Option<CallSummary>,
    pub uses: Pin,
    pub action: ActionName,
    pub amount: Option<Amount>,
    pub amount_text: Option<String>,
    pub inputs: Option<Value>,
    /// Whether the inputs were truncated.
    pub is_cut: bool,
    pub is_masked: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caller_disconnected_at: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    pub changes: Vec<InputChange>,
    pub earlier_effects: Vec<EarlierEffect>,
    pub comments: Vec<Comment>,
    pub comment_count: u32,
    pub excluded: Option<BTreeSet<PrincipalId>>,
    pub runs_in_caller: bool,
    pub standing: Option<StandingOptions>,
    pub impact: ApprovalImpact,

    /// Present if a budget covers the step.
    pub budget_facts: Option<StepFacts>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch: Option<contracts::operations::execution::BatchProgress>,
}

impl VoteSubject {
    fn of(
        state: &ExecutionState,
        block: &Block,
        secrets: &Secrets,
        catalogue: &Catalogue,
    ) -> Option<Self> {
        let mut review = Review::of(state, block)?;
        let is_masked = review
            .inputs
            .as_mut()
            .is_some_and(|it| secrets.mask_data(it));
        secrets.mask(&mut review.changes).ok()?;
        secrets.mask(&mut review.comments).ok()?;
        let OpenApproval {
            excluded,
            mut batch,
            ..
        } = record::approval(state, block);
        secrets.mask(&mut batch).ok()?;
        let mut impact = record::impact::of(state, review.step);
        let amount_text = review.amount.as_ref().map(format_money).or_else(|| {
            let (_, action) =
                catalogue.action(&state.workspace, &review.step.uses, &review.step.action)?;
            mixed_batch::add_amounts(
                &mut impact,
                action.amount.as_ref()?,
                review.inputs.as_ref()?,
                batch.as_ref()?,
            )
        });
        let mut standing = standing_options(state, block);
        if is_masked {
            crate::secrets::mask_scopes(standing.as_mut(), review.inputs.as_ref());
        }
        let excerpt = review.inputs.as_ref().map(excerpt::of);
        Some(Self {
            summary: None,
            uses: review.step.uses.clone(),
            action: review.step.action.clone(),
            amount: review.amount,
            runs_in_caller: review.step.runs_in_caller,
            standing,
            impact,
            amount_text,
            budget_facts: state
                .effective_for(review.step)
                .facts()
                .filter(|it| it.reads_budgets())
                .map(without_inputs),
            changes: review.changes,
            earlier_effects: review.earlier_effects,
            comments: review.comments,
            comment_count: review.comment_count,
            excluded,
            batch,
            is_masked,
            is_cut: excerpt.as_ref().is_some_and(|(_, is_cut)| *is_cut),
            inputs: excerpt.map(|(inputs, _)| inputs),
            caller_disconnected_at: state.caller_disconnected_at(),
            client: state.requester().client.clone(),
        })
    }
}

/// Removes the facts that can contain secrets.
fn without_inputs(facts: &StepFacts) -> StepFacts {
    StepFacts {
        inputs: BTreeMap::new(),
        bundle_inputs: BTreeMap::new(),
        sightings: Vec::new(),
        task: None,
        ..facts.clone()
    }
}

impl ExecutionRow {
    /// Gives each approval request the summary of its call.
    pub fn add_summaries(&mut self, summaries: &Summaries) {
        for approval in &mut self.approvals {
            let call = approval
                .step
                .parse()
                .ok()
                .and_then(|it| summaries.call(&it));
            if let Some(subject) = &mut approval.subject {
                subject.summary = call.cloned();
            }
        }
    }

    /// Returns the skills that the execution's plan uses.
    pub fn skills(&self) -> BTreeSet<SkillKey> {
        let steps = self.record.steps.iter().flatten();
        steps.map(|step| step.uses.key.clone()).collect()
    }

    /// Builds the row. What lists show is stored masked, so that a search cannot find a secret either.
    pub fn of(state: &ExecutionState, secrets: &Secrets, catalogue: &Catalogue) -> Self {
        let approvals = record::open_approvals(state)
            .into_iter()
            .map(|(step, block)| {
                let mut open_approval = record::approval(state, block);
                secrets.mask_text(&mut open_approval.reason);
                ApprovalRow {
                    subject: VoteSubject::of(state, block, secrets, catalogue),
                    step: step.to_string(),
                    tier: block.tier,
                    opened_at: block.opened.blocked_at,
                    open_approval,
                }
            });
        let requests = state
            .intent
            .request_id
            .iter()
            .chain(state.requests.iter().map(|it| &it.0));
        let requests = requests
            .map(|id| format!(" {id}"))
            .reduce(|all, it| all + &it);
        let mut listed_text = state.intent.text.clone();
        secrets.mask_text(&mut listed_text);
        Self {
            workspace: state.workspace.clone(),
            record: record::record(state),
            listed_text,
            has_secrets: !secrets.is_empty(),
            measures: BTreeMap::new(),
            requests: requests.filter(|_ids| !state.is_finished()),
            drafter: state.drafted_by.as_ref().map(|it| it.id.clone()),
            approvals: approvals.collect(),
        }
    }
}

/// The cached record of an execution with a long history, and the last event it reflects.
#[derive(Debug, Clone, PartialEq)]
pub struct RecordRow {
    pub head: Head,
    pub sequence: u64,
    pub record: ExecutionRecord,
}

/// A version of a skill.
#[derive(Debug, Clone, PartialEq)]
pub struct SkillRow {
    pub workspace: WorkspaceId,
    pub key: SkillKey,
    pub skill_version: SkillVersion,
    /// The version of the event that requested the installation.
    pub version: u64,
    pub status: SkillStatus,
    pub publisher: Option<String>,
    pub provenance: Option<String>,
    pub manifest_digest: Option<String>,
    pub installed_at: Option<Timestamp>,
}

impl SkillRow {
    /// Builds the row of a built-in skill. Its version is 0, because it has no events.
    pub fn builtin(workspace: &WorkspaceId, skill: &InstalledSkill) -> Self {
        Self {
            workspace: workspace.clone(),
            key: skill.pin.key.clone(),
            skill_version: skill.pin.version.clone(),
            version: 0,
            status: SkillStatus::Installed,
            publisher: Some(skill.publisher.clone()),
            provenance: Some(skill.provenance.clone()),
            manifest_digest: Some(skill.pin.digest.to_string()),
            installed_at: None,
        }
    }

    /// Builds a row for each of these versions of a skill, or for all. An installed version remains listed as installed
    /// even if it is requested again.
    pub fn of_versions(
        workspace: &WorkspaceId,
        skill: &Skill,
        versions: Option<&BTreeSet<&str>>,
    ) -> Vec<Self> {
        let mut rows = BTreeMap::new();
        let is_wanted = |it: &skill::Installation| {
            versions.is_none_or(|all| all.contains(it.request.version.as_str()))
        };
        for installation in skill.installations_in_order(is_wanted) {
            let request = &installation.request;
            let current = skill.installed.get(request.version.as_str());
            let is_current = current.map(|it| it.installation) == Some(request.installation_id);
            if current.is_some() && !is_current {
                continue;
            }
            let (status, digest, at) = match &installation.outcome {
                None => (SkillStatus::Requested, None, None),
                Some(skill::InstallOutcome::Rejected(it)) => {
                    (SkillStatus::Rejected, it.manifest_digest, None)
                }
                Some(skill::InstallOutcome::Installed(it)) => {
                    let disabled = current.is_some_and(|it| it.disabled.is_some());
                    let status = if disabled {
                        SkillStatus::Disabled
                    } else {
                        SkillStatus::Installed
                    };
                    (status, it.manifest_digest, Some(it.installed_at))
                }
            };
            // The last request for a version replaces earlier ones.
            rows.insert(
                &request.version,
                Self {
                    workspace: workspace.clone(),
                    key: request.skill_key.clone(),
                    skill_version: request.version.clone(),
                    version: installation.version,
                    status,
                    publisher: Some(request.manifest.publisher.id.clone()),
                    provenance: Some(request.manifest.publisher.provenance.clone()),
                    manifest_digest: digest.map(|digest| digest.to_string()),
                    installed_at: at,
                },
            );
        }
        rows.into_values().collect()
    }
}

/// The latest definition of a schedule.
#[derive(Debug, Clone, PartialEq)]
pub struct ScheduleRow {
    pub workspace: WorkspaceId,
    pub version: u64,
    pub created: Arc<ScheduleCreated>,
    pub disabled: Option<Arc<ScheduleDisabled>>,
}

impl ScheduleRow {
    pub fn of(workspace: &WorkspaceId, schedule: &Schedule) -> Option<Self> {
        let last = schedule.last.as_ref()?;
        Some(Self {
            workspace: workspace.clone(),
            version: schedule.head.map_or(0, |head| head.version),
            created: Arc::clone(&last.created),
            disabled: last.disabled.clone(),
        })
    }
}

/// A request to activate a bundle.
#[derive(Debug, Clone, PartialEq)]
pub struct PolicyRow {
    pub workspace: WorkspaceId,
    /// The version of the event that requested the bundle.
    pub version: u64,
    pub request: Arc<PolicyActivationRequested>,
    pub status: BundleState,
    pub findings: Vec<BundleFinding>,
    pub decided_at: Option<Timestamp>,
    pub replaced_at: Option<Timestamp>,
}

impl PolicyRow {
    /// Builds the rows from a workspace's policy events.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "a policy's subjects contain only these events; the broker rejects others"
    )]
    pub fn all(workspace: &WorkspaceId, events: &[RecordedEvent]) -> Vec<Self> {
        let mut rows: Vec<Self> = Vec::new();
        for recorded in events {
            match &recorded.event {
                Event::PolicyActivationRequested(request) => rows.push(Self {
                    workspace: workspace.clone(),
                    version: recorded.version(),
                    request: Arc::clone(request),
                    status: BundleState::Requested,
                    findings: Vec::new(),
                    decided_at: None,
                    replaced_at: None,
                }),
                Event::PolicyActivated(it) => {
                    let previous = rows
                        .iter_mut()
                        .rfind(|row| row.status == BundleState::Active);
                    if let Some(previous) = previous {
                        previous.status = BundleState::Replaced;
                        previous.replaced_at = Some(it.activated_at);
                    }
                    if let Some(row) = find_latest_request(&mut rows, &it.hash) {
                        row.status = BundleState::Active;
                        row.decided_at = Some(it.activated_at);
                    }
                }
                Event::PolicyRefused(it) => {
                    if let Some(row) = find_latest_request(&mut rows, &it.hash) {
                        row.status = BundleState::Refused;
                        row.decided_at = Some(it.refused_at);
                        row.findings.clone_from(&it.findings);
                    }
                }
                _ => {}
            }
        }
        rows
    }
}

/// Returns the latest request for a bundle, which is the one that the verifier's result applies to.
fn find_latest_request<'r>(rows: &'r mut [PolicyRow], hash: &Digest) -> Option<&'r mut PolicyRow> {
    rows.iter_mut().rev().find(|row| row.request.hash == *hash)
}
