//! Intake commands that tests decide directly, and their arguments.

use contracts::events::intake::Resolution;
use domain::execution::intake::{
    self, Ballot, Decision, Report, ReportedFailure, ResolutionRequest,
};
use serde_json::{Value, json};

use super::{World, actor, ballot, token_hash};

pub type ReportedResult = Result<Value, ReportedFailure>;

pub fn report_for(step: &str, attempt: u32, result: ReportedResult) -> Report {
    Report {
        step: step.parse().unwrap(),
        token_hash: token_hash(step, attempt),
        by: actor("fulfilment"),
        result,
    }
}

/// A retryable failure without details.
pub fn reported_failure() -> ReportedFailure {
    ReportedFailure {
        code: None,
        message: None,
        retryable: true,
        may_have_been_done: false,
    }
}

pub fn resolution_request(step: &str, resolution: Resolution, by: &str) -> ResolutionRequest {
    ResolutionRequest {
        step: step.parse().unwrap(),
        run: None,
        resolution,
        output: (resolution == Resolution::Done).then(|| json!({ "value": 7 })),
        by: actor(by),
        reason: "it is in the books".to_owned(),
    }
}

impl World {
    /// Returns a ballot that includes the plan hash, if there is a plan.
    pub fn informed_ballot(&self, step: &str, by: &str) -> Ballot {
        Ballot {
            plan_hash: self.plan_hash(),
            ..ballot(step, by)
        }
    }

    pub fn correct(&self, ballot: &Ballot, inputs: &Value) -> Decision {
        let (state, catalogue) = (self.existing()?, &self.registry.catalogue);
        intake::correct(state, ballot, inputs, "too much", catalogue, self.time())
    }

    pub fn signal(&self, name: &str, data: Option<&Value>, by: &str) -> Decision {
        let name = name.parse().unwrap();
        intake::signal(self.existing()?, &name, data, &actor(by), self.time())
    }

    /// Decides a retry of the last run, confirming that the listed steps may be repeated.
    pub fn retry(&self, confirm: &[&str]) -> Decision {
        let confirm: Vec<_> = confirm.iter().map(|step| step.parse().unwrap()).collect();
        let (run, by) = (self.run_id().unwrap(), actor("ann"));
        intake::retry(self.execution(), run, &confirm, &by, None, self.time())
    }

    /// Decides a resolution and, if it is new, the resume that follows it.
    pub fn resolve_and_resume(&self, request: &ResolutionRequest) -> Decision {
        let now = self.time();
        let mut events = intake::resolve(self.existing()?, request, &self.registry.catalogue, now)?;
        if let Some(run) = self.run_id().filter(|_| !events.is_empty()) {
            let mut resolved = self.clone();
            resolved.store_all(events.clone());
            let (state, by, reason) = (resolved.execution(), &request.by, &request.reason);
            events.extend(intake::resume_after_resolution(
                state, run, by, reason, now,
            )?);
        }
        Ok(events)
    }

    /// Stores a report, and checks that repeating it changes nothing.
    #[track_caller]
    pub fn reported(mut self, step: &str, attempt: u32, result: ReportedResult) -> Self {
        let (report, now) = (report_for(step, attempt, result), self.time());
        let events = intake::report(self.execution(), &report, now).unwrap();
        assert_eq!(events.len(), 1);
        self.store_all(events);
        assert_eq!(
            intake::report(self.execution(), &report, now),
            Ok(Vec::new())
        );
        self
    }
}
