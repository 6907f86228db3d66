//! Random execution histories, with inputs in any order and three executors.

use contracts::{
    event::Event,
    events::intake::Resolution,
    ids::EventId,
    plan::{Mode, Start},
};
use domain::execution::{
    Stage, Step, StepState,
    attempt_outcome::{Failure, Outcome},
    intake::{self, Ballot, Decision, Retry, RetryChanges, Submission},
    waits,
};
use proptest::{
    collection::vec,
    prelude::*,
    sample::select,
    test_runner::{Config, RngSeed},
};
use serde_json::{Value, json};
use uuid::Uuid;

use super::{
    HOUR, Input, MINUTE, SECOND, World, actor, after, assist, at, attempt_result, autonomous,
    blocked, bound, compensable, draft, failure, paused, process, registry, resolution_request,
    resumed, retried, step, submission, submitted, wait,
};

/// One randomly generated action in the history of an execution.
#[derive(Debug, Clone)]
pub enum Stimulus {
    Planner,
    Verifier,
    Executor(u128, Wake),
    /// The step, the number of attempts before its latest one (0 is the latest), and the outcome.
    Result(usize, u32, AttemptEnd),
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
    /// The signal that step `c` of the last plan waits for.
    Signal,
    Comment,
    /// A correction of a step that is waiting for approval.
    Correct(usize),
    RetryFrom(usize),
}

const HOLDS: [&str; 2] = ["all", "skill:ops"];

#[derive(Debug, Clone, Copy)]
pub enum Wake {
    LastEvent,
    Timer,
    Of(usize),
}

#[derive(Debug, Clone, Copy)]
pub enum AttemptEnd {
    Success,
    Retryable,
    Permanent,
}

#[derive(Debug, Clone)]
pub struct Setup {
    pub plan: usize,
    pub draft_comes_later: bool,
    pub start: Start,
    pub mode: Mode,
    pub deadline: Option<i64>,
    /// Whether the execution runs as far as it can before the first action.
    pub settled: bool,
}

const STEPS: [&str; 6] = ["a", "b", "c", "d", "a-undo", "b-undo"];

fn without_backoff(id: &str) -> Value {
    let mut step = step(id);
    step["retry"] = json!({ "maxAttempts": 3, "backoffMs": 0, "backoffMsMax": 0 });
    step
}

/// Plans of different shapes. The second-to-last one does not compile.
fn plans() -> Vec<Value> {
    vec![
        draft(&[step("a"), step("b")]),
        draft(&[
            without_backoff("a"),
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
            super::retrying("a", 3),
            after("b", &["a"]),
            after("c", &["a"]),
            after("d", &["b", "c"]),
        ]),
        draft(&[
            wait("a", MINUTE),
            wait("b", MINUTE),
            without_backoff("c"),
            after("d", &["a", "b"]),
        ]),
        draft(&[after("a", &["b"]), after("b", &["a"])]),
        draft(&[
            compensable("a"),
            compensable("b"),
            json!({ "id": "c", "uses": "core.signal/wait", "with": { "name": "go", "withinMs": HOUR } }),
            after("d", &["a", "c"]),
        ]),
    ]
}

/// Uses a fixed seed, so that every machine runs the same cases.
pub fn config(cases: u32, seed: u64) -> Config {
    Config {
        cases,
        rng_seed: RngSeed::Fixed(seed),
        failure_persistence: None,
        ..Config::default()
    }
}

pub fn setup() -> impl Strategy<Value = Setup> {
    (
        select(vec![0, 1, 1, 2, 2, 3, 3, 4, 4, 5, 6, 6]),
        prop::bool::weighted(0.2),
        select(vec![Start::Auto, Start::Auto, Start::Auto, Start::Manual]),
        prop_oneof![8 => Just(Mode::Autonomous), 2 => Just(Mode::Assist), 1 => Just(Mode::Observe)],
        prop::option::weighted(0.2, select(vec![MINUTE, 2 * HOUR])),
        prop::bool::weighted(0.7),
    )
        .prop_map(
            |(plan, draft_comes_later, start, mode, deadline, settled)| Setup {
                plan,
                draft_comes_later,
                start,
                mode,
                deadline,
                settled,
            },
        )
}

