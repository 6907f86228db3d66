//! Describes calls in plain words. Lists, tasks, the CLI, notifications, reports and simulations all show these summaries.
//!
//! * [`proposal`]: the template of an action that has none; [`title`]: fills it with a call's inputs
//! * `call`: the summary of one call; `execution`: that of all calls together
//! * `outcome`: what happened and who decided; `failure`: why a call failed; `next`: the safe next action
//! * `reason`: turns recorded reasons into sentences; `old_wording`: updates those of earlier releases
//! * [`confirmation`]: what a host reported about the end user's confirmation; `question`: what the user is asked
//! * [`decisions`]: who approved, rejected or cancelled; [`payments`]: the money that has moved

mod call;
pub mod confirmation;
pub mod decisions;
mod execution;
mod failure;
mod next;
mod old_wording;
mod outcome;
pub mod payments;
pub mod proposal;
mod question;
mod reason;
pub mod title;

use contracts::{
    ids::StepId,
    operations::{
        execution::{ExecutionRecord, StepSummary},
        summary::CallSummary,
    },
    record::RecordedEvent,
};
use domain::{
    catalogue::Catalogue,
    execution::{Execution, ExecutionState},
    record::{self, explanation::explain_execution, progress::Progress},
};
use masking::Secrets;
use serde::{Deserialize, Serialize};

use self::{decisions::Decisions, payments::Payments};

/// What summaries are derived from.
#[derive(Clone, Copy)]
pub struct Sources<'a> {
    pub state: &'a ExecutionState,
    /// The record of `state`. Without its progress, calls are ordered by ID and have the execution's time.
    pub record: &'a ExecutionRecord,
    pub decisions: &'a Decisions,
    pub payments: &'a Payments,
    pub catalogue: &'a Catalogue,
    /// Values are masked before they are truncated, which would make a secret unrecognizable.
    pub secrets: &'a Secrets,
}

/// The summaries of an execution and of its calls.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Summaries {
    pub execution: CallSummary,
    pub calls: Vec<CallSummary>,
}

impl Summaries {
    pub fn of(sources: Sources<'_>) -> Self {
        let explanations = explain_execution(sources.record);
        let mut steps: Vec<_> = sources.steps().filter(|it| is_call(it)).collect();
        steps.sort_by_key(|it| (it.order, contracts::batch::list_order(&it.id)));
        let calls: Vec<_> = steps
            .into_iter()
            .map(|step| call::summarize(sources, step, &explanations))
            .collect();
        Self {
            execution: execution::summarize(sources, &calls, &explanations),
            calls,
        }
    }

    /// Returns `None` unless the history is valid.
    pub fn of_history(
        events: &[RecordedEvent],
        catalogue: &Catalogue,
        secrets: &Secrets,
    ) -> Option<Self> {
        let mut execution = Execution::NeverReceived;
        let mut decisions = Decisions::default();
        let mut payments = Payments::default();
        for recorded in events {
            execution = execution.evolve(recorded);
            let state = execution.valid_state()?;
            decisions.apply(&recorded.event, state);
            payments.apply(&recorded.event, state);
        }
        let state = execution.valid_state()?;
        let mut record = record::record(state);
        Progress::of(events).annotate(&mut record);
        Some(Self::of(Sources {
            state,
            record: &record,
            decisions: &decisions,
            payments: &payments,
            catalogue,
            secrets,
        }))
    }

    pub fn call(&self, step: &StepId) -> Option<&CallSummary> {
        let mut calls = self.calls.iter();
        calls.find(|it| it.step_id.as_ref() == Some(step))
    }

    /// Applies [`hide_values`] to every summary.
    pub fn hide_values(&mut self) {
        hide_values(&mut self.execution);
        self.calls.iter_mut().for_each(hide_values);
    }
}

/// Removes the inputs and the end user, for a reader who may not see payloads. Amounts remain, as they do in approval requests.
pub fn hide_values(call: &mut CallSummary) {
    let title = title::without_values(&call.title);
    if title != call.title {
        call.title = title;
        call.values_hidden = Some(true);
    }
    call.target = None;
    call.question = None;
    call.end_user = None;
}

/// A compensation is a call only once it is due.
fn is_call(step: &StepSummary) -> bool {
    step.undoes.is_none()
        || step.attempts > 0
        || step.approval.is_some()
        || step.votes.is_some()
        || step.error_code.is_some()
}

impl<'a> Sources<'a> {
    fn steps(self) -> impl Iterator<Item = &'a StepSummary> {
        self.record.steps.iter().flatten()
    }

    /// Returns whether a step that its failed run did not reach may have run before a restore.
    fn is_unchecked(self, step: &StepSummary) -> bool {
        let mut unchecked = self.record.unchecked.iter().flatten();
        unchecked.any(|it| *it == step.id)
    }

    fn masked(self, text: &str) -> String {
        let mut text = text.to_owned();
        self.secrets.mask_text(&mut text);
        text
    }
}

fn unless_empty<T>(items: Vec<T>) -> Option<Vec<T>> {
    (!items.is_empty()).then_some(items)
}
