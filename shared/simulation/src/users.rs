//! Simulated users, who send API requests to the intake service and record the responses.
//!
//! * [`holds`]: placing and lifting holds
//! * [`interventions`]: corrections and resolutions
//! * [`schedules`]: creating and disabling schedules

pub mod holds;
mod interventions;
mod schedules;

use std::sync::Arc;

use axum::{
    body::Body,
    http::{Request, StatusCode},
};
use contracts::{
    canonical::Digest,
    ids::{ExecutionId, RunId, SkillKey, SkillVersion, StepId},
    plan::Mode,
    subject::AggregateId,
};
use domain::{
    execution::{Block, Execution, ExecutionState},
    record::review::Review,
};
use host::aggregate;
use journal::memory::MemoryJournal;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use tokio::time::{Duration, sleep, timeout};
use tower::ServiceExt as _;

use crate::{
    audit::Confirmation,
    coverage::phase,
    observer::Observer,
    oracle::{self, Oracle},
    processes::Processes,
    script::{
        Control, ExecutionName, MessageKind, Person, Plan, ReviewedContent, Skill, Submit, Vote,
    },
    shop::{self, GATE, SHOP_FIXTURE},
};

/// The maximum time that a caller waits for a response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(12);

/// The maximum number of times that a request is sent while its outcome is unknown. The request must have an
/// idempotency key or be safe to repeat.
const TRIES: u8 = 4;

/// The maximum response size, in bytes.
const RESPONSE_BYTES_MAX: usize = 4 * 1024 * 1024;

pub struct SimulatedUsers {
    pub processes: Arc<Processes>,
    pub memory: MemoryJournal,
    pub observer: Arc<Observer>,
}

/// The result of a call, as a worker reports it.
pub struct Report {
    pub execution: ExecutionId,
    pub step: StepId,
    /// The completion token of the call.
    pub token: String,
    /// `None` if the action was not performed.
    pub output: Option<Value>,
    pub retryable: bool,
}

/// The response to a request.
#[derive(Debug, Clone)]
pub struct Response {
    pub status: StatusCode,
    pub body: Value,
}

impl Response {
    fn code(&self) -> String {
        if self.status.is_success() {
            return self.status.as_u16().to_string();
        }
        let code = self.body.get("code").and_then(Value::as_str);
        code.map_or_else(|| self.status.as_u16().to_string(), str::to_owned)
    }

    /// Returns a field of the response, if the request succeeded.
    fn field<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        let body = self.status.is_success().then_some(&self.body)?;
        serde_json::from_value(body.get(name)?.clone()).ok()
    }

    fn skill(&self) -> Option<(SkillKey, SkillVersion)> {
        Some((self.field("skillKey")?, self.field("version")?))
    }

    /// Returns whether the outcome of the request is unknown.
    fn is_outcome_unknown(&self) -> bool {
        self.status.is_server_error()
    }
}

impl SimulatedUsers {
    async fn call(
        &self,
        by: Person,
        via: u8,
        operation: &str,
        body: &Map<String, Value>,
        key: Option<&str>,
    ) -> Option<Response> {
        let routes = self.processes.routes(via)?;
        let mut request = Request::post(format!("/v1/{operation}"))
            .header("authorization", format!("Bearer {}", shop::token_of(by)))
            .header("content-type", "application/json");
        if let Some(key) = key {
            request = request.header("idempotency-key", key);
        }
        let body = serde_json::to_vec(body).ok()?;
        let request = request.body(Body::from(body)).ok()?;
        let exchange = async {
            let response = routes.oneshot(request).await.ok()?;
            let (parts, body) = response.into_parts();
            let bytes = axum::body::to_bytes(body, RESPONSE_BYTES_MAX).await.ok()?;
            Some(Response {
                status: parts.status,
                body: serde_json::from_slice(&bytes).unwrap_or(Value::Null),
            })
        };
        timeout(RESPONSE_TIMEOUT, exchange).await.ok()?
    }

    /// Sends a request to intake instance `via` (1 or 2). While the outcome is unknown, retries it, alternating
    /// between the two instances.
    async fn call_with_retries(
        &self,
        by: Person,
        via: u8,
        operation: &str,
        body: &Map<String, Value>,
        key: Option<&str>,
    ) -> Option<Response> {
        let mut last = None;
        for attempt in 0..TRIES {
            let via = if attempt % 2 == 0 { via } else { 3 - via };
            last = self.call(by, via, operation, body, key).await;
            match &last {
                Some(reply) if !reply.is_outcome_unknown() => return last,
                Some(_) | None => sleep(Duration::from_millis(700)).await,
            }
        }
        last
    }

