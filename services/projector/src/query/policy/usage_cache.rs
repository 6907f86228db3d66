//! Caches the budget usage of past steps, for the later pages of a simulation.

use std::sync::{Arc, Mutex};

use contracts::{canonical::Digest, ids::WorkspaceId, time::Timestamp};
use host::mutex::lock;
use policy::limits::backtest::UsageByStep;

/// The cached result of the last simulation that had budgets.
#[derive(Default)]
pub struct UsageCache(Mutex<Option<CachedUsage>>);

#[derive(Clone)]
pub(super) struct CachedUsage {
    pub bundle: Digest,
    pub workspace: WorkspaceId,
    pub span: (Timestamp, Timestamp),
    pub usage: Arc<UsageByStep>,
}

impl UsageCache {
    pub(super) fn get(
        &self,
        hash: Digest,
        workspace: &WorkspaceId,
        (from, to): (Timestamp, Timestamp),
    ) -> Option<Arc<UsageByStep>> {
        let cached = lock(&self.0);
        let cached = cached.as_ref()?;
        let is_same = cached.bundle == hash && cached.workspace == *workspace;
        let is_within = cached.span.0 <= from && to <= cached.span.1;
        (is_same && is_within).then(|| Arc::clone(&cached.usage))
    }

    pub(super) fn store(&self, entry: CachedUsage) {
        *lock(&self.0) = Some(entry);
    }
}
