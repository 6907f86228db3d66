//! Generates a script of requests and faults from a seed.
//!
//! * [`faults`]: faults and operator changes
//! * [`rare`]: holds, budgets, and requests in short-lived states
//! * [`schedules`]: schedules, and faults at their scheduled times
//! * [`combined`]: executions that use many features at once

mod combined;
mod faults;
mod rare;
mod schedules;

use contracts::{
    event::{EventName, Service},
    plan::Mode,
};

pub use self::schedules::MINUTE_ENDS_MS;
use self::{
    faults::{fault, operator_change},
    schedules::scheduled,
};
use crate::{
    rng::{SeededRng, hash_label},
    script::{
        Action, Control, EndingBehavior, ExecutionName, Instance, LatencyProfile, MessageKind,
        Person, Plan, ReviewedContent, Script, Submit, SubmittedResolution, TimedAction, Vote,
        When, Workers,
    },
    shop::EXPIRES_MS,
};

/// The period in which requests are sent and faults start, in milliseconds.
const ACTIVE_PERIOD_MS: u64 = 22_000;

/// The plans to choose from. A plan that is listed more often is submitted more often.
const PLANS: &[Plan] = &[
    Plan::Echo,
    Plan::Chain,
    Plan::Chain,
    Plan::Pair,
    Plan::Pair,
    Plan::Change,
    Plan::Change,
    Plan::Change,
    Plan::Pay,
    Plan::Pay,
    Plan::Pay,
    Plan::Erase,
    Plan::Erase,
    Plan::Wait,
    Plan::Wait,
    Plan::Retry,
    Plan::Retry,
    Plan::Wide,
    Plan::Wide,
    Plan::Mail,
    Plan::Mail,
    Plan::Forbidden,
    Plan::Broken,
    Plan::Playbook,
    Plan::Absent,
    Plan::Absent,
];

pub fn script(seed: u64) -> Script {
    let mut chance = SeededRng::at(seed, [hash_label("script")]);
    // Each later addition has its own generator, so that the rest of a seed's history stays the same.
    let mut control = SeededRng::at(seed, [hash_label("control")]);
    let mut seldom = SeededRng::at(seed, [hash_label("seldom")]);
    let mut undoing = SeededRng::at(seed, [hash_label("undoing")]);
    let mut telling = SeededRng::at(seed, [hash_label("telling")]);
    let mut choosing = SeededRng::at(seed, [hash_label("choosing")]);
    let mut actions: Vec<TimedAction> = Vec::new();
    let executions = chance.between(1, 4);
    for number in 1..=executions {
        let name = ExecutionName(u8::try_from(number).unwrap_or(u8::MAX));
        let special = if control.percent(12) {
            Some(Plan::Later)
        } else if choosing.percent(15) {
            Some(Plan::Choice)
        } else if undoing.percent(12) {
            Some(Plan::Undo)
        } else {
            telling.percent(8).then_some(Plan::Gate)
        };
        actions.extend(execution(name, special, &mut chance));
        actions.extend(signals_and_reports(name, special, &mut telling));
    }
    // A third of the scripts inject no faults, to find bugs that occur without them.
    let asked: Vec<When> = actions.iter().map(|timed| timed.when).collect();
    if chance.percent(67) {
        for _ in 0..chance.between(1, 9) {
            let when = busy_time(&asked, executions, &mut chance);
            actions.extend(fault(when, &mut chance));
        }
    }
    for _ in 0..chance.below(4) {
        let when = busy_time(&asked, executions, &mut chance);
        actions.push(operator_change(when, &mut chance));
    }
    for number in 1..=executions {
        let name = ExecutionName(u8::try_from(number).unwrap_or(u8::MAX));
        actions.extend(controls(name, &mut control));
        if seldom.percent(25) {
            actions.push(drafting_request(name, &mut seldom));
        }
    }
    let mut passing = SeededRng::at(seed, [hash_label("passing states")]);
    for number in 1..=executions {
        let name = ExecutionName(u8::try_from(number).unwrap_or(u8::MAX));
        let plan = actions
            .iter()
            .find_map(|timed| rare::plan_of(name, &timed.action));
        actions
            .extend(plan.and_then(|plan| rare::transient_state_request(name, plan, &mut passing)));
    }
    let mut resolving = SeededRng::at(seed, [hash_label("resolving")]);
    for number in 1..=executions {
        let name = ExecutionName(u8::try_from(number).unwrap_or(u8::MAX));
        actions.extend(resolutions(name, &mut resolving));
    }
    let mut hurried = SeededRng::at(seed, [hash_label("hurried")]);
    if hurried.percent(5) {
        let name = ExecutionName(u8::try_from(executions + 1).unwrap_or(u8::MAX));
        actions.extend(interrupted_execution(name, &mut hurried));
    }
    let mut limited = SeededRng::at(seed, [hash_label("limited")]);
    if limited.percent(12) {
        actions.extend(rare::budget_contention(executions + 2, &mut limited));
    }
    let mut deputies = SeededRng::at(seed, [hash_label("deputies")]);
    if deputies.percent(6) {
        let name = ExecutionName(u8::try_from(executions + 7).unwrap_or(u8::MAX));
        actions.extend(rare::deputies(name, &mut deputies));
    }
    let mut bad = SeededRng::at(seed, [hash_label("bad days")]);
    if bad.percent(15) {
        for _ in 0..bad.between(1, 2) {
            actions.extend(rare::hold(
                busy_time(&asked, executions, &mut bad),
                &mut bad,
            ));
        }
    }
    let mut planned = SeededRng::at(seed, [hash_label("schedules")]);
    if planned.percent(12) {
        actions.extend(scheduled(&mut planned));
    }
    let mut combining = SeededRng::at(seed, [hash_label("combined")]);
    if combining.percent(15) {
        actions.extend(combined::combined(executions + 8, &mut combining));
    }
    actions.sort_by_key(|timed| timed.when);
    with_environment(seed, actions, &mut chance)
}

