//! Faults and operator changes.

use contracts::event::Service;

use super::{delay_by, pick_intake};
use crate::{
    rng::SeededRng,
    script::{Action, Bundle, CrashSite, Instance, RedeliveryScope, Skill, TimedAction, When},
};

fn pick_process(chance: &mut SeededRng) -> Instance {
    let service = chance.pick(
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
    Instance::of(service, chance.pick(&[1, 2], 1))
}

/// Generates a fault and, if necessary, the action that ends it.
pub fn fault(when: When, chance: &mut SeededRng) -> Vec<TimedAction> {
    let who = pick_process(chance);
    let action = match chance.below(100) {
        0..34 => Action::Crash {
            who,
            at: chance.pick(CrashSite::ALL, CrashSite::Now),
        },
        34..46 => Action::Pause {
            who,
            // Both shorter and longer than the time after which other processes take over.
            ms: chance.pick(&[300, 2000, 9000, 16_000, 24_000], 2000),
        },
        46..54 => Action::Restart { who },
        54..60 => Action::StepClock {
            who,
            ms: chance.pick(&[-3_600_000, -5_000, 700, 5_000, 61_000, 3_600_000], 5000),
        },
        60..65 => Action::Outage {
            ms: chance.pick(&[50, 400, 2500, 7000], 400),
        },
        65..68 => Action::Full {
            ms: chance.pick(&[400, 2500, 7000], 400),
        },
        68..76 => Action::LoseAnswers {
            who,
            count: u32::try_from(chance.between(1, 3)).unwrap_or(1),
        },
        76..84 => Action::LoseAcks {
            who,
            count: u32::try_from(chance.between(1, 3)).unwrap_or(1),
        },
        84..89 => Action::DeliverAgain {
            what: chance.pick(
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
                events: u32::try_from(chance.between(1, 12)).unwrap_or(1),
            };
            let over = TimedAction {
                when: delay_by(when, chance.between(50, 5000)),
                action: Action::Lag { events: 0 },
            };
            return vec![TimedAction { when, action: lag }, over];
        }
        93..97 => Action::Reconnect,
        _ => Action::Jump {
            ms: chance.pick(&[500, 5000, 20_000, 70_000, 3_700_000], 5000),
        },
    };
    vec![TimedAction { when, action }]
}

/// Generates an operator's change to the policy or the skills.
pub fn operator_change(when: When, chance: &mut SeededRng) -> TimedAction {
    let via = pick_intake(chance);
    let action = match chance.below(10) {
        0..6 => Action::Activate {
            bundle: chance.pick(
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
            skill: chance.pick(&[Skill::Shop2, Skill::Forged, Skill::Mail], Skill::Shop2),
            via,
        },
        _ => Action::Disable {
            skill: chance.pick(&[Skill::Mail, Skill::Mail, Skill::Shop], Skill::Mail),
            via,
        },
    };
    TimedAction { when, action }
}
