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
    let mut rng = SeededRng::at(seed, [hash_label("script")]);
    // Each feature has its own random number generator, so that adding a feature does not change the rest of a
    // seed's script.
    let mut control = SeededRng::at(seed, [hash_label("control")]);
    let mut drafting_rng = SeededRng::at(seed, [hash_label("seldom")]);
    let mut compensation_rng = SeededRng::at(seed, [hash_label("undoing")]);
    let mut message_rng = SeededRng::at(seed, [hash_label("telling")]);
    let mut choice_rng = SeededRng::at(seed, [hash_label("choosing")]);
    let mut actions: Vec<TimedAction> = Vec::new();
    let executions = rng.between(1, 4);
    for number in 1..=executions {
        let name = ExecutionName(u8::try_from(number).unwrap_or(u8::MAX));
        let special = if control.percent(12) {
            Some(Plan::Later)
        } else if choice_rng.percent(15) {
            Some(Plan::Choice)
        } else if compensation_rng.percent(12) {
            Some(Plan::Undo)
        } else {
            message_rng.percent(8).then_some(Plan::Gate)
        };
        actions.extend(execution(name, special, &mut rng));
        actions.extend(signals_and_reports(name, special, &mut message_rng));
    }
    // A third of the scripts inject no faults, to find bugs that occur without them.
    let request_times: Vec<When> = actions.iter().map(|timed| timed.when).collect();
    if rng.percent(67) {
        for _ in 0..rng.between(1, 9) {
            let when = busy_time(&request_times, executions, &mut rng);
            actions.extend(fault(when, &mut rng));
        }
    }
    for _ in 0..rng.below(4) {
        let when = busy_time(&request_times, executions, &mut rng);
        actions.push(operator_change(when, &mut rng));
    }
    for number in 1..=executions {
        let name = ExecutionName(u8::try_from(number).unwrap_or(u8::MAX));
        actions.extend(controls(name, &mut control));
        if drafting_rng.percent(25) {
            actions.push(drafting_request(name, &mut drafting_rng));
        }
    }
    let mut transient_rng = SeededRng::at(seed, [hash_label("passing states")]);
    for number in 1..=executions {
        let name = ExecutionName(u8::try_from(number).unwrap_or(u8::MAX));
        let plan = actions
            .iter()
            .find_map(|timed| rare::plan_of(name, &timed.action));
        actions.extend(
            plan.and_then(|plan| rare::transient_state_request(name, plan, &mut transient_rng)),
        );
    }
    let mut resolution_rng = SeededRng::at(seed, [hash_label("resolving")]);
    for number in 1..=executions {
        let name = ExecutionName(u8::try_from(number).unwrap_or(u8::MAX));
        actions.extend(resolutions(name, &mut resolution_rng));
    }
    let mut interruption_rng = SeededRng::at(seed, [hash_label("hurried")]);
    if interruption_rng.percent(5) {
        let name = ExecutionName(u8::try_from(executions + 1).unwrap_or(u8::MAX));
        actions.extend(interrupted_execution(name, &mut interruption_rng));
    }
    let mut budget_rng = SeededRng::at(seed, [hash_label("limited")]);
    if budget_rng.percent(12) {
        actions.extend(rare::budget_contention(executions + 2, &mut budget_rng));
    }
    let mut deputies = SeededRng::at(seed, [hash_label("deputies")]);
    if deputies.percent(6) {
        let name = ExecutionName(u8::try_from(executions + 7).unwrap_or(u8::MAX));
        actions.extend(rare::deputies(name, &mut deputies));
    }
    let mut hold_rng = SeededRng::at(seed, [hash_label("bad days")]);
    if hold_rng.percent(15) {
        for _ in 0..hold_rng.between(1, 2) {
            actions.extend(rare::hold(
                busy_time(&request_times, executions, &mut hold_rng),
                &mut hold_rng,
            ));
        }
    }
    let mut schedule_rng = SeededRng::at(seed, [hash_label("schedules")]);
    if schedule_rng.percent(12) {
        actions.extend(scheduled(&mut schedule_rng));
    }
    let mut combined_rng = SeededRng::at(seed, [hash_label("combined")]);
    if combined_rng.percent(15) {
        actions.extend(combined::combined(executions + 8, &mut combined_rng));
    }
    actions.sort_by_key(|timed| timed.when);
    with_environment(seed, actions, &mut rng)
}

