//! Incidents that the projection raises about the log. The projector is the only service that reads the entire log.

use std::time::Duration;

use contracts::{canonical::Digest, ids::WorkspaceId, record::Recorded};
use host::{
    health::Why,
    incident::{self, Incident, RaiseError},
    process::Host,
    write::WriteError,
};
use journal::chain;
use journal::{append::AppendError, history::LoadError, stored::Unreadable};

use super::Stored;
use crate::history::{Break, POISON};

const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Builds the incident for a message that this binary cannot decode. The other services raise the same incident.
pub fn unreadable(subject: &str, error: &Unreadable) -> Incident {
    let workspace = subject
        .split('.')
        .nth(1)
        .and_then(|token| token.parse().ok());
    Incident {
        workspace: workspace.unwrap_or_else(WorkspaceId::global),
        subject_id: Digest::of(subject.as_bytes()).to_string(),
        code: POISON,
        cause: chain(error),
        about: subject.to_owned(),
        event: None,
    }
}

/// Builds the incident for a history that breaks at an event.
pub fn broken(recorded: &Recorded, broken: &Break) -> Incident {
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

/// Stores an incident before the faulty event is skipped. Blocks while the broker is unreachable, since nothing
/// else could be read then either. A permanent failure to store the incident does not block the projection.
pub async fn raise(host: &Host, incident: &Incident) -> Stored {
    loop {
        let raised = incident::raise(host, incident).await;
        let Err(error) = raised else {
            host.health.ready("incidents");
            return Stored::Yes;
        };
        let reason = chain(&error);
        if !passes(&error) {
            tracing::error!(
                reason,
                about = incident.about,
                "failed to store an incident, giving up"
            );
            return Stored::Yes;
        }
        tracing::warn!(
            reason,
            about = incident.about,
            "failed to store an incident, will retry"
        );
        let why = Why::of("cannot store an incident: see the process logs");
        host.health.unready("incidents", why);
        tokio::select! {
            () = tokio::time::sleep(RETRY_AFTER) => {}
            () = host.shutdown.cancelled() => return Stored::Stopped,
        }
    }
}

fn passes(error: &RaiseError) -> bool {
    match error {
        RaiseError::Load(error) => matches!(error, LoadError::Unavailable(_)),
        RaiseError::Write(error) => matches!(
            error,
            WriteError::Conflict { .. } | WriteError::Append(AppendError::Unavailable { .. })
        ),
    }
}
