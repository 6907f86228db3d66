//! `plan.compile`: submitting a draft and requesting the plan.

use contracts::{
    canonical::Digest,
    events::{
        RULES_VERSION,
        intake::PlanDrafted,
        planner::{PlanCompiled, PlanSource, RejectionCause},
    },
    facts::{Actor, facts_digest},
    ids::{DraftId, ExecutionId, uuid_v5},
    plan::Finding,
    problem::Code,
    time::Timestamp,
};
use serde_json::Value;

use super::rejection::{Decision, Rejection, check_open};
use crate::execution::state::{ExecutionState, Stage};

/// The plan that a caller requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestedPlan {
    /// The recorded plan, whatever its source.
    Recorded,
    /// The plan that was compiled from this draft.
    Of(DraftId),
}

impl RequestedPlan {
    fn matches(self, compiled: &PlanCompiled) -> bool {
        match (self, &compiled.source) {
            (Self::Recorded, _) => true,
            (Self::Of(requested), PlanSource::Draft { draft_id }) => *draft_id == requested,
            (Self::Of(_), PlanSource::Intent | PlanSource::Playbook { .. }) => false,
        }
    }
}

/// An external planner's response to a request for a draft.
#[derive(Debug, Clone, Copy)]
pub struct Proposal<'a> {
    pub draft: &'a Value,
    pub model: Option<&'a str>,
    pub prompt_digest: Option<Digest>,
    /// The reason why there is no draft.
    pub declined: Option<&'a str>,
}

impl<'a> Proposal<'a> {
    pub const fn new(draft: &'a Value, model: Option<&'a str>) -> Self {
        Self {
            draft,
            model,
            prompt_digest: None,
            declined: None,
        }
    }

    /// Returns the proposal that an event records.
    pub fn of(event: &'a PlanDrafted) -> Self {
        Self {
            draft: &event.draft,
            model: event.planner_model.as_deref(),
            prompt_digest: event.prompt_digest,
            declined: event.declined.as_deref(),
        }
    }

    /// Derives the draft's ID. Submitting the same draft twice yields the same ID.
    pub fn id(&self, execution: ExecutionId) -> DraftId {
        let digest = self
            .declined
            .map_or_else(|| facts_digest(self.draft), |reason| facts_digest(&reason));
        DraftId::of(uuid_v5(&execution.uuid(), digest.bytes()))
    }
}

/// Returns whether the planner is about to continue automatically. If so, a draft that cannot be accepted now has
/// only arrived too early, and may be accepted shortly.
pub fn planner_will_continue(known: &ExecutionState) -> bool {
    let is_transient = matches!(known.stage, Stage::Received | Stage::DraftRejected { .. });
    is_transient && known.stop.is_none()
}

pub fn submit_draft(
    known: &ExecutionState,
    proposal: Proposal<'_>,
    by: &Actor,
    now: Timestamp,
) -> Decision {
    let id = proposal.id(known.id);
    let is_planned = known
        .compiled()
        .is_some_and(|compiled| RequestedPlan::Of(id).matches(compiled));
    if is_planned {
        return Ok(Vec::new());
    }
    match &known.stage {
        Stage::Drafted { draft, .. } if draft.draft_id == id => return Ok(Vec::new()),
        Stage::AwaitingDraft { expires_at, .. } if known.stop.is_none() && now < *expires_at => {}
        Stage::AwaitingDraft { .. }
        | Stage::Received
        | Stage::Drafted { .. }
        | Stage::DraftRejected { .. }
        | Stage::Compiled { .. }
        | Stage::Verified(_)
        | Stage::Running(_)
        | Stage::Rejected { .. }
        | Stage::Completed { .. }
        | Stage::Failed { .. } => return Err(Rejection::NotAwaitingDraft(known.status())),
    }
    Ok(vec![
        PlanDrafted {
            execution_id: known.id,
            draft_id: id,
            draft: proposal.draft.clone(),
            planner_model: proposal.model.map(str::to_owned),
            prompt_digest: proposal.prompt_digest,
            declined: proposal.declined.map(str::to_owned),
            by: by.clone(),
            drafted_at: now,
            rules: RULES_VERSION,
        }
        .into(),
    ])
}

/// Returns the plan, or `None` while the planner is still working on it.
pub fn plan(
    known: &ExecutionState,
    requested: RequestedPlan,
) -> Result<Option<&PlanCompiled>, Rejection> {
    if let Some(compiled) = known.compiled() {
        return if requested.matches(compiled) {
            Ok(Some(compiled))
        } else {
            // A different draft was compiled, so this one never will be.
            Err(Rejection::NotAwaitingDraft(known.status()))
        };
    }
    match (&known.stage, requested) {
        (
            Stage::Rejected {
                cause, findings, ..
            },
            _,
        ) => Err(rejection_for_cause(*cause, findings)),
        (Stage::DraftRejected { findings, .. }, RequestedPlan::Of(_)) => {
            Err(rejection_for_cause(RejectionCause::Compile, findings))
        }
        (Stage::AwaitingDraft { .. }, RequestedPlan::Recorded) => {
            check_open(known)?;
            Err(Rejection::DraftRequired)
        }
        // The planner is still working, so return `None`, unless the execution is stopping or has finished.
        (
            Stage::Received
            | Stage::AwaitingDraft { .. }
            | Stage::Drafted { .. }
            | Stage::DraftRejected { .. }
            | Stage::Compiled { .. }
            | Stage::Verified(_)
            | Stage::Running(_)
            | Stage::Completed { .. }
            | Stage::Failed { .. },
            _,
        ) => check_open(known).map(|()| None),
    }
}

fn rejection_for_cause(cause: RejectionCause, findings: &[Finding]) -> Rejection {
    let unsupported = Code::NotSupportedYet.as_str();
    let findings = findings.to_vec();
    if !findings.is_empty() && findings.iter().all(|finding| finding.code == unsupported) {
        Rejection::NotSupportedYet(findings)
    } else if cause == RejectionCause::DraftTimeout {
        Rejection::DraftTimedOut
    } else {
        Rejection::PlanRejected(findings)
    }
}