/// Chooses the network, workers and streams with which the actions run.
fn with_environment(seed: u64, actions: Vec<TimedAction>, chance: &mut SeededRng) -> Script {
    Script {
        seed,
        latency: if chance.percent(70) {
            LatencyProfile::Noisy
        } else {
            LatencyProfile::Prompt
        },
        workers: if chance.percent(65) {
            Workers::Moody
        } else {
            Workers::Honest
        },
        ending: if chance.percent(80) {
            EndingBehavior::Promise
        } else {
            EndingBehavior::Silence
        },
        streams: chance.pick(&[1, 1, 2, 4], 1),
        actions,
    }
}

fn pick_intake(chance: &mut SeededRng) -> u8 {
    chance.pick(&[1, 2], 1)
}

/// Generates the requests for one execution.
fn execution(
    name: ExecutionName,
    special: Option<Plan>,
    chance: &mut SeededRng,
) -> Vec<TimedAction> {
    let drawn = chance.pick(PLANS, Plan::Chain);
    let plan = special.unwrap_or(drawn);
    let by_hand = chance.percent(18);
    let submitted = chance.below(ACTIVE_PERIOD_MS / 2);
    let keyed = chance.percent(75);
    let mut at_ms = submitted;
    let mut actions = vec![TimedAction {
        when: When::At(at_ms),
        action: Action::Submit(Submit {
            name,
            by: chance.pick(
                &[
                    Person::Ada,
                    Person::Ada,
                    Person::Ada,
                    Person::Bob,
                    Person::Bot,
                ],
                Person::Ada,
            ),
            plan,
            keyed,
            manual_start: by_hand,
            mode: chance.pick(
                &[
                    Mode::Autonomous,
                    Mode::Autonomous,
                    Mode::Autonomous,
                    Mode::Autonomous,
                    Mode::Assist,
                    Mode::Observe,
                ],
                Mode::Autonomous,
            ),
            deadline_ms: chance.percent(15).then_some(chance.between(100, 25_000)),
            via: pick_intake(chance),
        }),
    }];
    let needs_draft = plan == Plan::Absent;
    if needs_draft {
        for _ in 0..chance.below(4) {
            at_ms += chance.between(30, 3000);
            actions.push(TimedAction {
                when: When::At(at_ms),
                action: Action::OfferDraft {
                    of: name,
                    plan: chance.pick(
                        &[
                            Plan::Chain,
                            Plan::Broken,
                            Plan::Change,
                            Plan::Absent,
                            Plan::Forbidden,
                        ],
                        Plan::Chain,
                    ),
                    via: pick_intake(chance),
                },
            });
        }
    }
    if by_hand && chance.percent(80) {
        at_ms += chance.between(50, 4000);
        actions.push(TimedAction {
            when: When::At(at_ms),
            action: start(name, chance),
        });
    }
    for _ in 0..chance.below(6) {
        at_ms += chance.between(1, 3500);
        let action = random_request(name, chance);
        let when = if chance.percent(30) {
            time_after_event(name, chance)
        } else {
            When::At(at_ms)
        };
        actions.push(TimedAction { when, action });
    }
    if chance.percent(12) {
        // A vote shortly before or after the block expires.
        let ms = EXPIRES_MS - 20 + chance.pick(&[0, 10, 19, 20, 21, 40], 20);
        actions.push(TimedAction {
            when: When::After {
                of: name,
                event: EventName::StepBlocked,
                ms,
            },
            action: Action::Vote(vote(name, chance)),
        });
    }
    if chance.percent(5) {
        actions.push(pause_before_dispatch(name, chance));
    }
    actions
}

