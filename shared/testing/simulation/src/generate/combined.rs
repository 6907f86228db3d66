//! Executions that combine corrections, resolutions, retries, compensation, budgets and holds.

use contracts::event::EventName;

use super::{change, execution_name, plain_submission, rare, send, timed};
use crate::{
    rng::SeededRng,
    script::{
        Action, Bundle, CatalogueRequest, Control, ExecutionName, ExecutionRequest, MessageKind,
        Person, Plan, SubmittedResolution, TimedAction, Vote, When,
    },
};

const BUNDLES: [Bundle; 3] = [Bundle::Budgeted, Bundle::Budgeted, Bundle::BudgetedDeputies];

/// Generates a budget and two executions that count against it. `first` is the number of the first execution.
pub fn combined(first: u64, rng: &mut SeededRng) -> Vec<TimedAction> {
    let mut actions = vec![timed(When::At(rng.below(500)), activate(rng))];
    for name in (first..first + 2).map(execution_name) {
        let plan = rng.pick(&[Plan::Saga, Plan::Saga, Plan::Payout]);
        let submission = plain_submission(name, plan, rng);
        actions.push(timed(When::At(rng.between(1000, 4000)), submission));
        actions.extend(interventions(name, rng));
    }
    actions
}

fn activate(rng: &mut SeededRng) -> Action {
    change(CatalogueRequest::Activate(rng.pick(&BUNDLES)), rng)
}

fn interventions(of: ExecutionName, rng: &mut SeededRng) -> Vec<TimedAction> {
    use SubmittedResolution::{Again, Done, NotDone};
    let mut actions = Vec::new();
    let mut add =
        |event, ms, action: Action| actions.push(timed(When::after(of, event, ms), action));
    let blocked = EventName::StepBlocked;
    let stopping = EventName::ExecutionStopping;
    let failed = EventName::ExecutionFailed;
    if rng.percent(50) {
        let correction = send(of, ExecutionRequest::Message(MessageKind::Correction), rng);
        let event = rng.pick(&[blocked, blocked, stopping]);
        add(event, rng.between(20, 200), correction);
    }
    // Votes are sent at intervals, because the same execution requests approval several times.
    let mut ms = 200;
    for _ in 0..8 {
        ms += rng.between(100, 2500);
        let mut vote = Vote::approval(rng.pick(&[Person::Grace, Person::Heidi]));
        vote.approves = rng.percent(80);
        vote.delay_ms = rng.pick(&[0, 0, 200]);
        add(blocked, ms, send(of, ExecutionRequest::Vote(vote), rng));
    }
    for event in [EventName::StepFailed, failed] {
        if rng.percent(40) {
            let kind = rng.pick(&[Done, NotDone, Again]);
            let resolution = send(of, ExecutionRequest::Resolve(Person::Root, kind), rng);
            add(event, rng.between(5, 2500), resolution);
        }
    }
    for _ in 0..rng.below(4) {
        let kind = rng.pick(&[Control::Again, Control::Again, Control::Retry]);
        let ms = rng.between(5, 3000);
        add(failed, ms, send(of, ExecutionRequest::Control(kind), rng));
    }
    // Reject the compensations first, because completed steps can be run again only if the rollback has reversed
    // nothing.
    if rng.percent(30) {
        let rejection = ExecutionRequest::Vote(Vote {
            approves: false,
            ..Vote::approval(Person::Heidi)
        });
        for ms in [100, 300] {
            add(stopping, ms, send(of, rejection, rng));
        }
        let retry = send(of, ExecutionRequest::Control(Control::Again), rng);
        add(failed, 1, retry);
    }
    if rng.percent(30) {
        add(rng.pick(&[blocked, failed]), rng.below(300), activate(rng));
    }
    for _ in 0..rng.pick(&[0, 0, 1, 2]) {
        let event = rng.pick(&[EventName::PlanCompiled, blocked, failed]);
        actions.extend(rare::hold(When::after(of, event, 0), rng));
    }
    actions
}
