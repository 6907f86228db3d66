//! An in-process control plane: the deciders of all services, an in-memory log, and a clock that the test controls.

#[path = "deciders/catalogue.rs"]
mod catalogue;
#[path = "deciders/task.rs"]
mod task;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use compiler::skills::{Builtin, EntryPoint};
use contracts::{
    canonical::Digest,
    event::{Event, Service},
    events::executor::StepStarted,
    facts::Actor,
    ids::{EventId, ExecutionId, Incarnation, StepId},
    plan::Status,
    position::StreamId,
    record::{Cause, seal},
    subject::AggregateId,
    time::Timestamp,
};
use domain::{
    catalogue::Catalogue,
    execution::{
        Execution, ExecutionState, StepState,
        attempt_outcome::{self, Outcome},
        intake::{self, Ballot, Submission, SubmissionEndpoint},
        planning,
        running::{self, Context},
        waits,
    },
};
use harness::{log, requests};
use host::aggregate::{self, Aggregate};
use journal::{Aggregates as _, Streams as _, layout::StreamCount, memory::MemoryJournal};
use policy::verifier::{Budgets, MissingBudgets, PolicyEvaluator};
use replay::{Report, Selection, Source};
use serde_json::Value;
pub use testkit::fixtures::{actor, workspace};
use uuid::Uuid;

use crate::{copies::Copy, documents::bundle, worker::Worker};

const START: &str = "2030-06-01T12:00:00Z";

/// The trace context of the caller.
const TRACE: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

pub struct World {
    pub journal: MemoryJournal,
    evaluator: PolicyEvaluator,
    pub catalogue: Catalogue,
    /// The broker's clock.
    now: Timestamp,
    /// The skew of each service's clock, in milliseconds.
    skew: BTreeMap<Service, i64>,
    /// The executor's incarnation.
    owner: Incarnation,
    /// True after a restart, when all timers are redelivered to the new executor.
    restarted: bool,
    /// The event that triggered the current decision.
    trigger: Option<EventId>,
    /// Attempts that the executor has dispatched.
    dispatched: Vec<Arc<StepStarted>>,
    /// Whether the first write of each verdict conflicts, after its budgets and its task were updated.
    pub loses_verdicts: bool,
}

/// The point at which a process pauses after loading its facts.
#[derive(Clone, Copy)]
pub enum Pause {
    BeforeDeciding,
    BeforeAppending,
}

pub fn aggregate_id(id: ExecutionId) -> AggregateId {
    AggregateId::execution(workspace(), id)
}

/// Selects a single execution for replay.
pub fn only(execution: ExecutionId) -> Selection {
    Selection::One {
        workspace: workspace(),
        execution,
    }
}

pub fn ada() -> Actor {
    actor("ada", &["intent.submit"])
}

pub fn grace() -> Actor {
    actor("grace", &["execution.approve"])
}

pub fn step(id: &str) -> StepId {
    id.parse().unwrap()
}

pub fn execution(number: u128) -> ExecutionId {
    ExecutionId::of(Uuid::from_u128(
        0x0198_f3a0_7c1e_7d2a_9b3c_0000_0000_0000 + number,
    ))
}

impl World {
    /// Creates a world in which the default bundle is active and the trusted skill `orders` is installed.
    pub async fn new(streams: u8) -> Self {
        let now: Timestamp = START.parse().unwrap();
        let mut world = Self {
            journal: MemoryJournal::new(StreamCount::try_new(streams).unwrap(), now),
            evaluator: PolicyEvaluator::default(),
            catalogue: Catalogue::empty(),
            now,
            skew: BTreeMap::new(),
            owner: Incarnation::of(Uuid::from_u128(1)),
            restarted: false,
            trigger: None,
            dispatched: Vec::new(),
            loses_verdicts: false,
        };
        world.activate(bundle()).await;
        world.install("1.0.0").await;
        world
    }

    pub async fn export(&self) -> Copy {
        Copy::of(&self.journal).await
    }

    /// Checks that an export of the log replays without differences.
    pub async fn assert_replays(&self) -> Report {
        self.export().await.replay_with_exit_code(0).await
    }

    /// Returns the live log as a replay source.
    pub fn source(&self) -> Source {
        Source::Journal(Arc::new(self.journal.clone()))
    }

    pub fn pass(&mut self, ms: u64) {
        self.until(self.now.plus_ms(ms));
    }

    fn until(&mut self, time: Timestamp) {
        self.now = self.now.max(time);
        self.journal.advance(self.now);
    }

