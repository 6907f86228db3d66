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
    chance: &mut SeededRng,
) -> Option<TimedAction> {
    let (event, percent) = match plan {
        Plan::Absent => {
            let drafts = [EventName::PlanDrafted, EventName::PlanRejected];
            (chance.pick(&drafts, EventName::PlanDrafted), 70)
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
    if !chance.percent(percent) {
        return None;
    }
    let via = pick_intake(chance);
    let control = |what| Action::Control { of, what, via };
    let action = match chance.below(12) {
        0 => control(Control::Pause),
        1 => control(Control::Resume),
        2 => control(Control::Retry),
        3 => control(Control::Abort),
        4 | 5 => Action::Repeat {
            of,
            other_body: chance.percent(50),
            via,
        },
        6 => Action::AskPlan { of, via },
        7 => Action::OfferDraft {
            of,
            plan: Plan::Chain,
            via,
        },
        8 => Action::Verify { of, via },
        9 => start(of, chance),
        10 => Action::Vote(Vote {
            approves: false,
            delay_ms: 0,
            ..vote(of, chance)
        }),
        _ => Action::Vote(Vote {
            delay_ms: 0,
            ..vote(of, chance)
        }),
    };
    let when = When::After { of, event, ms: 0 };
    Some(TimedAction { when, action })
}

/// Generates a daily budget for one person, and several of that person's executions that start almost
/// simultaneously. A verifier usually stalls after reading the budget's usage. `first` is the number of the first
/// execution.
pub fn budget_contention(first: u64, chance: &mut SeededRng) -> Vec<TimedAction> {
    let activated = TimedAction {
        when: When::At(chance.below(2000)),
        action: Action::Activate {
            bundle: Bundle::Limited,
            via: pick_intake(chance),
        },
    };
    let at_ms = chance.between(3000, 9000);
    let asked = (first..first + chance.between(2, 4)).map(|number| TimedAction {
        when: When::At(at_ms + chance.pick(&[0, 0, 1, 3, 40, 300], 0)),
        action: Action::Submit(Submit {
            name: ExecutionName(u8::try_from(number).unwrap_or(u8::MAX)),
            by: Person::Ada,
            plan: chance.pick(
                &[Plan::Pair, Plan::Pair, Plan::Echo, Plan::Wide],
                Plan::Pair,
            ),
            keyed: true,
            manual_start: false,
            mode: Mode::Autonomous,
            deadline_ms: None,
            via: pick_intake(chance),
        }),
    });
    let asked: Vec<TimedAction> = asked.collect();
    let hesitates = TimedAction {
        when: When::After {
            of: ExecutionName(u8::try_from(first).unwrap_or(u8::MAX)),
            event: EventName::ExecutionStarted,
            ms: 0,
        },
        action: Action::Hesitate {
            who: Instance::of(Service::Verifier, chance.pick(&[1, 1, 1, 2], 1)),
            // The broker redelivers its messages to another process after 15 s.
            ms: chance.pick(&[500, 2000, 2000, 20_000], 2000),
        },
    };
    let hesitates = chance.percent(80).then_some(hesitates);
    [activated]
        .into_iter()
        .chain(asked)
        .chain(hesitates)
        .collect()
}

/// Generates a hold and, usually, the action that lifts it. Otherwise it is lifted when the script ends.
pub fn hold(when: When, chance: &mut SeededRng) -> Vec<TimedAction> {
    let what = chance.pick(HoldTarget::ALL, HoldTarget::All);
    let placed = TimedAction {
        when,
        action: Action::Hold {
            what,
            via: pick_intake(chance),
        },
    };
    if chance.percent(30) {
        return vec![placed];
    }
    let lasts = chance.pick(&[1, 40, 400, 3000, 12_000], 400) + chance.below(10);
    let lifted = TimedAction {
        when: delay_by(when, lasts),
        action: Action::Lift {
            what,
            via: pick_intake(chance),
        },
    };
    vec![placed, lifted]
}

/// Generates a step whose approver is absent, and votes by deputies before, during and after their delegation
/// period.
pub fn deputies(of: ExecutionName, chance: &mut SeededRng) -> Vec<TimedAction> {
    let activated = TimedAction {
        when: When::At(chance.below(2000)),
        action: Action::Activate {
            bundle: Bundle::Deputies,
            via: pick_intake(chance),
        },
    };
    let asked = TimedAction {
        when: When::At(chance.between(3000, 9000)),
        action: Action::Submit(Submit {
            name: of,
            by: Person::Ada,
            plan: Plan::Erase,
            keyed: true,
            manual_start: false,
            mode: Mode::Autonomous,
            deadline_ms: None,
            via: pick_intake(chance),
        }),
    };
    let votes = (0..3).map(|_| TimedAction {
        when: When::After {
            of,
            event: EventName::StepBlocked,
            ms: chance.below(EXPIRES_MS),
        },
        action: Action::Vote(vote(of, chance)),
    });
    [activated, asked].into_iter().chain(votes).collect()
}
