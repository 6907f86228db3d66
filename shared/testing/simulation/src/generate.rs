//! Generates a script of requests and faults from a seed.
//!
//! * [`faults`]: faults and operator changes
//! * [`rare`]: holds, budgets, and requests in short-lived states
//! * [`schedules`]: schedules, and faults at their scheduled times
//! * [`authority`]: drafters, end users, competing administrators, and crashes during a hold
//! * [`combined`]: executions that use many features at once
//! * [`principals`]: revocations, and agents that send commands to other principals' executions
//! * [`concurrency`]: concurrency limits
//! * [`processes`]: batches and control flow
//! * [`erasure`]: erasure requests, retention and legal holds
//! * [`restores`]: storage outages, and the loss of the machine
//! * [`tasks`]: declared steps and standing approvals

mod authority;
mod combined;
mod concurrency;
mod erasure;
mod faults;
mod principals;
mod processes;
mod rare;
mod restores;
mod schedules;
mod tasks;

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
        Action, CatalogueRequest, Control, EndingBehavior, ExecutionName, ExecutionRequest, Fault,
        Instance, LatencyProfile, MessageKind, Person, Plan, ReviewedContent, Script, Submit,
        SubmittedResolution, TimedAction, Vote, When, Workers,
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
    let rng_for = |label| SeededRng::at(seed, [hash_label(label)]);
    let mut rng = rng_for("script");
    // Each feature has its own random number generator, so that adding a feature does not change the rest of a
    // seed's script. The labels are hashed into the seed, so they must never be reworded.
    let mut control = rng_for("control");
    let mut drafting_rng = rng_for("seldom");
    let mut compensation_rng = rng_for("undoing");
    let mut message_rng = rng_for("telling");
    let mut choice_rng = rng_for("choosing");
    let mut actions: Vec<TimedAction> = Vec::new();
    let executions = rng.between(1, 4);
    for name in (1..=executions).map(execution_name) {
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
    for name in (1..=executions).map(execution_name) {
        actions.extend(controls(name, &mut control));
        if drafting_rng.percent(25) {
            actions.push(drafting_request(name, &mut drafting_rng));
        }
    }
    let mut transient_rng = rng_for("passing states");
    for name in (1..=executions).map(execution_name) {
        let plan = actions.iter().find_map(|it| rare::plan_of(name, it.action));
        let request = |plan| rare::transient_state_request(name, plan, &mut transient_rng);
        actions.extend(plan.and_then(request));
    }
    let mut resolution_rng = rng_for("resolving");
    for name in (1..=executions).map(execution_name) {
        actions.extend(resolutions(name, &mut resolution_rng));
    }
    let mut interruption_rng = rng_for("hurried");
    if interruption_rng.percent(5) {
        let name = execution_name(executions + 1);
        actions.extend(interrupted_execution(name, &mut interruption_rng));
    }
    let mut budget_rng = rng_for("limited");
    if budget_rng.percent(12) {
        actions.extend(rare::budget_contention(executions + 2, &mut budget_rng));
    }
    let mut deputies = rng_for("deputies");
    if deputies.percent(6) {
        let name = execution_name(executions + 7);
        actions.extend(rare::deputies(name, &mut deputies));
    }
    let mut hold_rng = rng_for("bad days");
    if hold_rng.percent(15) {
        for _ in 0..hold_rng.between(1, 2) {
            let when = busy_time(&request_times, executions, &mut hold_rng);
            actions.extend(rare::hold(when, &mut hold_rng));
        }
    }
    let mut schedule_rng = rng_for("schedules");
    if schedule_rng.percent(12) {
        actions.extend(scheduled(&mut schedule_rng));
    }
    actions.extend(additional_executions(seed, executions));
    let mut authority_rng = rng_for("authority");
    if authority_rng.percent(10) {
        actions.extend(authority::case(
            execution_name(executions + 90),
            &mut authority_rng,
        ));
    }
    actions.extend(erasure::erasures(&actions, &mut rng_for("erasure")));
    actions.extend(erasure::online_runs(
        &actions,
        &mut rng_for("online erasure"),
    ));
    actions.extend(restores::restore(&actions, &mut rng_for("restore")));
    actions.sort_by_key(|timed| timed.when);
    with_environment(seed, actions, &mut rng)
}