    /// Sets the skew of a service's clock.
    pub fn step_clock(&mut self, service: Service, ms: i64) {
        self.skew.insert(service, ms);
    }

    fn clock(&self, service: Service) -> Timestamp {
        let skew = self.skew.get(&service).copied().unwrap_or(0);
        Timestamp::from_millis(self.now.as_millis() + skew)
    }

    /// Returns the timestamp of a service's decision: its current time, but never earlier than the last event.
    fn decision_time<A: Aggregate>(&self, service: Service, state: &A) -> Timestamp {
        let clock = self.clock(service);
        state.head().map_or(clock, |head| head.time.max(clock))
    }

    pub fn in_ms(&self, ms: u64) -> Timestamp {
        self.now.plus_ms(ms)
    }

    /// Restarts the executor, which causes all timers to be redelivered.
    pub fn restart_executor(&mut self) {
        let number = self.owner.uuid().as_u128();
        self.owner = Incarnation::of(Uuid::from_u128(number + 1));
        self.restarted = true;
        self.dispatched.clear();
    }

    /// Simulates a transient error, after which the executor continues but has lost track of the calls that it
    /// dispatched.
    pub fn forget_calls(&mut self) {
        self.dispatched.clear();
    }

    async fn state<A: Aggregate>(&self, aggregate: &AggregateId) -> A {
        let journal = &self.journal;
        aggregate::load_confirmed(journal, aggregate).await.unwrap()
    }

    /// Advances the time slightly, decides a request as intake does, and stores the events.
    async fn intake<A: Aggregate>(
        &mut self,
        aggregate: &AggregateId,
        decide: impl FnOnce(&A, Timestamp) -> Vec<Event>,
    ) -> A {
        let state = self.state(aggregate).await;
        self.pass(7);
        let now = self.clock(Service::Intake);
        let events = decide(&state, now);
        self.store(aggregate, state, events, Service::Intake, now)
            .await
    }

    async fn follow_catalogue(&mut self) {
        let journal = &self.journal;
        let end = journal.last_sequence(StreamId::Catalogue).await.unwrap();
        let folded = host::catalogue::fold_to(journal, &mut self.catalogue, end).await;
        folded.unwrap();
    }

    pub async fn submit(&mut self, number: u128, text: &str, draft: Option<Value>) -> ExecutionId {
        let submission = Submission {
            draft,
            ..submission(text)
        };
        self.submit_as(execution(number), submission).await
    }

    pub async fn submit_keyed(&mut self, key: &str, submission: Submission) -> ExecutionId {
        let id = intake::keyed_id(&workspace(), SubmissionEndpoint::Http, "ada", key);
        self.submit_as(id, submission).await
    }

    async fn submit_as(&mut self, id: ExecutionId, submission: Submission) -> ExecutionId {
        let submit = |state: &Execution, now| intake::submit(state, id, &submission, now).unwrap();
        self.intake(&aggregate_id(id), submit).await;
        id
    }

    /// Decides a request about an execution as intake does, and stores the events.
    pub async fn request(
        &mut self,
        id: ExecutionId,
        decide: impl FnOnce(&ExecutionState, Timestamp) -> intake::Decision,
    ) {
        let decide = |state: &Execution, now| {
            decide(intake::require_existing(state, id).unwrap(), now).unwrap()
        };
        self.intake(&aggregate_id(id), decide).await;
    }

    /// Approves a step as `grace`.
    pub async fn approve(&mut self, id: ExecutionId, step_id: &str) {
        let known = self.execution(id).await;
        let run = known.valid_state().unwrap().run().unwrap();
        let block = run.steps[&step(step_id)].open_block().unwrap();
        let ballot = Ballot {
            block: Some(block.opened.block_id),
            plan_hash: Some(block.opened.plan_hash),
            inputs_digest: Some(block.opened.inputs_digest),
            ..requests::ballot(grace(), step_id)
        };
        self.request(id, |known, now| {
            intake::approve(known, &ballot, Some("looked at it"), now)
        })
        .await;
    }

    /// Votes against a step as `grace`.
    pub async fn reject(&mut self, id: ExecutionId, step_id: &str, reason: &str) {
        let ballot = requests::ballot(grace(), step_id);
        self.request(id, |known, now| intake::reject(known, &ballot, reason, now))
            .await;
    }

    pub async fn cancel(&mut self, id: ExecutionId, reason: Option<&str>) {
        self.request(id, |known, now| intake::cancel(known, &ada(), reason, now))
            .await;
    }

