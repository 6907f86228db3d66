//! Puts questions to the client: whether the end user confirms a waiting call, a link to connect an account, or a question
//! of the running tool. The API decides whether an answer counts, so nothing that a client returns needs to be trusted here.
//!
//! * `tool`: the questions of tools
//! * [`http`]: carries the answers of older protocol versions to any replica

pub mod http;
pub(crate) mod tool;

use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use client::{api::Api, failure::Failure, feed::Feed};
use contracts::{
    confirmation::{ConfirmationChannel, Question},
    event::EventName,
    ids::{BlockId, ExecutionId, QuestionId},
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
        ElicitRequest, ElicitRequestParams, ElicitResult, ElicitationAction, ElicitationSchema,
        InputRequest, InputRequests, InputRequiredResult, InputResponses, ProtocolVersion,
        ServerRequest,
    },
    service::{PeerRequestOptions, ServiceError},
};
use serde::Deserialize as _;
use serde_json::{Value, json};
use tokio::time::timeout_at;
use tokio_util::sync::CancellationToken;

use crate::{
    abilities::Ability,
    call::Request,
    catalogue::protocol_error,
    plans::parse_execution_id,
    requests::{Requests, log_failure},
    result::{self, Response},
};

/// How long a call stays open for an answer. Most clients time out after a minute. A later answer still counts.
const ANSWER_WAIT: Duration = Duration::from_secs(40);

/// The number of questions that a server remembers. The oldest is evicted first.
const ASKED_MAX: usize = 4096;

/// The `_meta` field with the key and warning level of the control plane's own question.
const META: &str = "control-plane/question";

/// How a client receives questions.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Delivery {
    /// In a request of the server, while the call stays open.
    Request,
    /// In the call's result. The client then repeats the call with the answers.
    RoundTrip,
}

#[derive(Clone, PartialEq, Eq)]
struct QuestionKey(ExecutionId, Subject);

/// INVARIANT: the subject selects the operation that receives the answer, so an answer to a tool never confirms a call.
#[derive(Clone, PartialEq, Eq)]
enum Subject {
    Confirmation(BlockId),
    Connection,
    Tool(QuestionId),
}

impl QuestionKey {
    fn parse(text: &str) -> Option<Self> {
        let (execution, rest) = text.split_once('/')?;
        let subject = match rest.strip_prefix("tool/") {
            Some(question) => Subject::Tool(question.parse().ok()?),
            None if rest == "connection" => Subject::Connection,
            None => Subject::Confirmation(rest.parse().ok()?),
        };
        Some(Self(execution.parse().ok()?, subject))
    }
}

impl fmt::Display for QuestionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.1 {
            Subject::Confirmation(block) => write!(f, "{}/{block}", self.0),
            Subject::Connection => write!(f, "{}/connection", self.0),
            Subject::Tool(question) => write!(f, "{}/tool/{question}", self.0),
        }
    }
}

/// The questions that this server has asked, so that an agent cannot wear the user down by repeating a call.
#[derive(Default)]
pub struct Asked(Mutex<VecDeque<(QuestionKey, CancellationToken)>>);

