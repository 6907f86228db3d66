//! Schedules, and faults at their scheduled times.

use contracts::event::Service;

use super::{change, pick_intake, timed};
use crate::{
    rng::SeededRng,
    script::{Action, CatalogueRequest, CrashSite, Fault, Instance, Plan, TimedAction, When},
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
    let when = When::At(rng.below(MINUTE_ENDS_MS - 500));
    let mut actions = vec![timed(when, schedule(rng))];
    for _ in 0..rng.below(4) {
        let process = Instance::of(Service::Intake, pick_intake(rng));
        let fault = match rng.below(10) {
            0..7 => Fault::Crash {
                process,
                at: rng.pick(CrashSite::COMMON),
            },
            7 | 8 => Fault::Pause {
                process,
                ms: rng.pick(&[300, 9000, 24_000]),
            },
            _ => Fault::Restart { process },
        };
        let ms = MINUTE_ENDS_MS - 10 + rng.pick(&[0, 9, 10, 11, 12, 40, 900]);
        actions.push(timed(When::At(ms), fault));
    }
    let mut at_ms = MINUTE_ENDS_MS;
    for _ in 0..rng.below(3) {
        at_ms += rng.between(20, 5000);
        let ms = rng.pick(&[59_000, 60_000, 130_000]);
        actions.push(timed(When::At(at_ms), Fault::Jump { ms }));
    }
    if rng.percent(35) {
        let when = When::At(rng.below(at_ms + 2000));
        actions.push(timed(when, change(CatalogueRequest::Unschedule, rng)));
    }
    if rng.percent(35) {
        actions.push(timed(When::At(rng.below(at_ms + 2000)), schedule(rng)));
    }
    actions
}

fn schedule(rng: &mut SeededRng) -> Action {
    let (plan, skips) = (rng.pick(PLANS), rng.percent(75));
    change(CatalogueRequest::Schedule { plan, skips }, rng)
}