    /// Sends a command with retries. For coverage, records its response code together with the execution's state
    /// before the command.
    async fn command(
        &self,
        target: Option<(ExecutionName, ExecutionId)>,
        by: Person,
        via: u8,
        operation: &'static str,
        body: Map<String, Value>,
    ) -> Option<Response> {
        let state = match target {
            Some((_, id)) => self.state(id).await,
            None => Execution::NeverReceived,
        };
        let path = operation.split(' ').next().unwrap_or(operation);
        let reply = self.call_with_retries(by, via, path, &body, None).await;
        let code = reply
            .as_ref()
            .map_or_else(|| "no answer".to_owned(), Response::code);
        let phase = if target.is_some() { phase(&state) } else { "-" };
        self.observer.count_command(operation, phase, &code);
        let target_label = target.map_or_else(String::new, |(name, _)| format!(" of {name}"));
        self.observer
            .log_line(|| format!("{by} asks for {operation}{target_label}: {code}"));
        reply
    }

    pub async fn state(&self, id: ExecutionId) -> Execution {
        let aggregate = AggregateId::execution(SHOP_FIXTURE.workspace.clone(), id);
        let loaded = aggregate::load_confirmed::<Execution>(&self.memory, &aggregate).await;
        loaded.unwrap_or(Execution::NeverReceived)
    }

    pub async fn submit(&self, submit: &Submit) {
        let salt = submit.name.to_string();
        let mut body = shop::intent(&SHOP_FIXTURE.workspace, submit.plan, &salt);
        if submit.manual_start {
            body.insert("start".to_owned(), json!("manual"));
        }
        if submit.mode != Mode::Autonomous {
            body.insert("mode".to_owned(), json!(submit.mode));
        }
        if let Some(ms) = submit.deadline_ms {
            let deadline = self.observer.now().plus_ms(ms);
            body.insert("deadlineAt".to_owned(), json!(deadline));
        }
        let key = submit.keyed.then(|| format!("key-{}", submit.name));
        self.observer
            .record_submission(submit.name, submit.by, body.clone(), key.clone());
        let operation = "intent.submit";
        let reply = if key.is_some() {
            let key = key.as_deref();
            self.call_with_retries(submit.by, submit.via, operation, &body, key)
                .await
        } else {
            // Sent only once, because without an idempotency key a retry would create another execution.
            self.call(submit.by, submit.via, operation, &body, None)
                .await
        };
        self.record_submission(submit.name, "nothing", reply);
    }

    pub async fn repeat(&self, name: ExecutionName, other_body: bool, via: u8) {
        let Some(submitted) = self.observer.submission(name) else {
            return;
        };
        let mut body = submitted.body;
        if other_body {
            body.insert("text".to_owned(), json!("something else"));
        }
        let state = match self.observer.id(name) {
            Some(id) => self.state(id).await,
            None => Execution::NeverReceived,
        };
        let key = submitted.key.as_deref();
        let operation = "intent.submit";
        if key.is_some() {
            let reply = self
                .call_with_retries(submitted.by, via, operation, &body, key)
                .await;
            let first = if other_body {
                "another body"
            } else {
                phase(&state)
            };
            if other_body {
                let code = reply
                    .as_ref()
                    .map_or_else(|| "no answer".to_owned(), Response::code);
                self.observer
                    .count_command("intent.submit (other body)", phase(&state), &code);
                self.observer.log_line(|| {
                    format!("{} submits {name} with another body: {code}", submitted.by)
                });
                if reply.is_some_and(|reply| reply.status.is_success()) {
                    self.observer.record_accepted_body(name, true);
                }
            } else {
                self.record_submission(name, first, reply);
            }
        }
    }

    fn record_submission(&self, name: ExecutionName, phase: &str, reply: Option<Response>) {
        let code = reply
            .as_ref()
            .map_or_else(|| "no answer".to_owned(), Response::code);
        self.observer.count_command("intent.submit", phase, &code);
        self.observer
            .log_line(|| format!("{name} is submitted: {code}"));
        let Some(reply) = reply.filter(|reply| reply.status.is_success()) else {
            return;
        };
        let id = reply.body.get("executionId").and_then(Value::as_str);
        if let Some(id) = id.and_then(|id| id.parse::<ExecutionId>().ok()) {
            self.observer.bind_name(name, id);
            self.observer.record_accepted_body(name, false);
            self.observer
                .on_confirmed(&Confirmation::Submitted { execution: id });
        }
    }

