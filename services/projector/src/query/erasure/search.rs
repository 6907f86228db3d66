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
    problem::Problem,
    subject::{AggregateId, Subject},
};
use domain::erasure::opened_task;
use erasure::search::{Found, Search};
use journal::{Journal, Unavailable, history::LoadError, stored::Entry};

use crate::{limiter::QueryPermit, log, query_context::Api};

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

pub(super) struct Page {
    pub matches: BTreeMap<Place, Found>,
    pub matched_values: BTreeSet<u32>,
    pub next_cursor: Option<String>,
}

pub(super) async fn page(
    api: &Api,
    workspace: &WorkspaceId,
    values: &[String],
    cursor: Option<&str>,
    mut permit: QueryPermit,
) -> Result<(Page, QueryPermit), Problem> {
    let journal = api.host.journal.as_ref();
    let search = Arc::new(parse_values(values)?);
    let streams = journal.streams();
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
    let unavailable = |error: Unavailable| log::load_error(error.into());
    let mut matches = BTreeMap::new();
    let mut matched_values = BTreeSet::new();
    let mut bytes = 0;
    for _ in 0..READS_MAX {
        let last = if let Some(stream) = streams.get(index) {
            let entries = journal
                .read(*stream, after, MESSAGES_PER_READ)
                .await
                .map_err(unavailable)?;
            let last = entries.last().map(|it| it.position.sequence);
            bytes += entries.iter().map(|it| it.raw.payload.len()).sum::<usize>();
            let search = Arc::clone(&search);
            let workspace = workspace.clone();
            let (histories, values);
            ((histories, values), permit) = permit
                .run_blocking_and_keep(move || in_entries(&search, &workspace, &entries))
                .await?;
            matched_values.extend(values);
            for (history, found) in histories {
                keep_best(
                    &mut matches,
                    place(journal, history).await.map_err(log::load_error)?,
                    found,
                );
            }
            last
        } else {
            let rejections = journal
                .rejections(workspace, after, MESSAGES_PER_READ)
                .await
                .map_err(unavailable)?;
            bytes += rejections
                .iter()
                .map(|it| it.1.payload.len())
                .sum::<usize>();
            for (sequence, rejection) in &rejections {
                if let Some(found) = search.in_rejection(rejection) {
                    matches.insert(Place::Target(Target::Message(*sequence)), found);
                    matched_values.extend(search.matching_values(|it| it.in_rejection(rejection)));
                }
            }
            rejections.last().map(|it| it.0)
        };
        (index, after) = last.map_or((index + 1, 0), |it| (index, it));
        if index > streams.len() || matches.len() >= MATCHES_MAX || bytes >= BYTES_MAX {
            break;
        }
    }
    let next_cursor = (index <= streams.len()).then(|| format!("{index}-{after}"));
    Ok((
        Page {
            matches,
            matched_values,
            next_cursor,
        },
        permit,
    ))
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
) -> (BTreeMap<AggregateId, Found>, BTreeSet<u32>) {
    let mut histories = BTreeMap::new();
    let mut values = BTreeSet::new();
    for entry in entries.iter().filter(|it| it.stub().is_none()) {
        if let Ok(Subject { aggregate, .. }) = entry.raw.subject.parse()
            && aggregate.workspace() == workspace
            && let Some(found) = search.in_entry(entry)
        {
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
