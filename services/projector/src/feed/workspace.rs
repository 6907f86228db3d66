//! Workspace feeds, which page through stored events from the client's resume position and then send new events.
//!
//! Each page scans a limited number of events, however few of them match. After each page, the client is sent its
//! new position, so that it knows the feed is alive and does not have to start over.
//!
//! The client's progress is one position per stream: all of the workspace's events up to these positions have been
//! sent. Events are stored and sent in stream order, so an event is new exactly if it comes after the client's
//! position in its stream. This holds for stored events, for live events, and across the transition between them.

use std::{convert::Infallible, sync::Arc};

use auth::principals::Principal;
use axum::{
    http::HeaderMap,
    response::{
        IntoResponse, Response,
        sse::{Event, KeepAlive, Sse},
    },
};
use contracts::{
    event::{Event as LogEvent, EventName},
    facts::Actor,
    position::{Position, Positions},
    problem::Problem,
    record::RecordedEvent,
    subject::AggregateKind,
};
use domain::trace::Payloads;
use edge::{access::RequestAccess, http::HttpRejection};
use futures::stream;
use journal::format_error_chain;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::{
    Feeds, HEARTBEAT, STOPPING, TOO_SLOW, UNREADABLE,
    credential::{CHECK_EVERY, Credential},
    message,
    page::Page,
    recent_secrets::RecentSecrets,
    slots::{FeedSlot, PagePermit},
    watch::{FellBehind, Watch},
};
use crate::{
    database::{
        read::{
            ReadError, Reader,
            events::{EventCursor, EventFilter, EventPage, StoredEventRow},
        },
        rows::StateAfterEvent,
    },
    external_planners, log,
    payload_access::{PayloadReader, Target, Viewer},
    query_context::Api,
};

/// A filter that selects which workspace events a feed sends.
pub struct Filter {
    pub event_filter: EventFilter,
    /// Limits the feed to events that change what this person may vote on.
    pub voter: Option<Actor>,
    /// Whether the client gets only the events of the executions in whose audience it is.
    pub is_limited: bool,
    pub omits_payloads: bool,
}

impl Filter {
    fn matches(&self, recorded: &RecordedEvent, state: Option<&StateAfterEvent>) -> bool {
        let name = recorded.event.name();
        let aggregate = self.event_filter.aggregate.as_deref();
        let status = state.map(|state| state.status);
        self.event_filter.events.contains(&name)
            && aggregate.is_none_or(|id| id == recorded.subject.aggregate.id())
            && self
                .event_filter
                .statuses
                .as_ref()
                .is_none_or(|wanted| status.is_some_and(|status| wanted.contains(&status)))
            && self
                .voter
                .as_ref()
                .is_none_or(|voter| super::parameters::affects_voter(voter, recorded, state))
    }

    /// Someone who could vote on a request must learn that it has ended, even if that removes them from the audience.
    fn permits(&self, name: EventName, reader: &PayloadReader) -> bool {
        !self.is_limited
            || name.aggregate().in_catalogue()
            || reader.is_in_audience()
            || (reader.is_former_decider() && super::parameters::APPROVAL_EVENTS.contains(&name))
    }
}

/// Streams complete `CloudEvents` starting from `after`, or only new events if it is `None`.
pub async fn watch(
    api: &Api,
    principal: &Principal,
    filter: Filter,
    after: Option<Positions>,
    headers: &HeaderMap,
) -> Result<Response, HttpRejection> {
    let slot = api.feeds.slots.acquire(principal, &api.host.metrics)?;
    if let Some(after) = after
        .as_ref()
        .filter(|after| !api.read_position.covers(after))
    {
        // Do not wait for a position that the log itself has not reached.
        api.read_position.check(after)?;
        log::ensure_reached(&api.host, after).await?;
    }
    api.read_position.wait_for(after.as_ref()).await?;
    // Subscribe before reading the end of the read model, so that no event is lost in between.
    let live = api
        .feeds
        .watches
        .watch_workspace(&filter.event_filter.workspace, &filter.event_filter.events);
    let (_, end) = api.reader.end().await.map_err(Problem::from)?;
    let (phase, permit, reached) = match after {
        Some(after) if !after.covers(&end) => {
            drop(live);
            let permit = slot.acquire_first_permit().await?;
            let cursor = api.reader.cursor_after(&after).await;
            let cursor = cursor.map_err(Problem::from)?;
            (Phase::Reading { cursor }, Some(permit), after)
        }
        // No stored events are left to read.
        after => {
            let reached = after.unwrap_or(end);
            (Phase::Live { live, read: None }, None, reached)
        }
    };
    let feed = Feed {
        _planner: external_planners::register(api, principal, &filter.event_filter).await,
        reader: api.reader.clone(),
        secrets: RecentSecrets::new(api),
        feeds: Arc::clone(&api.feeds),
        filter,
        reached: reached.in_epoch(api.host.catalogue.log_epoch()),
        phase,
        permit,
        unread: Page::empty(),
        scanned_to: None,
        greeting_sent: false,
        closed: false,
        heartbeat: Instant::now() + HEARTBEAT,
        viewer: Viewer::of(api, principal),
        request: RequestAccess::current(),
        credential: Credential::of(api, principal, headers),
        shutdown: api.host.shutdown.clone(),
        slot,
    };
    let events = stream::unfold(feed, async |mut feed| {
        let event = feed.next().await?;
        Some((Ok::<_, Infallible>(event), feed))
    });
    // This keep-alive is sent only while the feed waits for a `PagePermit`. At other times, the feed's own
    // heartbeat, which includes the position, is sent first.
    let waiting = KeepAlive::new().interval(HEARTBEAT + CHECK_EVERY);
    let waiting = waiting.text("heartbeat");
    Ok(Sse::new(events).keep_alive(waiting).into_response())
}

