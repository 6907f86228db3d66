//! Every command that a caller can send to an execution, in every variant that has distinct responses.

use contracts::{
    canonical::Digest,
    event::{Event, Service},
    events::intake::{CallerState, Resolution},
    ids::{BlockId, IntentId, PlanId, RunId},
    plan::Mode,
    registry::OperationName as Operation,
};
use domain::execution::{
    Execution, ExecutionState, Stage,
    intake::{
        self, Ballot, Decision, Rejection, Report, RequestedPlan, ResolutionRequest, Submission,
    },
};
use serde_json::{Value, json};
use uuid::Uuid;

use super::super::kit::{
    ReportedResult, World, actor, ballot, draft, execution_id, report_for, reported_failure,
    resolution_request, step, submission,
};

#[derive(Debug, Clone, PartialEq)]
pub enum Response {
    Appends(Vec<Event>),
    /// Nothing is appended, because the request is already recorded.
    Same,
    /// Nothing is appended, because this service is about to record the outcome.
    Waits(Service),
    Rejected(Rejection),
    /// The request is impossible in this state.
    Impossible,
}

pub struct Request {
    pub operation: Operation,
    pub label: &'static str,
    pub send: Box<dyn Fn(&World) -> Response>,
}

/// A label, and a function that builds the request's argument. It returns `None` if the request is impossible.
type Variant<T> = (&'static str, fn(&World) -> Option<T>);

/// Returns one request for each variant of an operation.
fn variants<T: 'static>(
    operation: Operation,
    variants: &[Variant<T>],
    send: fn(&World, &T) -> Response,
) -> Vec<Request> {
    let request = |&(label, argument): &Variant<T>| Request {
        operation,
        label,
        send: Box::new(move |world| {
            argument(world).map_or(Response::Impossible, |argument| send(world, &argument))
        }),
    };
    variants.iter().map(request).collect()
}

/// Returns a request that has no argument.
fn single(operation: Operation, label: &'static str, send: fn(&World) -> Response) -> Vec<Request> {
    vec![Request {
        operation,
        label,
        send: Box::new(send),
    }]
}

pub fn requests() -> Vec<Request> {
    let mut rejections = APPROVALS.to_vec();
    rejections.retain(|(label, _)| ![WITH_PLAN_HASH, AS_STANDING].contains(label));
    let other_intent = "with a different intent ID";
    let list = [
        variants(Operation::IntentSubmit, SUBMISSIONS, submit),
        single(Operation::PlanCompile, "without a draft", compile),
        variants(Operation::PlanCompile, DRAFTS, offer),
        single(Operation::PlanCompile, other_intent, compile_other_intent),
        variants(Operation::PlanVerify, PLANS, verify),
        variants(Operation::ExecutionStart, STARTS, start),
        variants(Operation::ExecutionApprove, APPROVALS, approve),
        variants(Operation::ExecutionReject, &rejections, reject),
        single(
            Operation::ExecutionCancel,
            "by anyone with the grant",
            cancel,
        ),
        variants(Operation::ExecutionPause, RUNS, pause),
        variants(Operation::ExecutionResume, RUNS, resume),
        variants(Operation::ExecutionRetry, RUNS, retry),
        variants(Operation::ExecutionCorrect, CORRECTIONS, correct),
        single(Operation::ExecutionSignal, "for the first time", |world| {
            signal(world, 1)
        }),
        single(
            Operation::ExecutionSignal,
            "repeated with different data",
            signal_twice,
        ),
        single(
            Operation::QuestionAnswer,
            "without an open question",
            answer_question,
        ),
        single(Operation::ExecutionComment, "by anyone", comment),
        single(
            Operation::ExecutionCallerReport,
            "as disconnected",
            |world| report_caller(world, CallerState::Disconnected),
        ),
        single(Operation::ExecutionCallerReport, "as collected", |world| {
            report_caller(world, CallerState::Collected)
        }),
        variants(Operation::ExecutionResolve, RESOLUTIONS, resolve),
        variants(Operation::ExecutionAbort, RUNS, abort),
        variants(Operation::ExecutionShutdown, RUNS, abort),
        variants(Operation::StepReport, REPORTS, report),
    ];
    list.into_iter().flatten().collect()
}

