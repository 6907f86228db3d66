//! When an outcome is due: after an execution has finished, and whenever it starts to wait for someone.

use std::collections::BTreeSet;

use contracts::{event::Event, ids::PrincipalId, operations::execution::WaitingFor};
use domain::{execution::ExecutionState, record::waiting::waiting_for};

/// The waits that only a person or another system can end.
const REPORTED_WAITS: [WaitingFor; 7] = [
    WaitingFor::Draft,
    WaitingFor::Start,
    WaitingFor::Approval,
    WaitingFor::Resume,
    WaitingFor::Hold,
    WaitingFor::Signal,
    WaitingFor::Connection,
];

/// What a publisher knows of its execution.
pub struct Stage {
    is_finished: bool,
    waits: BTreeSet<WaitingFor>,
}

impl Stage {
    /// Returns `None` unless the intent was published as a `CloudEvent`.
    pub fn of(state: &ExecutionState) -> Option<Self> {
        state.intent.cloud_event.as_ref()?;
        let mut waits = waiting_for(state);
        waits.retain(|it| REPORTED_WAITS.contains(it));
        Some(Self {
            is_finished: state.status().is_terminal(),
            waits,
        })
    }
}

/// Returns the publisher if `event` gives it an outcome. `state` includes the event, and `before` does not.
pub fn due_to<'a>(
    state: &'a ExecutionState,
    event: &Event,
    before: Option<&Stage>,
) -> Option<&'a PrincipalId> {
    let before = before?;
    let after = Stage::of(state)?;
    let is_due = if after.is_finished {
        // An outcome can be recorded without resuming the execution.
        !before.is_finished || matches!(event, Event::StepResolved(_) | Event::StepReported(_))
    } else {
        !after.waits.is_subset(&before.waits)
    };
    is_due.then(|| state.requester().acting_principal())
}
