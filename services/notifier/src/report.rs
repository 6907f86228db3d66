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

/// Stores a destination status report. If the report responds to a `notice.set` or `notice.test` request, the
/// version argument identifies that request's event.
pub async fn store(
    host: &Host,
    workspace: &WorkspaceId,
    request_version: Option<u64>,
    cause: Option<EventId>,
    destinations: &[Destination],
) -> Result<(), ProcessingError> {
    let aggregate = AggregateId::notices(workspace.clone());
    let mut tracked = Tracked::<Notices>::unloaded(host);
    loop {
        tracked
            .refresh(host, &aggregate, request_version.unwrap_or(0))
            .await?;
        let now = tracked.decision_timestamp(host.now(), None);
        let event = notices::report(&tracked.state, request_version, destinations.to_vec(), now);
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
        match tracked.append(&writer, event).await {
            Ok(_) => return Ok(()),
            Err(WriteError::Conflict { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
}
