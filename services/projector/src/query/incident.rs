//! `controlPlane.incident.list`

use auth::principals::Principal;
use contracts::{
    ids::IncidentId,
    operations::{
        incident::{IncidentSummary, ListInput, ListOutput},
        several::Several,
    },
    problem::Problem,
    registry::OperationName,
    time::Timestamp,
};

use super::{Findings, cursor::ListId};
use crate::{
    database::read::incidents::{IncidentCursor, IncidentFilter},
    query_context::Api,
};

pub async fn list(
    api: &Api,
    principal: &Principal,
    input: ListInput,
) -> Result<ListOutput, Problem> {
    let list_id = ListId::of(OperationName::IncidentList, &principal.workspace, &input);
    let mut findings = Findings::default();
    let limit = findings.limit(input.limit);
    let after = list_id.read(input.cursor.as_deref(), parse_cursor, &mut findings);
    findings.finish()?;
    api.read_position
        .wait_for_lists(input.at_least.as_ref())
        .await?;
    let incident_filter = IncidentFilter {
        workspace: principal.workspace.clone(),
        status: input.status,
        execution: input.execution_id,
        codes: input.code.iter().flat_map(Several::iter).cloned().collect(),
    };
    let (page, open) = api
        .reader
        .incidents(&incident_filter, after.as_ref(), limit)
        .await?;
    let last = page.continues_after();
    Ok(ListOutput {
        next_cursor: last.map(|last| list_id.cursor_after(&key(last))),
        items: page.items,
        total: page.total,
        open,
        position: Some(page.position),
    })
}

fn key(item: &IncidentSummary) -> String {
    format!("{} {}", item.raised_at.as_millis(), item.incident_id)
}

fn parse_cursor(key: &str) -> Option<IncidentCursor> {
    let (at, id) = key.split_once(' ')?;
    Some(IncidentCursor {
        at: Timestamp::from_millis(at.parse().ok()?),
        id: id.parse::<IncidentId>().ok()?,
    })
}
