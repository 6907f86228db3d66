//! A tool's questions and their answers.

use std::sync::Arc;

use contracts::{
    events::{executor::QuestionAsked, intake::QuestionAnswered},
    ids::{RunId, StepId},
};

use super::legal::{FoldResult, active_run};
use crate::execution::{Attempt, ExecutionState, StepState, questions::Question};

pub(super) fn asked(known: &mut ExecutionState, event: &Arc<QuestionAsked>) -> FoldResult {
    let attempt = running_attempt(known, event.run_id, &event.step_id)?;
    if attempt.number != event.attempt {
        return Err(format!("expected the current attempt {}", attempt.number));
    }
    attempt.question = Some(Box::new(Question {
        number: attempt.question.as_ref().map_or(1, |it| it.number + 1),
        asked: Arc::clone(event),
        answered: None,
    }));
    Ok(())
}

pub(super) fn answered(known: &mut ExecutionState, event: &Arc<QuestionAnswered>) -> FoldResult {
    let attempt = running_attempt(known, event.run_id, &event.step_id)?;
    match &mut attempt.question {
        Some(question)
            if question.asked.question_id == event.question_id && question.answered.is_none() =>
        {
            question.answered = Some(Arc::clone(event));
            Ok(())
        }
        Some(_) | None => Err("the question is not open".to_owned()),
    }
}

fn running_attempt<'a>(
    known: &'a mut ExecutionState,
    run: RunId,
    id: &StepId,
) -> FoldResult<&'a mut Attempt> {
    let step = active_run(known, run)?.steps.get_mut(id);
    let Some(StepState::Started(attempt)) = step.map(|it| &mut it.state) else {
        return Err("the step is not running".to_owned());
    };
    Ok(attempt)
}
