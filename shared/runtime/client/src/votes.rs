//! Finds the step that awaits approval, and submits a vote that is bound to the inputs the approver saw.

use compiler::binding::{self, BindingForms};
use contracts::{
    batch::{ItemRef, item_id},
    canonical::Digest,
    event::EventName,
    facts::{StepFacts, is_digest_of},
    ids::{ExecutionId, StepId},
    masked::contains_mask,
    operations::{
        execution::{
            ApproveInput, ApproveOutput, ExecutionRecord, GetOutput, OpenApproval, RejectInput,
            RejectOutput, StepSummary,
        },
        trace::TraceEntry,
    },
    position::Positions,
    problem::Code,
    registry::OperationName,
    task::StandingRequest,
};
use serde::Deserialize as _;
use serde_json::Value;

use crate::{
    api::Api,
    calls::{self, TraceDetail},
    failure::Failure,
};

/// Returns the steps that are pending approval.
pub fn open_approvals(steps: &[StepSummary]) -> impl Iterator<Item = (&StepId, &OpenApproval)> {
    steps
        .iter()
        .filter_map(|step| Some((&step.id, step.approval.as_ref()?)))
}

/// A step that is pending approval, with everything shown to the approver.
pub struct Ballot {
    pub record: ExecutionRecord,
    pub step: StepSummary,
    pub approval: OpenApproval,
    /// Set if the ballot is about one item of the batch in `step`. Such an item can only be rejected.
    pub item: Option<ItemRef>,
    /// The log position at which the step was pending.
    pub position: Option<Positions>,
    /// Absent if the credential is not allowed to see the inputs.
    pub details: Option<StepDetails>,
}

impl Ballot {
    /// Returns the step or the item that a vote names.
    pub fn step_id(&self) -> StepId {
        let item = self
            .item
            .as_ref()
            .and_then(|it| item_id(&it.batch, it.index));
        item.unwrap_or_else(|| self.step.id.clone())
    }

    /// Fails if the ballot is about one item of a batch.
    pub fn require_whole_step(self) -> Result<Self, Failure> {
        match &self.item {
            Some(item) => Err(Failure::Usage(format!(
                "`{}` is an item of a batch, which is approved as a whole: reject the items to drop, then approve `{}`",
                self.step_id(),
                item.batch
            ))),
            None => Ok(self),
        }
    }
}

/// Step details that are available only from the execution's trace.
pub struct StepDetails {
    pub inputs: Value,
    /// The facts that the skill declares about the step, such as its effect. Absent if no verdict includes them.
    pub facts: Option<StepFacts>,
}

/// Finds the step that is pending approval and builds its ballot.
pub async fn find(
    api: &Api,
    execution: ExecutionId,
    step: Option<&StepId>,
    detail: TraceDetail,
    at_least: Option<Positions>,
) -> Result<Ballot, Failure> {
    let found = calls::execution(api, execution, at_least.clone()).await?;
    let steps = found.execution.steps.as_deref().unwrap_or_default();
    let waiting: Vec<StepId> = open_approvals(steps).map(|(id, _)| id.clone()).collect();
    let wanted = match (step, waiting.as_slice()) {
        (Some(step), _) => step.clone(),
        (None, [only]) => only.clone(),
        (None, []) => {
            if found.execution.held.is_some() {
                let message = "no step is pending approval: the execution is on hold, and voting starts only after `hold \
                 lift`; to stop an approved step, cancel the execution";
                return Err(Failure::Unsuccessful(message.to_owned()));
            }
            let failure = found.execution.failure.as_ref();
            let cause = failure.and_then(|it| it.message.as_deref());
            let cause = cause.map_or_else(String::new, |it| {
                format!(" ({})", contracts::wording::sanitize_text(it))
            });
            return Err(Failure::Unsuccessful(format!(
                "no step is pending approval: the execution is {}{cause}",
                found.execution.status
            )));
        }
        (None, several) => {
            let names: Vec<_> = several.iter().map(StepId::as_str).collect();
            return Err(Failure::Usage(format!(
                "several steps are pending approval: specify one of {}, or use `--all` to approve them together",
                names.join(", ")
            )));
        }
    };
    let entries = readable_entries(api, execution, detail, at_least).await?;
    ballot(&found, entries.as_deref(), &wanted)
}

/// Fetches an execution's trace with payloads. Returns `None` if the credential is not allowed to see them.
pub async fn readable_entries(
    api: &Api,
    execution: ExecutionId,
    detail: TraceDetail,
    at_least: Option<Positions>,
) -> Result<Option<Vec<TraceEntry>>, Failure> {
    match calls::trace(api, execution, detail, at_least).await {
        Ok(output) => Ok(Some(output.entries)),
        Err(failure) if failure.has_code(Code::Forbidden) => Ok(None),
        Err(failure) => Err(failure),
    }
}

