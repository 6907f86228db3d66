//! The feed of one execution: its history from the log itself, page by page, then new events.
//!
//! However long the history is, a reader holds only one page, and the events that have come since that page
//! was read.

use std::{convert::Infallible, sync::Arc, time::Duration};

use axum::{
    http::{HeaderMap, StatusCode},
    response::{
        IntoResponse, Response,
        sse::{Event as Message, KeepAlive, Sse},
    },
};
use contracts::{
    event::Event,
    ids::ExecutionId,
    plan::Status,
    position::{Position, Positions},
    problem::{Code, Problem},
    record::{Head, Recorded},
    registry::FeedName,
    subject::AggregateId,
};
use domain::trace::Payloads;
use edge::{http::Refused, principals::Principal};
use futures::stream;
use host::{aggregate::known, process::Host};
use tokio::time::{sleep, timeout};

use super::{
    Feeds, HEARTBEAT, TOO_SLOW, UNREADABLE,
    credential::{CHECK_EVERY, Credential},
    message,
    page::Page,
    places::{Place, Turn},
    progress::ProgressWatch,
    watch::{FellBehind, NewEvent, Watch},
};
use crate::{
    api::{Api, unreadable},
    database::read::Reader,
    log,
    reached::Reached,
    sight::Sight,
};

/// The time that a page waits for the read model, which usually has its events within milliseconds.
const STATUS_WITHIN: Duration = Duration::from_millis(500);

