//! Casts a click as an ordinary vote of the linked principal.

use contracts::{
    event::Event,
    problem::{Code, Problem},
    registry::OperationName,
};
use domain::{
    execution::{Block, ExecutionState},
    record::open_approvals,
};
use edge::http::admission::{Caller, Preauthenticated};
use serde_json::json;
use slack::vote::Click;

use super::source::Source;
use crate::{
    api::dispatch_command, call::Call, execution::commit_on_existing, quota, state::Intake,
};

/// Makes one attempt, with all checks. `is_retry` means that an earlier attempt may have stored the vote.
pub async fn cast(
    intake: &Intake,
    source: &Source,
    click: &Click,
    is_retry: bool,
) -> Result<(), Problem> {
    let voter = source.voter(intake, click).await?;
    let caller =
        Caller::preauthenticated(Preauthenticated(voter)).in_lane(quota::lane(click.operation));
    let admitted = intake.authenticator.admit(&caller).await;
    let admitted = admitted.map_err(|it| it.problem().clone())?;
    let call = Call::preauthenticated(intake, click.operation, &caller, &admitted.principal);
    let command = vote(&call, click, is_retry);
    call.contain(Some(click.target.execution_id), command).await
}

async fn vote(call: &Call<'_>, click: &Click, is_retry: bool) -> Result<(), Problem> {
    let target = &click.target;
    let source = format!("via Slack user {}", click.user);
    let note = match click.note.as_str() {
        "" => source,
        note => format!("{note} ({source})"),
    };
    let is_approval = call.operation == OperationName::ExecutionApprove;
    let note_field = if is_approval { "note" } else { "reason" };
    let mut input = compiler::input::object(json!({
        "executionId": target.execution_id, "stepId": target.step_id, "blockId": target.block_id,
        "planHash": target.plan_hash, "inputsDigest": target.inputs_digest, note_field: note,
    }))?;
    input.retain(|_, value| !value.is_null());
    if is_approval && !input.contains_key("inputsDigest") {
        return Err(Problem::new(
            Code::Forbidden,
            "some inputs are masked: review and approve them in the console",
        ));
    }
    call.principal.authorize(call.operation.entry(), &input)?;
    // The tier of an approval request never changes, and the vote counts only for this request.
    let history = commit_on_existing(call, target.execution_id, |_, _| Ok(Vec::new())).await?;
    let is_same_vote = |event: &Event| {
        if let Event::ExecutionApproved(it) = event {
            return is_approval && it.block_id == target.block_id && it.by.id == call.actor().id;
        }
        matches!(event, Event::ExecutionRejected(it)
            if !is_approval && it.block_id == target.block_id && it.step_id == target.step_id && it.by.id == call.actor().id)
    };
    if is_retry && history.last(|it| is_same_vote(it).then_some(())).is_some() {
        return Ok(());
    }
    let open = history
        .state()
        .valid_state()
        .and_then(|it| Some((it, open_approvals(it).remove(&target.step_id)?)));
    let (execution, block) = open
        .filter(|it| it.1.opened.block_id == target.block_id)
        .ok_or_else(|| {
            Problem::new(
                Code::NoOpenBlock,
                "this request has already been decided or replaced",
            )
        })?;
    if is_approval {
        check_sender(call, execution, click)?;
        check_approval(call, execution, block).await?;
    }
    dispatch_command(call, call.operation, input)
        .await
        .map(drop)
}

/// One person with two names could approve their own request.
fn check_sender(call: &Call<'_>, execution: &ExecutionState, click: &Click) -> Result<(), Problem> {
    let requester = &execution.requester().id;
    let voter = &call.actor().id;
    let message = domain::task::thread::source_message(&execution.intent);
    if requester != voter && message.is_some_and(|it| it.sender == click.user) {
        let detail = format!(
            "you made this request as `{requester}`, so you cannot approve it as `{voter}`"
        );
        return Err(Problem::new(Code::Forbidden, detail));
    }
    Ok(())
}

/// Checks what may have changed since the message was last updated.
async fn check_approval(
    call: &Call<'_>,
    execution: &ExecutionState,
    block: &Block,
) -> Result<(), Problem> {
    let catalogue = call.catalogue().await?;
    let workspace = &execution.workspace;
    if !catalogue
        .active_policy(workspace)
        .is_some_and(|it| it.bundle.allows_slack_approval(block.tier))
    {
        return Err(Problem::new(
            Code::Forbidden,
            format!(
                "policy requires the console to approve a step with {} risk",
                block.tier.as_str()
            ),
        ));
    }
    if catalogue
        .principals()
        .is_revoked(workspace, execution.requester())
    {
        return Err(Problem::new(
            Code::Forbidden,
            "the requester has been revoked: review the request in the console",
        ));
    }
    if block.votes.values().any(|it| it.by == *call.actor()) {
        return Err(Problem::new(
            Code::NoOpenBlock,
            "you have already approved this step",
        ));
    }
    Ok(())
}
