//! Random execution histories, with inputs in any order and three executors.

use contracts::{
    event::{Event, Service},
    events::intake::Resolution,
    ids::{EventId, StepId},
    plan::{Mode, Start},
};
use domain::execution::{
    Stage, Step, StepState,
    attempt_outcome::{Failure, Outcome},
    intake::{self, Ballot, ResolutionRequest, Retry, RetryChanges, Submission},
    waits,
};
use proptest::{collection::vec, prelude::*, sample::select};
use serde_json::{Value, json};
use uuid::Uuid;

use super::{
    HOUR, Input, MINUTE, SECOND, World, after, assist, at, autonomous, blocked, bound, draft,
    paused, process, resumed, retried, shop, step, submission, submitted, wait, who,
};

/// One randomly generated action in the history of an execution.
#[derive(Debug, Clone)]
pub enum Stimulus {
    Planner,
    Verifier,
    Executor(u128, Wake),
    Result {
        step: usize,
        /// The number of attempts before the latest one; 0 is the latest.
        back: u32,
        outcome: End,
    },
    Approve(usize, &'static str),
    Reject(usize, &'static str),
    Cancel,
    Pause,
    Resume,
    Retry,
    Resolve(usize, Resolution),
    Offer(usize),
    Start(Option<Mode>),
    Verify,
    Wait(i64),
    Activate(&'static str),
    Disable,
    Install,
    Hold(&'static str),
    Lift(&'static str),
    /// The signal that step `c` of the last plan waits for, or a comment.
    Tell(bool),
    /// A correction of a step that is waiting for approval, or a retry from a step.
    Change(usize, bool),
}

const HOLDS: [&str; 2] = ["all", "skill:ops"];

#[derive(Debug, Clone, Copy)]
pub enum Wake {
    LastEvent,
    Timer,
    Of(usize),
}

#[derive(Debug, Clone, Copy)]
pub enum End {
    Success,
    Passing,
    Final,
}

#[derive(Debug, Clone)]
pub struct Beginning {
    pub plan: usize,
    pub draft_comes_later: bool,
    pub start: Start,
    pub mode: Mode,
    pub deadline: Option<i64>,
    /// Whether the execution runs as far as it can before the first action.
    pub settled: bool,
}

const STEPS: [&str; 6] = ["a", "b", "c", "d", "a-undo", "b-undo"];

fn at_once(id: &str) -> Value {
    let mut step = step(id);
    step["retry"] = json!({ "maxAttempts": 3, "backoffMs": 0, "backoffMsMax": 0 });
    step
}

/// A step that is compensated by `ops/act`.
fn undone(id: &str) -> Value {
    let mut step = step(id);
    step["compensate"] = json!({ "uses": "ops/act" });
    step
}

/// Plans of different shapes. The second-to-last one does not compile.
fn plans() -> Vec<Value> {
    vec![
        draft(&[step("a"), step("b")]),
        draft(&[
            at_once("a"),
            after("b", &["a"]),
            wait("c", 0),
            wait("d", MINUTE),
        ]),
        draft(&[
            step("a"),
            bound("b", "a"),
            wait("c", 10 * SECOND),
            after("d", &["c"]),
        ]),
        draft(&[
            super::tried("a", 3),
            after("b", &["a"]),
            after("c", &["a"]),
            after("d", &["b", "c"]),
        ]),
        draft(&[
            wait("a", MINUTE),
            wait("b", MINUTE),
            at_once("c"),
            after("d", &["a", "b"]),
        ]),
        draft(&[after("a", &["b"]), after("b", &["a"])]),
        draft(&[
            undone("a"),
            undone("b"),
            json!({ "id": "c", "uses": "core.signal/wait", "with": { "name": "go", "withinMs": HOUR } }),
            after("d", &["a", "c"]),
        ]),
    ]
}

pub fn beginning() -> impl Strategy<Value = Beginning> {
    (
        select(vec![0, 1, 1, 2, 2, 3, 3, 4, 4, 5, 6, 6]),
        prop::bool::weighted(0.2),
        select(vec![Start::Auto, Start::Auto, Start::Auto, Start::Manual]),
        prop_oneof![8 => Just(Mode::Autonomous), 2 => Just(Mode::Assist), 1 => Just(Mode::Observe)],
        prop::option::weighted(0.2, select(vec![MINUTE, 2 * HOUR])),
        prop::bool::weighted(0.7),
    )
        .prop_map(
            |(plan, draft_comes_later, start, mode, deadline, settled)| Beginning {
                plan,
                draft_comes_later,
                start,
                mode,
                deadline,
                settled,
            },
        )
}

pub fn happenings() -> impl Strategy<Value = Vec<Stimulus>> {
    vec(happening(), 1..60)
}

fn happening() -> impl Strategy<Value = Stimulus> {
    let process = 1..4_u128;
    let wake = prop_oneof![
        3 => Just(Wake::LastEvent),
        2 => Just(Wake::Timer),
        2 => (0..6_usize).prop_map(Wake::Of),
    ];
    let end = prop_oneof![
        5 => Just(End::Success),
        2 => Just(End::Passing),
        1 => Just(End::Final),
    ];
    let voter = select(vec!["ann", "bob", "sam", "eve"]);
    prop_oneof![
        6 => Just(Stimulus::Planner),
        10 => Just(Stimulus::Verifier),
        20 => (process, wake).prop_map(|(process, wake)| Stimulus::Executor(process, wake)),
        14 => (0..6_usize, 0..2_u32, end)
            .prop_map(|(step, back, outcome)| Stimulus::Result { step, back, outcome }),
        10 => (0..6_usize, voter.clone()).prop_map(|(step, by)| Stimulus::Approve(step, by)),
        1 => (0..6_usize, voter).prop_map(|(step, by)| Stimulus::Reject(step, by)),
        1 => Just(Stimulus::Cancel),
        1 => Just(Stimulus::Pause),
        2 => Just(Stimulus::Resume),
        3 => Just(Stimulus::Retry),
        3 => (0..6_usize, select(vec![Resolution::Done, Resolution::NotDone, Resolution::Retry]))
            .prop_map(|(step, said)| Stimulus::Resolve(step, said)),
        3 => (0..7_usize).prop_map(Stimulus::Offer),
        2 => select(vec![None, Some(Mode::Assist), Some(Mode::Autonomous)])
            .prop_map(Stimulus::Start),
        1 => Just(Stimulus::Verify),
        5 => select(vec![SECOND, 31 * SECOND, 31 * SECOND, HOUR]).prop_map(Stimulus::Wait),
        2 => select(vec!["base", "other", "strict", "harsh"]).prop_map(Stimulus::Activate),
        1 => Just(Stimulus::Disable),
        2 => Just(Stimulus::Install),
        1 => select(HOLDS.to_vec()).prop_map(Stimulus::Hold),
        2 => select(HOLDS.to_vec()).prop_map(Stimulus::Lift),
        2 => prop::bool::weighted(0.7).prop_map(Stimulus::Tell),
        4 => (0..6_usize, any::<bool>()).prop_map(|(step, is_vote)| Stimulus::Change(step, is_vote)),
    ]
}

pub fn begin(beginning: &Beginning) -> World {
    let draft = plans().remove(beginning.plan);
    let submission = Submission {
        start: beginning.start,
        mode: beginning.mode,
        deadline_at: beginning.deadline.map(at),
        ..submission((!beginning.draft_comes_later).then_some(draft))
    };
    let world = submitted(submission)
        .says("b", assist())
        .policy_says("other", "b", assist().quorum(2))
        .policy_says("other", "c", assist())
        .policy_says("strict", "a", assist().high())
        .policy_says("strict", "b", assist().quorum(2))
        .policy_says("strict", "d", assist())
        .policy_says("harsh", "b", autonomous())
        .policy_says("harsh", "c", blocked());
    if beginning.settled {
        settle(world)
    } else {
        world
    }
}

/// Applies an action, and checks each resulting decision.
pub fn happen(mut world: World, happening: &Stimulus) -> World {
    let input = match happening {
        Stimulus::Planner => Input::Planner,
        Stimulus::Verifier => Input::Verifier,
        Stimulus::Executor(number, wake) => match wake_up(&world, *wake) {
            Some(wake) => Input::Executor(process(*number), wake),
            None => return world,
        },
        Stimulus::Result {
            step,
            back,
            outcome,
        } => {
            let id: StepId = pick(&world, *step, Step::in_flight).parse().unwrap();
            let attempts = attempts(&world, &id);
            Input::Result(id, attempts.saturating_sub(*back), outcome_of(*outcome))
        }
        Stimulus::Approve(step, by) => {
            Input::Approve(ballot(&world, pick(&world, *step, is_blocked), by))
        }
        Stimulus::Reject(step, by) => {
            Input::Reject(ballot(&world, pick(&world, *step, is_blocked), by))
        }
        Stimulus::Cancel => Input::Cancel("sam"),
        Stimulus::Offer(plan) => Input::Offer(plans().remove(*plan)),
        Stimulus::Start(mode) => Input::Start(*mode),
        Stimulus::Verify => Input::Verify,
        Stimulus::Pause => {
            return if may_pause(&world, false) {
                paused(world)
            } else {
                world
            };
        }
        Stimulus::Resume => {
            return if may_pause(&world, true) {
                resumed(world)
            } else {
                world
            };
        }
        Stimulus::Retry => {
            return if may_retry(&world) {
                retried(world)
            } else {
                world
            };
        }
        Stimulus::Resolve(step, said) => return resolved(world, *step, *said),
        Stimulus::Tell(is_signal) => return told(world, *is_signal),
        Stimulus::Change(step, true) => return corrected(world, *step),
        Stimulus::Change(step, false) => return retried_from(world, *step),
        Stimulus::Wait(ms) => {
            world.now += ms;
            return world;
        }
        Stimulus::Activate(name) => {
            world.shop.activate(name);
            return world;
        }
        Stimulus::Disable => {
            world.shop.disable("ops", None);
            return world;
        }
        Stimulus::Install => {
            world.shop.install("ops", "1.0.0", &shop::ops());
            return world;
        }
        Stimulus::Hold(scope) => {
            world.shop.hold(scope);
            return world;
        }
        Stimulus::Lift(scope) => {
            world.shop.lift(scope);
            return world;
        }
    };
    decide_to_rest(world, &input)
}

fn corrected(mut world: World, step: usize) -> World {
    let ballot = ballot(&world, pick(&world, step, is_blocked), "bob");
    let (inputs, catalogue) = (json!({ "value": 7 }), &world.shop.catalogue);
    let now = at(world.now);
    let decided = intake::correct(world.known(), &ballot, &inputs, "less", catalogue, now);
    for event in decided.unwrap_or_default() {
        world.store(event, Service::Intake, None);
    }
    world
}

/// Repeats a step and all steps that completed after it.
fn retried_from(mut world: World, step: usize) -> World {
    let Some(run) = world.known().run_id() else {
        return world;
    };
    let (by, all) = (who("ann"), STEPS.map(|id| id.parse().unwrap()));
    let asked = Retry {
        run,
        confirm: &all,
        by: &by,
        reason: None,
    };
    let changes = RetryChanges {
        from: all.get(step).cloned(),
        ..RetryChanges::default()
    };
    let (now, catalogue) = (at(world.now), &world.shop.catalogue);
    let decided = intake::retry_with_changes(world.known(), &asked, &changes, catalogue, now);
    for event in decided.unwrap_or_default() {
        world.store(event, Service::Intake, None);
    }
    world
}

fn told(mut world: World, is_signal: bool) -> World {
    let (known, by, now) = (world.known(), who("sam"), at(world.now));
    let decided = if is_signal {
        intake::signal(known, &"go".parse().unwrap(), None, &by, now)
    } else {
        intake::comment(known, "it is urgent", &by, now)
    };
    for event in decided.unwrap_or_default() {
        world.store(event, Service::Intake, None);
    }
    world
}

/// Decides `input` repeatedly until no more events result. Each decision is also interrupted after every event, and
/// must then resume with exactly the remaining events.
fn decide_to_rest(mut world: World, input: &Input) -> World {
    let mut rounds = 0;
    loop {
        let events = world.decide(input).unwrap_or_default();
        if events.is_empty() {
            break;
        }
        for cut in 1..events.len() {
            let mut prefix = world.clone();
            for event in &events[..cut] {
                prefix.append(input, event.clone());
            }
            let rest = prefix.decide(input).unwrap_or_default();
            assert_eq!(rest, events[cut..], "after {cut} of {events:#?}");
        }
        for event in events {
            world.append(input, event);
            world.known();
        }
        rounds += 1;
        assert!(rounds < 100, "{input:?} never stops producing events");
        let once = match input {
            Input::Planner | Input::Verifier | Input::Executor(..) => false,
            Input::Submit(_)
            | Input::Offer(_)
            | Input::Verify
            | Input::Start(_)
            | Input::Approve(_)
            | Input::Reject(_)
            | Input::Cancel(_)
            | Input::Result(..) => true,
        };
        if once {
            let again = world.decide(input).unwrap_or_default();
            assert_eq!(again, [], "{input:?} again");
            break;
        }
    }
    match input {
        Input::Planner => {
            for wait in waits::planner_timers(&world.state) {
                assert!(
                    wait.due > at(world.now),
                    "the planner left a due timer: {wait:?}"
                );
            }
        }
        Input::Executor(..) => {
            for wait in world.waits() {
                assert!(
                    wait.due > at(world.now),
                    "an executor left a due timer: {wait:?}"
                );
            }
            // No other process has anything to do either.
            let nobody = EventId::of(Uuid::from_u128(0xdead));
            assert_eq!(world.drive(process(9), nobody), []);
        }
        Input::Verifier
        | Input::Submit(_)
        | Input::Offer(_)
        | Input::Verify
        | Input::Start(_)
        | Input::Approve(_)
        | Input::Reject(_)
        | Input::Cancel(_)
        | Input::Result(..) => {}
    }
    world
}

fn is_blocked(step: &Step) -> bool {
    step.open_block().is_some()
}

/// Picks a step that satisfies `so`, or any step if none does.
fn pick(world: &World, index: usize, so: impl Fn(&Step) -> bool) -> &'static str {
    let steps = world.known().steps();
    let mut fitting = STEPS.iter().filter(|id| {
        let step = steps.and_then(|steps| steps.get(&id.parse().unwrap()));
        step.is_some_and(&so)
    });
    let number = fitting.clone().count().max(1);
    fitting.nth(index % number).unwrap_or(&STEPS[index])
}

fn wake_up(world: &World, wake: Wake) -> Option<EventId> {
    match wake {
        Wake::LastEvent => Some(world.last_event()),
        Wake::Timer => Some(EventId::of(Uuid::from_u128(
            0xff00 + world.log.len() as u128,
        ))),
        Wake::Of(step) => {
            let id: StepId = STEPS[step].parse().unwrap();
            (attempts(world, &id) > 0).then(|| world.wake_of(STEPS[step]))
        }
    }
}

fn attempts(world: &World, id: &StepId) -> u32 {
    let steps = world.known().steps();
    steps
        .and_then(|steps| steps.get(id))
        .map_or(0, |step| step.attempts)
}

fn outcome_of(end: End) -> Outcome {
    let failure = |retryable| {
        Outcome::Failed(Failure {
            code: "BROKEN".to_owned(),
            message: None,
            retryable,
            outcome: contracts::events::executor::EffectOutcome::NotDone,
            unsent: false,
            unavailable: None,
            native: None,
        })
    };
    match end {
        End::Success => Outcome::completed(json!({ "value": 1 })),
        End::Passing => failure(true),
        End::Final => failure(false),
    }
}

fn ballot(world: &World, step: &str, by: &str) -> Ballot {
    Ballot {
        plan_hash: world
            .known()
            .compiled()
            .map(|compiled| compiled.deterministic_hash),
        by: who(by),
        ..super::ballot(step, by)
    }
}

fn may_pause(world: &World, is_paused: bool) -> bool {
    let known = world.known();
    match &known.stage {
        Stage::Running(run) => known.stop.is_none() && run.paused == is_paused,
        _ => false,
    }
}

/// Resolves a step, if any step can be resolved.
fn resolved(mut world: World, step: usize, resolution: Resolution) -> World {
    let answer = ResolutionRequest {
        step: pick(&world, step, Step::may_be_resolved).parse().unwrap(),
        run: None,
        resolution,
        output: (resolution == Resolution::Done).then(|| json!({ "value": 1 })),
        by: who("ann"),
        reason: "seen".to_owned(),
    };
    let now = at(world.now);
    let said = intake::resolve(world.known(), &answer, &world.shop.catalogue, now);
    for event in said.unwrap_or_default() {
        let run = world.known().run_id().unwrap();
        world.store(event, Service::Intake, None);
        for event in
            intake::resume_after_resolution(world.known(), run, &answer.by, "seen", now).unwrap()
        {
            world.store(event, Service::Intake, None);
        }
    }
    world
}

fn may_retry(world: &World) -> bool {
    match &world.known().stage {
        Stage::Failed {
            stop,
            run: Some(run),
            ..
        } => stop.code.may_retry() && !run.has_compensated(),
        _ => false,
    }
}

/// Runs the planner, the verifier and an executor until all are idle.
pub fn settle(mut world: World) -> World {
    loop {
        let before = world.log.len();
        for happening in [
            Stimulus::Planner,
            Stimulus::Verifier,
            Stimulus::Executor(1, Wake::Timer),
        ] {
            world = happen(world, &happening);
        }
        if world.log.len() == before {
            return world;
        }
    }
}

/// Checks that an idle execution has finished or is still waiting for something.
pub fn assert_not_stuck(world: &World) {
    let known = world.known();
    let waits = world.waits().len() + waits::planner_timers(&world.state).len();
    let in_flight = known.run().is_some_and(domain::execution::Run::in_flight);
    let is_paused = known.run().is_some_and(|run| run.paused);
    let is_held = waits::hold_recheck_at(&world.state, at(world.now)).is_some();
    assert!(
        known.is_finished() || waits > 0 || in_flight || is_paused || is_held,
        "the execution is stuck: {:#?}",
        known.stage
    );
}

/// Supplies everything that the execution waits for, until it finishes.
pub fn finish(mut world: World) -> World {
    for _ in 0..40 {
        world = settle(world);
        assert_not_stuck(&world);
        if world.known().is_finished() {
            return world;
        }
        world = happen(world, &Stimulus::Resume);
        for scope in HOLDS {
            world = happen(world, &Stimulus::Lift(scope));
        }
        for (index, id) in STEPS.iter().enumerate() {
            world = happen(world, &Stimulus::Approve(index, "ann"));
            world = happen(world, &Stimulus::Approve(index, "bob"));
            let id: StepId = id.parse().unwrap();
            let started = world
                .known()
                .steps()
                .and_then(|steps| steps.get(&id))
                .is_some_and(|step| matches!(step.state, StepState::Started(_)));
            if started
                && world
                    .waits()
                    .iter()
                    .all(|wait| wait.kind.key() != format!("elapsed-{id}"))
            {
                let outcome = End::Success;
                world = happen(
                    world,
                    &Stimulus::Result {
                        step: index,
                        back: 0,
                        outcome,
                    },
                );
            }
        }
        world = happen(world, &Stimulus::Offer(0));
        world = happen(world, &Stimulus::Start(None));
        world.now += 10 * MINUTE;
    }
    panic!("the execution never finishes: {:#?}", world.known().stage);
}

impl World {
    fn append(&mut self, input: &Input, event: Event) {
        let (writer, cause) = self.author(input);
        self.store(event, writer, cause);
    }
}

/// Returns whether the service with this source may write the event. Intake writes retries, pauses
/// and resumes.
pub fn may_write(event: &Event, source: &str) -> bool {
    event
        .name()
        .writers()
        .iter()
        .any(|service: &Service| service.source() == source)
}
