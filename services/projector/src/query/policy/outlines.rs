//! Caches what the overview and the approvals list need to know about each workspace's active bundle.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use contracts::{bundle::Bundle, canonical::Digest, ids::WorkspaceId};
use domain::catalogue::Catalogue;
use policy::{causes::Causes, engine::Engine, limits::thresholds::Thresholds};
use tokio::{sync::Mutex, task::spawn_blocking};

#[derive(Default)]
pub struct BundleOutline {
    pub thresholds: Thresholds,
    /// Kept only if the bundle has budgets.
    pub engine: Option<Engine>,
    /// A verdict lists these rules even if another rule overrode them. They never cause an approval.
    pub automatic_permits: BTreeSet<String>,
    pub causes: Causes,
}

#[derive(Default)]
pub struct Outlines(Mutex<BTreeMap<WorkspaceId, (Digest, Arc<BundleOutline>)>>);

impl Outlines {
    pub async fn of(&self, workspace: &WorkspaceId, catalogue: &Catalogue) -> Arc<BundleOutline> {
        let Some(active) = catalogue.active_policy(workspace) else {
            return Arc::default();
        };
        // The lock is held while a bundle loads, so that concurrent requests load it once.
        let mut cache = self.0.lock().await;
        if let Some((_, outline)) = cache.get(workspace).filter(|it| it.0 == active.hash) {
            return Arc::clone(outline);
        }
        let bundle = Arc::clone(&active.bundle);
        let outline = Arc::new(
            spawn_blocking(move || load(&bundle))
                .await
                .ok()
                .flatten()
                .unwrap_or_default(),
        );
        cache.insert(workspace.clone(), (active.hash, Arc::clone(&outline)));
        outline
    }
}

fn load(bundle: &Bundle) -> Option<BundleOutline> {
    let engine = Engine::load(bundle).ok()?;
    Some(BundleOutline {
        thresholds: Thresholds::of(bundle, &engine),
        automatic_permits: engine.automatic_permit_ids(),
        causes: Causes::of(&engine),
        engine: (!bundle.limits.is_empty()).then_some(engine),
    })
}
