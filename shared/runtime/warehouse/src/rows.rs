//! The tables' rows. Each field is a column of the same name.
//!
//! Rows contain identifiers, states, times and totals. They never contain the intent's text, inputs, outputs,
//! messages, notes or comments.

use contracts::{
    canonical::Digest,
    events::verifier::BudgetUpdated,
    facts::ActorType,
    ids::{
        ActionName, BlockId, ExecutionId, PrincipalId, ScheduleId, SkillKey, SkillVersion, StepId,
        WorkspaceId,
    },
    limit::BudgetChange,
    manifest::Effect,
    operations::execution::{ExecutionRecord, StepStatus, StepSummary},
    plan::{Mode, RiskTier, Status, Verdict},
    subject::AggregateId,
    time::Timestamp,
};
use domain::{budget, execution::ExecutionState};
use serde::Serialize;

pub trait Row: Serialize {
    const TABLE: &'static str;
    /// The columns of the primary key.
    const KEY: &'static str;
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ExecutionRow {
    pub workspace: WorkspaceId,
    pub execution_id: ExecutionId,
    pub status: Status,
    pub requester: PrincipalId,
    pub requester_type: ActorType,
    pub requester_via: Option<PrincipalId>,
    pub requester_name_since: Option<u64>,
    pub schedule_id: Option<ScheduleId>,
    pub mode: Option<Mode>,
    pub verdict: Option<Verdict>,
    pub risk_tier: Option<RiskTier>,
    pub policy_version: Option<Digest>,
    pub failure_code: Option<String>,
    pub created_at: Timestamp,
    pub updated_at: Timestamp,
    pub finished_at: Option<Timestamp>,
    /// The version of the last valid event.
    pub version: u64,
}

impl Row for ExecutionRow {
    const TABLE: &'static str = "executions";
    const KEY: &'static str = "execution_id, workspace";
}

impl ExecutionRow {
    pub(crate) fn of(
        state: &ExecutionState,
        record: &ExecutionRecord,
        finished_at: Option<Timestamp>,
    ) -> Self {
        Self {
            workspace: state.workspace.clone(),
            execution_id: state.id,
            status: record.status,
            requester: state.requester().id.clone(),
            requester_type: state.requester().kind,
            requester_via: state.requester().via.clone(),
            requester_name_since: state.requester().name_since,
            schedule_id: record.schedule.as_ref().map(|it| it.id.clone()),
            mode: record.mode,
            verdict: record.verdict,
            risk_tier: record.risk_tier,
            policy_version: record.policy_version,
            failure_code: record.failure.as_ref().map(|it| it.code.clone()),
            created_at: record.created_at,
            updated_at: record.updated_at,
            finished_at,
            version: state.head.version,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct StepRow {
    pub workspace: WorkspaceId,
    pub execution_id: ExecutionId,
    pub step_id: StepId,
    pub skill: SkillKey,
    pub skill_version: SkillVersion,
    pub action: ActionName,
    pub effect: Option<Effect>,
    pub compensates: Option<StepId>,
    pub status: StepStatus,
    pub verdict: Option<Verdict>,
    pub risk_tier: Option<RiskTier>,
    pub policy_version: Option<Digest>,
    pub attempts: u32,
    pub error_code: Option<String>,
    pub outcome_unknown: bool,
    pub started_at: Option<Timestamp>,
    pub ended_at: Option<Timestamp>,
}

impl Row for StepRow {
    const TABLE: &'static str = "steps";
    const KEY: &'static str = "execution_id, workspace, step_id";
}

impl StepRow {
    pub(crate) fn of(state: &ExecutionState, step: StepSummary) -> Self {
        let facts = state
            .effective(&step.id)
            .and_then(domain::execution::EffectiveStep::planned_facts);
        let evaluation = state
            .steps()
            .and_then(|it| it.get(&step.id)?.evaluation.as_ref());
        let policy_version = match evaluation {
            Some(evaluation) => evaluation.event.policy_version,
            None => state
                .evaluated_plan()
                .and_then(|it| it.verdict.policy_version),
        };
        Self {
            workspace: state.workspace.clone(),
            execution_id: state.id,
            effect: facts.map(|facts| facts.effect),
            step_id: step.id,
            skill: step.uses.key,
            skill_version: step.uses.version,
            action: step.action,
            compensates: step.undoes,
            status: step.status,
            verdict: step.verdict,
            risk_tier: step.tier,
            policy_version,
            attempts: step.attempts,
            error_code: step.error_code,
            outcome_unknown: step.may_have_been_done.is_some(),
            started_at: step.started_at,
            ended_at: step.ended_at,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ApprovalStatus {
    Pending,
    Approved,
    Rejected,
    Expired,
    /// The request ended without a decision, because the execution stopped or the step was corrected.
    Cancelled,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ApprovalRow {
    pub workspace: WorkspaceId,
    pub execution_id: ExecutionId,
    pub block_id: BlockId,
    pub step_id: StepId,
    pub status: ApprovalStatus,
    pub risk_tier: RiskTier,
    pub quorum: u32,
    pub requested_at: Timestamp,
    pub expires_at: Timestamp,
    pub closed_at: Option<Timestamp>,
}

impl Row for ApprovalRow {
    const TABLE: &'static str = "approvals";
    const KEY: &'static str = "execution_id, workspace, block_id";
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct VoteRow {
    pub workspace: WorkspaceId,
    pub execution_id: ExecutionId,
    /// The version of the vote's event.
    pub version: u64,
    pub block_id: BlockId,
    pub voter: PrincipalId,
    pub voter_via: Option<PrincipalId>,
    pub voter_name_since: Option<u64>,
    pub approves: bool,
    pub voted_at: Timestamp,
    pub lapsed_at: Option<Timestamp>,
}

impl VoteRow {
    /// Returns the principal that sent the vote, which identifies it within its request.
    pub(crate) fn sender(&self) -> &PrincipalId {
        self.voter_via.as_ref().unwrap_or(&self.voter)
    }
}

impl Row for VoteRow {
    const TABLE: &'static str = "votes";
    const KEY: &'static str = "execution_id, workspace, version";
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct BudgetRow {
    pub workspace: WorkspaceId,
    pub budget_id: String,
    pub name: String,
    pub period: String,
    pub steps: u32,
    pub amount_minor: Option<i64>,
    pub currency: Option<String>,
    pub last_execution_id: Option<ExecutionId>,
    pub updated_at: Timestamp,
}

impl Row for BudgetRow {
    const TABLE: &'static str = "budget_usage";
    const KEY: &'static str = "budget_id, workspace";
}

impl BudgetRow {
    /// Creates the row from the budget's latest event, which contains the whole total.
    pub(crate) fn of(aggregate: &AggregateId, event: &BudgetUpdated) -> Self {
        let total = budget::total(event);
        Self {
            workspace: aggregate.workspace().clone(),
            budget_id: aggregate.id().to_owned(),
            name: event.name.clone(),
            period: event.window.clone(),
            steps: total.count,
            amount_minor: total.amount.as_ref().map(|it| it.minor),
            currency: total.amount.map(|it| it.currency),
            last_execution_id: match &event.change {
                BudgetChange::Reserved(it) | BudgetChange::Released(it) => Some(it.execution_id),
                BudgetChange::Imported(_) => None,
            },
            updated_at: event.updated_at,
        }
    }
}

/// The last event of a stream whose effects are in the tables.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct PositionRow {
    pub stream: String,
    pub sequence: u64,
    /// Identifies the log: another log has a different event at the same sequence.
    pub event_hash: Option<String>,
    pub event_time: Option<Timestamp>,
}

impl Row for PositionRow {
    const TABLE: &'static str = "positions";
    const KEY: &'static str = "stream";
}

/// Rows to insert or replace. No event removes a row, because an execution has only one plan.
#[derive(Debug, Default)]
pub(crate) struct Rows {
    pub executions: Vec<ExecutionRow>,
    pub steps: Vec<StepRow>,
    pub approvals: Vec<ApprovalRow>,
    pub votes: Vec<VoteRow>,
    pub budgets: Vec<BudgetRow>,
    /// The executions that were erased before all their events were read. Their rows could never be completed, and are deleted.
    pub erased: Vec<AggregateId>,
}

impl Rows {
    /// Adds the rows of one execution that differ between two of its states.
    pub fn add_changes(&mut self, before: &Self, after: Self) {
        self.executions
            .extend(changed(&before.executions, after.executions));
        self.steps.extend(changed(&before.steps, after.steps));
        self.approvals
            .extend(changed(&before.approvals, after.approvals));
        self.votes.extend(changed(&before.votes, after.votes));
    }
}

/// Compares rows by index. A row that has moved is written again, which is harmless.
fn changed<R: PartialEq>(before: &[R], after: Vec<R>) -> impl Iterator<Item = R> {
    let after = after.into_iter().enumerate();
    after.filter_map(|(index, row)| (before.get(index) != Some(&row)).then_some(row))
}
