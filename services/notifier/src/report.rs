//! Records destination status as events in the workspaces that use the destinations.

use contracts::{
    event::Event,
    ids::{EventId, WorkspaceId},
    notice::Destination,
    record::Cause,
    subject::AggregateId,
};
use domain::notices::{self, Notices};
use host::{
    process::Host,
    processing_error::ProcessingError,
    tracked::Tracked,
    write::{WriteError, Writer},
};
use telemetry::trace::event_span::Parent;

/// Stores a status report. `answers` is the version of the request that it responds to, if any.
pub async fn store(
    host: &Host,
    workspace: &WorkspaceId,
    answers: Option<u64>,
    cause: Option<EventId>,
    destinations: &[Destination],
) -> Result<(), ProcessingError> {
    let aggregate = AggregateId::notices(workspace.clone());
    let mut known = Tracked::<Notices>::unloaded(host);
    loop {
        known
            .refresh(host, &aggregate, answers.unwrap_or(0))
            .await?;
        let now = known.decision_timestamp(host.now(), None);
        let event = notices::report(&known.state, answers, destinations.to_vec(), now);
        let Some(event): Option<Event> = event else {
            return Ok(());
        };
        let writer = Writer {
            host,
            aggregate: &aggregate,
            cause: &Cause {
                id: cause,
                ..Cause::default()
            },
            parent: Parent::Trace,
            now,
        };
        match known.append(&writer, event).await {
            Ok(_) => return Ok(()),
            Err(WriteError::Conflict { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
}