/// The feed of one client.
struct Feed {
    _planner: Option<external_planners::Registration>,
    reader: Reader,
    secrets: RecentSecrets,
    feeds: Arc<Feeds>,
    filter: Filter,
    /// The position up to which the client has received all events.
    reached: Positions,
    phase: Phase,
    /// The permit for the first page, until that page is read.
    permit: Option<PagePermit>,
    /// The events of the last page that have not been sent yet.
    unread: Page<StoredEventRow>,
    /// The position up to which the last page scanned. It is sent to the client after the page's events.
    scanned_to: Option<Position>,
    greeting_sent: bool,
    closed: bool,
    heartbeat: Instant,
    viewer: Viewer,
    request: Option<Arc<RequestAccess>>,
    credential: Credential,
    shutdown: CancellationToken,
    slot: FeedSlot,
}

enum Phase {
    /// The feed is catching up on stored events, starting at this cursor.
    Reading { cursor: EventCursor },
    /// The stored events have been read up to `read`, and the feed is receiving new events.
    Live {
        live: Watch,
        read: Option<Positions>,
    },
}

impl Feed {
    /// Returns the next message, or `None` if the feed is closed or the client's credential is no longer valid.
    async fn next(&mut self) -> Option<Event> {
        if self.closed || !self.credential.is_valid().await {
            return None;
        }
        if !self.greeting_sent {
            // Send the client its position, in case it disconnects before the first event.
            self.greeting_sent = true;
            return Some(self.position_message("starting position"));
        }
        loop {
            match self.unread.pop() {
                Ok(None) => {}
                Ok(Some(it)) => {
                    let state = it.execution_state.as_ref();
                    let requester = it.requester.as_ref();
                    let event = self
                        .render_event(it.position, &it.recorded, state, requester)
                        .await;
                    if event.is_some() {
                        return event;
                    }
                    continue;
                }
                Err(FellBehind) => return Some(self.close(TOO_SLOW)),
            }
            if let Some(position) = self.scanned_to.take() {
                self.reached.advance(position);
                return Some(self.position_message("heartbeat"));
            }
            // A heartbeat is also due if many events were read but none matched.
            if Instant::now() >= self.heartbeat {
                return Some(self.position_message("heartbeat"));
            }
            match &mut self.phase {
                Phase::Reading { cursor } => {
                    let cursor = *cursor;
                    if let Some(event) = self.read(cursor).await {
                        return Some(event);
                    }
                    // The credential may have been revoked while waiting for a `PagePermit`.
                    if !self.credential.is_valid().await {
                        return None;
                    }
                }
                Phase::Live { live, read } => {
                    if let Some(read) = read.take() {
                        self.reached.advance_to(&read);
                    }
                    let next_check = self.heartbeat.min(Instant::now() + CHECK_EVERY);
                    let received = tokio::select! {
                        received = live.next() => Some(received),
                        () = sleep_until(next_check) => None,
                        () = self.shutdown.cancelled() => return None,
                    };
                    if !self.credential.is_valid().await {
                        return None;
                    }
                    let Some(received) = received else {
                        continue;
                    };
                    let item = match received {
                        Ok(item) => item,
                        Err(FellBehind) => return Some(self.close(TOO_SLOW)),
                    };
                    // Everything stored before this event's batch has already been delivered.
                    self.reached.advance_to(&item.before);
                    let state = item.standing.as_ref();
                    let requester = state.and_then(|it| it.requester.as_deref());
                    let event = self
                        .render_event(item.position, &item.recorded, state, requester)
                        .await;
                    if event.is_some() {
                        return event;
                    }
                }
            }
        }
    }