/// Generates the features that bring their own executions, which are numbered after the first `executions`.
fn additional_executions(seed: u64, executions: u64) -> Vec<TimedAction> {
    let chosen = |label, percent| {
        let mut rng = SeededRng::at(seed, [hash_label(label)]);
        rng.percent(percent).then_some(rng)
    };
    let mut actions = Vec::new();
    if let Some(mut rng) = chosen("combined", 15) {
        actions.extend(combined::combined(executions + 8, &mut rng));
    }
    if let Some(mut rng) = chosen("changing approver", 6) {
        let name = execution_name(executions + 10);
        actions.extend(principals::changing_approver(name, &mut rng));
    }
    if let Some(mut rng) = chosen("agent", 6) {
        actions.extend(principals::agent(executions + 11, executions, &mut rng));
    }
    if let Some(mut rng) = chosen("concurrency", 6) {
        actions.extend(concurrency::contention(executions + 13, &mut rng));
    }
    if let Some(mut rng) = chosen("tasks", 8) {
        actions.extend(tasks::task(executions + 16, &mut rng));
    } else if let Some(mut rng) = chosen("questions", 8) {
        actions.extend(tasks::questions(executions + 16, &mut rng));
    }
    if let Some(mut rng) = chosen("processes", 18) {
        let name = execution_name(executions + 21);
        actions.extend(processes::process(name, &mut rng));
    }
    actions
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
            EndingBehavior::Responsive
        } else {
            EndingBehavior::Silence
        },
        streams: rng.pick(&[1, 1, 2, 4]),
        actions,
    }
}

fn timed(when: When, action: impl Into<Action>) -> TimedAction {
    let action = action.into();
    TimedAction { when, action }
}

fn execution_name(number: u64) -> ExecutionName {
    ExecutionName(u8::try_from(number).unwrap_or(u8::MAX))
}

fn pick_intake(rng: &mut SeededRng) -> u8 {
    rng.pick(&[1, 2])
}

/// Addresses a request about an execution to a random intake.
fn send(of: ExecutionName, request: ExecutionRequest, rng: &mut SeededRng) -> Action {
    let via = pick_intake(rng);
    Action::Execution { of, request, via }
}

/// Addresses a catalog change to a random intake.
fn change(request: CatalogueRequest, rng: &mut SeededRng) -> Action {
    let via = pick_intake(rng);
    Action::Catalogue { request, via }
}

/// Returns a submission by Ada that has an idempotency key and no other options.
fn plain_submission(of: ExecutionName, plan: Plan, rng: &mut SeededRng) -> Action {
    let submit = Submit {
        by: Person::Ada,
        plan,
        keyed: true,
        manual_start: false,
        mode: Mode::Autonomous,
        deadline_ms: None,
    };
    send(of, ExecutionRequest::Submit(submit), rng)
}

/// Generates the requests for one execution.
fn execution(name: ExecutionName, special: Option<Plan>, rng: &mut SeededRng) -> Vec<TimedAction> {
    use Mode::{Assist, Autonomous, Observe};
    use Person::{Ada, Bob, Bot};
    let drawn = rng.pick(PLANS);
    let plan = special.unwrap_or(drawn);
    let manual_start = rng.percent(18);
    let mut at_ms = rng.below(ACTIVE_PERIOD_MS / 2);
    let modes = [
        Autonomous, Autonomous, Autonomous, Autonomous, Assist, Observe,
    ];
    let submit = ExecutionRequest::Submit(Submit {
        plan,
        manual_start,
        keyed: rng.percent(75),
        by: rng.pick(&[Ada, Ada, Ada, Bob, Bot]),
        mode: rng.pick(&modes),
        deadline_ms: rng.percent(15).then_some(rng.between(100, 25_000)),
    });
    let mut actions = vec![timed(When::At(at_ms), send(name, submit, rng))];
    if plan == Plan::Absent {
        use Plan::{Absent, Broken, Chain, Change, Forbidden};
        for _ in 0..rng.below(4) {
            at_ms += rng.between(30, 3000);
            let draft = rng.pick(&[Chain, Broken, Change, Absent, Forbidden]);
            let offer = send(name, ExecutionRequest::OfferDraft(draft), rng);
            actions.push(timed(When::At(at_ms), offer));
        }
    }
    if manual_start && rng.percent(80) {
        at_ms += rng.between(50, 4000);
        actions.push(timed(When::At(at_ms), send(name, start(rng), rng)));
    }
    for _ in 0..rng.below(6) {
        at_ms += rng.between(1, 3500);
        let action = send(name, random_request(rng), rng);
        let when = if rng.percent(30) {
            time_after_event(name, rng)
        } else {
            When::At(at_ms)
        };
        actions.push(timed(when, action));
    }
    if rng.percent(12) {
        // Vote shortly before or after the approval request expires.
        let ms = EXPIRES_MS - 20 + rng.pick(&[0, 10, 19, 20, 21, 40]);
        let vote = send(name, ExecutionRequest::Vote(vote(rng)), rng);
        actions.push(timed(When::after(name, EventName::StepBlocked, ms), vote));
    }
    if rng.percent(5) {
        actions.push(pause_before_dispatch(name, rng));
    }
    actions
}

