//! `controlPlane.workspace.list`

use auth::principals::Principal;
use contracts::{
    ids::WorkspaceId,
    operations::workspace::{ListInput, ListOutput},
    problem::Problem,
    registry::OperationName,
};
use domain::workspace::summary;

use super::{Findings, cursor::ListId};
use crate::{log, query_context::Api};

pub async fn list(
    api: &Api,
    principal: &Principal,
    input: ListInput,
) -> Result<ListOutput, Problem> {
    principal.require_global()?;
    let list_id = ListId::of(OperationName::WorkspaceList, &principal.workspace, &input);
    let mut findings = Findings::default();
    let limit = findings.limit(input.limit);
    let parse = |key: &str| key.parse::<WorkspaceId>().ok();
    let after = list_id.read(input.cursor.as_deref(), parse, &mut findings);
    findings.finish()?;
    let catalogue = log::catalogue(&api.host).await?;
    let names = catalogue.workspaces().keys();
    let mut following = names.filter(|name| after.as_ref().is_none_or(|after| *name > after));
    let page = following
        .by_ref()
        .take(usize::try_from(limit).unwrap_or(usize::MAX));
    let items: Vec<_> = page.map(|name| summary(&catalogue, name)).collect();
    let has_more = following.next().is_some();
    let last = if has_more { items.last() } else { None };
    Ok(ListOutput {
        next_cursor: last.map(|last| list_id.cursor_after(last.name.as_str())),
        items,
        total: catalogue.workspaces().len() as u64,
        position: Some(log::catalogue_position(catalogue.sequence())),
    })
}
