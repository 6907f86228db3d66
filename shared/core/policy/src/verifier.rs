//! The verifier's decisions, as functions of a folded state and the catalog. The service and replay use the same
//! functions.
//!
//! * [`executions`]: verdicts on plans and steps
//! * `ledger`: the budgets that verdicts read and reserve from
//! * `tasks`: the task that verdicts read and record calls in
//! * `forecast`: the combined budget usage of one plan's steps
//! * `payments`: the total money moved by one execution's effects
//! * `effects`: identifies the effects that are guarded against repetition
//! * `claims`: protects installed skills from conflicting installations

mod batches;
mod claims;
mod effects;
pub mod executions;
pub(crate) mod forecast;
pub(crate) mod ledger;
mod payments;
mod tasks;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use contracts::{
    bundle::{Bundle, BundleFinding, Trust},
    canonical::Digest,
    event::Event,
    events::intake::PolicyActivationRequested,
    ids::WorkspaceId,
    time::Timestamp,
};
use domain::{
    catalogue::Catalogue,
    policy::{Policy, Request as ActivationRequest},
    skill::{Skill, VerificationResult},
};
use skills::verify::{Request, Runtime, verify_on};

pub use self::{
    ledger::{Budgets, MissingBudgets},
    tasks::TaskCitation,
};
use crate::{
    ENGINE_VERSION,
    engine::Engine,
    exemptions::{Exemptions, is_second_person},
};

/// The number of loaded bundles to cache. In most deployments, this is enough for the active bundle of every
/// workspace.
const BUNDLES_MAX: usize = 64;

/// A loaded bundle, or its errors.
type LoadResult = Result<Arc<Engine>, Arc<[BundleFinding]>>;

/// The policy evaluator, with a cache of loaded bundles keyed by hash.
#[derive(Default)]
pub struct PolicyEvaluator {
    bundles: Mutex<BTreeMap<Digest, LoadResult>>,
    /// Called when an active bundle fails to load, in which case everything is denied.
    on_load_failure: Option<fn(Digest)>,
}

impl PolicyEvaluator {
    /// Creates a `PolicyEvaluator` that reports each active bundle that fails to load.
    pub fn with_failure_callback(callback: fn(Digest)) -> Self {
        Self {
            on_load_failure: Some(callback),
            ..Self::default()
        }
    }

    /// Decides the first pending installation request in `state`.
    pub fn decide_installation(
        &self,
        workspace: &WorkspaceId,
        state: &Skill,
        catalogue: &Catalogue,
        now: Timestamp,
    ) -> Vec<Event> {
        // Decide one installation at a time, because the next request must be checked against the skill that this
        // one installs.
        let Some(request) = state.pending_requests().next() else {
            return Vec::new();
        };
        let verification_request = Request {
            skill_key: &request.skill_key,
            version: &request.version,
            artifact_digest: &request.artifact_digest,
            manifest: &request.manifest,
        };
        let checked = check_skill(
            workspace,
            state,
            &verification_request,
            request.rules,
            catalogue,
            now,
        );
        domain::skill::decide_installation(state, request, checked, now)
    }

    /// Decides the pending activation requests in `state`.
    pub fn decide_activations(&self, state: &Policy, now: Timestamp) -> Vec<Event> {
        self.activation_events(state, now, ENGINE_VERSION)
    }

