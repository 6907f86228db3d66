//! Fails the storage and loses the machine while the rest of a script runs.

use contracts::event::EventName;

use super::{ACTIVE_PERIOD_MS, delay_by, timed};
use crate::{
    rng::SeededRng,
    script::{Action, ExecutionRequest, Fault, TimedAction, When},
};

pub fn restore(script: &[TimedAction], rng: &mut SeededRng) -> Vec<TimedAction> {
    // A restore relies on accurate clocks, and the simulated backup does not take part in erasures.
    let is_excluded = script.iter().any(|it| {
        matches!(
            it.action,
            Action::Fault(Fault::StepClock { .. } | Fault::Erase)
        )
    });
    if is_excluded || !rng.percent(15) {
        return Vec::new();
    }
    let mut times = vec![When::At(rng.below(ACTIVE_PERIOD_MS))];
    for it in script {
        let Action::Execution { of, request, .. } = it.action else {
            continue;
        };
        if matches!(request, ExecutionRequest::Submit(_)) {
            times.push(it.when);
            times.extend(
                [EventName::ExecutionApproved, EventName::StepStarted]
                    .map(|event| When::after(of, event, 0)),
            );
        } else if matches!(request, ExecutionRequest::Cancel(_)) {
            times.push(it.when);
        }
    }
    let busy = rng.pick(&times);
    let restore = Fault::Restore {
        ms: rng.pick(&[1000, 20_000, 600_000]),
    };
    let mut actions = vec![
        timed(
            delay_by(busy, rng.pick(&[5, 200, 900, 4000, 9000])),
            restore,
        ),
        // The event that the other one waits for may never occur.
        timed(When::At(ACTIVE_PERIOD_MS + 9000), restore),
    ];
    for when in [busy, rng.pick(&times)] {
        if rng.percent(50) {
            let ms = rng.pick(&[500, 5000, 30_000]);
            actions.push(timed(when, Fault::StorageOutage { ms }));
        }
    }
    actions
}
