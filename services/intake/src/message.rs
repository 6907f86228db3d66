//! Signals and comments sent to an unfinished execution.

use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    canonical,
    event::Event,
    operations::execution::{CommentInput, CommentOutput, SignalInput, SignalOutput},
    problem::Problem,
};
use domain::execution::intake;

use crate::{
    call::Call,
    execution::{commit_on_existing, missing_event_error, status},
};

/// The maximum size of a signal's data as JSON. An execution keeps all signals in its state.
const DATA_BYTES_MAX: usize = 64 * 1024;
const TEXT_CHARS_MAX: usize = 2000;

pub(crate) async fn signal(call: &Call<'_>, input: SignalInput) -> Result<SignalOutput, Problem> {
    if let Some(data) = &input.data {
        crate::masked::reject_placeholder("/data", data)?;
        let message = match canonical::to_bytes(data) {
            Ok(bytes) if bytes.len() > DATA_BYTES_MAX => Some(format!(
                "is {} bytes, but the limit is {DATA_BYTES_MAX}: send a reference to large data instead",
                bytes.len()
            )),
            Ok(_) => None,
            Err(error) => Some(error.to_string()),
        };
        if let Some(message) = message {
            return Err(one_finding("/data", INVALID_VALUE, message));
        }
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
