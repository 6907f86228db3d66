//! Faults and operator changes.

use contracts::event::Service;

use super::{delay_by, pick_intake, timed};
use crate::{
    rng::SeededRng,
    script::{
        Action, Bundle, CatalogueRequest, CrashSite, Fault, Instance, RedeliveryScope, Skill,
        TimedAction, When,
    },
};

fn pick_process(rng: &mut SeededRng) -> Instance {
    let service = match rng.below(7) {
        0..4 => Service::Executor,
        4 => Service::Verifier,
        5 => Service::Planner,
        _ => Service::Intake,
    };
    Instance::of(service, rng.pick(&[1, 2]))
}

/// Generates a fault and, if necessary, the action that ends it.
pub fn fault(when: When, rng: &mut SeededRng) -> Vec<TimedAction> {
    let process = pick_process(rng);
    let fault = match rng.below(100) {
        0..34 => Fault::Crash {
            process,
            at: rng.pick(CrashSite::COMMON),
        },
        34..46 => Fault::Pause {
            process,
            // Include pauses both shorter and longer than the delay after which another process takes over.
            ms: rng.pick(&[300, 2000, 9000, 16_000, 24_000]),
        },
        46..54 => Fault::Restart { process },
        54..60 => Fault::StepClock {
            process,
            ms: rng.pick(&[-3_600_000, -5_000, 700, 5_000, 61_000, 3_600_000]),
        },
        60..65 => Fault::Outage {
            ms: rng.pick(&[50, 400, 2500, 7000]),
        },
        65..68 => Fault::Full {
            ms: rng.pick(&[400, 2500, 7000]),
        },
        68..76 => Fault::LoseResponses {
            process,
            count: u32::try_from(rng.between(1, 3)).unwrap_or(1),
        },
        76..84 => Fault::LoseAcks {
            process,
            count: u32::try_from(rng.between(1, 3)).unwrap_or(1),
        },
        84..89 => Fault::Redeliver(match rng.below(3) {
            0 | 1 => RedeliveryScope::Held,
            _ => RedeliveryScope::Everything,
        }),
        89..93 => {
            let events = u32::try_from(rng.between(1, 12)).unwrap_or(1);
            let recovery = delay_by(when, rng.between(50, 5000));
            return vec![
                timed(when, Fault::Lag { events }),
                timed(recovery, Fault::Lag { events: 0 }),
            ];
        }
        93..97 => Fault::Reconnect,
        _ => Fault::Jump {
            ms: rng.pick(&[500, 5000, 20_000, 70_000, 3_700_000]),
        },
    };
    vec![timed(when, fault)]
}

/// Generates an operator's change to the policy or the skills.
pub fn operator_change(when: When, rng: &mut SeededRng) -> TimedAction {
    use Bundle::{Base, Broken, Closed, Strict};
    let via = pick_intake(rng);
    let request = match rng.below(10) {
        0..6 => {
            CatalogueRequest::Activate(rng.pick(&[Base, Strict, Strict, Closed, Closed, Broken]))
        }
        6..8 => CatalogueRequest::Install(rng.pick(&[Skill::Shop2, Skill::Forged, Skill::Mail])),
        _ => CatalogueRequest::Disable(rng.pick(&[Skill::Mail, Skill::Mail, Skill::Shop])),
    };
    timed(when, Action::Catalogue { request, via })
}
