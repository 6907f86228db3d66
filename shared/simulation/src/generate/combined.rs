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
pub fn combined(first: u64, rng: &mut SeededRng) -> Vec<TimedAction> {
    let mut actions = vec![TimedAction {
        when: When::At(rng.below(500)),
        action: activate(rng),
    }];
    for number in first..first + 2 {
        let name = ExecutionName(u8::try_from(number).unwrap_or(u8::MAX));
        let submit = Submit {
            name,
            by: Person::Ada,
            plan: rng.pick(&[Plan::Saga, Plan::Saga, Plan::Payout], Plan::Saga),
            keyed: true,
            manual_start: false,
            mode: Mode::Autonomous,
            deadline_ms: None,
            via: pick_intake(rng),
        };
        actions.push(TimedAction {
            when: When::At(rng.between(1000, 4000)),
            action: Action::Submit(submit),
        });
        actions.extend(interventions(name, rng));
    }
    actions
}

fn activate(rng: &mut SeededRng) -> Action {
    Action::Activate {
        bundle: rng.pick(&BUNDLES, Bundle::Budgeted),
        via: pick_intake(rng),
    }
}

#[expect(clippy::too_many_lines, reason = "one table, a row per intervention")]
fn interventions(of: ExecutionName, rng: &mut SeededRng) -> Vec<TimedAction> {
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
    if rng.percent(50) {
        let (kind, via) = (MessageKind::Correction, pick_intake(rng));
        add(
            rng.pick(&[blocked, blocked, stopping], blocked),
            rng.between(20, 200),
            Action::Tell {
                of,
                what: kind,
                via,
            },
        );
    }
    // Votes are sent at intervals, because the same execution requests approval several times.
    let mut ms = 200;
    for _ in 0..8 {
        ms += rng.between(100, 2500);
        let vote = Vote {
            execution: of,
            by: rng.pick(&[Person::Grace, Person::Heidi], Person::Grace),
            approves: rng.percent(80),
            delay_ms: rng.pick(&[0, 0, 200], 0),
            reviewed: ReviewedContent::Everything,
            via: pick_intake(rng),
        };
        add(blocked, ms, Action::Vote(vote));
    }
    for event in [EventName::StepFailed, failed] {
        if rng.percent(40) {
            let resolution = rng.pick(
                &[
                    SubmittedResolution::Done,
                    SubmittedResolution::NotDone,
                    SubmittedResolution::Again,
                ],
                SubmittedResolution::Done,
            );
            let (by, via) = (Person::Root, pick_intake(rng));
            add(
                event,
                rng.between(5, 2500),
                Action::Resolve {
                    of,
                    by,
                    said: resolution,
                    via,
                },
            );
        }
    }
    for _ in 0..rng.below(4) {
        let kind = rng.pick(
            &[Control::Again, Control::Again, Control::Retry],
            Control::Again,
        );
        add(
            failed,
            rng.between(5, 3000),
            Action::Control {
                of,
                what: kind,
                via: pick_intake(rng),
            },
        );
    }
    // Reject the compensations first, because completed steps can be run again only if the rollback has reversed
    // nothing.
    if rng.percent(30) {
        for ms in [100, 300] {
            let vote = Vote {
                execution: of,
                by: Person::Heidi,
                approves: false,
                delay_ms: 0,
                reviewed: ReviewedContent::Everything,
                via: pick_intake(rng),
            };
            add(stopping, ms, Action::Vote(vote));
        }
        let (kind, via) = (Control::Again, pick_intake(rng));
        add(
            failed,
            1,
            Action::Control {
                of,
                what: kind,
                via,
            },
        );
    }
    if rng.percent(30) {
        add(
            rng.pick(&[blocked, failed], blocked),
            rng.below(300),
            activate(rng),
        );
    }
    for _ in 0..rng.pick(&[0, 0, 1, 2], 0) {
        let event = rng.pick(&[EventName::PlanCompiled, blocked, failed], blocked);
        actions.extend(rare::hold(When::After { of, event, ms: 0 }, rng));
    }
    actions
}