/// Streams complete `CloudEvents` until the execution has ended: all of them, or those after `after`. A
/// reader who resumes after the end gets a 204, which tells a browser not to connect again.
pub async fn watch(
    api: &Api,
    principal: &Principal,
    execution: ExecutionId,
    after: Option<Positions>,
    with_progress: bool,
    headers: &HeaderMap,
) -> Result<Response, Refused> {
    principal.require(FeedName::Execution.entry().grant)?;
    let after = after.unwrap_or_default();
    api.reached.check(&after)?;
    let place = api.feeds.places.take(principal, &api.host.metrics)?;
    if !api.reached.covers(&after) {
        log::is_reached(&api.host, &after).await?;
    }
    let sight = Sight::of(principal);
    let mut feed = Feed {
        host: Arc::clone(&api.host),
        reader: api.reader.clone(),
        reached: api.reached.clone(),
        feeds: Arc::clone(&api.feeds),
        aggregate: AggregateId::execution(principal.workspace.clone(), execution),
        phase: Phase::Reading,
        after,
        unread: Page::empty(),
        head: None,
        ended: false,
        over: false,
        payloads: sight.payloads(None),
        sight,
        credential: Credential::of(api, principal, headers),
        place,
        progress: None,
    };
    let shutdown = feed.host.shutdown.clone();
    tokio::select! {
        begun = feed.begin() => begun?,
        () = shutdown.cancelled() => return Err(Problem::of(Code::ServiceUnavailable).into()),
    }
    if feed.head.is_none() {
        return Err(Problem::of(Code::ExecutionNotFound).into());
    }
    if feed.unread.is_empty() && feed.ended {
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    if with_progress && feed.payloads == Payloads::Whole {
        feed.progress = Some(api.feeds.progress.watch(&feed.aggregate));
    }
    let events = stream::unfold(feed, async |mut feed| {
        let event = feed.next().await?;
        Some((Ok::<_, Infallible>(event), feed))
    });
    let heartbeat = KeepAlive::new().interval(HEARTBEAT).text("heartbeat");
    Ok(Sse::new(events).keep_alive(heartbeat).into_response())
}

/// The feed of one reader.
struct Feed {
    host: Arc<Host>,
    reader: Reader,
    reached: Reached,
    feeds: Arc<Feeds>,
    aggregate: AggregateId,
    /// The position up to which the reader has received everything.
    after: Positions,
    phase: Phase,
    /// The events of the last page that are not sent yet.
    unread: Page<(Position, Recorded, Option<Status>)>,
    /// The head of the last event that was read.
    head: Option<Head>,
    /// True if the execution has ended with that event.
    ended: bool,
    /// True if nothing more is sent.
    over: bool,
    sight: Sight,
    /// The detail in which the reader sees payloads. It depends on the requester, who is not known at first.
    payloads: Payloads,
    credential: Credential,
    place: Place,
    progress: Option<ProgressWatch>,
}

enum Phase {
    /// The events after the head are not read yet.
    Reading,
    /// The history was read, and new events are received.
    Live(Watch),
}

impl Feed {
    fn is_reading(&self) -> bool {
        matches!(self.phase, Phase::Reading)
    }

    /// Reads up to the first event that is new to the reader. A fault on the way becomes an answer of its
    /// own, because the feed has not begun yet.
    async fn begin(&mut self) -> Result<(), Problem> {
        let mut turn = self.place.first_turn().await?;
        self.head = self.told_before().await?;
        if self.head.is_some() {
            // The first event names the requester, but is not read again.
            let requester = self.reader.requester(&self.aggregate).await;
            let requester = requester.map_err(|error| unreadable(&error))?;
            self.payloads = self.sight.payloads(requester.as_ref());
        }
        loop {
            self.read(turn).await?;
            if !self.unread.is_empty() || !self.is_reading() {
                return Ok(());
            }
            turn = self.place.first_turn().await?;
        }
    }

    /// Returns the event before the last one that the reader has received, so that the log is read only from
    /// there. The last one is read again, because it may be the event that ends the execution.
    async fn told_before(&mut self) -> Result<Option<Head>, Problem> {
        let stream = self.host.journal.stream_count().stream_of(&self.aggregate);
        let sequence = self.after.get(stream);
        let told = Position { stream, sequence };
        let before = self.reader.head_before(&self.aggregate, told).await;
        before.map_err(|error| unreadable(&error))
    }

    /// Returns the next message, or `None` if the feed is over or the reader may not read on.
    async fn next(&mut self) -> Option<Message> {
        loop {
            if self.over || !self.credential.stands().await {
                return None;
            }
            // Progress goes first, because the end of the step would overtake it.
            if let Some(message) = self.progress.as_mut().and_then(ProgressWatch::ready) {
                return Some(message);
            }
            match self.unread.pop() {
                Ok(None) => {}
                Ok(Some((position, recorded, status))) => {
                    return Some(self.shown(position, &recorded, status));
                }
                Err(FellBehind) => return Some(self.over(TOO_SLOW)),
            }
            let shutdown = self.host.shutdown.clone();
            let received = match &mut self.phase {
                Phase::Reading => {
                    let read = tokio::select! {
                        read = self.read_on() => read,
                        () = shutdown.cancelled() => return None,
                    };
                    if let Err(problem) = read {
                        tracing::warn!(code = %problem.code, "a feed cannot be read on");
                        return Some(self.over(UNREADABLE));
                    }
                    continue;
                }
                Phase::Live(_) if self.ended => return None,
                Phase::Live(live) => tokio::select! {
                    biased;
                    () = shutdown.cancelled() => return None,
                    message = ProgressWatch::next(self.progress.as_mut()) => {
                        return self.credential.stands().await.then_some(message);
                    }
                    received = live.next() => received,
                    // The loop then checks the credential again.
                    () = sleep(CHECK_EVERY) => continue,
                },
            };
            // The credential may have been revoked while nothing came.
            if !self.credential.stands().await {
                return None;
            }
            match received {
                Ok(item) => {
                    if let Some(shown) = self.told(&item) {
                        return Some(shown);
                    }
                }
                Err(FellBehind) => return Some(self.over(TOO_SLOW)),
            }
        }
    }

    fn over(&mut self, why: &str) -> Message {
        self.over = true;
        Message::default().comment(why)
    }

    /// Reads the next page as soon as it is this reader's turn.
    async fn read_on(&mut self) -> Result<(), Problem> {
        match self.place.next_turn().await {
            Some(turn) => self.read(turn).await,
            None => Ok(()),
        }
    }

    /// Reads the next page of the history.
    async fn read(&mut self, turn: Turn) -> Result<(), Problem> {
        // The watch begins before the page is read, so that no event is lost between the two.
        let live = self.feeds.watches.of_execution(&self.aggregate);
        let page = self.host.journal.page(&self.aggregate, self.head.as_ref());
        let page = page.await.map_err(log::refusal)?;
        let understood = page.events.iter().try_for_each(|(_, event)| known(event));
        understood.map_err(log::refusal)?;
        if let Some((_, first)) = page.events.first()
            && let Event::IntentReceived(intent) = &first.event
        {
            self.payloads = self.sight.payloads(Some(&intent.actor));
        }
        if let Some((_, last)) = page.events.last() {
            self.head = Some(last.head());
            self.ended = ends(&last.event);
        }
        let mut statuses = self.statuses(&page.events).await.into_iter();
        let after = &self.after;
        let is_untold = |position: &Position| position.sequence > after.get(position.stream);
        let events = page.events.into_iter();
        let events = events.map(|(position, event)| (position, event, statuses.next()));
        let untold = events.filter(|(position, _, _)| is_untold(position));
        self.unread = Page::new(untold.collect(), turn);
        if page.is_last {
            self.ended |= self.is_corrupt().await?;
            self.phase = Phase::Live(live);
        }
        Ok(())
    }

    /// Returns the status of the execution after each of these events. It is empty while the read model lags
    /// far behind, because the events themselves need not wait for it.
    async fn statuses(&self, events: &[(Position, Recorded)]) -> Vec<Status> {
        let (Some((_, first)), Some((last, _))) = (events.first(), events.last()) else {
            return Vec::new();
        };
        let last = Positions::from(*last);
        let reached = timeout(STATUS_WITHIN, self.reached.at_least(Some(&last))).await;
        if !matches!(reached, Ok(Ok(()))) {
            return Vec::new();
        }
        let (before, reader) = (first.version() - 1, &self.reader);
        let found = reader.statuses(&self.aggregate, before, events.len()).await;
        found.unwrap_or_default()
    }

    /// Returns true if the read model has found the history broken. No events follow then.
    async fn is_corrupt(&self) -> Result<bool, Problem> {
        let found = self.reader.status(&self.aggregate).await;
        let status = found.map_err(|error| unreadable(&error))?;
        Ok(status == Some(Status::Corrupt))
    }

    /// Returns the message for a new event. An event that was already read is not sent again, but it may be
    /// the one that ends the execution. If events are missing before this one, they are all read from the
    /// log.
    fn told(&mut self, item: &NewEvent) -> Option<Message> {
        let status = item.standing.as_ref().map(|standing| standing.status);
        let head = item.recorded.head();
        let read = self.head.as_ref().map_or(0, |head| head.version);
        if head.version < read {
            return None;
        }
        if head.version > read + 1 {
            // An event is missing. The id of this message would move the reader past it for good.
            self.phase = Phase::Reading;
            return None;
        }
        self.ended = status.is_none_or(Status::is_terminal);
        if head.version == read {
            return None;
        }
        self.head = Some(head);
        Some(self.shown(item.position, &item.recorded, status))
    }

    /// Formats an event as a message. An execution is in one stream, so the event's own position is enough to
    /// resume.
    fn shown(&self, position: Position, recorded: &Recorded, status: Option<Status>) -> Message {
        let reached = position.into();
        message(&reached, position, recorded, self.payloads, status)
    }
}

/// Returns true if only a retry can follow an event in an unbroken history.
fn ends(event: &Event) -> bool {
    if let Event::PlanRejected(rejected) = event {
        return rejected.is_final;
    }
    event.is_collection()
        || matches!(
            event,
            Event::ExecutionCompleted(_) | Event::ExecutionFailed(_)
        )
}
