//! What an execution is doing while a call waits for it.

use contracts::{
    operations::{
        execution::{GetOutput, StepStatus, StepSummary},
        explanation::{Explained, Standing},
    },
    step_error::StepError,
};

use crate::{elicitation::tool, result};

/// What an unfinished execution is doing, which determines how long a request waits.
pub(super) enum Activity {
    ToolRunning,
    Processing,
    /// Waiting for something that may take long: an approver, a hold, a worker, an asynchronous tool result or an
    /// external message.
    Delayed,
}

pub(super) fn activity(output: &GetOutput) -> Activity {
    if tool::awaited(output).is_some() {
        return Activity::ToolRunning;
    }
    let record = &output.execution;
    let is_slow_wait = |kind| {
        use Standing::{
            Approval, Caller, Capacity, Completion, Connection, Draft, Held, Paused, Start, Worker,
        };
        [
            Paused, Held, Approval, Draft, Start, Worker, Capacity, Caller, Completion, Connection,
        ]
        .contains(&kind)
    };
    let mut steps = record.steps.iter().flatten();
    let is_delayed = |reason: &Explained| {
        let mut own = steps
            .clone()
            .filter(|it| Some(&it.id) == reason.step_id.as_ref());
        let own_is_queued =
            reason.kind == Standing::Capacity && own.clone().any(is_in_server_queue);
        let is_about_to_run = reason.kind == Standing::Worker
            && own.any(|step| {
                step.error_code
                    .as_deref()
                    .and_then(StepError::parse)
                    .is_some_and(StepError::is_queueing)
            });
        is_slow_wait(reason.kind) && !is_about_to_run && !own_is_queued
    };
    if result::reasons(output).any(is_delayed) {
        Activity::Delayed
    } else if steps.any(|step| step.status == StepStatus::Started || is_in_server_queue(step)) {
        Activity::ToolRunning
    } else {
        Activity::Processing
    }
}

/// A direct call would wait for a busy server too.
fn is_in_server_queue(step: &StepSummary) -> bool {
    step.queued.as_ref().is_some_and(|it| it.limit.is_server())
}
