//! Reads the whole log once, and indexes what an erasure needs. Memory use is linear in the number of histories.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    canonical::Digest,
    erasure::HistoryDigest,
    position::StreamId,
    subject::{AggregateId, AggregateKind, Subject},
    time::Timestamp,
};
use domain::erasure::opened_task;
use journal::{
    Journal,
    erased::Stub,
    stored::{Entry, Raw},
};
use replay::export::{self, StreamReader};

use super::{
    list::ErasureList,
    search::{Found, Match, Search},
};

#[derive(Default)]
pub(super) struct Scan {
    pub inventory: Inventory,
    pub histories: BTreeMap<AggregateId, History>,
    /// The objects in use, each with the history that uses it.
    pub objects: BTreeSet<(Digest, Option<AggregateId>)>,
    /// The stub with the tombstone of each erased schedule.
    pub erased_schedules: BTreeMap<AggregateId, Raw>,
    /// What earlier erasures removed.
    pub erased: ErasureList,
}

/// The properties of a log by which its erased copy is verified.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    pub streams: BTreeMap<StreamId, HistoryDigest>,
    pub erased: u64,
    pub unreadable: u64,
}

pub(super) struct History {
    pub updated_at: Option<Timestamp>,
    pub is_erased: bool,
    /// The history that this one can only be erased with: an execution's opened task, or an incident's execution.
    pub parent: Option<AggregateId>,
    /// The best match of the search, in the events or in the tombstone.
    pub found: Option<Found>,
}

/// Histories that are erased together or not at all.
pub(super) type Group<'a> = Vec<(&'a AggregateId, &'a History)>;

impl Inventory {
    /// Reads every event, and passes it to `visit`. Padding only adds to the digests.
    pub async fn take(
        journal: &dyn Journal,
        mut visit: impl FnMut(&Entry),
    ) -> anyhow::Result<Self> {
        let mut inventory = Self::default();
        for (stream, end) in export::last_sequences(journal).await? {
            let digest = inventory.streams.entry(stream).or_default();
            let mut reader = StreamReader::open(journal, stream, end).await?;
            while let Some(entries) = reader.next().await? {
                for entry in &entries {
                    digest.add(&entry.raw.subject, entry.raw.hash());
                    match &entry.recorded {
                        Ok(_) => {}
                        Err(_) if entry.stub().is_some_and(Stub::is_padding) => continue,
                        Err(_) if entry.stub().is_some() => inventory.erased += 1,
                        Err(error) if error.is_newer() => anyhow::bail!(
                            "`{}` was written by a newer version: erase with that version",
                            entry.raw.subject
                        ),
                        Err(_) if stream == StreamId::Catalogue => anyhow::bail!(
                            "cannot read `{}`, which may be a legal hold: check the log with `replay --all`",
                            entry.raw.subject
                        ),
                        Err(_) => inventory.unreadable += 1,
                    }
                    visit(entry);
                }
            }
        }
        Ok(inventory)
    }
}

impl Scan {
    pub async fn run(journal: &dyn Journal, search: &Search) -> anyhow::Result<Self> {
        let mut scan = Self::default();
        scan.inventory = Inventory::take(journal, |it| scan.add(it, search)).await?;
        Ok(scan)
    }

    fn add(&mut self, entry: &Entry, search: &Search) {
        let subject = entry.raw.subject.parse::<Subject>().ok();
        if let Some(object) = entry.raw.data_ref() {
            self.objects
                .insert((object, subject.as_ref().map(|it| it.aggregate.clone())));
        }
        let Some(Subject { aggregate, .. }) = subject else {
            return;
        };
        if aggregate.kind().in_catalogue() && entry.stub().is_some_and(|it| it.tombstone.is_some())
        {
            self.erased_schedules
                .insert(aggregate.clone(), entry.raw.clone());
        }
        let history = self
            .histories
            .entry(aggregate.clone())
            .or_insert_with(|| History {
                updated_at: None,
                is_erased: entry.stub().is_some(),
                parent: parent(&aggregate, entry),
                found: None,
            });
        self.erased.observe(entry);
        let best = history.found.as_ref().map(|it| it.kind);
        if best != Some(Match::Whole)
            && let Some(found) = search.in_entry(entry)
            && Some(found.kind) > best
        {
            history.found = Some(found);
        }
        if let Ok(recorded) = &entry.recorded {
            history.updated_at = Some(recorded.time());
        }
    }

    /// Returns the history that represents everything that is erased together with this one.
    pub fn root<'a>(&'a self, aggregate: &'a AggregateId) -> &'a AggregateId {
        let parent = self
            .histories
            .get(aggregate)
            .and_then(|it| it.parent.as_ref());
        parent
            .filter(|it| self.histories.contains_key(*it))
            .map_or(aggregate, |it| self.root(it))
    }

    /// Groups the histories that still have content by their root.
    pub fn groups(&self) -> BTreeMap<&AggregateId, Group<'_>> {
        let mut groups: BTreeMap<_, Group<'_>> = BTreeMap::new();
        for history in self.histories.iter().filter(|it| !it.1.is_erased) {
            groups
                .entry(self.root(history.0))
                .or_default()
                .push(history);
        }
        groups
    }
}

fn parent(aggregate: &AggregateId, first: &Entry) -> Option<AggregateId> {
    let workspace = aggregate.workspace().clone();
    if aggregate.kind() == AggregateKind::Incident {
        return Some(AggregateId::execution(workspace, aggregate.execution_id()?));
    }
    opened_task(first.recorded.as_ref().ok()?)
}
