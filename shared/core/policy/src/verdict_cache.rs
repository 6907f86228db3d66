//! A cache of recent verdicts, keyed by the facts that they are based on. A deployment typically runs the same
//! steps repeatedly for the same few users. Evaluating the policies takes twenty times as long as a cache lookup.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use contracts::facts::{Amount, Facts, StepFacts, StepVerdict};

/// Maximum number of cached verdicts. A lookup scans the entries linearly.
const ENTRIES_MAX: usize = 64;

/// Maximum number of cached verdicts that depend on the time or a budget. They are reused only on an immediate
/// retry after a write conflict, so they have their own list and cannot evict other verdicts.
const TIME_DEPENDENT_MAX: usize = 8;

/// The maximum size of an entry, in bytes of JSON. Larger entries are not cached, because some strings in the facts
/// have no length limit.
const BYTES_MAX: usize = 8 * 1024;

/// The cached verdicts of one bundle. A cached verdict is identical to the result of a new evaluation.
#[derive(Debug, Default)]
pub(crate) struct VerdictCache {
    stable: LruList,
    time_dependent: LruList,
}

/// Entries ordered by most recent use.
#[derive(Debug, Default)]
struct LruList(Mutex<Vec<Arc<CacheEntry>>>);

#[derive(Debug)]
struct CacheEntry {
    /// The facts of the plan, with `steps` left empty. Other steps affect a verdict only through `flow`.
    plan: Facts,
    total_amount: Option<Amount>,
    step: StepFacts,
    dynamic: bool,
    verdict: StepVerdict,
}

impl CacheEntry {
    fn matches(
        &self,
        plan: &Facts,
        total_amount: Option<&Amount>,
        step: &StepFacts,
        dynamic: bool,
    ) -> bool {
        let Facts {
            version,
            actor,
            channel,
            mode,
            signals,
            sightings,
            flow,
            steps: _,
        } = &self.plan;
        self.dynamic == dynamic
            && self.total_amount.as_ref() == total_amount
            && self.step == *step
            && *actor == plan.actor
            && *channel == plan.channel
            && *mode == plan.mode
            && *signals == plan.signals
            && *sightings == plan.sightings
            && *flow == plan.flow
            && *version == plan.version
    }

    fn is_small(&self) -> bool {
        let serialized = serde_json::to_vec(&(&self.plan, &self.step, &self.verdict));
        serialized.is_ok_and(|bytes| bytes.len() <= BYTES_MAX)
    }
}

impl VerdictCache {
    pub(crate) fn get_or_evaluate(
        &self,
        plan: &Facts,
        moved: Option<&Amount>,
        step: &StepFacts,
        dynamic: bool,
        evaluate: impl FnOnce() -> StepVerdict,
    ) -> StepVerdict {
        let (recent, capacity) = if step.are_time_dependent() {
            (&self.time_dependent, TIME_DEPENDENT_MAX)
        } else {
            (&self.stable, ENTRIES_MAX)
        };
        if let Some(entry) = recent.find(plan, moved, step, dynamic) {
            return entry.verdict.clone();
        }
        let verdict = evaluate();
        let entry = Arc::new(CacheEntry {
            plan: Facts {
                version: plan.version,
                actor: plan.actor.clone(),
                channel: plan.channel.clone(),
                mode: plan.mode,
                signals: plan.signals.clone(),
                sightings: plan.sightings.clone(),
                flow: plan.flow,
                steps: BTreeMap::new(),
            },
            total_amount: moved.cloned(),
            step: step.clone(),
            dynamic,
            verdict: verdict.clone(),
        });
        if entry.is_small() {
            recent.with_entries(|all| {
                all.truncate(capacity - 1);
                all.insert(0, entry);
            });
        }
        verdict
    }
}

impl LruList {
    fn find(
        &self,
        plan: &Facts,
        total_amount: Option<&Amount>,
        step: &StepFacts,
        dynamic: bool,
    ) -> Option<Arc<CacheEntry>> {
        self.with_entries(|all| {
            let at = all
                .iter()
                .position(|it| it.matches(plan, total_amount, step, dynamic))?;
            // Move a reused entry to the front, so that it is not evicted.
            all.get_mut(..=at)?.rotate_right(1);
            all.first().cloned()
        })
    }

    fn with_entries<T>(&self, use_all: impl FnOnce(&mut Vec<Arc<CacheEntry>>) -> T) -> T {
        // Ignore lock poisoning: each update is self-contained, so the list is consistent even after a panic.
        use_all(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use serde_json::{from_value, json};

    use super::*;

    /// Requests the same verdict twice and returns the number of evaluations.
    fn evaluation_count(eligible: &str) -> u32 {
        let plan: Facts = from_value(json!({
            "version": 1, "actor": { "type": "user", "id": "ann", "grants": [] }, "mode": "autonomous",
            "signals": [], "steps": {}, "flow": {
                "readsSecrets": false, "readsPersonalData": false, "sendsOutside": false,
                "movesMoney": true, "sensitiveDataLeaves": false,
            },
        }))
        .unwrap();
        let step: StepFacts = from_value(json!({
            "uses": format!("refunds@1.0.0#{}", "0".repeat(64)), "action": "refund", "publisher": "acme",
            "effect": "money", "declaredRisk": "high", "labels": [], "usesSecrets": false,
            "inputsKnown": true, "signals": [],
        }))
        .unwrap();
        let verdict: StepVerdict = from_value(json!({
            "verdict": "assist", "tier": "high", "reasons": [], "policyIds": [], "dynamic": false,
            "approval": {
                "quorum": 1, "eligible": [{ "grant": eligible }], "expiresAfterMs": 1,
                "planHashRequired": true,
            },
        }))
        .unwrap();
        let verdicts = VerdictCache::default();
        let evaluations = Cell::new(0);
        for _ in 0..2 {
            let evaluate = || {
                evaluations.set(evaluations.get() + 1);
                verdict.clone()
            };
            assert_eq!(
                verdicts.get_or_evaluate(&plan, None, &step, false, evaluate),
                verdict
            );
        }
        evaluations.get()
    }

    #[test]
    fn verdicts_are_cached_unless_they_are_large() {
        assert_eq!(
            [
                evaluation_count("finance"),
                evaluation_count(&"x".repeat(BYTES_MAX))
            ],
            [1, 2]
        );
    }
}
