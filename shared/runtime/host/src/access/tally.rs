//! Counts accesses in bounded memory. Identical accesses share one entry, and accesses beyond a limit are counted in
//! a `dropped` entry of their source. Reads of payloads are first summed up by the owner of those payloads.

use std::collections::BTreeMap;

use contracts::{
    ids::WorkspaceId,
    operations::access::{Access, AccessKind, AccessRecord},
    time::Timestamp,
};
use journal::access::Selection;

/// The number of distinct accesses for one kind and principal.
const PER_SOURCE_MAX: usize = 100;

/// The number of distinct accesses for one workspace. Beyond it, each further source still gets one entry, up to
/// twice this number, so that a few flooding principals cannot hide the others.
const PER_WORKSPACE_MAX: usize = 1_000;

/// Like [`PER_WORKSPACE_MAX`], for all workspaces together.
const TOTAL_MAX: usize = 10_000;

#[derive(Debug, Clone, Copy)]
struct Occurrences {
    first: Timestamp,
    last: Timestamp,
    count: u64,
}

#[derive(Debug, Default)]
pub(super) struct Tally {
    /// The value is `None` if the only occurrence has already been reported.
    entries: BTreeMap<Access, Option<Occurrences>>,
    per_source: BTreeMap<Selection, usize>,
    per_workspace: BTreeMap<Option<WorkspaceId>, usize>,
}

impl Tally {
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the record if it is the first of its kind and within the limits. Otherwise, counts it.
    pub fn pass_first(&mut self, record: AccessRecord) -> Option<AccessRecord> {
        if !self.entries.contains_key(&record.access) && self.has_room(&record.access) {
            self.entry(record.access.clone());
            return Some(record);
        }
        self.add(record);
        None
    }

    pub fn add(&mut self, record: AccessRecord) {
        let is_kept = self.entries.contains_key(&record.access) || self.has_room(&record.access);
        let access = if is_kept {
            record.access
        } else if let Some(summed) = self.summed_read(&record.access) {
            summed
        } else {
            self.dropped(record.access)
        };
        let total = self.entry(access).get_or_insert(Occurrences {
            first: record.at,
            last: record.last_at,
            count: 0,
        });
        total.first = total.first.min(record.at);
        total.last = total.last.max(record.last_at);
        total.count = total.count.saturating_add(record.count);
    }

    /// Returns the records, ordered by their first occurrence.
    pub fn into_records(self) -> Vec<AccessRecord> {
        let records = self.entries.into_iter().filter_map(|(access, total)| {
            let Occurrences { first, last, count } = total?;
            Some(AccessRecord {
                at: first,
                last_at: last,
                count,
                access,
            })
        });
        let mut records: Vec<_> = records.collect();
        records.sort_by_key(|record| record.at);
        records
    }

    fn entry(&mut self, access: Access) -> &mut Option<Occurrences> {
        if !self.entries.contains_key(&access) {
            let source = Selection::source(&access);
            let workspace = access.workspace_id.clone();
            *self.per_source.entry(source).or_default() += 1;
            *self.per_workspace.entry(workspace).or_default() += 1;
        }
        self.entries.entry(access).or_default()
    }

    fn in_workspace(&self, access: &Access) -> usize {
        let count = self.per_workspace.get(&access.workspace_id);
        count.copied().unwrap_or(0)
    }

    /// Returns whether the workspace and the total are both below `factor` times their limits.
    fn is_below(&self, access: &Access, factor: usize) -> bool {
        self.in_workspace(access) < PER_WORKSPACE_MAX * factor
            && self.entries.len() < TOTAL_MAX * factor
    }

    fn has_room(&self, access: &Access) -> bool {
        match self.per_source.get(&Selection::source(access)) {
            Some(count) => *count < PER_SOURCE_MAX && self.is_below(access, 1),
            None => self.is_below(access, 2),
        }
    }

    /// Returns the entry that counts a read without its execution. If the source has too many such entries, it also omits
    /// the owner.
    fn summed_read(&self, access: &Access) -> Option<Access> {
        if access.kind != AccessKind::PayloadRead {
            return None;
        }
        let mut summed = Access {
            execution_id: None,
            schedule_id: None,
            ..access.clone()
        };
        let entries = self.per_source.get(&Selection::source(access));
        if !self.entries.contains_key(&summed) && entries >= Some(&(2 * PER_SOURCE_MAX)) {
            summed.owner_id = None;
        }
        (self.entries.contains_key(&summed) || self.is_below(&summed, 2)).then_some(summed)
    }

    /// Returns the entry that counts a dropped access. If there are too many such entries, it omits the principal,
    /// and then the workspace.
    fn dropped(&self, access: Access) -> Access {
        let kind = access.kind.as_str();
        let mut dropped = Access {
            workspace_id: access.workspace_id,
            principal_id: access.principal_id,
            reason: Some(format!("`{kind}` occurrences beyond the recording limit")),
            ..Access::of(AccessKind::Dropped)
        };
        if !self.entries.contains_key(&dropped) && !self.is_below(&dropped, 3) {
            dropped.principal_id = None;
            if self.in_workspace(&dropped) == 0 {
                dropped.workspace_id = None;
            }
        }
        dropped
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_list_of_reads_keeps_its_count_and_its_owners() {
        let mut tally = Tally::default();
        let at = Timestamp::from_millis(0);
        for number in 0..5_000 {
            let execution = format!("00000000-0000-7000-8000-{number:012}");
            let access = Access {
                principal_id: Some("ann".parse().unwrap()),
                owner_id: Some(format!("user-{}", number % 20).parse().unwrap()),
                execution_id: Some(execution.parse().unwrap()),
                ..Access::of(AccessKind::PayloadRead)
            };
            tally.add(AccessRecord {
                at,
                last_at: at,
                count: 1,
                access,
            });
        }
        let records = tally.into_records();
        assert_eq!(records.len(), PER_SOURCE_MAX + 20);
        assert!(records.iter().all(|it| it.access.owner_id.is_some()));
        assert_eq!(records.iter().map(|it| it.count).sum::<u64>(), 5_000);
    }
}
