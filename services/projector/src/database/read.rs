//! Lookups for queries. Each result comes from one snapshot and includes the log positions it reflects.
//!
//! * [`executions`], [`approvals`]: lists, filtered and paginated in SQL
//! * [`catalogue`]: skills and policy bundles
//! * [`incidents`]: failures that require an operator's attention
//! * [`events`]: a workspace's stored events, paginated
//! * [`evidence`]: the streams' Merkle roots and proofs
//! * [`outcomes`]: the outcomes that are due to a publisher
//! * [`schedules`]: schedules and their last runs
//! * `similar`: the steps that are similar to a pending one
//! * [`stored`]: ranges of a stream, exactly as stored
//! * [`tasks`]: the tasks that hosts have opened
//! * [`traces`]: part of an execution's history
//! * [`verdicts`]: the recorded verdicts and facts of many executions

use std::{collections::BTreeSet, sync::Arc};

use contracts::{
    facts::{Actor, ActorType},
    ids::TaskId,
    position::{Positions, StreamId},
    task::TaskScope,
};
use journal::{Journal, stored::Raw};
use serde::de::{DeserializeOwned, Error as _};
use sqlx::{QueryBuilder, Sqlite, SqlitePool, Transaction};

use super::{
    messages::{self, MessageError, MessageRef},
    write::{WriteError, positions, unsigned},
};

pub mod approvals;
pub mod audiences;
pub mod catalogue;
pub mod events;
pub mod evidence;
pub mod executions;
pub mod expired;
pub mod incidents;
pub mod outcomes;
pub mod overview;
pub mod principals;
pub mod schedules;
pub mod search;
mod similar;
pub mod standing_approvals;
pub mod stored;
pub mod tasks;
pub mod traces;
pub mod verdicts;

#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("cannot query the read model")]
    Sql(#[from] sqlx::Error),
    #[error("the read model contains an invalid row")]
    Row(#[from] serde_json::Error),
    #[error(transparent)]
    Positions(#[from] WriteError),
    #[error(transparent)]
    Log(#[from] MessageError),
    #[error(
        "the read model is missing events from `{0}`: delete the read model to rebuild it from the log"
    )]
    Missing(String),
}

impl ReadError {
    /// Returns whether the error was caused by too many concurrent queries.
    pub fn is_busy(&self) -> bool {
        matches!(self, Self::Sql(sqlx::Error::PoolTimedOut))
    }
}

/// Read access to the read model.
#[derive(Clone)]
pub struct Reader {
    pool: SqlitePool,
    log: Arc<dyn Journal>,
    streams: Vec<StreamId>,
}

/// A page of a list.
#[derive(Debug)]
pub struct Page<T> {
    pub items: Vec<T>,
    /// The total number of items across all pages.
    pub total: u64,
    /// Whether there are more pages.
    pub more: bool,
    pub position: Positions,
}

impl<T> Page<T> {
    /// Returns the item after which the next page begins, or `None` if this is the last page.
    pub fn continues_after(&self) -> Option<&T> {
        if self.more { self.items.last() } else { None }
    }
}

impl Reader {
    pub fn new(pool: SqlitePool, log: Arc<dyn Journal>) -> Self {
        Self {
            pool,
            streams: log.streams(),
            log,
        }
    }

    /// Loads the message of each row. The broker may be slow, so release the database connection first if possible.
    async fn with_messages<T>(
        &self,
        rows: Vec<(MessageRef, T)>,
    ) -> Result<Vec<(Raw, T)>, ReadError> {
        let (references, rest): (_, Vec<T>) = rows.into_iter().unzip();
        let loaded = messages::load(self.log.as_ref(), references).await?;
        Ok(loaded.into_iter().zip(rest).collect())
    }

    /// Starts a transaction in which all reads see the same state.
    async fn snapshot(&self) -> Result<(Transaction<'static, Sqlite>, Positions), ReadError> {
        let mut snapshot = self.pool.begin().await?;
        let positions = positions(&mut snapshot, &self.streams).await?;
        Ok((snapshot, positions))
    }
}

impl<T> Page<T> {
    /// Builds a page from items that were fetched with a limit of `limit + 1`.
    fn truncate_to_limit(mut items: Vec<T>, limit: u32, total: i64, position: Positions) -> Self {
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        let more = items.len() > limit;
        items.truncate(limit);
        Self {
            items,
            total: unsigned(total),
            more,
            position,
        }
    }
}

/// The columns `actor`, `via`, `name_since` and `task` of an execution.
type RequesterColumns = (Option<String>, Option<String>, Option<i64>, Option<String>);

/// Builds the requester of an execution without its grants, which is enough to identify the person.
fn build_requester(
    (id, via, name_since, task): RequesterColumns,
) -> Result<Option<Actor>, ReadError> {
    let Some(id) = parse_optional(id)? else {
        return Ok(None);
    };
    let task = parse_optional::<TaskId>(task)?.filter(|id| !id.is_implicit());
    Ok(Some(Actor {
        kind: ActorType::User,
        id,
        grants: BTreeSet::new(),
        via: parse_optional(via)?,
        name_since: name_since.map(super::write::unsigned),
        client: None,
        task: task.map(|id| TaskScope { id, subtask: None }),
    }))
}

/// Restricts a query to the rows that `owner` owns, as defined by [`Actor::owns`].
fn push_owner(query: &mut QueryBuilder<Sqlite>, owner: &Actor, task_column: &str) {
    query.push(" AND ").push_bind(owner.id.as_str());
    query.push(" IN (actor, via)");
    if let Some(since) = owner.name_since {
        query
            .push(" AND name_since >= ")
            .push_bind(super::write::signed(since));
    }
    if let Some(task) = owner.task {
        query.push(" AND ").push(task_column).push(" = ");
        query.push_bind(task.id.to_string());
    }
}

fn parse_optional<T: DeserializeOwned>(text: Option<String>) -> Result<Option<T>, ReadError> {
    text.map(parse_json_string).transpose()
}

/// Parses a value whose JSON form is a string.
fn parse_json_string<T: DeserializeOwned>(text: String) -> Result<T, ReadError> {
    let original = text.clone();
    serde_json::from_value(serde_json::Value::String(text))
        .map_err(|error| serde_json::Error::custom(format!("`{original}`: {error}")).into())
}

/// Restricts `column` to `values`. An empty list matches no row.
fn push_in(
    query: &mut QueryBuilder<Sqlite>,
    column: &str,
    values: impl Iterator<Item = impl Into<String>>,
) {
    query.push(" AND ").push(column).push(" IN (");
    let mut separated = query.separated(", ");
    for value in values {
        separated.push_bind(value.into());
    }
    query.push(")");
}
