//! A cache of loaded bundles, and policy evaluation with them. A limited number of evaluations run concurrently,
//! off the service's main thread.
//!
//! A bundle's hash determines its bytes, which determine its loaded form. The result is therefore the same whether
//! the bundle was cached, reloaded, or loaded twice.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use auth::principals::Principal;
use contracts::{
    bundle::{self, BundleFinding},
    canonical::Digest,
    problem::Problem,
};
use policy::{bounds, engine::Engine};

use super::budget_usage;
use crate::limiter::{Limits, QueryLimiter, QueryPermit};

/// The maximum number of concurrent evaluations. Each occupies a CPU, and other services on the machine need CPU
/// too.
pub const CONCURRENT_EVALUATIONS_MAX: usize = 2;

const LIMITS: Limits = Limits {
    total: CONCURRENT_EVALUATIONS_MAX,
    per_principal: 1,
    description: "policy explanations",
};

/// The limits on simulations, which evaluate all recorded verdicts against a bundle and are slow. They have
/// separate limits, so that they do not delay requests about a single verdict.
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
    /// The budget usage of past steps under the most recently simulated bundle.
    pub(super) budget_cache: Arc<budget_usage::UsageCache>,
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
        }
    }
}

impl Engines {
    /// Returns the bundle with this hash if it is cached.
    pub fn cached(&self, hash: &Digest) -> Option<Arc<Engine>> {
        lock(&self.cache).touch(hash)
    }

    /// Acquires a turn for an explanation. Call this before reading any data for it.
    pub async fn acquire_for_explanation(
        &self,
        principal: &Principal,
    ) -> Result<QueryPermit, Problem> {
        self.explanations.acquire(principal).await
    }

    /// Acquires a turn for a simulation. Call this before reading any data for it.
    pub async fn acquire_for_simulation(
        &self,
        principal: &Principal,
    ) -> Result<QueryPermit, Problem> {
        self.simulations.acquire(principal).await
    }

    /// Runs `judge` with a bundle, or with `None` if the bundle is not recorded or fails to load.
    pub async fn evaluate<T: Send + 'static>(
        &self,
        turn: QueryPermit,
        bundle: Option<Bundle>,
        judge: impl FnOnce(Option<&Engine>) -> T + Send + 'static,
    ) -> Result<T, Problem> {
        let loaded = Arc::clone(&self.cache);
        let judging = turn.run_blocking(move || {
            let engine = bundle.and_then(|bundle| engine(&loaded, bundle));
            judge(engine.as_deref())
        });
        judging.await
    }

    /// Runs `judge` with a bundle that does not have to be recorded, or returns all of the bundle's validation
    /// errors.
    pub async fn evaluate_candidate<T: Send + 'static>(
        &self,
        turn: QueryPermit,
        hash: Digest,
        bundle: bundle::Bundle,
        judge: impl FnOnce(&Engine) -> T + Send + 'static,
    ) -> Result<Result<T, Vec<BundleFinding>>, Problem> {
        let loaded = Arc::clone(&self.cache);
        let judging = turn.run_blocking(move || {
            // Check cached bundles too, because a rejection must not depend on the cache's contents.
            let too_much = bounds::findings(&bundle);
            if !too_much.is_empty() {
                return Err(too_much);
            }
            let engine = load(&loaded, hash, &bundle)?;
            Ok(judge(&engine))
        });
        judging.await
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
    // Another request may have loaded it in the meantime.
    if let Some(engine) = lock(loaded).touch(&hash) {
        return Ok(engine);
    }
    let engine = Arc::new(Engine::load(bundle)?);
    let texts = bundle.policies.values().chain([&bundle.schema]);
    let bytes = texts.map(String::len).sum();
    lock(loaded).insert(hash, Arc::clone(&engine), bytes);
    Ok(engine)
}

fn lock(loaded: &Mutex<EngineCache>) -> MutexGuard<'_, EngineCache> {
    // The cache cannot be left in an inconsistent state, because nothing panics while holding this lock.
    loaded.lock().unwrap_or_else(PoisonError::into_inner)
}

impl EngineCache {
    fn touch(&mut self, hash: &Digest) -> Option<Arc<Engine>> {
        self.uses += 1;
        let kept = self.by_hash.get_mut(hash)?;
        kept.last_used = self.uses;
        Some(Arc::clone(&kept.engine))
    }

    /// Caches a bundle and evicts the least recently used ones.
    fn insert(&mut self, hash: Digest, engine: Arc<Engine>, bytes: usize) {
        self.uses += 1;
        let used = self.uses;
        let kept = CachedEngine {
            engine,
            last_used: used,
            bytes,
        };
        self.bytes += bytes;
        if let Some(before) = self.by_hash.insert(hash, kept) {
            self.bytes -= before.bytes;
        }
        while self.by_hash.len() > ENGINES_MAX || self.bytes > TEXT_BYTES_MAX {
            let oldest = self.by_hash.iter().min_by_key(|(_, kept)| kept.last_used);
            let Some(oldest) = oldest.map(|(hash, _)| *hash) else {
                break;
            };
            if let Some(kept) = self.by_hash.remove(&oldest) {
                self.bytes -= kept.bytes;
            }
        }
    }
}
