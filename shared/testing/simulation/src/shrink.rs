//! Searches for a shorter script that violates the same rule.

use std::sync::Arc;

use policy::verifier::PolicyEvaluator;

use crate::{
    audit::Rule,
    script::{LatencyProfile, Script, Workers},
    world,
};

/// The maximum number of simulations that are run to shrink one script.
const TRIES_MAX: u32 = 400;

/// Removes every action that is not needed to violate `rule`, and simplifies the environment.
pub fn shrink(script: &Script, rule: Rule, evaluator: &Arc<PolicyEvaluator>) -> Script {
    let mut shrinker = Shrinker {
        rule,
        evaluator,
        tries: 0,
        best: script.clone(),
    };
    shrinker.simplify_world();
    let mut size = shrinker.best.actions.len().div_ceil(2).max(1);
    loop {
        let shorter = shrinker.try_removing(size);
        if shrinker.tries >= TRIES_MAX || (!shorter && size == 1) {
            return shrinker.best;
        }
        if !shorter {
            size = size.div_ceil(2);
        }
    }
}

struct Shrinker<'a> {
    rule: Rule,
    evaluator: &'a Arc<PolicyEvaluator>,
    tries: u32,
    best: Script,
}

impl Shrinker<'_> {
    fn try_candidate(&mut self, candidate: Script) -> bool {
        if self.tries >= TRIES_MAX {
            return false;
        }
        self.tries += 1;
        let found = world::run(&candidate, self.evaluator, false).violation;
        let same = found.is_some_and(|violation| violation.rule == self.rule);
        if same {
            self.best = candidate;
        }
        same
    }

    fn simplify_world(&mut self) {
        let simpler: [fn(&mut Script); 3] = [
            |script| script.latency = LatencyProfile::Prompt,
            |script| script.workers = Workers::Honest,
            |script| script.streams = 1,
        ];
        for simplify in simpler {
            let mut candidate = self.best.clone();
            simplify(&mut candidate);
            if candidate != self.best {
                self.try_candidate(candidate);
            }
        }
    }

    /// Tries to remove each group of `size` consecutive actions. Returns true if one was removed.
    fn try_removing(&mut self, size: usize) -> bool {
        let mut shorter = false;
        let mut from = 0;
        while from < self.best.actions.len() {
            let mut candidate = self.best.clone();
            let to = (from + size).min(candidate.actions.len());
            candidate.actions.drain(from..to);
            if self.try_candidate(candidate) {
                shorter = true;
            } else {
                from += size;
            }
        }
        shorter
    }
}
