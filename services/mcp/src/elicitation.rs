//! Puts the question about a waiting call to the end user, and reports the answer with `task.confirm`. The API decides whether
//! the answer counts, so nothing that a client returns needs to be trusted here.
//!
//! * [`http`]: carries the answers of older protocol versions to any replica

pub mod http;

use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use client::{api::Api, feed::Feed};
use contracts::{
    confirmation::{ConfirmationChannel, Question},
    event::EventName,
    ids::{BlockId, ExecutionId},
    operations::{
        execution::GetOutput,
        task::{ChangeOutput, ConfirmInput},
    },
    position::Positions,
    registry::OperationName,
};
use rmcp::{
    ErrorData,
    model::{
        CallToolRequestParams, ClientCapabilities, ClientResult, ElicitRequest,
        ElicitRequestParams, ElicitResult, ElicitationAction, ElicitationSchema, InputRequest,
        InputRequiredResult, ProtocolVersion, ServerRequest,
    },
    service::PeerRequestOptions,
};
use serde::Deserialize as _;
use serde_json::json;
use tokio::time::timeout_at;
use tokio_util::sync::CancellationToken;

use crate::{call::Request, plans::parse_execution_id, requests::log_failure};

/// How long a call stays open for an answer. Most clients time out after a minute. A later answer still counts.
const ANSWER_WAIT: Duration = Duration::from_secs(40);

/// The number of questions that a server remembers. The oldest is evicted first.
const ASKED_MAX: usize = 4096;

/// The `_meta` field with a question's key and warning level.
const META: &str = "control-plane/question";

/// How a client receives questions.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Delivery {
    /// In a request of the server, while the call stays open.
    Request,
    /// In the call's result. The client then repeats the call with the answers.
    RoundTrip,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct QuestionKey(ExecutionId, BlockId);

impl QuestionKey {
    fn parse(text: &str) -> Option<Self> {
        let (execution, question) = text.split_once('/')?;
        Some(Self(execution.parse().ok()?, question.parse().ok()?))
    }
}

impl fmt::Display for QuestionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.0, self.1)
    }
}

/// The questions that this server has asked, so that an agent cannot wear the user down by repeating a call.
#[derive(Default)]
pub struct Asked(Mutex<VecDeque<(QuestionKey, CancellationToken)>>);

impl Asked {
    fn contains(&self, key: QuestionKey) -> bool {
        self.entries().iter().any(|it| it.0 == key)
    }

    /// Remembers a question, and returns the token that its dismissal cancels.
    fn add(&self, key: QuestionKey) -> CancellationToken {
        let mut entries = self.entries();
        if let Some((_, dismissed)) = entries.iter().find(|it| it.0 == key) {
            return dismissed.clone();
        }
        if entries.len() >= ASKED_MAX {
            entries.pop_front();
        }
        let dismissed = CancellationToken::new();
        entries.push_back((key, dismissed.clone()));
        dismissed
    }

    /// Stores the user's answer and returns its position. Any other reply leaves the call to the approvers.
    async fn settle(
        &self,
        api: &Api,
        key: QuestionKey,
        reply: Option<ElicitResult>,
    ) -> Option<Positions> {
        let action = reply.map(|it| it.action);
        let confirmed = action == Some(ElicitationAction::Accept);
        if confirmed || action == Some(ElicitationAction::Decline) {
            let input = ConfirmInput {
                execution_id: key.0,
                question_id: key.1,
                confirmed,
            };
            match api
                .call::<ChangeOutput>(OperationName::TaskConfirm, &input)
                .await
            {
                Ok(output) => return output.position,
                Err(failure) => log_failure(Err(failure)),
            }
        }
        self.add(key).cancel();
        None
    }

    fn entries(&self) -> MutexGuard<'_, VecDeque<(QuestionKey, CancellationToken)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Request {
    /// Lets a tool call ask questions if its client can show them, and stores the answers that the call carries.
    pub(crate) async fn accept_answers(
        &mut self,
        params: &CallToolRequestParams,
    ) -> Result<(), ErrorData> {
        let context = &self.context;
        let can_ask = context
            .client_capabilities()
            .is_some_and(|it| shows_forms(&it))
            || context
                .extensions
                .get()
                .is_some_and(http::session_shows_forms);
        if !can_ask || !self.api.is_in_task() {
            return Ok(());
        }
        let version = context.protocol_version();
        if version.is_none_or(|it| it.as_str() < ProtocolVersion::V_2026_07_28.as_str()) {
            self.questions = Some(Delivery::Request);
            return Ok(());
        }
        self.questions = Some(Delivery::RoundTrip);
        let Some(state) = &params.request_state else {
            return Ok(());
        };
        let id = parse_execution_id(state)?;
        self.resumed = Some(id);
        let output = self.get(id, None).await?;
        for (key, _) in open_questions(&output) {
            if let Some(reply) = params
                .input_responses
                .as_ref()
                .and_then(|it| it.get(&key.to_string()))
            {
                let reply = ElicitResult::deserialize(reply).ok();
                let position = self.requests.asked.settle(&self.api, key, reply).await;
                // Later queries must reflect the answer.
                self.get(id, position).await?;
            }
        }
        Ok(())
    }

