//! Given-when-then helpers: given a history, when an input arrives, then these events follow.
//!
//! A [`World`] is one execution and everything that its decisions read. Its events are sealed as they are in the
//! log, so IDs, hashes, timestamps and versions are real. The test sets its verdicts.

pub mod actors;
mod commands;
mod control;
mod descriptions;
pub mod fake_verifier;
pub mod histories;
mod other_samples;
mod queries;
pub mod registry;
pub mod samples;
mod scenarios;
pub mod states;

use std::collections::BTreeSet;

pub use actors::{DAY, HOUR, MINUTE, SECOND, actor, at, elapsed_ms, process, workspace};
pub use commands::{ReportedResult, report_for, reported_failure, resolution_request};
use contracts::{
    bundle::Bundle,
    canonical::Digest,
    envelope::Envelope,
    event::{Event, Service},
    events::executor::EffectOutcome,
    ids::{EventId, ExecutionId, Incarnation, StepId},
    plan::{Mode, Start, Status},
    record::{Cause, Head, RecordedEvent, seal},
    subject::AggregateId,
    time::Timestamp,
};
pub use control::{DEADLINE, paused, resumed, retried, with_deadline};
pub use descriptions::describe;
use domain::execution::{
    Execution, ExecutionState, Step,
    attempt_outcome::{self, Failure, Outcome},
    intake::{self, Ballot, Submission},
    planning,
    running::{self, Context},
    verification::{self, Basis, VerifierTask},
    waits::{self, Wait},
};
pub use fake_verifier::{FakeVerdict, assist, autonomous, blocked, rule};
pub use queries::payload;
pub use registry::{Registry, codes_and_paths, describe_findings, policy};
pub use scenarios::{
    given_awaiting_draft, given_awaiting_start, given_bank, given_blocked, given_in_mode,
    given_manual, given_running,
};
use serde_json::{Value, json};
use uuid::Uuid;

/// An input to the execution.
#[derive(Debug, Clone)]
pub enum Input {
    Submit(Box<Submission>),
    Offer(Value),
    Verify,
    Start(Option<Mode>),
    Approve(Ballot),
    Reject(Ballot),
    Cancel(&'static str),
    Planner,
    Verifier,
    /// A delivery to an executor, which advances the execution until it produces no more events.
    Executor(Incarnation, EventId),
    /// The result of an attempt, as its executor receives it.
    Result(StepId, u32, Outcome),
}

#[derive(Clone)]
pub struct World {
    /// Whether every concurrency limit has no free slot.
    pub limits_are_full: bool,
    pub registry: Registry,
    pub verifier: fake_verifier::FakeVerifier,
    pub now: i64,
    pub log: Vec<RecordedEvent>,
    pub envelopes: Vec<Envelope>,
    pub state: Execution,
    /// Whether executors have lost track of their own attempts.
    attempts_lost: bool,
    /// Whether the timers of all running attempts have fired.
    overdue: bool,
    last: Option<Input>,
    result: Result<Vec<String>, String>,
}

pub fn execution_id() -> ExecutionId {
    ExecutionId::of(Uuid::from_u128(0x0190_0000_0000_7000_8000_0000_0000_0001))
}

pub fn submission(draft: Option<Value>) -> Submission {
    Submission {
        actor: actor("sam"),
        channel_key: None,
        text: "do it".to_owned(),
        metadata: None,
        draft,
        start: Start::Auto,
        mode: Mode::Autonomous,
        deadline_at: None,
        repeats: None,
        epoch: None,
        request_id: None,
        local_client: None,
        local_environment: None,
        cloud_event: None,
        confirmation: None,
        schedule: None,
    }
}

/// A draft with these steps.
pub fn draft(steps: &[Value]) -> Value {
    json!({ "steps": steps })
}

/// A step that accepts any input and has one attempt.
pub fn step(id: &str) -> Value {
    json!({ "id": id, "uses": "ops/act", "retry": { "maxAttempts": 1 } })
}

/// Returns the object with these fields added or replaced.
pub fn with_fields(mut object: Value, fields: &Value) -> Value {
    for (name, value) in fields.as_object().unwrap() {
        object[name] = value.clone();
    }
    object
}

/// A step with additional fields.
pub fn step_with(id: &str, fields: &Value) -> Value {
    with_fields(step(id), fields)
}

/// A step that is compensated by `ops/act`.
pub fn compensable(id: &str) -> Value {
    step_with(id, &json!({ "compensate": { "uses": "ops/act" } }))
}

pub fn after(id: &str, needs: &[&str]) -> Value {
    step_with(id, &json!({ "needs": needs }))
}

/// A step whose input is the output of another.
pub fn bound(id: &str, from: &str) -> Value {
    let value = json!({ "$from": format!("/steps/{from}/output/value") });
    step_with(id, &json!({ "with": { "value": value } }))
}

pub fn retrying(id: &str, attempts: u32) -> Value {
    let mut step = step(id);
    step["retry"] = json!({ "maxAttempts": attempts, "backoffMs": 1000, "backoffMsMax": 8000 });
    step
}

pub fn wait(id: &str, ms: i64) -> Value {
    json!({ "id": id, "uses": "core.wait/wait", "with": { "ms": ms } })
}

/// Returns a world in which an intent with these steps was received.
pub fn given(steps: &[Value]) -> World {
    submitted(submission(Some(draft(steps))))
}

pub fn submitted(submission: Submission) -> World {
    World::empty()
        .when(Input::Submit(Box::new(submission)))
        .then(["intent.received"])
}

impl World {
    pub fn empty() -> Self {
        Self {
            limits_are_full: false,
            registry: Registry::standard(),
            verifier: fake_verifier::FakeVerifier::default(),
            now: 0,
            log: Vec::new(),
            envelopes: Vec::new(),
            state: Execution::NeverReceived,
            attempts_lost: false,
            overdue: false,
            last: None,
            result: Ok(Vec::new()),
        }
    }

