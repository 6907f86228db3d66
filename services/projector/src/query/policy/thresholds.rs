//! Caches the budget thresholds of each workspace's active bundle.

use std::{collections::BTreeMap, sync::Arc};

use contracts::{canonical::Digest, ids::WorkspaceId};
use domain::catalogue::Catalogue;
use policy::limits::thresholds::Thresholds;
use tokio::{sync::Mutex, task::spawn_blocking};

#[derive(Default)]
pub struct ThresholdCache(Mutex<BTreeMap<WorkspaceId, (Digest, Arc<Thresholds>)>>);

impl ThresholdCache {
    pub async fn of(&self, workspace: &WorkspaceId, catalogue: &Catalogue) -> Arc<Thresholds> {
        let Some(active) = catalogue
            .active_policy(workspace)
            .filter(|it| !it.bundle.limits.is_empty())
        else {
            return Arc::default();
        };
        // The lock is held while a bundle loads, so that concurrent requests load it once.
        let mut cache = self.0.lock().await;
        if let Some((_, thresholds)) = cache.get(workspace).filter(|it| it.0 == active.hash) {
            return Arc::clone(thresholds);
        }
        let bundle = Arc::clone(&active.bundle);
        let thresholds = Arc::new(
            spawn_blocking(move || Thresholds::of(&bundle))
                .await
                .unwrap_or_default(),
        );
        cache.insert(workspace.clone(), (active.hash, Arc::clone(&thresholds)));
        thresholds
    }
}
