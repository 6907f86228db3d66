//! An in-process control plane: the deciders of all services, an in-memory log, and a clock that the test controls.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use ::policy::verifier::{Budgets, MissingBudgets, PolicyEvaluator};
use compiler::skills::{Builtin, EntryPoint};
use contracts::{
    bundle::Bundle,
    canonical::Digest,
    event::{Event, EventName, Service},
    events::executor::StepStarted,
    facts::{Actor, ActorType},
    hold::HoldScope,
    ids::{EventId, ExecutionId, Incarnation, StepId, WorkspaceId},
    manifest::SkillManifest,
    plan::{Mode, Start},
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
    hold::{self, Holds},
    policy::{self, Policy},
    skill::{self, InstallRequest, Skill},
};
use host::aggregate::{self, Aggregate};
use journal::{Aggregates as _, Streams as _, layout::StreamCount, memory::MemoryJournal};
use serde_json::Value;
use uuid::Uuid;

use crate::{
    documents::{bundle, manifest},
    worker::Worker,
};

const START: &str = "2030-06-01T12:00:00Z";

/// The trace context of the caller.
const TRACE: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

pub struct World {
    pub journal: MemoryJournal,
    judge: PolicyEvaluator,
    catalogue: Catalogue,
    /// The broker's clock.
    now: Timestamp,
    /// The skew of each service's clock, in milliseconds.
    wrong: BTreeMap<Service, i64>,
    /// The executor's incarnation.
    owner: Incarnation,
    /// True after a restart, when all timers are redelivered to the new executor.
    restarted: bool,
    /// The event that triggered the current decision.
    wake: Option<EventId>,
    /// Attempts that the executor has dispatched.
    dispatched: Vec<Arc<StepStarted>>,
}

/// The point at which a process pauses after loading its facts.
#[derive(Clone, Copy)]
pub enum Pause {
    BeforeDeciding,
    BeforeAppending,
}

pub fn workspace() -> WorkspaceId {
    "demo".parse().unwrap()
}