    pub async fn execution(&self, id: ExecutionId) -> Execution {
        self.state(&aggregate_id(id)).await
    }

    pub async fn status(&self, id: ExecutionId) -> Status {
        self.execution(id).await.status().unwrap()
    }

    pub async fn events(&self, id: ExecutionId) -> Vec<Event> {
        let history = log::history(&self.journal, &aggregate_id(id)).await;
        history.into_iter().map(|recorded| recorded.event).collect()
    }

    /// Runs an execution as far as possible, and checks its status.
    pub async fn run_to(&mut self, id: ExecutionId, worker: Worker, status: Status) {
        self.run(id, worker).await;
        let names: Vec<_> = self.events(id).await.iter().map(Event::name).collect();
        assert_eq!(self.status(id).await, status, "{names:?}");
    }

    /// Runs the planner, verifier and executor until nothing is due and no worker responds.
    pub async fn run(&mut self, id: ExecutionId, mut worker: Worker) {
        let aggregate = aggregate_id(id);
        let mut state: Execution = self.state(&aggregate).await;
        loop {
            self.follow_catalogue().await;
            self.pass(7);
            if let Some((service, events, now)) = self.decide(&state).await {
                self.dispatched.extend(events.iter().filter_map(started));
                state = self.store(&aggregate, state, events, service, now).await;
                continue;
            }
            self.restarted = false;
            let Some((started, outcome)) = self.take_outcome(&state, &mut worker) else {
                return;
            };
            let (step, attempt) = (&started.step_id, started.attempt);
            let now = self.decision_time(Service::Executor, &state);
            if let Ok(end) = attempt_outcome::finish_attempt(&state, step, attempt, &outcome, now) {
                state = self
                    .store(&aggregate, state, vec![end], Service::Executor, now)
                    .await;
            }
        }
    }

    /// Returns the events that are due, with the deciding service and the decision's timestamp.
    async fn decide(&mut self, state: &Execution) -> Option<(Service, Vec<Event>, Timestamp)> {
        let now = self.decision_time(Service::Planner, state);
        let planned = planning::decide(state, &self.catalogue, now);
        if !planned.is_empty() {
            return Some((Service::Planner, planned, now));
        }
        let now = self.decision_time(Service::Verifier, state);
        if self.loses_verdicts {
            self.evaluate(state, now).await;
        }
        let evaluated = self.evaluate(state, now).await;
        if !evaluated.is_empty() {
            return Some((Service::Verifier, evaluated, now));
        }
        let now = self.decision_time(Service::Executor, state);
        let driven = self.drive(state, now);
        (!driven.is_empty()).then_some((Service::Executor, driven, now))
    }

    /// Evaluates as the verifier does: loads the budgets that a verdict needs, and stores their events first.
    async fn evaluate(&mut self, state: &Execution, now: Timestamp) -> Vec<Event> {
        let aggregate = |id| AggregateId::budget(workspace(), &id);
        let (mut budgets, task) = (Budgets::new(), self.current_task(state, now).await);
        let inspected = self.inspect_identical(state, &task, now).await;
        if let Err(MissingBudgets(slots)) = self.evaluator.decide_execution(
            state,
            &self.catalogue,
            now,
            (&budgets, &task, &inspected),
        ) {
            for slot in slots {
                budgets.insert(slot.digest, self.state(&aggregate(slot.digest)).await);
            }
        }
        let decision = self
            .evaluator
            .decide_execution(state, &self.catalogue, now, (&budgets, &task, &inspected))
            .unwrap();
        let trigger = self.trigger;
        for (id, event) in decision.budget_updates {
            let budget: domain::budget::Budget = self.state(&aggregate(id)).await;
            self.store(&aggregate(id), budget, vec![event], Service::Verifier, now)
                .await;
        }
        self.store_in_task(state, decision.task_update, now).await;
        self.trigger = trigger;
        decision.events
    }

    /// Decides the next events and stores them, with a pause in between.
    pub async fn decide_with_pause(
        &mut self,
        id: ExecutionId,
        pause: Pause,
        meanwhile: impl AsyncFnOnce(&mut Self),
    ) {
        let aggregate = aggregate_id(id);
        let state: Execution = self.state(&aggregate).await;
        self.follow_catalogue().await;
        self.pass(7);
        let (trigger, facts) = (self.trigger, self.catalogue.clone());
        let before = self.decide(&state).await;
        meanwhile(self).await;
        self.trigger = trigger;
        self.catalogue = facts;
        let due = match pause {
            Pause::BeforeDeciding => self.decide(&state).await,
            Pause::BeforeAppending => before,
        };
        let (service, events, now) = due.expect("no decision is due");
        self.store(&aggregate, state, events, service, now).await;
    }

