//! Submits the intent or the signal of a message.

use client::failure::Failure;
use contracts::{
    canonical::Digest,
    events::executor::FailureCode,
    ids::{ExecutionId, PrincipalId, SignalName},
    operations::{
        execution::ExecutionRecord,
        intent::{CALL_STEP, MessageInput, REPLY_ACTION, SubmitOutput},
    },
    plan::{Status, Verdict},
    problem::{Code, Problem},
    registry::OperationName,
};
use domain::execution::intake::{SubmissionEndpoint, keyed_id};
use serde_json::{Map, Value, json};

use crate::{
    PUBLIC_SUFFIX, PUBLISHED_SUFFIX,
    channel::{Channel, describe},
    command::{self, Command, SENDER},
    providers::Message,
    text, thread,
};

/// A request that is denied, or fails without an effect, leaves its `key` to the next one. Each costs later ones a lookup.
const REQUESTS_PER_KEY_MAX: usize = 10;

#[derive(Clone, Copy)]
pub enum Sender<'a> {
    User(&'a PrincipalId),
    Guest(&'a PrincipalId),
    /// A webhook's sender, which acts as the channel's own principal.
    System,
}

pub struct Selection<'a> {
    pub command: &'a Command,
    /// The part of the message that has matched.
    pub text: &'a str,
    pub placeholders: Value,
}

impl Channel {
    pub(crate) async fn submit(
        &self,
        message: &Message,
        sender: Sender<'_>,
        selection: Option<Selection<'_>>,
    ) -> Result<(), Problem> {
        let command = selection.as_ref().map(|it| it.command);
        let keys = idempotency_keys(message, command)?;
        let input = self.input(message, sender, selection.as_ref())?;
        let signal_key = keys.first().filter(|_key| self.awaits_signals(command));
        for key in &keys {
            let id = self.execution_id(key);
            self.remember(id);
            let submitted = self.api.call_with_key::<SubmitOutput>(
                OperationName::IntentSubmit,
                &input,
                Some(key),
            );
            let is_taken = match submitted.await {
                Err(failure) if failure.has_code(Code::Erased) => return Ok(()),
                Err(failure) if failure.has_code(Code::IdempotencyConflict) => {
                    // Without a `key`, this is a redelivery after an edit of the channel.
                    if command.is_none_or(|it| it.key.is_none()) {
                        !self.may_run_again(id).await?
                    } else {
                        self.keeps_key(id, message).await?
                    }
                }
                Err(failure) => return Err(problem(&failure)),
                Ok(output) => !output.status.is_terminal() || !self.may_run_again(id).await?,
            };
            if is_taken {
                return match signal_key {
                    Some(key) => self.deliver_signals(key, id).await,
                    None => Ok(()),
                };
            }
        }
        let detail = format!(
            "this request was denied or has failed {REQUESTS_PER_KEY_MAX} times: send it with another ID and `key`"
        );
        Err(Problem::new(Code::IdempotencyConflict, detail))
    }

    /// Returns whether a signal may have arrived for this command's request.
    fn awaits_signals(&self, command: Option<&Command>) -> bool {
        command.is_some_and(|it| it.key.is_some()) && !self.keyed_signals().is_empty()
    }

    /// Returns whether the redelivery of a request is another attempt. A person who wants one writes a new message.
    async fn may_run_again(&self, id: ExecutionId) -> Result<bool, Problem> {
        if !self.settings.is_webhook() {
            return Ok(false);
        }
        match client::calls::execution(&self.api, id, None).await {
            Ok(found) => Ok(has_left_no_effect(&found.execution)),
            Err(failure) if failure.status() == Some(404) => Ok(false),
            Err(failure) => Err(problem(&failure)),
        }
    }

    /// Returns whether an earlier delivery of a message was submitted.
    pub(crate) async fn was_submitted(&self, message: &Message) -> Result<bool, Problem> {
        let id = self.execution_id(&message_key(message).to_string());
        match client::calls::execution(&self.api, id, None).await {
            Ok(_) => Ok(true),
            Err(failure) if failure.has_code(Code::Erased) => Ok(true),
            Err(failure) if failure.has_code(Code::ExecutionNotFound) => Ok(false),
            Err(failure) => Err(problem(&failure)),
        }
    }