fn respond(decision: Decision, awaited: Option<Service>) -> Response {
    match (decision, awaited) {
        (Err(rejection), _) => Response::Rejected(rejection),
        (Ok(events), _) if !events.is_empty() => Response::Appends(events),
        (Ok(_), Some(service)) => Response::Waits(service),
        (Ok(_), None) => Response::Same,
    }
}

/// Responds to a command that is addressed by execution ID and waits for no service.
fn to_execution(world: &World, decide: impl FnOnce(&ExecutionState) -> Decision) -> Response {
    respond(world.existing().and_then(decide), None)
}

/// Responds to a command that is addressed by run ID.
fn to_run(world: &World, run: RunId, decide: impl FnOnce(&ExecutionState) -> Decision) -> Response {
    respond(
        intake::state_for_run(&world.state, run).and_then(decide),
        None,
    )
}

const SUBMISSIONS: &[Variant<Submission>] = &[
    ("the same request", |world| Some(original(world))),
    ("a different request with the same key", |world| {
        let mut submission = original(world);
        submission.text.push_str(" else");
        Some(submission)
    }),
];

/// Returns the submission that created the execution.
fn original(world: &World) -> Submission {
    let Execution::Valid(state) = &world.state else {
        return submission(Some(draft(&[step("a")])));
    };
    let intent = state.intent.as_ref().clone();
    Submission {
        actor: intent.actor,
        channel_key: intent.channel_key,
        text: intent.text,
        metadata: intent.metadata,
        draft: intent.draft,
        start: intent.start,
        mode: intent.mode,
        deadline_at: intent.deadline_at,
        repeats: intent.repeats,
        epoch: None,
        request_id: None,
        local_client: None,
        local_environment: None,
        cloud_event: None,
        confirmation: intent.confirmation,
        schedule: intent.schedule,
    }
}

fn submit(world: &World, submission: &Submission) -> Response {
    let decision = intake::submit(&world.state, execution_id(), submission, world.time());
    respond(decision, None)
}

const DRAFTS: &[Variant<Value>] = &[
    ("with a draft", |_| Some(draft(&[step("z")]))),
    ("with the last accepted draft", |world| {
        world.events().rev().find_map(|event| match event {
            Event::PlanDrafted(event) => Some(event.draft.clone()),
            _ => None,
        })
    }),
];

fn state_for_own_intent(world: &World) -> Result<&ExecutionState, Rejection> {
    let id = execution_id();
    intake::state_for_intent(&world.state, id, intake::intent_id(id))
}

fn await_plan(world: &World, requested: RequestedPlan) -> Response {
    match state_for_own_intent(world).and_then(|state| intake::plan(state, requested)) {
        Ok(Some(_)) => Response::Same,
        Ok(None) => Response::Waits(Service::Planner),
        Err(rejection) => Response::Rejected(rejection),
    }
}

fn compile(world: &World) -> Response {
    await_plan(world, RequestedPlan::Recorded)
}

fn compile_other_intent(world: &World) -> Response {
    let state = intake::state_for_intent(&world.state, execution_id(), IntentId::of(Uuid::nil()));
    respond(state.map(|_| Vec::new()), None)
}

fn offer(world: &World, draft: &Value) -> Response {
    let state = match state_for_own_intent(world) {
        Ok(state) => state,
        Err(rejection) => return Response::Rejected(rejection),
    };
    if intake::planner_will_continue(state) {
        return Response::Waits(Service::Planner);
    }
    match intake::submit_draft(
        state,
        intake::Proposal::new(draft, Some("llm")),
        &actor("bot"),
        world.time(),
    ) {
        Ok(events) if events.is_empty() => await_plan(
            world,
            RequestedPlan::Of(intake::Proposal::new(draft, None).id(state.id)),
        ),
        decision => respond(decision, None),
    }
}

const PLANS: &[Variant<PlanId>] = &[
    ("the execution's plan", |world| Some(world.plan_id())),
    ("a different plan", |_| Some(PlanId::of(Uuid::nil()))),
];

fn verify(world: &World, plan: &PlanId) -> Response {
    let decide = |state| intake::verify(state, *plan, &actor("sam"), world.time());
    respond(world.existing().and_then(decide), Some(Service::Verifier))
}

