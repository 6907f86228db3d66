//! The rows about steps: votes, and decisions that policy made without an approver.

use std::{collections::BTreeMap, sync::Arc};

use contracts::{
    canonical::Digest,
    confirmation::ConfirmationMethod,
    event::{Event, EventName},
    events::{
        executor::{FailureCode, StepBlocked},
        intake::StepReported,
    },
    facts::{Actor, Amount, StepFacts, StepVerdict},
    ids::{PrincipalId, StepId},
    plan::{Mode, Verdict},
    record::RecordedEvent,
    subject::{AggregateId, AggregateKind},
    task::StandingRequest,
};
use domain::record::confirmation::answer_in;
use terminal::screen::truncate_text;

use super::{
    Cells, RowSource, actor_cells, cell,
    period::Period,
    titles::{self, Titles},
};

/// The events that the rows are built from.
const EVENTS: [EventName; 15] = [
    EventName::IntentReceived,
    EventName::PlanVerified,
    EventName::PlanRejected,
    EventName::StepJudged,
    EventName::StepBlocked,
    EventName::ExecutionApproved,
    EventName::ExecutionRejected,
    EventName::StepAnswered,
    EventName::VoteLapsed,
    EventName::StepStarted,
    EventName::StepReported,
    EventName::StepResolved,
    EventName::RetryRequested,
    EventName::ExecutionCompleted,
    EventName::ExecutionFailed,
];

/// Returns whether the rows depend on an event.
pub fn reads(name: EventName) -> bool {
    EVENTS.contains(&name)
        || titles::EVENTS.contains(&name)
        || name.aggregate() == AggregateKind::Skill
}

pub const STEP_COLUMNS: [&str; 13] = [
    "execution",
    "request",
    "requester",
    "requester_type",
    "requester_via",
    "requester_name_since",
    "step",
    "action",
    "amount_minor",
    "currency",
    "risk",
    "policies",
    "policy_version",
];

pub const VOTE_COLUMNS: [&str; 11] = [
    "vote",
    "approver",
    "approver_type",
    "approver_via",
    "approver_name_since",
    "note",
    "quorum",
    "requested_at",
    "reason",
    "inputs_digest",
    "standing",
];

pub const DECISION_COLUMNS: [&str; 2] = ["decision", "reason"];

/// The length of a request's text in a row, in characters.
const REQUEST_CHARS_MAX: usize = 500;

/// Tracks the executions that can still produce rows. That includes failed ones, because they can be retried.
pub struct Steps {
    lists_votes: bool,
    executions: BTreeMap<AggregateId, Execution>,
    context: titles::Context,
}

#[derive(Default)]
struct Execution {
    request: String,
    requester: Option<Actor>,
    steps: BTreeMap<StepId, Step>,
    titles: Titles,
}

#[derive(Default)]
struct Step {
    evaluation: Option<Evaluation>,
    /// The latest approval request, and who approved it.
    block: Option<Arc<StepBlocked>>,
    approvers: BTreeMap<PrincipalId, Actor>,
    /// Whether the end user confirmed that request instead.
    is_confirmed: bool,
    /// Whether an attempt has started since the latest intervention. Automatic retries are not new decisions, even if
    /// they have their own verdicts.
    has_started: bool,
}

/// A step's latest verdict.
struct Evaluation {
    /// The amount of each item, if the step is a batch.
    item_amounts: Vec<i64>,
    is_batch: bool,
    action: String,
    amount: Option<Amount>,
    verdict: StepVerdict,
    policy_version: Option<Digest>,
}

impl Steps {
    pub fn votes() -> Self {
        Self {
            lists_votes: true,
            executions: BTreeMap::new(),
            context: titles::Context::new(),
        }
    }

    pub fn decisions() -> Self {
        Self {
            lists_votes: false,
            executions: BTreeMap::new(),
            context: titles::Context::new(),
        }
    }
}

impl RowSource for Steps {
    fn apply(&mut self, recorded: &RecordedEvent, period: &Period) -> Vec<Cells> {
        let aggregate = &recorded.subject.aggregate;
        let event = &recorded.event;
        if event.name().aggregate() == AggregateKind::Skill {
            self.context.apply(recorded);
            return Vec::new();
        }
        if !reads(event.name()) {
            return Vec::new();
        }
        if matches!(event, Event::ExecutionCompleted(_))
            || matches!(event, Event::PlanRejected(it) if it.is_final)
        {
            self.executions.remove(aggregate);
            return Vec::new();
        }
        let execution = self.executions.entry(aggregate.clone()).or_default();
        execution.titles.apply(recorded, &mut self.context);
        let decisions = execution.apply(event);
        let rows = if self.lists_votes {
            Vec::from_iter(execution.vote_cells(event, period))
        } else {
            decisions
        };
        let with_step_cells = |(step, specific): (&StepId, Cells)| {
            let mut cells = execution.step_cells(aggregate.id(), step);
            cells.extend(specific);
            cells.push(execution.title(step));
            cells
        };
        rows.into_iter().map(with_step_cells).collect()
    }
}