    pub(crate) fn has_question(&self, output: &GetOutput) -> bool {
        self.new_questions(output).next().is_some()
    }

    /// Returns the result that carries an execution's questions, if the client expects them there.
    pub(crate) fn input_required(&self, output: &GetOutput) -> Option<InputRequiredResult> {
        let questions = self.new_questions(output);
        let requests: BTreeMap<_, _> = questions
            .map(|(key, it)| (key.to_string(), InputRequest::Elicitation(form(key, it))))
            .collect();
        let state = output.execution.execution_id.to_string();
        (self.questions == Some(Delivery::RoundTrip) && !requests.is_empty())
            .then(|| InputRequiredResult::new(Some(requests), Some(state)))
    }

    /// Sends the next question as a request, and waits until it is decided or dismissed. Returns false if none was sent.
    pub(crate) async fn ask(&self, output: &GetOutput) -> Result<bool, ErrorData> {
        if self.questions != Some(Delivery::Request) {
            return Ok(false);
        }
        let Some((key, question)) = self.new_questions(output).next() else {
            return Ok(false);
        };
        let dismissed = self.requests.asked.add(key);
        let request = ServerRequest::ElicitRequest(form(key, question));
        let sent = self
            .context
            .peer
            .send_request_with_option(request, PeerRequestOptions::no_options());
        let Ok(sent) = sent.await else {
            return Ok(false);
        };
        let api = self.api.clone();
        let requests = Arc::clone(&self.requests);
        tokio::spawn(async move {
            let reply = match sent.await_response().await {
                Ok(ClientResult::ElicitResult(reply)) => Some(reply),
                Ok(_) | Err(_) => None,
            };
            requests.asked.settle(&api, key, reply).await;
        });
        let decided = dismissed.run_until_cancelled(decision(&self.api, key));
        if let Ok(Some(position)) =
            timeout_at(self.received + self.wait.max(ANSWER_WAIT), decided).await
        {
            // Later queries must reflect the decision.
            self.get(key.0, position).await?;
        }
        Ok(true)
    }

    fn new_questions<'a>(
        &self,
        output: &'a GetOutput,
    ) -> impl Iterator<Item = (QuestionKey, &'a Question)> {
        open_questions(output).filter(|(key, _)| !self.requests.asked.contains(*key))
    }
}

fn open_questions(output: &GetOutput) -> impl Iterator<Item = (QuestionKey, &Question)> {
    let calls = output.calls.iter().flatten();
    calls
        .filter_map(|it| it.question.as_ref())
        .filter(|it| it.channel == ConfirmationChannel::Elicitation)
        .map(|it| (QuestionKey(output.execution.execution_id, it.id), it))
}

/// A client that lists no modes supports forms.
fn shows_forms(client: &ClientCapabilities) -> bool {
    let modes = client.elicitation.as_ref();
    modes.is_some_and(|it| it.form.is_some() || it.url.is_none())
}

/// The form has no fields, so the client's own buttons give the answer.
fn form(key: QuestionKey, question: &Question) -> ElicitRequest {
    let meta = json!({ META: { "key": key.to_string(), "level": question.level } });
    ElicitRequest::new(ElicitRequestParams::FormElicitationParams {
        meta: serde_json::from_value(meta).ok(),
        message: question.message.text.clone(),
        requested_schema: ElicitationSchema::new(BTreeMap::new()),
    })
}

/// Waits until the user or an approver has decided, or the execution has ended.
async fn decision(api: &Api, QuestionKey(execution, question): QuestionKey) -> Option<Positions> {
    let question = question.to_string();
    let mut feed = Feed::for_execution(api, execution);
    while let Ok(Some(event)) = feed.next().await {
        let is_decision = matches!(
            event.event_name(),
            Some(EventName::StepAnswered | EventName::ExecutionApproved)
        );
        if event.is_terminal() || (is_decision && event.string_field("blockId") == Some(&question))
        {
            break;
        }
    }
    feed.position()
}