const STARTS: &[Variant<(PlanId, Mode)>] = &[
    ("in the intent's mode, or without a mode", |world| {
        Some((world.plan_id(), intent_mode(world)))
    }),
    ("in a stricter mode", |world| match intent_mode(world) {
        Mode::Autonomous => Some((world.plan_id(), Mode::Assist)),
        Mode::Assist => Some((world.plan_id(), Mode::Observe)),
        Mode::Observe => None,
    }),
    ("in a less strict mode", |world| match intent_mode(world) {
        Mode::Autonomous => None,
        Mode::Assist => Some((world.plan_id(), Mode::Autonomous)),
        Mode::Observe => Some((world.plan_id(), Mode::Assist)),
    }),
    ("a different plan", |world| {
        Some((PlanId::of(Uuid::nil()), intent_mode(world)))
    }),
];

fn intent_mode(world: &World) -> Mode {
    let state = world.state.valid_state();
    state.map_or(Mode::Autonomous, |state| state.intent.mode)
}

fn start(world: &World, &(plan, mode): &(PlanId, Mode)) -> Response {
    let decide = |state| intake::start(state, plan, Some(mode), &actor("sam"), world.time());
    let stage = world.state.valid_state().map(|state| &state.stage);
    let awaited = matches!(stage, Some(Stage::Verified(_))).then_some(Service::Executor);
    respond(world.existing().and_then(decide), awaited)
}

const AS_STANDING: &str = "as a standing approval, outside a task";
const WITH_PLAN_HASH: &str = "with the plan's hash";
const BY_REQUESTER: Variant<Ballot> = ("by the requester", |_| Some(ballot("a", "sam")));
const INELIGIBLE: Variant<Ballot> = ("by an ineligible user", |_| Some(ballot("a", "eve")));
const UNKNOWN_STEP: Variant<Ballot> = ("for an unknown step", |_| Some(ballot("z", "bob")));
const OTHER_INPUTS: Variant<Ballot> = ("with a different inputs digest", |_| {
    Some(Ballot {
        inputs_digest: Some(Digest::of(b"other inputs")),
        ..ballot("a", "bob")
    })
});

const APPROVALS: &[Variant<Ballot>] = &[
    ("by an eligible approver", |_| Some(ballot("a", "bob"))),
    (WITH_PLAN_HASH, |world| {
        world.plan_hash().map(|_| world.informed_ballot("a", "bob"))
    }),
    ("by an approver who already approved", |world| {
        let block = world.find_step("a")?.block.as_ref()?;
        Some(ballot("a", block.votes.keys().next()?.as_str()))
    }),
    BY_REQUESTER,
    INELIGIBLE,
    ("with a different plan hash", |_| {
        Some(Ballot {
            plan_hash: Some(Digest::of(b"another plan")),
            ..ballot("a", "bob")
        })
    }),
    OTHER_INPUTS,
    (AS_STANDING, |_| {
        Some(Ballot {
            standing: Some(contracts::task::StandingRequest::default()),
            ..ballot("a", "bob")
        })
    }),
    ("with a different block ID", |_| {
        Some(Ballot {
            block: Some(BlockId::of(Uuid::nil())),
            ..ballot("a", "bob")
        })
    }),
    UNKNOWN_STEP,
];

const CORRECTIONS: &[Variant<Ballot>] = &[
    ("by an approver", |_| Some(ballot("a", "bob"))),
    BY_REQUESTER,
    INELIGIBLE,
    OTHER_INPUTS,
    UNKNOWN_STEP,
];

fn approve(world: &World, ballot: &Ballot) -> Response {
    to_execution(world, |state| {
        intake::approve(state, ballot, None, world.time())
    })
}

fn reject(world: &World, ballot: &Ballot) -> Response {
    to_execution(world, |state| {
        intake::reject(state, ballot, "no", world.time())
    })
}

fn correct(world: &World, ballot: &Ballot) -> Response {
    respond(world.correct(ballot, &json!({ "value": 2 })), None)
}

fn cancel(world: &World) -> Response {
    to_execution(world, |state| {
        intake::cancel(state, &actor("ann"), None, world.time())
    })
}

const RUNS: &[Variant<RunId>] = &[
    ("the current or last run", World::run_id),
    ("an earlier run", earlier_run),
    ("an unknown run", |_| Some(unknown_run())),
];

