//! The recent calls that an approver or the end user decided.

use std::collections::{BTreeMap, BTreeSet};

use client::{api::Api, failure::Failure};
use contracts::{
    canonical::decimal,
    facts::Amount,
    ids::{ExecutionId, StepId},
    masked::MASK,
    operations::{
        execution::{GetOutput, ListOutput, StepSummary},
        summary::{CallSummary, Outcome},
    },
    plan::Mode,
    problem::Code,
    registry::OperationName,
    time::Timestamp,
    wording::sanitize_text,
};
use serde_json::{Value, json};

use super::RejectedCall;

const REQUESTS_MAX: usize = 2000;
const PAGE_SIZE: usize = 100;

/// Reading stops after the request with which the history exceeds this number of decided calls.
const CALLS_MAX: usize = 10_000;

/// The limits of what is kept of one call.
const VALUES_MAX: usize = 32;
const VALUE_BYTES_MAX: usize = 256;

pub struct History {
    pub since: Timestamp,
    /// Just after the latest request.
    pub until: Timestamp,
    pub requests: usize,
    pub is_truncated: bool,
    /// By tool.
    pub calls: BTreeMap<String, Vec<Call>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    Approved,
    /// Trial mode waived the approval.
    Waived,
    Rejected,
    /// An approver replaced the inputs, or rejected a batch or its items. No verdict on what they rejected remains.
    Withdrawn,
}

pub struct Call {
    pub execution: ExecutionId,
    pub step: StepId,
    pub decision: Decision,
    pub amount: Option<Amount>,
    /// The values that a rule can contain, each after the name of its argument.
    pub values: BTreeSet<(String, String)>,
    title: String,
    outcome: String,
}

impl History {
    pub async fn read(api: &Api, since: Timestamp) -> Result<Self, Failure> {
        let mut history = Self {
            since,
            until: since,
            requests: 0,
            is_truncated: false,
            calls: BTreeMap::new(),
        };
        // No rule affects a preview, or a request whose mode always requires approval.
        let mut input = json!({ "createdFrom": since, "mode": Mode::Autonomous, "includeSummaries": true, "limit": PAGE_SIZE });
        loop {
            let page: ListOutput = api.call(OperationName::ExecutionList, &input).await?;
            for item in page.items {
                let created = item.created_at.unwrap_or(item.updated_at);
                let calls: usize = history.calls.values().map(Vec::len).sum();
                if history.requests == REQUESTS_MAX || calls > CALLS_MAX {
                    history.is_truncated = true;
                    history.since = created;
                    return Ok(history);
                }
                history.requests += 1;
                history.until = history.until.max(created.plus_ms(1));
                if item.requires_approval == Some(true)
                    || !item.summary.as_ref().is_some_and(ran_automatically)
                {
                    history.add(api, item.execution_id).await?;
                }
            }
            let Some((cursor, fields)) = page.next_cursor.zip(input.as_object_mut()) else {
                return Ok(history);
            };
            fields.insert("cursor".to_owned(), cursor.into());
        }
    }

    async fn add(&mut self, api: &Api, execution: ExecutionId) -> Result<(), Failure> {
        let input =
            json!({ "executionId": execution, "includePayloads": true, "includeSummaries": true });
        let unreadable = [
            Code::Erased,
            Code::ExecutionCorrupt,
            Code::ExecutionNotFound,
        ];
        let found: GetOutput = match api.call(OperationName::ExecutionGet, &input).await {
            Err(failure) if unreadable.iter().any(|it| failure.has_code(*it)) => return Ok(()),
            result => result?,
        };
        let is_own = found
            .execution
            .actor
            .as_ref()
            .is_some_and(|it| it.names().any(|name| *name == api.principal));
        for step in found.execution.steps.iter().flatten() {
            let Some(summary) = found
                .calls
                .iter()
                .flatten()
                .find(|it| it.step_id.as_ref() == Some(&step.id))
            else {
                continue;
            };
            let Some((decision, tool)) = decision(step, summary).zip(summary.tool.clone()) else {
                continue;
            };
            let mut values = BTreeSet::new();
            let recorded = found
                .values
                .iter()
                .flatten()
                .find(|it| it.step_id == step.id);
            if let Some(inputs) = recorded.and_then(|it| it.inputs.as_ref()) {
                collect_values("", inputs, &mut values);
            }
            // A requester receives its own inputs unmasked, but a title is always masked.
            values.retain(|(_, value)| !is_own || summary.title.text.contains(value));
            self.calls.entry(tool).or_default().push(Call {
                execution,
                step: step.id.clone(),
                decision,
                amount: summary.amount.clone(),
                values,
                title: summary.title.text.clone(),
                outcome: match &step.corrected {
                    Some(corrected) => format!("before {} corrected it", corrected.by),
                    None => summary.outcome_text.clone(),
                },
            });
        }
        Ok(())
    }
}

impl Call {
    pub const fn is_approved(&self) -> bool {
        matches!(self.decision, Decision::Approved | Decision::Waived)
    }

    pub fn describe(&self) -> RejectedCall {
        RejectedCall {
            execution_id: self.execution,
            title: self.title.clone(),
            outcome: self.outcome.clone(),
        }
    }
}

/// Returns whether a request consists of one call that nobody decided.
fn ran_automatically(request: &CallSummary) -> bool {
    request.outcome == Outcome::Done
        && request.other_calls.or(request.items).is_none()
        && request.approved_by.is_none()
        && request.confirmation.is_none()
        && request.trial.is_none()
}

fn decision(step: &StepSummary, summary: &CallSummary) -> Option<Decision> {
    let is_confirmed = summary.confirmation.as_ref().and_then(|it| it.is_confirmed);
    let is_rejected = summary.outcome == Outcome::Rejected || is_confirmed == Some(false);
    // A call that a standing approval covers has no votes of its own.
    let has_votes = step.votes.iter().flatten().any(|it| it.approves) && step.attempts > 0;
    if let Some(batch) = &step.batch {
        (is_rejected || !batch.dropped.is_empty()).then_some(Decision::Withdrawn)
    } else if step.corrected.is_some() || (is_rejected && step.item_of.is_some()) {
        Some(Decision::Withdrawn)
    } else if is_rejected {
        Some(Decision::Rejected)
    } else if step.item_of.is_some() {
        None
    } else if has_votes || is_confirmed == Some(true) {
        Some(Decision::Approved)
    } else {
        summary.trial.map(|_| Decision::Waived)
    }
}

fn collect_values(name: &str, value: &Value, found: &mut BTreeSet<(String, String)>) {
    match value {
        Value::Object(fields) => {
            for (field, value) in fields {
                let separator = if name.is_empty() { "" } else { "." };
                collect_values(&format!("{name}{separator}{field}"), value, found);
            }
        }
        Value::Array(items) => {
            for item in items {
                collect_values(name, item, found);
            }
        }
        Value::String(text) if found.len() < VALUES_MAX && is_literal(name) && is_literal(text) => {
            found.insert((name.to_owned(), text.clone()));
        }
        Value::String(_) | Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Returns whether an agent's string means only itself in a project file, which expands `~` and `${…}`, and is visible
/// in a terminal.
fn is_literal(text: &str) -> bool {
    (1..=VALUE_BYTES_MAX).contains(&text.len())
        && !text.starts_with('~')
        && !text.contains(['$', '\u{fffe}', '\u{ffff}'])
        && !text.contains(MASK)
        && decimal::digits(text).is_none()
        && sanitize_text(text) == text
}
