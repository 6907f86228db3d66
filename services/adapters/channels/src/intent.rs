//! Submits the intent or the signal of a message.

use client::failure::Failure;
use contracts::{
    canonical::Digest,
    ids::{ExecutionId, PrincipalId},
    operations::intent::{CALL_STEP, MessageInput, REPLY_ACTION},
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

/// A request that is rejected before it starts leaves its `key` to the next one. Each costs later ones a lookup.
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
        for key in keys {
            let id = self.execution_id(&key);
            self.remember(id);
            match self
                .api
                .call_with_key::<Value>(OperationName::IntentSubmit, &input, Some(&key))
                .await
            {
                Err(failure) if failure.has_code(Code::Erased) => return Ok(()),
                Err(failure) if failure.has_code(Code::IdempotencyConflict) => {
                    // Without a `key`, this is a redelivery after an edit of the channel.
                    if command.is_none_or(|it| it.key.is_none()) || self.keeps_key(id).await? {
                        return Ok(());
                    }
                }
                submitted => return submitted.map(drop).map_err(|it| problem(&it)),
            }
        }
        let detail =
            format!("{REQUESTS_PER_KEY_MAX} requests with this `key` were denied: use another key");
        Err(Problem::new(Code::IdempotencyConflict, detail))
    }

    /// Returns whether an earlier request makes one with the same `key` a duplicate. Fails if its sender must not take that
    /// as a success.
    async fn keeps_key(&self, id: ExecutionId) -> Result<bool, Problem> {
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
        if earlier.status == Status::Rejected {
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
        self.warn(&format!(
            "ignored a request with the same `key` as execution {id}"
        ));
        Ok(true)
    }

    /// Returns the request that has a signal's `key`.
    async fn keyed_execution(
        &self,
        event: &Message,
        command: &Command,
    ) -> Result<ExecutionId, Problem> {
        let mut absence = Problem::new(
            Code::ExecutionNotFound,
            "no request has this `key` yet: send the signal again later",
        );
        for key in idempotency_keys(event, Some(command))? {
            let id = self.execution_id(&key);
            match client::calls::execution(&self.api, id, None).await {
                Ok(found) if found.execution.status == Status::Rejected => {}
                Ok(_) => return Ok(id),
                Err(failure) if failure.has_code(Code::Erased) => absence = problem(&failure),
                Err(failure) if failure.has_code(Code::ExecutionNotFound) => break,
                Err(failure) => return Err(problem(&failure)),
            }
        }
        Err(absence)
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
            None => json!(self.keyed_execution(event, command).await?),
        };
        let data = command
            .arguments(&selection.placeholders, &event.payload)
            .map_err(invalid)?;
        let input = json!({ "executionId": execution, "name": command.signal, "data": data });
        let sent = self
            .api
            .call::<Value>(OperationName::ExecutionSignal, &input)
            .await;
        sent.map(drop).map_err(|it| problem(&it))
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

/// Returns the keys that a request tries, in order.
fn idempotency_keys(message: &Message, command: Option<&Command>) -> Result<Vec<String>, Problem> {
    let name = match command.and_then(|it| it.key.as_ref()) {
        Some(template) => {
            let key = command::fill_key(template, &message.payload).map_err(invalid)?;
            format!("key {}", text::of_value(&key))
        }
        None => format!("message {}", message.id),
    };
    let first = Digest::of(name.as_bytes());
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
