//! Inputs and outputs of steps.

use std::collections::BTreeMap;

use contracts::{
    event::Event, events::intake::Resolution, ids::StepId, operations::trace::StepValues,
    plan::Finding, question::ToolQuestion, record::RecordedEvent,
};
use serde_json::Value;

use crate::execution::ExecutionState;

/// Returns the inputs and outputs of each step in the plan. `execution` is the fold of `events`.
pub fn of(execution: &ExecutionState, events: &[RecordedEvent]) -> Vec<StepValues> {
    let mut replies = replies(events);
    let mut questions = questions(events);
    let values = execution.effective_steps().map(|step| {
        let (native, deviations) = replies.remove(&step.planned.id).unwrap_or_default();
        StepValues {
            step_id: step.planned.id.clone(),
            inputs: step.inputs().ok(),
            output: step
                .state
                .and_then(|it| it.result()?.part(compiler::binding::ResultPart::Output))
                .cloned(),
            questions: questions.remove(&step.planned.id),
            native: native.cloned(),
            deviations: (!deviations.is_empty()).then(|| deviations.to_vec()),
        }
    });
    values.collect()
}

/// Returns the native result and the schema deviations from the last reply for each step. They are read from the
/// events, because the execution state does not store them.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "no other event ends or resets an attempt"
)]
fn replies(events: &[RecordedEvent]) -> BTreeMap<&StepId, (Option<&Value>, &[Finding])> {
    let mut replies = BTreeMap::new();
    for recorded in events {
        match &recorded.event {
            Event::StepCompleted(it) => {
                replies.insert(&it.step_id, (it.native.as_ref(), it.deviations.as_slice()))
            }
            Event::StepFailed(it) => replies.insert(&it.step_id, (it.native.as_ref(), &[])),
            Event::StepResolved(it) if it.resolution == Resolution::Done => {
                replies.remove(&it.step_id)
            }
            Event::StepReopened(it) => replies.remove(&it.step_id),
            _ => None,
        };
    }
    replies
}

fn questions(events: &[RecordedEvent]) -> BTreeMap<&StepId, Vec<ToolQuestion>> {
    let mut questions: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for recorded in events {
        if let Event::QuestionAsked(asked) = &recorded.event {
            questions
                .entry(&asked.step_id)
                .or_default()
                .push(ToolQuestion {
                    question_id: asked.question_id.clone(),
                    kind: asked.kind,
                    request: asked.request.clone(),
                    asked_at: asked.asked_at,
                    expires_at: asked.expires_at,
                    answered_at: None,
                    response: None,
                });
        } else if let Event::QuestionAnswered(answer) = &recorded.event
            && let Some(question) = questions
                .get_mut(&answer.step_id)
                .and_then(|it| it.last_mut())
        {
            question.answered_at = Some(answer.answered_at);
            question.response.clone_from(&answer.response);
        }
    }
    questions
}
