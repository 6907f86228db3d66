//! The finished items that are no longer steps of their run. States are cloned often, so the items are stored in
//! shared chunks.

use std::{collections::BTreeMap, sync::Arc};

use contracts::plan::PlanStep;

use crate::execution::step::Step;

const CHUNK_KEYS: u64 = 256;

/// An item's step, followed by its compensation if it has one.
pub(super) type RetiredItem = Arc<[(PlanStep, Step)]>;

/// A map whose keys are grouped into shared chunks.
type Chunks<V> = BTreeMap<u64, Arc<BTreeMap<u64, V>>>;

#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct RetiredItems {
    by_index: Chunks<RetiredItem>,
    /// The index of each item, by the version at which it finished.
    by_version: Chunks<u32>,
    len: usize,
    memory_size: usize,
}

impl RetiredItems {
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Returns the memory used by the items' results, in bytes.
    pub const fn memory_size(&self) -> usize {
        self.memory_size
    }

    pub fn get(&self, index: u32) -> Option<&RetiredItem> {
        self.by_index
            .get(&(u64::from(index) / CHUNK_KEYS))?
            .get(&index.into())
    }

    pub fn insert(&mut self, index: u32, item: RetiredItem) {
        assert!(self.get(index).is_none(), "an item is retired at most once");
        let Some((_, own)) = item.first() else {
            unreachable!("an item has its own step")
        };
        self.len += 1;
        self.memory_size += memory_size(&item);
        insert(&mut self.by_version, own.finished_version, index);
        insert(&mut self.by_index, index.into(), item);
    }

    /// Returns the version at which the last item finished.
    pub fn last_version(&self) -> Option<u64> {
        self.by_version
            .values()
            .next_back()?
            .keys()
            .next_back()
            .copied()
    }

    /// Removes the item that finished last.
    pub fn pop(&mut self) -> Option<(u32, RetiredItem)> {
        let version = self.last_version()?;
        let Some(index) = remove(&mut self.by_version, version) else {
            unreachable!("the last version has an item")
        };
        let Some(item) = remove(&mut self.by_index, index.into()) else {
            unreachable!("an item that is listed by version is stored by index")
        };
        self.len -= 1;
        self.memory_size -= memory_size(&item);
        Some((index, item))
    }
}

fn insert<V: Clone>(chunks: &mut Chunks<V>, key: u64, value: V) {
    Arc::make_mut(chunks.entry(key / CHUNK_KEYS).or_default()).insert(key, value);
}

fn remove<V: Clone>(chunks: &mut Chunks<V>, key: u64) -> Option<V> {
    let chunk = Arc::make_mut(chunks.get_mut(&(key / CHUNK_KEYS))?);
    let value = chunk.remove(&key);
    if chunk.is_empty() {
        chunks.remove(&(key / CHUNK_KEYS));
    }
    value
}

fn memory_size(item: &RetiredItem) -> usize {
    item.iter().map(|(_, step)| step.memory_size()).sum()
}