    /// Returns whether an earlier request makes one with the same `key` a duplicate. Fails if its sender must not take that
    /// as a success.
    async fn keeps_key(&self, id: ExecutionId, later: &Message) -> Result<bool, Problem> {
        let found = client::calls::execution(&self.api, id, None).await;
        if found
            .as_ref()
            .is_err_and(|it| it.has_code(Code::ExecutionNotFound))
        {
            // Its outcome is unknown here, so the sender must not take this as a success.
            let detail = format!(
                "execution {id} has the same `key`, and is not visible to this channel, which may have been removed and added \
                 since: check its outcome, or use another key"
            );
            return Err(Problem::new(Code::IdempotencyConflict, detail));
        }
        let earlier = found.map_err(|it| problem(&it))?.execution;
        if has_left_no_effect(&earlier) {
            return Ok(false);
        }
        if earlier.status == Status::Failed {
            let detail = format!(
                "execution {id} has the same `key`, and did not succeed: run `controlplane execution retry {id}`, or use another key"
            );
            return Err(Problem::new(Code::IdempotencyConflict, detail));
        }
        if earlier.verdict.is_none_or(|it| it == Verdict::Blocked) {
            let detail = format!(
                "execution {id} has the same `key`, and may still be denied: send this request again later"
            );
            return Err(Problem::new(Code::ServiceUnavailable, detail));
        }
        let reason = format!("execution {id} has the same `key`");
        self.record_denial(later, &reason).await;
        Ok(true)
    }

    /// Returns the request that has a signal's `key`, if there is one yet.
    async fn keyed_execution(&self, keys: &[String]) -> Result<Option<ExecutionId>, Problem> {
        let mut absence = Ok(None);
        for key in keys {
            let id = self.execution_id(key);
            match client::calls::execution(&self.api, id, None).await {
                Ok(found) if has_left_no_effect(&found.execution) => {}
                Ok(_) => return Ok(Some(id)),
                Err(failure) if failure.has_code(Code::Erased) => absence = Err(problem(&failure)),
                Err(failure) if failure.has_code(Code::ExecutionNotFound) => break,
                Err(failure) => return Err(problem(&failure)),
            }
        }
        absence
    }

    pub(crate) async fn signal(
        &self,
        event: &Message,
        name: &SignalName,
        selection: &Selection<'_>,
    ) -> Result<(), Problem> {
        let command = selection.command;
        let data = command
            .arguments(&selection.placeholders, &event.payload)
            .map_err(invalid)?;
        if let Some(template) = &command.execution {
            let execution = command::fill(&json!(template), &[&event.payload]).map_err(invalid)?;
            return self.send_signal(execution, name, &data).await;
        }
        let keys = idempotency_keys(event, Some(command))?;
        if let Some(id) = self.keyed_execution(&keys).await? {
            return self.send_signal(json!(id), name, &data).await;
        }
        let Some(key) = keys.first() else {
            unreachable!("a request has at least one key")
        };
        self.keep_signal(key, name, &data).await?;
        // The request may have arrived before the signal was stored.
        match self.keyed_execution(&keys).await? {
            Some(id) => self.deliver_signals(key, id).await,
            None => Ok(()),
        }
    }

    pub(crate) async fn send_signal(
        &self,
        execution: Value,
        name: &SignalName,
        data: &Value,
    ) -> Result<(), Problem> {
        let input = json!({ "executionId": execution, "name": name, "data": data });
        let sent = self
            .api
            .call::<Value>(OperationName::ExecutionSignal, &input)
            .await;
        sent.map(drop).map_err(|it| problem(&it))
    }

    pub(crate) fn execution_id(&self, key: &str) -> ExecutionId {
        keyed_id(
            &self.api.workspace,
            SubmissionEndpoint::Http,
            self.api.principal.as_str(),
            key,
        )
    }

