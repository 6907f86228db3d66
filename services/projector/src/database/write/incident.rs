//! Incident rows. Incident events arrive in version order, so each one updates only its own rows.

use contracts::{event::Event, ids::EventId, record::RecordedEvent};

use super::{Write, WriteError, signed};

impl Write<'_> {
    /// Stores an incident or its resolution.
    pub async fn incident(&mut self, recorded: &RecordedEvent) -> Result<(), WriteError> {
        let aggregate = &recorded.subject.aggregate;
        let query = if let Event::IncidentRaised(raised) = &recorded.event {
            // If a version was written twice, the first event wins. The duplicate is reported as a separate
            // incident.
            sqlx::query(
                "INSERT INTO incidents (workspace, subject, version, code, cause, about, event, \
                 service, raised_at) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT DO NOTHING",
            )
            .bind(aggregate.workspace().as_str())
            .bind(aggregate.id())
            .bind(signed(recorded.version()))
            .bind(&raised.code)
            .bind(&raised.cause)
            .bind(&raised.about)
            .bind(raised.event_id.as_ref().map(EventId::to_string))
            .bind(&raised.service)
            .bind(raised.raised_at.as_millis())
        } else if let Event::IncidentResolved(resolved) = &recorded.event {
            sqlx::query(
                "UPDATE incidents SET resolved_at = ?, resolved_by = ?, reason = ? \
                 WHERE workspace = ? AND subject = ? AND code = ? AND version < ? \
                 AND resolved_at IS NULL",
            )
            .bind(resolved.resolved_at.as_millis())
            .bind(resolved.by.id.as_str())
            .bind(&resolved.reason)
            .bind(aggregate.workspace().as_str())
            .bind(aggregate.id())
            .bind(&resolved.code)
            .bind(signed(recorded.version()))
        } else {
            return Ok(());
        };
        query.execute(&mut *self.transaction).await?;
        Ok(())
    }
}
