//! The feed of one execution, which pages through its history directly from the log and then sends new events.
//!
//! Regardless of the history's length, a feed holds only one page in memory, plus the events that arrived since
//! that page was read.

use std::{borrow::Cow, convert::Infallible, sync::Arc, time::Duration};

use auth::principals::Principal;
use axum::{
    http::{HeaderMap, StatusCode},
    response::{
        IntoResponse, Response,
        sse::{Event as Message, KeepAlive, Sse},
    },
};
use contracts::{
    event::Event,
    facts::Actor,
    ids::ExecutionId,
    plan::Status,
    position::{Position, Positions},
    problem::{Code, Problem},
    progress::{SSE_EVENT, StepProgress},
    record::{Head, RecordedEvent},
    subject::AggregateId,
};
use edge::http::HttpRejection;
use futures::stream;
use host::process::Host;
use masking::{SecretCollector, Secrets};
use tokio::time::{sleep, timeout};

use super::{
    Feeds, HEARTBEAT, TOO_SLOW, UNREADABLE,
    credential::{CHECK_EVERY, Credential},
    message,
    page::Page,
    parameters::FeedParameters,
    progress::ProgressWatch,
    slots::{FeedSlot, PagePermit},
    watch::{FellBehind, NewEvent, Watch},
};
use crate::{
    database::read::Reader,
    log,
    payload_access::{PayloadReader, Target, Viewer},
    query_context::Api,
    read_position::ReadPosition,
    secrets,
};

/// The maximum time to wait for the read model to supply the statuses for a page of events. It usually has them
/// within milliseconds.
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);

/// The reports from workers that a feed includes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reports {
    None,
    WhileRunning,
    /// Also those that follow the end of the execution, which are the updates of a subscribed resource.
    All,
}

impl Reports {
    pub fn requested(parameters: &mut FeedParameters) -> Self {
        match (parameters.flag("progress"), parameters.flag("updates")) {
            (_, true) => Self::All,
            (true, false) => Self::WhileRunning,
            (false, false) => Self::None,
        }
    }
}