/// Returns the ballot for a step. Fails if the step is not pending approval.
pub fn ballot(
    found: &GetOutput,
    entries: Option<&[TraceEntry]>,
    wanted: &StepId,
) -> Result<Ballot, Failure> {
    let mut steps = found.execution.steps.iter().flatten();
    let approval_of = |id: &StepId| steps.clone().find(|it| it.id == *id)?.approval.as_ref();
    let item = ItemRef::parse(wanted).filter(|item| {
        approval_of(wanted).is_none()
            && approval_of(&item.batch).is_some_and(|it| it.batch.is_some())
    });
    let wanted = item.as_ref().map_or(wanted, |it| &it.batch);
    let Some(step) = steps.find(|step| step.id == *wanted) else {
        return Err(Failure::Unsuccessful(format!(
            "the plan has no step `{wanted}`"
        )));
    };
    let Some(approval) = step.approval.clone() else {
        return Err(Failure::Unsuccessful(format!(
            "step `{wanted}` is not pending approval: it is {}",
            step.status.as_str()
        )));
    };
    let step_details =
        entries.map(|entries| find_step_details(entries, wanted, &approval.inputs_digest));
    Ok(Ballot {
        record: found.execution.clone(),
        step: step.clone(),
        approval,
        position: found.position.clone(),
        details: step_details.transpose()?,
        item,
    })
}

pub async fn cast_approval(
    api: &Api,
    ballot: &Ballot,
    note: Option<String>,
    standing: Option<StandingRequest>,
) -> Result<ApproveOutput, Failure> {
    let input = ApproveInput {
        execution_id: ballot.record.execution_id,
        step_id: ballot.step_id(),
        approved_by: api.principal.clone(),
        note,
        standing,
        plan_hash: Some(ballot.approval.plan_hash),
        inputs_digest: Some(ballot.approval.inputs_digest),
        block_id: Some(ballot.approval.block_id),
    };
    api.call(OperationName::ExecutionApprove, &input).await
}

pub async fn cast_rejection(
    api: &Api,
    ballot: &Ballot,
    reason: String,
) -> Result<RejectOutput, Failure> {
    let input = RejectInput {
        execution_id: ballot.record.execution_id,
        step_id: ballot.step_id(),
        rejected_by: api.principal.clone(),
        reason,
        plan_hash: Some(ballot.approval.plan_hash),
        inputs_digest: Some(ballot.approval.inputs_digest),
        block_id: Some(ballot.approval.block_id),
    };
    api.call(OperationName::ExecutionReject, &input).await
}

/// Finds the inputs that the vote applies to, in the step's latest proposal or else in the plan. Only inputs that
/// match `digest` are returned, so the approver sees exactly what is being voted on. Masked inputs cannot be hashed,
/// so they must be the latest ones, and their event must record that digest.
pub fn find_step_details(
    entries: &[TraceEntry],
    step: &StepId,
    digest: &Digest,
) -> Result<StepDetails, Failure> {
    let newest_first = || entries.iter().rev();
    let mut candidates = newest_first()
        .filter_map(|entry| Some((entry, extract_inputs(entry, step)?)))
        .peekable();
    let masked = candidates.next_if(|(entry, inputs)| {
        let recorded = entry.payload.as_ref().and_then(|it| it.get("inputsDigest"));
        contains_mask(inputs)
            && recorded.is_none_or(|it| Digest::deserialize(it).is_ok_and(|it| it == *digest))
    });
    let Some((_, inputs)) =
        masked.or_else(|| candidates.find(|(_, inputs)| is_digest_of(digest, inputs)))
    else {
        return Err(Failure::Unsuccessful(format!(
            "the trace of `{step}` has no inputs with the digest {digest}, so they cannot be reviewed and \
             no vote was cast: use `execution cancel` to end the run"
        )));
    };
    let facts = newest_first().find_map(|entry| extract_facts(entry, step));
    let facts = facts.and_then(|facts| StepFacts::deserialize(facts).ok());
    Ok(StepDetails { inputs, facts })
}

/// Extracts a step's facts from a trace entry that holds a step verdict or a plan verdict.
fn extract_facts<'a>(entry: &'a TraceEntry, step: &StepId) -> Option<&'a Value> {
    let facts = entry.payload.as_ref()?.get("facts")?;
    let name = EventName::parse(entry.event.as_deref()?)?;
    if name == EventName::StepJudged && entry.step_id.as_ref() == Some(step) {
        return Some(facts);
    }
    if name == EventName::PlanVerified {
        return facts.get("steps")?.get(step.as_str());
    }
    None
}

fn extract_inputs(entry: &TraceEntry, step: &StepId) -> Option<Value> {
    let payload = entry.payload.as_ref()?;
    let name = EventName::parse(entry.event.as_deref()?)?;
    if name == EventName::StepProposed && entry.step_id.as_ref() == Some(step) {
        return payload.get("inputs").cloned();
    }
    if name == EventName::PlanCompiled {
        let steps = payload.get("plan")?.get("steps")?.as_array()?;
        let is_wanted = |it: &&Value| it.get("id").and_then(Value::as_str) == Some(step.as_str());
        let inputs = steps.iter().find(is_wanted)?.get("with")?;
        return Some(binding::resolve_constants(BindingForms::All, inputs));
    }
    None
}