    pub async fn offer_draft(&self, name: ExecutionName, plan: Plan, via: u8) {
        let Some(id) = self.observer.id(name) else {
            return;
        };
        let intent = domain::execution::intake::intent_id(id);
        let draft = shop::draft(plan, &name.to_string());
        let mut body = object(json!({ "executionId": id, "intentId": intent }));
        body.insert(
            "draft".to_owned(),
            draft.unwrap_or_else(|| json!({ "steps": [] })),
        );
        self.command(
            Some((name, id)),
            Person::Pat,
            via,
            "plan.compile (draft)",
            body,
        )
        .await;
    }

    pub async fn request_plan(&self, name: ExecutionName, via: u8) {
        let Some(id) = self.observer.id(name) else {
            return;
        };
        let intent = domain::execution::intake::intent_id(id);
        let body = object(json!({ "executionId": id, "intentId": intent }));
        let reply = self
            .command(Some((name, id)), Person::Root, via, "plan.compile", body)
            .await;
        if let Some(plan) = reply.and_then(|reply| reply.field("planId")) {
            let execution = id;
            self.observer
                .on_confirmed(&Confirmation::Planned { execution, plan });
        }
    }

    pub async fn vote(&self, vote: &Vote) {
        let Some(id) = self.observer.id(vote.execution) else {
            return;
        };
        let state = self.state(id).await;
        let block = open_block(&state);
        sleep(Duration::from_millis(vote.delay_ms)).await;
        let who = vote.by.as_str();
        let step = block.as_ref().map_or("note", |(step, _)| step.as_str());
        let mut body = object(json!({ "executionId": id, "stepId": step }));
        let (operation, name) = if vote.approves {
            ("execution.approve", "approvedBy")
        } else {
            body.insert("reason".to_owned(), json!("not like this"));
            ("execution.reject", "rejectedBy")
        };
        body.insert(name.to_owned(), json!(who));
        if let Some((_, block)) = &block {
            let other = Digest::of(b"something else");
            let opened = &block.opened;
            let (plan, inputs, id) = match vote.reviewed {
                ReviewedContent::Everything => (opened.plan_hash, opened.inputs_digest, true),
                ReviewedContent::OtherPlan => (other, opened.inputs_digest, true),
                ReviewedContent::OtherInputs => (opened.plan_hash, other, true),
                ReviewedContent::OtherBlock | ReviewedContent::Nothing => {
                    (opened.plan_hash, opened.inputs_digest, false)
                }
            };
            if vote.reviewed != ReviewedContent::Nothing {
                body.insert("planHash".to_owned(), json!(plan));
                body.insert("inputsDigest".to_owned(), json!(inputs));
            }
            if vote.reviewed == ReviewedContent::OtherBlock {
                let other = contracts::ids::BlockId::of(uuid::Uuid::from_u128(1));
                body.insert("blockId".to_owned(), json!(other));
            } else if id {
                body.insert("blockId".to_owned(), json!(opened.block_id));
            }
        }
        if vote.approves {
            let bound = block
                .as_ref()
                .filter(|_| vote.reviewed != ReviewedContent::Nothing);
            let shown = bound.and_then(|(_, block)| shown_inputs(&state, block));
            let step = step.to_owned();
            self.observer.with_oracle(|it| {
                it.record_request(id, vote.by, oracle::Request::Approval { step, shown });
            });
        }
        let reply = self
            .command(
                Some((vote.execution, id)),
                vote.by,
                vote.via,
                operation,
                body,
            )
            .await;
        if reply.is_some_and(|reply| reply.status.is_success()) {
            let Ok(step) = step.parse() else { return };
            let confirmation = if vote.approves {
                Confirmation::Approved {
                    execution: id,
                    step,
                    voter: shop::principal(vote.by),
                }
            } else {
                Confirmation::Rejected {
                    execution: id,
                    step,
                }
            };
            self.observer.on_confirmed(&confirmation);
        }
    }

    pub async fn cancel(&self, name: ExecutionName, by: Person, via: u8) {
        let Some(id) = self.observer.id(name) else {
            return;
        };
        let body = object(json!({ "executionId": id, "cancelledBy": by.as_str() }));
        let reply = self
            .command(Some((name, id)), by, via, "execution.cancel", body)
            .await;
        if reply.is_some_and(|reply| reply.status.is_success()) {
            self.observer
                .on_confirmed(&Confirmation::Cancelled { execution: id });
        }
    }