    pub fn execution(&self) -> &ExecutionState {
        match &self.state {
            Execution::Valid(state) => state,
            Execution::NeverReceived => panic!("no intent was received"),
            Execution::Corrupt(corruption) => panic!("{corruption}"),
        }
    }

    pub fn step(&self, id: &str) -> &Step {
        self.find_step(id).expect("the run has this step")
    }

    /// Returns the ID of the last event, for use as a wake-up.
    pub fn last_event(&self) -> EventId {
        self.log.last().expect("the log is not empty").id()
    }

    /// Returns the wake-up that started the step's latest attempt.
    pub fn wake_of(&self, id: &str) -> EventId {
        let mut log = self.log.iter().rev();
        let started = log.find_map(|recorded| match &recorded.event {
            Event::StepStarted(event) if event.step_id.as_str() == id => {
                recorded.attributes.causation
            }
            _ => None,
        });
        started.expect("the step was started")
    }

    pub fn waits(&self) -> Vec<Wait> {
        waits::executor_timers(&self.state, &self.registry.catalogue)
    }

    /// Sets the clock, in milliseconds since the start of the test.
    pub fn at(mut self, now: i64) -> Self {
        assert!(now >= self.now, "time must not move backward");
        self.now = now;
        self
    }

    /// Sets the verdict for a step under the named policy.
    pub fn with_policy_verdict(mut self, name: &str, step: &str, verdict: FakeVerdict) -> Self {
        self.verifier.set(policy(name), step, verdict);
        self
    }

    /// Activates a bundle, under which `step` has this verdict.
    pub fn under_bundle(mut self, bundle: Bundle, step: &str, verdict: FakeVerdict) -> Self {
        self.verifier.set(bundle.hash().unwrap(), step, verdict);
        self.catalogue(|registry| registry.activate_bundle(bundle))
    }

    pub fn with_verdict(self, step: &str, verdict: FakeVerdict) -> Self {
        self.with_policy_verdict("base", step, verdict)
    }

    pub fn catalogue(mut self, change: impl FnOnce(&mut Registry)) -> Self {
        change(&mut self.registry);
        self
    }

    pub fn planned(self) -> Self {
        self.when(Input::Planner).then(["compiled"])
    }

    /// Compiles and evaluates the plan, whatever the verdict.
    pub fn evaluated(self) -> Self {
        self.planned().when(Input::Verifier)
    }

    /// Compiles and evaluates the plan, and delivers it to the first executor.
    pub fn started(self) -> Self {
        self.evaluated().when_woken(1)
    }

    pub fn when(mut self, input: Input) -> Self {
        self.result = self
            .apply(&input)
            .map(|events| events.iter().map(describe).collect());
        self.last = Some(input);
        self
    }

    /// Simulates a failure that makes executors lose track of their own attempts.
    pub fn with_lost_attempts(mut self) -> Self {
        self.attempts_lost = true;
        self
    }

    /// Fires the timer of every running attempt.
    pub fn overdue(mut self) -> Self {
        self.overdue = true;
        self
    }

    /// Delivers the last event to an executor for the first time.
    pub fn when_woken(self, number: u128) -> Self {
        let wake = self.last_event();
        self.when(Input::Executor(process(number), wake))
    }

    /// Delivers a timer to an executor.
    pub fn when_timer(self, number: u128) -> Self {
        let wake = EventId::of(Uuid::from_u128(
            0xff00 + u128::from(self.now.unsigned_abs()),
        ));
        self.when(Input::Executor(process(number), wake))
    }