pub fn actor(id: &str, grants: &[&str]) -> Actor {
    Actor {
        via: None,
        kind: ActorType::User,
        id: id.parse().unwrap(),
        grants: grants.iter().map(ToString::to_string).collect(),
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
        let journal = MemoryJournal::new(StreamCount::try_new(streams).unwrap(), now);
        let mut world = Self::on(journal, now);
        world.activate(bundle()).await;
        world.install("1.0.0").await;
        world
    }

    pub fn on(journal: MemoryJournal, now: Timestamp) -> Self {
        Self {
            journal,
            judge: PolicyEvaluator::default(),
            catalogue: Catalogue::empty(),
            now,
            wrong: BTreeMap::new(),
            owner: Incarnation::of(Uuid::from_u128(1)),
            restarted: false,
            wake: None,
            dispatched: Vec::new(),
        }
    }

    pub fn pass(&mut self, ms: u64) {
        self.until(self.now.plus_ms(ms));
    }

    fn until(&mut self, instant: Timestamp) {
        self.now = self.now.max(instant);
        self.journal.advance(self.now);
    }

    /// Sets the skew of a service's clock.
    pub fn step_clock(&mut self, service: Service, ms: i64) {
        self.wrong.insert(service, ms);
    }

    fn clock(&self, service: Service) -> Timestamp {
        let wrong = self.wrong.get(&service).copied().unwrap_or(0);
        Timestamp::from_millis(self.now.as_millis() + wrong)
    }

    /// Returns the timestamp of a service's decision: its current time, but never earlier than the last event.
    fn instant<A: Aggregate>(&self, service: Service, state: &A) -> Timestamp {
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
    pub fn lose_sight(&mut self) {
        self.dispatched.clear();
    }

    /// Advances the time slightly and returns the time on intake's clock.
    fn tick(&mut self) -> Timestamp {
        self.pass(7);
        self.clock(Service::Intake)
    }

    async fn state<A: Aggregate>(&self, aggregate: &AggregateId) -> A {
        let journal = &self.journal;
        aggregate::load_confirmed(journal, aggregate).await.unwrap()
    }

    async fn follow_catalogue(&mut self) {
        let end = self
            .journal
            .last_sequence(StreamId::Catalogue)
            .await
            .unwrap();
        host::catalogue::fold_to(&self.journal, &mut self.catalogue, end)
            .await
            .unwrap();
    }

    pub async fn activate(&mut self, bundle: Bundle) {
        self.activate_in(workspace(), bundle).await;
    }

    pub async fn activate_in(&mut self, workspace: WorkspaceId, bundle: Bundle) {
        let aggregate = AggregateId::policy(workspace);
        let state: Policy = self.state(&aggregate).await;
        let by = actor("root", &["policy.activate"]);
        let now = self.tick();
        let (events, _) = policy::request_activation(&state, &bundle, &by, now).unwrap();
        let state = self
            .store(&aggregate, state, events, Service::Intake, now)
            .await;
        self.pass(7);
        let now = self.instant(Service::Verifier, &state);
        let answers = self.judge.decide_activations(&state, now);
        self.store(&aggregate, state, answers, Service::Verifier, now)
            .await;
        self.follow_catalogue().await;
    }

    pub async fn install(&mut self, version: &str) {
        self.install_skill(manifest(version)).await;
    }

    pub async fn install_skill(&mut self, manifest: SkillManifest) {
        let install = InstallRequest {
            lowering_reason: None,
            key: manifest.skill.key.parse().unwrap(),
            version: manifest.skill.version.parse().unwrap(),
            artifact_digest: manifest.artifact.digest.clone(),
            manifest,
            by: actor("root", &["skill.install"]),
        };
        let aggregate = AggregateId::skill(workspace(), &install.key);
        let state: Skill = self.state(&aggregate).await;
        let now = self.tick();
        let (events, _) = skill::request_install(&state, &install, now).unwrap();
        let state = self
            .store(&aggregate, state, events, Service::Intake, now)
            .await;
        self.follow_catalogue().await;
        self.pass(7);
        let now = self.instant(Service::Verifier, &state);
        let answers = (self.judge).decide_installation(&workspace(), &state, &self.catalogue, now);
        self.store(&aggregate, state, answers, Service::Verifier, now)
            .await;
        self.follow_catalogue().await;
    }

    pub async fn disable_skill(&mut self) {
        let key = "orders".parse().unwrap();
        let aggregate = AggregateId::skill(workspace(), &key);
        let state: Skill = self.state(&aggregate).await;
        let by = actor("root", &["skill.disable"]);
        let now = self.tick();
        let events = skill::disable(&state, &key, None, &by, Some("withdrawn"), now).unwrap();
        self.store(&aggregate, state, events, Service::Intake, now)
            .await;
        self.follow_catalogue().await;
    }

    /// Places a hold on the whole workspace.
    pub async fn hold(&mut self) {
        let place = |holds: &Holds, by: &Actor, now| {
            hold::place(holds, &HoldScope::All, by, Some("a bad day"), now)
        };
        self.set_hold(place).await;
    }

    pub async fn lift(&mut self) {
        let lift = |holds: &Holds, by: &Actor, now| {
            hold::lift(holds, &HoldScope::All, by, None, None, now).unwrap()
        };
        self.set_hold(lift).await;
    }

    async fn set_hold(&mut self, decide: impl FnOnce(&Holds, &Actor, Timestamp) -> Vec<Event>) {
        let aggregate = AggregateId::hold(workspace(), &HoldScope::All);
        let state: Holds = self.state(&aggregate).await;
        let now = self.tick();
        let events = decide(&state, &actor("root", &["hold.set"]), now);
        self.store(&aggregate, state, events, Service::Intake, now)
            .await;
        self.follow_catalogue().await;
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
        let aggregate = AggregateId::execution(workspace(), id);
        let now = self.tick();
        let events = intake::submit(&Execution::NeverReceived, id, &submission, now).unwrap();
        let state = Execution::NeverReceived;
        self.store(&aggregate, state, events, Service::Intake, now)
            .await;
        id
    }

    /// Decides a request about an execution as intake does, and stores the events.
    pub async fn ask(
        &mut self,
        id: ExecutionId,
        decide: impl FnOnce(&ExecutionState, Timestamp) -> intake::Decision,
    ) {
        let aggregate = AggregateId::execution(workspace(), id);
        let state: Execution = self.state(&aggregate).await;
        let now = self.tick();
        let events = decide(intake::require_existing(&state, id).unwrap(), now).unwrap();
        self.store(&aggregate, state, events, Service::Intake, now)
            .await;
    }

    pub async fn approve(&mut self, id: ExecutionId, step_id: &str, by: Actor) {
        let known = self.execution(id).await;
        let run = known.valid_state().unwrap().run().unwrap();
        let block = run.steps[&step(step_id)].open_block().unwrap();
        let ballot = Ballot {
            step: step(step_id),
            block: Some(block.opened.block_id),
            by,
            plan_hash: Some(block.opened.plan_hash),
            inputs_digest: Some(block.opened.inputs_digest),
        };
        self.ask(id, |known, now| {
            intake::approve(known, &ballot, Some("looked at it"), now)
        })
        .await;
    }

    pub async fn execution(&self, id: ExecutionId) -> Execution {
        self.state(&AggregateId::execution(workspace(), id)).await
    }

    pub async fn names(&self, id: ExecutionId) -> Vec<EventName> {
        let aggregate = AggregateId::execution(workspace(), id);
        let events = self
            .journal
            .load(&aggregate, journal::history::ReadConsistency::Confirmed)
            .await;
        events
            .unwrap()
            .iter()
            .map(|(_, recorded)| recorded.event.name())
            .collect()
    }

    /// Runs the planner, verifier and executor until nothing is due and no worker responds.
    pub async fn rest(&mut self, id: ExecutionId, mut worker: Worker) {
        let aggregate = AggregateId::execution(workspace(), id);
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
            let Some((started, outcome)) = self.brought(&state, &mut worker) else {
                return;
            };
            let (step, attempt) = (&started.step_id, started.attempt);
            let now = self.instant(Service::Executor, &state);
            if let Ok(end) = attempt_outcome::finish_attempt(&state, step, attempt, &outcome, now) {
                state = self
                    .store(&aggregate, state, vec![end], Service::Executor, now)
                    .await;
            }
        }
    }

    /// Returns the events that are due, with the deciding service and the decision's timestamp.
    async fn decide(&mut self, state: &Execution) -> Option<(Service, Vec<Event>, Timestamp)> {
        let now = self.instant(Service::Planner, state);
        let planned = planning::decide(state, &self.catalogue, now);
        if !planned.is_empty() {
            return Some((Service::Planner, planned, now));
        }
        let now = self.instant(Service::Verifier, state);
        let judged = self.judge(state, now).await;
        if !judged.is_empty() {
            return Some((Service::Verifier, judged, now));
        }
        let now = self.instant(Service::Executor, state);
        let driven = self.drive(state, now);
        (!driven.is_empty()).then_some((Service::Executor, driven, now))
    }

    /// Evaluates as the verifier does: loads the budgets that a verdict needs, and stores their events first.
    pub async fn judge(&mut self, state: &Execution, now: Timestamp) -> Vec<Event> {
        let aggregate = |id| AggregateId::budget(workspace(), &id);
        let mut budgets = Budgets::new();
        if let Err(MissingBudgets(slots)) =
            self.judge
                .decide_execution(state, &self.catalogue, now, &budgets)
        {
            for slot in slots {
                budgets.insert(slot.digest, self.state(&aggregate(slot.digest)).await);
            }
        }
        let decision = self
            .judge
            .decide_execution(state, &self.catalogue, now, &budgets)
            .unwrap();
        let wake = self.wake;
        for (id, event) in decision.budget_updates {
            let budget: domain::budget::Budget = self.state(&aggregate(id)).await;
            self.store(&aggregate(id), budget, vec![event], Service::Verifier, now)
                .await;
        }
        self.wake = wake;
        decision.events
    }

    pub fn catalogue(&self) -> Catalogue {
        self.catalogue.clone()
    }

    /// Decides the next events and stores them, with a pause in between.
    pub async fn decide_with_pause(
        &mut self,
        id: ExecutionId,
        pause: Pause,
        meanwhile: impl AsyncFnOnce(&mut Self),
    ) {
        let aggregate = AggregateId::execution(workspace(), id);
        let state: Execution = self.state(&aggregate).await;
        self.follow_catalogue().await;
        self.pass(7);
        let (wake, facts) = (self.wake, self.catalogue.clone());
        let before = self.decide(&state).await;
        meanwhile(self).await;
        self.wake = wake;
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
        let wake = self.wake.filter(|_| service != Service::Intake);
        for event in events {
            let traceparent = state.traceparent().map(str::to_owned);
            let cause = Cause {
                id: wake,
                traceparent: traceparent.or_else(|| Some(TRACE.to_owned())),
                tracestate: None,
            };
            let sealed = seal(aggregate, state.head(), event, service, &cause, now);
            let (envelope, recorded) = sealed.unwrap();
            self.journal.append(&envelope).await.unwrap();
            if service != Service::Executor {
                self.wake = Some(recorded.id());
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
            wakes(state)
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
            token_hash: &token_hash,
        };
        running::drive(state, &context)
    }

    fn is_dispatched(&self, state: &Execution, step: &StepId, attempt: u32) -> bool {
        self.dispatched.iter().any(|started| {
            state
                .valid_state()
                .is_some_and(|known| known.id == started.execution_id)
                && started.step_id == *step
                && started.attempt == attempt
        })
    }

    /// Removes and returns a dispatched attempt of this execution that has an outcome, together with that outcome.
    fn brought(
        &mut self,
        state: &Execution,
        worker: &mut Worker,
    ) -> Option<(Arc<StepStarted>, Outcome)> {
        let known = state.valid_state()?;
        let run = known.run()?;
        let own = |started: &StepStarted| started.execution_id == known.id;
        for index in 0..self.dispatched.len() {
            if !own(&self.dispatched[index]) {
                continue;
            }
            let step = run
                .evaluated
                .compiled
                .plan
                .step(&self.dispatched[index].step_id)?;
            let skill = self.catalogue.skill(&workspace(), &step.uses)?;
            let outcome = match skill.entry_point {
                EntryPoint::Builtin(Builtin::Echo) => {
                    Some(Outcome::completed(known.effective_for(step).inputs().ok()?))
                }
                EntryPoint::Builtin(Builtin::Wait | Builtin::Signal) => None,
                EntryPoint::Nats(_) => worker.ask(&step.id),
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
fn wakes(state: &Execution) -> BTreeSet<EventId> {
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
        actor: ada(),
        channel_key: Some("chat".to_owned()),
        text: text.to_owned(),
        metadata: None,
        draft: None,
        start: Start::Auto,
        mode: Mode::Autonomous,
        deadline_at: None,
        schedule: None,
    }
}
