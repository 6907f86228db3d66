//! Computes the budget usage that past steps would have under a simulated bundle.
//!
//! A monthly budget depends on all steps of that month. The steps are processed once, and the result is cached for
//! later pages of the same simulation.

use std::{collections::BTreeSet, sync::Arc};

use contracts::{
    bundle::{ALL_TOOLS, Bundle},
    canonical::Digest,
    ids::{SkillKey, WorkspaceId},
    problem::Problem,
    time::Timestamp,
};
use policy::{
    engine::Engine,
    limits::backtest::{PastStep, UsageByStep, required_time_range, simulate_usage},
    overlay::Overlay,
};

use super::{
    past_steps::{StepReader, creation_range},
    usage_cache::{CachedUsage, UsageCache},
};
use crate::{
    database::read::{executions::ExecutionFilter, verdicts::RecordedExecution},
    log,
    query_context::Api,
};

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
        established: BTreeSet<String>,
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
        let Some(from) = creation_times().min() else {
            return Ok(Self::NoBudgets);
        };
        let to = creation_times().fold(from, Ord::max);
        let Some(span) = required_time_range(bundle, from, to) else {
            return Ok(Self::NoBudgets);
        };
        if let Some(step_usage) = api.engines.budget_cache.get(hash, workspace, span) {
            return Ok(Self::Cached(step_usage));
        }
        let of = ExecutionFilter {
            created: creation_range(span),
            ..ExecutionFilter::all(workspace.clone())
        };
        let limits = bundle.limits.values().flat_map(|limit| &limit.of);
        let skills = limits.filter_map(|of| of.split('/').next()?.parse().ok());
        let mut skills: BTreeSet<SkillKey> = skills.collect();
        let catalogue = log::catalogue(&api.host).await?;
        let patterns = bundle.limits.values().flat_map(|limit| &limit.patterns);
        let named: BTreeSet<_> = patterns.filter_map(|it| it.split('/').next()).collect();
        let installed = catalogue.current_skills(workspace).map(|it| &it.pin.key);
        let matching =
            installed.filter(|it| named.contains(ALL_TOOLS) || named.contains(it.as_str()));
        skills.extend(matching.cloned());
        let mut reader = StepReader::new(api, overlay);
        let mut steps = Vec::new();
        for skill in skills {
            let of = ExecutionFilter {
                skill: Some(skill),
                ..of.clone()
            };
            let Some(found) = reader.read(&of, |_| true).await? else {
                return Ok(Self::TooMany);
            };
            steps.extend(found);
        }
        let active = catalogue
            .active_policy(workspace)
            .map(|it| &it.bundle.limits);
        let established = bundle
            .limits
            .iter()
            .filter(|(name, limit)| active.and_then(|it| it.get(*name)) == Some(limit));
        Ok(Self::Steps {
            established: established.map(|(name, _)| name.clone()).collect(),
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
                established,
            } => {
                let step_usage = Arc::new(simulate_usage(engine, steps, &established));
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