pub fn stimuli() -> impl Strategy<Value = Vec<Stimulus>> {
    vec(stimulus(), 1..60)
}

fn stimulus() -> impl Strategy<Value = Stimulus> {
    let process = 1..4_u128;
    let wake = prop_oneof![
        3 => Just(Wake::LastEvent),
        2 => Just(Wake::Timer),
        2 => (0..6_usize).prop_map(Wake::Of),
    ];
    let end = prop_oneof![
        5 => Just(AttemptEnd::Success),
        2 => Just(AttemptEnd::Retryable),
        1 => Just(AttemptEnd::Permanent),
    ];
    let voter = select(vec!["ann", "bob", "sam", "eve"]);
    prop_oneof![
        6 => Just(Stimulus::Planner),
        10 => Just(Stimulus::Verifier),
        20 => (process, wake).prop_map(|(process, wake)| Stimulus::Executor(process, wake)),
        14 => (0..6_usize, 0..2_u32, end)
            .prop_map(|(step, back, outcome)| Stimulus::Result(step, back, outcome)),
        10 => (0..6_usize, voter.clone()).prop_map(|(step, by)| Stimulus::Approve(step, by)),
        1 => (0..6_usize, voter).prop_map(|(step, by)| Stimulus::Reject(step, by)),
        1 => Just(Stimulus::Cancel),
        1 => Just(Stimulus::Pause),
        2 => Just(Stimulus::Resume),
        3 => Just(Stimulus::Retry),
        3 => (0..6_usize, select(vec![Resolution::Done, Resolution::NotDone, Resolution::Retry]))
            .prop_map(|(step, resolution)| Stimulus::Resolve(step, resolution)),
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
        2 => prop::bool::weighted(0.7)
            .prop_map(|is_signal| if is_signal { Stimulus::Signal } else { Stimulus::Comment }),
        4 => (0..6_usize, any::<bool>()).prop_map(|(step, corrects)| {
            if corrects { Stimulus::Correct(step) } else { Stimulus::RetryFrom(step) }
        }),
    ]
}

pub fn begin(setup: &Setup) -> World {
    let draft = plans().remove(setup.plan);
    let submission = Submission {
        start: setup.start,
        mode: setup.mode,
        deadline_at: setup.deadline.map(at),
        ..submission((!setup.draft_comes_later).then_some(draft))
    };
    let world = submitted(submission)
        .with_verdict("b", assist())
        .with_policy_verdict("other", "b", assist().quorum(2))
        .with_policy_verdict("other", "c", assist())
        .with_policy_verdict("strict", "a", assist().high())
        .with_policy_verdict("strict", "b", assist().quorum(2))
        .with_policy_verdict("strict", "d", assist())
        .with_policy_verdict("harsh", "b", autonomous())
        .with_policy_verdict("harsh", "c", blocked());
    if setup.settled { settle(world) } else { world }
}

/// Applies an action, and checks each resulting decision.
pub fn apply(world: World, stimulus: &Stimulus) -> World {
    let input = match stimulus {
        Stimulus::Planner => Input::Planner,
        Stimulus::Verifier => Input::Verifier,
        Stimulus::Executor(number, wake) => match wake_up(&world, *wake) {
            Some(wake) => Input::Executor(process(*number), wake),
            None => return world,
        },
        Stimulus::Result(step, back, outcome) => {
            let id = pick(&world, *step, Step::in_flight);
            let attempt = attempts(&world, id).saturating_sub(*back);
            attempt_result(id, attempt, outcome_of(*outcome))
        }
        Stimulus::Approve(step, by) => Input::Approve(ballot(&world, *step, by)),
        Stimulus::Reject(step, by) => Input::Reject(ballot(&world, *step, by)),
        Stimulus::Cancel => Input::Cancel("sam"),
        Stimulus::Offer(plan) => Input::Offer(plans().remove(*plan)),
        Stimulus::Start(mode) => Input::Start(*mode),
        Stimulus::Verify => Input::Verify,
        Stimulus::Pause if may_pause(&world, false) => return paused(world),
        Stimulus::Resume if may_pause(&world, true) => return resumed(world),
        Stimulus::Retry if may_retry(&world) => return retried(world),
        _ => return apply_unchecked(world, stimulus),
    };
    decide_until_idle(world, &input)
}

