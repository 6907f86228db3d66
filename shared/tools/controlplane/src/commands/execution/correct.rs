//! `execution correct`: replaces the inputs of a step that is pending approval.

use std::time::Duration;

use client::{api::Api, calls, failure::Failure, feed::Feed, input::InputText};
use contracts::{
    event::EventName,
    ids::{ExecutionId, StepId},
    operations::execution::{CorrectInput, CorrectOutput, ExecutionRecord},
    registry::OperationName,
};
use terminal::{screen::sanitize_text, session::GlobalArgs};
use tokio::time::timeout;

use crate::arguments::parse_reason;

/// How long to wait for policy evaluation, which a hold or a pause can delay indefinitely.
const EVALUATION_WAIT: Duration = Duration::from_secs(5);

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Execution ID
    execution: ExecutionId,
    /// Step that is pending approval
    step: StepId,
    /// Complete new inputs: a file, `-` for standard input, or inline JSON. If policy denies them, the execution
    /// ends
    #[arg(long, value_name = "FILE|JSON")]
    inputs: String,
    /// Reason for the correction, shown to the requester
    #[arg(long, value_parser = parse_reason)]
    reason: String,
}

pub async fn run(args: Args, global: &GlobalArgs) -> Result<(), Failure> {
    let inputs = InputText::read_argument(&args.inputs, "--inputs")?.object()?;
    let session = global.session("approver")?;
    let input = CorrectInput {
        execution_id: args.execution,
        step_id: args.step,
        inputs,
        reason: args.reason,
        block_id: None,
        inputs_digest: None,
    };
    let output: CorrectOutput = session
        .api
        .call(OperationName::ExecutionCorrect, &input)
        .await?;
    // The correction is already stored, so a slow or failed feed is not an error.
    let evaluated = timeout(EVALUATION_WAIT, wait_for_evaluation(&session.api, &output)).await;
    let record = evaluated.ok().and_then(Result::ok).flatten();
    let failure = record.and_then(|it| it.failure?.message);
    session.screen.print_result(&output, || {
        let step = &output.step_id;
        match &failure {
            Some(cause) => format!(
                "corrected  the execution has stopped: {}",
                sanitize_text(cause)
            ),
            None => format!(
                "corrected  policy evaluates `{step}` with the new inputs, and voting starts again"
            ),
        }
    });
    Ok(())
}

/// Waits until policy has evaluated the new inputs, so that the next command can vote on them.
async fn wait_for_evaluation(
    api: &Api,
    corrected: &CorrectOutput,
) -> Result<Option<ExecutionRecord>, Failure> {
    let mut feed = Feed::for_execution(api, corrected.execution_id);
    let at = corrected.corrected_at.to_string();
    let mut is_after = false;
    while let Some(event) = feed.next().await? {
        let is_about_step = event.string_field("stepId") == Some(corrected.step_id.as_str());
        is_after |= is_about_step && event.string_field("correctedAt") == Some(&at);
        let is_decided = matches!(
            event.event_name(),
            Some(EventName::StepBlocked | EventName::StepStarted)
        );
        let has_failed = event.event_name() == Some(EventName::ExecutionFailed);
        if is_after && (has_failed || (is_about_step && is_decided)) {
            let found = calls::execution(api, corrected.execution_id, feed.position()).await?;
            return Ok(Some(found.execution));
        }
    }
    Ok(None)
}
