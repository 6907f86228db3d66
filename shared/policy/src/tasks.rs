//! What policies see of a step's task.
//!
//! * `call`: describes a step to its task
//! * `check`: validates a bundle's task settings
//! * `context`: `context.task`, and the reasons that explain it
//! * `links`: finds the links in a text
//! * [`standing`]: standing approvals

pub(crate) mod call;
pub(crate) mod check;
pub(crate) mod context;
mod links;
pub mod standing;

use contracts::{
    facts::{ActorType, StepFacts},
    ids::TaskId,
    operations::intent::{CALLER_CHANNEL, MCP_CHANNEL},
    task::DataLabel,
};
use domain::{catalogue::Catalogue, execution::ExecutionState, task::implicit_id};

use crate::{engine::Engine, flow};

impl Engine {
    /// Returns the task that an execution is evaluated in. Without a task token, agents and MCP clients have an
    /// implicit task, but only if a policy reads it.
    pub fn task_of(&self, known: &ExecutionState, catalogue: &Catalogue) -> Option<TaskId> {
        let requester = known.requester();
        let is_agent = requester.kind == ActorType::Agent
            || matches!(
                known.intent.channel_key.as_deref(),
                Some(MCP_CHANNEL | CALLER_CHANNEL)
            );
        let implicit = (is_agent && self.uses_task && known.rules.track_tasks())
            .then(|| implicit_id(catalogue, &known.workspace, requester.acting_principal()));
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
