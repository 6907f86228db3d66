//! Reads the past steps that a simulated verdict depends on, with the labels and inputs of the simulated bundle.

use std::{collections::BTreeSet, sync::Arc};

use contracts::{
    ids::ExecutionId,
    problem::{Code, Problem},
    record::RecordedEvent,
    time::Timestamp,
};
use host::invariant;
use journal::stored::Raw;
use policy::{limits::backtest::PastStep, overlay::Overlay};

use super::{
    candidate_facts::CandidateFacts, evaluated_at, last_verdict, latest_reevaluations,
    reevaluate::plan_of, step_start_times,
};
use crate::{
    database::read::{
        executions::{ExecutionFilter, TimeRange},
        verdicts::{EVENTS_WITHOUT_PLAN, RecordedExecution},
    },
    query_context::Api,
};

/// The maximum number of executions that one reader processes. The facts of each take a few kilobytes.
const EXECUTIONS_MAX: usize = 20_000;

/// The number of executions to read at a time.
const PAGE: u32 = 500;

/// How long after its creation an execution is assumed to start steps.
const LOOKBACK_MS: i64 = 24 * 60 * 60 * 1000;

/// Returns the creation times of the executions that may have started steps between two times.
pub fn creation_range((from, to): (Timestamp, Timestamp)) -> TimeRange {
    TimeRange {
        from: Some(Timestamp::from_millis(from.as_millis() - LOOKBACK_MS)),
        to: Some(to),
    }
}

pub struct StepReader<'a> {
    api: &'a Api,
    overlay: &'a Arc<Overlay>,
    seen: BTreeSet<ExecutionId>,
}

impl<'a> StepReader<'a> {
    pub const fn new(api: &'a Api, overlay: &'a Arc<Overlay>) -> Self {
        Self {
            api,
            overlay,
            seen: BTreeSet::new(),
        }
    }

    /// Returns the wanted steps of the matching executions that this reader has not returned before, or `None` if
    /// there are too many executions.
    pub async fn read(
        &mut self,
        filter: &ExecutionFilter,
        is_wanted: fn(&PastStep) -> bool,
    ) -> Result<Option<Vec<PastStep>>, Problem> {
        let events = if self.overlay.is_empty() {
            EVENTS_WITHOUT_PLAN
        } else {
            CandidateFacts::required_events(self.overlay)
        };
        let mut steps = Vec::new();
        let mut after = None;
        loop {
            let mut found = self
                .api
                .reader
                .verdicts(events, filter, after, PAGE)
                .await?;
            after = found.executions.last().map(|last| last.cursor);
            found.executions.retain(|it| self.seen.insert(it.cursor.id));
            if self.seen.len() > EXECUTIONS_MAX {
                return Ok(None);
            }
            let overlay = Arc::clone(self.overlay);
            let read = invariant::run_blocking(move || {
                let all = found
                    .executions
                    .iter()
                    .flat_map(|it| steps_of(it, &overlay));
                all.filter(is_wanted).collect::<Vec<_>>()
            });
            steps.extend(read.await.map_err(|_| Problem::of(Code::Internal))?);
            if !found.more {
                return Ok(Some(steps));
            }
        }
    }
}

/// Returns the steps of an execution, each with its latest verdict.
fn steps_of(execution: &RecordedExecution, overlay: &Overlay) -> Vec<PastStep> {
    let events: Vec<RecordedEvent> = execution.events.iter().flat_map(Raw::decode).collect();
    let Some(verified) = last_verdict(&events) else {
        return Vec::new();
    };
    let reevaluated = latest_reevaluations(&events);
    let started = step_start_times(&events);
    let derived = plan_of(&events, verified)
        .and_then(|plan| CandidateFacts::derive(overlay, &events, verified, plan));
    let candidate = derived.unwrap_or_else(|| CandidateFacts::recorded(&events, verified));
    let plan = Arc::new(candidate.plan);
    let items = candidate
        .reevaluated
        .iter()
        .filter(|(id, _)| !plan.steps.contains_key(*id));
    let calls = plan.steps.iter().chain(items);
    let steps = calls.filter_map(|(id, facts)| {
        let first = verified.step(id)?;
        let (facts, at, recorded) = match candidate.reevaluated.get(id).zip(reevaluated.get(id)) {
            Some((facts, verdict)) if facts.batch.is_none() => {
                (facts, verdict.judged_at, &verdict.verdict)
            }
            Some(_) | None => (facts, verified.verified_at, first),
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
