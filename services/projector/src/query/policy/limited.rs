//! Computes the budget usage that past steps would have under a simulated bundle.
//!
//! A monthly budget depends on all steps of that month. The steps are processed once, and the result is cached for
//! later pages of the same simulation.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, PoisonError},
};

use contracts::{
    bundle::Bundle,
    canonical::Digest,
    ids::{SkillKey, WorkspaceId},
    problem::{Code, Problem},
    record::Recorded,
    time::Timestamp,
};
use journal::stored::Raw;
use policy::{
    engine::Engine,
    limits::past::{PastStep, Standings, span, standings},
};
use tokio::task::spawn_blocking;

use super::{evaluated_at, last_verdict, second_verdicts, starts};
use crate::{
    api::{Api, unreadable},
    database::read::{
        executions::{Place, Span, Wanted},
        verdicts::{OnRecord, RAN},
    },
};

/// The maximum number of executions to process. The facts of each take a few kilobytes.
const EXECUTIONS_MAX: usize = 20_000;

/// The number of executions to read at a time.
const PAGE: u32 = 500;

/// How long before a budget window an execution may have been created for its steps to still count in that window.
const WAITED_MS: i64 = 24 * 60 * 60 * 1000;

/// The cached result of the last simulation that had budgets.
#[derive(Default)]
pub struct Kept(Mutex<Option<Walked>>);

#[derive(Clone)]
struct Walked {
    bundle: Digest,
    workspace: WorkspaceId,
    span: (Timestamp, Timestamp),
    standings: Arc<Standings>,
}

/// The budget data available to a simulation.
pub enum Limited {
    /// The bundle has no budgets.
    Nothing,
    Known(Arc<Standings>),
    /// The steps that still need to be processed.
    Steps {
        workspace: WorkspaceId,
        span: (Timestamp, Timestamp),
        steps: Vec<PastStep>,
    },
    TooMany,
}

impl Limited {
    /// Reads the data needed to compute budget usage for the steps of these executions.
    pub async fn of(
        api: &Api,
        hash: Digest,
        bundle: &Bundle,
        workspace: &WorkspaceId,
        executions: &[OnRecord],
    ) -> Result<Self, Problem> {
        let places = || executions.iter().map(|it| it.place.at);
        let (Some(from), Some(to)) = (places().min(), places().max()) else {
            return Ok(Self::Nothing);
        };
        let Some(span) = span(bundle, from, to) else {
            return Ok(Self::Nothing);
        };
        if let Some(standings) = api.engines.limits.get(hash, workspace, span) {
            return Ok(Self::Known(standings));
        }
        let (begin, end) = span;
        let of = Wanted {
            created: Span {
                from: Some(Timestamp::from_millis(begin.as_millis() - WAITED_MS)),
                to: Some(end),
            },
            ..Wanted::all(workspace.clone())
        };
        let limits = bundle.limits.values().flat_map(|limit| &limit.of);
        let skills = limits.filter_map(|of| of.split('/').next()?.parse().ok());
        let skills: BTreeSet<SkillKey> = skills.collect();
        let (mut steps, mut seen) = (Vec::new(), BTreeSet::new());
        for skill in skills {
            let of = Wanted {
                skill: Some(skill),
                ..of.clone()
            };
            let mut after: Option<Place> = None;
            loop {
                let found = api.reader.verdicts(RAN, &of, after, PAGE).await;
                let found = found.map_err(|error| unreadable(&error))?;
                after = found.executions.last().map(|last| last.place);
                // An execution may use several of the skills.
                let new = found.executions.into_iter();
                let new: Vec<_> = new.filter(|it| seen.insert(it.place.id)).collect();
                if seen.len() > EXECUTIONS_MAX {
                    return Ok(Self::TooMany);
                }
                let read =
                    spawn_blocking(move || new.iter().flat_map(steps_of).collect::<Vec<_>>());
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
    pub fn standings(self, engine: &Engine, hash: Digest, kept: &Kept) -> Option<Arc<Standings>> {
        match self {
            Self::Nothing => Some(Arc::default()),
            Self::Known(standings) => Some(standings),
            Self::Steps {
                workspace,
                span,
                steps,
            } => {
                let standings = Arc::new(standings(engine, steps));
                kept.keep(Walked {
                    bundle: hash,
                    workspace,
                    span,
                    standings: Arc::clone(&standings),
                });
                Some(standings)
            }
            Self::TooMany => None,
        }
    }
}

impl Kept {
    fn get(
        &self,
        hash: Digest,
        workspace: &WorkspaceId,
        (from, to): (Timestamp, Timestamp),
    ) -> Option<Arc<Standings>> {
        let kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let kept = kept.as_ref()?;
        let is_same = kept.bundle == hash && kept.workspace == *workspace;
        let is_within = kept.span.0 <= from && to <= kept.span.1;
        (is_same && is_within).then(|| Arc::clone(&kept.standings))
    }

    fn keep(&self, walked: Walked) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(walked);
    }
}

/// Returns the steps of an execution, each with its latest verdict.
fn steps_of(execution: &OnRecord) -> Vec<PastStep> {
    let events: Vec<Recorded> = execution.events.iter().flat_map(Raw::decode).collect();
    let Some(verified) = last_verdict(&events) else {
        return Vec::new();
    };
    let (second, started) = (second_verdicts(&events), starts(&events));
    let plan = Arc::new(verified.facts.clone());
    let steps = verified.facts.steps.iter().filter_map(|(id, facts)| {
        let first = verified.steps.get(id)?;
        let (facts, at, was) = match second.get(id) {
            Some(second) => (&second.facts, second.judged_at, &second.verdict),
            None => (facts, verified.verified_at, first),
        };
        let start = started.get(id).copied();
        Some(PastStep {
            execution: execution.place.id,
            id: id.clone(),
            plan: Arc::clone(&plan),
            facts: facts.clone(),
            at: evaluated_at(facts, at, start),
            was: was.verdict,
            has_started: start.is_some(),
            counted: second
                .get(id)
                .map(|it| it.counts.clone())
                .unwrap_or_default(),
        })
    });
    steps.collect()
}