impl Asked {
    fn contains(&self, key: &QuestionKey) -> bool {
        self.entries().iter().any(|it| it.0 == *key)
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

    fn entries(&self) -> MutexGuard<'_, VecDeque<(QuestionKey, CancellationToken)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Requests {
    /// Stores a reply and returns its position. `None` stands for an error. A confirmation that is neither accepted nor
    /// declined is left to the approvers.
    async fn settle(
        &self,
        api: &Api,
        key: QuestionKey,
        reply: Option<Value>,
    ) -> Result<Option<Positions>, Failure> {
        let action = reply.as_ref().and_then(action_of);
        let is_accepted = action == Some(ElicitationAction::Accept);
        match key.1 {
            Subject::Tool(question) => return self.answer_tool(api, key.0, question, reply).await,
            Subject::Confirmation(block)
                if is_accepted || action == Some(ElicitationAction::Decline) =>
            {
                let input = ConfirmInput {
                    execution_id: key.0,
                    question_id: block,
                    confirmed: is_accepted,
                };
                match api
                    .call::<ChangeOutput>(OperationName::TaskConfirm, &input)
                    .await
                {
                    Ok(output) => return Ok(output.position),
                    Err(failure) => log_failure(Err(failure)),
                }
            }
            Subject::Connection if is_accepted => {
                self.asked.add(key);
                return Ok(None);
            }
            Subject::Confirmation(_) | Subject::Connection => {}
        }
        self.asked.add(key).cancel();
        Ok(None)
    }
}

impl Request {
    /// Lets a request carry questions, and stores the answers with which it continues an earlier request.
    pub(crate) async fn accept_answers(
        &mut self,
        state: Option<&str>,
        replies: Option<InputResponses>,
    ) -> Result<(), ErrorData> {
        let version = self.context.protocol_version();
        if version.is_none_or(|it| it.as_str() < ProtocolVersion::V_2026_07_28.as_str()) {
            self.questions = Some(Delivery::Request);
            return Ok(());
        }
        self.questions = Some(Delivery::RoundTrip);
        let Some(state) = state else {
            return Ok(());
        };
        let id = match QuestionKey::parse(state) {
            Some(key) => key.0,
            None => parse_execution_id(state)?,
        };
        self.resumed = Some(id);
        Box::pin(self.store_answers(id, replies.unwrap_or_default())).await
    }

    /// Stores the replies to an execution's open questions, and ignores any others.
    pub(crate) async fn store_answers(
        &mut self,
        id: ExecutionId,
        mut replies: InputResponses,
    ) -> Result<(), ErrorData> {
        let output = self.get(id, None).await?;
        let mut open: Vec<_> = self
            .own_questions(&output)
            .into_iter()
            .map(|it| it.0)
            .collect();
        open.extend(tool::awaited(&output).map(|it| QuestionKey(id, Subject::Tool(it))));
        for key in open {
            let Some(reply) = replies.remove(&key.to_string()) else {
                continue;
            };
            if key.1 == Subject::Connection && action_of(&reply) == Some(ElicitationAction::Accept)
            {
                // The user has only opened the link so far.
                self.wait = self.wait.max(ANSWER_WAIT);
            }
            let stored = self.requests.settle(&self.api, key, Some(reply)).await;
            // Later queries must reflect the answer.
            self.get(id, stored.map_err(|it| protocol_error(&it))?)
                .await?;
        }
        Ok(())
    }

    pub(crate) fn can_confirm(&self) -> bool {
        self.api.is_in_task() && self.can_answer(Ability::Forms)
    }

    fn can_answer(&self, ability: Ability) -> bool {
        self.questions.is_some() && ability.is_available(&self.context)
    }

    /// Returns whether the control plane itself has a question that the client has not seen.
    pub(crate) fn has_question(&self, output: &GetOutput) -> bool {
        !self.new_questions(output).is_empty()
    }

    /// Returns the result that carries an execution's questions, if the client expects them there.
    pub(crate) fn input_required(&self, output: &GetOutput) -> Option<InputRequiredResult> {
        let requests = self.input_requests(output)?;
        // A key identifies the execution, and differs in each round.
        let state = requests.keys().next()?.clone();
        Some(InputRequiredResult::new(Some(requests), Some(state)))
    }

    pub(crate) fn input_requests(&self, output: &GetOutput) -> Option<InputRequests> {
        if self.questions != Some(Delivery::RoundTrip) {
            return None;
        }
        let own = self.new_questions(output).into_iter();
        let own = own.map(|(key, it)| (key, InputRequest::Elicitation(it)));
        let all = own.chain(self.tool_input_request(output));
        let requests: InputRequests = all.map(|(key, it)| (key.to_string(), it)).collect();
        (!requests.is_empty()).then_some(requests)
    }

    /// Sends the control plane's next question as a request, and waits until it is decided or dismissed. Returns false if
    /// none was sent.
    pub(crate) async fn ask(&self, output: &GetOutput) -> Result<bool, ErrorData> {
        if self.questions != Some(Delivery::Request) {
            return Ok(false);
        }
        let Some((key, question)) = self.new_questions(output).into_iter().next() else {
            return Ok(false);
        };
        let dismissed = self.requests.asked.add(key.clone());
        if !self
            .send_question(key.clone(), ServerRequest::ElicitRequest(question))
            .await
        {
            return Ok(false);
        }
        let decided = dismissed.run_until_cancelled(Box::pin(self.decision(key.clone())));
        if let Ok(Some(position)) =
            timeout_at(self.received + self.wait.max(ANSWER_WAIT), decided).await
        {
            // Later queries must reflect the decision.
            self.get(key.0, position).await?;
        }
        Ok(true)
    }

