//! Generates a script of requests and faults from a seed.
//!
//! * [`faults`]: faults and operator changes
//! * [`seldom`]: holds, budgets, and requests in short-lived states
//! * [`schedules`]: schedules, and faults at their scheduled times
//! * [`combined`]: executions that use many features at once

mod combined;
mod faults;
mod schedules;
mod seldom;

use contracts::{
    event::{EventName, Service},
    plan::Mode,
};

pub use self::schedules::MINUTE_ENDS_MS;
use self::{
    faults::{change, fault},
    schedules::scheduled,
};
use crate::{
    chance::{Chance, place},
    script::{
        Action, Control, Ending, Instance, Name, Person, Plan, Said, Script, Shown, Submit, Timed,
        Told, Vote, When, Wire, Workers,
    },
    shop::EXPIRES_MS,
};

/// The period in which requests are sent and faults start, in milliseconds.
const STORY_MS: u64 = 22_000;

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
    let mut chance = Chance::at(seed, [place("script")]);
    // Each later addition has its own generator, so that the rest of a seed's history stays the same.
    let mut control = Chance::at(seed, [place("control")]);
    let mut seldom = Chance::at(seed, [place("seldom")]);
    let mut undoing = Chance::at(seed, [place("undoing")]);
    let mut telling = Chance::at(seed, [place("telling")]);
    let mut choosing = Chance::at(seed, [place("choosing")]);
    let mut actions: Vec<Timed> = Vec::new();
    let executions = chance.between(1, 4);
    for number in 1..=executions {
        let name = Name(u8::try_from(number).unwrap_or(u8::MAX));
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
        actions.extend(told(name, special, &mut telling));
    }
    // A third of the scripts inject no faults, to find bugs that occur without them.
    let asked: Vec<When> = actions.iter().map(|timed| timed.when).collect();
    if chance.percent(67) {
        for _ in 0..chance.between(1, 9) {
            let when = near(&asked, executions, &mut chance);
            actions.extend(fault(when, &mut chance));
        }
    }
    for _ in 0..chance.below(4) {
        let when = near(&asked, executions, &mut chance);
        actions.push(change(when, &mut chance));
    }
    for number in 1..=executions {
        let name = Name(u8::try_from(number).unwrap_or(u8::MAX));
        actions.extend(controls(name, &mut control));
        if seldom.percent(25) {
            actions.push(about_a_draft(name, &mut seldom));
        }
    }
    let mut passing = Chance::at(seed, [place("passing states")]);
    for number in 1..=executions {
        let name = Name(u8::try_from(number).unwrap_or(u8::MAX));
        let plan = actions
            .iter()
            .find_map(|timed| seldom::plan_of(name, &timed.action));
        actions.extend(plan.and_then(|plan| seldom::in_passing(name, plan, &mut passing)));
    }
    let mut resolving = Chance::at(seed, [place("resolving")]);
    for number in 1..=executions {
        let name = Name(u8::try_from(number).unwrap_or(u8::MAX));
        actions.extend(resolved(name, &mut resolving));
    }
    let mut hurried = Chance::at(seed, [place("hurried")]);
    if hurried.percent(5) {
        let name = Name(u8::try_from(executions + 1).unwrap_or(u8::MAX));
        actions.extend(held_back(name, &mut hurried));
    }
    let mut limited = Chance::at(seed, [place("limited")]);
    if limited.percent(12) {
        actions.extend(seldom::limited(executions + 2, &mut limited));
    }
    let mut deputies = Chance::at(seed, [place("deputies")]);
    if deputies.percent(6) {
        let name = Name(u8::try_from(executions + 7).unwrap_or(u8::MAX));
        actions.extend(seldom::deputies(name, &mut deputies));
    }
    let mut bad = Chance::at(seed, [place("bad days")]);
    if bad.percent(15) {
        for _ in 0..bad.between(1, 2) {
            actions.extend(seldom::hold(near(&asked, executions, &mut bad), &mut bad));
        }
    }
    let mut planned = Chance::at(seed, [place("schedules")]);
    if planned.percent(12) {
        actions.extend(scheduled(&mut planned));
    }
    let mut combining = Chance::at(seed, [place("combined")]);
    if combining.percent(15) {
        actions.extend(combined::combined(executions + 8, &mut combining));
    }
    actions.sort_by_key(|timed| timed.when);
    in_environment(seed, actions, &mut chance)
}

/// Chooses the network, workers and streams with which the actions run.
fn in_environment(seed: u64, actions: Vec<Timed>, chance: &mut Chance) -> Script {
    Script {
        seed,
        wire: if chance.percent(70) {
            Wire::Noisy
        } else {
            Wire::Prompt
        },
        workers: if chance.percent(65) {
            Workers::Moody
        } else {
            Workers::Honest
        },
        ending: if chance.percent(80) {
            Ending::Promise
        } else {
            Ending::Silence
        },
        streams: chance.pick(&[1, 1, 2, 4], 1),
        actions,
    }
}