/// Applies an action that is not an [`Input`]. A rejected command changes nothing.
fn apply_unchecked(mut world: World, stimulus: &Stimulus) -> World {
    match stimulus {
        Stimulus::Wait(ms) => world.now += ms,
        Stimulus::Activate(name) => world.registry.activate(name),
        Stimulus::Disable => world.registry.disable("ops", None),
        Stimulus::Install => world.registry.install("ops", "1.0.0", &registry::ops()),
        Stimulus::Hold(scope) => world.registry.hold(scope),
        Stimulus::Lift(scope) => world.registry.lift(scope),
        _ => world.store_all(decide_command(&world, stimulus).unwrap_or_default()),
    }
    world
}

fn decide_command(world: &World, stimulus: &Stimulus) -> Decision {
    let state = world.execution();
    match *stimulus {
        Stimulus::Resolve(step, resolution) => resolve(world, step, resolution),
        Stimulus::Signal => world.signal("go", None, "sam"),
        Stimulus::Comment => intake::comment(state, "it is urgent", &actor("sam"), world.time()),
        Stimulus::Correct(step) => {
            world.correct(&ballot(world, step, "bob"), &json!({ "value": 7 }))
        }
        Stimulus::RetryFrom(step) => retry_from(world, step),
        _ => Ok(Vec::new()),
    }
}

/// Repeats a step and all steps that completed after it.
fn retry_from(world: &World, step: usize) -> Decision {
    let Some(run) = world.run_id() else {
        return Ok(Vec::new());
    };
    let (by, all) = (actor("ann"), STEPS.map(|id| id.parse().unwrap()));
    let request = Retry {
        run,
        confirm: &all,
        by: &by,
        reason: None,
    };
    let changes = RetryChanges {
        from: all.get(step).cloned(),
        ..RetryChanges::default()
    };
    let (now, catalogue) = (world.time(), &world.registry.catalogue);
    intake::retry_with_changes(world.execution(), &request, &changes, catalogue, now)
}

/// Decides `input` repeatedly until no more events result. Each decision is also interrupted after every event, and
/// must then resume with exactly the remaining events.
fn decide_until_idle(mut world: World, input: &Input) -> World {
    let is_service = matches!(
        input,
        Input::Planner | Input::Verifier | Input::Executor(..)
    );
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
            world.execution();
        }
        rounds += 1;
        assert!(rounds < 100, "{input:?} never stops producing events");
        if !is_service {
            let again = world.decide(input).unwrap_or_default();
            assert_eq!(again, [], "{input:?} again");
            break;
        }
    }
    let timers = match input {
        Input::Planner => waits::planner_timers(&world.state),
        Input::Executor(..) => {
            // No other process has anything to do either.
            let unrelated = EventId::of(Uuid::from_u128(0xdead));
            assert_eq!(world.drive(process(9), unrelated), []);
            world.waits()
        }
        _ => Vec::new(),
    };
    for timer in timers {
        assert!(
            timer.due > world.time(),
            "{input:?} left a due timer: {timer:?}"
        );
    }
    world
}

/// Returns a ballot for a blocked step, or for any step if none is blocked.
fn ballot(world: &World, index: usize, by: &str) -> Ballot {
    let step = pick(world, index, |step| step.open_block().is_some());
    world.informed_ballot(step, by)
}

/// Picks a step that satisfies `predicate`, or any step if none does.
fn pick(world: &World, index: usize, predicate: impl Fn(&Step) -> bool) -> &'static str {
    let satisfies = |id: &&&str| world.find_step(id).is_some_and(&predicate);
    let mut matching = STEPS.iter().filter(satisfies);
    let number = matching.clone().count().max(1);
    matching.nth(index % number).unwrap_or(&STEPS[index])
}