    /// Sends a question, and stores its answer whenever that arrives. Returns false if the client has gone.
    async fn send_question(&self, key: QuestionKey, question: ServerRequest) -> bool {
        let peer = &self.context.peer;
        let Ok(sent) = peer
            .send_request_with_option(question, PeerRequestOptions::no_options())
            .await
        else {
            return false;
        };
        let api = self.api.clone();
        let requests = Arc::clone(&self.requests);
        tokio::spawn(async move {
            let reply = match sent.await_response().await {
                Ok(reply) => Some(json!(reply)),
                Err(ServiceError::McpError(_)) => None,
                // The stream has ended. Over HTTP, the answer arrives in a request of its own.
                Err(_) => return,
            };
            log_failure(requests.settle(&api, key, reply).await.map(drop));
        });
        true
    }

    /// Waits until the user or an approver has decided, the account is connected, or the execution has ended.
    async fn decision(&self, QuestionKey(execution, subject): QuestionKey) -> Option<Positions> {
        let mut feed = Feed::for_execution(&self.api, execution);
        while let Ok(Some(event)) = feed.next().await {
            let is_decided = if let Subject::Confirmation(block) = subject {
                matches!(
                    event.event_name(),
                    Some(EventName::StepAnswered | EventName::ExecutionApproved)
                ) && event.string_field("blockId") == Some(&block.to_string())
            } else {
                let output = self.get(execution, feed.position()).await;
                !output.is_ok_and(|it| result::awaits_connection(&it))
            };
            if is_decided || event.is_terminal() {
                break;
            }
        }
        feed.position()
    }

    fn new_questions(&self, output: &GetOutput) -> Vec<(QuestionKey, ElicitRequest)> {
        let mut questions = self.own_questions(output);
        questions.retain(|(key, _)| !self.requests.asked.contains(key));
        questions
    }

    /// Returns the control plane's open questions that the client can show.
    fn own_questions(&self, output: &GetOutput) -> Vec<(QuestionKey, ElicitRequest)> {
        let id = output.execution.execution_id;
        let mut questions = Vec::new();
        for question in output
            .calls
            .iter()
            .flatten()
            .filter_map(|it| it.question.as_ref())
        {
            if question.channel == ConfirmationChannel::Elicitation && self.can_confirm() {
                let key = QuestionKey(id, Subject::Confirmation(question.id));
                questions.push((key.clone(), form(&key, question)));
            }
        }
        if let Some(url) = Response::by_id(output, &self.console_url).connect_url()
            && self.can_answer(Ability::Links)
            && self.is_requester(output)
        {
            let key = QuestionKey(id, Subject::Connection);
            questions.push((key.clone(), connect_link(&key, url)));
        }
        questions
    }
}

fn action_of(reply: &Value) -> Option<ElicitationAction> {
    ElicitResult::deserialize(reply).ok().map(|it| it.action)
}

/// The form has no fields, so the client's own buttons give the answer.
fn form(key: &QuestionKey, question: &Question) -> ElicitRequest {
    let meta = json!({ META: { "key": key.to_string(), "level": question.level } });
    ElicitRequest::new(ElicitRequestParams::FormElicitationParams {
        meta: serde_json::from_value(meta).ok(),
        message: question.message.text.clone(),
        requested_schema: ElicitationSchema::new(BTreeMap::new()),
    })
}

fn connect_link(key: &QuestionKey, url: String) -> ElicitRequest {
    ElicitRequest::new(ElicitRequestParams::UrlElicitationParams {
        meta: serde_json::from_value(json!({ META: { "key": key.to_string() } })).ok(),
        message: "Connect your account to use this tool. The call then continues.".to_owned(),
        url,
        elicitation_id: key.to_string(),
    })
}
