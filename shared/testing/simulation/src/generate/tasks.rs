//! A task whose calls compete for a declared step or a standing approval, or wait for its end user, while verifiers fail.

use contracts::{
    event::{EventName, Service},
    plan::Mode,
};

use super::{change, delay_by, execution_name, pick_intake, send, timed};
use crate::{
    rng::SeededRng,
    script::{
        Action, Bundle, CatalogueRequest, Control, CrashSite, ExecutionName, ExecutionRequest,
        Fault, HoldTarget, Instance, MessageKind, Person, Plan, Submit, TaskRequest, TimedAction,
        Vote, When,
    },
};

/// Generates a task and its calls. `first` is the number of the first execution.
pub fn task(first: u64, rng: &mut SeededRng) -> Vec<TimedAction> {
    let host = |request, rng: &mut SeededRng| change(CatalogueRequest::Task(request), rng);
    let mut actions = vec![timed(
        When::At(rng.below(300)),
        host(TaskRequest::Open, rng),
    )];
    let (opening, at_ms) = (execution_name(first), rng.between(1500, 4000));
    actions.push(timed(When::At(at_ms), call(opening, Plan::Call, rng)));
    let start = if rng.percent(40) {
        // The declaration sometimes races with the first call.
        let when = When::At(rng.pick(&[1000, 1000, at_ms, at_ms + 3]));
        actions.push(timed(when, host(TaskRequest::Declare, rng)));
        When::At(at_ms)
    } else {
        let vote = Vote {
            is_standing: true,
            ..Vote::approval(Person::Grace)
        };
        let vote = send(opening, ExecutionRequest::Vote(vote), rng);
        actions.push(timed(
            When::after(opening, EventName::StepBlocked, 100),
            vote,
        ));
        When::after(opening, EventName::StepStarted, 0)
    };
    // A call needs its own approval while an identical one is running, so only consecutive calls use up a standing
    // approval.
    let is_consecutive = rng.percent(25);
    let last = first + if is_consecutive { 4 } else { rng.between(2, 4) };
    for number in first + 1..=last {
        let name = execution_name(number);
        if is_consecutive {
            let when = When::after(
                execution_name(number - 1),
                EventName::ExecutionCompleted,
                40,
            );
            actions.push(timed(when, call(name, Plan::Call, rng)));
            continue;
        }
        let when = delay_by(start, rng.pick(&[0, 0, 1, 3, 40, 900]));
        let plan = rng.pick(&[
            Plan::Call,
            Plan::Call,
            Plan::Call,
            Plan::Call,
            Plan::Undo,
            Plan::Retry,
        ]);
        actions.push(timed(when, call(name, plan, rng)));
    }
    for _ in 0..rng.below(4) {
        let of = execution_name(rng.between(first, last));
        let events = [
            EventName::IntentReceived,
            EventName::PlanVerified,
            EventName::StepProposed,
        ];
        let when = When::after(of, rng.pick(&events), rng.pick(&[0, 0, 1, 15]));
        let action = match rng.below(10) {
            0..4 => verifier_fault(rng).into(),
            4..7 => host(
                rng.pick(&[
                    TaskRequest::Revoke,
                    TaskRequest::Close,
                    TaskRequest::Continue,
                    TaskRequest::Subtask,
                ]),
                rng,
            ),
            7 => change(
                rng.pick(&[
                    CatalogueRequest::Activate(Bundle::Strict),
                    CatalogueRequest::Hold(HoldTarget::Shop),
                ]),
                rng,
            ),
            8 => send(of, ExecutionRequest::Message(MessageKind::Correction), rng),
            _ => send(of, ExecutionRequest::Control(Control::Pause), rng),
        };
        actions.push(timed(when, action));
    }
    actions
}

/// Generates a task whose calls are confirmed, declined, or approved for a whole folder.
pub fn questions(first: u64, rng: &mut SeededRng) -> Vec<TimedAction> {
    use MessageKind::{AgentConfirm, ApproveFolder, Confirm, Correction, Decline};
    use Plan::{ListShared, SaveEscaping, SaveRequested, SaveSame, SaveShared};
    use TaskRequest::{Close, Open, OpenAsking, OpenEliciting, Revoke};
    let open = rng.pick(&[
        Open,
        OpenAsking,
        OpenAsking,
        OpenAsking,
        OpenEliciting,
        OpenEliciting,
    ]);
    let mut actions = vec![timed(
        When::At(rng.below(300)),
        change(CatalogueRequest::Task(open), rng),
    )];
    let usual = rng.pick(&[SaveShared, SaveShared, SaveSame, ListShared]);
    let others = [
        SaveRequested,
        SaveEscaping,
        SaveSame,
        ListShared,
        Plan::Call,
        Plan::Erase,
        Plan::Undo,
        Plan::Batch,
    ];
    let mut at_ms = 1500;
    for of in (first..first + 5).map(execution_name) {
        let plan = if rng.percent(55) {
            usual
        } else {
            rng.pick(&others)
        };
        at_ms += rng.pick(&[0, 400, 1500, 1500]);
        actions.push(timed(When::At(at_ms), call(of, plan, rng)));
        let blocked = |rng: &mut SeededRng| {
            When::after(of, EventName::StepBlocked, rng.pick(&[0, 20, 20, 200]))
        };
        for _ in 0..rng.between(1, 2) {
            let kind = rng.pick(&[Confirm, Confirm, Decline, AgentConfirm, ApproveFolder]);
            actions.push(timed(
                blocked(rng),
                send(of, ExecutionRequest::Message(kind), rng),
            ));
        }
        let disturbance = match rng.below(24) {
            0 | 1 => verifier_fault(rng).into(),
            2 => change(CatalogueRequest::Task(rng.pick(&[Close, Revoke])), rng),
            3 => change(CatalogueRequest::Activate(Bundle::Closed), rng),
            4 => change(CatalogueRequest::Hold(HoldTarget::Shop), rng),
            5 | 6 => send(of, ExecutionRequest::Message(Correction), rng),
            7 | 8 => send(of, ExecutionRequest::Control(Control::Retry), rng),
            _ => continue,
        };
        actions.push(timed(blocked(rng), disturbance));
    }
    actions
}

fn call(of: ExecutionName, plan: Plan, rng: &mut SeededRng) -> Action {
    let submit = Submit {
        by: Person::Tod,
        plan,
        keyed: false,
        manual_start: false,
        mode: Mode::Autonomous,
        deadline_ms: None,
    };
    send(of, ExecutionRequest::Submit(submit), rng)
}

fn verifier_fault(rng: &mut SeededRng) -> Fault {
    let process = Instance::of(Service::Verifier, pick_intake(rng));
    match rng.below(4) {
        0 => Fault::Crash {
            process,
            at: CrashSite::AfterCallRecorded,
        },
        1 => Fault::LoseResponses { process, count: 2 },
        _ => Fault::Hesitate {
            process,
            ms: rng.pick(&[50, 2000, 20_000]),
        },
    }
}
