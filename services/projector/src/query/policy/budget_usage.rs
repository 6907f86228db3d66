//! Computes the budget usage that past steps would have under a simulated bundle.
//!
//! A monthly budget depends on all steps of that month. The steps are processed once, and the result is cached for
//! later pages of the same simulation.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use contracts::{
    bundle::Bundle,
    canonical::Digest,
    ids::{SkillKey, WorkspaceId},
    problem::{Code, Problem},
    record::RecordedEvent,
    time::Timestamp,
};
use journal::stored::Raw;
use policy::{
    engine::Engine,
    limits::backtest::{PastStep, UsageByStep, required_time_range, simulate_usage},
    overlay::Overlay,
};
use tokio::task::spawn_blocking;

use super::{
    candidate_facts::CandidateFacts, evaluated_at, last_verdict, latest_reevaluations,
    reevaluate::plan_of, step_start_times,
};
use crate::{
    api::Api,
    database::read::{
        executions::{ExecutionCursor, ExecutionFilter, TimeRange},
        verdicts::{EVENTS_WITHOUT_PLAN, RecordedExecution},
    },
    lock,
};

/// The maximum number of executions to process. The facts of each take a few kilobytes.
const EXECUTIONS_MAX: usize = 20_000;

/// The number of executions to read at a time.
const PAGE: u32 = 500;

/// How far before the start of a budget window to search for executions. An execution created earlier may still
/// have steps that count in the window.
const LOOKBACK_MS: i64 = 24 * 60 * 60 * 1000;

/// The cached result of the last simulation that had budgets.
#[derive(Default)]
pub struct UsageCache(Mutex<Option<CachedUsage>>);

#[derive(Clone)]
struct CachedUsage {
    bundle: Digest,
    workspace: WorkspaceId,
    span: (Timestamp, Timestamp),
    usage: Arc<UsageByStep>,
}

/// The budget data available to a simulation.
pub enum BudgetData {
    /// The bundle has no budgets.
    NoBudgets,
    Cached(Arc<UsageByStep>),
    /// The steps that still need to be processed.
    Steps {
        workspace: WorkspaceId,
        span: (Timestamp, Timestamp),
        steps: Vec<PastStep>,
    },
    TooMany,
}

impl BudgetData {
    /// Reads the data needed to compute budget usage for the steps of these executions.
    pub async fn load(
        api: &Api,
        hash: Digest,
        (bundle, overlay): (&Bundle, &Arc<Overlay>),
        workspace: &WorkspaceId,
        executions: &[RecordedExecution],
    ) -> Result<Self, Problem> {
        let creation_times = || executions.iter().map(|it| it.cursor.at);
        let (Some(from), Some(to)) = (creation_times().min(), creation_times().max()) else {
            return Ok(Self::NoBudgets);
        };
        let Some(span) = required_time_range(bundle, from, to) else {
            return Ok(Self::NoBudgets);
        };
        if let Some(step_usage) = api.engines.budget_cache.get(hash, workspace, span) {
            return Ok(Self::Cached(step_usage));
        }
        let (begin, end) = span;
        let of = ExecutionFilter {
            created: TimeRange {
                from: Some(Timestamp::from_millis(begin.as_millis() - LOOKBACK_MS)),
                to: Some(end),
            },
            ..ExecutionFilter::all(workspace.clone())
        };
        let limits = bundle.limits.values().flat_map(|limit| &limit.of);
        let skills = limits.filter_map(|of| of.split('/').next()?.parse().ok());
        let skills: BTreeSet<SkillKey> = skills.collect();
        let (mut steps, mut seen) = (Vec::new(), BTreeSet::new());
        let events = if overlay.is_empty() {
            EVENTS_WITHOUT_PLAN
        } else {
            CandidateFacts::required_events(overlay)
        };
        for skill in skills {
            let of = ExecutionFilter {
                skill: Some(skill),
                ..of.clone()
            };
            let mut after: Option<ExecutionCursor> = None;
            loop {
                let found = api.reader.verdicts(events, &of, after, PAGE).await?;
                after = found.executions.last().map(|last| last.cursor);
                // Skip duplicates, because an execution that uses several of the skills is returned once for each.
                let new = found.executions.into_iter();
                let new: Vec<_> = new.filter(|it| seen.insert(it.cursor.id)).collect();
                if seen.len() > EXECUTIONS_MAX {
                    return Ok(Self::TooMany);
                }
                let overlay = Arc::clone(overlay);
                let read = spawn_blocking(move || {
                    new.iter()
                        .flat_map(|it| steps_of(it, &overlay))
                        .collect::<Vec<_>>()
                });
                steps.extend(read.await.map_err(|_| Problem::of(Code::Internal))?);
                if !found.more {
                    break;
                }
            }
        }
        Ok(Self::Steps {
            workspace: of.workspace,
            span,
            steps,
        })
    }

    /// Returns the budget usage, computing it if it is not cached. Returns `None` if there are too many executions.
    pub fn usage(
        self,
        engine: &Engine,
        hash: Digest,
        cached: &UsageCache,
    ) -> Option<Arc<UsageByStep>> {
        match self {
            Self::NoBudgets => Some(Arc::default()),
            Self::Cached(step_usage) => Some(step_usage),
            Self::Steps {
                workspace,
                span,
                steps,
            } => {
                let step_usage = Arc::new(simulate_usage(engine, steps));
                cached.store(CachedUsage {
                    bundle: hash,
                    workspace,
                    span,
                    usage: Arc::clone(&step_usage),
                });
                Some(step_usage)
            }
            Self::TooMany => None,
        }
    }
}

impl UsageCache {
    fn get(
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

    fn store(&self, entry: CachedUsage) {
        *lock(&self.0) = Some(entry);
    }
}

/// Returns the steps of an execution, each with its latest verdict.
fn steps_of(execution: &RecordedExecution, overlay: &Overlay) -> Vec<PastStep> {
    let events: Vec<RecordedEvent> = execution.events.iter().flat_map(Raw::decode).collect();
    let Some(verified) = last_verdict(&events) else {
        return Vec::new();
    };
    let (reevaluated, started) = (latest_reevaluations(&events), step_start_times(&events));
    let derived = plan_of(&events, verified)
        .and_then(|plan| CandidateFacts::derive(overlay, &events, verified, plan));
    let candidate = derived.unwrap_or_else(|| CandidateFacts::recorded(&events, verified));
    let plan = Arc::new(candidate.plan);
    let steps = plan.steps.iter().filter_map(|(id, facts)| {
        let first = verified.steps.get(id)?;
        let (facts, at, recorded) = match candidate.reevaluated.get(id).zip(reevaluated.get(id)) {
            Some((facts, verdict)) => (facts, verdict.judged_at, &verdict.verdict),
            None => (facts, verified.verified_at, first),
        };
        let start = started.get(id).copied();
        Some(PastStep {
            execution: execution.cursor.id,
            id: id.clone(),
            plan: Arc::clone(&plan),
            facts: facts.clone(),
            at: evaluated_at(facts, at, start),
            recorded_verdict: recorded.verdict,
            has_started: start.is_some(),
            reserved_budgets: reevaluated
                .get(id)
                .map(|it| it.counts.clone())
                .unwrap_or_default(),
        })
    });
    steps.collect()
}