fn via(chance: &mut Chance) -> u8 {
    chance.pick(&[1, 2], 1)
}

/// Generates the requests for one execution.
fn execution(name: Name, special: Option<Plan>, chance: &mut Chance) -> Vec<Timed> {
    let drawn = chance.pick(PLANS, Plan::Chain);
    let plan = special.unwrap_or(drawn);
    let by_hand = chance.percent(18);
    let submitted = chance.below(STORY_MS / 2);
    let keyed = chance.percent(75);
    let mut at_ms = submitted;
    let mut actions = vec![Timed {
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
            by_hand,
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
            via: via(chance),
        }),
    }];
    let needs_draft = plan == Plan::Absent;
    if needs_draft {
        for _ in 0..chance.below(4) {
            at_ms += chance.between(30, 3000);
            actions.push(Timed {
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
                    via: via(chance),
                },
            });
        }
    }
    if by_hand && chance.percent(80) {
        at_ms += chance.between(50, 4000);
        actions.push(Timed {
            when: When::At(at_ms),
            action: start(name, chance),
        });
    }
    for _ in 0..chance.below(6) {
        at_ms += chance.between(1, 3500);
        let action = ask(name, chance);
        let when = if chance.percent(30) {
            moment(name, chance)
        } else {
            When::At(at_ms)
        };
        actions.push(Timed { when, action });
    }
    if chance.percent(12) {
        // A vote shortly before or after the block expires.
        let ms = EXPIRES_MS - 20 + chance.pick(&[0, 10, 19, 20, 21, 40], 20);
        actions.push(Timed {
            when: When::After {
                of: name,
                event: EventName::StepBlocked,
                ms,
            },
            action: Action::Vote(vote(name, chance)),
        });
    }
    if chance.percent(5) {
        actions.push(stands_still_before_sending(name, chance));
    }
    actions
}

/// Generates requests to pause, resume, retry or abort the runs of an execution.
fn controls(of: Name, chance: &mut Chance) -> Vec<Timed> {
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
            Control::Pause | Control::Abort => chance.pick(MOMENTS, EventName::StepStarted),
        };
        let when = match chance.below(10) {
            0..3 => When::At(chance.below(STORY_MS)),
            3..6 => moment(of, chance),
            _ => When::After {
                of,
                event,
                ms: chance.pick(&[0, 1, 15, 400, 3000], 1),
            },
        };
        let via = via(chance);
        actions.push(Timed {
            when,
            action: Action::Control { of, what, via },
        });
    }
    actions
}

/// Generates step resolutions, usually after a run has failed. Some contradict each other, and some arrive after a
/// rejected draft, which is otherwise rare.
fn resolved(of: Name, chance: &mut Chance) -> Vec<Timed> {
    if !chance.percent(50) {
        return Vec::new();
    }
    let mut actions = Vec::new();
    for _ in 0..chance.between(1, 3) {
        let after = |event, ms| When::After { of, event, ms };
        let ms = chance.pick(&[0, 1, 15, 400, 3000], 1);
        let when = match chance.below(20) {
            0..2 => When::At(chance.below(STORY_MS)),
            2..7 => moment(of, chance),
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
            Said::Done,
            Said::Done,
            Said::Misfit,
            Said::NotDone,
            Said::Again,
        ];
        actions.push(Timed {
            when,
            action: Action::Resolve {
                of,
                by: chance.pick(&people, Person::Root),
                said: chance.pick(&says, Said::Done),
                via: via(chance),
            },
        });
    }
    actions
}

/// Generates a request during drafting that is otherwise so rare that thousands of simulations could miss it.
fn about_a_draft(of: Name, chance: &mut Chance) -> Timed {
    let via = via(chance);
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
    Timed {
        when: When::After { of, event, ms },
        action,
    }
}

/// Generates signals, comments and caller reports, mostly for executions that wait for a signal.
fn told(of: Name, plan: Option<Plan>, chance: &mut Chance) -> Vec<Timed> {
    let is_awaited = plan == Some(Plan::Gate);
    let count = if is_awaited {
        chance.below(4)
    } else {
        u64::from(chance.percent(6))
    };
    let kinds = [
        Told::Signal,
        Told::Signal,
        Told::Other,
        Told::Comment,
        Told::Caller,
    ];
    let mut actions = changed(of, chance);
    let tell = |_| Timed {
        when: When::After {
            of,
            event: EventName::IntentReceived,
            ms: chance.pick(&[0, 0, 5, 400, 3000, 8000], 400),
        },
        action: Action::Tell {
            of,
            what: chance.pick(&kinds, Told::Signal),
            via: via(chance),
        },
    };
    actions.extend((0..count).map(tell));
    actions
}

