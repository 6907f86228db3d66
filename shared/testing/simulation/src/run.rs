//! Runs many simulations, sequentially on each core, and aggregates the results.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
        mpsc,
    },
    thread,
    time::Duration,
};

use host::invariant;
use policy::verifier::PolicyEvaluator;
use serde_json::{Value, json};

use crate::{
    audit::{Rule, Violation},
    coverage::Coverage,
    generate, read_model,
    script::Script,
    shrink::shrink,
    world,
};

/// The simulations to run.
#[derive(Debug, Clone, Copy)]
pub struct SimulationBatch {
    pub from: u64,
    pub seeds: u64,
    pub threads: usize,
    /// The read model's rows are checked for every Nth seed. 0 disables the check.
    pub read_model_every: u64,
    /// Skips the seeds whose scripts lack an action with this verb.
    pub verb: Option<&'static str>,
}

#[derive(Debug, Default)]
pub struct Summary {
    pub simulations: u64,
    pub events: u64,
    pub coverage: Coverage,
    /// The failure with the lowest seed.
    pub failure: Option<Failure>,
}

/// A simulation that violated a rule.
#[derive(Debug)]
pub struct Failure {
    pub seed: u64,
    pub violation: Violation,
    pub script: Script,
}

/// Runs the simulations until one fails. Each thread calls `begin` first. `progress` receives the number of
/// finished simulations.
pub fn run(worlds: SimulationBatch, begin: &(impl Fn() + Sync), progress: impl Fn(u64)) -> Summary {
    world::prepare();
    let next = AtomicU64::new(0);
    let failed = AtomicBool::new(false);
    let evaluator = Arc::new(PolicyEvaluator::default());
    let (sender, receiver) = mpsc::channel();
    let mut summary = Summary::default();
    thread::scope(|scope| {
        for _ in 0..worlds.threads.max(1) {
            let (next, failed, sender) = (&next, &failed, sender.clone());
            let evaluator = Arc::clone(&evaluator);
            scope.spawn(move || {
                begin();
                while !failed.load(Ordering::Relaxed) {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    if number >= worlds.seeds {
                        return;
                    }
                    let Some(result) = run_seed(worlds, number, &evaluator) else {
                        continue;
                    };
                    if result.failure.is_some() {
                        failed.store(true, Ordering::Relaxed);
                    }
                    if sender.send(result).is_err() {
                        return;
                    }
                }
            });
        }
        drop(sender);
        for result in receiver {
            summary.simulations += 1;
            summary.events += result.events;
            summary.coverage.add(&result.coverage);
            if let Some(failure) = result.failure {
                let is_first = summary
                    .failure
                    .as_ref()
                    .is_none_or(|first| failure.seed < first.seed);
                if is_first {
                    summary.failure = Some(failure);
                }
            }
            progress(summary.simulations);
        }
    });
    summary
}

struct SeedResult {
    events: u64,
    coverage: Coverage,
    failure: Option<Failure>,
}

fn run_seed(
    worlds: SimulationBatch,
    number: u64,
    evaluator: &Arc<PolicyEvaluator>,
) -> Option<SeedResult> {
    let seed = worlds.from.wrapping_add(number);
    let script = generate::script(seed);
    let has_verb = |verb| {
        script
            .actions
            .iter()
            .any(|it| it.action.to_string().split(' ').next() == Some(verb))
    };
    if !worlds.verb.is_none_or(has_verb) {
        return None;
    }
    let outcome = world::run(&script, evaluator, false);
    let violation = outcome.violation.or_else(|| {
        let should_compare =
            worlds.read_model_every > 0 && seed.is_multiple_of(worlds.read_model_every);
        if !should_compare {
            return None;
        }
        let compared = read_model::check_blocking(&outcome.journal, seed);
        let detail = match invariant::take_first_on_this_thread() {
            Some(contained) => contained.to_string(),
            None => journal::format_error_chain(&compared.err()?),
        };
        Some(Violation {
            rule: Rule::ReadModel,
            execution: None,
            detail,
            at: outcome.journal.now(),
        })
    });
    Some(SeedResult {
        events: outcome.events,
        coverage: outcome.coverage,
        failure: violation.map(|violation| Failure {
            seed,
            violation,
            script,
        }),
    })
}

impl Summary {
    pub fn to_json(&self, elapsed: Duration) -> Value {
        json!({
            "worlds": self.simulations,
            "events": self.events,
            "seconds": elapsed.as_secs_f64(),
            "failure": self.failure.as_ref().map(|failure| json!({
                "seed": failure.seed,
                "rule": failure.violation.rule.to_string(),
                "violation": failure.violation.to_string(),
                "script": failure.script.to_string(),
            })),
            "coverage": self.coverage.to_json(),
        })
    }
}

impl Failure {
    /// Replaces the script with a shorter one that violates the same rule, if there is one.
    #[must_use]
    pub fn shrunk(self, evaluator: &Arc<PolicyEvaluator>) -> Self {
        let script = shrink(&self.script, self.violation.rule, evaluator);
        let rerun = world::run(&script, evaluator, false).violation;
        match rerun {
            Some(violation) => Self {
                violation,
                script,
                ..self
            },
            None => self,
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "seed {} failed: {}", self.seed, self.violation)?;
        writeln!(f, "\nshortest failing script found:\n\n{}", self.script)?;
        writeln!(
            f,
            "to reproduce:      cargo run --features failpoints --bin simulation -- --from {} --seeds 1\n\
             to print history:  cargo run --features failpoints --bin simulation -- tell <script file>",
            self.seed
        )
    }
}
