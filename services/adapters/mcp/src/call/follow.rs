//! Follows an execution for a waiting request, and relays its progress, log messages and questions.

use std::time::Duration;

use client::feed::{CloudEvent, Item};
use contracts::{
    event::EventName,
    ids::{ExecutionId, QuestionId},
    operations::execution::GetOutput,
    position::Positions,
    progress::StepProgress,
};
use futures::{StreamExt as _, stream::BoxStream};
use rmcp::{ErrorData, model::ProgressNotificationParam};
use tokio::time::{Instant, sleep_until, timeout};

use super::{
    Request, WaitPolicy,
    activity::{Activity, activity},
    feed::{FeedItem, feed_items},
};
use crate::{
    elicitation::tool::{self, Relayed},
    result,
};

/// How long a call waits for the services, or for a running plan. Most clients time out after a minute.
const WORK_WAIT: Duration = Duration::from_secs(45);

/// How long the result of a finished execution is delayed for progress that is still in its feed. This time elapses only
/// if the feed is unavailable.
const FEED_CATCH_UP: Duration = Duration::from_secs(3);

pub(super) struct Follower<'a> {
    request: &'a Request,
    id: ExecutionId,
    policy: WaitPolicy,
    /// Whether a call that needs approval becomes an MCP task at once.
    becomes_task: bool,
    items: BoxStream<'a, FeedItem>,
    position: Option<Positions>,
    /// The highest progress that was reported.
    reported: f64,
    /// The last question of the tool that this request has handled.
    relayed: Option<QuestionId>,
}

/// Why the execution's state is read.
#[derive(PartialEq, Eq)]
enum Trigger {
    Ended,
    Blocked,
    Other,
}

impl<'a> Follower<'a> {
    pub fn new(
        request: &'a Request,
        id: ExecutionId,
        policy: WaitPolicy,
        started_execution: bool,
    ) -> Self {
        Self {
            request,
            id,
            policy,
            becomes_task: started_execution && request.supports_tasks(),
            items: feed_items(&request.api, request.allowance(), id).boxed(),
            position: None,
            reported: f64::NEG_INFINITY,
            relayed: None,
        }
    }

    /// Returns the state in which the execution has finished, the wait is over, or the response must carry a question.
    pub async fn run(mut self) -> Result<GetOutput, ErrorData> {
        let request = self.request;
        let mut check_at = self.wait_until();
        loop {
            let trigger = self.next_trigger(check_at).await;
            let is_end = trigger == Trigger::Ended;
            // Payloads can be megabytes in size, and only results and questions need them.
            let output = request
                .query(self.id, self.position.clone(), is_end)
                .await?;
            if output.execution.status.is_terminal() {
                return if is_end {
                    Ok(output)
                } else {
                    self.finish().await
                };
            }
            let awaited = tool::awaited(&output);
            if awaited.is_some() && awaited != self.relayed && request.is_requester(&output) {
                let output = request.get(self.id, self.position.clone()).await?;
                self.relayed = tool::awaited(&output);
                if request.relay_tool_question(&output).await? == Relayed::InResponse {
                    return Ok(output);
                }
            }
            if request.ask(&output).await? {
                check_at = Instant::now();
                continue;
            }
            if request.has_question(&output) || (trigger == Trigger::Blocked && self.becomes_task) {
                return Ok(output);
            }
            match self.next_check(&output) {
                Some(next) => check_at = next,
                None => return Ok(output),
            }
        }
    }

    fn wait_until(&self) -> Instant {
        self.request.received + self.request.wait
    }

    /// Forwards reports until the execution's state must be read.
    async fn next_trigger(&mut self, check_at: Instant) -> Trigger {
        loop {
            let item = tokio::select! {
                item = self.items.next() => item.flatten(),
                () = sleep_until(check_at) => None,
            };
            match item {
                Some((Item::Progress(report), _)) => self.forward(report).await,
                Some((Item::Event(event), reached)) => {
                    self.position = reached;
                    if self.policy == WaitPolicy::Plan {
                        let count = self.reported.max(0.0) + 1.0;
                        self.notify_progress(count, None, Some(event.name().to_owned()))
                            .await;
                    }
                    if let Some(trigger) = self.trigger_of(&event) {
                        return trigger;
                    }
                }
                None => return Trigger::Other,
            }
        }
    }

    fn trigger_of(&self, event: &CloudEvent) -> Option<Trigger> {
        match event.event_name() {
            _ if event.is_terminal() => Some(Trigger::Ended),
            Some(EventName::StepBlocked) => Some(Trigger::Blocked),
            Some(EventName::QuestionAsked | EventName::ConnectionRequested) => Some(Trigger::Other),
            Some(_) | None => (Instant::now() >= self.wait_until()).then_some(Trigger::Other),
        }
    }

    /// Returns when to read the state again, or `None` if the wait is over.
    fn next_check(&self, output: &GetOutput) -> Option<Instant> {
        // Nothing happens until the user has seen the link.
        let is_first_request = self.policy != WaitPolicy::Brief && self.request.resumed.is_none();
        if is_first_request && result::awaits_connection(output) {
            return None;
        }
        let now = Instant::now();
        let wait_until = self.wait_until();
        let work_until = self.request.received + WORK_WAIT;
        // A client may close a question when its request ends.
        let policy = if self.relayed.is_some() {
            WaitPolicy::Tool
        } else {
            self.policy
        };
        match activity(output) {
            _ if now < wait_until => Some(wait_until),
            Activity::ToolRunning if policy == WaitPolicy::Tool => Some(now + WORK_WAIT),
            Activity::ToolRunning | Activity::Processing => {
                (policy != WaitPolicy::Brief && now < work_until).then_some(work_until)
            }
            Activity::Delayed => None,
        }
    }

    /// Returns the result after a query has overtaken the feed.
    async fn finish(mut self) -> Result<GetOutput, ErrorData> {
        if self.request.wants_reports() {
            self.catch_up().await;
        }
        self.request.get(self.id, self.position).await
    }

    /// Forwards the reports of a finished execution, because none can follow the response.
    pub async fn catch_up(&mut self) {
        let _ = timeout(FEED_CATCH_UP, self.forward_remaining()).await;
    }

    async fn forward_remaining(&mut self) {
        while let Some((item, _)) = self.items.next().await.flatten() {
            match item {
                Item::Progress(report) => self.forward(report).await,
                Item::Event(event) if event.is_terminal() => return,
                Item::Event(_) => {}
            }
        }
    }

    async fn forward(&mut self, report: StepProgress) {
        if let Some(message) = report.log {
            self.request.forward_log(message).await;
        } else if report.updated_resource.is_none() && self.policy != WaitPolicy::Plan {
            let done = report.progress.as_f64().unwrap_or_default();
            let total = report.total.and_then(|total| total.as_f64());
            self.notify_progress(done, total, report.message).await;
        }
    }

    async fn notify_progress(&mut self, done: f64, total: Option<f64>, message: Option<String>) {
        // A retried step restarts its progress, but the reported value must only increase.
        if done <= self.reported {
            return;
        }
        self.reported = done;
        let context = &self.request.context;
        if let Some(token) = context.meta.get_progress_token() {
            let mut progress = ProgressNotificationParam::new(token, done);
            progress.total = total;
            progress.message = message;
            // Progress notifications are best effort: a failure must not prevent the response.
            let _ = context.peer.notify_progress(progress).await;
        }
    }
}
