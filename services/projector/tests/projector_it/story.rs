//! Builds histories with the deciders directly, without the services around them.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicI64, AtomicU64, Ordering},
    },
};

use ::policy::verifier::{Budgets, PolicyEvaluator};
use contracts::{
    bundle::Bundle,
    canonical::Digest,
    event::Event,
    events::{RULES_VERSION, executor::StepCompleted},
    hold::HoldScope,
    ids::{ExecutionId, WorkspaceId},
    plan::{Mode, Start, Status},
    position::{Position, Positions, StreamId},
    record::{Head, RecordedEvent},
    subject::AggregateId,
    time::Timestamp,
};
use domain::{
    catalogue::Catalogue,
    execution::{Execution, Stage, intake, planning, running},
    hold::{self, Holds},
    policy::{self, Policy},
    skill::{self, Skill},
};
use harness::{log, requests};
use host::{
    catalogue::fold_to,
    clock::{Ambient as _, System},
};
use journal::Journal;
use serde_json::{Value, json};
pub use testkit::fixtures::actor;
use testkit::fixtures::seal_all;

pub const TEXT: &str = "tell alice@example.com about it";

pub fn workspace() -> WorkspaceId {
    "acme".parse().unwrap()
}

/// Writes histories to the log. Its clock advances by one millisecond with each event.
pub struct Story {
    pub journal: Arc<dyn Journal>,
    pub workspace: WorkspaceId,
    evaluator: PolicyEvaluator,
    clock: AtomicI64,
    executions: AtomicU64,
}

impl Story {
    pub fn new(journal: Arc<dyn Journal>) -> Self {
        Self::of(journal, workspace())
    }

    pub fn of(journal: Arc<dyn Journal>, workspace: WorkspaceId) -> Self {
        Self {
            journal,
            workspace,
            evaluator: PolicyEvaluator::default(),
            clock: AtomicI64::new(1_760_000_000_000),
            executions: AtomicU64::new(0),
        }
    }

    /// Advances the clock from its fixed past time to the system time.
    pub fn use_system_time(&self) {
        let now = System.now().as_millis();
        self.clock.store(now, Ordering::Relaxed);
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_millis(self.clock.fetch_add(1, Ordering::Relaxed))
    }

    fn next_id(&self) -> ExecutionId {
        let number = self.executions.fetch_add(1, Ordering::Relaxed);
        let of_workspace = Digest::of(self.workspace.as_str().as_bytes()).to_string();
        format!("{}-0000-7000-8000-{number:012x}", &of_workspace[..8])
            .parse()
            .unwrap()
    }

    /// Returns the last position of each stream.
    pub async fn end(&self) -> Positions {
        let mut end = Positions::start();
        for stream in self.journal.streams() {
            let sequence = self.journal.last_sequence(stream).await.unwrap();
            if sequence > 0 {
                end.advance(Position { stream, sequence });
            }
        }
        end
    }

    pub fn aggregate(&self, id: ExecutionId) -> AggregateId {
        AggregateId::execution(self.workspace.clone(), id)
    }

    pub async fn history(&self, aggregate: &AggregateId) -> Vec<RecordedEvent> {
        log::history(self.journal.as_ref(), aggregate).await
    }

    /// Returns the history of an execution.
    pub async fn events(&self, id: ExecutionId) -> Vec<RecordedEvent> {
        self.history(&self.aggregate(id)).await
    }

    pub async fn append(
        &self,
        aggregate: &AggregateId,
        head: Option<Head>,
        events: Vec<Event>,
    ) -> Option<Position> {
        let events = events.into_iter().map(|event| (event, self.now()));
        let sealed = seal_all(aggregate, head, events);
        let mut last = None;
        for (envelope, _) in sealed {
            last = Some(self.journal.append(&envelope).await.unwrap());
        }
        last
    }

    pub async fn catalogue_end(&self) -> u64 {
        let end = self.journal.last_sequence(StreamId::Catalogue).await;
        end.unwrap()
    }

    pub async fn catalogue(&self) -> Catalogue {
        let mut catalogue = Catalogue::empty();
        let end = self.catalogue_end().await;
        fold_to(self.journal.as_ref(), &mut catalogue, end)
            .await
            .unwrap();
        catalogue
    }

    /// Requests activation of a bundle, and appends the verifier's decision.
    pub async fn activate(&self, bundle: &Bundle) -> Digest {
        let aggregate = AggregateId::policy(self.workspace.clone());
        let by = actor("root", &["policy.activate"]);
        let state = Policy::fold(&self.history(&aggregate).await);
        let (events, hash) =
            policy::request_activation(&state, bundle, None, &by, self.now()).unwrap();
        self.append(&aggregate, state.head, events).await;
        let state = Policy::fold(&self.history(&aggregate).await);
        let decision = self.evaluator.decide_activations(&state, self.now());
        self.append(&aggregate, state.head, decision).await;
        hash
    }

