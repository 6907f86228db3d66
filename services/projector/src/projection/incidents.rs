//! Incidents that the projection raises about the log. The projector is the only service that reads the entire log.

use std::time::Duration;

use contracts::record::RecordedEvent;
use host::{
    health::UnreadyReason,
    incident::{self, Incident, RaiseError},
    process::Host,
    write::WriteError,
};
use journal::format_error_chain;
use journal::{append::AppendError, history::LoadError};

use super::StoreOutcome;
use crate::history::HistoryBreak;

const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Builds the incident for an event that makes its aggregate's history invalid.
pub fn break_incident(recorded: &RecordedEvent, broken: &HistoryBreak) -> Incident {
    let aggregate = &recorded.subject.aggregate;
    Incident {
        workspace: aggregate.workspace().clone(),
        subject_id: aggregate.id().to_owned(),
        code: broken.code,
        cause: broken.cause.clone(),
        about: aggregate.to_string(),
        event: Some(recorded.id()),
    }
}

/// Stores an incident before the invalid event is skipped. Retries while the broker is unreachable, since no other
/// events could be read then either. A permanent failure to store the incident is logged and does not block the
/// projection.
pub async fn raise(host: &Host, incident: &Incident) -> StoreOutcome {
    loop {
        let raised = incident::raise(host, incident).await;
        let Err(error) = raised else {
            host.health.ready("incidents");
            return StoreOutcome::Stored;
        };
        let reason = format_error_chain(&error);
        if !is_transient(&error) {
            tracing::error!(
                reason,
                about = incident.about,
                "failed to store an incident, giving up"
            );
            return StoreOutcome::Stored;
        }
        tracing::warn!(
            reason,
            about = incident.about,
            "failed to store an incident, will retry"
        );
        let unready_reason = UnreadyReason::new("cannot store an incident: see the process logs");
        host.health.unready("incidents", unready_reason);
        tokio::select! {
            () = tokio::time::sleep(RETRY_AFTER) => {}
            () = host.shutdown.cancelled() => return StoreOutcome::Stopped,
        }
    }
}

fn is_transient(error: &RaiseError) -> bool {
    match error {
        RaiseError::Load(error) => matches!(error, LoadError::Unavailable(_)),
        RaiseError::Write(error) => matches!(
            error,
            WriteError::Conflict { .. } | WriteError::Append(AppendError::Unavailable { .. })
        ),
    }
}
