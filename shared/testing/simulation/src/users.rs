//! Simulated users, who send API requests to the intake service and record the responses.
//!
//! * [`batches`]: dropped and corrected items
//! * [`catalogue`]: policies, skills, holds and schedules
//! * [`erasure`]: erasure requests, legal holds and the retention period
//! * [`interventions`]: corrections and resolutions
//! * [`principals`]: changes to principals, and an agent's commands
//! * [`tasks`]: the host of an agent's tasks

mod batches;
pub mod catalogue;
mod erasure;
mod interventions;
mod principals;
mod tasks;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use axum::{
    body::Body,
    http::{Request, StatusCode},
};
use contracts::{
    canonical::Digest,
    ids::{BlockId, ExecutionId, RunId, StepId, TaskId},
    operations::WARNING_HEADER,
    plan::Mode,
    subject::AggregateId,
};
use domain::{
    execution::{Block, Execution, ExecutionState, intake::intent_id},
    record::review::Review,
};
use host::aggregate;
use journal::memory::MemoryJournal;
use serde::{Deserialize as _, de::DeserializeOwned};
use serde_json::{Map, Value, json};
use tokio::time::{Duration, sleep, timeout};
use tower::ServiceExt as _;

use crate::{
    audit::{Confirmation, ExecutionChange},
    coverage::phase,
    observer::Observer,
    oracle,
    processes::Processes,
    script::{
        Control, ExecutionName, ExecutionRequest, MessageKind, Person, Plan, ReviewedContent,
        Submit, Vote,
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
    /// The tokens that the API has issued under each name, oldest first.
    pub tokens: Mutex<BTreeMap<Person, Vec<String>>>,
    /// Tod's latest task.
    pub task: Mutex<Option<TaskId>>,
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

/// The execution that a command is about, and the intake that receives the command.
#[derive(Clone, Copy)]
struct Target {
    name: ExecutionName,
    id: ExecutionId,
    via: u8,
}

/// The response to a request.
struct Response {
    status: StatusCode,
    has_warning: bool,
    body: Value,
}

impl Response {
    fn is_success(&self) -> bool {
        self.status.is_success()
    }

    fn field<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_value(self.body.get(name)?.clone()).ok()
    }

    /// Returns whether the outcome of the request is unknown.
    fn is_outcome_unknown(&self) -> bool {
        self.status.is_server_error()
    }
}

/// Returns the error code of a response, or else its HTTP status.
fn response_code(response: Option<&Response>) -> String {
    let Some(response) = response else {
        return "no answer".to_owned();
    };
    let error_code = response.field("code").filter(|_| !response.is_success());
    error_code.unwrap_or_else(|| response.status.as_u16().to_string())
}

impl SimulatedUsers {
    async fn call(
        &self,
        token: &str,
        via: u8,
        operation: &str,
        body: &Value,
        key: Option<&str>,
    ) -> Option<Response> {
        let routes = self.processes.routes(via)?;
        let mut request = Request::post(format!("/v1/{operation}"))
            .header("authorization", format!("Bearer {token}"))
            .header("content-type", "application/json");
        if let Some(key) = key {
            request = request.header("idempotency-key", key);
        }
        let request = request.body(Body::from(body.to_string())).ok()?;
        let exchange = async {
            let response = routes.oneshot(request).await.ok()?;
            let (parts, body) = response.into_parts();
            let bytes = axum::body::to_bytes(body, RESPONSE_BYTES_MAX).await.ok()?;
            Some(Response {
                status: parts.status,
                has_warning: parts.headers.contains_key(WARNING_HEADER),
                body: serde_json::from_slice(&bytes).unwrap_or(Value::Null),
            })
        };
        let sent_at = self.observer.now();
        let response = timeout(RESPONSE_TIMEOUT, exchange).await.ok()??;
        self.check_authentication(token, sent_at, &response);
        Some(response)
    }

    /// Sends a request to intake instance `via` (1 or 2). While the outcome is unknown, retries it, alternating
    /// between the two instances.
    async fn call_with_retries(
        &self,
        token: &str,
        via: u8,
        operation: &str,
        body: &Value,
        key: Option<&str>,
    ) -> Option<Response> {
        let mut last = None;
        for attempt in 0..TRIES {
            let via = if attempt % 2 == 0 { via } else { 3 - via };
            last = self.call(token, via, operation, body, key).await;
            match &last {
                Some(reply) if !reply.is_outcome_unknown() => return last,
                Some(_) | None => sleep(Duration::from_millis(700)).await,
            }
        }
        last
    }

    /// Sends a command with retries, and returns the response if it succeeded. For coverage, records the response
    /// code together with the state that the `execution`, if any, had before the command.
    async fn send_command(
        &self,
        execution: Option<(ExecutionName, &'static str)>,
        by: Person,
        via: u8,
        operation: &str,
        body: Value,
    ) -> Option<Response> {
        let path = operation.split(' ').next().unwrap_or(operation);
        let run = body.get("runId").and_then(|it| RunId::deserialize(it).ok());
        if let Some(run) = run.filter(|_run| path == "execution.retry") {
            self.observer
                .with_oracle(|it| it.restores.record_retry_request(run.execution));
        }
        let token = self.token_of(by)?;
        let reply = self.call_with_retries(&token, via, path, &body, None).await;
        let code = response_code(reply.as_ref());
        let phase = execution.map_or("-", |(_, phase)| phase);
        self.observer.count_command(operation, phase, &code);
        let label = execution.map_or_else(String::new, |(name, _)| format!(" on {name}"));
        self.observer
            .log_line(|| format!("{by} calls {operation}{label}: {code}"));
        reply.filter(Response::is_success)
    }

    async fn command(
        &self,
        target: Target,
        by: Person,
        operation: &str,
        body: impl Into<Value>,
    ) -> Option<Response> {
        let execution = Some((target.name, phase(&self.state(target.id).await)));
        self.send_command(execution, by, target.via, operation, body.into())
            .await
    }

    pub async fn state(&self, id: ExecutionId) -> Execution {
        let aggregate = AggregateId::execution(SHOP_FIXTURE.workspace.clone(), id);
        let loaded = aggregate::load_confirmed::<Execution>(&self.memory, &aggregate).await;
        loaded.unwrap_or(Execution::NeverReceived)
    }

    /// Sends a request about an execution. Commands are dropped while the execution's ID is unknown.
    pub async fn send(&self, name: ExecutionName, request: ExecutionRequest, via: u8) {
        use ExecutionRequest as Request;
        let target = self.observer.id(name).map(|id| Target { name, id, via });
        let change = match (request, target) {
            (Request::Submit(submit), _) => return self.submit(name, submit, via).await,
            (Request::Repeat { other_body }, _) => return self.repeat(name, other_body, via).await,
            (_, None) => return,
            (Request::OfferDraft(plan), Some(target)) => {
                return self.offer_draft(target, plan).await;
            }
            (Request::Agent(command), Some(target)) => {
                return self.send_as_agent(target, command).await;
            }
            (Request::Erasure(command), Some(target)) => {
                return self.manage_erasure(target, command).await;
            }
            (Request::GetPlan, Some(target)) => self.request_plan(target).await,
            (Request::Vote(vote), Some(target)) => self.vote(target, vote).await,
            (Request::Cancel(by), Some(target)) => self.cancel(target, by).await,
            (Request::Start(mode), Some(target)) => self.start(target, mode).await,
            (Request::Verify, Some(target)) => self.verify(target).await,
            (Request::Control(kind), Some(target)) => self.control(target, kind).await,
            (Request::Resolve(by, kind), Some(target)) => self.resolve(target, by, kind).await,
            (Request::Message(kind), Some(target)) => self.send_message(target, kind).await,
        };
        if let Some((target, change)) = target.zip(change) {
            self.confirm(target.id, change);
        }
    }

    fn confirm(&self, id: ExecutionId, change: ExecutionChange) {
        let confirmation = Confirmation::Execution(id, change);
        self.observer
            .audit(|auditor, now| auditor.on_confirmed(now, &confirmation));
    }

    async fn submit(&self, name: ExecutionName, submit: Submit, via: u8) {
        let (by, salt) = (submit.by, name.to_string());
        let Some(token) = self.token_of(by) else {
            return;
        };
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
        let key = submit.keyed.then(|| format!("key-{name}"));
        self.observer
            .record_submission(name, by, body.clone(), key.clone());
        let (operation, body, key) = ("intent.submit", Value::Object(body), key.as_deref());
        let reply = if key.is_some() {
            self.call_with_retries(&token, via, operation, &body, key)
                .await
        } else {
            // Sent only once, because without an idempotency key a retry would create another execution.
            self.call(&token, via, operation, &body, None).await
        };
        self.record_submission(name, &token, "nothing", reply);
    }

    async fn repeat(&self, name: ExecutionName, other_body: bool, via: u8) {
        let Some(submitted) = self.observer.submission(name) else {
            return;
        };
        let (by, mut body, key) = (submitted.by, submitted.body, submitted.key.as_deref());
        if other_body {
            body.insert("text".to_owned(), json!("something else"));
        }
        let phase = match submitted.id {
            Some(id) => phase(&self.state(id).await),
            None => phase(&Execution::NeverReceived),
        };
        let Some(token) = key.and_then(|_| self.token_of(by)) else {
            return;
        };
        let (operation, body) = ("intent.submit", Value::Object(body));
        let reply = self
            .call_with_retries(&token, via, operation, &body, key)
            .await;
        if !other_body {
            return self.record_submission(name, &token, phase, reply);
        }
        let code = response_code(reply.as_ref());
        self.observer
            .count_command("intent.submit (other body)", phase, &code);
        self.observer
            .log_line(|| format!("{by} submits {name} with another body: {code}"));
        if reply.is_some_and(|reply| reply.is_success()) {
            self.observer.record_accepted_body(name, true);
        }
    }

    fn record_submission(
        &self,
        name: ExecutionName,
        token: &str,
        phase: &str,
        reply: Option<Response>,
    ) {
        let code = response_code(reply.as_ref());
        self.observer.count_command("intent.submit", phase, &code);
        self.observer
            .log_line(|| format!("{name} is submitted: {code}"));
        let reply = reply.filter(Response::is_success);
        if let Some(id) = reply.and_then(|reply| reply.field("executionId")) {
            self.observer.bind_name(name, id);
            if let Some(submitted) = self.observer.submission(name) {
                let has_plan = ["draft", "metadata"]
                    .iter()
                    .any(|it| submitted.body.contains_key(*it));
                let task_token = (submitted.by == Person::Tod).then_some(token);
                self.observer
                    .with_oracle(|it| it.confirm_submission(id, has_plan, task_token));
            }
            self.observer.record_accepted_body(name, false);
            self.confirm(id, ExecutionChange::Submitted);
            self.check_reach(token, id, true);
        }
    }

    async fn offer_draft(&self, target: Target, plan: Plan) {
        let draft = shop::draft(plan, &target.name.to_string());
        let draft = draft.unwrap_or_else(|| json!({ "steps": [] }));
        let body =
            json!({ "executionId": target.id, "intentId": intent_id(target.id), "draft": draft });
        self.command(target, Person::Pat, "plan.compile (draft)", body)
            .await;
    }

    async fn request_plan(&self, target: Target) -> Option<ExecutionChange> {
        let body = json!({ "executionId": target.id, "intentId": intent_id(target.id) });
        let reply = self.command(target, Person::Root, "plan.compile", body);
        reply.await?.field("planId").map(ExecutionChange::Planned)
    }

    async fn vote(&self, target: Target, vote: Vote) -> Option<ExecutionChange> {
        let id = target.id;
        let state = self.state(id).await;
        let block = open_block(&state);
        sleep(Duration::from_millis(vote.delay_ms)).await;
        let step = block.as_ref().map_or("note", |(step, _)| step.as_str());
        let mut body = object(json!({ "executionId": id, "stepId": step }));
        let (operation, name) = if vote.approves {
            ("execution.approve", "approvedBy")
        } else {
            body.insert("reason".to_owned(), json!("not like this"));
            ("execution.reject", "rejectedBy")
        };
        body.insert(name.to_owned(), json!(vote.by.as_str()));
        if vote.is_standing {
            body.insert(
                "standing".to_owned(),
                json!({ "uses": shop::STANDING_USES }),
            );
        }
        let reviewed = block
            .as_ref()
            .filter(|_| vote.reviewed != ReviewedContent::Nothing);
        if let Some((_, Block { opened, .. })) = reviewed {
            let (mut plan, mut inputs, mut block_id) =
                (opened.plan_hash, opened.inputs_digest, opened.block_id);
            match vote.reviewed {
                ReviewedContent::OtherPlan => plan = Digest::of(b"something else"),
                ReviewedContent::OtherInputs => inputs = Digest::of(b"something else"),
                ReviewedContent::OtherBlock => block_id = BlockId::of(uuid::Uuid::from_u128(1)),
                ReviewedContent::Everything | ReviewedContent::Nothing => {}
            }
            body.insert("planHash".to_owned(), json!(plan));
            body.insert("inputsDigest".to_owned(), json!(inputs));
            body.insert("blockId".to_owned(), json!(block_id));
        }
        if vote.approves {
            let shown = reviewed.and_then(|(_, block)| shown_inputs(&state, block));
            let step = step.to_owned();
            self.inform_oracle(id, vote.by, oracle::Request::Approval { step, shown });
        }
        self.command(target, vote.by, operation, body).await?;
        let step = step.parse().ok()?;
        Some(if vote.approves {
            ExecutionChange::Approved(step, shop::principal(vote.by))
        } else {
            ExecutionChange::Rejected(step)
        })
    }

    fn inform_oracle(&self, id: ExecutionId, by: Person, request: oracle::Request) {
        self.observer
            .with_oracle(|it| it.record_request(id, by, request));
    }

    async fn cancel(&self, target: Target, by: Person) -> Option<ExecutionChange> {
        let body = json!({ "executionId": target.id, "cancelledBy": by.as_str() });
        let reply = self.command(target, by, "execution.cancel", body).await?;
        if !reply.has_warning {
            self.observer
                .with_oracle(|it| it.restores.confirm_cancellation(target.id));
        }
        Some(ExecutionChange::Cancelled)
    }

    async fn send_message(&self, target: Target, kind: MessageKind) -> Option<ExecutionChange> {
        let (id, by) = (target.id, Person::Ada);
        match kind {
            MessageKind::Signal => return self.signal(target, json!({ "door": 7 })).await,
            MessageKind::Other => return self.signal(target, json!("another")).await,
            MessageKind::Comment => {
                let body = json!({ "text": "it is for a friend", "executionId": id });
                self.command(target, by, "execution.comment", body).await;
            }
            MessageKind::Caller => {
                for state in ["disconnected", "collected"] {
                    let body = json!({ "executionId": id, "state": state });
                    self.command(target, by, "execution.caller.report", body)
                        .await;
                }
            }
            MessageKind::Correction => self.correct(target).await,
            MessageKind::CorrectedRetry
            | MessageKind::DroppingRetry
            | MessageKind::ReopeningRetry => return self.retry_with_change(target, kind).await,
            MessageKind::Confirm => return self.answer(target, Person::Root, true).await,
            MessageKind::Decline => return self.answer(target, Person::Root, false).await,
            MessageKind::AgentConfirm => return self.answer(target, Person::Tod, true).await,
            MessageKind::ApproveFolder => return self.approve_folder(target).await,
            MessageKind::DropFirst => return self.drop_item(target, false).await,
            MessageKind::DropLast => return self.drop_item(target, true).await,
        }
        None
    }

    async fn signal(&self, target: Target, data: Value) -> Option<ExecutionChange> {
        let body = json!({ "name": GATE, "data": data, "executionId": target.id });
        self.command(target, Person::Ada, "execution.signal", body)
            .await?;
        Some(ExecutionChange::Signalled)
    }

    async fn start(&self, target: Target, mode: Option<Mode>) -> Option<ExecutionChange> {
        let mut body = self.plan_reference(target.id).await?;
        if let Some(mode) = mode {
            body.insert("mode".to_owned(), json!(mode));
        }
        self.command(target, Person::Root, "execution.start", body)
            .await?;
        Some(ExecutionChange::Started)
    }

    async fn verify(&self, target: Target) -> Option<ExecutionChange> {
        let body = self.plan_reference(target.id).await?;
        let reply = self.command(target, Person::Root, "plan.verify", body);
        reply.await?.field("planId").map(ExecutionChange::Evaluated)
    }

    /// Pauses, resumes, retries or aborts the active run, or else the last one. If there is no run yet, the request
    /// specifies one that does not exist.
    async fn control(&self, target: Target, kind: Control) -> Option<ExecutionChange> {
        let state = self.state(target.id).await;
        let run = state.valid_state().and_then(ExecutionState::run_id);
        let run = run.unwrap_or(RunId {
            execution: target.id,
            number: 1,
        });
        let (operation, by) = match kind {
            Control::Pause => ("execution.pause", "pausedBy"),
            Control::Resume => ("execution.resume", "resumedBy"),
            Control::Retry | Control::Again => ("execution.retry", "retriedBy"),
            Control::Abort => ("execution.abort", "abortedBy"),
        };
        let mut body = object(json!({ "runId": run, by: Person::Root.as_str() }));
        if kind == Control::Again
            && let Some(steps) = state.valid_state().and_then(ExecutionState::steps)
            && let Some(first) = steps.keys().next()
        {
            self.inform_oracle(target.id, Person::Root, oracle::Request::Repetition);
            let all: Vec<_> = steps.keys().collect();
            body.extend(object(json!({ "from": first, "confirm": all })));
        }
        let before = self.observer.audit(|auditor, _| auditor.pauses(run));
        self.command(target, Person::Root, operation, body).await?;
        let run = run.number;
        Some(match kind {
            Control::Pause => ExecutionChange::Paused { run, before },
            Control::Resume => ExecutionChange::Resumed { run, before },
            Control::Retry | Control::Again => ExecutionChange::Retried { run },
            Control::Abort => ExecutionChange::Cancelled,
        })
    }

    /// Reports the result of a call that a worker accepted.
    pub async fn report(&self, report: &Report, via: u8) {
        let (id, step) = (report.execution, &report.step);
        let Some(name) = self.observer.name(id) else {
            return;
        };
        let mut body = object(json!({ "executionId": id, "stepId": step, "token": report.token }));
        body.extend(object(if let Some(output) = &report.output {
            json!({ "outcome": "completed", "output": output })
        } else {
            json!({ "outcome": "failed", "errorCode": "NOT_DONE", "retryable": report.retryable })
        }));
        let target = Target { name, id, via };
        let reply = self.command(target, Person::Walt, "execution.step.report", body);
        if reply.await.is_some() {
            self.confirm(id, ExecutionChange::Reported(step.clone()));
        }
    }

    /// Returns the request fields that identify the plan. If there is no plan yet, its ID is a nonexistent one.
    async fn plan_reference(&self, id: ExecutionId) -> Option<Map<String, Value>> {
        let state = self.state(id).await;
        let plan = state.valid_state()?.compiled().map(|it| json!(it.plan_id));
        let plan = plan.unwrap_or_else(|| json!(uuid::Uuid::from_u128(2)));
        Some(object(json!({ "executionId": id, "planId": plan })))
    }
}

/// Returns the step inputs that an approver sees in the list of pending approvals.
fn shown_inputs(state: &Execution, block: &Block) -> Option<Value> {
    Review::of(state.valid_state()?, block)?.inputs
}

/// Returns the first approval request that is waiting for votes, with the ID of its step.
pub fn open_block(state: &Execution) -> Option<(String, Block)> {
    let execution = state.valid_state()?;
    let steps = execution.run()?.steps.iter();
    let mut runnable = steps.filter(|(_, step)| execution.may_progress(step));
    runnable.find_map(|(id, step)| Some((id.to_string(), step.open_block()?.clone())))
}

fn object(value: Value) -> Map<String, Value> {
    if let Value::Object(object) = value {
        object
    } else {
        Map::new()
    }
}