    pub async fn send_message(&self, name: ExecutionName, kind: MessageKind, via: u8) {
        let Some(id) = self.observer.id(name) else {
            return;
        };
        if kind == MessageKind::Correction {
            return self.correct(name, id, via).await;
        }
        if kind == MessageKind::Caller {
            for state in ["disconnected", "collected"] {
                let body = object(json!({ "executionId": id, "state": state }));
                let operation = "execution.caller.report";
                self.command(Some((name, id)), Person::Ada, via, operation, body)
                    .await;
            }
            return;
        }
        let (operation, body) = match kind {
            MessageKind::Signal => (
                "execution.signal",
                json!({ "name": GATE, "data": { "door": 7 } }),
            ),
            MessageKind::Other => (
                "execution.signal",
                json!({ "name": GATE, "data": "another" }),
            ),
            MessageKind::Comment | MessageKind::Caller | MessageKind::Correction => {
                ("execution.comment", json!({ "text": "it is for a friend" }))
            }
        };
        let mut body = object(body);
        body.insert("executionId".to_owned(), json!(id));
        let reply = self
            .command(Some((name, id)), Person::Ada, via, operation, body)
            .await;
        if reply.is_some_and(|reply| reply.status.is_success()) && kind != MessageKind::Comment {
            self.observer
                .on_confirmed(&Confirmation::Signalled { execution: id });
        }
    }

    pub async fn start(&self, name: ExecutionName, mode: Option<Mode>, via: u8) {
        let Some(id) = self.observer.id(name) else {
            return;
        };
        let Some(plan) = self.plan_of(id).await else {
            return;
        };
        let mut body = object(json!({ "executionId": id, "planId": plan }));
        if let Some(mode) = mode {
            body.insert("mode".to_owned(), json!(mode));
        }
        let reply = self
            .command(Some((name, id)), Person::Root, via, "execution.start", body)
            .await;
        if reply.is_some_and(|reply| reply.status.is_success()) {
            self.observer
                .on_confirmed(&Confirmation::Started { execution: id });
        }
    }

    pub async fn verify(&self, name: ExecutionName, via: u8) {
        let Some(id) = self.observer.id(name) else {
            return;
        };
        let Some(plan) = self.plan_of(id).await else {
            return;
        };
        let body = object(json!({ "executionId": id, "planId": plan }));
        let reply = self
            .command(Some((name, id)), Person::Root, via, "plan.verify", body)
            .await;
        if let Some(plan) = reply.and_then(|reply| reply.field("planId")) {
            let execution = id;
            self.observer
                .on_confirmed(&Confirmation::Judged { execution, plan });
        }
    }

    /// Pauses, resumes, retries or aborts the active run, or else the last one. If there is no run yet, the request
    /// specifies one that does not exist.
    pub async fn control(&self, name: ExecutionName, kind: Control, via: u8) {
        let Some(id) = self.observer.id(name) else {
            return;
        };
        let state = self.state(id).await;
        let run = state.valid_state().and_then(ExecutionState::run_id);
        let run = run.unwrap_or(RunId {
            execution: id,
            number: 1,
        });
        let (operation, by) = match kind {
            Control::Pause => ("execution.pause", "pausedBy"),
            Control::Resume => ("execution.resume", "resumedBy"),
            Control::Retry | Control::Again => ("execution.retry", "retriedBy"),
            Control::Abort => ("execution.abort", "abortedBy"),
        };
        let mut body = object(json!({ "runId": run }));
        body.insert(by.to_owned(), json!(Person::Root.as_str()));
        if kind == Control::Again
            && let Some(steps) = state.valid_state().and_then(ExecutionState::steps)
            && let Some(first) = steps.keys().next()
        {
            self.observer
                .with_oracle(|it| it.record_request(id, Person::Root, oracle::Request::Repetition));
            body.insert("from".to_owned(), json!(first));
            body.insert(
                "confirm".to_owned(),
                json!(steps.keys().collect::<Vec<_>>()),
            );
        }
        let before = self.observer.pauses(run);
        let reply = self
            .command(Some((name, id)), Person::Root, via, operation, body)
            .await;
        if reply.is_some_and(|reply| reply.status.is_success()) {
            self.observer.on_confirmed(&match kind {
                Control::Pause => Confirmation::Paused { run, before },
                Control::Resume => Confirmation::Resumed { run, before },
                Control::Retry | Control::Again => Confirmation::Retried { run },
                Control::Abort => Confirmation::Cancelled { execution: id },
            });
        }
    }

