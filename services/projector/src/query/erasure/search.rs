//! Searches a workspace's events, tombstones, rejected inbox messages and access log, one bounded page at a time.
//!
//! A cursor is the index of a stream and a sequence in it. The rejected messages and the access log follow the
//! last stream.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    erasure::Target,
    ids::{PrincipalId, WorkspaceId},
    position::Position,
    problem::Problem,
    subject::{AggregateId, Subject},
};
use domain::erasure::{opened_task, tombstone_names};
use erasure::search::{Found, Match, Search};
use journal::{
    Journal,
    access::{PrincipalFilter, Selection, Start},
    history::LoadError,
    stored::Entry,
};

use crate::{
    limiter::QueryPermit,
    log,
    query_context::Api,
    search_index::{FilterDraft, Unsearched},
};

const MESSAGES_PER_READ: usize = 128;
const ACCESS_RECORDS_PER_READ: usize = 1000;

/// A page ends once it has reached any of these limits.
const READS_MAX: usize = 64;
const BYTES_MAX: usize = 16 << 20;
const MATCHES_MAX: usize = 64;

/// Where a value was found.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    Target(Target),
    Permanent(AggregateId),
    Tombstone(AggregateId),
    AccessLog,
}

#[derive(Default)]
pub(super) struct Page {
    pub matches: BTreeMap<Place, Found>,
    pub matched_values: BTreeSet<u32>,
    pub names: BTreeSet<PrincipalId>,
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
    let search = Search::parse(values)
        .map_err(|invalid| one_finding(&invalid.path, INVALID_VALUE, invalid.message))?;
    let mut builder = PageBuilder {
        api,
        workspace,
        search: Arc::new(search),
        page: Page::default(),
        reads: 0,
        bytes: 0,
    };
    let streams = api.host.journal.streams();
    let access_log = streams.len() + 1;
    let position = cursor
        .map_or(Some((0, 0)), parse_cursor)
        .filter(|it| it.0 <= access_log);
    let (mut index, mut after) = position.ok_or_else(|| {
        one_finding(
            "/cursor",
            INVALID_VALUE,
            "use the `nextCursor` of the previous page".to_owned(),
        )
    })?;
    while index <= access_log && builder.reads < READS_MAX && !builder.is_full() {
        builder.reads += 1;
        let last;
        if let Some(&stream) = streams.get(index) {
            let from = Position {
                stream,
                sequence: after,
            };
            (last, permit) = builder.add_range(from, permit).await?;
        } else if index < access_log {
            last = builder.add_rejections(after).await?;
        } else {
            last = builder.add_access_records(after).await?;
        }
        (index, after) = last.map_or((index + 1, 0), |it| (index, it));
    }
    builder.page.next_cursor = (index <= access_log).then(|| format!("{index}-{after}"));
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
            self.page.matched_values.extend(found.values);
            self.page.names.extend(found.names);
            for (history, found) in found.tombstones {
                self.page.matches.insert(Place::Tombstone(history), found);
            }
            for (history, found) in found.histories {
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
                let values = self
                    .search
                    .matching_values(|it| it.in_rejection(rejection).is_some());
                self.page.matched_values.extend(values);
                self.page
                    .matches
                    .insert(Place::Target(Target::Message(*sequence)), found);
            }
        }
        Ok(rejections.last().map(|it| it.0))
    }

    /// Returns the sequence of the last record, or `None` if no further records need to be read.
    async fn add_access_records(&mut self, after: u64) -> Result<Option<u64>, Problem> {
        let Some(access_log) = self.api.host.journal.access_log() else {
            return Ok(None);
        };
        let selection = [Selection {
            workspace: Some(self.workspace.clone()),
            kind: None,
            principal: PrincipalFilter::Any,
        }];
        let listing = access_log.list(&selection, Start::After(after), ACCESS_RECORDS_PER_READ);
        let records = match listing.await {
            // The installation has no access log.
            Err(error) if error.is_permanent() => return Ok(None),
            listed => listed.map_err(|it| log::unavailable(&it))?,
        };
        let names: BTreeSet<_> = records
            .iter()
            .flat_map(|(_, it)| it.access.principal_id.iter().chain(&it.access.owner_id))
            .collect();
        for name in names.into_iter().filter(|it| self.search.matches_name(it)) {
            let values = self.search.matching_values(|it| it.matches_name(name));
            self.page.matched_values.extend(values);
            let found = Found {
                kind: Match::Whole,
                location: "caller or owner".to_owned(),
                excerpt: name.to_string(),
            };
            self.page.matches.insert(Place::AccessLog, found);
        }
        let is_full = records.len() == ACCESS_RECORDS_PER_READ;
        Ok(records.last().and_then(|it| is_full.then_some(it.0)))
    }
}

fn parse_cursor(cursor: &str) -> Option<(usize, u64)> {
    let (index, after) = cursor.split_once('-')?;
    Some((
        index.parse().ok()?,
        after.parse::<i64>().ok()?.try_into().ok()?,
    ))
}

/// What was found in a range of a stream.
#[derive(Default)]
struct Matches {
    histories: BTreeMap<AggregateId, Found>,
    tombstones: BTreeMap<AggregateId, Found>,
    values: BTreeSet<u32>,
    names: BTreeSet<PrincipalId>,
}

fn in_entries(
    search: &Search,
    workspace: &WorkspaceId,
    entries: &[Entry],
    mut draft: Option<&mut FilterDraft>,
) -> Matches {
    let mut matches = Matches::default();
    for entry in entries {
        let Ok(Subject { aggregate, .. }) = entry.raw.subject.parse() else {
            continue;
        };
        if aggregate.workspace() != workspace {
            continue;
        }
        if let Some(draft) = &mut draft {
            draft.add(entry);
        }
        let Some(found) = search.in_entry(entry) else {
            continue;
        };
        let values = search.matching_values(|it| it.in_entry(entry).is_some());
        matches.values.extend(values);
        if entry.stub().is_some() {
            matches.tombstones.insert(aggregate, found);
            continue;
        }
        keep_best(&mut matches.histories, aggregate, found);
        if let Ok(recorded) = &entry.recorded {
            let names = tombstone_names(&recorded.event).into_iter();
            let names = names.filter(|it| search.matches_name(it));
            matches.names.extend(names.cloned());
        }
    }
    matches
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
