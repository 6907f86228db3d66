//! Searches a workspace's events and rejected inbox messages, one bounded page at a time.
//!
//! A cursor is the index of a stream and a sequence in it. The rejected messages follow the last stream.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    erasure::Target,
    ids::WorkspaceId,
    operations::erasure::VALUES_MAX,
    position::Position,
    problem::Problem,
    subject::{AggregateId, Subject},
};
use domain::erasure::opened_task;
use erasure::search::{Found, Search};
use journal::{Journal, history::LoadError, stored::Entry};

use crate::{
    limiter::QueryPermit,
    log,
    query_context::Api,
    search_index::{FilterDraft, Unsearched},
};

const MESSAGES_PER_READ: usize = 128;

/// A page ends once it has reached any of these limits.
const READS_MAX: usize = 64;
const BYTES_MAX: usize = 16 << 20;
const MATCHES_MAX: usize = 64;

/// Where a value was found.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    Target(Target),
    Permanent(AggregateId),
}

#[derive(Default)]
pub(super) struct Page {
    pub matches: BTreeMap<Place, Found>,
    pub matched_values: BTreeSet<u32>,
    pub next_cursor: Option<String>,
}

struct PageBuilder<'a> {
    api: &'a Api,
    workspace: &'a WorkspaceId,
    search: Arc<Search>,
    page: Page,
    reads: usize,
    bytes: usize,
}

pub(super) async fn page(
    api: &Api,
    workspace: &WorkspaceId,
    values: &[String],
    cursor: Option<&str>,
    mut permit: QueryPermit,
) -> Result<(Page, QueryPermit), Problem> {
    let mut builder = PageBuilder {
        api,
        workspace,
        search: Arc::new(parse_values(values)?),
        page: Page::default(),
        reads: 0,
        bytes: 0,
    };
    let streams = api.host.journal.streams();
    let position = cursor
        .map_or(Some((0, 0)), parse_cursor)
        .filter(|it| it.0 <= streams.len());
    let (mut index, mut after) = position.ok_or_else(|| {
        one_finding(
            "/cursor",
            INVALID_VALUE,
            "use the `nextCursor` of the previous page".to_owned(),
        )
    })?;
    while index <= streams.len() && builder.reads < READS_MAX && !builder.is_full() {
        builder.reads += 1;
        let last;
        if let Some(&stream) = streams.get(index) {
            let from = Position {
                stream,
                sequence: after,
            };
            (last, permit) = builder.add_range(from, permit).await?;
        } else {
            last = builder.add_rejections(after).await?;
        }
        (index, after) = last.map_or((index + 1, 0), |it| (index, it));
    }
    builder.page.next_cursor = (index <= streams.len()).then(|| format!("{index}-{after}"));
    Ok((builder.page, permit))
}

