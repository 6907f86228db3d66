//! Every command that a caller can send to an execution, in every variant that has distinct responses.

use contracts::{
    canonical::Digest,
    event::{Event, Service},
    events::intake::{CallerState, Resolution},
    ids::{BlockId, IntentId, PlanId, RunId},
    plan::Mode,
    registry::OperationName,
};
use domain::execution::{
    Execution, ExecutionState, Stage,
    intake::{
        self, Ballot, Decision, Rejection, Report, ReportedFailure, RequestedPlan,
        ResolutionRequest as Said, Submission,
    },
};
use serde_json::{Value, json};
use uuid::Uuid;

use super::super::kit::{World, at, ballot, draft, execution_id, step, submission, who};

#[derive(Debug, Clone, PartialEq)]
pub enum Answer {
    Appends(Vec<Event>),
    /// Nothing is appended, because the request is already recorded.
    Same,
    /// Nothing is appended, because this service is about to record the outcome.
    Waits(Service),
    Refused(Rejection),
    /// The request is impossible in this state.
    NoSuchThing,
}

type Of = fn(&World) -> Answer;

pub struct Ask {
    pub operation: OperationName,
    pub how: &'static str,
    pub of: Of,
}

pub fn asks() -> Vec<Ask> {
    use OperationName::{
        ExecutionAbort, ExecutionApprove, ExecutionCallerReport, ExecutionCancel, ExecutionComment,
        ExecutionCorrect, ExecutionPause, ExecutionReject, ExecutionResolve, ExecutionResume,
        ExecutionRetry, ExecutionShutdown, ExecutionSignal, ExecutionStart, IntentSubmit,
        PlanCompile, PlanVerify, StepReport,
    };
    let list: [(OperationName, &[(&'static str, Of)]); 18] = [
        (
            IntentSubmit,
            &[
                ("the same request", |world| submit(world, |_| ())),
                ("a different request with the same key", |world| {
                    submit(world, |submission| submission.text.push_str(" else"))
                }),
            ],
        ),
        (
            PlanCompile,
            &[
                ("without a draft", compile),
                ("with a draft", |world| offer(world, &draft(&[step("z")]))),
                ("with the last accepted draft", |world| {
                    match last_draft(world) {
                        Some(draft) => offer(world, draft),
                        None => Answer::NoSuchThing,
                    }
                }),
                ("with a different intent ID", |world| {
                    let other = IntentId::of(Uuid::nil());
                    let known = intake::state_for_intent(&world.state, execution_id(), other);
                    answered(known.map(|_| Vec::new()), None)
                }),
            ],
        ),
        (
            PlanVerify,
            &[
                ("the execution's plan", |world| {
                    verify(world, plan_of(world))
                }),
                ("a different plan", |world| {
                    verify(world, PlanId::of(Uuid::nil()))
                }),
            ],
        ),
        (
            ExecutionStart,
            &[
                ("in the intent's mode, or without a mode", |world| {
                    start(world, plan_of(world), Some(mode_of(world)))
                }),
                ("in a stricter mode", |world| {
                    let stricter = match mode_of(world) {
                        Mode::Autonomous => Some(Mode::Assist),
                        Mode::Assist => Some(Mode::Observe),
                        Mode::Observe => None,
                    };
                    start(world, plan_of(world), stricter)
                }),
                ("in a less strict mode", |world| {
                    let looser = match mode_of(world) {
                        Mode::Autonomous => None,
                        Mode::Assist => Some(Mode::Autonomous),
                        Mode::Observe => Some(Mode::Assist),
                    };
                    start(world, plan_of(world), looser)
                }),
                ("a different plan", |world| {
                    start(world, PlanId::of(Uuid::nil()), Some(mode_of(world)))
                }),
            ],
        ),
        (
            ExecutionApprove,
            &[
                ("by an eligible approver", |world| {
                    approve(world, &ballot("a", "bob"))
                }),
                ("with the plan's hash", |world| {
                    let plan_hash = compiled_hash(world);
                    plan_hash.map_or(Answer::NoSuchThing, |_| {
                        let ballot = ballot("a", "bob");
                        approve(
                            world,
                            &Ballot {
                                plan_hash,
                                ..ballot
                            },
                        )
                    })
                }),
                ("by an approver who already approved", |world| {
                    earlier(world).map_or(Answer::NoSuchThing, |vote| approve(world, &vote))
                }),
                ("by the requester", |world| {
                    approve(world, &ballot("a", "sam"))
                }),
                ("by an ineligible user", |world| {
                    approve(world, &ballot("a", "eve"))
                }),
                ("with a different plan hash", |world| {
                    approve(world, &of_another_plan())
                }),
                ("with a different inputs digest", |world| {
                    approve(world, &of_other_inputs())
                }),
                ("with a different block ID", |world| {
                    approve(world, &of_another_block())
                }),
                ("for an unknown step", |world| {
                    approve(world, &ballot("z", "bob"))
                }),
            ],
        ),
        (
            ExecutionReject,
            &[
                ("by an eligible approver", |world| {
                    reject(world, &ballot("a", "bob"))
                }),
                ("by an approver who already approved", |world| {
                    earlier(world).map_or(Answer::NoSuchThing, |vote| reject(world, &vote))
                }),
                ("by the requester", |world| {
                    reject(world, &ballot("a", "sam"))
                }),
                ("by an ineligible user", |world| {
                    reject(world, &ballot("a", "eve"))
                }),
                ("with a different plan hash", |world| {
                    reject(world, &of_another_plan())
                }),
                ("with a different inputs digest", |world| {
                    reject(world, &of_other_inputs())
                }),
                ("with a different block ID", |world| {
                    reject(world, &of_another_block())
                }),
                ("for an unknown step", |world| {
                    reject(world, &ballot("z", "bob"))
                }),
            ],
        ),
        (
            ExecutionCancel,
            &[("by anyone with the grant", |world| {
                let decision = existing(world)
                    .and_then(|known| intake::cancel(known, &who("ann"), None, now(world)));
                answered(decision, None)
            })],
        ),
        (
            ExecutionPause,
            &[
                (LAST_RUN, |world| of_run(world, last_run(world), pause)),
                (EARLIER_RUN, |world| {
                    of_run(world, earlier_run(world), pause)
                }),
                (NO_RUN, |world| of_run(world, Some(no_run()), pause)),
            ],
        ),
        (
            ExecutionResume,
            &[
                (LAST_RUN, |world| of_run(world, last_run(world), resume)),
                (EARLIER_RUN, |world| {
                    of_run(world, earlier_run(world), resume)
                }),
                (NO_RUN, |world| of_run(world, Some(no_run()), resume)),
            ],
        ),
        (
            ExecutionRetry,
            &[
                (LAST_RUN, |world| of_run(world, last_run(world), retry)),
                (EARLIER_RUN, |world| {
                    of_run(world, earlier_run(world), retry)
                }),
                (NO_RUN, |world| of_run(world, Some(no_run()), retry)),
            ],
        ),
        (
            ExecutionCorrect,
            &[
                ("by an approver", |world| {
                    correct(world, &ballot("a", "bob"))
                }),
                ("by the requester", |world| {
                    correct(world, &ballot("a", "sam"))
                }),
                ("by an ineligible user", |world| {
                    correct(world, &ballot("a", "eve"))
                }),
                ("with a different inputs digest", |world| {
                    correct(world, &of_other_inputs())
                }),
                ("for an unknown step", |world| {
                    correct(world, &ballot("z", "bob"))
                }),
            ],
        ),
        (
            ExecutionSignal,
            &[
                ("for the first time", |world| {
                    answered(signal(world, 1), None)
                }),
                ("repeated with different data", |world| {
                    let mut world = world.clone();
                    for event in signal(&world, 1).unwrap_or_default() {
                        world.store(event, Service::Intake, None);
                    }
                    answered(signal(&world, 2), None)
                }),
            ],
        ),
        (
            ExecutionComment,
            &[("by anyone", |world| {
                let decide = |known| intake::comment(known, "more", &who("ann"), now(world));
                answered(existing(world).and_then(decide), None)
            })],
        ),
        (
            ExecutionCallerReport,
            &[
                ("as disconnected", |world| {
                    caller(world, CallerState::Disconnected)
                }),
                ("as collected", |world| {
                    caller(world, CallerState::Collected)
                }),
            ],
        ),
        (
            ExecutionResolve,
            &[
                ("as done", |world| resolve(world, &said(Resolution::Done))),
                ("as not done", |world| {
                    resolve(world, &said(Resolution::NotDone))
                }),
                ("as a step to repeat", |world| {
                    resolve(world, &said(Resolution::Retry))
                }),
                ("as done, by the requester", |world| {
                    let by = who("sam");
                    let said = said(Resolution::Done);
                    resolve(world, &Said { by, ..said })
                }),
                ("as done, for an earlier run", |world| {
                    let said = said(Resolution::Done);
                    match earlier_run(world) {
                        Some(run) => {
                            let run = Some(run);
                            resolve(world, &Said { run, ..said })
                        }
                        None => Answer::NoSuchThing,
                    }
                }),
                ("as done, for an unknown run", |world| {
                    let run = Some(no_run());
                    let said = said(Resolution::Done);
                    resolve(world, &Said { run, ..said })
                }),
                ("for an unknown step", |world| {
                    let step = "z".parse().unwrap();
                    let said = said(Resolution::Done);
                    resolve(world, &Said { step, ..said })
                }),
            ],
        ),
        (
            ExecutionAbort,
            &[
                (LAST_RUN, |world| of_run(world, last_run(world), abort)),
                (EARLIER_RUN, |world| {
                    of_run(world, earlier_run(world), abort)
                }),
                (NO_RUN, |world| of_run(world, Some(no_run()), abort)),
            ],
        ),
        (
            ExecutionShutdown,
            &[
                (LAST_RUN, |world| of_run(world, last_run(world), abort)),
                (EARLIER_RUN, |world| {
                    of_run(world, earlier_run(world), abort)
                }),
                (NO_RUN, |world| of_run(world, Some(no_run()), abort)),
            ],
        ),
        (
            StepReport,
            &[
                ("as completed", |world| {
                    report(world, "a", last_token(world), Ok(Value::Null))
                }),
                ("as failed", |world| {
                    report(world, "a", last_token(world), Err(broken()))
                }),
                ("with an unknown token", |world| {
                    report(world, "a", Some(Digest::of(b"another")), Ok(Value::Null))
                }),
                ("for an unknown step", |world| {
                    report(world, "z", Some(Digest::of(b"another")), Ok(Value::Null))
                }),
            ],
        ),
    ];
    list.into_iter()
        .flat_map(|(operation, ways)| {
            ways.iter()
                .map(move |&(how, of)| Ask { operation, how, of })
        })
        .collect()
}

const LAST_RUN: &str = "the current or last run";
const EARLIER_RUN: &str = "an earlier run";
const NO_RUN: &str = "an unknown run";

type OfRun = fn(&ExecutionState, RunId, contracts::time::Timestamp) -> Decision;

fn pause(known: &ExecutionState, run: RunId, now: contracts::time::Timestamp) -> Decision {
    intake::pause(known, run, &who("ann"), None, now)
}

fn resume(known: &ExecutionState, run: RunId, now: contracts::time::Timestamp) -> Decision {
    intake::resume(known, run, &who("ann"), now)
}

fn retry(known: &ExecutionState, run: RunId, now: contracts::time::Timestamp) -> Decision {
    intake::retry(known, run, &[], &who("ann"), None, now)
}

fn abort(known: &ExecutionState, run: RunId, now: contracts::time::Timestamp) -> Decision {
    intake::cancel_run(known, run, &who("ann"), None, now)
}

/// Returns `NoSuchThing` if there is no such run.
fn of_run(world: &World, run: Option<RunId>, ask: OfRun) -> Answer {
    let Some(run) = run else {
        return Answer::NoSuchThing;
    };
    answered(
        intake::state_for_run(&world.state, run).and_then(|known| ask(known, run, now(world))),
        None,
    )
}

fn last_run(world: &World) -> Option<RunId> {
    world.state.valid_state()?.run_id()
}

fn earlier_run(world: &World) -> Option<RunId> {
    let last = last_run(world).filter(|last| last.number > 1)?;
    Some(RunId {
        number: last.number - 1,
        ..last
    })
}

fn no_run() -> RunId {
    RunId {
        execution: execution_id(),
        number: 99,
    }
}

fn now(world: &World) -> contracts::time::Timestamp {
    at(world.now)
}

fn existing(world: &World) -> Result<&ExecutionState, Rejection> {
    intake::require_existing(&world.state, execution_id())
}

fn answered(decision: Decision, awaited: Option<Service>) -> Answer {
    match (decision, awaited) {
        (Err(rejection), _) => Answer::Refused(rejection),
        (Ok(events), _) if !events.is_empty() => Answer::Appends(events),
        (Ok(_), Some(service)) => Answer::Waits(service),
        (Ok(_), None) => Answer::Same,
    }
}

/// Resubmits the request that created the execution, after applying `change`.
fn submit(world: &World, change: impl FnOnce(&mut Submission)) -> Answer {
    let mut submission = match &world.state {
        Execution::Valid(known) => {
            let intent = known.intent.as_ref().clone();
            Submission {
                actor: intent.actor,
                channel_key: intent.channel_key,
                text: intent.text,
                metadata: intent.metadata,
                draft: intent.draft,
                start: intent.start,
                mode: intent.mode,
                deadline_at: intent.deadline_at,
                schedule: intent.schedule,
            }
        }
        Execution::NeverReceived | Execution::Corrupt(_) => submission(Some(draft(&[step("a")]))),
    };
    change(&mut submission);
    let decision = intake::submit(&world.state, execution_id(), &submission, now(world));
    answered(decision, None)
}

fn of_its_intent(world: &World) -> Result<&ExecutionState, Rejection> {
    let id = execution_id();
    intake::state_for_intent(&world.state, id, intake::intent_id(id))
}

fn compile(world: &World) -> Answer {
    match of_its_intent(world).and_then(|known| intake::plan(known, RequestedPlan::Recorded)) {
        Ok(Some(_)) => Answer::Same,
        Ok(None) => Answer::Waits(Service::Planner),
        Err(rejection) => Answer::Refused(rejection),
    }
}

fn last_draft(world: &World) -> Option<&Value> {
    world
        .log
        .iter()
        .rev()
        .find_map(|recorded| match &recorded.event {
            Event::PlanDrafted(event) => Some(&event.draft),
            _ => None,
        })
}

fn offer(world: &World, draft: &Value) -> Answer {
    let known = match of_its_intent(world) {
        Ok(known) => known,
        Err(rejection) => return Answer::Refused(rejection),
    };
    if intake::planner_will_continue(known) {
        return Answer::Waits(Service::Planner);
    }
    match intake::submit_draft(known, draft, Some("llm"), &who("bot"), now(world)) {
        Ok(events) if events.is_empty() => {
            let asked = RequestedPlan::Of(intake::draft_id(known.id, draft));
            match intake::plan(known, asked) {
                Ok(Some(_)) => Answer::Same,
                Ok(None) => Answer::Waits(Service::Planner),
                Err(rejection) => Answer::Refused(rejection),
            }
        }
        decision => answered(decision, None),
    }
}

fn plan_of(world: &World) -> PlanId {
    let compiled = world.state.valid_state().and_then(|known| known.compiled());
    compiled.map_or(PlanId::of(Uuid::nil()), |compiled| compiled.plan_id)
}

fn verify(world: &World, plan: PlanId) -> Answer {
    let decision =
        existing(world).and_then(|known| intake::verify(known, plan, &who("sam"), now(world)));
    answered(decision, Some(Service::Verifier))
}

fn mode_of(world: &World) -> Mode {
    world
        .state
        .valid_state()
        .map_or(Mode::Autonomous, |known| known.intent.mode)
}

/// Returns `NoSuchThing` if there is no such mode.
fn start(world: &World, plan: PlanId, mode: Option<Mode>) -> Answer {
    if mode.is_none() {
        return Answer::NoSuchThing;
    }
    let decision =
        existing(world).and_then(|known| intake::start(known, plan, mode, &who("sam"), now(world)));
    let is_to_come = world
        .state
        .valid_state()
        .is_some_and(|known| matches!(known.stage, Stage::Verified(_)));
    answered(decision, is_to_come.then_some(Service::Executor))
}

fn approve(world: &World, ballot: &Ballot) -> Answer {
    let decision =
        existing(world).and_then(|known| intake::approve(known, ballot, None, now(world)));
    answered(decision, None)
}

fn reject(world: &World, ballot: &Ballot) -> Answer {
    let decision =
        existing(world).and_then(|known| intake::reject(known, ballot, "no", now(world)));
    answered(decision, None)
}

fn said(resolution: Resolution) -> Said {
    Said {
        step: "a".parse().unwrap(),
        run: None,
        resolution,
        output: (resolution == Resolution::Done).then(|| json!({})),
        by: who("ann"),
        reason: "it is in the books".to_owned(),
    }
}

fn correct(world: &World, ballot: &Ballot) -> Answer {
    let (inputs, catalogue) = (json!({ "value": 2 }), &world.shop.catalogue);
    let decide = |known| intake::correct(known, ballot, &inputs, "too much", catalogue, now(world));
    answered(existing(world).and_then(decide), None)
}

fn signal(world: &World, data: u8) -> Decision {
    let (name, data) = ("go".parse().unwrap(), json!(data));
    let known = existing(world)?;
    intake::signal(known, &name, Some(&data), &who("ann"), now(world))
}

/// Resolves a step and resumes the execution, as the intake service does.
fn resolve(world: &World, said: &Said) -> Answer {
    let decision = existing(world)
        .and_then(|known| intake::resolve(known, said, &world.shop.catalogue, now(world)));
    let decision = decision.and_then(|mut events| {
        let Some(run) = last_run(world).filter(|_| !events.is_empty()) else {
            return Ok(events);
        };
        let mut after = world.clone();
        for event in &events {
            after.store(event.clone(), Service::Intake, None);
        }
        let next = intake::resume_after_resolution(
            after.known(),
            run,
            &said.by,
            &said.reason,
            now(world),
        )?;
        events.extend(next);
        Ok(events)
    });
    answered(decision, None)
}

/// Returns `NoSuchThing` if the step never started, because no token exists in that case.
fn report(
    world: &World,
    step: &str,
    token_hash: Option<Digest>,
    result: Result<Value, ReportedFailure>,
) -> Answer {
    let Some(token_hash) = token_hash else {
        return Answer::NoSuchThing;
    };
    let report = Report {
        step: step.parse().unwrap(),
        token_hash,
        by: who("fulfilment"),
        result,
    };
    let decision = existing(world).and_then(|known| intake::report(known, &report, now(world)));
    answered(decision, None)
}

fn broken() -> ReportedFailure {
    ReportedFailure {
        code: None,
        message: None,
        retryable: true,
    }
}

fn last_token(world: &World) -> Option<Digest> {
    let steps = world.state.valid_state()?.steps()?;
    let step = steps.get(&"a".parse().unwrap())?;
    step.tokens.get(&step.attempts).copied()
}

fn compiled_hash(world: &World) -> Option<Digest> {
    let compiled = world.state.valid_state()?.compiled()?;
    Some(compiled.deterministic_hash)
}

/// Returns a second ballot from an approver who has already approved step `a`.
fn earlier(world: &World) -> Option<Ballot> {
    let block = world
        .state
        .valid_state()?
        .steps()?
        .get(&"a".parse().unwrap())?
        .block
        .as_ref()?;
    let voter = block.votes.keys().next()?;
    Some(ballot("a", voter.as_str()))
}

fn of_another_plan() -> Ballot {
    Ballot {
        plan_hash: Some(Digest::of(b"another plan")),
        ..ballot("a", "bob")
    }
}

fn of_other_inputs() -> Ballot {
    Ballot {
        inputs_digest: Some(Digest::of(b"other inputs")),
        ..ballot("a", "bob")
    }
}

fn of_another_block() -> Ballot {
    Ballot {
        block: Some(BlockId::of(Uuid::nil())),
        ..ballot("a", "bob")
    }
}

fn caller(world: &World, state: CallerState) -> Answer {
    let decide = |known| intake::report_caller(known, state, &who("sam"), now(world));
    answered(existing(world).and_then(decide), None)
}