    /// Redelivers the wake-up that started a step.
    pub fn when_delivered(self, number: u128, step: &str) -> Self {
        let wake = self.wake_of(step);
        self.when(Input::Executor(process(number), wake))
    }

    pub fn when_offered(self, steps: &[Value]) -> Self {
        self.when(Input::Offer(draft(steps)))
    }

    /// Cancels the execution as its requester.
    pub fn when_cancelled(self) -> Self {
        self.when(Input::Cancel("sam"))
    }

    pub fn when_approved(self, step: &str, by: &str) -> Self {
        self.when(Input::Approve(ballot(step, by)))
    }

    pub fn when_rejected(self, step: &str, by: &str) -> Self {
        self.when(Input::Reject(ballot(step, by)))
    }

    /// Completes the latest attempt of a step.
    pub fn when_succeeded(self, step: &str) -> Self {
        let attempt = self.step(step).attempts;
        self.when(succeeded(step, attempt))
    }

    /// Fails the latest attempt of a step with a retryable error.
    pub fn when_failed(self, step: &str) -> Self {
        let attempt = self.step(step).attempts;
        self.when(failed(step, attempt))
    }

    /// Repeats the last input, as a redelivery or a client retry would.
    pub fn again(self) -> Self {
        let input = self.last.clone().expect("there is a previous input");
        self.when(input)
    }

    #[track_caller]
    pub fn then<const N: usize>(self, expected: [&str; N]) -> Self {
        let events = self
            .result
            .as_ref()
            .map(|events| events.iter().map(String::as_str).collect());
        assert_eq!(events, Ok(expected.to_vec()));
        self
    }

    #[track_caller]
    pub fn then_nothing(self) -> Self {
        self.then([])
    }

    /// Checks that repeating the last input produces no events.
    #[track_caller]
    pub fn then_idempotent(self) -> Self {
        self.again().then_nothing()
    }

    #[track_caller]
    pub fn then_rejected(self, code: &str) -> Self {
        assert_eq!(self.result, Err(code.to_owned()));
        self
    }

    #[track_caller]
    pub fn has_status(self, status: Status) -> Self {
        assert_eq!(self.state.status(), Some(status));
        self
    }

    /// Decides `input` and stores the resulting events.
    fn apply(&mut self, input: &Input) -> Result<Vec<Event>, String> {
        let mut stored = Vec::new();
        loop {
            let events = self.decide(input)?;
            let (writer, cause) = self.author(input);
            for event in &events {
                self.store(event.clone(), writer, cause);
            }
            let is_done = events.is_empty() || !matches!(input, Input::Executor(..));
            stored.extend(events);
            if is_done {
                return Ok(stored);
            }
            assert!(
                stored.len() < 200,
                "the executor never becomes idle: {:?}",
                self.result
            );
        }
    }

    fn author(&self, input: &Input) -> (Service, Option<EventId>) {
        match input {
            Input::Planner => (Service::Planner, Some(self.last_event())),
            Input::Verifier => (Service::Verifier, Some(self.last_event())),
            Input::Result(step, ..) => (Service::Executor, Some(self.wake_of(step.as_str()))),
            Input::Executor(_, wake) => (Service::Executor, Some(*wake)),
            _ => (Service::Intake, None),
        }
    }

    /// Makes one decision without storing it.
    pub fn decide(&self, input: &Input) -> Result<Vec<Event>, String> {
        let (now, plan) = (self.time(), self.plan_id());
        let state = || self.existing().map_err(|it| it.code().to_owned());
        let decision = match input {
            Input::Submit(submission) => {
                intake::submit(&self.state, execution_id(), submission, now)
            }
            Input::Offer(draft) => intake::submit_draft(
                state()?,
                intake::Proposal::new(draft, Some("llm")),
                &actor("bot"),
                now,
            ),
            Input::Verify => intake::verify(state()?, plan, &actor("sam"), now),
            Input::Start(mode) => intake::start(state()?, plan, *mode, &actor("sam"), now),
            Input::Approve(ballot) => intake::approve(state()?, ballot, None, now),
            Input::Reject(ballot) => intake::reject(state()?, ballot, "no", now),
            Input::Cancel(by) => intake::cancel(state()?, &actor(by), None, now),
            Input::Planner => Ok(planning::decide(&self.state, &self.registry.catalogue, now)),
            Input::Verifier => Ok(self.verify(now)),
            Input::Executor(owner, wake) => Ok(self.drive(*owner, *wake)),
            Input::Result(step, attempt, outcome) => {
                return attempt_outcome::finish_attempt(&self.state, step, *attempt, outcome, now)
                    .map(|event| vec![event])
                    .map_err(|error| format!("{error:?}"));
            }
        };
        decision.map_err(|rejection| rejection.code().to_owned())
    }

