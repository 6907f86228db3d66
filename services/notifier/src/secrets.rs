//! Loads the secrets that a notification must not contain, and the task that they can come from.

use contracts::{event::Event, record::RecordedEvent, subject::AggregateId};
use domain::{catalogue::Catalogue, trace};
use host::process::Host;
use journal::history::{LoadError, ReadConsistency};
use masking::{SecretCollector, Secrets, TASK_EXECUTIONS_MAX};

/// Returns the secrets of a history, and those of the latest calls of its opened task. Also returns that task's events.
pub async fn load(
    host: &Host,
    history: &[RecordedEvent],
    catalogue: &Catalogue,
) -> Result<(Secrets, Vec<RecordedEvent>), LoadError> {
    let mut secrets = SecretCollector::of(history, catalogue).secrets;
    let task = history.first().and_then(|it| {
        Some((
            it.subject.aggregate.workspace(),
            trace::actor(&it.event)?.task?.id,
        ))
    });
    let Some((workspace, task)) = task else {
        return Ok((secrets, Vec::new()));
    };
    let events = intact_history(host, &AggregateId::task(workspace.clone(), task)).await?;
    let calls = events.iter().rev().filter_map(|it| {
        let Event::TaskCallRecorded(recorded) = &it.event else {
            return None;
        };
        Some(recorded.call.execution_id)
    });
    let executions: std::collections::BTreeSet<_> =
        calls.take(TASK_EXECUTIONS_MAX as usize).collect();
    for id in executions {
        let mut collector = SecretCollector::adding_to(secrets);
        for event in intact_history(host, &AggregateId::execution(workspace.clone(), id)).await? {
            collector.apply(&event, catalogue);
        }
        secrets = collector.secrets;
    }
    Ok((secrets, events))
}

/// Treats a corrupt history as empty, so that it does not block the notifications of other executions.
async fn intact_history(
    host: &Host,
    aggregate: &AggregateId,
) -> Result<Vec<RecordedEvent>, LoadError> {
    match host
        .journal
        .load(aggregate, ReadConsistency::Confirmed)
        .await
    {
        Err(LoadError::Corrupt { .. } | LoadError::Unreadable { .. } | LoadError::Erased(_)) => {
            Ok(Vec::new())
        }
        loaded => Ok(loaded?.into_iter().map(|(_, event)| event).collect()),
    }
}
