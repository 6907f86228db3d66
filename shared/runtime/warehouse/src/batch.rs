//! Computes the rows that a batch of events changes.

use std::collections::BTreeMap;

use contracts::{
    event::Event,
    subject::{AggregateId, AggregateKind, Subject},
};
use hashlink::LruCache;
use host::invariant::{Violation, contain_async};
use journal::{Journal, stored::Entry};

use crate::{
    database::{Database, Stored},
    error::Error,
    fold::Fold,
    history,
    rows::{BudgetRow, Rows},
};

/// The limits of the cache. The most recently used fold is kept regardless of its size.
const FOLDS_MAX: usize = 10_000;
const FOLDED_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The folds of recently changed executions. They include the last batch, so they must be discarded if that batch
/// is not committed.
pub struct Folds {
    cache: LruCache<AggregateId, Fold>,
    bytes: usize,
    /// The executions that were skipped because they violated an invariant, and that have no incident yet.
    pub violations: Vec<(AggregateId, Violation)>,
}

impl Folds {
    pub fn new() -> Self {
        Self {
            cache: LruCache::new_unbounded(),
            bytes: 0,
            violations: Vec::new(),
        }
    }

    /// Applies the entries and returns the rows that changed.
    pub async fn apply(
        &mut self,
        journal: &dyn Journal,
        database: &mut Database,
        entries: &[Entry],
    ) -> Result<Rows, Error> {
        let mut rows = Rows {
            budgets: budget_rows(entries),
            ..Rows::default()
        };
        let mut cached = Vec::new();
        let mut uncached = BTreeMap::new();
        for (aggregate, entries) in by_execution(entries) {
            if let Some(fold) = self.cache.remove(&aggregate) {
                self.bytes -= fold.bytes;
                cached.push((aggregate, entries, fold));
            } else {
                uncached.insert(aggregate, entries);
            }
        }
        for (aggregate, entries, fold) in cached {
            let advancing = self.advance(journal, aggregate.clone(), fold, &entries, &mut rows);
            match contain_async(advancing).await {
                Ok(advanced) => advanced?,
                Err(violation) => self.violations.push((aggregate, violation)),
            }
        }
        let stored = database.stored_executions(uncached.keys()).await?;
        for (aggregate, entries) in uncached {
            let advancing = async {
                let fold = match stored.get(&aggregate) {
                    None => Fold::empty(),
                    Some(Stored::Corrupt) => return Ok(()),
                    Some(Stored::Valid { version }) => {
                        database.keep_alive().await?;
                        let Some(fold) = history::load(journal, &aggregate, *version).await? else {
                            rows.erased.push(aggregate.clone());
                            return Ok(());
                        };
                        fold
                    }
                };
                self.advance(journal, aggregate.clone(), fold, &entries, &mut rows)
                    .await
            };
            match contain_async(advancing).await {
                Ok(advanced) => advanced?,
                Err(violation) => self.violations.push((aggregate, violation)),
            }
        }
        Ok(rows)
    }

    /// Applies the entries of one execution and caches the result.
    async fn advance(
        &mut self,
        journal: &dyn Journal,
        aggregate: AggregateId,
        mut fold: Fold,
        entries: &[&Entry],
        rows: &mut Rows,
    ) -> Result<(), Error> {
        // The projector serves queries on the same thread.
        tokio::task::consume_budget().await;
        let before = fold.rows();
        for entry in entries {
            let version = fold.version();
            let recorded = entry.recorded.as_ref().ok();
            fold = match recorded.and_then(|it| fold.apply(it, entry.raw.payload.len())) {
                Some(next) => next,
                // An execution has no rows until it has a valid first event.
                None if version == 0 => Fold::empty(),
                None => {
                    match history::load(journal, &aggregate, version).await? {
                        Some(last_valid) => {
                            rows.add_changes(&before, last_valid.into_corrupt_rows());
                        }
                        None => rows.erased.push(aggregate),
                    }
                    return Ok(());
                }
            };
        }
        rows.add_changes(&before, fold.rows());
        self.insert(aggregate, fold);
        Ok(())
    }

    fn insert(&mut self, aggregate: AggregateId, fold: Fold) {
        self.bytes += fold.bytes;
        self.cache.insert(aggregate, fold);
        while self.cache.len() > 1
            && (self.cache.len() > FOLDS_MAX || self.bytes > FOLDED_BYTES_MAX)
            && let Some((_, evicted)) = self.cache.remove_lru()
        {
            self.bytes -= evicted.bytes;
        }
    }
}

/// Groups the entries of executions, including unreadable ones whose subject identifies an execution.
fn by_execution(entries: &[Entry]) -> BTreeMap<AggregateId, Vec<&Entry>> {
    let mut groups: BTreeMap<AggregateId, Vec<&Entry>> = BTreeMap::new();
    for entry in entries {
        let aggregate = match &entry.recorded {
            Ok(recorded) => Some(recorded.subject.aggregate.clone()),
            Err(_) => entry
                .raw
                .subject
                .parse::<Subject>()
                .ok()
                .map(|it| it.aggregate),
        };
        if let Some(aggregate) = aggregate.filter(|it| it.kind() == AggregateKind::Execution) {
            groups.entry(aggregate).or_default().push(entry);
        }
    }
    groups
}

fn budget_rows(entries: &[Entry]) -> Vec<BudgetRow> {
    let mut latest = BTreeMap::new();
    for recorded in entries.iter().flat_map(|entry| &entry.recorded) {
        if let Event::BudgetUpdated(event) = &recorded.event {
            latest.insert(&recorded.subject.aggregate, event);
        }
    }
    let latest = latest.into_iter();
    latest
        .map(|(aggregate, event)| BudgetRow::of(aggregate, event))
        .collect()
}