/// Generates requests to pause, resume, retry or abort the runs of an execution.
fn controls(of: ExecutionName, chance: &mut SeededRng) -> Vec<TimedAction> {
    if !chance.percent(40) {
        return Vec::new();
    }
    let mut actions = Vec::new();
    for _ in 0..chance.between(1, 4) {
        let what = chance.pick(
            &[
                Control::Pause,
                Control::Pause,
                Control::Resume,
                Control::Resume,
                Control::Retry,
                Control::Retry,
                Control::Abort,
            ],
            Control::Pause,
        );
        let event = match what {
            Control::Resume => EventName::Paused,
            Control::Retry | Control::Again => EventName::ExecutionFailed,
            Control::Pause | Control::Abort => chance.pick(TRIGGER_EVENTS, EventName::StepStarted),
        };
        let when = match chance.below(10) {
            0..3 => When::At(chance.below(ACTIVE_PERIOD_MS)),
            3..6 => time_after_event(of, chance),
            _ => When::After {
                of,
                event,
                ms: chance.pick(&[0, 1, 15, 400, 3000], 1),
            },
        };
        let via = pick_intake(chance);
        actions.push(TimedAction {
            when,
            action: Action::Control { of, what, via },
        });
    }
    actions
}

/// Generates step resolutions, usually after a run has failed. Some contradict each other, and some arrive after a
/// rejected draft, which is otherwise rare.
fn resolutions(of: ExecutionName, chance: &mut SeededRng) -> Vec<TimedAction> {
    if !chance.percent(50) {
        return Vec::new();
    }
    let mut actions = Vec::new();
    for _ in 0..chance.between(1, 3) {
        let after = |event, ms| When::After { of, event, ms };
        let ms = chance.pick(&[0, 1, 15, 400, 3000], 1);
        let when = match chance.below(20) {
            0..2 => When::At(chance.below(ACTIVE_PERIOD_MS)),
            2..7 => time_after_event(of, chance),
            7 => after(EventName::PlanRejected, chance.below(3)),
            _ => after(EventName::ExecutionFailed, ms),
        };
        let people = [
            Person::Root,
            Person::Root,
            Person::Grace,
            Person::Heidi,
            Person::Ada,
            Person::Bot,
        ];
        let says = [
            SubmittedResolution::Done,
            SubmittedResolution::Done,
            SubmittedResolution::Misfit,
            SubmittedResolution::NotDone,
            SubmittedResolution::Again,
        ];
        actions.push(TimedAction {
            when,
            action: Action::Resolve {
                of,
                by: chance.pick(&people, Person::Root),
                said: chance.pick(&says, SubmittedResolution::Done),
                via: pick_intake(chance),
            },
        });
    }
    actions
}

