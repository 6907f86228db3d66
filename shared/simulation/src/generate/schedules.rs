//! Schedules, and faults at their scheduled times.

use contracts::event::Service;

use super::pick_intake;
use crate::{
    rng::SeededRng,
    script::{Action, CrashSite, Instance, Plan, TimedAction, When},
};

/// The time in the script at which a minute ends, in milliseconds. Every schedule runs at that time.
pub const MINUTE_ENDS_MS: u64 = 12_000;

/// The plans that schedules submit. Some are still running when the next minute ends.
const PLANS: &[Plan] = &[
    Plan::Echo,
    Plan::Chain,
    Plan::Change,
    Plan::Pay,
    Plan::Wait,
    Plan::Retry,
    Plan::Playbook,
    Plan::Broken,
];

/// Generates a schedule, faults in the processes that submit its runs and, usually, time jumps to later minutes.
pub fn scheduled(chance: &mut SeededRng) -> Vec<TimedAction> {
    let mut actions = vec![TimedAction {
        when: When::At(chance.below(MINUTE_ENDS_MS - 500)),
        action: schedule(chance),
    }];
    for _ in 0..chance.below(4) {
        let who = Instance::of(Service::Intake, pick_intake(chance));
        let action = match chance.below(10) {
            0..7 => Action::Crash {
                who,
                at: chance.pick(CrashSite::ALL, CrashSite::AfterAppend),
            },
            7 | 8 => Action::Pause {
                who,
                ms: chance.pick(&[300, 9000, 24_000], 9000),
            },
            _ => Action::Restart { who },
        };
        let ms = MINUTE_ENDS_MS - 10 + chance.pick(&[0, 9, 10, 11, 12, 40, 900], 0);
        let when = When::At(ms);
        actions.push(TimedAction { when, action });
    }
    let mut at_ms = MINUTE_ENDS_MS;
    for _ in 0..chance.below(3) {
        at_ms += chance.between(20, 5000);
        actions.push(TimedAction {
            when: When::At(at_ms),
            action: Action::Jump {
                ms: chance.pick(&[59_000, 60_000, 130_000], 60_000),
            },
        });
    }
    if chance.percent(35) {
        let when = When::At(chance.below(at_ms + 2000));
        let action = Action::Unschedule {
            via: pick_intake(chance),
        };
        actions.push(TimedAction { when, action });
    }
    if chance.percent(35) {
        let when = When::At(chance.below(at_ms + 2000));
        let action = schedule(chance);
        actions.push(TimedAction { when, action });
    }
    actions
}

fn schedule(chance: &mut SeededRng) -> Action {
    Action::Schedule {
        plan: chance.pick(PLANS, Plan::Chain),
        skips: chance.percent(75),
        via: pick_intake(chance),
    }
}
