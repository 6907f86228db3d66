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

use super::{Findings, cursor::List};
use crate::{
    api::{Api, unreadable},
    database::read::incidents::{Place, Wanted},
};

pub async fn list(
    api: &Api,
    principal: &Principal,
    input: ListInput,
) -> Result<ListOutput, Problem> {
    let pages = List::of(OperationName::IncidentList, &principal.workspace, &input);
    let mut findings = Findings::default();
    let limit = findings.limit(input.limit);
    let after = pages.read(input.cursor.as_deref(), place, &mut findings);
    findings.none()?;
    api.reached.at_least(input.at_least.as_ref()).await?;
    let wanted = Wanted {
        workspace: principal.workspace.clone(),
        status: input.status,
        execution: input.execution_id,
        codes: input.code.iter().flat_map(Several::iter).cloned().collect(),
    };
    let found = api.reader.incidents(&wanted, after.as_ref(), limit).await;
    let (page, open) = found.map_err(|error| unreadable(&error))?;
    let last = page.items.last().filter(|_| page.more);
    Ok(ListOutput {
        next_cursor: last.map(|last| pages.after(&key(last))),
        items: page.items,
        total: page.total,
        open,
        position: Some(page.position),
    })
}

fn key(item: &IncidentSummary) -> String {
    format!("{} {}", item.raised_at.as_millis(), item.incident_id)
}

fn place(key: &str) -> Option<Place> {
    let (at, id) = key.split_once(' ')?;
    Some(Place {
        at: Timestamp::from_millis(at.parse().ok()?),
        id: id.parse::<IncidentId>().ok()?,
    })
}
