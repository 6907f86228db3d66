//! The incidents about one aggregate, which have a history of their own beside it.

use std::{collections::BTreeMap, sync::Arc};

use contracts::{
    event::Event,
    events::{RULES, host::IncidentRaised, intake::IncidentResolved},
    facts::Actor,
    ids::IncidentId,
    record::{Head, Recorded},
    time::Timestamp,
};

/// The code of an incident about a rollback that left an effect in place.
pub const COMPENSATION_FAILED: &str = "COMPENSATION_FAILED";

/// The incidents about one aggregate, by the version of the event that raised each.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Incidents {
    pub head: Option<Head>,
    pub raised: BTreeMap<u64, Incident>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Incident {
    pub raised: Arc<IncidentRaised>,
    /// Absent as long as the incident is open.
    pub resolved: Option<Arc<IncidentResolved>>,
}

/// The reason why a request is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("there is no incident `{0}`")]
pub struct NotFound(pub IncidentId);

impl Incidents {
    #[must_use]
    pub fn evolve(mut self, recorded: &Recorded) -> Self {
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

    /// True if the same fault is known and not resolved.
    pub fn has_open(&self, code: &str, cause: &str) -> bool {
        let mut open = self.raised.values().filter(|it| it.resolved.is_none());
        open.any(|it| it.raised.code == code && it.raised.cause == cause)
    }
}

/// Resolves an incident, and every open one with the same code. Appends nothing if it is resolved
/// already.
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
            rules: RULES,
        }
        .into(),
    ])
}

/// What to do about an incident with this code.
pub fn advice(code: &str) -> &'static str {
    match code {
        "POISON_MESSAGE" => {
            "A message could not be handled and was set aside. Remove the cause, and resolve the \
             incident to have it looked at again; what was not about an execution has to be sent again."
        }
        "AGGREGATE_CORRUPT" => {
            "The history does not hold together, so nothing more is done with it. Compare it with a \
             backup, and check which steps took effect before you submit the missing ones."
        }
        COMPENSATION_FAILED => {
            "A rollback may have left an effect in place. Check the target system, and follow `execution explain`, \
             which lists the unfinished compensations with their commands. Then resolve the incident, which does \
             not close automatically."
        }
        "LOG_FORKED" => {
            "Two events stand in one place. Look for a broker that was restored from an old copy, or \
             for a second one that writes the same log."
        }
        "SCHEDULE_REFUSED" => {
            "Nothing was submitted for a schedule. Give its owner the missing grant, or have somebody else \
             create the schedule anew; then resolve the incident."
        }
        "SCHEDULE_MISSED" => {
            "Runs of a schedule never began. Submit their intent once by hand if it is still wanted, and \
             resolve the incident."
        }
        _ => "Look for the cause in the log of the service that raised it.",
    }
}
