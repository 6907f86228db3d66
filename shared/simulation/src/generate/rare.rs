//! Holds, budgets, deputies, and requests in short-lived states.

use contracts::{
    event::{EventName, Service},
    plan::Mode,
};

use super::{delay_by, pick_intake, start, vote};
use crate::{
    rng::SeededRng,
    script::{
        Action, Bundle, Control, ExecutionName, HoldTarget, Instance, Person, Plan, Submit,
        TimedAction, Vote, When,
    },
    shop::EXPIRES_MS,
};

/// Returns the plan that an action submits under this name.
pub fn plan_of(name: ExecutionName, action: &Action) -> Option<Plan> {
    let Action::Submit(submit) = action else {
        return None;
    };
    (submit.name == name).then_some(submit.plan)
}

/// Generates a request of any kind in a short-lived state, which other requests rarely hit.
pub fn transient_state_request(
    of: ExecutionName,
    plan: Plan,
    rng: &mut SeededRng,
) -> Option<TimedAction> {
    let (event, percent) = match plan {
        Plan::Absent => {
            let drafts = [EventName::PlanDrafted, EventName::PlanRejected];
            (rng.pick(&drafts, EventName::PlanDrafted), 70)
        }
        Plan::Forbidden => (EventName::PlanVerified, 70),
        Plan::Pay | Plan::Chain => (EventName::StepProposed, 20),
        Plan::Echo
        | Plan::Pair
        | Plan::Change
        | Plan::Erase
        | Plan::Wait
        | Plan::Retry
        | Plan::Wide
        | Plan::Mail
        | Plan::Later
        | Plan::Broken
        | Plan::Playbook
        | Plan::Choice
        | Plan::Undo
        | Plan::Gate
        | Plan::Saga
        | Plan::Payout
        | Plan::Quick => (EventName::CancelRequested, 30),
    };
    if !rng.percent(percent) {
        return None;
    }
    let via = pick_intake(rng);
    let control = |kind| Action::Control {
        of,
        what: kind,
        via,
    };
    let action = match rng.below(12) {
        0 => control(Control::Pause),
        1 => control(Control::Resume),
        2 => control(Control::Retry),
        3 => control(Control::Abort),
        4 | 5 => Action::Repeat {
            of,
            other_body: rng.percent(50),
            via,
        },
        6 => Action::AskPlan { of, via },
        7 => Action::OfferDraft {
            of,
            plan: Plan::Chain,
            via,
        },
        8 => Action::Verify { of, via },
        9 => start(of, rng),
        10 => Action::Vote(Vote {
            approves: false,
            delay_ms: 0,
            ..vote(of, rng)
        }),
        _ => Action::Vote(Vote {
            delay_ms: 0,
            ..vote(of, rng)
        }),
    };
    let when = When::After { of, event, ms: 0 };
    Some(TimedAction { when, action })
}

/// Generates a daily budget for one person, and several of that person's executions that start almost
/// simultaneously. A verifier usually stalls after reading the budget's usage. `first` is the number of the first
/// execution.
pub fn budget_contention(first: u64, rng: &mut SeededRng) -> Vec<TimedAction> {
    let activated = TimedAction {
        when: When::At(rng.below(2000)),
        action: Action::Activate {
            bundle: Bundle::Limited,
            via: pick_intake(rng),
        },
    };
    let at_ms = rng.between(3000, 9000);
    let submission = (first..first + rng.between(2, 4)).map(|number| TimedAction {
        when: When::At(at_ms + rng.pick(&[0, 0, 1, 3, 40, 300], 0)),
        action: Action::Submit(Submit {
            name: ExecutionName(u8::try_from(number).unwrap_or(u8::MAX)),
            by: Person::Ada,
            plan: rng.pick(
                &[Plan::Pair, Plan::Pair, Plan::Echo, Plan::Wide],
                Plan::Pair,
            ),
            keyed: true,
            manual_start: false,
            mode: Mode::Autonomous,
            deadline_ms: None,
            via: pick_intake(rng),
        }),
    });
    let submission: Vec<TimedAction> = submission.collect();
    let stall = TimedAction {
        when: When::After {
            of: ExecutionName(u8::try_from(first).unwrap_or(u8::MAX)),
            event: EventName::ExecutionStarted,
            ms: 0,
        },
        action: Action::Hesitate {
            who: Instance::of(Service::Verifier, rng.pick(&[1, 1, 1, 2], 1)),
            // The longest stall exceeds 15 s, after which the broker redelivers the verifier's messages to another
            // process.
            ms: rng.pick(&[500, 2000, 2000, 20_000], 2000),
        },
    };
    let stall = rng.percent(80).then_some(stall);
    [activated]
        .into_iter()
        .chain(submission)
        .chain(stall)
        .collect()
}

/// Generates a hold and, usually, the action that lifts it. Otherwise it is lifted when the script ends.
pub fn hold(when: When, rng: &mut SeededRng) -> Vec<TimedAction> {
    let kind = rng.pick(HoldTarget::ALL, HoldTarget::All);
    let placed = TimedAction {
        when,
        action: Action::Hold {
            what: kind,
            via: pick_intake(rng),
        },
    };
    if rng.percent(30) {
        return vec![placed];
    }
    let duration_ms = rng.pick(&[1, 40, 400, 3000, 12_000], 400) + rng.below(10);
    let lifted = TimedAction {
        when: delay_by(when, duration_ms),
        action: Action::Lift {
            what: kind,
            via: pick_intake(rng),
        },
    };
    vec![placed, lifted]
}

/// Generates a step whose approver is absent, and votes by deputies before, during and after their delegation
/// period.
pub fn deputies(of: ExecutionName, rng: &mut SeededRng) -> Vec<TimedAction> {
    let activated = TimedAction {
        when: When::At(rng.below(2000)),
        action: Action::Activate {
            bundle: Bundle::Deputies,
            via: pick_intake(rng),
        },
    };
    let submission = TimedAction {
        when: When::At(rng.between(3000, 9000)),
        action: Action::Submit(Submit {
            name: of,
            by: Person::Ada,
            plan: Plan::Erase,
            keyed: true,
            manual_start: false,
            mode: Mode::Autonomous,
            deadline_ms: None,
            via: pick_intake(rng),
        }),
    };
    let votes = (0..3).map(|_| TimedAction {
        when: When::After {
            of,
            event: EventName::StepBlocked,
            ms: rng.below(EXPIRES_MS),
        },
        action: Action::Vote(vote(of, rng)),
    });
    [activated, submission].into_iter().chain(votes).collect()
}