/// Generates requests to pause, resume, retry or abort the runs of an execution.
fn controls(of: ExecutionName, rng: &mut SeededRng) -> Vec<TimedAction> {
    use Control::{Abort, Again, Pause, Resume, Retry};
    if !rng.percent(40) {
        return Vec::new();
    }
    let mut actions = Vec::new();
    for _ in 0..rng.between(1, 4) {
        let kind = rng.pick(&[Pause, Pause, Resume, Resume, Retry, Retry, Abort]);
        let event = match kind {
            Resume => EventName::Paused,
            Retry | Again => EventName::ExecutionFailed,
            Pause | Abort => rng.pick(TRIGGER_EVENTS),
        };
        let when = match rng.below(10) {
            0..3 => When::At(rng.below(ACTIVE_PERIOD_MS)),
            3..6 => time_after_event(of, rng),
            _ => When::after(of, event, rng.pick(&[0, 1, 15, 400, 3000])),
        };
        actions.push(timed(when, send(of, ExecutionRequest::Control(kind), rng)));
    }
    actions
}

/// Generates step resolutions, usually after a run has failed. Some contradict each other, and some arrive after a
/// rejected draft, which is otherwise rare.
fn resolutions(of: ExecutionName, rng: &mut SeededRng) -> Vec<TimedAction> {
    use Person::{Ada, Bot, Grace, Heidi, Root};
    use SubmittedResolution::{Again, Done, Misfit, NotDone};
    if !rng.percent(50) {
        return Vec::new();
    }
    let mut actions = Vec::new();
    for _ in 0..rng.between(1, 3) {
        let ms = rng.pick(&[0, 1, 15, 400, 3000]);
        let when = match rng.below(20) {
            0..2 => When::At(rng.below(ACTIVE_PERIOD_MS)),
            2..7 => time_after_event(of, rng),
            7 => When::after(of, EventName::PlanRejected, rng.below(3)),
            _ => When::after(of, EventName::ExecutionFailed, ms),
        };
        let by = rng.pick(&[Root, Root, Grace, Heidi, Ada, Bot]);
        let request =
            ExecutionRequest::Resolve(by, rng.pick(&[Done, Done, Misfit, NotDone, Again]));
        actions.push(timed(when, send(of, request, rng)));
    }
    actions
}

/// Generates a request that arrives right after a draft is submitted or rejected. Without this, thousands of
/// simulations could miss that case.
fn drafting_request(of: ExecutionName, rng: &mut SeededRng) -> TimedAction {
    let via = pick_intake(rng);
    let request = rng.pick(&[
        ExecutionRequest::Repeat { other_body: true },
        ExecutionRequest::Control(Control::Pause),
        ExecutionRequest::Control(Control::Abort),
        ExecutionRequest::GetPlan,
    ]);
    // A draft that does not compile is rejected, and another may follow.
    let event = rng.pick(&[EventName::PlanRejected, EventName::PlanDrafted]);
    let when = When::after(of, event, rng.pick(&[0, 1, 3]));
    timed(when, Action::Execution { of, request, via })
}

/// Generates signals, comments and caller reports, mostly for executions that wait for a signal.
fn signals_and_reports(
    of: ExecutionName,
    plan: Option<Plan>,
    rng: &mut SeededRng,
) -> Vec<TimedAction> {
    use MessageKind::{Caller, Comment, Other, Signal};
    let count = if plan == Some(Plan::Gate) {
        rng.below(4)
    } else {
        u64::from(rng.percent(6))
    };
    let mut actions = correction_and_retry(of, rng);
    for _ in 0..count {
        let ms = rng.pick(&[0, 0, 5, 400, 3000, 8000]);
        let when = When::after(of, EventName::IntentReceived, ms);
        let kind = rng.pick(&[Signal, Signal, Other, Comment, Caller]);
        actions.push(timed(when, send(of, ExecutionRequest::Message(kind), rng)));
    }
    actions
}