    /// Replays a recorded activation decision, using the engine version that the record specifies.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "only activation results record the engine that loaded a bundle"
    )]
    pub fn replay_activation(
        &self,
        state: &Policy,
        recorded: &Event,
        now: Timestamp,
    ) -> Vec<Event> {
        let engine_version = match recorded {
            Event::PolicyActivated(event) => &event.engine_version,
            Event::PolicyRefused(event) => &event.engine_version,
            _ => ENGINE_VERSION,
        };
        self.activation_events(state, now, engine_version)
    }

    fn activation_events(
        &self,
        state: &Policy,
        now: Timestamp,
        engine_version: &str,
    ) -> Vec<Event> {
        let mut is_production = state.is_production;
        let mut active = state.active.and_then(|hash| state.requests.get(&hash));
        let mut events = Vec::new();
        for request in state.pending_requests() {
            let event = &request.event;
            let will_be_production = is_production || !event.bundle.trust.is_development();
            let mut findings = self.findings(event);
            if findings.is_empty() && will_be_production {
                // Nobody has confirmed the exemptions that a workspace got during development.
                let confirmed = if is_production { active } else { None };
                findings.extend(self.unconfirmed_exemptions(request, confirmed));
            }
            if findings.is_empty() {
                active = Some(request);
                is_production = will_be_production;
            }
            events.push(domain::policy::decide_activation(
                event,
                findings,
                engine_version,
                now,
            ));
        }
        events
    }

    /// Rejects the exemptions that a request adds to those of `confirmed`, unless a second person has requested them.
    fn unconfirmed_exemptions(
        &self,
        request: &ActivationRequest,
        confirmed: Option<&ActivationRequest>,
    ) -> Option<BundleFinding> {
        let current = (&request.event.by, request.event.requested_at);
        let earlier = request.rejected_before.as_ref();
        if earlier.is_some_and(|it| is_second_person((&it.by, it.requested_at), current)) {
            return None;
        }
        let exemptions = |it: &ActivationRequest| {
            let engine = self.load_cached(it.event.hash, &it.event.bundle).ok()?;
            Some(Exemptions::of(&it.event.bundle, &engine))
        };
        exemptions(request)?.require(&confirmed.and_then(exemptions).unwrap_or_default())
    }

    fn findings(&self, request: &PolicyActivationRequested) -> Vec<BundleFinding> {
        // Verify the hash first, because it identifies the bundle and is its cache key.
        if request.bundle.hash().ok() != Some(request.hash) {
            return vec![BundleFinding {
                path: String::new(),
                code: "BUNDLE_HASH_MISMATCH".to_owned(),
                message: "the bundle does not match its recorded hash".to_owned(),
            }];
        }
        let loaded = self.load_cached(request.hash, &request.bundle);
        loaded
            .err()
            .map_or_else(Vec::new, |findings| findings.to_vec())
    }

    /// Returns a workspace's loaded bundle, or `None` if no policy is active, in which case everything is denied.
    pub fn active_engine(
        &self,
        workspace: &WorkspaceId,
        catalogue: &Catalogue,
    ) -> Option<Arc<Engine>> {
        let policy = catalogue.active_policy(workspace)?;
        let hash = policy.hash;
        // The bundle was validated when it was activated. If it fails to load now, everything is denied.
        self.load_cached(hash, &policy.bundle)
            .inspect_err(|_| {
                if let Some(callback) = self.on_load_failure {
                    callback(hash);
                }
            })
            .ok()
    }

    fn load_cached(&self, hash: Digest, bundle: &Bundle) -> LoadResult {
        let mut bundles = self.bundles.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(loaded) = bundles.get(&hash) {
            return loaded.clone();
        }
        let loaded = Engine::load(bundle).map(Arc::new).map_err(Arc::from);
        if bundles.len() >= BUNDLES_MAX {
            bundles.pop_first();
        }
        bundles.insert(hash, loaded.clone());
        loaded
    }
}

/// Runs all pre-installation checks for a skill, under `rules`, the version of the verification rules in force when
/// the installation was requested. `state` may be newer than the catalog.
pub fn check_skill(
    workspace: &WorkspaceId,
    state: &Skill,
    verification_request: &Request<'_>,
    rules: u32,
    catalogue: &Catalogue,
    now: Timestamp,
) -> VerificationResult {
    let no_trust = Trust::default();
    let trust = catalogue
        .active_policy(workspace)
        .map_or(&no_trust, |policy| &policy.bundle.trust);
    let runtime = Runtime::of_rules(rules);
    let signed =
        skills::canonical::canonical_bytes_in(runtime.canonical, verification_request.manifest);
    let mut report = verify_on(&runtime, verification_request, trust, now);
    claims::check(
        workspace,
        state,
        verification_request,
        rules,
        catalogue,
        &mut report,
    );
    VerificationResult {
        report,
        manifest_digest: signed.ok().map(|bytes| Digest::of(&bytes)),
        trust_digest: trust.digest(),
        catalogue: catalogue.sequence(),
    }
}