    /// Stores the events of one decision.
    async fn store<A: Aggregate>(
        &mut self,
        aggregate: &AggregateId,
        mut state: A,
        events: Vec<Event>,
        service: Service,
        now: Timestamp,
    ) -> A {
        let trigger = self.trigger.filter(|_| service != Service::Intake);
        for event in events {
            let traceparent = state.traceparent().map(str::to_owned);
            let cause = Cause {
                id: trigger,
                traceparent: traceparent.or_else(|| Some(TRACE.to_owned())),
                tracestate: None,
            };
            let sealed = seal(aggregate, state.head(), event, service, &cause, now);
            let (envelope, recorded) = sealed.unwrap();
            self.journal.append(&envelope).await.unwrap();
            if service != Service::Executor {
                self.trigger = Some(recorded.id());
            }
            state = state.evolve(&recorded);
        }
        state
    }

    fn drive(&self, state: &Execution, now: Timestamp) -> Vec<Event> {
        let token_hash = |step: &StepId, attempt: u32| {
            Digest::of(format!("{}{step}{attempt}", self.owner).as_bytes())
        };
        let fresh = if self.restarted {
            triggers(state)
        } else {
            BTreeSet::new()
        };
        let context = Context {
            now,
            owner: self.owner,
            fresh_triggers: &fresh,
            overdue: &|_, _| false,
            in_flight: &|step, attempt| self.is_dispatched(state, step, attempt),
            catalogue: &self.catalogue,
            has_capacity: &|_, _| true,
            earlier_call: &|_| None,
            session: &|_| None,
            token_hash: &token_hash,
        };
        running::drive(state, &context)
    }

    fn is_dispatched(&self, state: &Execution, step: &StepId, attempt: u32) -> bool {
        let id = state.valid_state().map(|known| known.id);
        let mut dispatched = self.dispatched.iter();
        dispatched
            .any(|it| Some(it.execution_id) == id && it.step_id == *step && it.attempt == attempt)
    }

    /// Removes and returns a dispatched attempt of this execution that has an outcome, together with that outcome.
    fn take_outcome(
        &mut self,
        state: &Execution,
        worker: &mut Worker,
    ) -> Option<(Arc<StepStarted>, Outcome)> {
        let known = state.valid_state()?;
        let run = known.run()?;
        for (index, started) in self.dispatched.iter().enumerate() {
            if started.execution_id != known.id {
                continue;
            }
            let step = run.evaluated.compiled.plan.step(&started.step_id)?;
            let skill = self.catalogue.skill(&workspace(), &step.uses)?;
            let outcome = match skill.entry_point {
                EntryPoint::Builtin(Builtin::Echo) => {
                    Some(Outcome::completed(known.effective_for(step).inputs().ok()?))
                }
                EntryPoint::Builtin(
                    Builtin::Wait | Builtin::Signal | Builtin::Date | Builtin::Fail,
                )
                | EntryPoint::Caller => None,
                EntryPoint::Nats(_) => worker.call(&step.id),
            };
            if let Some(outcome) = outcome {
                return Some((self.dispatched.remove(index), outcome));
            }
        }
        None
    }

    /// Advances the clock to the execution's next timer.
    pub async fn wait(&mut self, id: ExecutionId) {
        let state = self.execution(id).await;
        let waits = waits::executor_timers(&state, &self.catalogue);
        let planner = waits::planner_timers(&state);
        let due = waits.iter().chain(&planner).map(|wait| wait.due).min();
        self.until(due.expect("the execution has no pending timer"));
    }
}

fn started(event: &Event) -> Option<Arc<StepStarted>> {
    match event {
        Event::StepStarted(started) => Some(Arc::clone(started)),
        _ => None,
    }
}

/// Returns the events that triggered the attempts still in flight.
fn triggers(state: &Execution) -> BTreeSet<EventId> {
    let run = state.valid_state().and_then(ExecutionState::run);
    let steps = run.into_iter().flat_map(|run| run.steps.values());
    steps
        .filter_map(|step| match &step.state {
            StepState::Started(attempt) => attempt.trigger,
            _ => None,
        })
        .collect()
}

pub fn submission(text: &str) -> Submission {
    Submission {
        channel_key: Some("chat".to_owned()),
        ..requests::submission(ada(), text)
    }
}
