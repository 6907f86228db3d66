//! Derives each event of an execution from the preceding state.

use contracts::{event::Event, record::RecordedEvent};
use domain::{
    budget::Budget,
    execution::{Execution, planning},
};

use crate::{
    derived::{DecisionContext, Derivation, keep_first},
    executor,
    origin::is_planner_cause,
    report::DifferenceKind,
    requests,
};

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "events of other aggregate kinds are illegal here, which the fold reports"
)]
pub fn derive(
    state: &Execution,
    recorded: &RecordedEvent,
    memory: &mut DecisionContext<'_>,
) -> Derivation {
    if let Some(derived) = requests::derive(state, recorded, || memory.catalogues.latest()) {
        return derived;
    }
    match &recorded.event {
        // The event does not record the catalog that it was decided on.
        Event::DraftRequested(_) => derive_planned(state, recorded, None, memory),
        Event::PlanCompiled(event) => {
            derive_planned(state, recorded, Some(event.catalogue), memory)
        }
        Event::PlanRejected(event) if is_planner_cause(event.cause) => {
            derive_planned(state, recorded, event.catalogue, memory)
        }
        // This rejection depends only on the verdict.
        Event::PlanRejected(_) => derive_verdict(state, recorded, None, memory),
        Event::PlanVerified(event) => {
            derive_verdict(state, recorded, Some(event.catalogue), memory)
        }
        Event::StepJudged(event) => derive_verdict(state, recorded, Some(event.catalogue), memory),
        Event::StepCompleted(event) => executor::derive_completed(state, event, recorded, memory),
        Event::StepFailed(event) => executor::derive_failed(state, event, recorded, memory),
        Event::StepAccepted(event) => executor::derive_accepted(state, event, recorded),
        Event::ExecutionStarted(_)
        | Event::ExecutionHeld(_)
        | Event::StepProposed(_)
        | Event::StepBlocked(_)
        | Event::StepStarted(_)
        | Event::StepSkipped(_)
        | Event::StepCompensated(_)
        | Event::ExecutionStopping(_)
        | Event::ExecutionCompleted(_)
        | Event::ExecutionFailed(_) => executor::derive_driven(state, recorded, memory),
        event => Derivation::NoEvent(
            DifferenceKind::Decision,
            format!("no decider writes `{}` under these rules", event.name()),
        ),
    }
}

fn derive_planned(
    state: &Execution,
    recorded: &RecordedEvent,
    catalogue: Option<u64>,
    memory: &mut DecisionContext<'_>,
) -> Derivation {
    memory.derive_decision(catalogue, recorded, |_, catalogue| {
        keep_first(planning::decide(state, catalogue, recorded.time()))
    })
}

/// Re-derives a verdict. If several verdicts are due, they are stored in order.
fn derive_verdict(
    state: &Execution,
    recorded: &RecordedEvent,
    catalogue: Option<u64>,
    memory: &mut DecisionContext<'_>,
) -> Derivation {
    memory.derive_decision(catalogue, recorded, |judge, catalogue| {
        let now = recorded.time();
        keep_first(judge.replay_verdict(state, &recorded.event, catalogue, now))
    })
}

/// Derives a budget's new total from the previous one.
pub fn derive_budget(state: &Budget, recorded: &RecordedEvent) -> Derivation {
    let Event::BudgetUpdated(event) = &recorded.event else {
        return Derivation::no_decision();
    };
    state
        .derive(event)
        .map_or_else(Derivation::no_decision, Derivation::Decision)
}
