//! A running tool's requests for input, and their answers. The attempt keeps running meanwhile, so a question changes
//! nothing about its timeout, budgets or slots.

mod inputs;

use std::sync::Arc;

use contracts::{
    event::Event,
    events::{RULES_VERSION, executor::QuestionAsked, intake::QuestionAnswered},
    facts::{Actor, value_digest},
    ids::{QuestionId, StepId},
    plan::PlanStep,
    question::{EXPIRY_MARGIN_MS, QUESTIONS_MAX, QuestionKind, WorkerQuestion},
    time::Timestamp,
};
use serde_json::Value;

use super::{
    ExecutionState, Run,
    intake::{Decision, Rejection, check_requester},
};
use crate::catalogue::Catalogue;

/// Why an answer is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AnswerError {
    #[error(
        "the question `{0}` is not open: it was answered, it has expired, or its call has ended"
    )]
    NotOpen(QuestionId),
    #[error("only the requester of a call can answer its tool's questions")]
    NotRequester,
    #[error(
        "the tool cannot receive an answer, because a hold covers the call or its skill is disabled"
    )]
    Stopped,
    #[error("invalid `response`: {0}")]
    Malformed(&'static str),
    #[error(
        "the answer would change the input `{0}` that policy or an approval depends on: make a new call with that value"
    )]
    ChangesInput(String),
}

impl AnswerError {
    pub const fn code(&self) -> &'static str {
        match self {
            Self::NotOpen(_) => "STEP_NOT_IN_FLIGHT",
            Self::NotRequester | Self::Stopped => "FORBIDDEN",
            Self::Malformed(_) | Self::ChangesInput(_) => "INVALID_INPUT",
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct Question {
    /// The number of the question within its attempt, starting at 1.
    pub number: u32,
    pub asked: Arc<QuestionAsked>,
    pub answered: Option<Arc<QuestionAnswered>>,
}

impl Question {
    /// Returns whether the user has declined or dismissed the question.
    pub fn is_declined(&self) -> bool {
        let response = self.answered.as_ref().and_then(|it| it.response.as_ref());
        let action = response.and_then(|it| it.get("action")?.as_str());
        matches!(action, Some("decline" | "cancel"))
    }

    /// Returns whether the question waits for the requester until it expires.
    pub fn is_open(&self, known: &ExecutionState) -> bool {
        self.answered.is_none()
            && known.stop.is_none()
            && self.asked.asked_at < self.asked.expires_at
    }
}

/// Returns the latest question of each running step.
pub fn latest(known: &ExecutionState) -> impl Iterator<Item = (&PlanStep, &Question)> {
    let steps = known.run().into_iter().flat_map(Run::steps_with_state);
    steps.filter_map(|(planned, step)| Some((planned, step.attempt()?.question.as_deref()?)))
}

/// Records a question. Returns `None` if it is already recorded, or if its attempt has ended or has too many.
pub fn ask(
    known: &ExecutionState,
    step: &StepId,
    number: u32,
    question: &WorkerQuestion,
    now: Timestamp,
) -> Option<Event> {
    let run = known.run()?;
    let attempt = run.steps.get(step)?.attempt()?;
    let previous = attempt.question.as_ref();
    if attempt.number != number
        || previous
            .is_some_and(|it| it.asked.question_id == question.id || it.number >= QUESTIONS_MAX)
    {
        return None;
    }
    // Nobody watches a plan or a scheduled run, so waiting would only delay the tool's own fallback.
    let is_attended = known.intent.schedule.is_none() && run.steps.len() == 1;
    let wait_ms = if is_attended {
        attempt
            .timeout_at
            .since_ms(now)
            .saturating_sub(EXPIRY_MARGIN_MS)
    } else {
        0
    };
    let event = QuestionAsked {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.clone(),
        attempt: number,
        question_id: question.id.clone(),
        kind: question.kind,
        request: question.request.clone(),
        asked_at: now,
        expires_at: now.plus_ms(wait_ms),
        rules: RULES_VERSION,
    };
    Some(event.into())
}

/// Records the requester's answer. Only the pinned action is read from `catalogue`.
pub fn answer(
    known: &ExecutionState,
    id: &QuestionId,
    response: Option<&Value>,
    by: &Actor,
    catalogue: &Catalogue,
    now: Timestamp,
) -> Decision {
    check_requester(known, by).map_err(|_| AnswerError::NotRequester)?;
    let not_open = || Rejection::from(AnswerError::NotOpen(id.clone()));
    let (step, question) = latest(known)
        .find(|(_, it)| it.asked.question_id == *id)
        .ok_or_else(not_open)?;
    if let Some(earlier) = &question.answered
        && earlier.response.as_ref().map(value_digest) == response.map(value_digest)
    {
        return Ok(Vec::new());
    }
    if !question.is_open(known) || now >= question.asked.expires_at {
        return Err(not_open());
    }
    if let Some(response) = response {
        check_format(question.asked.kind, response)?;
        if question.asked.kind == QuestionKind::Elicitation {
            inputs::check_pinned(known, step, response, catalogue)?;
        }
    }
    let event = QuestionAnswered {
        execution_id: known.id,
        run_id: question.asked.run_id,
        step_id: step.id.clone(),
        question_id: id.clone(),
        response: response.cloned(),
        by: by.clone(),
        answered_at: now,
        rules: RULES_VERSION,
    };
    Ok(vec![event.into()])
}

/// Checks a new answer against the current holds and policy. It is separate from [`answer`], because replay does not
/// know which of them applied.
pub fn check_current(
    known: &ExecutionState,
    response: &Value,
    catalogue: &Catalogue,
) -> Result<(), AnswerError> {
    for (step, question) in latest(known) {
        if known.is_skill_stopped(catalogue, &step.uses) {
            return Err(AnswerError::Stopped);
        }
        if question.asked.kind == QuestionKind::Elicitation {
            inputs::check_current(known, step, response, catalogue)?;
        }
    }
    Ok(())
}

/// Checks the outline of a response. The tool validates the content against its own schema.
fn check_format(kind: QuestionKind, response: &Value) -> Result<(), AnswerError> {
    let text = |name| response.get(name).and_then(Value::as_str);
    let content = response.get("content").filter(|it| !it.is_null());
    let problem = match kind {
        QuestionKind::Elicitation
            if !matches!(text("action"), Some("accept" | "decline" | "cancel")) =>
        {
            "`action` must be `accept`, `decline` or `cancel`"
        }
        QuestionKind::Elicitation if content.is_some_and(|it| !it.is_object()) => {
            "`content` must be an object"
        }
        QuestionKind::Sampling
            if text("role").is_none() || text("model").is_none() || content.is_none() =>
        {
            "`role`, `model` and `content` are required"
        }
        QuestionKind::Elicitation | QuestionKind::Sampling => return Ok(()),
    };
    Err(AnswerError::Malformed(problem))
}