    fn verify(&self, now: Timestamp) -> Vec<Event> {
        let policy = self.registry.catalogue.policy_version(&workspace());
        let basis = Basis {
            policy_version: policy,
            engine_version: "test",
            catalogue: self.registry.catalogue.sequence(),
        };
        match verification::pending_task(&self.state) {
            VerifierTask::Plan(compiled) => {
                let result = self.verifier.plan(policy, &compiled.plan);
                verification::plan_verified(self.execution(), compiled, result, &basis, now)
            }
            VerifierTask::Reject(evaluated) => vec![verification::plan_rejected(
                self.execution(),
                &evaluated.compiled,
                &evaluated.verdict,
                now,
            )],
            VerifierTask::Steps(proposed) => proposed
                .iter()
                .map(|proposed| {
                    let verdict = self.verifier.step(policy, proposed.step, true);
                    let state = self.execution();
                    let mut facts = proposed.planned.clone();
                    facts.requires_approval = proposed.requires_approval(state.rules);
                    let counts = BTreeSet::new();
                    verification::step_judged(state, proposed, facts, verdict, counts, &basis, now)
                })
                .collect(),
            VerifierTask::Idle => Vec::new(),
        }
    }

    /// Returns the next decision of an executor.
    pub fn drive(&self, owner: Incarnation, wake: EventId) -> Vec<Event> {
        let head = self.state.head().map_or(at(self.now), |head| head.time);
        running::drive(
            &self.state,
            &Context {
                now: at(self.now).max(head),
                owner,
                fresh_triggers: &BTreeSet::from([wake]),
                in_flight: &|_, _| !self.attempts_lost,
                overdue: &|_, _| self.overdue,
                catalogue: &self.registry.catalogue,
                has_capacity: &|_, limit| {
                    !self.limits_are_full
                        || contracts::concurrency::ConcurrencyLimit::BUILT_IN.contains(&limit)
                },
                earlier_call: &|_| None,
                session: &|_| None,
                token_hash: &|step, attempt| token_hash(step.as_str(), attempt),
            },
        )
    }

    /// Stores the events of an intake command.
    pub fn store_all(&mut self, events: Vec<Event>) {
        for event in events {
            self.store(event, Service::Intake, None);
        }
    }

    /// Seals an event as the next one in the log, and folds it.
    pub fn store(&mut self, event: Event, writer: Service, cause: Option<EventId>) {
        let aggregate = AggregateId::execution(workspace(), execution_id());
        let head = self.log.last().map(RecordedEvent::head);
        let cause = Cause {
            id: cause,
            ..Cause::default()
        };
        let now = self.time();
        let sealed = seal(&aggregate, head.as_ref(), event, writer, &cause, now);
        let (envelope, recorded) = sealed.unwrap();
        let state = std::mem::replace(&mut self.state, Execution::NeverReceived);
        self.state = state.evolve(&recorded);
        if let Some(run) = self.state.valid_state().and_then(|it| it.run()) {
            run.check_agenda();
        }
        self.log.push(recorded);
        self.envelopes.push(envelope);
    }
}

pub fn ballot(step: &str, by: &str) -> Ballot {
    Ballot {
        standing: None,
        step: step.parse().unwrap(),
        block: None,
        by: actor(by),
        plan_hash: None,
        inputs_digest: None,
    }
}

pub fn succeeded(step: &str, attempt: u32) -> Input {
    attempt_result(step, attempt, Outcome::completed(json!({ "value": step })))
}

pub fn failed(step: &str, attempt: u32) -> Input {
    attempt_result(step, attempt, Outcome::Failed(failure("BROKEN")))
}

/// The result of an attempt that timed out.
pub fn timed_out(step: &str, attempt: u32) -> Input {
    attempt_result(step, attempt, Outcome::Failed(Failure::timed_out()))
}

pub fn attempt_result(step: &str, attempt: u32, outcome: Outcome) -> Input {
    Input::Result(step.parse().unwrap(), attempt, outcome)
}

/// A retryable failure of a call that had no effect.
pub fn failure(code: &str) -> Failure {
    Failure {
        message: None,
        retryable: true,
        ..Failure::permanent(code, "", EffectOutcome::NotDone)
    }
}

/// Returns the hash of the token that executors issue for an attempt.
fn token_hash(step: &str, attempt: u32) -> Digest {
    Digest::of(format!("{step} {attempt}").as_bytes())
}

/// Seals an event that has no cause, as the successor of `head`.
pub fn sealed(
    aggregate: &AggregateId,
    head: Option<Head>,
    event: Event,
    time: Timestamp,
) -> RecordedEvent {
    let (writer, cause) = (event.name().writers()[0], Cause::default());
    let sealed = seal(aggregate, head.as_ref(), event, writer, &cause, time);
    sealed.unwrap().1
}
