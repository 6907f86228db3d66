//! Incidents: failures that need an operator's attention. An incident is stored before the message that revealed it
//! is acknowledged.

use std::{sync::Arc, time::Duration};

use contracts::{
    canonical::Digest,
    event::Service,
    events::{RULES_VERSION, host::IncidentRaised},
    ids::{EventId, ExecutionId, WorkspaceId},
    record::Cause,
    subject::AggregateId,
};
use domain::incident::Incidents;
use journal::{format_error_chain, history::LoadError, stored::Unreadable};
use telemetry::trace::event_span::Parent;

use crate::{
    aggregate::load_confirmed,
    invariant::{self, Violation},
    process::Host,
    tracked::Tracked,
    write::{WriteError, Writer},
};

pub const FORKED: &str = "LOG_FORKED";

/// The incident code for a message that cannot be read.
pub const POISON: &str = "POISON_MESSAGE";

const RETRY_AFTER: Duration = Duration::from_secs(10);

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

impl Incident {
    /// Builds the incident for a message that this binary cannot decode. It is identical in every service.
    pub fn of_unreadable(subject: &str, error: &Unreadable) -> Self {
        let workspace = subject
            .split('.')
            .nth(1)
            .and_then(|token| token.parse().ok());
        Self {
            workspace: workspace.unwrap_or_else(WorkspaceId::global),
            subject_id: Digest::of(subject.as_bytes()).to_string(),
            code: POISON,
            cause: format_error_chain(error),
            about: subject.to_owned(),
            event: None,
        }
    }

    /// Builds the incident for an invariant that was violated while `aggregate` was processed.
    pub fn of_violation(aggregate: &AggregateId, violation: &Violation) -> Self {
        Self {
            workspace: aggregate.workspace().clone(),
            subject_id: aggregate.id().to_owned(),
            code: invariant::CODE,
            cause: violation.to_string(),
            about: aggregate.to_string(),
            event: None,
        }
    }

    /// Builds the incident for an invariant that was violated in a request. It is about the operation, unless the
    /// request specifies an execution.
    pub fn of_violation_in_request(
        workspace: &WorkspaceId,
        operation: &str,
        execution: Option<ExecutionId>,
        violation: &Violation,
    ) -> Self {
        if let Some(id) = execution {
            return Self::of_violation(&AggregateId::execution(workspace.clone(), id), violation);
        }
        Self {
            workspace: workspace.clone(),
            subject_id: Digest::of(operation.as_bytes()).to_string(),
            code: invariant::CODE,
            cause: violation.to_string(),
            about: operation.to_owned(),
            event: None,
        }
    }
}

/// Runs work on an aggregate for a caller that has no message to settle. A panic raises an incident.
pub fn guard<T>(
    host: &Host,
    aggregate: &AggregateId,
    work: impl Future<Output = T>,
) -> impl Future<Output = Result<T, Violation>> {
    // This is outside the `async` block, which would otherwise be as large as `work`.
    let work = invariant::contain_async(work);
    async move {
        let violation = match work.await {
            Ok(result) => return Ok(result),
            Err(violation) => violation,
        };
        raise_or_log(host, &Incident::of_violation(aggregate, &violation)).await;
        Err(violation)
    }
}

/// Like [`raise`], for a caller that cannot retry. The next occurrence of the failure raises the incident again.
pub async fn raise_or_log(host: &Host, incident: &Incident) {
    // Boxed, so that this rare path does not enlarge the future of every request.
    if let Err(error) = Box::pin(raise(host, incident)).await {
        tracing::error!(
            reason = format_error_chain(&error),
            "cannot raise an incident"
        );
    }
}

/// Raises an incident for each event that this process's catalog skips. The projection cannot be relied on for this,
/// because it may have read the event before the payload was lost.
pub async fn report_catalogue_losses(host: Arc<Host>) {
    let reporting = Box::pin(raise_losses(&host));
    host.shutdown.run_until_cancelled(reporting).await;
}

async fn raise_losses(host: &Host) {
    let mut losses = host.catalogue.losses();
    let mut reported = 0;
    loop {
        let next = losses.borrow_and_update().get(reported).cloned();
        let Some(incident) = next else {
            if losses.changed().await.is_err() {
                return;
            }
            continue;
        };
        // Every start finds the same loss, which must not reopen a resolved incident.
        match raise_unless(host, &incident, |it| !it.raised.is_empty()).await {
            Ok(()) => reported += 1,
            Err(error) => {
                let reason = format_error_chain(&error);
                tracing::warn!(reason, "failed to store an incident, will retry");
                tokio::time::sleep(RETRY_AFTER).await;
            }
        }
    }
}

/// Returns whether a violated invariant keeps the verifier or the executor from processing an aggregate.
pub async fn is_halted(host: &Host, aggregate: &AggregateId) -> Result<bool, LoadError> {
    let id = AggregateId::incident(aggregate.workspace().clone(), aggregate.id());
    let incidents: Incidents = load_confirmed(host.journal.as_ref(), &id).await?;
    let deciders = [Service::Verifier.as_str(), Service::Executor.as_str()];
    let mut open = incidents.raised.values().filter(|it| it.resolved.is_none());
    Ok(open.any(|it| {
        it.raised.code == invariant::CODE && deciders.contains(&it.raised.service.as_str())
    }))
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