/// Generates a correction of a step that is pending approval, and a retry that repeats completed steps.
fn changed(of: Name, chance: &mut Chance) -> Vec<Timed> {
    let after = |event, ms| When::After { of, event, ms };
    let mut actions = Vec::new();
    if chance.percent(12) {
        let (what, via) = (Told::Correction, via(chance));
        let ms = chance.pick(&[0, 5, 60, 900], 5);
        actions.push(Timed {
            when: after(EventName::StepBlocked, ms),
            action: Action::Tell { of, what, via },
        });
    }
    if chance.percent(10) {
        let (what, via) = (Control::Again, via(chance));
        let ms = chance.pick(&[1, 15, 400, 3000], 1);
        actions.push(Timed {
            when: after(EventName::ExecutionFailed, ms),
            action: Action::Control { of, what, via },
        });
    }
    actions
}

/// Generates an execution with many fast steps, and a request that cancels or pauses it midway.
fn held_back(name: Name, chance: &mut Chance) -> Vec<Timed> {
    let submit = Submit {
        name,
        by: Person::Ada,
        plan: Plan::Quick,
        keyed: true,
        by_hand: false,
        mode: Mode::Autonomous,
        deadline_ms: None,
        via: via(chance),
    };
    let via = via(chance);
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
        Timed {
            when: When::At(chance.below(STORY_MS / 2)),
            action: Action::Submit(submit),
        },
        Timed {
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
fn stands_still_before_sending(of: Name, chance: &mut Chance) -> Timed {
    Timed {
        when: When::After {
            of,
            event: EventName::StepStarted,
            ms: 0,
        },
        action: Action::Pause {
            who: Instance::of(Service::Executor, via(chance)),
            ms: chance.pick(&[18_000, 24_000, 33_000], 24_000),
        },
    }
}

/// The events that can trigger an action. Most are immediately followed by another event.
const MOMENTS: &[EventName] = &[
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
fn moment(of: Name, chance: &mut Chance) -> When {
    When::After {
        of,
        event: chance.pick(MOMENTS, EventName::StepStarted),
        ms: chance.pick(&[0, 0, 0, 1, 3, 15], 0),
    }
}

fn start(of: Name, chance: &mut Chance) -> Action {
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
        via: via(chance),
    }
}

fn vote(of: Name, chance: &mut Chance) -> Vote {
    Vote {
        of,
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
        thinks_ms: chance.pick(&[0, 0, 5, 200, 2500], 0),
        shows: chance.pick(
            &[
                Shown::Everything,
                Shown::Everything,
                Shown::Everything,
                Shown::Everything,
                Shown::Nothing,
                Shown::OtherPlan,
                Shown::OtherInputs,
                Shown::OtherBlock,
            ],
            Shown::Everything,
        ),
        via: via(chance),
    }
}

/// Generates a request for an execution.
fn ask(of: Name, chance: &mut Chance) -> Action {
    match chance.below(100) {
        0..48 => Action::Vote(vote(of, chance)),
        48..58 => Action::Cancel {
            of,
            by: chance.pick(&[Person::Ada, Person::Grace, Person::Root], Person::Ada),
            via: via(chance),
        },
        58..70 => Action::Repeat {
            of,
            other_body: chance.percent(30),
            via: via(chance),
        },
        70..80 => Action::Verify {
            of,
            via: via(chance),
        },
        80..88 => start(of, chance),
        88..94 => Action::AskPlan {
            of,
            via: via(chance),
        },
        _ => Action::OfferDraft {
            of,
            plan: chance.pick(&[Plan::Chain, Plan::Broken], Plan::Chain),
            via: via(chance),
        },
    }
}

/// Returns a time at which work is likely to be in progress.
fn near(asked: &[When], executions: u64, chance: &mut Chance) -> When {
    let drawn = chance.below(100);
    if drawn < 20 {
        return When::At(chance.below(STORY_MS));
    }
    if drawn < 45 {
        let number = chance.between(1, executions);
        return moment(Name(u8::try_from(number).unwrap_or(u8::MAX)), chance);
    }
    let after = chance.pick(&[0, 1, 3, 10, 40, 150, 400, 1500, 4000], 0) + chance.below(10);
    later(chance.pick(asked, When::At(0)), after)
}

fn later(when: When, by_ms: u64) -> When {
    match when {
        When::At(ms) => When::At(ms + by_ms),
        When::After { of, event, ms } => When::After {
            of,
            event,
            ms: ms + by_ms,
        },
    }
}