impl Execution {
    /// Applies an event, and returns the automatic decisions that it records.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no row depends on the other events"
    )]
    fn apply<'e>(&mut self, event: &'e Event) -> Vec<(&'e StepId, Cells)> {
        let mut decisions = Vec::new();
        match event {
            Event::IntentReceived(it) => {
                self.request = truncate_text(&it.text, REQUEST_CHARS_MAX);
                self.requester = Some(it.actor.clone());
            }
            // A preview is not an attempt, so its denials are not decisions about a call.
            Event::PlanVerified(it) if it.facts.mode != Mode::Observe => {
                for (id, verdict) in &it.steps {
                    let facts = it.facts.steps.get(id);
                    let denial = self.step(id).evaluate(verdict, facts, it.policy_version);
                    decisions.extend(denial.map(|cells| (id, cells)));
                }
            }
            Event::StepJudged(it) => {
                let step = self.step(&it.step_id);
                let denial = step.evaluate(&it.verdict, Some(&it.facts), it.policy_version);
                decisions.extend(denial.map(|cells| (&it.step_id, cells)));
            }
            Event::StepBlocked(it) => {
                let step = self.step(&it.step_id);
                step.block = Some(Arc::clone(it));
                step.approvers.clear();
                step.is_confirmed = false;
            }
            Event::ExecutionApproved(it) => {
                let voter = it.by.acting_principal().clone();
                self.step(&it.step_id)
                    .approvers
                    .insert(voter, it.by.clone());
            }
            Event::ExecutionRejected(it) => {
                self.split_item(&it.step_id);
            }
            Event::StepReported(it) => {
                let answer = self.step(&it.step_id).answer(it);
                decisions.extend(answer.map(|cells| (&it.step_id, cells)));
            }
            Event::StepAnswered(it) => {
                self.step(&it.step_id).is_confirmed = it.confirmed;
                let decision = if it.confirmed {
                    "confirmed"
                } else {
                    "not_confirmed"
                };
                decisions.push((&it.step_id, vec![decision.to_owned(), it.describe()]));
            }
            Event::StepResolved(it) => self.step(&it.step_id).has_started = false,
            Event::RetryRequested(_) => {
                for step in self.steps.values_mut() {
                    step.has_started = false;
                }
            }
            Event::StepStarted(it) => {
                self.split_item(&it.step_id);
                let allowed = self.step(&it.step_id).start(it.inputs_digest);
                if it.batch_approval.is_none()
                    && let Some(cells) = allowed
                {
                    decisions.push((&it.step_id, cells));
                }
            }
            _ => {}
        }
        decisions
    }

    /// Moves the amount of a rejected or started item from its batch to the item. Does nothing for other steps.
    fn split_item(&mut self, id: &StepId) -> Option<()> {
        let item = contracts::batch::ItemRef::parse(id)?;
        let batch = self.steps.get_mut(&item.batch)?;
        let evaluation = batch.evaluation.as_mut().filter(|it| it.is_batch)?;
        let minor = evaluation
            .item_amounts
            .get_mut(item.index as usize)
            .map_or(0, std::mem::take);
        let amount = evaluation.amount.as_mut().map(|total| {
            total.minor -= minor;
            Amount {
                minor,
                ..total.clone()
            }
        });
        let evaluation = Evaluation {
            amount,
            item_amounts: Vec::new(),
            is_batch: false,
            action: evaluation.action.clone(),
            verdict: evaluation.verdict.clone(),
            policy_version: evaluation.policy_version,
        };
        let block = batch.block.clone();
        let step = self.step(id);
        step.evaluation.get_or_insert(evaluation);
        step.block = step.block.take().or(block);
        Some(())
    }

    fn step(&mut self, id: &StepId) -> &mut Step {
        self.steps.entry(id.clone()).or_default()
    }

    fn title(&self, id: &StepId) -> String {
        let evaluation = self.steps.get(id).and_then(|it| it.evaluation.as_ref());
        self.titles
            .title(id, evaluation.and_then(|it| it.amount.as_ref()))
    }

    /// Returns the cells for [`STEP_COLUMNS`].
    fn step_cells(&self, execution: &str, id: &StepId) -> Cells {
        let evaluation = self.steps.get(id).and_then(|it| it.evaluation.as_ref());
        let amount = evaluation.and_then(|it| it.amount.as_ref());
        let mut cells = vec![execution.to_owned(), self.request.clone()];
        cells.extend(actor_cells(self.requester.as_ref()));
        cells.extend([
            id.to_string(),
            cell(evaluation.map(|it| &it.action)),
            cell(amount.map(|it| it.minor)),
            cell(amount.map(|it| &it.currency)),
            cell(evaluation.map(|it| it.verdict.tier.as_str())),
            cell(evaluation.map(|it| it.verdict.policy_ids.join(" "))),
            cell(evaluation.and_then(|it| it.policy_version)),
        ]);
        cells
    }

    /// Returns the cells for [`VOTE_COLUMNS`], if the event is a vote.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other events are not votes"
    )]
    fn vote_cells<'e>(&self, event: &'e Event, period: &Period) -> Option<(&'e StepId, Cells)> {
        let (id, vote, voter, note) = match event {
            Event::ExecutionApproved(it) => (
                &it.step_id,
                "approved",
                actor_cells(Some(&it.by)),
                it.note.clone(),
            ),
            Event::ExecutionRejected(it) => (
                &it.step_id,
                "rejected",
                actor_cells(Some(&it.by)),
                Some(it.reason.clone()),
            ),
            Event::VoteLapsed(it) => {
                let step = self.steps.get(&it.step_id);
                let voter = actor_cells(step.and_then(|step| step.approvers.get(&it.voter)));
                (&it.step_id, "lapsed", voter, Some(it.describe()))
            }
            Event::ExecutionFailed(it) if it.error_code == FailureCode::ApprovalExpired => {
                (it.step_id.as_ref()?, "expired", actor_cells(None), None)
            }
            _ => return None,
        };
        let block = self.steps.get(id).and_then(|it| it.block.as_deref());
        let standing = if let Event::ExecutionApproved(it) = event {
            it.standing.as_ref()
        } else {
            None
        };
        let mut cells = vec![vote.to_owned()];
        cells.extend(voter);
        cells.extend([
            cell(note),
            cell(block.map(|it| it.approval.quorum)),
            cell(block.map(|it| period.format(it.blocked_at))),
            cell(block.map(|it| &it.reason)),
            cell(block.map(|it| it.inputs_digest)),
            cell(standing.map(StandingRequest::describe)),
        ]);
        Some((id, cells))
    }
}