    pub async fn install(&self, install: &skill::InstallRequest) {
        let aggregate = AggregateId::skill(self.workspace.clone(), &install.key);
        let state = Skill::fold(&self.history(&aggregate).await);
        let (events, _) = skill::request_install(&state, install, self.now()).unwrap();
        self.append(&aggregate, state.head, events).await;
        let state = Skill::fold(&self.history(&aggregate).await);
        let catalogue = self.catalogue().await;
        let decision =
            self.evaluator
                .decide_installation(&self.workspace, &state, &catalogue, self.now());
        self.append(&aggregate, state.head, decision).await;
    }

    pub async fn disable(&self, install: &skill::InstallRequest) {
        let aggregate = AggregateId::skill(self.workspace.clone(), &install.key);
        let state = Skill::fold(&self.history(&aggregate).await);
        let (key, version) = (&install.key, Some(&install.version));
        let events = skill::disable(&state, key, version, &install.by, None, self.now()).unwrap();
        self.append(&aggregate, state.head, events).await;
    }

    /// Places a hold, or lifts it if it is already in place.
    pub async fn toggle_hold(&self, scope: &HoldScope) {
        let aggregate = AggregateId::hold(self.workspace.clone(), scope);
        let history = self.history(&aggregate).await;
        let state = history.iter().fold(Holds::default(), Holds::evolve);
        let (by, now) = (actor("root", &["hold.set"]), self.now());
        let events = match hold::lift(&state, (scope, None), &by, None, None, now) {
            Ok(events) => events,
            Err(_) => hold::place(&state, scope, &by, Some("a bad day"), now),
        };
        self.append(&aggregate, state.head, events).await;
    }

    /// Creates an execution and leaves it in the `received` state.
    pub async fn received(&self, mode: Mode, steps: &Value) -> (ExecutionId, Positions) {
        self.received_as(&submission(Start::Auto, mode, steps))
            .await
    }

    /// Creates an execution with `events` events by repeatedly verifying a plan that awaits a manual start. The
    /// returned value can append two more events at a time.
    pub async fn long(&self, events: u64) -> Long<'_> {
        let manual = submission(Start::Manual, Mode::Assist, &echo());
        let id = self.submitted_as(&manual).await;
        let mut long = Long {
            story: self,
            id,
            state: Execution::fold(&self.events(id).await),
            catalogue: self.catalogue().await,
        };
        while long.state.version() < events {
            long.goes_on().await;
        }
        long
    }

    pub async fn received_as(&self, submission: &intake::Submission) -> (ExecutionId, Positions) {
        let id = self.next_id();
        let at = self
            .decide(id, |state, now| {
                intake::submit(state, id, submission, now).unwrap()
            })
            .await;
        (id, at)
    }

    /// Like [`Self::submitted`], for any submission.
    pub async fn submitted_as(&self, submission: &intake::Submission) -> ExecutionId {
        let (id, _) = self.received_as(submission).await;
        while self.advance(id).await {}
        id
    }

    /// Creates an execution, and advances it until it finishes or needs a user's action.
    pub async fn submitted(&self, mode: Mode, steps: &Value) -> ExecutionId {
        let submission = submission(Start::Auto, mode, steps);
        self.submitted_as(&submission).await
    }

    /// Creates an execution in assist mode, approves its step `say`, and advances it as far as possible.
    pub async fn approved(&self, steps: &Value) -> ExecutionId {
        let id = self.submitted(Mode::Assist, steps).await;
        self.approve(id, "say").await;
        self.finish(id).await;
        id
    }

    pub async fn approve(&self, id: ExecutionId, step: &str) -> Positions {
        self.decide(id, |state, now| {
            let known = intake::require_existing(state, id).unwrap();
            intake::approve(known, &ballot(step), Some("looks fine to Bob"), now).unwrap()
        })
        .await
    }

    pub async fn cancel(&self, id: ExecutionId) {
        let by = actor("ann", &["execution.cancel"]);
        self.decide(id, |state, now| {
            let known = intake::require_existing(state, id).unwrap();
            intake::cancel(known, &by, Some("enough"), now).unwrap()
        })
        .await;
        while self.advance(id).await {}
    }

    pub async fn finish(&self, id: ExecutionId) {
        while self.advance(id).await {}
    }

    pub async fn decide(
        &self,
        id: ExecutionId,
        decide: impl FnOnce(&Execution, Timestamp) -> Vec<Event>,
    ) -> Positions {
        let aggregate = self.aggregate(id);
        let state = Execution::fold(&self.history(&aggregate).await);
        let events = decide(&state, self.now());
        let at = self.append(&aggregate, state.head().copied(), events).await;
        at.map(Positions::from).unwrap_or_default()
    }

    /// Appends the next decision of the planner, verifier or executor, or the result of a skill call. Returns
    /// `false` if there is nothing left to do.
    pub async fn advance(&self, id: ExecutionId) -> bool {
        let mut advanced = false;
        self.decide_with(id, |events| advanced = !events.is_empty())
            .await;
        advanced
    }

    /// Like [`Self::advance`], but changes the decided events before they are stored.
    pub async fn decide_with(&self, id: ExecutionId, change: impl FnOnce(&mut Vec<Event>)) {
        let catalogue = self.catalogue().await;
        self.decide(id, |state, now| {
            let mut events = next(&self.evaluator, state, &catalogue, now);
            change(&mut events);
            events
        })
        .await;
    }

    pub async fn status(&self, id: ExecutionId) -> Status {
        Execution::fold(&self.events(id).await).status().unwrap()
    }
}

