//! Checks for tasks. They count the steps that start, and ignore the verifier's own count of uses.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    canonical::Digest,
    confirmation::ConfirmationChannel,
    event::Event,
    events::{executor::StepStarted, intake::StepAnswered, task::TaskCallRecorded},
    ids::{BlockId, ExecutionId, StepId, TaskId},
    task::DataLabel,
};

use super::{
    auditor::Auditor,
    execution::require_step,
    rule::{Check, Rule, ensure, require},
    scopes::Scopes,
};

#[derive(Default)]
pub(super) struct Task {
    calls: BTreeSet<(ExecutionId, StepId)>,
    has_read_untrusted: bool,
    /// Whether the user has sent a message since the last declaration. The host may then declare what it asks for.
    has_new_message: bool,
    is_closed: bool,
    confirm: Option<ConfirmationChannel>,
    scopes: Scopes,
    revoked: BTreeSet<BlockId>,
    /// The number of `shop/change` effects that declarations and votes allow without a vote of their own.
    allowance: usize,
    /// The idempotency key of each such effect, and whether it was approved.
    changes: BTreeMap<Digest, bool>,
}

impl Auditor {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "no other event affects these checks"
    )]
    pub(super) fn check_task(&mut self, event: &Event) -> Check {
        match event {
            Event::TaskOpened(event) => self.task(event.task_id).confirm = event.confirm,
            Event::StepProposed(event) if let Some(id) = self.task_of(event.execution_id) => {
                self.task(id).scopes.on_proposed(event);
            }
            Event::StepAnswered(event) => return self.check_answer(event),
            Event::TaskContinued(event) => self.task(event.task_id).has_new_message = true,
            Event::TaskDeclared(event) => {
                let task = self.task(event.task_id);
                task.allowance += event.steps.len();
                let detail = || "the task had already read untrusted content".to_owned();
                let is_requested =
                    std::mem::take(&mut task.has_new_message) && event.by.task.is_none();
                return ensure(
                    is_requested || !task.has_read_untrusted,
                    Rule::LateDeclaration,
                    detail,
                );
            }
            Event::TaskApprovalRevoked(event) => {
                self.task(event.task_id).revoked.extend([event.approval_id]);
            }
            Event::TaskClosed(event) => self.task(event.task_id).is_closed = true,
            Event::TaskCallRecorded(event) => return self.task(event.task_id).record(event),
            Event::ExecutionApproved(vote) if let Some(id) = self.task_of(vote.execution_id) => {
                self.task(id).scopes.on_approved(vote);
                let terms = vote.standing.as_ref().filter(|it| it.scope.is_none());
                let uses = terms.and_then(|it| it.uses);
                self.task(id).allowance += uses.unwrap_or(0) as usize;
            }
            Event::StepStarted(event) if let Some(id) = self.task_of(event.execution_id) => {
                return self.check_call(id, event);
            }
            _ => {}
        }
        Ok(())
    }

    fn task(&mut self, id: TaskId) -> &mut Task {
        self.shared.tasks.entry(id).or_default()
    }

    fn task_of(&self, execution: ExecutionId) -> Option<TaskId> {
        Some(self.executions.get(&execution)?.requester.task?.id)
    }

    fn check_answer(&mut self, event: &StepAnswered) -> Check {
        let detail = || {
            format!(
                "`{}` may not answer for step `{}`",
                event.by.id, event.step_id
            )
        };
        let id = require(
            self.task_of(event.execution_id),
            Rule::InvalidAnswer,
            detail,
        )?;
        let task = self.task(id);
        let may_answer = match event.by.task {
            Some(token) => token.id == id && task.confirm == Some(ConfirmationChannel::Elicitation),
            None => task.confirm.is_some(),
        };
        ensure(may_answer, Rule::InvalidAnswer, detail)?;
        task.scopes.on_answered(event)
    }

    fn check_call(&mut self, id: TaskId, event: &StepStarted) -> Check {
        let execution = self.executions.get(&event.execution_id);
        let step = require_step(
            execution.and_then(|it| it.steps.get(&event.step_id)),
            &event.step_id,
        )?;
        let is_change = step.action.as_str() == "change";
        let is_approved = event.batch_approval.is_some()
            || step
                .block
                .as_ref()
                .is_some_and(|it| it.is_confirmed || !it.approved.is_empty());
        let task = self.task(id);
        let is_recorded = task
            .calls
            .contains(&(event.execution_id, event.step_id.clone()));
        ensure(is_recorded, Rule::CallUnrecorded, || {
            format!("step `{}` started", event.step_id)
        })?;
        if !is_approved {
            task.scopes
                .on_unattended(event.execution_id, &event.step_id)?;
        }
        if is_change {
            task.changes
                .entry(event.idempotency_key)
                .or_insert(is_approved);
        }
        let unapproved = task
            .changes
            .values()
            .filter(|is_approved| !**is_approved)
            .count();
        ensure(unapproved <= task.allowance, Rule::OverAllowance, || {
            format!(
                "{unapproved} changes started without a vote, and {} were allowed",
                task.allowance
            )
        })
    }
}

impl Task {
    fn record(&mut self, event: &TaskCallRecorded) -> Check {
        self.calls
            .insert((event.call.execution_id, event.step_id.clone()));
        self.has_read_untrusted |= event.labels.contains(&DataLabel::Untrusted);
        let has_ended = event.standing.is_some_and(|it| self.revoked.contains(&it))
            || (self.is_closed && (event.standing.is_some() || event.declared.is_some()));
        ensure(!has_ended, Rule::OverAllowance, || {
            format!("{} uses a permission that has ended", event.call.describe())
        })
    }
}
