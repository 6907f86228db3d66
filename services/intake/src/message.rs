//! Signals, answers and comments sent to an unfinished execution.

use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    canonical,
    event::Event,
    operations::{
        execution::{CommentInput, CommentOutput, SignalInput, SignalOutput},
        question::{AnswerInput, AnswerOutput},
    },
    problem::Problem,
    question,
};
use domain::execution::{intake, questions};
use serde_json::Value;

use crate::{
    call::Call,
    execution::{commit_on_existing, missing_event_error, status},
};

/// The maximum size of a signal's data as JSON. An execution keeps all signals in its state.
const DATA_BYTES_MAX: usize = 64 * 1024;
const TEXT_CHARS_MAX: usize = 2000;

pub(crate) async fn signal(call: &Call<'_>, input: SignalInput) -> Result<SignalOutput, Problem> {
    if let Some(data) = &input.data {
        check_data("/data", data, DATA_BYTES_MAX)?;
    }
    let by = call.actor();
    let history = commit_on_existing(call, input.execution_id, |state, now| {
        intake::signal(state, &input.name, input.data.as_ref(), by, now)
    })
    .await?;
    let signalled_at = history.last(|event| {
        let Event::ExecutionSignalled(signal) = event else {
            return None;
        };
        (signal.name == input.name).then_some(signal.signalled_at)
    });
    Ok(SignalOutput {
        execution_id: input.execution_id,
        status: status(&history),
        signalled_at: signalled_at.ok_or_else(missing_event_error)?,
        position: Some(history.position()),
        name: input.name,
    })
}

pub(crate) async fn comment(
    call: &Call<'_>,
    input: CommentInput,
) -> Result<CommentOutput, Problem> {
    let text = input.text.trim();
    let length = text.chars().count();
    if !(1..=TEXT_CHARS_MAX).contains(&length) {
        let message = format!("must be 1 to {TEXT_CHARS_MAX} characters, got {length}");
        return Err(one_finding("/text", INVALID_VALUE, message));
    }
    let by = call.actor();
    let history = commit_on_existing(call, input.execution_id, |state, now| {
        intake::comment(state, text, by, now)
    })
    .await?;
    let commented_at = history.last(|event| {
        let Event::ExecutionCommented(comment) = event else {
            return None;
        };
        Some(comment.commented_at)
    });
    Ok(CommentOutput {
        execution_id: input.execution_id,
        commented_at: commented_at.ok_or_else(missing_event_error)?,
        position: Some(history.position()),
    })
}

pub(crate) async fn answer(call: &Call<'_>, input: AnswerInput) -> Result<AnswerOutput, Problem> {
    let response = input.response.as_ref().filter(|it| !it.is_null());
    if let Some(response) = response {
        check_data("/response", response, question::BYTES_MAX)?;
    }
    let catalogue = call.catalogue().await?;
    let history = commit_on_existing(call, input.execution_id, |state, now| {
        let events = questions::answer(
            state,
            &input.question_id,
            response,
            call.actor(),
            &catalogue,
            now,
        )?;
        if let Some(response) = response
            && !events.is_empty()
        {
            questions::check_current(state, response, &catalogue)?;
        }
        Ok(events)
    })
    .await?;
    let answered_at = history.last(|event| {
        let Event::QuestionAnswered(answer) = event else {
            return None;
        };
        Some(answer.answered_at)
    });
    Ok(AnswerOutput {
        execution_id: input.execution_id,
        answered_at: answered_at.ok_or_else(missing_event_error)?,
        position: Some(history.position()),
    })
}

fn check_data(path: &str, data: &Value, bytes_max: usize) -> Result<(), Problem> {
    crate::masked::reject_placeholder(path, data)?;
    let message = match canonical::to_bytes(data) {
        Ok(bytes) if bytes.len() <= bytes_max => return Ok(()),
        Ok(bytes) => format!(
            "is {} bytes, but the limit is {bytes_max}: send a reference to large data instead",
            bytes.len()
        ),
        Err(error) => error.to_string(),
    };
    Err(one_finding(path, INVALID_VALUE, message))
}
