//! Derives each event of an execution from the preceding state.

use contracts::{event::Event, record::Recorded};
use domain::{
    budget::Budget,
    execution::{Execution, planning},
};

use crate::{
    derived::{Derived, Memory, first},
    executor,
    origin::is_planners,
    report::What,
    requests,
};

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "events of other aggregate kinds are illegal here, which the fold reports"
)]
pub fn derive(state: &Execution, recorded: &Recorded, memory: &mut Memory<'_>) -> Derived {
    if let Some(derived) = requests::derive(state, recorded, || memory.past.latest()) {
        return derived;
    }
    match &recorded.event {
        // The event does not record the catalog that it was decided on.
        Event::DraftRequested(_) => planned(state, recorded, None, memory),
        Event::PlanCompiled(event) => planned(state, recorded, Some(event.catalogue), memory),
        Event::PlanRejected(event) if is_planners(event.cause) => {
            planned(state, recorded, event.catalogue, memory)
        }
        // This rejection depends only on the verdict.
        Event::PlanRejected(_) => judged(state, recorded, None, memory),
        Event::PlanVerified(event) => judged(state, recorded, Some(event.catalogue), memory),
        Event::StepJudged(event) => judged(state, recorded, Some(event.catalogue), memory),
        Event::StepCompleted(event) => executor::completed(state, event, recorded, memory),
        Event::StepFailed(event) => executor::failed(state, event, recorded, memory),
        Event::StepAccepted(event) => executor::accepted(state, event, recorded),
        Event::ExecutionStarted(_)
        | Event::ExecutionHeld(_)
        | Event::StepProposed(_)
        | Event::StepBlocked(_)
        | Event::StepStarted(_)
        | Event::StepSkipped(_)
        | Event::StepCompensated(_)
        | Event::ExecutionStopping(_)
        | Event::ExecutionCompleted(_)
        | Event::ExecutionFailed(_) => executor::driven(state, recorded, memory),
        event => Derived::Nothing(
            What::Decision,
            format!("no decider writes `{}` under these rules", event.name()),
        ),
    }
}

fn planned(
    state: &Execution,
    recorded: &Recorded,
    catalogue: Option<u64>,
    memory: &mut Memory<'_>,
) -> Derived {
    memory.decided(catalogue, recorded, |_, catalogue| {
        first(planning::decide(state, catalogue, recorded.time()))
    })
}

/// Re-derives a verdict. If several verdicts are due, they are stored in order.
fn judged(
    state: &Execution,
    recorded: &Recorded,
    catalogue: Option<u64>,
    memory: &mut Memory<'_>,
) -> Derived {
    memory.decided(catalogue, recorded, |judge, catalogue| {
        let now = recorded.time();
        first(judge.execution_on_record(state, &recorded.event, catalogue, now))
    })
}

/// Derives a budget's new total from the previous one.
pub fn of_budget(state: &Budget, recorded: &Recorded) -> Derived {
    let Event::BudgetUpdated(event) = &recorded.event else {
        return Derived::nothing_decided();
    };
    state
        .derive(event)
        .map_or_else(Derived::nothing_decided, Derived::Decision)
}
