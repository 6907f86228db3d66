//! Faults and operator changes.

use contracts::event::Service;

use super::{delay_by, pick_intake};
use crate::{
    rng::SeededRng,
    script::{Action, Bundle, CrashSite, Instance, RedeliveryScope, Skill, TimedAction, When},
};

fn pick_process(rng: &mut SeededRng) -> Instance {
    let service = rng.pick(
        &[
            Service::Executor,
            Service::Executor,
            Service::Executor,
            Service::Executor,
            Service::Verifier,
            Service::Planner,
            Service::Intake,
        ],
        Service::Executor,
    );
    Instance::of(service, rng.pick(&[1, 2], 1))
}

/// Generates a fault and, if necessary, the action that ends it.
pub fn fault(when: When, rng: &mut SeededRng) -> Vec<TimedAction> {
    let process = pick_process(rng);
    let action = match rng.below(100) {
        0..34 => Action::Crash {
            who: process,
            at: rng.pick(CrashSite::ALL, CrashSite::Now),
        },
        34..46 => Action::Pause {
            who: process,
            // Include pauses both shorter and longer than the delay after which another process takes over.
            ms: rng.pick(&[300, 2000, 9000, 16_000, 24_000], 2000),
        },
        46..54 => Action::Restart { who: process },
        54..60 => Action::StepClock {
            who: process,
            ms: rng.pick(&[-3_600_000, -5_000, 700, 5_000, 61_000, 3_600_000], 5000),
        },
        60..65 => Action::Outage {
            ms: rng.pick(&[50, 400, 2500, 7000], 400),
        },
        65..68 => Action::Full {
            ms: rng.pick(&[400, 2500, 7000], 400),
        },
        68..76 => Action::LoseAnswers {
            who: process,
            count: u32::try_from(rng.between(1, 3)).unwrap_or(1),
        },
        76..84 => Action::LoseAcks {
            who: process,
            count: u32::try_from(rng.between(1, 3)).unwrap_or(1),
        },
        84..89 => Action::DeliverAgain {
            what: rng.pick(
                &[
                    RedeliveryScope::Held,
                    RedeliveryScope::Held,
                    RedeliveryScope::Everything,
                ],
                RedeliveryScope::Held,
            ),
        },
        89..93 => {
            let lag = Action::Lag {
                events: u32::try_from(rng.between(1, 12)).unwrap_or(1),
            };
            let recovery = TimedAction {
                when: delay_by(when, rng.between(50, 5000)),
                action: Action::Lag { events: 0 },
            };
            return vec![TimedAction { when, action: lag }, recovery];
        }
        93..97 => Action::Reconnect,
        _ => Action::Jump {
            ms: rng.pick(&[500, 5000, 20_000, 70_000, 3_700_000], 5000),
        },
    };
    vec![TimedAction { when, action }]
}

/// Generates an operator's change to the policy or the skills.
pub fn operator_change(when: When, rng: &mut SeededRng) -> TimedAction {
    let via = pick_intake(rng);
    let action = match rng.below(10) {
        0..6 => Action::Activate {
            bundle: rng.pick(
                &[
                    Bundle::Base,
                    Bundle::Strict,
                    Bundle::Strict,
                    Bundle::Closed,
                    Bundle::Closed,
                    Bundle::Broken,
                ],
                Bundle::Base,
            ),
            via,
        },
        6..8 => Action::Install {
            skill: rng.pick(&[Skill::Shop2, Skill::Forged, Skill::Mail], Skill::Shop2),
            via,
        },
        _ => Action::Disable {
            skill: rng.pick(&[Skill::Mail, Skill::Mail, Skill::Shop], Skill::Mail),
            via,
        },
    };
    TimedAction { when, action }
}
