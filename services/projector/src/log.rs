//! Loads the histories of individual executions directly from the log.

use auth::principals::Principal;
use contracts::{
    ids::ExecutionId,
    position::{Position, Positions, StreamId},
    problem::{Code, Problem},
    record::Recorded,
    subject::AggregateId,
};
use futures::future::try_join_all;
use host::{aggregate::known, process::Host};
use journal::{
    Unavailable, chain,
    history::{LoadError, Read},
};

use crate::{api::Api, turns::Turn};

/// All events of an execution, and the log position they reflect.
pub struct History {
    pub events: Vec<Recorded>,
    pub position: Positions,
    /// Held for as long as the history is in memory.
    pub turn: Turn,
}

/// Loads the history of an execution in the caller's workspace. Executions in other workspaces are reported as not
/// found.
pub async fn execution(
    api: &Api,
    principal: &Principal,
    id: ExecutionId,
    at_least: Option<&Positions>,
) -> Result<History, Problem> {
    let mut position = wanted(api, at_least).await?;
    // The leader has every position that a caller could have seen.
    let read = match at_least {
        None => Read::Nearest,
        Some(_) => Read::Confirmed,
    };
    let aggregate = AggregateId::execution(principal.workspace.clone(), id);
    let turn = api.turns.take(principal).await?;
    let events = history(&api.host, &aggregate, read).await?;
    if let Some((last, _)) = events.last() {
        position.advance(*last);
    }
    Ok(History {
        events: events.into_iter().map(|(_, recorded)| recorded).collect(),
        position,
        turn,
    })
}

/// Returns the position that the caller requires, after checking that the log has reached it.
pub async fn wanted(api: &Api, at_least: Option<&Positions>) -> Result<Positions, Problem> {
    let Some(wanted) = at_least else {
        return Ok(Positions::beginning());
    };
    api.reached.check(wanted)?;
    is_reached(&api.host, wanted).await?;
    Ok(wanted.clone())
}

/// Checks that the log itself has reached a position. This fails if the log has since been restored from a backup,
/// or if the position is fabricated.
pub async fn is_reached(host: &Host, wanted: &Positions) -> Result<(), Problem> {
    let end = end(host, wanted.iter().map(|it| it.stream)).await?;
    if end.covers(wanted) {
        Ok(())
    } else {
        Err(Problem::of(Code::PositionNotReached).with_position(end))
    }
}

/// Returns the current end positions of these streams, as reported by their leaders.
pub async fn end(
    host: &Host,
    streams: impl IntoIterator<Item = StreamId>,
) -> Result<Positions, Problem> {
    let ends = streams.into_iter().map(|stream| async move {
        let sequence = host.journal.last_sequence(stream).await?;
        Ok(Position { stream, sequence })
    });
    let ends = try_join_all(ends).await;
    let mut end = Positions::beginning();
    for position in ends.map_err(|error| unavailable(&error))? {
        end.advance(position);
    }
    Ok(end)
}

/// Loads a history, which is never empty. An ID is reported as unknown only after the leader confirms it.
pub async fn history(
    host: &Host,
    aggregate: &AggregateId,
    read: Read,
) -> Result<Vec<(Position, Recorded)>, Problem> {
    let mut events = host.journal.load(aggregate, read).await.map_err(refusal)?;
    if events.is_empty() && read == Read::Nearest {
        events = host
            .journal
            .load(aggregate, Read::Confirmed)
            .await
            .map_err(refusal)?;
    }
    if events.is_empty() {
        return Err(Problem::of(Code::ExecutionNotFound));
    }
    let understood = events.iter().try_for_each(|(_, recorded)| known(recorded));
    understood.map_err(refusal)?;
    Ok(events)
}

pub fn refusal(error: LoadError) -> Problem {
    match error {
        LoadError::Corrupt { .. } | LoadError::Unreadable { .. } => {
            tracing::error!(reason = chain(&error), "cannot load an execution's history");
            Problem::of(Code::ExecutionCorrupt)
        }
        LoadError::Newer { .. } => Problem::new(Code::LogUnavailable, error.to_string()),
        LoadError::Unavailable(error) => unavailable(&error),
    }
}

pub fn unavailable(error: &Unavailable) -> Problem {
    tracing::warn!(reason = chain(error), "cannot read the log");
    Problem::of(Code::LogUnavailable)
}
