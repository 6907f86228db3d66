//! The incidents raised for one aggregate. Incidents have their own event history, separate from that aggregate's.

use std::{collections::BTreeMap, sync::Arc};

use contracts::{
    event::Event,
    events::{RULES_VERSION, host::IncidentRaised, intake::IncidentResolved},
    facts::Actor,
    ids::IncidentId,
    record::{Head, RecordedEvent},
    time::Timestamp,
};

/// The incident code for a panic while an aggregate was processed.
pub const INVARIANT_VIOLATED: &str = "INVARIANT_VIOLATED";

/// The incident code for a rollback that left an effect in place.
pub const COMPENSATION_FAILED: &str = "COMPENSATION_FAILED";

/// The incident code for events that the broker has lost after they were backed up.
pub const EVENTS_LOST: &str = "EVENTS_LOST";

/// The incident code for the success of an attempt that an operator had resolved as not done.
pub const OUTCOME_CONTRADICTED: &str = "OUTCOME_CONTRADICTED";

/// The incident code for waiting calls that too few people can approve.
pub const NO_APPROVER: &str = "NO_APPROVER";

/// The incidents about one aggregate, keyed by the version of the event that raised each.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Incidents {
    pub head: Option<Head>,
    pub raised: BTreeMap<u64, Incident>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Incident {
    pub raised: Arc<IncidentRaised>,
    /// `None` while the incident is open.
    pub resolved: Option<Arc<IncidentResolved>>,
}

/// The rejection of a request for an unknown incident.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("incident `{0}` not found")]
pub struct NotFound(pub IncidentId);

impl Incidents {
    #[must_use]
    pub fn evolve(mut self, recorded: &RecordedEvent) -> Self {
        if let Event::IncidentRaised(raised) = &recorded.event {
            let incident = Incident {
                raised: Arc::clone(raised),
                resolved: None,
            };
            self.raised.insert(recorded.version(), incident);
        } else if let Event::IncidentResolved(resolved) = &recorded.event {
            let open = self.raised.values_mut().filter(|it| it.resolved.is_none());
            for incident in open.filter(|it| it.raised.code == resolved.code) {
                incident.resolved = Some(Arc::clone(resolved));
            }
        }
        self.head = Some(recorded.head());
        self
    }

    /// Returns whether an open incident has the same code and cause.
    pub fn has_open(&self, code: &str, cause: &str) -> bool {
        let mut open = self.raised.values().filter(|it| it.resolved.is_none());
        open.any(|it| it.raised.code == code && it.raised.cause == cause)
    }
}

/// Resolves an incident and all other open incidents with the same code. Appends nothing if it is already resolved.
pub fn resolve(
    incidents: &Incidents,
    id: &IncidentId,
    by: &Actor,
    reason: Option<&str>,
    now: Timestamp,
) -> Result<Vec<Event>, NotFound> {
    let incident = incidents.raised.get(&id.version);
    let incident = incident.ok_or_else(|| NotFound(id.clone()))?;
    if incident.resolved.is_some() {
        return Ok(Vec::new());
    }
    Ok(vec![
        IncidentResolved {
            code: incident.raised.code.clone(),
            by: by.clone(),
            reason: reason.map(str::to_owned),
            resolved_at: now,
            rules: RULES_VERSION,
        }
        .into(),
    ])
}

/// Returns the recommended action for an incident code.
pub fn advice(code: &str) -> &'static str {
    match code {
        "POISON_MESSAGE" => {
            "A message could not be processed and was set aside. Fix the cause, then resolve the incident \
             to reprocess it. A message that was not about an execution must be resent."
        }
        "AGGREGATE_CORRUPT" => {
            "The history is corrupt, so processing has stopped. Compare it with a backup, and check which \
             steps took effect before you resubmit the remaining ones."
        }
        COMPENSATION_FAILED => {
            "A rollback may have left an effect in place. Check the target system and run `execution \
             explain`, which lists the unfinished compensations and the commands to finish them. Then \
             resolve the incident; it does not close automatically."
        }
        OUTCOME_CONTRADICTED => {
            "A step took effect although it was resolved as not done. The execution may have repeated it, or \
             continued without it. Check the target system, reverse any extra effect, and resolve the incident."
        }
        INVARIANT_VIOLATED => {
            "A bug in the control plane stopped this work, and other work continues. Report the cause, upgrade, \
             and resolve the incident to resume an execution. Resend a failed request, or recreate a schedule."
        }
        EVENTS_LOST => {
            "The broker lost power, or started from an older copy of its disk. Check the target systems for calls \
             that ran in this period, because they can run again. Repeat any lost votes and changes to settings, \
             and resolve the incident."
        }
        NO_APPROVER => {
            "Calls are waiting, and too few people can approve them. Add a member to their team, or cancel the \
             calls, which `approvals --all` marks. Then resolve the incident."
        }
        "LOG_FORKED" => {
            "Two events occupy the same position in the log. Check whether a broker was restored from an \
             old backup, or whether a second broker is writing to the same log."
        }
        "SCHEDULE_REFUSED" => {
            "A schedule cannot submit its intent, and skips every run until you fix the cause. Give its owner \
             the missing grant, or recreate the schedule if the owner was revoked. Skipped runs \
             are not repeated: `execution list --schedule` shows which runs started. Then resolve the incident."
        }
        "SCHEDULE_MISSED" => {
            "Some scheduled runs never started. If the work is still needed, submit the intent once \
             manually. Then resolve the incident."
        }
        _ => "Check the log of the service that raised the incident.",
    }
}