/// Builds the script from `actions`, with randomly chosen latency, worker behavior and stream count.
fn with_environment(seed: u64, actions: Vec<TimedAction>, rng: &mut SeededRng) -> Script {
    Script {
        seed,
        latency: if rng.percent(70) {
            LatencyProfile::Noisy
        } else {
            LatencyProfile::Prompt
        },
        workers: if rng.percent(65) {
            Workers::Moody
        } else {
            Workers::Honest
        },
        ending: if rng.percent(80) {
            EndingBehavior::Promise
        } else {
            EndingBehavior::Silence
        },
        streams: rng.pick(&[1, 1, 2, 4], 1),
        actions,
    }
}

fn pick_intake(rng: &mut SeededRng) -> u8 {
    rng.pick(&[1, 2], 1)
}

/// Generates the requests for one execution.
fn execution(name: ExecutionName, special: Option<Plan>, rng: &mut SeededRng) -> Vec<TimedAction> {
    let drawn = rng.pick(PLANS, Plan::Chain);
    let plan = special.unwrap_or(drawn);
    let is_manual = rng.percent(18);
    let submitted = rng.below(ACTIVE_PERIOD_MS / 2);
    let keyed = rng.percent(75);
    let mut at_ms = submitted;
    let mut actions = vec![TimedAction {
        when: When::At(at_ms),
        action: Action::Submit(Submit {
            name,
            by: rng.pick(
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
            manual_start: is_manual,
            mode: rng.pick(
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
            deadline_ms: rng.percent(15).then_some(rng.between(100, 25_000)),
            via: pick_intake(rng),
        }),
    }];
    let needs_draft = plan == Plan::Absent;
    if needs_draft {
        for _ in 0..rng.below(4) {
            at_ms += rng.between(30, 3000);
            actions.push(TimedAction {
                when: When::At(at_ms),
                action: Action::OfferDraft {
                    of: name,
                    plan: rng.pick(
                        &[
                            Plan::Chain,
                            Plan::Broken,
                            Plan::Change,
                            Plan::Absent,
                            Plan::Forbidden,
                        ],
                        Plan::Chain,
                    ),
                    via: pick_intake(rng),
                },
            });
        }
    }
    if is_manual && rng.percent(80) {
        at_ms += rng.between(50, 4000);
        actions.push(TimedAction {
            when: When::At(at_ms),
            action: start(name, rng),
        });
    }
    for _ in 0..rng.below(6) {
        at_ms += rng.between(1, 3500);
        let action = random_request(name, rng);
        let when = if rng.percent(30) {
            time_after_event(name, rng)
        } else {
            When::At(at_ms)
        };
        actions.push(TimedAction { when, action });
    }
    if rng.percent(12) {
        // Vote shortly before or after the approval request expires.
        let ms = EXPIRES_MS - 20 + rng.pick(&[0, 10, 19, 20, 21, 40], 20);
        actions.push(TimedAction {
            when: When::After {
                of: name,
                event: EventName::StepBlocked,
                ms,
            },
            action: Action::Vote(vote(name, rng)),
        });
    }
    if rng.percent(5) {
        actions.push(pause_before_dispatch(name, rng));
    }
    actions
}

/// Generates requests to pause, resume, retry or abort the runs of an execution.
fn controls(of: ExecutionName, rng: &mut SeededRng) -> Vec<TimedAction> {
    if !rng.percent(40) {
        return Vec::new();
    }
    let mut actions = Vec::new();
    for _ in 0..rng.between(1, 4) {
        let kind = rng.pick(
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
        let event = match kind {
            Control::Resume => EventName::Paused,
            Control::Retry | Control::Again => EventName::ExecutionFailed,
            Control::Pause | Control::Abort => rng.pick(TRIGGER_EVENTS, EventName::StepStarted),
        };
        let when = match rng.below(10) {
            0..3 => When::At(rng.below(ACTIVE_PERIOD_MS)),
            3..6 => time_after_event(of, rng),
            _ => When::After {
                of,
                event,
                ms: rng.pick(&[0, 1, 15, 400, 3000], 1),
            },
        };
        let via = pick_intake(rng);
        actions.push(TimedAction {
            when,
            action: Action::Control {
                of,
                what: kind,
                via,
            },
        });
    }
    actions
}

/// Generates step resolutions, usually after a run has failed. Some contradict each other, and some arrive after a
/// rejected draft, which is otherwise rare.
fn resolutions(of: ExecutionName, rng: &mut SeededRng) -> Vec<TimedAction> {
    if !rng.percent(50) {
        return Vec::new();
    }
    let mut actions = Vec::new();
    for _ in 0..rng.between(1, 3) {
        let after = |event, ms| When::After { of, event, ms };
        let ms = rng.pick(&[0, 1, 15, 400, 3000], 1);
        let when = match rng.below(20) {
            0..2 => When::At(rng.below(ACTIVE_PERIOD_MS)),
            2..7 => time_after_event(of, rng),
            7 => after(EventName::PlanRejected, rng.below(3)),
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
        let resolutions = [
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
                by: rng.pick(&people, Person::Root),
                said: rng.pick(&resolutions, SubmittedResolution::Done),
                via: pick_intake(rng),
            },
        });
    }
    actions
}

/// Generates a request that arrives right after a draft is submitted or rejected. Without this, thousands of
/// simulations could miss that case.
fn drafting_request(of: ExecutionName, rng: &mut SeededRng) -> TimedAction {
    let via = pick_intake(rng);
    let control = |kind| Action::Control {
        of,
        what: kind,
        via,
    };
    let action = match rng.below(4) {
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
    let event = rng.pick(
        &[EventName::PlanRejected, EventName::PlanDrafted],
        EventName::PlanRejected,
    );
    let ms = rng.pick(&[0, 1, 3], 0);
    TimedAction {
        when: When::After { of, event, ms },
        action,
    }
}

/// Generates signals, comments and caller reports, mostly for executions that wait for a signal.
fn signals_and_reports(
    of: ExecutionName,
    plan: Option<Plan>,
    rng: &mut SeededRng,
) -> Vec<TimedAction> {
    let is_awaited = plan == Some(Plan::Gate);
    let count = if is_awaited {
        rng.below(4)
    } else {
        u64::from(rng.percent(6))
    };
    let kinds = [
        MessageKind::Signal,
        MessageKind::Signal,
        MessageKind::Other,
        MessageKind::Comment,
        MessageKind::Caller,
    ];
    let mut actions = correction_and_retry(of, rng);
    let message = |_| TimedAction {
        when: When::After {
            of,
            event: EventName::IntentReceived,
            ms: rng.pick(&[0, 0, 5, 400, 3000, 8000], 400),
        },
        action: Action::Tell {
            of,
            what: rng.pick(&kinds, MessageKind::Signal),
            via: pick_intake(rng),
        },
    };
    actions.extend((0..count).map(message));
    actions
}

/// Generates a correction of a step that is pending approval, and a retry that repeats completed steps.
fn correction_and_retry(of: ExecutionName, rng: &mut SeededRng) -> Vec<TimedAction> {
    let after = |event, ms| When::After { of, event, ms };
    let mut actions = Vec::new();
    if rng.percent(12) {
        let (kind, via) = (MessageKind::Correction, pick_intake(rng));
        let ms = rng.pick(&[0, 5, 60, 900], 5);
        actions.push(TimedAction {
            when: after(EventName::StepBlocked, ms),
            action: Action::Tell {
                of,
                what: kind,
                via,
            },
        });
    }
    if rng.percent(10) {
        let (kind, via) = (Control::Again, pick_intake(rng));
        let ms = rng.pick(&[1, 15, 400, 3000], 1);
        actions.push(TimedAction {
            when: after(EventName::ExecutionFailed, ms),
            action: Action::Control {
                of,
                what: kind,
                via,
            },
        });
    }
    actions
}

/// Generates an execution with many fast steps, and a request that cancels or pauses it midway.
fn interrupted_execution(name: ExecutionName, rng: &mut SeededRng) -> Vec<TimedAction> {
    let submit = Submit {
        name,
        by: Person::Ada,
        plan: Plan::Quick,
        keyed: true,
        manual_start: false,
        mode: Mode::Autonomous,
        deadline_ms: None,
        via: pick_intake(rng),
    };
    let via = pick_intake(rng);
    let by = Person::Ada;
    let action = if rng.percent(50) {
        Action::Cancel { of: name, by, via }
    } else {
        let kind = Control::Pause;
        Action::Control {
            of: name,
            what: kind,
            via,
        }
    };
    vec![
        TimedAction {
            when: When::At(rng.below(ACTIVE_PERIOD_MS / 2)),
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

/// Pauses an executor between storing `step.started` and sending the worker request, long enough for the broker to
/// redeliver its message to another process.
fn pause_before_dispatch(of: ExecutionName, rng: &mut SeededRng) -> TimedAction {
    TimedAction {
        when: When::After {
            of,
            event: EventName::StepStarted,
            ms: 0,
        },
        action: Action::Pause {
            who: Instance::of(Service::Executor, pick_intake(rng)),
            ms: rng.pick(&[18_000, 24_000, 33_000], 24_000),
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
fn time_after_event(of: ExecutionName, rng: &mut SeededRng) -> When {
    When::After {
        of,
        event: rng.pick(TRIGGER_EVENTS, EventName::StepStarted),
        ms: rng.pick(&[0, 0, 0, 1, 3, 15], 0),
    }
}

fn start(of: ExecutionName, rng: &mut SeededRng) -> Action {
    Action::Start {
        of,
        mode: rng.pick(
            &[
                None,
                None,
                Some(Mode::Autonomous),
                Some(Mode::Assist),
                Some(Mode::Observe),
            ],
            None,
        ),
        via: pick_intake(rng),
    }
}

fn vote(of: ExecutionName, rng: &mut SeededRng) -> Vote {
    Vote {
        execution: of,
        by: rng.pick(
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
        approves: rng.percent(88),
        delay_ms: rng.pick(&[0, 0, 5, 200, 2500], 0),
        reviewed: rng.pick(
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
        via: pick_intake(rng),
    }
}

/// Generates a request for an execution.
fn random_request(of: ExecutionName, rng: &mut SeededRng) -> Action {
    match rng.below(100) {
        0..48 => Action::Vote(vote(of, rng)),
        48..58 => Action::Cancel {
            of,
            by: rng.pick(&[Person::Ada, Person::Grace, Person::Root], Person::Ada),
            via: pick_intake(rng),
        },
        58..70 => Action::Repeat {
            of,
            other_body: rng.percent(30),
            via: pick_intake(rng),
        },
        70..80 => Action::Verify {
            of,
            via: pick_intake(rng),
        },
        80..88 => start(of, rng),
        88..94 => Action::AskPlan {
            of,
            via: pick_intake(rng),
        },
        _ => Action::OfferDraft {
            of,
            plan: rng.pick(&[Plan::Chain, Plan::Broken], Plan::Chain),
            via: pick_intake(rng),
        },
    }
}

/// Returns a time at which work is likely to be in progress.
fn busy_time(request_times: &[When], executions: u64, rng: &mut SeededRng) -> When {
    let drawn = rng.below(100);
    if drawn < 20 {
        return When::At(rng.below(ACTIVE_PERIOD_MS));
    }
    if drawn < 45 {
        let number = rng.between(1, executions);
        return time_after_event(ExecutionName(u8::try_from(number).unwrap_or(u8::MAX)), rng);
    }
    let after = rng.pick(&[0, 1, 3, 10, 40, 150, 400, 1500, 4000], 0) + rng.below(10);
    delay_by(rng.pick(request_times, When::At(0)), after)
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
