//! `controlPlane.execution.correct`: an approver changes the inputs of a step.

use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    event::Event,
    operations::execution::{CorrectInput, CorrectOutput},
    problem::Problem,
};
use domain::execution::intake::{self, Ballot};
use serde_json::Value;

use crate::{
    call::Call,
    execution::{commit_vote, missing_event_error, status},
};

pub(crate) async fn correct(
    call: &Call<'_>,
    input: CorrectInput,
) -> Result<CorrectOutput, Problem> {
    if input.reason.trim().is_empty() {
        return Err(one_finding(
            "/reason",
            INVALID_VALUE,
            "a reason is required".to_owned(),
        ));
    }
    let catalogue = call.catalogue().await?;
    let execution_id = input.execution_id;
    let step_id = input.step_id;
    let inputs = Value::Object(input.inputs);
    let reason = input.reason;
    crate::masked::reject_placeholder("/inputs", &inputs)?;
    let ballot = Ballot {
        standing: None,
        step: step_id.clone(),
        block: input.block_id,
        by: call.actor().clone(),
        plan_hash: None,
        inputs_digest: input.inputs_digest,
    };
    let history = commit_vote(call, execution_id, &ballot, |state, now| {
        intake::correct(state, &ballot, &inputs, &reason, &catalogue, now)
    })
    .await?;
    let corrected_at = history.last(|event| {
        let Event::StepCorrected(corrected) = event else {
            return None;
        };
        (corrected.step_id == step_id).then_some(corrected.corrected_at)
    });
    Ok(CorrectOutput {
        execution_id,
        status: status(&history),
        corrected_at: corrected_at.ok_or_else(missing_event_error)?,
        position: Some(history.position()),
        step_id,
    })
}