/// A long execution, with its current fold.
pub struct Long<'a> {
    story: &'a Story,
    pub id: ExecutionId,
    state: Execution,
    catalogue: Catalogue,
}

impl Long<'_> {
    /// Appends a verification request and its verdict.
    pub async fn goes_on(&mut self) -> Positions {
        let by = actor("sam", &["plan.verify"]);
        let known = self.state.valid_state().unwrap();
        let plan = known.compiled().unwrap().plan_id;
        let requested = intake::verify(known, plan, &by, self.story.now()).unwrap();
        self.append(requested).await;
        let (evaluator, now) = (&self.story.evaluator, self.story.now());
        let verdict = evaluator.decide_execution(
            &self.state,
            &self.catalogue,
            now,
            (
                &Budgets::new(),
                &domain::task::Task::default(),
                &domain::task::identical::Inspected::new(),
            ),
        );
        self.append(verdict.unwrap().events).await
    }

    async fn append(&mut self, events: Vec<Event>) -> Positions {
        let aggregate = self.story.aggregate(self.id);
        let mut at = Positions::start();
        let events = events.into_iter().map(|event| (event, self.story.now()));
        let sealed = seal_all(&aggregate, self.state.head().copied(), events);
        for (envelope, recorded) in sealed {
            at.advance(self.story.journal.append(&envelope).await.unwrap());
            self.state = self.state.clone().evolve(&recorded);
        }
        at
    }
}

pub fn ballot(step: &str) -> intake::Ballot {
    requests::ballot(actor("ann", &["execution.approve"]), step)
}

pub fn submission(start: Start, mode: Mode, steps: &Value) -> intake::Submission {
    intake::Submission {
        channel_key: Some("mail".to_owned()),
        draft: Some(json!({ "steps": steps })),
        start,
        mode,
        ..requests::submission(actor("sam", &["intent.submit"]), TEXT)
    }
}

fn next(
    evaluator: &PolicyEvaluator,
    state: &Execution,
    catalogue: &Catalogue,
    now: Timestamp,
) -> Vec<Event> {
    let planned = planning::decide(state, catalogue, now);
    if !planned.is_empty() {
        return planned;
    }
    let verified = evaluator.decide_execution(
        state,
        catalogue,
        now,
        (
            &Budgets::new(),
            &domain::task::Task::default(),
            &domain::task::identical::Inspected::new(),
        ),
    );
    let verified = verified.unwrap().events;
    if !verified.is_empty() {
        return verified;
    }
    let context = running::Context {
        now,
        owner: "00000000-0000-7000-8000-00000000000e".parse().unwrap(),
        fresh_triggers: &BTreeSet::new(),
        in_flight: &|_, _| true,
        overdue: &|_, _| false,
        catalogue,
        has_capacity: &|_, _| true,
        earlier_call: &|_| None,
        session: &|_| None,
        token_hash: &|step, attempt| Digest::of(format!("{step}{attempt}").as_bytes()),
    };
    let driven = running::drive(state, &context);
    if driven.is_empty() {
        done(state, now)
    } else {
        driven
    }
}

/// Returns the events that complete the running step, as if its skill were an echo.
fn done(state: &Execution, now: Timestamp) -> Vec<Event> {
    let Some(known) = state.valid_state() else {
        return Vec::new();
    };
    let Stage::Running(run) = &known.stage else {
        return Vec::new();
    };
    let mut steps = run.steps.iter();
    let started = steps.find_map(|(id, step)| Some((id, step.attempt()?.number)));
    let Some((step_id, attempt)) = started else {
        return Vec::new();
    };
    let output = json!({ "message": "hello" });
    vec![
        StepCompleted {
            execution_id: known.id,
            run_id: run.id(known.id),
            step_id: step_id.clone(),
            completed_at: now,
            attempt,
            output_digest: Digest::of_json(&output).unwrap(),
            native: None,
            deviations: Vec::new(),
            output,
            rules: RULES_VERSION,
        }
        .into(),
    ]
}

pub fn echo() -> Value {
    json!([{ "id": "say", "uses": "core.echo/echo", "with": { "message": "hello" } }])
}

/// Returns two steps. The second is reevaluated once the output of the first is known.
pub fn chained() -> Value {
    json!([
        { "id": "say", "uses": "core.echo/echo", "with": { "message": "hello" } },
        { "id": "repeat", "uses": "core.echo/echo", "needs": ["say"],
          "with": { "message": { "$from": "/steps/say/output/message" } } },
    ])
}

pub fn faulty() -> Value {
    json!([{ "id": "say", "uses": "core.unknown/echo", "with": {} }])
}
