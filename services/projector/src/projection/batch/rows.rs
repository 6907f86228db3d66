//! Writes the rows of the executions that a batch has changed.

use contracts::subject::AggregateId;
use domain::{catalogue::Catalogue, execution::Execution, record};
use futures::{StreamExt as _, TryStreamExt as _};
use host::invariant::contain_async;
use journal::Journal;
use masking::Secrets;

use super::{Violations, apply_event, note_violation, row};
use crate::{
    database::{
        messages::{self, MessageRef},
        rows::ExecutionRow,
        write::{Write, WriteError},
    },
    folds::{Fold, FoldState},
    history::HistoryBreak,
};

/// Writes the rows of all executions with events in the batch.
pub(super) async fn execution_rows(
    write: &mut Write<'_>,
    log: &dyn Journal,
    catalogue: &Catalogue,
    touched: &mut [(AggregateId, Fold)],
    violations: &mut Violations,
) -> Result<(), WriteError> {
    let mut rows = Vec::with_capacity(touched.len());
    let mut votes_changed = Vec::new();
    let mut skills = Vec::new();
    let mut effects = Vec::new();
    let mut search_rows = Vec::new();
    let mut audiences = Vec::new();
    for (aggregate, fold) in touched {
        let aggregate = &*aggregate;
        let collecting = async {
            let (row, is_intact) = match &fold.state {
                FoldState::Intact(_) => (row(fold, catalogue), true),
                FoldState::Corrupt => (
                    corrupt_execution_row(
                        log,
                        write.events_of(aggregate).await?,
                        &fold.collector.secrets,
                        catalogue,
                    )
                    .await?,
                    false,
                ),
            };
            let Some(mut row) = row else {
                return Ok(());
            };
            if !is_intact {
                fold.effects.close_all(row.record.updated_at);
                write.delete_record(aggregate).await?;
            }
            let head = fold.head_if_long();
            if head.is_some() || !row.approvals.is_empty() {
                fold.progress.annotate(&mut row.record);
                let summaries = fold.summaries(&row.record, catalogue);
                if let Some(summaries) = &summaries {
                    row.add_summaries(summaries);
                }
                if let Some(head) = head {
                    let views = (&row.record, summaries.as_ref());
                    write.record(aggregate, head, fold.sequence, views).await?;
                }
            }
            for (step, effect) in fold.effects.take_changes() {
                match effect {
                    Some(effect) => effects.push((aggregate, step, effect)),
                    None => write.delete_effect(aggregate, &step).await?,
                }
            }
            let members = fold.audience.take_changes(&row.approvals);
            audiences.extend(members.into_iter().map(|it| (aggregate, it)));
            let waiting = !row.approvals.is_empty();
            if waiting || fold.waiting {
                votes_changed.push(rows.len());
            }
            fold.waiting = waiting;
            let used = row.skills();
            if used != fold.skills {
                // The stored skills of a corrupt history are unknown, so always remove them.
                if !fold.skills.is_empty() || !is_intact {
                    write.delete_execution_skills(aggregate).await?;
                }
                skills.extend(used.iter().map(|skill| (aggregate, skill.clone())));
            }
            fold.skills = used;
            row.measures = fold.measures.by_name(row.record.mode);
            search_rows.extend(fold.search_terms.take_change().map(|it| (aggregate, it)));
            rows.push(row);
            Ok::<(), WriteError>(())
        };
        let collected = contain_async(collecting).await;
        note_violation(violations, aggregate, collected)?;
    }
    write.executions(&rows).await?;
    write.execution_skills(&skills).await?;
    write.effects(&effects).await?;
    write.audiences(&audiences).await?;
    write.search_terms(&search_rows).await?;
    for row in votes_changed
        .into_iter()
        .filter_map(|index| rows.get(index))
    {
        write.approvals(row).await?;
    }
    Ok(())
}

/// Builds the row of an execution from the intact prefix of its corrupt history. Returns `None` if the first event
/// is already invalid. The history may not fit in memory, so events are streamed, which requires two passes.
async fn corrupt_execution_row(
    log: &dyn Journal,
    events: Vec<MessageRef>,
    secrets: &Secrets,
    catalogue: &Catalogue,
) -> Result<Option<ExecutionRow>, WriteError> {
    let (count, broken) = count_intact_events(log, events.clone()).await?;
    let mut intact = Execution::NeverReceived;
    let mut stored = messages::load_gradually(log, events).take(count);
    while let Some(raw) = stored.try_next().await? {
        if let Ok(recorded) = raw.decode() {
            intact = intact.evolve(&recorded);
        }
    }
    Ok(intact.valid_state().map(|valid| {
        let row = ExecutionRow::of(valid, secrets, catalogue);
        match broken {
            None => row,
            Some(HistoryBreak {
                version, at, cause, ..
            }) => {
                let at = at.unwrap_or(row.record.updated_at);
                ExecutionRow {
                    record: record::corrupt_record(row.record, version, at, cause),
                    approvals: Vec::new(),
                    ..row
                }
            }
        }
    }))
}

/// Returns the number of intact events at the start of a history, and the integrity error that follows them, if
/// any.
async fn count_intact_events(
    log: &dyn Journal,
    events: Vec<MessageRef>,
) -> Result<(usize, Option<HistoryBreak>), WriteError> {
    let mut count = 0;
    let mut intact = Execution::NeverReceived;
    let mut stored = messages::load_gradually(log, events);
    while let Some(raw) = stored.try_next().await? {
        let expected_version = intact.head().map_or(1, |head| head.version + 1);
        let applied = match raw.decode() {
            Ok(recorded) => apply_event(intact, &recorded),
            Err(error) => (
                FoldState::Corrupt,
                Some(HistoryBreak::unreadable(expected_version, &error)),
            ),
        };
        match applied {
            (FoldState::Intact(state), _) => intact = state,
            (FoldState::Corrupt, broken) => return Ok((count, broken)),
        }
        count += 1;
    }
    Ok((count, None))
}
