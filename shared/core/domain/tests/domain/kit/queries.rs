//! Read access to the state, the log and the record of a [`World`].

use contracts::{
    canonical::Digest,
    event::Event,
    ids::{PlanId, RunId},
    operations::execution::{ExecutionRecord, StepSummary},
    plan::Plan,
    time::Timestamp,
};
use domain::execution::{
    ExecutionState, Step,
    intake::{self, Rejection},
};
use serde::de::DeserializeOwned;
use uuid::Uuid;

use super::{World, at, execution_id};

/// Returns the payload of an event, and checks that the event has the payload's type.
#[track_caller]
pub fn payload<T: Clone + DeserializeOwned + Into<Event>>(event: &Event) -> T {
    let payload: T = serde_json::from_value(event.to_json().unwrap())
        .unwrap_or_else(|error| panic!("unexpected event {event:?}: {error}"));
    assert_eq!(&payload.clone().into(), event);
    payload
}

impl World {
    pub fn time(&self) -> Timestamp {
        at(self.now)
    }

    pub fn existing(&self) -> Result<&ExecutionState, Rejection> {
        intake::require_existing(&self.state, execution_id())
    }

    pub fn run_id(&self) -> Option<RunId> {
        self.state.valid_state()?.run_id()
    }

    pub fn plan(&self) -> &Plan {
        &self.execution().compiled().expect("there is a plan").plan
    }

    /// Returns the nil ID if there is no plan.
    pub fn plan_id(&self) -> PlanId {
        let compiled = self.state.valid_state().and_then(|state| state.compiled());
        compiled.map_or(PlanId::of(Uuid::nil()), |compiled| compiled.plan_id)
    }

    pub fn plan_hash(&self) -> Option<Digest> {
        Some(self.state.valid_state()?.compiled()?.deterministic_hash)
    }

    pub fn find_step(&self, id: &str) -> Option<&Step> {
        self.state.valid_state()?.steps()?.get(&id.parse().unwrap())
    }

    pub fn events(&self) -> impl DoubleEndedIterator<Item = &Event> {
        self.log.iter().map(|recorded| &recorded.event)
    }

    /// Returns the payload of the last event, which must have this type.
    #[track_caller]
    pub fn last<T: Clone + DeserializeOwned + Into<Event>>(&self) -> T {
        payload(&self.log.last().expect("the log is not empty").event)
    }

    pub fn record(&self) -> ExecutionRecord {
        domain::record::record(self.execution())
    }

    /// Returns a step as the record shows it.
    pub fn summary(&self, id: &str) -> StepSummary {
        let steps = self.record().steps.unwrap();
        steps.into_iter().find(|it| it.id.as_str() == id).unwrap()
    }

    pub fn failure_message(&self) -> String {
        let failure = self.record().failure;
        failure.and_then(|it| it.message).unwrap_or_default()
    }
}
