//! `controlPlane.task.list` and `controlPlane.task.approval.list`

use auth::principals::Principal;
use contracts::{
    operations::task::{
        ApprovalListInput, ApprovalListOutput, ListInput, ListOutput, TaskOverview,
    },
    problem::Problem,
    registry::OperationName,
    time::Timestamp,
};

use super::{Findings, cursor::ListId};
use crate::{
    database::read::tasks::TaskFilter,
    log, ownership,
    payload_access::{PayloadReader, Target, Viewer},
    query_context::Api,
    secrets,
};

pub async fn list(
    api: &Api,
    principal: &Principal,
    input: ListInput,
) -> Result<ListOutput, Problem> {
    let list_id = ListId::of(OperationName::TaskList, &principal.workspace, &input);
    let mut findings = Findings::default();
    let limit = findings.limit(input.limit);
    let after = list_id.read(input.cursor.as_deref(), parse_cursor, &mut findings);
    findings.finish()?;
    api.read_position
        .wait_for_lists(input.at_least.as_ref())
        .await?;
    let viewer = Viewer::of(api, principal);
    // A match would reveal the end user of a task whose personal data is hidden.
    let is_limited = (input.end_user.is_some() && !viewer.of_request(None, Target::Any).may_read())
        || ownership::limit(principal, OperationName::TaskList).is_some();
    let filter = TaskFilter {
        workspace: principal.workspace.clone(),
        status: input.status,
        agent: input.agent_id,
        end_user: input.end_user,
        owner: is_limited.then(|| principal.actor.clone()),
        now: api.host.now(),
    };
    let page = api.reader.tasks(&filter, after, limit).await?;
    let next_cursor = page
        .continues_after()
        .map(|it| list_id.cursor_after(&key(&it.overview)));
    let mut items = Vec::new();
    for mut task in page.items {
        let secrets = secrets::of_task(api, &principal.workspace, task.overview.task_id).await;
        if let Some(secrets) = log::unless_erased(secrets)? {
            secrets::mask(&secrets, &mut task.overview)?;
            let reader = viewer.of_request(task.agent.as_ref(), Target::Any);
            items.push(redact(&reader, task.overview));
        }
    }
    Ok(ListOutput {
        next_cursor,
        items,
        total: page.total,
        position: Some(page.position),
    })
}

pub async fn standing_approvals(
    api: &Api,
    principal: &Principal,
    input: ApprovalListInput,
) -> Result<ApprovalListOutput, Problem> {
    let list_id = ListId::of(
        OperationName::TaskApprovalList,
        &principal.workspace,
        &input,
    );
    let mut findings = Findings::default();
    let limit = findings.limit(input.limit);
    let after = list_id.read(input.cursor.as_deref(), parse_cursor, &mut findings);
    findings.finish()?;
    api.read_position
        .wait_for_lists(input.at_least.as_ref())
        .await?;
    let audience = ownership::limit(principal, OperationName::TaskApprovalList);
    let page = api
        .reader
        .standing_approvals(
            (&principal.workspace, audience),
            api.host.now(),
            after,
            limit,
        )
        .await?;
    let last = page.continues_after().map(|it| &it.approval);
    Ok(ApprovalListOutput {
        next_cursor: last
            .map(|it| list_id.cursor_after(&format!("{} {}", it.expires_at.as_millis(), it.id))),
        items: page.items,
        total: page.total,
        position: Some(page.position),
    })
}

/// Returns a task as the caller may see it.
pub(super) fn redact(reader: &PayloadReader, mut task: TaskOverview) -> TaskOverview {
    if reader.require().is_err() {
        task.remove_personal_data();
    }
    task
}

fn key(task: &TaskOverview) -> String {
    format!("{} {}", task.opened_at.as_millis(), task.task_id)
}

fn parse_cursor<Id: std::str::FromStr>(key: &str) -> Option<(Timestamp, Id)> {
    let (at, id) = key.split_once(' ')?;
    Some((Timestamp::from_millis(at.parse().ok()?), id.parse().ok()?))
}
