//! The confirmation of an edit. It is an ordinary approval, so the console and the CLI can give it, and the log records
//! who did.

use std::{path::Path, pin::pin};

use client::{
    api::Api,
    calls::{self, TraceDetail},
    failure::Failure,
    feed::Feed,
    secrets::random_secret,
    votes,
};
use contracts::{
    event::EventName,
    ids::ExecutionId,
    operations::{execution::ListOutput, intent::SubmitOutput},
    plan::{Mode, Status},
    position::Positions,
    registry::OperationName,
};
use project::{CONFIRMATION_CHANNEL, changes::Change};
use serde_json::{Value, json};
use terminal::screen::Screen;

use super::{TOPIC, answer};

pub enum Decision {
    Confirmed,
    Declined(String),
}

pub struct Confirmations {
    requester: Api,
    approver: Api,
    screen: Screen,
    /// The log position of the last request, or of its end.
    position: Option<Positions>,
}

impl Confirmations {
    pub const fn new(requester: Api, approver: Api, screen: Screen) -> Self {
        Self {
            requester,
            approver,
            screen,
            position: None,
        }
    }

    /// Cancels the requests for earlier edits, including those of an earlier run, because nothing waits for them.
    pub async fn withdraw(&mut self) -> Result<(), Failure> {
        let api = &self.requester;
        let unfinished = [
            Status::Received,
            Status::Drafted,
            Status::Compiled,
            Status::Verified,
            Status::Running,
            Status::Blocked,
        ];
        let mut input = json!({ "channelKey": CONFIRMATION_CHANNEL, "actorId": api.principal, "statuses": unfinished });
        if let Some(fields) = input.as_object_mut() {
            fields.extend(
                self.position
                    .iter()
                    .map(|it| ("atLeast".to_owned(), json!(it))),
            );
        }
        let listed: ListOutput = api.call(OperationName::ExecutionList, &input).await?;
        for request in listed.items {
            let input = json!({
                "executionId": request.execution_id, "cancelledBy": api.principal, "reason": "the file was read again",
            });
            match api
                .call::<Value>(OperationName::ExecutionCancel, &input)
                .await
            {
                // It has finished in the meantime.
                Err(failure) if failure.status() == Some(409) => {
                    let mut feed = Feed::for_execution(api, request.execution_id);
                    while feed.next().await?.is_some() {}
                    self.position = feed.position();
                }
                cancelled => drop(cancelled?),
            }
        }
        Ok(())
    }

    pub async fn request(
        &mut self,
        file: &Path,
        changes: &[Change],
    ) -> Result<ExecutionId, Failure> {
        let changes: Vec<_> = changes.iter().map(|it| &it.text).collect();
        let input = json!({
            "workspaceId": self.requester.workspace,
            "text": format!("Apply an edit of {}", file.display()),
            "channelKey": CONFIRMATION_CHANNEL,
            "mode": Mode::Assist,
            "draft": { "steps": [{ "id": "edit", "uses": "core.echo/echo", "with": { "changes": { "$literal": changes } } }] },
        });
        let output: SubmitOutput = self
            .requester
            .call_with_key(OperationName::IntentSubmit, &input, Some(&random_secret()))
            .await?;
        self.position = output.position;
        Ok(output.execution_id)
    }

    /// Waits for a vote in the terminal or anywhere else.
    pub async fn decision(&self, request: ExecutionId) -> Result<Decision, Failure> {
        let mut feed = Feed::for_execution(&self.requester, request);
        let mut is_asked = false;
        while !is_asked && let Some(event) = feed.next().await? {
            is_asked = event.event_name() == Some(EventName::StepBlocked);
            if event.event_name() == Some(EventName::ExecutionHeld) {
                self.screen.note(TOPIC, "a hold delays the confirmation of this edit: to apply it first, restart with `up --yes`");
            }
        }
        if !is_asked {
            let cause = self.failure_message(request, feed.position()).await?;
            return Ok(Decision::Declined(format!(
                "nobody can confirm it, so restart with `up --yes`; {cause}"
            )));
        }
        self.ask(request);
        let blocked_at = feed.position();
        let mut finished = pin!(async move {
            while feed.next().await?.is_some() {}
            Ok::<_, Failure>(feed.position())
        });
        let position = loop {
            tokio::select! {
                position = &mut finished => break position?,
                is_yes = answer::read() => {
                    let voted = self.vote(request, is_yes, blocked_at.clone()).await;
                    voted.unwrap_or_else(|failure| self.screen.failure(&failure));
                }
            }
        };
        let found = calls::execution(&self.requester, request, position.clone()).await?;
        if found.execution.status == Status::Completed {
            return Ok(Decision::Confirmed);
        }
        Ok(Decision::Declined(
            self.failure_message(request, position).await?,
        ))
    }

    /// Returns whether someone has approved a request that nothing waits for.
    pub async fn was_approved(&self, request: ExecutionId) -> Result<bool, Failure> {
        match calls::execution(&self.requester, request, self.position.clone()).await {
            Ok(found) => Ok(found.execution.status == Status::Completed),
            Err(failure) if matches!(failure.status(), Some(404 | 410)) => Ok(false),
            Err(failure) => Err(failure),
        }
    }

    fn ask(&self, request: ExecutionId) {
        answer::discard_typed();
        let here = if answer::is_possible() {
            "type y or n, "
        } else {
            ""
        };
        let text = format!(
            "apply this edit? To decide, {here}use the console, or run `controlplane approve {}`",
            request.short()
        );
        self.screen.note(TOPIC, &text);
    }

    async fn vote(
        &self,
        request: ExecutionId,
        is_yes: bool,
        at_least: Option<Positions>,
    ) -> Result<(), Failure> {
        let api = &self.approver;
        let ballot = votes::find(api, request, None, TraceDetail::Payloads, at_least).await?;
        if is_yes {
            votes::cast_approval(api, &ballot, None, None)
                .await
                .map(drop)
        } else {
            votes::cast_rejection(api, &ballot, "declined in the terminal".to_owned())
                .await
                .map(drop)
        }
    }

    async fn failure_message(
        &self,
        request: ExecutionId,
        at_least: Option<Positions>,
    ) -> Result<String, Failure> {
        let record = calls::execution(&self.requester, request, at_least)
            .await?
            .execution;
        let message = record.failure.map(|it| it.message.unwrap_or(it.code));
        Ok(message.unwrap_or_else(|| format!("the request is {}", record.status)))
    }
}
