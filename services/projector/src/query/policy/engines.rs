//! A cache of loaded bundles, and policy evaluation with them. A limited number of evaluations run concurrently,
//! off the service's main thread.
//!
//! A bundle's hash determines its bytes, which determine its loaded form. The result is therefore the same whether
//! the bundle was cached, reloaded, or loaded twice.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use auth::principals::Principal;
use contracts::{
    bundle::{self, BundleFinding},
    canonical::Digest,
    problem::Problem,
};
use host::mutex::lock;
use policy::{bounds, engine::Engine};

use super::{outlines::Outlines, usage_cache::UsageCache};
use crate::limiter::{Limits, QueryLimiter, QueryPermit};

/// The maximum number of concurrent evaluations. Each occupies a CPU, and other services on the machine need CPU
/// too.
pub const CONCURRENT_EVALUATIONS_MAX: usize = 2;

const LIMITS: Limits = Limits {
    total: CONCURRENT_EVALUATIONS_MAX,
    per_principal: 1,
    description: "policy explanations",
};

/// The concurrency limits for simulations, which evaluate all recorded verdicts against a bundle and are slow. The
/// limits are separate from [`LIMITS`], so that simulations do not delay requests about a single verdict.
const SIMULATION_LIMITS: Limits = Limits {
    total: 1,
    per_principal: 1,
    description: "policy simulations",
};

/// The maximum number of cached bundles. Users typically query only a few at a time.
pub const ENGINES_MAX: usize = 16;

/// The maximum total source size of cached bundles, which is eight times the largest bundle. A loaded bundle takes
/// several times the size of its source, so the cache can use tens of megabytes.
pub const TEXT_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The bundle that a verdict was based on.
pub enum Bundle {
    Loaded(Arc<Engine>),
    /// The recorded JSON, if it can be found.
    Recorded {
        hash: Digest,
        json: Option<String>,
    },
}

/// The bundle cache and the concurrency limits for evaluations.
pub struct Engines {
    cache: Arc<Mutex<EngineCache>>,
    explanations: QueryLimiter,
    simulations: QueryLimiter,
    pub outlines: Outlines,
    /// The budget usage of past steps under the most recently simulated bundle.
    pub(super) budget_cache: Arc<UsageCache>,
}

/// An LRU cache of loaded bundles.
#[derive(Default)]
struct EngineCache {
    by_hash: BTreeMap<Digest, CachedEngine>,
    uses: u64,
    bytes: usize,
}

struct CachedEngine {
    engine: Arc<Engine>,
    last_used: u64,
    bytes: usize,
}

impl Default for Engines {
    fn default() -> Self {
        Self {
            cache: Arc::default(),
            explanations: QueryLimiter::new(LIMITS),
            simulations: QueryLimiter::new(SIMULATION_LIMITS),
            budget_cache: Arc::default(),
            outlines: Outlines::default(),
        }
    }
}

impl Engines {
    /// Returns the bundle with this hash if it is cached.
    pub fn cached(&self, hash: &Digest) -> Option<Arc<Engine>> {
        lock(&self.cache).touch(hash)
    }

    /// Acquires a concurrency permit for an explanation. Call this before reading any data for the explanation.
    pub async fn acquire_for_explanation(
        &self,
        principal: &Principal,
    ) -> Result<QueryPermit, Problem> {
        self.explanations.acquire(principal).await
    }

    /// Acquires a concurrency permit for a simulation. Call this before reading any data for the simulation.
    pub async fn acquire_for_simulation(
        &self,
        principal: &Principal,
    ) -> Result<QueryPermit, Problem> {
        self.simulations.acquire(principal).await
    }

    /// Runs the callback on a blocking thread with the loaded bundle, or with `None` if the bundle is not recorded
    /// or fails to load.
    pub async fn evaluate<T: Send + 'static>(
        &self,
        permit: QueryPermit,
        bundle: Option<Bundle>,
        callback: impl FnOnce(Option<&Engine>) -> T + Send + 'static,
    ) -> Result<T, Problem> {
        let loaded = Arc::clone(&self.cache);
        let evaluation = permit.run_blocking(move || {
            let engine = bundle.and_then(|bundle| engine(&loaded, bundle));
            callback(engine.as_deref())
        });
        evaluation.await
    }

    /// Loads a candidate bundle, which need not be in the log, on a blocking thread. Returns all validation errors if
    /// the bundle is invalid.
    pub async fn load_candidate(
        &self,
        permit: QueryPermit,
        hash: Digest,
        bundle: bundle::Bundle,
    ) -> Result<(Result<Arc<Engine>, Vec<BundleFinding>>, QueryPermit), Problem> {
        let loaded = Arc::clone(&self.cache);
        let loading = permit.run_blocking_and_keep(move || {
            // Check the size limits even if the bundle is cached, because a rejection must not depend on the
            // cache's contents.
            let violations = bounds::findings(&bundle);
            if !violations.is_empty() {
                return Err(violations);
            }
            load(&loaded, hash, &bundle)
        });
        loading.await
    }
}

fn engine(loaded: &Mutex<EngineCache>, bundle: Bundle) -> Option<Arc<Engine>> {
    let (hash, json) = match bundle {
        Bundle::Loaded(engine) => return Some(engine),
        Bundle::Recorded { hash, json } => (hash, json?),
    };
    let bundle = serde_json::from_str(&json)
        .inspect_err(|error| tracing::error!(%error, "failed to parse a recorded bundle"))
        .ok()?;
    // If the bundle fails to load, the verdict is explained without the policy source.
    load(loaded, hash, &bundle).ok()
}

fn load(
    loaded: &Mutex<EngineCache>,
    hash: Digest,
    bundle: &bundle::Bundle,
) -> Result<Arc<Engine>, Vec<BundleFinding>> {
    // Check the cache again, because another request may have loaded the bundle in the meantime.
    if let Some(engine) = lock(loaded).touch(&hash) {
        return Ok(engine);
    }
    let engine = Arc::new(Engine::load(bundle)?);
    let texts = bundle.policies.values().chain([&bundle.schema]);
    let bytes = texts.map(String::len).sum();
    lock(loaded).insert(hash, Arc::clone(&engine), bytes);
    Ok(engine)
}

impl EngineCache {
    fn touch(&mut self, hash: &Digest) -> Option<Arc<Engine>> {
        self.uses += 1;
        let entry = self.by_hash.get_mut(hash)?;
        entry.last_used = self.uses;
        Some(Arc::clone(&entry.engine))
    }

    /// Caches a bundle and evicts the least recently used ones.
    fn insert(&mut self, hash: Digest, engine: Arc<Engine>, bytes: usize) {
        self.uses += 1;
        let entry = CachedEngine {
            engine,
            last_used: self.uses,
            bytes,
        };
        self.bytes += bytes;
        if let Some(before) = self.by_hash.insert(hash, entry) {
            self.bytes -= before.bytes;
        }
        while self.by_hash.len() > ENGINES_MAX || self.bytes > TEXT_BYTES_MAX {
            let oldest = self.by_hash.iter().min_by_key(|(_, entry)| entry.last_used);
            let Some(oldest) = oldest.map(|(hash, _)| *hash) else {
                break;
            };
            if let Some(entry) = self.by_hash.remove(&oldest) {
                self.bytes -= entry.bytes;
            }
        }
    }
}