/// Generates a correction of a step that is pending approval, and a retry that repeats completed steps.
fn correction_and_retry(of: ExecutionName, rng: &mut SeededRng) -> Vec<TimedAction> {
    let mut actions = Vec::new();
    if rng.percent(12) {
        let correction = send(of, ExecutionRequest::Message(MessageKind::Correction), rng);
        let when = When::after(of, EventName::StepBlocked, rng.pick(&[0, 5, 60, 900]));
        actions.push(timed(when, correction));
    }
    if rng.percent(10) {
        let retry = send(of, ExecutionRequest::Control(Control::Again), rng);
        let ms = rng.pick(&[1, 15, 400, 3000]);
        let when = When::after(of, EventName::ExecutionFailed, ms);
        actions.push(timed(when, retry));
    }
    actions
}

/// Generates an execution with many fast steps, and a request that cancels or pauses it midway.
fn interrupted_execution(of: ExecutionName, rng: &mut SeededRng) -> [TimedAction; 2] {
    let submission = plain_submission(of, Plan::Quick, rng);
    let via = pick_intake(rng);
    let request = if rng.percent(50) {
        ExecutionRequest::Cancel(Person::Ada)
    } else {
        ExecutionRequest::Control(Control::Pause)
    };
    let interruption = Action::Execution { of, request, via };
    [
        timed(When::At(rng.below(ACTIVE_PERIOD_MS / 2)), submission),
        timed(When::after(of, EventName::StepCompleted, 0), interruption),
    ]
}

/// Pauses an executor between storing `step.started` and sending the worker request, long enough for the broker to
/// redeliver its message to another process.
fn pause_before_dispatch(of: ExecutionName, rng: &mut SeededRng) -> TimedAction {
    let when = When::after(of, EventName::StepStarted, 0);
    let process = Instance::of(Service::Executor, pick_intake(rng));
    let ms = rng.pick(&[18_000, 24_000, 33_000]);
    timed(when, Fault::Pause { process, ms })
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
    When::after(of, rng.pick(TRIGGER_EVENTS), rng.pick(&[0, 0, 0, 1, 3, 15]))
}

fn start(rng: &mut SeededRng) -> ExecutionRequest {
    use Mode::{Assist, Autonomous, Observe};
    ExecutionRequest::Start(rng.pick(&[None, None, Some(Autonomous), Some(Assist), Some(Observe)]))
}

fn vote(rng: &mut SeededRng) -> Vote {
    use Person::{Ada, Bob, Bot, Grace, Heidi};
    use ReviewedContent::{Everything, Nothing, OtherBlock, OtherInputs, OtherPlan};
    Vote {
        is_standing: false,
        by: rng.pick(&[Grace, Grace, Grace, Heidi, Heidi, Ada, Bob, Bot]),
        approves: rng.percent(88),
        delay_ms: rng.pick(&[0, 0, 5, 200, 2500]),
        reviewed: match rng.below(8) {
            0..4 => Everything,
            4 => Nothing,
            5 => OtherPlan,
            6 => OtherInputs,
            _ => OtherBlock,
        },
    }
}

/// Generates a request for an execution.
fn random_request(rng: &mut SeededRng) -> ExecutionRequest {
    match rng.below(100) {
        0..48 => ExecutionRequest::Vote(vote(rng)),
        48..58 => ExecutionRequest::Cancel(rng.pick(&[Person::Ada, Person::Grace, Person::Root])),
        58..70 => ExecutionRequest::Repeat {
            other_body: rng.percent(30),
        },
        70..80 => ExecutionRequest::Verify,
        80..88 => start(rng),
        88..94 => ExecutionRequest::GetPlan,
        _ => ExecutionRequest::OfferDraft(rng.pick(&[Plan::Chain, Plan::Broken])),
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
        return time_after_event(execution_name(number), rng);
    }
    let after = rng.pick(&[0, 1, 3, 10, 40, 150, 400, 1500, 4000]) + rng.below(10);
    delay_by(rng.pick(request_times), after)
}

fn delay_by(when: When, by_ms: u64) -> When {
    match when {
        When::At(ms) => When::At(ms + by_ms),
        When::After { of, event, ms } => When::after(of, event, ms + by_ms),
    }
}