/// Streams an execution's events as complete `CloudEvents`, from the beginning or from `after`, until it finishes.
/// A client that resumes after the end receives a 204, which tells a browser not to reconnect. The feed of a client that
/// `is_limited` to its own work ends when the client leaves the execution's audience.
pub async fn watch(
    api: &Api,
    principal: &Principal,
    (execution, is_limited): (ExecutionId, bool),
    after: Option<Positions>,
    reports: Reports,
    headers: &HeaderMap,
) -> Result<Response, HttpRejection> {
    let after = after.unwrap_or_default();
    api.read_position.check(&after)?;
    let slot = api.feeds.slots.acquire(principal, &api.host.metrics)?;
    if !api.read_position.covers(&after) {
        log::ensure_reached(&api.host, &after).await?;
    }
    let viewer = Viewer::of(api, principal);
    let mut feed = Feed {
        execution,
        is_limited,
        host: Arc::clone(&api.host),
        reader: api.reader.clone(),
        read_position: api.read_position.clone(),
        feeds: Arc::clone(&api.feeds),
        aggregate: AggregateId::execution(principal.workspace.clone(), execution),
        phase: Phase::Reading,
        after,
        unread: Page::empty(),
        head: None,
        finished: false,
        closed: false,
        requester: None,
        payload_reader: viewer.of_request(None, Target::Execution(execution)),
        viewer,
        credential: Credential::of(api, principal, headers),
        slot,
        progress: None,
        reports,
        collector: SecretCollector::default(),
    };
    let shutdown = feed.host.shutdown.clone();
    tokio::select! {
        result = feed.begin() => result?,
        () = shutdown.cancelled() => return Err(Problem::of(Code::ServiceUnavailable).into()),
    }
    if feed.head.is_none() {
        return Err(Problem::of(Code::ExecutionNotFound).into());
    }
    if feed.unread.is_empty() && feed.is_over() {
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    let may_read = feed.payload_reader.require().is_ok();
    if reports != Reports::None && may_read {
        feed.progress = Some(api.feeds.progress.watch(&feed.aggregate));
    }
    let events = stream::unfold(feed, async |mut feed| {
        let event = feed.next().await?;
        Some((Ok::<_, Infallible>(event), feed))
    });
    let heartbeat = KeepAlive::new().interval(HEARTBEAT).text("heartbeat");
    Ok(Sse::new(events).keep_alive(heartbeat).into_response())
}

/// The feed of one client.
struct Feed {
    host: Arc<Host>,
    reader: Reader,
    read_position: ReadPosition,
    feeds: Arc<Feeds>,
    execution: ExecutionId,
    is_limited: bool,
    aggregate: AggregateId,
    /// The position up to which the client has received all events.
    after: Positions,
    phase: Phase,
    /// The events of the last page that have not been sent yet.
    unread: Page<(Position, RecordedEvent, Option<Status>)>,
    /// The head of the last event that was read.
    head: Option<Head>,
    /// Whether the last event that was read finished the execution.
    finished: bool,
    /// Whether the feed is closed.
    closed: bool,
    viewer: Viewer,
    payload_reader: PayloadReader,
    /// The requester, which determines whether the client may see the payloads. It is initially unknown.
    requester: Option<Actor>,
    credential: Credential,
    slot: FeedSlot,
    progress: Option<ProgressWatch>,
    reports: Reports,
    collector: SecretCollector,
}

enum Phase {
    /// The events after the head have not been read yet.
    Reading,
    /// The history has been read, and the feed is receiving new events.
    Live(Watch),
}

impl Feed {
    fn is_over(&self) -> bool {
        self.finished && self.reports != Reports::All
    }

    fn is_reading(&self) -> bool {
        matches!(self.phase, Phase::Reading)
    }

    /// Reads up to the first event that the client has not seen. The feed has not started yet, so a failure is
    /// returned as an ordinary error response.
    async fn begin(&mut self) -> Result<(), Problem> {
        let mut permit = self.slot.acquire_first_permit().await?;
        self.head = self.resume_head().await?;
        if self.head.is_some() {
            // A resumed feed does not reread the first event, which identifies the requester, so look the
            // requester up in the read model.
            self.requester = self.reader.requester(&self.aggregate).await?;
        }
        loop {
            self.read(permit).await?;
            if !self.unread.is_empty() || !self.is_reading() {
                return Ok(());
            }
            permit = self.slot.acquire_first_permit().await?;
        }
    }

    /// Returns the predecessor of the last event that the client received, so that reading the log can start there.
    /// The last event is reread, because it may be the one that finishes the execution.
    async fn resume_head(&mut self) -> Result<Option<Head>, Problem> {
        let stream = self.host.journal.stream_count().stream_of(&self.aggregate);
        let sequence = self.after.get(stream);
        let last_sent = Position { stream, sequence };
        Ok(self.reader.head_before(&self.aggregate, last_sent).await?)
    }

    /// Returns the next message, or `None` if the feed is closed or the client's credential is no longer valid.
    async fn next(&mut self) -> Option<Message> {
        loop {
            if self.closed || self.is_excluded() || !self.credential.is_valid().await {
                return None;
            }
            // Send progress first, so that the step's completion does not overtake it.
            if let Some(report) = self.progress.as_mut().and_then(ProgressWatch::ready) {
                match self.render_progress(report) {
                    Some(shown) => return Some(shown),
                    None => continue,
                }
            }
            match self.unread.pop() {
                Ok(None) => {}
                Ok(Some((position, recorded, status))) => {
                    return Some(self.render_event(position, &recorded, status));
                }
                Err(FellBehind) => return Some(self.close(TOO_SLOW)),
            }
            let shutdown = self.host.shutdown.clone();
            let is_over = self.is_over();
            let received = match &mut self.phase {
                Phase::Reading => {
                    let read = tokio::select! {
                        read = self.read_next_page() => read,
                        () = shutdown.cancelled() => return None,
                    };
                    if let Err(problem) = read {
                        if problem.code == Code::Erased {
                            return None;
                        }
                        tracing::warn!(code = %problem.code, "failed to read the next page of a feed");
                        return Some(self.close(UNREADABLE));
                    }
                    continue;
                }
                Phase::Live(_) if is_over => return None,
                Phase::Live(live) => tokio::select! {
                    biased;
                    () = shutdown.cancelled() => return None,
                    report = ProgressWatch::next(self.progress.as_mut()) => {
                        match self.render_progress(report) {
                            Some(shown) => return self.credential.is_valid().await.then_some(shown),
                            None => continue,
                        }
                    }
                    received = live.next() => received,
                    // Restart the loop, which checks the credential again.
                    () = sleep(CHECK_EVERY) => continue,
                },
            };
            // The credential may have been revoked while the feed was idle.
            if !self.credential.is_valid().await {
                return None;
            }
            let Ok(item) = received else {
                // An erasure also disconnects the queue.
                let is_erased = self.reader.is_erased(&self.aggregate).await;
                return (!is_erased.unwrap_or(false)).then(|| self.close(TOO_SLOW));
            };
            if self.prepare_for(&item.recorded).await.is_err() {
                return Some(self.close(UNREADABLE));
            }
            if self.is_excluded() {
                return None;
            }
            if let Some(shown) = self.render_new_event(&item) {
                return Some(shown);
            }
        }
    }

    /// Updates what the client may see of a new event.
    async fn prepare_for(&mut self, event: &RecordedEvent) -> Result<(), Problem> {
        if self.payload_reader.is_requester() {
            return Ok(());
        }
        self.update_reader().await?;
        secrets::add_event(&self.host, &mut self.collector, event).await
    }

    async fn update_reader(&mut self) -> Result<(), Problem> {
        let reader = self
            .viewer
            .of_execution(self.execution, self.requester.as_ref());
        self.payload_reader = reader.await?;
        Ok(())
    }

    fn is_excluded(&self) -> bool {
        self.is_limited && !self.payload_reader.may_read()
    }

    fn close(&mut self, reason: &str) -> Message {
        self.closed = true;
        Message::default().comment(reason)
    }

    /// Waits for a `PagePermit` and then reads the next page.
    async fn read_next_page(&mut self) -> Result<(), Problem> {
        match self.slot.acquire_next_permit().await {
            Some(permit) => self.read(permit).await,
            None => Ok(()),
        }
    }

    /// Reads the next page of the history.
    async fn read(&mut self, permit: PagePermit) -> Result<(), Problem> {
        // Subscribe before reading the page, so that no event is lost in between.
        let live = self.feeds.watches.watch_execution(&self.aggregate);
        let page = self.host.journal.page(&self.aggregate, self.head.as_ref());
        let page = page.await.map_err(log::load_error)?;
        log::check_supported(&page.events)?;
        if let Some((_, first)) = page.events.first()
            && let Event::IntentReceived(intent) = &first.event
        {
            self.requester = Some(intent.actor.clone());
        }
        if let Some((_, last)) = page.events.last() {
            self.head = Some(last.head());
            self.finished = finishes_execution(&last.event);
        }
        self.update_reader().await?;
        if !self.payload_reader.is_requester() {
            if self.collector.version() == 0 {
                secrets::wait_for_task(&self.host, &self.read_position, self.requester.as_ref())
                    .await?;
                let task = secrets::task_of(self.requester.as_ref());
                secrets::add_task(
                    &self.host,
                    &self.reader,
                    self.aggregate.workspace(),
                    task,
                    &mut self.collector.secrets,
                )
                .await?;
            }
            // The read model covers the events before a resume position, and may lag behind this page.
            secrets::catch_up(
                &self.host,
                &self.reader,
                &self.aggregate,
                &mut self.collector,
            )
            .await?;
            for (_, event) in &page.events {
                secrets::add_event(&self.host, &mut self.collector, event).await?;
            }
        }
        let mut statuses = self.statuses(&page.events).await.into_iter();
        let after = &self.after;
        let is_unsent = |position: &Position| position.sequence > after.get(position.stream);
        let events = page.events.into_iter();
        let events = events.map(|(position, event)| (position, event, statuses.next()));
        let unsent = events.filter(|(position, _, _)| is_unsent(position));
        self.unread = Page::new(unsent.collect(), permit);
        if page.is_last {
            self.finished |= self.is_corrupt().await?;
            self.phase = Phase::Live(live);
        }
        Ok(())
    }

    /// Returns the execution's status after each of these events. The result is empty if the read model is lagging,
    /// so that the events are not delayed.
    async fn statuses(&self, events: &[(Position, RecordedEvent)]) -> Vec<Status> {
        let Some((_, first)) = events.first() else {
            return Vec::new();
        };
        let Some((last, _)) = events.last() else {
            return Vec::new();
        };
        let last = Positions::from(*last);
        let reached = timeout(STATUS_TIMEOUT, self.read_position.wait_for(Some(&last))).await;
        if !matches!(reached, Ok(Ok(()))) {
            return Vec::new();
        }
        let before = first.version() - 1;
        let reader = &self.reader;
        let found = reader.statuses(&self.aggregate, before, events.len()).await;
        found.unwrap_or_default()
    }

    /// Returns whether the read model has found the history to be corrupt, in which case no more events follow.
    async fn is_corrupt(&self) -> Result<bool, Problem> {
        let status = self.reader.status(&self.aggregate).await?;
        Ok(status == Some(Status::Corrupt))
    }

    /// Returns the message for a new event. An event that was already read is not resent, but it may still mark the
    /// execution as finished. If earlier versions are missing, returns `None` and switches back to reading from the
    /// log.
    fn render_new_event(&mut self, item: &NewEvent) -> Option<Message> {
        let status = item.standing.as_ref().map(|state| state.status);
        let head = item.recorded.head();
        let read = self.head.as_ref().map_or(0, |head| head.version);
        if head.version < read {
            return None;
        }
        if head.version > read + 1 {
            // An earlier event is missing, so read it from the log first. Sending this event would move the
            // client's resume position past it.
            self.phase = Phase::Reading;
            return None;
        }
        self.finished = status.is_none_or(Status::is_terminal);
        if head.version == read {
            return None;
        }
        self.head = Some(head);
        Some(self.render_event(item.position, &item.recorded, status))
    }

    /// Formats an event as a message. An execution is stored in one stream, so the event's own position is enough
    /// to resume.
    fn render_event(
        &self,
        position: Position,
        recorded: &RecordedEvent,
        status: Option<Status>,
    ) -> Message {
        let reached = Positions::from(position).in_epoch(self.host.catalogue.log_epoch());
        // The read was noted when the feed started.
        let payloads = self.payload_reader.payloads_recorded_by(drop);
        message(
            &reached,
            position,
            recorded,
            payloads,
            self.secrets().as_deref(),
            status,
        )
    }

    /// Returns `None` if the client may not see the report.
    fn render_progress(&self, mut report: StepProgress) -> Option<Message> {
        if let Some(secrets) = self.secrets() {
            if secrets.has_personal_results() || !self.payload_reader.may_read() {
                return None;
            }
            for text in report
                .message
                .iter_mut()
                .chain(&mut report.updated_resource)
            {
                secrets.mask_text(text);
            }
            if let Some(log) = &mut report.log {
                secrets.mask_data(&mut log.data);
            }
        }
        Message::default().event(SSE_EVENT).json_data(report).ok()
    }

    /// Returns the secrets to mask, or `None` for the requester.
    fn secrets(&self) -> Option<Cow<'_, Secrets>> {
        let reader = &self.payload_reader;
        (!reader.is_requester()).then(|| reader.hidden(&self.collector.secrets))
    }
}

/// Returns whether an event in an intact history finishes the execution, so that only a retry can follow.
fn finishes_execution(event: &Event) -> bool {
    if let Event::PlanRejected(rejected) = event {
        return rejected.is_final;
    }
    event.is_collection()
        || matches!(
            event,
            Event::ExecutionCompleted(_) | Event::ExecutionFailed(_)
        )
}