    /// Reads the next page. Returns a message only if the feed cannot continue.
    async fn read(&mut self, cursor: EventCursor) -> Option<Event> {
        let shutdown = self.shutdown.clone();
        let read = tokio::select! {
            read = self.page(cursor) => read,
            () = shutdown.cancelled() => None,
        };
        let Some((live, permit, page)) = read else {
            return Some(self.close(STOPPING));
        };
        match page {
            Ok(page) => {
                self.unread = Page::new(page.events.into(), permit);
                match (page.end, &mut self.phase) {
                    (None, Phase::Reading { cursor }) => *cursor = page.cursor,
                    (end, _) => self.phase = Phase::Live { live, read: end },
                }
                self.scanned_to = page.scanned_to;
                None
            }
            Err(error) => {
                tracing::warn!(
                    reason = format_error_chain(&error),
                    "failed to read the next page of a feed"
                );
                Some(self.close(UNREADABLE))
            }
        }
    }

    /// Waits for a `PagePermit` and then returns the next page.
    async fn page(
        &mut self,
        cursor: EventCursor,
    ) -> Option<(Watch, PagePermit, Result<EventPage, ReadError>)> {
        let permit = match self.permit.take() {
            Some(first) => first,
            None => self.slot.acquire_next_permit().await?,
        };
        // Subscribe before reading the page, so that no event is lost in between.
        let watches = &self.feeds.watches;
        let filter = &self.filter.event_filter;
        let live = watches.watch_workspace(&filter.workspace, &filter.events);
        let page = self.reader.events(filter, cursor).await;
        Some((live, permit, page))
    }

    fn close(&mut self, reason: &str) -> Event {
        self.closed = true;
        Event::default().comment(reason)
    }

    async fn render_event(
        &mut self,
        position: Position,
        recorded: &RecordedEvent,
        state: Option<&StateAfterEvent>,
        requester: Option<&Actor>,
    ) -> Option<Event> {
        if position.sequence <= self.reached.get(position.stream) {
            return None;
        }
        self.reached.advance(position);
        let Ok(reader) = self.reader_if_sent(recorded, state, requester).await else {
            return Some(self.close(UNREADABLE));
        };
        let reader = reader?;
        self.heartbeat = Instant::now() + HEARTBEAT;
        let is_work = recorded.subject.aggregate.kind() == AggregateKind::Execution
            || matches!(recorded.event, LogEvent::ScheduleCreated(_));
        let record = |read| {
            if let Some(request) = &self.request
                && is_work
            {
                request.record(read);
            }
        };
        let payloads = if self.filter.omits_payloads {
            Payloads::Masked
        } else {
            reader.payloads_recorded_by(record)
        };
        let status = state.map(|state| state.status);
        let secrets = if reader.is_requester() {
            None
        } else {
            match log::unless_erased(self.secrets.for_event(recorded, state, requester).await) {
                Ok(secrets) => secrets?.map(|it| reader.hidden(it)),
                Err(_) => return Some(self.close(UNREADABLE)),
            }
        };
        Some(message(
            &self.reached,
            position,
            recorded,
            payloads,
            secrets.as_deref(),
            status,
        ))
    }

    /// Returns the client's reader for an event, or `None` if the event is not sent.
    async fn reader_if_sent(
        &mut self,
        recorded: &RecordedEvent,
        state: Option<&StateAfterEvent>,
        requester: Option<&Actor>,
    ) -> Result<Option<PayloadReader>, Problem> {
        if !self.filter.matches(recorded, state) {
            return Ok(None);
        }
        let aggregate = &recorded.subject.aggregate;
        let reader = if aggregate.kind() == AggregateKind::Execution
            && let Some(id) = aggregate.execution_id()
        {
            self.viewer.of_listed(id, requester, Target::Any).await?
        } else if let LogEvent::ScheduleCreated(created) = &recorded.event {
            let target = Target::Schedule(created.schedule_id.clone());
            self.viewer.of_request(Some(&created.by), target)
        } else {
            self.viewer.of_request(requester, Target::Any)
        };
        let is_sent = self.filter.permits(recorded.event.name(), &reader);
        Ok(is_sent.then_some(reader))
    }

    /// Returns a message that reports the client's position without an event.
    fn position_message(&mut self, comment: &str) -> Event {
        self.heartbeat = Instant::now() + HEARTBEAT;
        Event::default()
            .id(self.reached.to_string())
            .comment(comment)
    }
}
