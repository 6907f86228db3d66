//! Loads the histories of individual executions directly from the log.

use std::sync::Arc;

use auth::principals::Principal;
use contracts::{
    ids::{ExecutionId, WorkspaceId},
    position::{Position, Positions, StreamId},
    problem::{Code, Problem},
    record::RecordedEvent,
    subject::AggregateId,
};
use domain::{catalogue::Catalogue, execution::Execution};
use futures::future::try_join_all;
use host::{
    aggregate::{check_rules_version, load_confirmed},
    catalogue::FollowError,
    process::Host,
};
use journal::{
    Unavailable, format_error_chain,
    history::{LoadError, ReadConsistency},
};
use tokio::time::Instant;

use crate::{limiter::QueryPermit, query_context::Api};

/// All events of an execution, and the log position they reflect.
pub struct History {
    pub events: Vec<RecordedEvent>,
    pub position: Positions,
    /// Held for as long as the history is in memory.
    pub permit: QueryPermit,
}

/// Loads the history of an execution in the caller's workspace. Executions in other workspaces are reported as not
/// found.
pub async fn execution(
    api: &Api,
    principal: &Principal,
    id: ExecutionId,
    at_least: Option<&Positions>,
) -> Result<History, Problem> {
    let mut position = required_position(api, at_least).await?;
    // If the caller requires a position, read from the leader, which has every position that the caller could have
    // seen.
    let read = match at_least {
        None => ReadConsistency::Nearest,
        Some(_) => ReadConsistency::Confirmed,
    };
    let aggregate = AggregateId::execution(principal.workspace.clone(), id);
    let permit = api.limiter.acquire(principal).await?;
    let events = history(&api.host, &aggregate, read).await?;
    if let Some((last, _)) = events.last() {
        position.advance(*last);
    }
    Ok(History {
        events: events.into_iter().map(|(_, recorded)| recorded).collect(),
        position,
        permit,
    })
}

/// Returns the position that the caller requires, after checking that the log has reached it.
pub async fn required_position(
    api: &Api,
    at_least: Option<&Positions>,
) -> Result<Positions, Problem> {
    let Some(required) = at_least else {
        return Ok(Positions::start());
    };
    api.read_position.check(required)?;
    ensure_reached(&api.host, required).await?;
    Ok(required.clone())
}

/// Checks that the log itself has reached a position. This fails if the log has lost its latest events,
/// or if the position is fabricated.
pub async fn ensure_reached(host: &Host, required: &Positions) -> Result<(), Problem> {
    let end = end_positions(host, required.iter().map(|it| it.stream)).await?;
    if end.covers(required) {
        Ok(())
    } else {
        Err(Problem::of(Code::PositionNotReached).with_position(end))
    }
}

/// Returns the current end positions of these streams, as reported by their leaders.
pub async fn end_positions(
    host: &Host,
    streams: impl IntoIterator<Item = StreamId>,
) -> Result<Positions, Problem> {
    let ends = streams.into_iter().map(|stream| async move {
        let sequence = host.journal.last_sequence(stream).await?;
        Ok(Position { stream, sequence })
    });
    let ends = try_join_all(ends).await;
    let mut end = Positions::start();
    for position in ends.map_err(|error| unavailable(&error))? {
        end.advance(position);
    }
    Ok(end)
}

/// Loads a history, which is never empty. Reports an execution as not found only after the leader confirms that it
/// does not exist.
pub async fn history(
    host: &Host,
    aggregate: &AggregateId,
    read: ReadConsistency,
) -> Result<Vec<(Position, RecordedEvent)>, Problem> {
    let load = |read| host.journal.load(aggregate, read);
    let mut events = load(read).await.map_err(load_error)?;
    if events.is_empty() && read == ReadConsistency::Nearest {
        events = load(ReadConsistency::Confirmed).await.map_err(load_error)?;
    }
    if events.is_empty() {
        return Err(Problem::of(Code::ExecutionNotFound));
    }
    check_supported(&events)?;
    Ok(events)
}

/// Loads the latest state of an execution. A corrupt history gives a state that is not valid.
pub async fn execution_state(
    host: &Host,
    workspace: &WorkspaceId,
    id: ExecutionId,
) -> Result<Execution, Problem> {
    let aggregate = AggregateId::execution(workspace.clone(), id);
    match load_confirmed(host.journal.as_ref(), &aggregate).await {
        Err(LoadError::Corrupt { .. } | LoadError::Unreadable { .. } | LoadError::Erased(_)) => {
            Ok(Execution::NeverReceived)
        }
        loaded => loaded.map_err(load_error),
    }
}

/// Loads all events of an execution, or none if its history is corrupt.
pub async fn intact_history(
    host: &Host,
    workspace: &WorkspaceId,
    id: ExecutionId,
) -> Result<Vec<RecordedEvent>, Problem> {
    match history(
        host,
        &AggregateId::execution(workspace.clone(), id),
        ReadConsistency::Confirmed,
    )
    .await
    {
        Ok(events) => Ok(events.into_iter().map(|(_, it)| it).collect()),
        Err(problem)
            if matches!(
                problem.code,
                Code::ExecutionCorrupt | Code::ExecutionNotFound | Code::Erased
            ) =>
        {
            Ok(Vec::new())
        }
        Err(problem) => Err(problem),
    }
}

/// Fails if an event was decided under newer rules than this build supports.
pub(crate) fn check_supported(events: &[(Position, RecordedEvent)]) -> Result<(), Problem> {
    let mut events = events.iter();
    let supported = events.try_for_each(|(_, recorded)| check_rules_version(recorded));
    supported.map_err(load_error)
}

pub fn load_error(error: LoadError) -> Problem {
    match error {
        LoadError::Corrupt { .. } | LoadError::Unreadable { .. } => {
            tracing::error!(
                reason = format_error_chain(&error),
                "cannot load an execution's history"
            );
            Problem::of(Code::ExecutionCorrupt)
        }
        LoadError::Erased(_) => Problem::of(Code::Erased),
        LoadError::Newer { .. } => Problem::new(Code::LogUnavailable, error.to_string()),
        LoadError::Unavailable(error) => unavailable(&error),
    }
}

/// Returns `None` for an item of a list that was erased after the list was read.
pub fn unless_erased<T>(result: Result<T, Problem>) -> Result<Option<T>, Problem> {
    match result {
        Err(problem) if problem.code == Code::Erased => Ok(None),
        result => result.map(Some),
    }
}

pub fn unavailable(error: &Unavailable) -> Problem {
    tracing::warn!(reason = format_error_chain(error), "cannot read the log");
    Problem::of(Code::LogUnavailable)
}

/// Returns the catalog, confirmed no earlier than this call.
pub(crate) async fn catalogue(host: &Host) -> Result<Arc<Catalogue>, Problem> {
    let catalogue = host.catalogue.catalogue_since(Instant::now()).await;
    catalogue.map_err(|error| catalogue_error(&error))
}

/// Returns the position of `sequence` in the catalog's stream.
pub(crate) fn catalogue_position(sequence: u64) -> Positions {
    let stream = StreamId::Catalogue;
    Position { stream, sequence }.into()
}

fn catalogue_error(error: &FollowError) -> Problem {
    match error {
        FollowError::Unavailable(error) => unavailable(error),
        FollowError::Newer(_)
        | FollowError::Unreadable { .. }
        | FollowError::LogTruncated { .. }
        | FollowError::EventsLost(_) => {
            tracing::error!(
                reason = format_error_chain(error),
                "cannot read the catalog"
            );
            Problem::new(Code::LogUnavailable, error.to_string())
        }
    }
}
