//! The recorded verdicts of executions, loaded for re-evaluation.

use contracts::{event::EventName, ids::WorkspaceId, position::Positions, time::Timestamp};
use journal::stored::Raw;
use sqlx::{QueryBuilder, Sqlite, SqliteConnection};

use super::{
    ReadError, Reader,
    executions::{
        ExecutionCursor, ExecutionFilter, PageStart, filtered_query, push_order_and_limit,
    },
    parse_json_string, push_in,
};
use crate::database::messages::{self, MessageRef};

/// The maximum number of event bytes read at once. The events of the last execution are always read in full.
const BYTES_MAX: usize = 4 * 1024 * 1024;

/// The events needed to re-evaluate a verdict.
pub const REEVALUATION_EVENTS: &[EventName] = &[
    EventName::PlanCompiled,
    EventName::PlanVerified,
    EventName::StepJudged,
    EventName::StepStarted,
];

/// [`REEVALUATION_EVENTS`], and the inputs of the steps that were evaluated again.
pub const EVENTS_WITH_INPUTS: &[EventName] = &[
    EventName::PlanCompiled,
    EventName::PlanVerified,
    EventName::StepProposed,
    EventName::StepJudged,
    EventName::StepStarted,
];

/// [`REEVALUATION_EVENTS`] without `PlanCompiled`, which is large.
pub const EVENTS_WITHOUT_PLAN: &[EventName] = &[
    EventName::PlanVerified,
    EventName::StepJudged,
    EventName::StepStarted,
];

/// An execution and its recorded verdicts.
#[derive(Debug)]
pub struct RecordedExecution {
    pub cursor: ExecutionCursor,
    /// The events, in storage order.
    pub events: Vec<Raw>,
}

/// A page of executions, with or without verdicts.
#[derive(Debug)]
pub struct VerdictPage {
    pub executions: Vec<RecordedExecution>,
    /// Whether there are older executions.
    pub more: bool,
    pub position: Positions,
}

impl Reader {
    /// Returns the verdicts of `limit` executions, or fewer if their events are large. `names` selects the events
    /// to read for each execution.
    pub async fn verdicts(
        &self,
        names: &[EventName],
        filter: &ExecutionFilter,
        after: Option<ExecutionCursor>,
        limit: u32,
    ) -> Result<VerdictPage, ReadError> {
        let (mut snapshot, position) = self.snapshot().await?;
        let mut query = filtered_query("SELECT created_at, id FROM executions", filter);
        let from = after.map_or(PageStart::Offset(0), PageStart::After);
        push_order_and_limit(&mut query, filter, from, i64::from(limit) + 1);
        let found: Vec<(i64, String)> = query.build_query_as().fetch_all(&mut *snapshot).await?;
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        let mut executions = Vec::new();
        let mut rows = Vec::new();
        let mut bytes = 0;
        for (created, id) in &found {
            if executions.len() == limit || bytes >= BYTES_MAX {
                break;
            }
            for message in list_events(&mut snapshot, names, &filter.workspace, id).await? {
                bytes += message.bytes;
                rows.push((message, executions.len()));
            }
            executions.push(RecordedExecution {
                cursor: ExecutionCursor {
                    at: Timestamp::from_millis(*created),
                    id: parse_json_string(id.clone())?,
                },
                events: Vec::new(),
            });
        }
        drop(snapshot);
        for (raw, index) in self.with_messages(rows).await? {
            if let Some(execution) = executions.get_mut(index) {
                execution.events.push(raw);
            }
        }
        Ok(VerdictPage {
            more: executions.len() < found.len(),
            executions,
            position,
        })
    }

    /// Returns the events with this name of the aggregate with this ID.
    pub async fn events_named(
        &self,
        workspace: &WorkspaceId,
        id: &str,
        name: EventName,
    ) -> Result<Vec<Raw>, ReadError> {
        let events = list_events(&mut *self.pool.acquire().await?, &[name], workspace, id).await?;
        Ok(messages::load(self.log.as_ref(), events).await?)
    }
}

async fn list_events(
    snapshot: &mut SqliteConnection,
    events: &[EventName],
    workspace: &WorkspaceId,
    id: &str,
) -> Result<Vec<MessageRef>, ReadError> {
    let mut query = QueryBuilder::<Sqlite>::new(concat!(
        "SELECT ",
        messages::columns!(),
        " FROM events INDEXED BY events_of_aggregate WHERE workspace = "
    ));
    query.push_bind(workspace.as_str());
    query.push(" AND aggregate = ").push_bind(id);
    push_in(&mut query, "event", events.iter().map(|it| it.as_str()));
    query.push(" ORDER BY ordinal");
    Ok(query.build_query_as().fetch_all(snapshot).await?)
}
