//! Submits the intent or the signal of a message.

use client::failure::Failure;
use contracts::{
    canonical::Digest,
    ids::{ExecutionId, PrincipalId},
    operations::intent::{CALL_STEP, MessageInput, REPLY_ACTION},
    plan::Status,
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
        let key = idempotency_key(message, command)?;
        let input = self.input(message, sender, selection.as_ref())?;
        self.remember(self.execution_id(&key));
        match self
            .api
            .call_with_key::<Value>(OperationName::IntentSubmit, &input, Some(&key))
            .await
        {
            Err(failure) if failure.has_code(Code::Erased) => Ok(()),
            Err(failure) if failure.has_code(Code::IdempotencyConflict) => {
                match command.and_then(|it| it.key.as_ref()) {
                    Some(_) => self.check_earlier(self.execution_id(&key)).await,
                    // A redelivery differs from the stored intent after an edit of the channel.
                    None => Ok(()),
                }
            }
            submitted => submitted.map(drop).map_err(|it| problem(&it)),
        }
    }

    /// A sender must not take it as a success if the request with the same `key` has failed.
    async fn check_earlier(&self, id: ExecutionId) -> Result<(), Problem> {
        let earlier = client::calls::execution(&self.api, id, None)
            .await
            .map_err(|it| problem(&it))?;
        if matches!(earlier.execution.status, Status::Rejected | Status::Failed) {
            let detail = format!(
                "execution {id} has the same `key`, and did not succeed: retry it, or use another key"
            );
            return Err(Problem::new(Code::IdempotencyConflict, detail));
        }
        self.warn(&format!(
            "ignored a request with the same `key` as execution {id}"
        ));
        Ok(())
    }

    pub(crate) async fn signal(
        &self,
        event: &Message,
        selection: &Selection<'_>,
    ) -> Result<(), Problem> {
        let command = selection.command;
        let execution = match &command.execution {
            Some(template) => {
                command::fill(&json!(template), &[&event.payload]).map_err(invalid)?
            }
            None => json!(self.execution_id(&idempotency_key(event, Some(command))?)),
        };
        let data = command
            .arguments(&selection.placeholders, &event.payload)
            .map_err(invalid)?;
        let input = json!({ "executionId": execution, "name": command.signal, "data": data });
        let sent = self
            .api
            .call::<Value>(OperationName::ExecutionSignal, &input)
            .await;
        match sent {
            Err(failure) if command.key.is_some() && failure.has_code(Code::ExecutionNotFound) => {
                Err(Problem::new(
                    Code::ExecutionNotFound,
                    "no request has this `key` yet: send the signal again later",
                ))
            }
            sent => sent.map(drop).map_err(|it| problem(&it)),
        }
    }

    fn execution_id(&self, key: &str) -> ExecutionId {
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

fn idempotency_key(message: &Message, command: Option<&Command>) -> Result<String, Problem> {
    let name = match command.and_then(|it| it.key.as_ref()) {
        Some(template) => {
            let key = command::fill(&json!(template), &[&message.payload]).map_err(invalid)?;
            format!("key {}", text::of_value(&key))
        }
        None => format!("message {}", message.id),
    };
    Ok(Digest::of(name.as_bytes()).to_string())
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
    if command.is_some_and(|it| it.inserts(SENDER)) {
        words.push(format!("\"{}\"", message.sender));
    }
    words.join("\n")
}

fn invalid(detail: String) -> Problem {
    Problem::new(Code::InvalidInput, detail)
}

fn problem(failure: &Failure) -> Problem {
    if let Failure::Rejected(rejection) = failure
        && let Ok(code) = rejection.code.parse()
    {
        return Problem::new(code, describe(failure));
    }
    Problem::of(Code::ServiceUnavailable)
}
