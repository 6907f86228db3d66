//! Incidents: failures that need an operator's attention. An incident is stored before the message that revealed it
//! is acknowledged.

use contracts::{
    events::{RULES_VERSION, host::IncidentRaised},
    ids::{EventId, WorkspaceId},
    record::Cause,
    subject::AggregateId,
};
use domain::incident::Incidents;
use journal::history::LoadError;
use telemetry::trace::event_span::Parent;

use crate::{
    process::Host,
    tracked::Tracked,
    write::{WriteError, Writer},
};

#[derive(Debug, thiserror::Error)]
pub enum RaiseError {
    #[error("cannot read existing incidents")]
    Load(#[from] LoadError),
    #[error("cannot store the incident")]
    Write(#[from] WriteError),
}

/// A failure and the aggregate or message that it concerns.
#[derive(Debug, Clone)]
pub struct Incident {
    pub workspace: WorkspaceId,
    /// The ID of the affected aggregate. Incidents about an execution use the execution's ID.
    pub subject_id: String,
    pub code: &'static str,
    pub cause: String,
    pub about: String,
    pub event: Option<EventId>,
}

/// Stores the incident unless an identical one is already open.
pub async fn raise(host: &Host, incident: &Incident) -> Result<(), RaiseError> {
    raise_unless(host, incident, |it| {
        it.has_open(incident.code, &incident.cause)
    })
    .await
}

/// Stores the incident unless `is_known` finds it among the existing ones.
pub async fn raise_unless(
    host: &Host,
    incident: &Incident,
    is_known: impl Fn(&Incidents) -> bool,
) -> Result<(), RaiseError> {
    let now = host.now();
    let aggregate = AggregateId::incident(incident.workspace.clone(), &incident.subject_id);
    let mut incidents = Tracked::<Incidents>::unloaded(host);
    loop {
        incidents.refresh(host, &aggregate, 0).await?;
        // Every retry detects the same failure, so avoid raising a duplicate incident.
        if is_known(&incidents.state) {
            return Ok(());
        }
        tracing::error!(
            code = incident.code,
            about = incident.about,
            cause = incident.cause,
            "incident"
        );
        let writer = Writer {
            host,
            aggregate: &aggregate,
            cause: &Cause {
                id: incident.event,
                ..Cause::default()
            },
            parent: Parent::Trace,
            now,
        };
        let event = IncidentRaised {
            code: incident.code.to_owned(),
            cause: incident.cause.clone(),
            about: incident.about.clone(),
            event_id: incident.event,
            service: host.service.to_string(),
            raised_at: now,
            rules: RULES_VERSION,
        };
        match incidents.append(&writer, event.into()).await {
            Ok(_) => {
                host.metrics.log.record_incident(incident.code);
                return Ok(());
            }
            Err(WriteError::Conflict { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
}