    fn input(
        &self,
        message: &Message,
        sender: Sender<'_>,
        selection: Option<&Selection<'_>>,
    ) -> Result<Map<String, Value>, Problem> {
        let verified = json!({ SENDER: message.sender });
        let (actor, fields) = match sender {
            Sender::User(id) | Sender::Guest(id) => (id, &verified),
            Sender::System => (&self.api.principal, &message.payload),
        };
        let command = selection.map(|it| it.command);
        let suffix = match (message.is_public, command.is_some_and(|it| it.public)) {
            (false, _) => "",
            (true, false) => PUBLIC_SUFFIX,
            (true, true) => PUBLISHED_SUFFIX,
        };
        let source = MessageInput {
            thread: thread::of(message),
            sender: message.sender.clone(),
            request: trusted_words(message, sender, command),
            url: message.url.clone().filter(|it| it.starts_with("https://")),
        };
        let mut input = vec![
            ("workspaceId", json!(self.api.workspace)),
            ("actorId", json!(actor)),
            ("channelKey", json!(format!("{}{suffix}", self.name))),
            (
                "text",
                json!(selection.map_or(message.text.as_str(), |it| it.text)),
            ),
            ("message", json!(source)),
        ];
        if let Some(Selection {
            command,
            placeholders,
            ..
        }) = selection
        {
            let arguments = command.arguments(placeholders, fields).map_err(invalid)?;
            input.push(match &command.playbook {
                Some(name) => ("metadata", json!({ "playbook": name, "params": arguments })),
                None => ("draft", self.draft(command, &arguments)),
            });
        }
        Ok(input
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value))
            .collect())
    }

    fn draft(&self, command: &Command, arguments: &Value) -> Value {
        // A sender's objects must not be read as bindings or secrets.
        let mut steps = vec![
            json!({ "id": CALL_STEP, "uses": command.call, "with": { "$literal": arguments } }),
        ];
        if self.client.is_some()
            && let Some(result) = command.reply_binding()
        {
            steps.push(json!({ "id": "reply", "uses": REPLY_ACTION, "needs": [CALL_STEP], "with": { "result": result } }));
        }
        json!({ "steps": steps })
    }
}

/// Returns whether a request was denied before it started, or a tool has failed before anything took effect. What a person
/// has rejected or cancelled does not count.
fn has_left_no_effect(record: &ExecutionRecord) -> bool {
    let code = record.failure.as_ref().map(|it| it.code.as_str());
    let mut steps = record.steps.iter().flatten();
    record.status == Status::Rejected
        || (record.status == Status::Failed
            && code == Some(FailureCode::StepFailed.as_str())
            && record.may_have_been_done.is_none()
            && record.unchecked.is_none()
            && !steps.any(|it| it.has_lasting_effect() || it.may_have_been_done.is_some()))
}

pub(crate) fn message_key(message: &Message) -> Digest {
    Digest::of(format!("message {}", message.id).as_bytes())
}

/// Returns the keys that a request tries, in order.
fn idempotency_keys(message: &Message, command: Option<&Command>) -> Result<Vec<String>, Problem> {
    let first = match command.and_then(|it| it.key.as_ref()) {
        Some(template) => {
            let key = command::fill_key(template, &message.payload).map_err(invalid)?;
            Digest::of(format!("key {}", text::of_value(&key)).as_bytes())
        }
        None => message_key(message),
    };
    let later = (2..=REQUESTS_PER_KEY_MAX).map(|number| format!("{first}-{number}"));
    Ok(std::iter::once(first.to_string()).chain(later).collect())
}

/// Verified values are quoted, as a user would quote them.
fn trusted_words(message: &Message, sender: Sender<'_>, command: Option<&Command>) -> String {
    let mut words = Vec::new();
    match sender {
        Sender::User(_) => words.push(message.text.clone()),
        Sender::Guest(_) => {}
        Sender::System => {
            let names = command.iter().flat_map(|it| &it.trusted);
            let values = names.filter_map(|it| command::field(it, &[&message.payload]).ok());
            words.extend(values.map(|it| format!("\"{}\"", text::of_value(it))));
        }
    }
    // The project file's author has chosen these.
    let constants = command.iter().flat_map(|it| it.constants());
    words.extend(constants.map(|it| format!("\"{it}\"")));
    if command.is_some_and(|it| it.inserts(SENDER)) {
        words.push(format!("\"{}\"", message.sender));
    }
    words.join("\n")
}

fn invalid(detail: String) -> Problem {
    Problem::new(Code::InvalidInput, detail)
}

pub(crate) fn problem(failure: &Failure) -> Problem {
    if let Failure::Rejected(rejection) = failure
        && let Ok(code) = rejection.code.parse()
    {
        return Problem::new(code, describe(failure));
    }
    Problem::of(Code::ServiceUnavailable)
}