fn wake_up(world: &World, wake: Wake) -> Option<EventId> {
    match wake {
        Wake::LastEvent => Some(world.last_event()),
        Wake::Timer => Some(EventId::of(Uuid::from_u128(
            0xff00 + world.log.len() as u128,
        ))),
        Wake::Of(step) => (attempts(world, STEPS[step]) > 0).then(|| world.wake_of(STEPS[step])),
    }
}

fn attempts(world: &World, id: &str) -> u32 {
    world.find_step(id).map_or(0, |step| step.attempts)
}

fn outcome_of(end: AttemptEnd) -> Outcome {
    match end {
        AttemptEnd::Success => Outcome::completed(json!({ "value": 1 })),
        AttemptEnd::Retryable => Outcome::Failed(failure("BROKEN")),
        AttemptEnd::Permanent => Outcome::Failed(Failure {
            retryable: false,
            ..failure("BROKEN")
        }),
    }
}

fn may_pause(world: &World, is_paused: bool) -> bool {
    let state = world.execution();
    match &state.stage {
        Stage::Running(run) => state.stop.is_none() && run.paused == is_paused,
        _ => false,
    }
}

/// Resolves a step, if any step can be resolved.
fn resolve(world: &World, index: usize, resolution: Resolution) -> Decision {
    let step = pick(world, index, Step::may_be_resolved);
    let mut request = resolution_request(step, resolution, "ann");
    request.output = request.output.map(|_| json!({ "value": 1 }));
    let catalogue = &world.registry.catalogue;
    // Only the resolution may be rejected, never the resume that follows it.
    intake::resolve(world.execution(), &request, catalogue, world.time())?;
    Ok(world.resolve_and_resume(&request).unwrap())
}

fn may_retry(world: &World) -> bool {
    match &world.execution().stage {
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
        for stimulus in [
            Stimulus::Planner,
            Stimulus::Verifier,
            Stimulus::Executor(1, Wake::Timer),
        ] {
            world = apply(world, &stimulus);
        }
        if world.log.len() == before {
            return world;
        }
    }
}

/// Checks that an idle execution has finished or is still waiting for something.
pub fn assert_not_stuck(world: &World) {
    let state = world.execution();
    let waits = world.waits().len() + waits::planner_timers(&world.state).len();
    let in_flight = state.run().is_some_and(domain::execution::Run::in_flight);
    let is_paused = state.run().is_some_and(|run| run.paused);
    let is_held = waits::hold_recheck_at(&world.state, world.time()).is_some();
    assert!(
        state.is_finished() || waits > 0 || in_flight || is_paused || is_held,
        "the execution is stuck: {:#?}",
        state.stage
    );
}

/// Supplies everything that the execution waits for, until it finishes.
pub fn finish(mut world: World) -> World {
    for _ in 0..40 {
        world = settle(world);
        assert_not_stuck(&world);
        if world.execution().is_finished() {
            return world;
        }
        world = apply(world, &Stimulus::Resume);
        for scope in HOLDS {
            world = apply(world, &Stimulus::Lift(scope));
        }
        for (index, id) in STEPS.iter().enumerate() {
            world = apply(world, &Stimulus::Approve(index, "ann"));
            world = apply(world, &Stimulus::Approve(index, "bob"));
            let state = world.find_step(id).map(|step| &step.state);
            let is_started = matches!(state, Some(StepState::Started(_)));
            let timer = format!("elapsed-{id}");
            if is_started && world.waits().iter().all(|wait| wait.kind.key() != timer) {
                world = apply(world, &Stimulus::Result(index, 0, AttemptEnd::Success));
            }
        }
        world = apply(world, &Stimulus::Offer(0));
        world = apply(world, &Stimulus::Start(None));
        world.now += 10 * MINUTE;
    }
    panic!(
        "the execution never finishes: {:#?}",
        world.execution().stage
    );
}

impl World {
    fn append(&mut self, input: &Input, event: Event) {
        let (writer, cause) = self.author(input);
        self.store(event, writer, cause);
    }
}
