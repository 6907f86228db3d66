//! Reads a workspace's stored events through the API, for users who have no access to the broker.

use std::{collections::VecDeque, time::Duration};

use client::{context::Context, failure::Failure, retry::RetryLimits};
use contracts::{
    event::EventName,
    ids::{ExecutionId, WorkspaceId},
    operations::{
        bounds::LIMIT_MAX,
        event::{ListInput, ListOutput, StoredEvent},
    },
    position::{Positions, StreamId},
    registry::OperationName,
    time::Timestamp,
};
use replay::{
    export::{Header, InvalidLine, Item, Line, OmittedLine, file::Message},
    remote::{NextItems, RemoteLog, Reopened},
};
use terminal::session::{GlobalArgs, Session};

/// Returns true if the context has no broker, so that the log can be read only through the API.
pub fn is_api_only(context: &Context) -> bool {
    context.nats_url.is_empty()
}

/// The filters that the server applies. It returns catalog events regardless of `execution`.
#[derive(Debug, Default)]
pub struct Filter {
    pub execution: Option<ExecutionId>,
    pub types: Option<Vec<EventName>>,
    pub since: Option<Timestamp>,
    pub until: Option<Timestamp>,
    pub includes_omitted: bool,
}

impl Filter {
    /// Selects everything, with the hashes of other workspaces' events.
    pub fn whole_log() -> Self {
        Self {
            includes_omitted: true,
            ..Self::default()
        }
    }

    pub fn execution(execution: ExecutionId) -> Self {
        Self {
            execution: Some(execution),
            ..Self::default()
        }
    }

    /// Returns the request for the first page.
    pub(crate) fn into_input(self) -> ListInput {
        let names = |types: Vec<EventName>| types.iter().map(ToString::to_string).collect();
        ListInput {
            cursor: None,
            up_to: None,
            execution_id: self.execution,
            types: self.types.map(names),
            since: self.since,
            until: self.until,
            include_omitted: self.includes_omitted.then_some(true),
            wait: None,
            limit: Some(LIMIT_MAX),
        }
    }
}

/// A decoded response of `event.list`.
pub(crate) struct Page {
    pub items: Vec<Item>,
    pub cursor: String,
    pub has_more: bool,
    pub streams: u8,
    pub end: Positions,
}

impl Page {
    /// Fetches a page, and reports each retry on standard error.
    pub async fn fetch(
        session: &Session,
        input: &ListInput,
        limits: RetryLimits,
    ) -> Result<Self, Failure> {
        let screen = session.screen.with_notes_to_stderr();
        let on_retry = |failure: &Failure, delay: Duration| {
            screen.note("retry", &format!("{failure}; retrying in {delay:?}"));
        };
        let operation = OperationName::EventList;
        let output = session
            .api
            .query_with_retries(operation, input, limits, on_retry);
        Self::decode(output.await?).map_err(|error| Failure::Inconclusive(Box::new(error)))
    }

    fn decode(output: ListOutput) -> Result<Self, InvalidLine> {
        let omitted = output.omitted.into_iter().flatten().map(|run| {
            let line = OmittedLine {
                stream: run.stream,
                sequence: run.sequence,
                omitted: run.leaves,
            };
            line.item()
        });
        let items = output.items.into_iter().map(decode_event).chain(omitted);
        let mut items = items.collect::<Result<Vec<_>, _>>()?;
        items.sort_by_key(|item| {
            (
                item.position().stream != StreamId::Catalogue,
                item.position(),
            )
        });
        Ok(Self {
            items,
            cursor: output.cursor,
            has_more: output.has_more,
            streams: output.streams,
            end: output.position.unwrap_or_default(),
        })
    }
}

fn decode_event(event: StoredEvent) -> Result<Item, InvalidLine> {
    let line = Line {
        stream: event.stream,
        sequence: event.sequence,
        subject: event.subject,
        headers: event.headers,
        payload: event.payload,
        stored_at: event.stored_at,
        check: None,
    };
    Ok(Item::Message(Box::new(Message {
        entry: line.entry()?,
        is_modified: false,
    })))
}

/// The events of the user's workspace, up to where the log ended when it was opened.
pub struct ApiLog {
    session: Session,
    header: Header,
    first_input: ListInput,
    /// The request for the next page, if there is one.
    next_input: Option<ListInput>,
    buffered: VecDeque<Item>,
}

impl ApiLog {
    /// Fetches the first page. Fails if `workspace` is one that the user cannot read.
    pub async fn open(
        global: &GlobalArgs,
        workspace: Option<&WorkspaceId>,
        filter: Filter,
    ) -> Result<Self, Failure> {
        let session = global.session("admin")?;
        let own = &session.api.workspace;
        if let Some(other) = workspace.filter(|it| *it != own && !it.is_global()) {
            return Err(Failure::Usage(format!(
                "cannot read workspace `{other}` with a token for `{own}`: log in with a token for `{other}`"
            )));
        }
        let input = filter.into_input();
        let page = Page::fetch(&session, &input, RetryLimits::FIRST_REQUEST).await?;
        let mut log = Self {
            session,
            header: Header::new(page.streams, page.end.clone()),
            first_input: input.clone(),
            next_input: None,
            buffered: VecDeque::new(),
        };
        log.accept(input, page);
        Ok(log)
    }

    fn accept(&mut self, input: ListInput, page: Page) {
        self.buffered = page.items.into();
        self.next_input = page.has_more.then_some(ListInput {
            cursor: Some(page.cursor),
            up_to: Some(page.end),
            ..input
        });
    }

    /// Returns the next item, or `None` at the end.
    pub async fn next_item(&mut self) -> Result<Option<Item>, Failure> {
        while self.buffered.is_empty()
            && let Some(input) = self.next_input.clone()
        {
            let page = Page::fetch(&self.session, &input, RetryLimits::IN_PROGRESS).await?;
            self.accept(input, page);
        }
        Ok(self.buffered.pop_front())
    }
}

impl RemoteLog for ApiLog {
    fn header(&self) -> &Header {
        &self.header
    }

    fn reopen(&mut self) -> Reopened<'_> {
        Box::pin(async move {
            let input = self.first_input.clone();
            let page = Page::fetch(&self.session, &input, RetryLimits::IN_PROGRESS).await?;
            self.header = Header::new(page.streams, page.end.clone());
            self.accept(input, page);
            Ok(())
        })
    }

    fn next_items(&mut self) -> NextItems<'_> {
        Box::pin(async move {
            let first = self.next_item().await?;
            Ok(first.map(|first| [first].into_iter().chain(self.buffered.drain(..)).collect()))
        })
    }
}
