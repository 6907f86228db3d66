//! The facts of a past execution, with the labels and visible inputs of a simulated bundle.

use std::collections::BTreeMap;

use contracts::{
    event::{Event, EventName},
    events::verifier::PlanVerified,
    facts::{Facts, StepFacts},
    ids::StepId,
    plan::Plan,
    record::RecordedEvent,
};
use policy::overlay::Overlay;
use serde_json::Value;

use super::latest_reevaluations;
use crate::database::read::verdicts::{EVENTS_WITH_INPUTS, REEVALUATION_EVENTS};

pub struct CandidateFacts {
    pub plan: Facts,
    /// The facts of the steps that were evaluated again, as of their latest verdict.
    pub reevaluated: BTreeMap<StepId, StepFacts>,
}

impl CandidateFacts {
    /// Returns the events that [`Self::derive`] needs.
    pub fn required_events(overlay: &Overlay) -> &'static [EventName] {
        if overlay.reads_inputs() {
            EVENTS_WITH_INPUTS
        } else {
            REEVALUATION_EVENTS
        }
    }

    pub fn recorded(events: &[RecordedEvent], verified: &PlanVerified) -> Self {
        let reevaluated = latest_reevaluations(events).into_iter();
        Self {
            plan: verified.facts.clone(),
            reevaluated: reevaluated
                .map(|(id, it)| (id.clone(), it.facts.clone()))
                .collect(),
        }
    }

    /// Returns `None` if the inputs of a step are needed but unreadable.
    pub fn derive(
        overlay: &Overlay,
        events: &[RecordedEvent],
        verified: &PlanVerified,
        plan: &Plan,
    ) -> Option<Self> {
        let proposals = events.iter().filter_map(|recorded| {
            let Event::StepProposed(proposed) = &recorded.event else {
                return None;
            };
            Some((recorded.version(), &proposed.inputs))
        });
        let proposals: BTreeMap<u64, &Value> = proposals.collect();
        let facts = overlay.apply_to_plan(verified.facts.clone(), plan);
        let mut reevaluated = BTreeMap::new();
        for (id, verdict) in latest_reevaluations(events) {
            let unneeded = (!overlay.reads_inputs()).then_some(&Value::Null);
            let inputs = unneeded.or_else(|| proposals.get(&verdict.answers).copied())?;
            let step = overlay.apply_to_step(verdict.facts.clone(), inputs, (plan, &facts));
            reevaluated.insert(id.clone(), step);
        }
        Some(Self {
            plan: facts,
            reevaluated,
        })
    }
}
