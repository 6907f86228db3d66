//! The executions that were admitted and that may still be waiting to start, oldest first.

use std::collections::{BTreeMap, VecDeque};

use contracts::{ids::WorkspaceId, plan::Start, subject::AggregateId};

use super::key::Key;

#[derive(Default)]
pub(super) struct Ledger {
    entries: VecDeque<Entry>,
    by_principal: Counts<Key>,
    by_workspace: Counts<WorkspaceId>,
    reserved: Counts<WorkspaceId>,
}

#[derive(Clone)]
pub(super) struct Entry {
    pub key: Key,
    pub aggregate: AggregateId,
    pub start: Start,
    /// Whether the execution was admitted from the workspace's reserve.
    pub is_reserved: bool,
}

impl Ledger {
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn of_principal(&self, key: &Key) -> u64 {
        self.by_principal.get(key)
    }

    pub fn of_workspace(&self, workspace: &WorkspaceId) -> u64 {
        self.by_workspace.get(workspace)
    }

    pub fn reserved(&self, workspace: &WorkspaceId) -> u64 {
        self.reserved.get(workspace)
    }

    /// Returns up to `count` evenly spaced entries among the `range` oldest, each with its index. The last of those
    /// entries is always included.
    pub fn sample(&self, range: usize, count: usize) -> Vec<(usize, Entry)> {
        let indexes = (0..range).rev().step_by(range.div_ceil(count).max(1));
        let entries = indexes.filter_map(|index| Some((index, self.entries.get(index)?.clone())));
        entries.collect()
    }

    pub fn oldest(&self, count: usize) -> Vec<Entry> {
        self.entries.iter().take(count).cloned().collect()
    }

    pub fn push(&mut self, entry: Entry) {
        self.by_principal.increment(&entry.key);
        self.by_workspace.increment(&entry.key.workspace);
        if entry.is_reserved {
            self.reserved.increment(&entry.key.workspace);
        }
        self.entries.push_back(entry);
    }

    /// Removes the entry that has `index` older ones before it.
    pub fn remove(&mut self, index: usize) {
        let Some(entry) = self.entries.remove(index) else {
            return;
        };
        self.by_principal.decrement(&entry.key);
        self.by_workspace.decrement(&entry.key.workspace);
        if entry.is_reserved {
            self.reserved.decrement(&entry.key.workspace);
        }
    }
}

/// Counters that take no memory while they are zero.
struct Counts<K>(BTreeMap<K, u64>);

impl<K> Default for Counts<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord + Clone> Counts<K> {
    fn get(&self, key: &K) -> u64 {
        self.0.get(key).copied().unwrap_or(0)
    }

    fn increment(&mut self, key: &K) {
        *self.0.entry(key.clone()).or_default() += 1;
    }

    fn decrement(&mut self, key: &K) {
        match self.0.get_mut(key) {
            Some(count) if *count > 1 => *count -= 1,
            Some(_) | None => drop(self.0.remove(key)),
        }
    }
}