/// Generates a request during drafting that is otherwise so rare that thousands of simulations could miss it.
fn drafting_request(of: ExecutionName, chance: &mut SeededRng) -> TimedAction {
    let via = pick_intake(chance);
    let control = |what| Action::Control { of, what, via };
    let action = match chance.below(4) {
        0 => Action::Repeat {
            of,
            other_body: true,
            via,
        },
        1 => control(Control::Pause),
        2 => control(Control::Abort),
        _ => Action::AskPlan { of, via },
    };
    // A draft that does not compile is rejected, and another may follow.
    let event = chance.pick(
        &[EventName::PlanRejected, EventName::PlanDrafted],
        EventName::PlanRejected,
    );
    let ms = chance.pick(&[0, 1, 3], 0);
    TimedAction {
        when: When::After { of, event, ms },
        action,
    }
}

/// Generates signals, comments and caller reports, mostly for executions that wait for a signal.
fn signals_and_reports(
    of: ExecutionName,
    plan: Option<Plan>,
    chance: &mut SeededRng,
) -> Vec<TimedAction> {
    let is_awaited = plan == Some(Plan::Gate);
    let count = if is_awaited {
        chance.below(4)
    } else {
        u64::from(chance.percent(6))
    };
    let kinds = [
        MessageKind::Signal,
        MessageKind::Signal,
        MessageKind::Other,
        MessageKind::Comment,
        MessageKind::Caller,
    ];
    let mut actions = correction_and_retry(of, chance);
    let tell = |_| TimedAction {
        when: When::After {
            of,
            event: EventName::IntentReceived,
            ms: chance.pick(&[0, 0, 5, 400, 3000, 8000], 400),
        },
        action: Action::Tell {
            of,
            what: chance.pick(&kinds, MessageKind::Signal),
            via: pick_intake(chance),
        },
    };
    actions.extend((0..count).map(tell));
    actions
}

/// Generates a correction of a step that is pending approval, and a retry that repeats completed steps.
fn correction_and_retry(of: ExecutionName, chance: &mut SeededRng) -> Vec<TimedAction> {
    let after = |event, ms| When::After { of, event, ms };
    let mut actions = Vec::new();
    if chance.percent(12) {
        let (what, via) = (MessageKind::Correction, pick_intake(chance));
        let ms = chance.pick(&[0, 5, 60, 900], 5);
        actions.push(TimedAction {
            when: after(EventName::StepBlocked, ms),
            action: Action::Tell { of, what, via },
        });
    }
    if chance.percent(10) {
        let (what, via) = (Control::Again, pick_intake(chance));
        let ms = chance.pick(&[1, 15, 400, 3000], 1);
        actions.push(TimedAction {
            when: after(EventName::ExecutionFailed, ms),
            action: Action::Control { of, what, via },
        });
    }
    actions
}

/// Generates an execution with many fast steps, and a request that cancels or pauses it midway.
fn interrupted_execution(name: ExecutionName, chance: &mut SeededRng) -> Vec<TimedAction> {
    let submit = Submit {
        name,
        by: Person::Ada,
        plan: Plan::Quick,
        keyed: true,
        manual_start: false,
        mode: Mode::Autonomous,
        deadline_ms: None,
        via: pick_intake(chance),
    };
    let via = pick_intake(chance);
    let by = Person::Ada;
    let action = if chance.percent(50) {
        Action::Cancel { of: name, by, via }
    } else {
        let what = Control::Pause;
        Action::Control {
            of: name,
            what,
            via,
        }
    };
    vec![
        TimedAction {
            when: When::At(chance.below(ACTIVE_PERIOD_MS / 2)),
            action: Action::Submit(submit),
        },
        TimedAction {
            when: When::After {
                of: name,
                event: EventName::StepCompleted,
                ms: 0,
            },
            action,
        },
    ]
}

/// Pauses an executor between storing a start and sending its request, for longer than it can hold the wake-up.
fn pause_before_dispatch(of: ExecutionName, chance: &mut SeededRng) -> TimedAction {
    TimedAction {
        when: When::After {
            of,
            event: EventName::StepStarted,
            ms: 0,
        },
        action: Action::Pause {
            who: Instance::of(Service::Executor, pick_intake(chance)),
            ms: chance.pick(&[18_000, 24_000, 33_000], 24_000),
        },
    }
}

