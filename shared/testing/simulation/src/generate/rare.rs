//! Holds, budgets, deputies, and requests in short-lived states.

use contracts::event::{EventName, Service};

use super::{
    change, delay_by, execution_name, pick_intake, plain_submission, send, start, timed, vote,
};
use crate::{
    rng::SeededRng,
    script::{
        Action, Bundle, CatalogueRequest, Control, ExecutionName, ExecutionRequest, Fault,
        HoldTarget, Instance, Plan, TimedAction, Vote, When,
    },
    shop::EXPIRES_MS,
};

/// Returns the plan that an action submits under this name.
pub fn plan_of(name: ExecutionName, action: Action) -> Option<Plan> {
    if let Action::Execution { of, request, .. } = action
        && let ExecutionRequest::Submit(submit) = request
    {
        return (of == name).then_some(submit.plan);
    }
    None
}

/// Generates a request of any kind in a short-lived state, which other requests rarely hit.
pub fn transient_state_request(
    of: ExecutionName,
    plan: Plan,
    rng: &mut SeededRng,
) -> Option<TimedAction> {
    #[expect(clippy::wildcard_enum_match_arm, reason = "any plan can be cancelled")]
    let (event, percent) = match plan {
        Plan::Absent => (
            rng.pick(&[EventName::PlanDrafted, EventName::PlanRejected]),
            70,
        ),
        Plan::Forbidden => (EventName::PlanVerified, 70),
        Plan::Pay | Plan::Chain => (EventName::StepProposed, 20),
        _ => (EventName::CancelRequested, 30),
    };
    if !rng.percent(percent) {
        return None;
    }
    let (when, via) = (When::after(of, event, 0), pick_intake(rng));
    let request = match rng.below(12) {
        0 => ExecutionRequest::Control(Control::Pause),
        1 => ExecutionRequest::Control(Control::Resume),
        2 => ExecutionRequest::Control(Control::Retry),
        3 => ExecutionRequest::Control(Control::Abort),
        4 | 5 => ExecutionRequest::Repeat {
            other_body: rng.percent(50),
        },
        6 => ExecutionRequest::GetPlan,
        7 => ExecutionRequest::OfferDraft(Plan::Chain),
        8 => ExecutionRequest::Verify,
        // Starts and votes draw a second intake. Using `via` would change the scripts of existing seeds.
        9 => return Some(timed(when, send(of, start(rng), rng))),
        drawn => {
            let mut vote = Vote {
                delay_ms: 0,
                ..vote(rng)
            };
            vote.approves &= drawn != 10;
            return Some(timed(when, send(of, ExecutionRequest::Vote(vote), rng)));
        }
    };
    Some(timed(when, Action::Execution { of, request, via }))
}

/// Generates a daily budget for one person, and several of that person's executions that start almost
/// simultaneously. A verifier usually stalls after reading the budget's usage. `first` is the number of the first
/// execution.
pub fn budget_contention(first: u64, rng: &mut SeededRng) -> Vec<TimedAction> {
    let mut actions = vec![early_activation(Bundle::Limited, rng)];
    let at_ms = rng.between(3000, 9000);
    for name in (first..first + rng.between(2, 4)).map(execution_name) {
        let when = When::At(at_ms + rng.pick(&[0, 0, 1, 3, 40, 300]));
        let plan = rng.pick(&[Plan::Pair, Plan::Pair, Plan::Echo, Plan::Wide]);
        actions.push(timed(when, plain_submission(name, plan, rng)));
    }
    let process = Instance::of(Service::Verifier, rng.pick(&[1, 1, 1, 2]));
    // The longest stall exceeds 15 s, after which the broker redelivers the verifier's messages to another process.
    let ms = rng.pick(&[500, 2000, 2000, 20_000]);
    if rng.percent(80) {
        let when = When::after(execution_name(first), EventName::ExecutionStarted, 0);
        actions.push(timed(when, Fault::Hesitate { process, ms }));
    }
    actions
}

fn early_activation(bundle: Bundle, rng: &mut SeededRng) -> TimedAction {
    let when = When::At(rng.below(2000));
    timed(when, change(CatalogueRequest::Activate(bundle), rng))
}

/// Generates a hold and, usually, the action that lifts it. Otherwise it is lifted when the script ends.
pub fn hold(when: When, rng: &mut SeededRng) -> Vec<TimedAction> {
    let target = rng.pick(HoldTarget::ALL);
    let placed = timed(when, change(CatalogueRequest::Hold(target), rng));
    if rng.percent(30) {
        return vec![placed];
    }
    let duration_ms = rng.pick(&[1, 40, 400, 3000, 12_000]) + rng.below(10);
    let lift = change(CatalogueRequest::Lift(target), rng);
    vec![placed, timed(delay_by(when, duration_ms), lift)]
}

/// Generates a step whose approver is absent, and votes by deputies before, during and after their delegation
/// period.
pub fn deputies(of: ExecutionName, rng: &mut SeededRng) -> Vec<TimedAction> {
    let mut actions = vec![early_activation(Bundle::Deputies, rng)];
    let when = When::At(rng.between(3000, 9000));
    actions.push(timed(when, plain_submission(of, Plan::Erase, rng)));
    for _ in 0..3 {
        let when = When::after(of, EventName::StepBlocked, rng.below(EXPIRES_MS));
        let vote = ExecutionRequest::Vote(vote(rng));
        actions.push(timed(when, send(of, vote, rng)));
    }
    actions
}
