//! Reports to each thread that its request was accepted, is waiting for approval or an account, was denied or is done.
//!
//! The channel follows the events of its own executions, and saves its position. It also notes there that it is
//! about to post, so that it can mark a message that a crash may have repeated.
//!
//! * `wording`: the messages, which contain no results

mod wording;

use std::{sync::Arc, time::Duration};

use anyhow::Context as _;
use client::{
    failure::Failure,
    feed::{CloudEvent, Feed},
    retry::RetryLimits,
};
use contracts::{
    connection::link_path,
    event::EventName,
    operations::execution::{GetOutput, ListOutput},
    plan::Status,
    position::Positions,
    problem::Code,
    registry::OperationName,
};
use host::clock::{Ambient as _, System};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::{
    channel::{Channel, PostError, describe},
    cursors::{Cursor, Cursors, Saved},
    providers::Reply,
    thread,
};

const EVENTS: [EventName; 7] = [
    EventName::IntentReceived,
    EventName::DraftRequested,
    EventName::StepBlocked,
    EventName::ConnectionRequested,
    EventName::PlanRejected,
    EventName::ExecutionFailed,
    EventName::ExecutionCompleted,
];

/// A request that gets further within this time needs no message about its acceptance.
const ACCEPTANCE_DELAY_MS: u64 = 1500;

const RETRY_AFTER: Duration = Duration::from_secs(5);

/// Each attempt with an unknown outcome may have posted the message. The delays double, and cover a short outage.
const UNCONFIRMED_ATTEMPTS_MAX: u32 = 6;

pub struct Reporter {
    channel: Arc<Channel>,
    cursors: Cursors,
    cursor: Cursor,
}

impl Reporter {
    /// Must precede the channel's first submission, because a new channel starts at the end of the log.
    pub async fn open(channel: Arc<Channel>, cursors: &Cursors) -> Result<Self, Failure> {
        let mut reporter = Self {
            channel,
            cursors: cursors.clone(),
            cursor: Cursor::default(),
        };
        reporter.load().await?;
        Ok(reporter)
    }

    pub async fn run(mut self) {
        loop {
            if let Err(failure) = Box::pin(self.take_turn()).await {
                self.channel.warn(&format!(
                    "status messages are delayed: {}",
                    describe(&failure)
                ));
            }
            sleep(RETRY_AFTER).await;
        }
    }

    async fn take_turn(&mut self) -> Result<(), Failure> {
        let Some(lock) = self.cursors.lock(&self.channel).await? else {
            return Box::pin(self.follow()).await;
        };
        self.load().await?;
        tokio::select! {
            biased;
            () = lock.lost() => Ok(()),
            result = Box::pin(self.follow()) => result,
        }
    }

    async fn load(&mut self) -> Result<(), Failure> {
        match self.cursors.load(&self.channel).await? {
            Saved::Found(cursor) => self.cursor = cursor,
            Saved::Missing => {
                self.cursor = self.end_of_log().await?;
                self.cursors.create(&self.channel, &self.cursor).await?;
            }
            Saved::Damaged(reason) => self.skip_to_end(&reason).await?,
        }
        Ok(())
    }

    async fn follow(&mut self) -> Result<(), Failure> {
        let api = self.channel.api.clone();
        let types = EVENTS.map(EventName::as_str).join(",");
        let mut feed = Feed::endless(
            &api,
            format!("/v1/events?type={types}&after={}", self.cursor.position),
            false,
        );
        match feed.connect().await {
            // The position belongs to another log.
            Err(failure) if matches!(failure.status(), Some(400 | 409 | 410 | 422)) => {
                return self.skip_to_end(&describe(&failure)).await;
            }
            connected => connected?,
        }
        while let Some(event) = feed.next().await? {
            let position = feed.position().context("an event has no position")?;
            if event.event_name() == Some(EventName::IntentReceived) {
                let age_ms = System.now().since_ms(event.time);
                sleep(Duration::from_millis(
                    ACCEPTANCE_DELAY_MS.saturating_sub(age_ms),
                ))
                .await;
            }
            while let Some(delay) = self.report(&event, &position).await? {
                sleep(delay).await;
            }
            self.cursor = Cursor {
                position,
                attempts: 0,
            };
            self.save().await?;
        }
        Ok(())
    }

