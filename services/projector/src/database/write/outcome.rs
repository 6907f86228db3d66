//! Records the events after which a publisher gets an outcome.

use contracts::{ids::PrincipalId, position::Position, record::RecordedEvent};

use super::{Write, WriteError, signed};

impl Write<'_> {
    pub async fn outcome(
        &mut self,
        publisher: &PrincipalId,
        position: Position,
        recorded: &RecordedEvent,
    ) -> Result<(), WriteError> {
        let execution = &recorded.subject.aggregate;
        sqlx::query("INSERT INTO outcomes VALUES (?, ?, ?, ?, ?, ?, ?, ?)")
            .bind(execution.workspace().as_str())
            .bind(publisher.as_str())
            .bind(position.stream.name())
            .bind(signed(position.sequence))
            .bind(execution.id())
            .bind(signed(recorded.version()))
            .bind(recorded.hash.bytes().as_slice())
            .bind(recorded.time().as_millis())
            .execute(&mut *self.transaction)
            .await?;
        Ok(())
    }
}
