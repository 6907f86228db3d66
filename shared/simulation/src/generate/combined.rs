//! Executions that combine corrections, resolutions, retries, compensation, budgets and holds.

use contracts::{event::EventName, plan::Mode};

use super::{pick_intake, rare};
use crate::{
    rng::SeededRng,
    script::{
        Action, Bundle, Control, ExecutionName, MessageKind, Person, Plan, ReviewedContent, Submit,
        SubmittedResolution, TimedAction, Vote, When,
    },
};

const BUNDLES: [Bundle; 3] = [Bundle::Budgeted, Bundle::Budgeted, Bundle::BudgetedDeputies];

/// Generates a budget and two executions that count against it. `first` is the number of the first execution.
pub fn combined(first: u64, chance: &mut SeededRng) -> Vec<TimedAction> {
    let mut actions = vec![TimedAction {
        when: When::At(chance.below(500)),
        action: activate(chance),
    }];
    for number in first..first + 2 {
        let name = ExecutionName(u8::try_from(number).unwrap_or(u8::MAX));
        let submit = Submit {
            name,
            by: Person::Ada,
            plan: chance.pick(&[Plan::Saga, Plan::Saga, Plan::Payout], Plan::Saga),
            keyed: true,
            manual_start: false,
            mode: Mode::Autonomous,
            deadline_ms: None,
            via: pick_intake(chance),
        };
        actions.push(TimedAction {
            when: When::At(chance.between(1000, 4000)),
            action: Action::Submit(submit),
        });
        actions.extend(interventions(name, chance));
    }
    actions
}

fn activate(chance: &mut SeededRng) -> Action {
    Action::Activate {
        bundle: chance.pick(&BUNDLES, Bundle::Budgeted),
        via: pick_intake(chance),
    }
}

fn interventions(of: ExecutionName, chance: &mut SeededRng) -> Vec<TimedAction> {
    let mut actions = Vec::new();
    let mut add = |event, ms, action| {
        actions.push(TimedAction {
            when: When::After { of, event, ms },
            action,
        });
    };
    let (blocked, stopping, failed) = (
        EventName::StepBlocked,
        EventName::ExecutionStopping,
        EventName::ExecutionFailed,
    );
    if chance.percent(50) {
        let (what, via) = (MessageKind::Correction, pick_intake(chance));
        add(
            chance.pick(&[blocked, blocked, stopping], blocked),
            chance.between(20, 200),
            Action::Tell { of, what, via },
        );
    }
    // Votes are sent at intervals, because the same execution requests approval several times.
    let mut ms = 200;
    for _ in 0..8 {
        ms += chance.between(100, 2500);
        let vote = Vote {
            execution: of,
            by: chance.pick(&[Person::Grace, Person::Heidi], Person::Grace),
            approves: chance.percent(80),
            delay_ms: chance.pick(&[0, 0, 200], 0),
            reviewed: ReviewedContent::Everything,
            via: pick_intake(chance),
        };
        add(blocked, ms, Action::Vote(vote));
    }
    for event in [EventName::StepFailed, failed] {
        if chance.percent(40) {
            let said = chance.pick(
                &[
                    SubmittedResolution::Done,
                    SubmittedResolution::NotDone,
                    SubmittedResolution::Again,
                ],
                SubmittedResolution::Done,
            );
            let (by, via) = (Person::Root, pick_intake(chance));
            add(
                event,
                chance.between(5, 2500),
                Action::Resolve { of, by, said, via },
            );
        }
    }
    for _ in 0..chance.below(4) {
        let what = chance.pick(
            &[Control::Again, Control::Again, Control::Retry],
            Control::Again,
        );
        add(
            failed,
            chance.between(5, 3000),
            Action::Control {
                of,
                what,
                via: pick_intake(chance),
            },
        );
    }
    // A plan can be repeated only if its rollback has reversed nothing.
    if chance.percent(30) {
        for ms in [100, 300] {
            let vote = Vote {
                execution: of,
                by: Person::Heidi,
                approves: false,
                delay_ms: 0,
                reviewed: ReviewedContent::Everything,
                via: pick_intake(chance),
            };
            add(stopping, ms, Action::Vote(vote));
        }
        let (what, via) = (Control::Again, pick_intake(chance));
        add(failed, 1, Action::Control { of, what, via });
    }
    if chance.percent(30) {
        add(
            chance.pick(&[blocked, failed], blocked),
            chance.below(300),
            activate(chance),
        );
    }
    for _ in 0..chance.pick(&[0, 0, 1, 2], 0) {
        let event = chance.pick(&[EventName::PlanCompiled, blocked, failed], blocked);
        actions.extend(rare::hold(When::After { of, event, ms: 0 }, chance));
    }
    actions
}