    /// Returns the delay before the next attempt, if one is needed. Each attempt reads the current state.
    async fn report(
        &mut self,
        event: &CloudEvent,
        position: &Positions,
    ) -> Result<Option<Duration>, Failure> {
        let channel = Arc::clone(&self.channel);
        let Some(id) = event.string_field("executionId") else {
            return Ok(None);
        };
        // The summary names who cancelled a request.
        let has_failed = event.is_terminal()
            && event.event_name() != Some(contracts::event::EventName::ExecutionCompleted);
        let input =
            json!({ "executionId": id, "atLeast": position, "includeSummaries": has_failed });
        let found: GetOutput = match channel.api.call(OperationName::ExecutionGet, &input).await {
            Err(failure) if failure.has_code(Code::Erased) || failure.status() == Some(404) => {
                return Ok(None);
            }
            found => found?,
        };
        let Some(source) = &found.execution.message else {
            return Ok(None);
        };
        if !channel.has_submitted(&found.execution) {
            return Ok(None);
        }
        if found.lacks_planner.is_some() {
            return self.cancel(id).await.map(|()| None);
        }
        let is_finished =
            event.is_terminal() && !Status::UNFINISHED.contains(&found.execution.status);
        if is_finished && thread::has_one_message(&source.thread) {
            // An open task would delay an erasure.
            let input = json!({ "taskId": found.execution.task_id });
            match channel
                .api
                .call::<Value>(OperationName::TaskClose, &input)
                .await
            {
                Err(failure) if failure.has_code(Code::Erased) => return Ok(None),
                closed => drop(closed?),
            }
        }
        let Some((status, mut text)) = wording::describe(&channel, event, &found) else {
            return Ok(None);
        };
        // A guest gets no reason, and a system may not read its replies.
        if !channel.settings.users.contains_key(&source.sender)
            && matches!(status, "denied" | "failed")
        {
            channel.warn(&format!(
                "a request ended as {status}: see `controlplane log {id}`"
            ));
        }
        let mut address = source.thread.as_str();
        let mut link = None;
        if event.event_name() == Some(EventName::ConnectionRequested)
            && let Some(private) = channel.private_address(source)
        {
            address = private;
            let page = link_path(found.execution.execution_id);
            link = Some(channel.api.console_url(&page));
        }
        if self.cursor.attempts > 0 {
            text.push_str("\nThis message may be a repetition.");
        }
        let reply = Reply {
            id: event.id.clone(),
            text,
            link,
            data: json!({ "executionId": id, "status": status }),
        };
        self.cursor.attempts += 1;
        self.save().await?;
        match channel.post(address, &reply).await {
            Ok(()) => Ok(None),
            Err(PostError::Postponed { reason, delay }) => {
                channel.warn(&format!("status messages are delayed: {reason}"));
                self.cursor.attempts -= 1;
                self.save().await?;
                Ok(Some(delay))
            }
            Err(PostError::OutcomeUnknown(_))
                if self.cursor.attempts < UNCONFIRMED_ATTEMPTS_MAX =>
            {
                Ok(Some(RETRY_AFTER * 2_u32.pow(self.cursor.attempts - 1)))
            }
            Err(error) => {
                channel.note(&format!(
                    "cannot report that execution {id} is {status}: {error}"
                ));
                if address != source.thread && !channel.is_private(source) {
                    // A Telegram bot cannot write to someone who has never written to it.
                    let reply = Reply {
                        link: None,
                        ..reply
                    };
                    let _ = channel.post(&source.thread, &reply).await;
                }
                Ok(None)
            }
        }
    }

    /// The sender would otherwise wait an hour to learn of a typo.
    async fn cancel(&self, id: &str) -> Result<(), Failure> {
        let api = &self.channel.api;
        let input = json!({ "executionId": id, "cancelledBy": api.principal, "reason": wording::NOT_UNDERSTOOD });
        match api
            .call::<Value>(OperationName::ExecutionCancel, &input)
            .await
        {
            Err(failure) if failure.status() == Some(409) => Ok(()),
            cancelled => cancelled.map(drop),
        }
    }

    async fn skip_to_end(&mut self, reason: &str) -> Result<(), Failure> {
        self.channel.note(&format!(
            "earlier status messages may be missing, because the saved position is unusable: {reason}"
        ));
        self.cursor = self.end_of_log().await?;
        Ok(self.save().await?)
    }

    async fn end_of_log(&self) -> Result<Cursor, Failure> {
        let input = json!({ "limit": 1 });
        let api = &self.channel.api;
        let page: ListOutput = api
            .query_with_retries(
                OperationName::ExecutionList,
                &input,
                RetryLimits::FIRST_REQUEST,
                |_, _| {},
            )
            .await?;
        Ok(Cursor {
            position: page.position.unwrap_or_default(),
            attempts: 0,
        })
    }

    async fn save(&self) -> anyhow::Result<()> {
        self.cursors.save(&self.channel, &self.cursor).await
    }
}
