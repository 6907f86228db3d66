//! What policies see of a step's task.
//!
//! * [`backtest`]: the task facts that past steps would have under another bundle
//! * `call`: describes a step to its task
//! * `check`: validates a bundle's task settings
//! * `confirmation`: when the end user's confirmation replaces an approval
//! * `context`: `context.task`, and the reasons that explain it
//! * `links`: finds the links in a text
//! * `sensitive`: finds the values of the inputs that select a target
//! * [`standing`]: standing approvals
//! * `targets`, `other_inputs`: what `context.task.targets` is derived from

pub mod backtest;
pub(crate) mod call;
pub(crate) mod check;
pub(crate) mod confirmation;
pub(crate) mod context;
mod links;
mod other_inputs;
pub(crate) mod sensitive;
pub mod standing;
mod targets;

use contracts::{
    facts::{Actor, StepFacts},
    ids::{TaskId, WorkspaceId},
    task::DataLabel,
};
use domain::{
    catalogue::Catalogue,
    execution::ExecutionState,
    task::{implicit_id, is_agent},
};

use crate::{engine::Engine, flow};

impl Engine {
    /// Returns the task that an execution is evaluated in. Without a task token, agents and MCP clients have an
    /// implicit task, but only if a policy reads it.
    pub fn task_of(&self, known: &ExecutionState, catalogue: &Catalogue) -> Option<TaskId> {
        let sender = (known.requester(), known.intent.channel_key.as_deref());
        let task = self.task_of_sender(sender, &known.workspace, catalogue);
        task.filter(|it| known.rules.track_tasks() || !it.is_implicit())
    }

    /// Returns the task that a new execution of this requester on this channel is evaluated in.
    pub fn task_of_sender(
        &self,
        (requester, channel): (&Actor, Option<&str>),
        workspace: &WorkspaceId,
        catalogue: &Catalogue,
    ) -> Option<TaskId> {
        let implicit = (is_agent(requester, channel) && self.uses_task)
            .then(|| implicit_id(catalogue, workspace, requester.acting_principal()));
        requester.task.map(|it| it.id).or(implicit)
    }
}

/// Returns the sensitive kinds of data that a step's result may contain.
fn sensitive_labels(step: &StepFacts) -> impl Iterator<Item = DataLabel> {
    let personal = flow::reads_personal_data(step).then_some(DataLabel::Personal);
    let secret = flow::reads_secrets(step).then_some(DataLabel::Secret);
    personal.into_iter().chain(secret)
}

/// Returns whether the step needs its own verdict right before it starts, so that its task can record it.
pub(crate) fn changes_task(step: &StepFacts) -> bool {
    step.task.as_ref().is_some_and(|task| {
        !task.id.is_implicit() || task.standing.is_some() || sensitive_labels(step).next().is_some()
    })
}

/// Returns whether a batch item needs its own vote, because it repeats a call of its opened task. The state of that call
/// may have changed since the vote on the batch. A list that was only stopped before needs just that one vote.
pub(crate) fn needs_item_review(step: &StepFacts) -> bool {
    let task = step
        .task
        .as_ref()
        .filter(|it| step.batch_size.is_some() && !it.id.is_implicit());
    task.and_then(|it| it.repeats)
        .is_some_and(|it| !it.outcome.was_only_stopped())
}