/// The events that can trigger an action. Most are immediately followed by another event.
const TRIGGER_EVENTS: &[EventName] = &[
    EventName::IntentReceived,
    EventName::PlanDrafted,
    EventName::PlanDrafted,
    EventName::PlanCompiled,
    EventName::PlanCompiled,
    EventName::PlanVerified,
    EventName::PlanVerified,
    EventName::PlanRejected,
    EventName::PlanRejected,
    EventName::ExecutionStartRequested,
    EventName::ExecutionStarted,
    EventName::StepProposed,
    EventName::StepJudged,
    EventName::StepBlocked,
    EventName::ExecutionApproved,
    EventName::StepStarted,
    EventName::StepStarted,
    EventName::StepCompleted,
    EventName::StepFailed,
    EventName::CancelRequested,
    EventName::ExecutionStopping,
];

/// Returns a time shortly after an event of an execution.
fn time_after_event(of: ExecutionName, chance: &mut SeededRng) -> When {
    When::After {
        of,
        event: chance.pick(TRIGGER_EVENTS, EventName::StepStarted),
        ms: chance.pick(&[0, 0, 0, 1, 3, 15], 0),
    }
}

fn start(of: ExecutionName, chance: &mut SeededRng) -> Action {
    Action::Start {
        of,
        mode: chance.pick(
            &[
                None,
                None,
                Some(Mode::Autonomous),
                Some(Mode::Assist),
                Some(Mode::Observe),
            ],
            None,
        ),
        via: pick_intake(chance),
    }
}

fn vote(of: ExecutionName, chance: &mut SeededRng) -> Vote {
    Vote {
        execution: of,
        by: chance.pick(
            &[
                Person::Grace,
                Person::Grace,
                Person::Grace,
                Person::Heidi,
                Person::Heidi,
                Person::Ada,
                Person::Bob,
                Person::Bot,
            ],
            Person::Grace,
        ),
        approves: chance.percent(88),
        delay_ms: chance.pick(&[0, 0, 5, 200, 2500], 0),
        reviewed: chance.pick(
            &[
                ReviewedContent::Everything,
                ReviewedContent::Everything,
                ReviewedContent::Everything,
                ReviewedContent::Everything,
                ReviewedContent::Nothing,
                ReviewedContent::OtherPlan,
                ReviewedContent::OtherInputs,
                ReviewedContent::OtherBlock,
            ],
            ReviewedContent::Everything,
        ),
        via: pick_intake(chance),
    }
}

/// Generates a request for an execution.
fn random_request(of: ExecutionName, chance: &mut SeededRng) -> Action {
    match chance.below(100) {
        0..48 => Action::Vote(vote(of, chance)),
        48..58 => Action::Cancel {
            of,
            by: chance.pick(&[Person::Ada, Person::Grace, Person::Root], Person::Ada),
            via: pick_intake(chance),
        },
        58..70 => Action::Repeat {
            of,
            other_body: chance.percent(30),
            via: pick_intake(chance),
        },
        70..80 => Action::Verify {
            of,
            via: pick_intake(chance),
        },
        80..88 => start(of, chance),
        88..94 => Action::AskPlan {
            of,
            via: pick_intake(chance),
        },
        _ => Action::OfferDraft {
            of,
            plan: chance.pick(&[Plan::Chain, Plan::Broken], Plan::Chain),
            via: pick_intake(chance),
        },
    }
}

/// Returns a time at which work is likely to be in progress.
fn busy_time(asked: &[When], executions: u64, chance: &mut SeededRng) -> When {
    let drawn = chance.below(100);
    if drawn < 20 {
        return When::At(chance.below(ACTIVE_PERIOD_MS));
    }
    if drawn < 45 {
        let number = chance.between(1, executions);
        return time_after_event(
            ExecutionName(u8::try_from(number).unwrap_or(u8::MAX)),
            chance,
        );
    }
    let after = chance.pick(&[0, 1, 3, 10, 40, 150, 400, 1500, 4000], 0) + chance.below(10);
    delay_by(chance.pick(asked, When::At(0)), after)
}

fn delay_by(when: When, by_ms: u64) -> When {
    match when {
        When::At(ms) => When::At(ms + by_ms),
        When::After { of, event, ms } => When::After {
            of,
            event,
            ms: ms + by_ms,
        },
    }
}
