//! Erases the executions that the rest of a script submits, while its other requests and faults continue.

use contracts::event::EventName;

use super::{ACTIVE_PERIOD_MS, change, delay_by, send, timed};
use crate::{
    rng::SeededRng,
    script::{
        Action, CatalogueRequest, ErasureCommand, ExecutionRequest, Fault, RedeliveryScope,
        TaskRequest, TimedAction, When,
    },
};

pub fn erasures(script: &[TimedAction], rng: &mut SeededRng) -> Vec<TimedAction> {
    let mut actions = Vec::new();
    if !rng.percent(15) {
        return actions;
    }
    if rng.percent(60) {
        let ms = rng.pick(&[1000, 1000, 5000, 20_000]);
        actions.push(timed(
            When::At(rng.below(3000)),
            change(CatalogueRequest::Retain { ms }, rng),
        ));
    }
    for it in script {
        if let Action::Catalogue {
            request: CatalogueRequest::Task(TaskRequest::Open),
            ..
        } = it.action
            && rng.percent(70)
        {
            actions.push(timed(
                When::At(rng.between(6000, ACTIVE_PERIOD_MS)),
                change(CatalogueRequest::Task(TaskRequest::Close), rng),
            ));
        }
        let Action::Execution {
            of,
            request: ExecutionRequest::Submit(_),
            ..
        } = it.action
        else {
            continue;
        };
        for (percent, command, reversal) in [
            (35, ErasureCommand::Request, ErasureCommand::Cancel),
            (25, ErasureCommand::Force, ErasureCommand::Cancel),
            (15, ErasureCommand::Hold, ErasureCommand::Release),
            (2, ErasureCommand::HoldAll, ErasureCommand::Release),
        ] {
            if rng.percent(percent) {
                let when = When::after(of, EventName::IntentReceived, rng.below(3000));
                actions.push(timed(
                    when,
                    send(of, ExecutionRequest::Erasure(command), rng),
                ));
                if rng.percent(30) {
                    actions.push(timed(
                        delay_by(when, rng.below(6000)),
                        send(of, ExecutionRequest::Erasure(reversal), rng),
                    ));
                }
            }
        }
        if rng.percent(15) {
            // The run races with the release of slots and budgets, late results, and retries.
            let end = rng.pick(&[EventName::ExecutionCompleted, EventName::ExecutionFailed]);
            actions.push(timed(
                When::after(of, end, rng.pick(&[0, 0, 1, 300])),
                Fault::Erase,
            ));
        }
    }
    let when = When::At(rng.between(6000, ACTIVE_PERIOD_MS + 8000));
    actions.push(timed(when, Fault::Erase));
    if rng.percent(25) {
        actions.push(timed(
            delay_by(when, 4000),
            Fault::Redeliver(RedeliveryScope::Everything),
        ));
    }
    actions
}

/// Adds runs that race with the processes to some of the scripts that erase data.
pub fn online_runs(script: &[TimedAction], rng: &mut SeededRng) -> Vec<TimedAction> {
    if !script.iter().any(|it| it.action == Fault::Erase.into()) || !rng.percent(60) {
        return Vec::new();
    }
    let mut times = vec![When::At(rng.between(3000, ACTIVE_PERIOD_MS))];
    for it in script {
        let Action::Execution { of, request, .. } = it.action else {
            continue;
        };
        if matches!(request, ExecutionRequest::Submit(_)) {
            for end in [EventName::ExecutionCompleted, EventName::ExecutionFailed] {
                times.push(When::after(of, end, rng.pick(&[0, 1, 300, 3000])));
            }
        } else if rng.percent(25) {
            // The request has been sent, but may not have been stored.
            times.push(delay_by(it.when, 1));
        }
    }
    times
        .into_iter()
        .map(|when| timed(when, Fault::EraseOnline))
        .collect()
}
