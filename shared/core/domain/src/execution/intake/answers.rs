//! The end user's answer to the question about a blocked step.

use contracts::{
    events::{RULES_VERSION, intake::StepAnswered},
    facts::Actor,
    ids::BlockId,
    time::Timestamp,
};

use super::rejection::{Decision, Rejection, check_open};
use crate::execution::state::ExecutionState;

/// Confirms or declines the step whose approval request is `question`. Repeating an answer changes nothing.
pub fn answer(
    known: &ExecutionState,
    question: BlockId,
    confirmed: bool,
    by: &Actor,
    now: Timestamp,
) -> Decision {
    let channel = known
        .answer_channel(by)
        .ok_or(Rejection::ExecutionNotFound(known.id))?;
    let steps = known.steps().into_iter().flatten();
    let (step, block) = steps
        .filter_map(|(_, step)| Some((step, step.block.as_ref()?)))
        .find(|(_, block)| block.opened.block_id == question)
        .ok_or(Rejection::BlockSuperseded(question))?;
    let opened = &block.opened;
    if block.question.is_none() {
        return Err(Rejection::NotConfirmable);
    }
    if !block.accepts_answer(channel) {
        return Err(Rejection::OnlyHostConfirms);
    }
    if block
        .answer
        .as_ref()
        .is_some_and(|it| it.confirmed == confirmed)
    {
        return Ok(Vec::new());
    }
    check_open(known)?;
    if step.open_block().is_none() {
        return Err(Rejection::NoOpenBlock(opened.step_id.clone()));
    }
    if known.head.time.max(now) >= opened.expires_at {
        return Err(Rejection::ApprovalExpired(opened.expires_at));
    }
    let task = step
        .evaluation
        .as_ref()
        .and_then(|it| it.event.facts.task.as_ref());
    let answered = StepAnswered {
        execution_id: known.id,
        run_id: opened.run_id,
        step_id: opened.step_id.clone(),
        block_id: question,
        inputs_digest: opened.inputs_digest,
        confirmed,
        end_user: task.and_then(|it| it.end_user.clone()),
        channel,
        by: by.clone(),
        answered_at: now,
        rules: RULES_VERSION,
    };
    Ok(vec![answered.into()])
}
