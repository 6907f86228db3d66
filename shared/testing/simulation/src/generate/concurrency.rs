//! Executions that compete for the slots of a concurrency limit, while the limit changes and executors fail.

use contracts::event::{EventName, Service};

use super::{change, execution_name, pick_intake, plain_submission, timed};
use crate::{
    rng::SeededRng,
    script::{Bundle, CatalogueRequest, CrashSite, Fault, Instance, Plan, TimedAction, When},
};

/// Generates a limit, and executions that start almost simultaneously. `first` is the number of the first one.
pub fn contention(first: u64, rng: &mut SeededRng) -> Vec<TimedAction> {
    use Bundle::{Base, Serial, Throttled};
    let activation = CatalogueRequest::Activate(rng.pick(&[Serial, Serial, Throttled]));
    let mut actions = vec![timed(When::At(rng.below(500)), change(activation, rng))];
    let at_ms = rng.between(1500, 6000);
    let mut times = vec![When::At(at_ms)];
    if rng.percent(50) {
        // One executor usually receives all messages, so claims conflict only if it stalls while storing one. It
        // buffers the second execution. The other executor starts the third just before the stall ends.
        let process = Instance::of(Service::Executor, rng.pick(&[1, 2, 2, 2]));
        let after_start = |ms| When::after(execution_name(first), EventName::ExecutionStarted, ms);
        actions.push(timed(after_start(0), Fault::Hesitate { process, ms: 200 }));
        times.extend([after_start(50), after_start(rng.between(197, 199))]);
    } else {
        for _ in 0..rng.between(1, 2) {
            times.push(When::At(at_ms + rng.pick(&[0, 0, 1, 3, 40])));
        }
    }
    let last = first + times.len() as u64 - 1;
    for (name, when) in (first..=last).map(execution_name).zip(times) {
        let plan = rng.pick(&[Plan::Pair, Plan::Pair, Plan::Retry, Plan::Later]);
        actions.push(timed(when, plain_submission(name, plan, rng)));
    }
    let busy_time = |rng: &mut SeededRng| {
        let events = [
            EventName::PlanVerified,
            EventName::ExecutionStarted,
            EventName::StepQueued,
            EventName::StepStarted,
            EventName::StepCompleted,
        ];
        let of = execution_name(rng.between(first, last));
        When::after(of, rng.pick(&events), rng.pick(&[0, 0, 1, 15]))
    };
    for _ in 0..rng.below(4) {
        actions.push(timed(busy_time(rng), executor_fault(rng)));
    }
    for _ in 0..rng.below(3) {
        let activation = CatalogueRequest::Activate(rng.pick(&[Base, Serial, Throttled]));
        actions.push(timed(busy_time(rng), change(activation, rng)));
    }
    actions
}

fn executor_fault(rng: &mut SeededRng) -> Fault {
    let process = Instance::of(Service::Executor, pick_intake(rng));
    // The longest pause exceeds 15 s, after which another process takes over.
    let ms = rng.pick(&[300, 2000, 20_000]);
    match rng.below(10) {
        0..3 => Fault::Crash {
            process,
            at: CrashSite::AfterSlotsStored,
        },
        3..5 => Fault::Crash {
            process,
            at: rng.pick(CrashSite::COMMON),
        },
        5..7 => Fault::Hesitate { process, ms },
        7 => Fault::Pause { process, ms },
        8 => Fault::LoseResponses { process, count: 2 },
        _ => Fault::StepClock {
            process,
            ms: rng.pick(&[-3_600_000, 3_600_000]),
        },
    }
}