impl PageBuilder<'_> {
    fn is_full(&self) -> bool {
        self.page.matches.len() >= MATCHES_MAX || self.bytes >= BYTES_MAX
    }

    /// Searches the next range that can match. Returns the last sequence covered, or `None` at the end of the stream.
    async fn add_range(
        &mut self,
        from: Position,
        mut permit: QueryPermit,
    ) -> Result<(Option<u64>, QueryPermit), Problem> {
        let journal = self.api.host.journal.as_ref();
        let index = &self.api.search_index;
        let Unsearched {
            mut range,
            mut draft,
        } = index.next_range(self.workspace, &self.search, from).await?;
        let mut reached = range.after;
        while reached < range.last
            && !self.is_full()
            && !draft.as_ref().is_some_and(FilterDraft::is_full)
        {
            let entries = journal.read(range.stream, reached, MESSAGES_PER_READ).await;
            let mut entries = entries.map_err(|it| log::unavailable(&it))?;
            let Some(last) = entries.last() else {
                // The last range is still growing, so it gets no filter.
                return Ok((None, permit));
            };
            reached = last.position.sequence.min(range.last);
            entries.retain(|it| it.position.sequence <= reached);
            self.reads += 1;
            self.bytes += entries.iter().map(|it| it.raw.payload.len()).sum::<usize>();
            let search = Arc::clone(&self.search);
            let workspace = self.workspace.clone();
            let searching = move || {
                let found = in_entries(&search, &workspace, &entries, draft.as_mut());
                (found, draft)
            };
            let found;
            ((found, draft), permit) = permit.run_blocking_and_keep(searching).await?;
            let (histories, values) = found;
            self.page.matched_values.extend(values);
            for (history, found) in histories {
                let place = place(journal, history).await.map_err(log::load_error)?;
                keep_best(&mut self.page.matches, place, found);
            }
        }
        if let Some(draft) = draft {
            range.last = reached;
            index.keep(self.workspace, range, draft);
        }
        Ok((Some(reached), permit))
    }

    /// Returns the sequence of the last message, or `None` if none follows `after`.
    async fn add_rejections(&mut self, after: u64) -> Result<Option<u64>, Problem> {
        let journal = &self.api.host.journal;
        let rejections = journal
            .rejections(self.workspace, after, MESSAGES_PER_READ)
            .await;
        let rejections = rejections.map_err(|it| log::unavailable(&it))?;
        for (sequence, rejection) in &rejections {
            self.bytes += rejection.payload.len();
            if let Some(found) = self.search.in_rejection(rejection) {
                let values = self.search.matching_values(|it| it.in_rejection(rejection));
                self.page.matched_values.extend(values);
                self.page
                    .matches
                    .insert(Place::Target(Target::Message(*sequence)), found);
            }
        }
        Ok(rejections.last().map(|it| it.0))
    }
}

fn parse_values(values: &[String]) -> Result<Search, Problem> {
    if !(1..=VALUES_MAX).contains(&values.len()) {
        return Err(one_finding(
            "/containing",
            INVALID_VALUE,
            format!("must have 1 to {VALUES_MAX} values"),
        ));
    }
    let parse = |(index, it): (usize, &String)| {
        it.parse()
            .map_err(|message| one_finding(&format!("/containing/{index}"), INVALID_VALUE, message))
    };
    Ok(Search {
        values: values
            .iter()
            .enumerate()
            .map(parse)
            .collect::<Result<_, _>>()?,
        includes_partial: false,
    })
}

fn parse_cursor(cursor: &str) -> Option<(usize, u64)> {
    let (index, after) = cursor.split_once('-')?;
    Some((
        index.parse().ok()?,
        after.parse::<i64>().ok()?.try_into().ok()?,
    ))
}

fn in_entries(
    search: &Search,
    workspace: &WorkspaceId,
    entries: &[Entry],
    mut draft: Option<&mut FilterDraft>,
) -> (BTreeMap<AggregateId, Found>, BTreeSet<u32>) {
    let mut histories = BTreeMap::new();
    let mut values = BTreeSet::new();
    for entry in entries.iter().filter(|it| it.stub().is_none()) {
        let Ok(Subject { aggregate, .. }) = entry.raw.subject.parse() else {
            continue;
        };
        if aggregate.workspace() != workspace {
            continue;
        }
        if let Some(draft) = &mut draft {
            draft.add(entry);
        }
        if let Some(found) = search.in_entry(entry) {
            keep_best(&mut histories, aggregate, found);
            values.extend(search.matching_values(|it| it.in_entry(entry)));
        }
    }
    (histories, values)
}

fn keep_best<K: Ord>(matches: &mut BTreeMap<K, Found>, key: K, found: Found) {
    if matches.get(&key).is_none_or(|it| it.kind < found.kind) {
        matches.insert(key, found);
    }
}

async fn place(journal: &dyn Journal, history: AggregateId) -> Result<Place, LoadError> {
    let mut root = history;
    if let Some(id) = root.execution_id() {
        let execution = AggregateId::execution(root.workspace().clone(), id);
        root = match journal.page(&execution, None).await {
            Ok(page) => page
                .events
                .first()
                .map_or(root, |it| opened_task(&it.1).unwrap_or(execution)),
            Err(
                LoadError::Corrupt { .. } | LoadError::Unreadable { .. } | LoadError::Erased(_),
            ) => execution,
            Err(error) => return Err(error),
        };
    }
    Ok(Target::of(&root).map_or(Place::Permanent(root), Place::Target))
}
