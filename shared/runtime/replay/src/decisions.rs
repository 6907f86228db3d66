//! Derives each event of an execution from the preceding state.

use std::cell::Cell;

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
    context: &mut DecisionContext<'_>,
) -> Derivation {
    if let Some(derived) = requests::derive(state, recorded, || context.catalogues.latest()) {
        return derived;
    }
    match &recorded.event {
        // This event does not record a catalog sequence, so the catalogs around its time are tried.
        Event::DraftRequested(_) => derive_planned(state, recorded, None, context),
        Event::PlanCompiled(event) => {
            derive_planned(state, recorded, Some(event.catalogue), context)
        }
        Event::PlanRejected(event) if is_planner_cause(event.cause) => {
            derive_planned(state, recorded, event.catalogue, context)
        }
        // This rejection depends only on the verdict.
        Event::PlanRejected(_) => derive_verdict(state, recorded, None, context),
        Event::PlanVerified(event) => {
            derive_verdict(state, recorded, Some(event.catalogue), context)
        }
        Event::StepJudged(event) => derive_verdict(state, recorded, Some(event.catalogue), context),
        Event::StepCompleted(event) => executor::derive_completed(state, event, recorded, context),
        Event::StepFailed(event) => executor::derive_failed(state, event, recorded, context),
        Event::QuestionAsked(event) => executor::derive_question(state, event, recorded),
        Event::StepAccepted(event) => executor::derive_accepted(state, event, recorded),
        Event::ExecutionStarted(_)
        | Event::ExecutionHeld(_)
        | Event::StepProposed(_)
        | Event::StepBlocked(_)
        | Event::ApproversChanged(_)
        | Event::VoteLapsed(_)
        | Event::StepQueued(_)
        | Event::ConnectionRequested(_)
        | Event::BatchStarted(_)
        | Event::BatchFinished(_)
        | Event::StepOffered(_)
        | Event::StepStarted(_)
        | Event::StepSkipped(_)
        | Event::StepCompensated(_)
        | Event::ExecutionStopping(_)
        | Event::ExecutionCompleted(_)
        | Event::ExecutionFailed(_) => executor::derive_driven(state, recorded, context),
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
    context: &mut DecisionContext<'_>,
) -> Derivation {
    context.derive_decision(catalogue, recorded, |_, catalogue| {
        keep_first(planning::decide(state, catalogue, recorded.time()))
    })
}

/// Re-derives a verdict. If several verdicts are due, they are stored in order.
fn derive_verdict(
    state: &Execution,
    recorded: &RecordedEvent,
    catalogue: Option<u64>,
    context: &mut DecisionContext<'_>,
) -> Derivation {
    let cited = Cell::default();
    let derived = context.derive_decision(catalogue, recorded, |evaluator, catalogue| {
        let (events, citations) =
            evaluator.replay_verdict(state, &recorded.event, catalogue, recorded.time());
        cited.set(citations);
        keep_first(events)
    });
    context.task_citations = cited.into_inner();
    derived
}

/// Derives a budget's new total from the previous one.
pub fn derive_budget(state: &Budget, recorded: &RecordedEvent) -> Derivation {
    if let Event::SlotsUpdated(_) | Event::RepeatsUpdated(_) = &recorded.event {
        // The order in which executors claim slots or guard calls is an input, not a decision.
        return Derivation::Unvalidated;
    }
    let Event::BudgetUpdated(event) = &recorded.event else {
        return Derivation::no_decision();
    };
    state
        .derive(event)
        .map_or_else(Derivation::no_decision, Derivation::Decision)
}