fn earlier_run(world: &World) -> Option<RunId> {
    let mut run = world.run_id().filter(|last| last.number > 1)?;
    run.number -= 1;
    Some(run)
}

fn unknown_run() -> RunId {
    RunId {
        execution: execution_id(),
        number: 99,
    }
}

fn pause(world: &World, run: &RunId) -> Response {
    to_run(world, *run, |state| {
        intake::pause(state, *run, &actor("ann"), None, world.time())
    })
}

fn resume(world: &World, run: &RunId) -> Response {
    to_run(world, *run, |state| {
        intake::resume(state, *run, &actor("ann"), world.time())
    })
}

fn retry(world: &World, run: &RunId) -> Response {
    to_run(world, *run, |state| {
        intake::retry(state, *run, &[], &actor("ann"), None, world.time())
    })
}

fn abort(world: &World, run: &RunId) -> Response {
    to_run(world, *run, |state| {
        intake::cancel_run(state, *run, &actor("ann"), None, world.time())
    })
}

fn signal(world: &World, data: u8) -> Response {
    respond(world.signal("go", Some(&json!(data)), "ann"), None)
}

fn signal_twice(world: &World) -> Response {
    let mut world = world.clone();
    if let Response::Appends(events) = signal(&world, 1) {
        world.store_all(events);
    }
    signal(&world, 2)
}

fn answer_question(world: &World) -> Response {
    to_execution(world, |state| {
        domain::execution::questions::answer(
            state,
            &"q1".parse().unwrap(),
            None,
            &actor("sam"),
            &domain::catalogue::Catalogue::default(),
            world.time(),
        )
    })
}

fn comment(world: &World) -> Response {
    to_execution(world, |state| {
        intake::comment(state, "more", &actor("ann"), world.time())
    })
}

fn report_caller(world: &World, caller: CallerState) -> Response {
    to_execution(world, |state| {
        intake::report_caller(state, (caller, None), &actor("sam"), world.time())
    })
}

const RESOLUTIONS: &[Variant<ResolutionRequest>] = &[
    ("as done", |_| Some(resolution(Resolution::Done))),
    ("as not done", |_| Some(resolution(Resolution::NotDone))),
    ("as a step to repeat", |_| {
        Some(resolution(Resolution::Retry))
    }),
    ("as done, by the requester", |_| {
        Some(ResolutionRequest {
            by: actor("sam"),
            ..resolution(Resolution::Done)
        })
    }),
    ("as done, for an earlier run", |world| {
        earlier_run(world).map(done_in)
    }),
    ("as done, for an unknown run", |_| {
        Some(done_in(unknown_run()))
    }),
    ("for an unknown step", |_| {
        Some(ResolutionRequest {
            step: "z".parse().unwrap(),
            ..resolution(Resolution::Done)
        })
    }),
];

fn resolution(resolution: Resolution) -> ResolutionRequest {
    ResolutionRequest {
        output: (resolution == Resolution::Done).then(|| json!({})),
        ..resolution_request("a", resolution, "ann")
    }
}

fn done_in(run: RunId) -> ResolutionRequest {
    ResolutionRequest {
        run: Some(run),
        ..resolution(Resolution::Done)
    }
}

fn resolve(world: &World, request: &ResolutionRequest) -> Response {
    respond(world.resolve_and_resume(request), None)
}

const REPORTS: &[Variant<Report>] = &[
    ("as completed", |world| {
        latest_report(world, Ok(Value::Null))
    }),
    ("as failed", |world| {
        latest_report(world, Err(reported_failure()))
    }),
    ("with an unknown token", |_| Some(forged_report("a"))),
    ("for an unknown step", |_| Some(forged_report("z"))),
];

/// Returns `None` if the step never started, because no token exists in that case.
fn latest_report(world: &World, result: ReportedResult) -> Option<Report> {
    let step = world.find_step("a")?;
    Some(Report {
        token_hash: *step.tokens.get(&step.attempts)?,
        ..report_for("a", step.attempts, result)
    })
}

fn forged_report(step: &str) -> Report {
    Report {
        token_hash: Digest::of(b"another"),
        ..report_for(step, 1, Ok(Value::Null))
    }
}

fn report(world: &World, report: &Report) -> Response {
    to_execution(world, |state| intake::report(state, report, world.time()))
}