    /// Reports the result of a call that a worker accepted. Returns false if the report did not succeed.
    pub async fn report(&self, report: &Report, via: u8) -> bool {
        let (id, step) = (report.execution, &report.step);
        let Some(name) = self.observer.name(id) else {
            return false;
        };
        let mut body = object(json!({
            "executionId": id, "stepId": step, "token": report.token,
        }));
        if let Some(output) = &report.output {
            body.insert("outcome".to_owned(), json!("completed"));
            body.insert("output".to_owned(), output.clone());
        } else {
            body.insert("outcome".to_owned(), json!("failed"));
            body.insert("errorCode".to_owned(), json!("NOT_DONE"));
            body.insert("retryable".to_owned(), json!(report.retryable));
        }
        let operation = "execution.step.report";
        let reply = self
            .command(Some((name, id)), Person::Walt, via, operation, body)
            .await;
        let is_accepted = reply.is_some_and(|reply| reply.status.is_success());
        if is_accepted {
            let step = step.clone();
            let execution = id;
            self.observer
                .on_confirmed(&Confirmation::Reported { execution, step });
        }
        is_accepted
    }

    /// Returns the plan ID, or a nonexistent ID if there is no plan yet.
    async fn plan_of(&self, id: ExecutionId) -> Option<Value> {
        let state = self.state(id).await;
        let execution = state.valid_state()?;
        let plan = execution.compiled().map(|compiled| json!(compiled.plan_id));
        Some(plan.unwrap_or_else(|| json!(uuid::Uuid::from_u128(2))))
    }

    pub async fn activate(&self, bundle: crate::script::Bundle, via: u8) {
        self.observer
            .with_oracle(|it| it.record_activation_request(bundle));
        let body = object(json!({ "bundle": SHOP_FIXTURE.bundle(bundle) }));
        let reply = self
            .command(None, Person::Root, via, "policy.activate", body)
            .await;
        if let Some(hash) = reply.and_then(|reply| reply.field("hash")) {
            let workspace = SHOP_FIXTURE.workspace.clone();
            self.observer
                .on_confirmed(&Confirmation::Activated { workspace, hash });
            self.observer.with_oracle(Oracle::confirm_activation);
        }
    }

    pub async fn install(&self, skill: Skill, via: u8) {
        let manifest = SHOP_FIXTURE.manifest(skill);
        let mut body = skill_version(manifest);
        let digest = manifest.pointer("/artifact/digest").cloned();
        body.insert("artifactDigest".to_owned(), digest.unwrap_or_default());
        body.insert("manifest".to_owned(), manifest.clone());
        let reply = self
            .command(None, Person::Root, via, "skill.install", body)
            .await;
        if let Some((key, version)) = reply.and_then(|reply| reply.skill()) {
            let workspace = SHOP_FIXTURE.workspace.clone();
            self.observer.on_confirmed(&Confirmation::Installed {
                workspace,
                key,
                version,
            });
        }
    }

    pub async fn disable(&self, skill: Skill, via: u8) {
        let mut body = skill_version(SHOP_FIXTURE.manifest(skill));
        body.insert("disabledBy".to_owned(), json!(Person::Root.as_str()));
        let reply = self
            .command(None, Person::Root, via, "skill.disable", body)
            .await;
        if let Some((key, version)) = reply.and_then(|reply| reply.skill()) {
            let workspace = SHOP_FIXTURE.workspace.clone();
            self.observer.on_confirmed(&Confirmation::Disabled {
                workspace,
                key,
                version,
            });
        }
    }
}

/// Returns the request fields that identify a skill version.
fn skill_version(manifest: &Value) -> Map<String, Value> {
    let part = |pointer: &str| manifest.pointer(pointer).cloned().unwrap_or_default();
    object(json!({ "skillKey": part("/skill/key"), "version": part("/skill/version") }))
}

/// Returns the step inputs that an approver sees in the list of pending approvals.
fn shown_inputs(state: &Execution, block: &Block) -> Option<Value> {
    Review::of(state.valid_state()?, block)?.inputs
}

/// Returns the first approval request that is waiting for votes, with the ID of its step.
pub fn open_block(state: &Execution) -> Option<(String, Block)> {
    let execution = state.valid_state()?;
    let runnable = execution
        .run()?
        .steps
        .iter()
        .filter(|(_, step)| execution.may_progress(step));
    runnable.into_iter().find_map(|(id, step)| {
        let block = step.open_block()?;
        Some((id.to_string(), block.clone()))
    })
}

fn object(value: Value) -> Map<String, Value> {
    match value {
        Value::Object(object) => object,
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => {
            Map::new()
        }
    }
}
