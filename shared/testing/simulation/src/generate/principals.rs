//! Principals that are added, changed, revoked and added again while they have work in progress.

use contracts::{
    event::{EventName, Service},
    plan::Mode,
};

use super::{
    ACTIVE_PERIOD_MS, change, delay_by, execution_name, pick_intake, plain_submission, send, timed,
};
use crate::{
    rng::SeededRng,
    script::{
        Action, AgentCommand, Bundle, CatalogueRequest, ExecutionName, ExecutionRequest, Fault,
        HoldTarget, Instance, Person, Plan, PrincipalRequest, Submit, TimedAction, Vote, When,
    },
};

/// The delays between consecutive actions, in milliseconds. Some are shorter and some are longer than the time that
/// a change takes to reach every process.
const DELAYS_MS: &[u64] = &[1, 20, 300, 700, 1100, 2500];

/// Generates an approver whose vote is still unused when she is revoked or loses her role.
pub fn changing_approver(of: ExecutionName, rng: &mut SeededRng) -> Vec<TimedAction> {
    use PrincipalRequest::{Add, Demote, Promote, Revoke, Rotate};
    let mut actions = vec![timed(
        When::At(rng.below(500)),
        manage(Add, Person::Ivy, rng),
    )];
    let plan = rng.pick(&[Plan::Erase, Plan::Erase, Plan::Change, Plan::Saga]);
    let submission = plain_submission(of, plan, rng);
    actions.push(timed(When::At(rng.between(1000, 4000)), submission));
    // The vote stays unused if a second one is required, or if the step is held.
    if rng.percent(50) {
        let activation = change(CatalogueRequest::Activate(Bundle::Strict), rng);
        actions.push(timed(When::At(rng.below(500)), activation));
    } else if rng.percent(70) {
        let hold = change(CatalogueRequest::Hold(HoldTarget::Shop), rng);
        actions.push(timed(When::after(of, EventName::StepBlocked, 0), hold));
    }
    let approve = |rng: &mut SeededRng| {
        let vote = ExecutionRequest::Vote(Vote::approval(Person::Ivy));
        send(of, vote, rng)
    };
    let mut when = When::after(of, EventName::StepBlocked, 600);
    actions.push(timed(when, approve(rng)));
    let changes: [&[PrincipalRequest]; 6] = [
        &[Revoke],
        &[Revoke, Add],
        &[Revoke, Add],
        &[Demote],
        &[Demote, Promote],
        &[Rotate],
    ];
    for &request in rng.pick(&changes) {
        when = delay_by(when, rng.pick(DELAYS_MS));
        actions.push(timed(when, manage(request, Person::Ivy, rng)));
    }
    when = delay_by(when, rng.pick(DELAYS_MS));
    actions.push(timed(when, approve(rng)));
    actions.extend(token_check(when, Person::Ivy, rng));
    actions
}

/// Generates an agent that sends commands to its own executions and to those numbered 1 to `others`. It is often
/// revoked, and its name reused. `first` is the number of its first execution.
pub fn agent(first: u64, others: u64, rng: &mut SeededRng) -> Vec<TimedAction> {
    use PrincipalRequest::{Add, LiftHold, Revoke};
    let (own, successors) = (execution_name(first), execution_name(first + 1));
    let mut actions = vec![
        timed(When::At(rng.below(500)), manage(Add, Person::Kit, rng)),
        timed(When::At(rng.between(1000, 4000)), submission(own, rng)),
    ];
    for _ in 0..rng.between(2, 5) {
        let other = execution_name(rng.between(1, others));
        let of = rng.pick(&[own, other, other]);
        let ms = rng.pick(&[1, 20, 600, 2000]);
        let when = When::after(of, EventName::IntentReceived, ms);
        actions.push(timed(when, command(of, rng)));
    }
    if rng.percent(30) {
        return actions;
    }
    let event = rng.pick(&[EventName::IntentReceived, EventName::StepStarted]);
    let mut when = When::after(own, event, rng.pick(&[0, 5, 400]));
    actions.push(timed(when, manage(Revoke, Person::Kit, rng)));
    if rng.percent(50) {
        let lifted = delay_by(when, rng.pick(DELAYS_MS) * 2);
        actions.push(timed(lifted, manage(LiftHold, Person::Kit, rng)));
    }
    if rng.percent(60) {
        when = delay_by(when, rng.pick(DELAYS_MS));
        actions.push(timed(when, manage(Add, Person::Kit, rng)));
        when = delay_by(when, rng.pick(DELAYS_MS));
        actions.push(timed(when, submission(successors, rng)));
        for of in [own, own, successors] {
            when = delay_by(when, rng.below(300));
            actions.push(timed(when, command(of, rng)));
        }
    }
    if rng.percent(15) {
        let when = When::At(rng.below(ACTIVE_PERIOD_MS));
        actions.push(timed(when, manage(Revoke, Person::Kit, rng)));
    }
    actions.extend(token_check(when, Person::Kit, rng));
    actions
}

/// Generates requests with all of a person's tokens. Sometimes the intake that receives them cannot confirm its copy
/// of the principals just then.
fn token_check(after: When, person: Person, rng: &mut SeededRng) -> Vec<TimedAction> {
    let (when, via) = (delay_by(after, rng.between(1100, 3000)), pick_intake(rng));
    let request = CatalogueRequest::Principal(PrincipalRequest::TryTokens, person);
    let mut actions = vec![timed(delay_by(when, 1), Action::Catalogue { request, via })];
    if rng.percent(40) {
        let process = Instance::of(Service::Intake, via);
        let faults = [Fault::Outage { ms: 50 }, Fault::Pause { process, ms: 2000 }];
        actions.push(timed(when, rng.pick(&faults)));
    }
    actions
}

fn manage(request: PrincipalRequest, person: Person, rng: &mut SeededRng) -> Action {
    change(CatalogueRequest::Principal(request, person), rng)
}

fn command(of: ExecutionName, rng: &mut SeededRng) -> Action {
    let request = ExecutionRequest::Agent(rng.pick(AgentCommand::ALL));
    send(of, request, rng)
}

/// Returns a submission by Kit of a plan that still has steps to start after a few seconds.
fn submission(of: ExecutionName, rng: &mut SeededRng) -> Action {
    let submit = Submit {
        by: Person::Kit,
        plan: rng.pick(&[Plan::Wait, Plan::Gate, Plan::Change, Plan::Later]),
        keyed: true,
        manual_start: rng.percent(15),
        mode: Mode::Autonomous,
        deadline_ms: None,
    };
    send(of, ExecutionRequest::Submit(submit), rng)
}
