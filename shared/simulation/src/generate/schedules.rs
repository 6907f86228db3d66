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
pub fn scheduled(rng: &mut SeededRng) -> Vec<TimedAction> {
    let mut actions = vec![TimedAction {
        when: When::At(rng.below(MINUTE_ENDS_MS - 500)),
        action: schedule(rng),
    }];
    for _ in 0..rng.below(4) {
        let process = Instance::of(Service::Intake, pick_intake(rng));
        let action = match rng.below(10) {
            0..7 => Action::Crash {
                who: process,
                at: rng.pick(CrashSite::ALL, CrashSite::AfterAppend),
            },
            7 | 8 => Action::Pause {
                who: process,
                ms: rng.pick(&[300, 9000, 24_000], 9000),
            },
            _ => Action::Restart { who: process },
        };
        let ms = MINUTE_ENDS_MS - 10 + rng.pick(&[0, 9, 10, 11, 12, 40, 900], 0);
        let when = When::At(ms);
        actions.push(TimedAction { when, action });
    }
    let mut at_ms = MINUTE_ENDS_MS;
    for _ in 0..rng.below(3) {
        at_ms += rng.between(20, 5000);
        actions.push(TimedAction {
            when: When::At(at_ms),
            action: Action::Jump {
                ms: rng.pick(&[59_000, 60_000, 130_000], 60_000),
            },
        });
    }
    if rng.percent(35) {
        let when = When::At(rng.below(at_ms + 2000));
        let action = Action::Unschedule {
            via: pick_intake(rng),
        };
        actions.push(TimedAction { when, action });
    }
    if rng.percent(35) {
        let when = When::At(rng.below(at_ms + 2000));
        let action = schedule(rng);
        actions.push(TimedAction { when, action });
    }
    actions
}

fn schedule(rng: &mut SeededRng) -> Action {
    Action::Schedule {
        plan: rng.pick(PLANS, Plan::Chain),
        skips: rng.percent(75),
        via: pick_intake(rng),
    }
}
