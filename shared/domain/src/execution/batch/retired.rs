//! The finished items that are no longer steps of their run. States are cloned often, so the items are stored in
//! shared chunks.

use std::{collections::BTreeMap, sync::Arc};

use contracts::plan::PlanStep;

use crate::execution::step::Step;

const CHUNK_ITEMS: u32 = 128;

/// An item's step, followed by its compensation if it has one.
pub(super) type RetiredItem = Arc<[(PlanStep, Step)]>;

#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct RetiredItems {
    chunks: BTreeMap<u32, Arc<BTreeMap<u32, RetiredItem>>>,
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
        self.chunks.get(&(index / CHUNK_ITEMS))?.get(&index)
    }

    pub fn insert(&mut self, index: u32, item: RetiredItem) {
        self.len += 1;
        self.memory_size += memory_size(&item);
        Arc::make_mut(self.chunks.entry(index / CHUNK_ITEMS).or_default()).insert(index, item);
    }

    /// Removes the item with the highest index.
    pub fn pop(&mut self) -> Option<(u32, RetiredItem)> {
        let mut chunk = self.chunks.last_entry()?;
        let (index, item) = Arc::make_mut(chunk.get_mut()).pop_last()?;
        if chunk.get().is_empty() {
            chunk.remove();
        }
        self.len -= 1;
        self.memory_size -= memory_size(&item);
        Some((index, item))
    }
}

fn memory_size(item: &RetiredItem) -> usize {
    item.iter().map(|(_, step)| step.memory_size()).sum()
}