impl Step {
    /// Records a verdict. Returns the cells for [`DECISION_COLUMNS`] if it denies the step.
    fn evaluate(
        &mut self,
        verdict: &StepVerdict,
        facts: Option<&StepFacts>,
        policy_version: Option<Digest>,
    ) -> Option<Cells> {
        let action = facts.map(|it| format!("{}/{}", it.uses.key, it.action));
        self.evaluation = Some(Evaluation {
            action: action.unwrap_or_default(),
            item_amounts: facts
                .and_then(|it| it.batch.as_ref())
                .map(|it| it.amounts.clone())
                .unwrap_or_default(),
            is_batch: facts.is_some_and(|it| it.batch.is_some()),
            amount: facts.and_then(|it| it.amount.clone()),
            verdict: verdict.clone(),
            policy_version,
        });
        (verdict.verdict == Verdict::Blocked).then(|| decision_cells("denied", verdict))
    }

    /// Records an attempt. Returns the cells for [`DECISION_COLUMNS`] if it is the first one, and no approval covers
    /// it. The verdict alone does not show that, because the mode or the risk tier can also require approval.
    fn start(&mut self, inputs_digest: Digest) -> Option<Cells> {
        let is_repeated = std::mem::replace(&mut self.has_started, true);
        let is_approved = self.block.as_ref().is_some_and(|block| {
            block.inputs_digest == inputs_digest
                && (self.is_confirmed || self.approvers.len() >= block.approval.quorum as usize)
        });
        let verdict = &self.evaluation.as_ref()?.verdict;
        let decision = match verdict.confirmation {
            None => "allowed",
            Some(_) => "allowed_if_confirmed",
        };
        (!is_repeated && !is_approved).then(|| decision_cells(decision, verdict))
    }

    /// Returns the cells for [`DECISION_COLUMNS`] if a host's report shows whether the end user confirmed the step.
    fn answer(&self, report: &StepReported) -> Option<Cells> {
        let verdict = &self.evaluation.as_ref()?.verdict;
        let decision = match (verdict.confirmation?, answer_in(report)?) {
            (_, false) => "not_confirmed",
            (
                ConfirmationMethod::Prompt
                | ConfirmationMethod::Command
                | ConfirmationMethod::Host
                | ConfirmationMethod::Elicitation,
                true,
            ) => "confirmed",
            (ConfirmationMethod::Always, true) => "confirmed_in_advance",
        };
        Some(decision_cells(decision, verdict))
    }
}

fn decision_cells(decision: &str, verdict: &StepVerdict) -> Cells {
    vec![decision.to_owned(), verdict.reasons.join("\n")]
}
