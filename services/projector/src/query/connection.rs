//! `controlPlane.connection.list`

use std::collections::BTreeSet;

use auth::principals::Principal;
use contracts::{
    connection::Connection,
    ids::{ExecutionId, WorkspaceId},
    operations::{
        connection::{ListInput, ListOutput, PersonalTool},
        execution::WaitingFor,
    },
    problem::{Code, Problem},
};
use domain::{catalogue::Catalogue, execution::Execution};

use crate::{
    database::read::executions::{ExecutionFilter, PageStart},
    log,
    query_context::Api,
};

/// The number of waiting executions that are read.
const WAITING_MAX: u32 = 8;

pub async fn list(
    api: &Api,
    principal: &Principal,
    input: ListInput,
) -> Result<ListOutput, Problem> {
    principal.require_user()?;
    let workspace = &principal.workspace;
    let user = &principal.actor.id;
    let ids = match input.execution_id {
        Some(id) => vec![id],
        None => own_waiting(api, principal).await?,
    };
    let mut waiting = Vec::new();
    for id in ids {
        waiting.push(Execution::fold(
            &log::execution(api, principal, id, None).await?.events,
        ));
    }
    let catalogue = log::catalogue(&api.host).await?;
    let skills = || {
        catalogue
            .skills(workspace)
            .filter(|it| it.metadata.personal_accounts)
    };
    let keys: BTreeSet<_> = skills().map(|it| &it.pin.key).collect();
    let enabled: BTreeSet<_> = skills()
        .filter(|it| it.enabled)
        .map(|it| &it.pin.key)
        .collect();
    let mut items = Vec::new();
    for skill in keys {
        let (execution_id, need) = waiting
            .iter()
            .filter_map(Execution::valid_state)
.filter_map(|it| Some((it.id, it.connection_need(skill, &catalogue)?)))
            // A host's request is shown only to a user who follows its link.
            .find(|(_, it)| input.execution_id.is_some() || (it.user == *user && it.hosts.is_empty())).unzip();
        if need.as_ref().is_some_and(|it| it.user != *user) {
            let detail =
                format!("this link is for another user, and you are signed in as `{user}`");
            return Err(Problem::new(Code::Forbidden, detail));
        }
        let connection = catalogue.principals().connection(workspace, user, skill);
        // The account at a disabled tool can still be revoked.
        if connection.is_some() || enabled.contains(skill) {
            items.push(PersonalTool {
                skill: skill.clone(),
                connection: connection.map(|it| with_current_hosts(it, workspace, &catalogue)),
                need,
                execution_id,
            });
        }
    }
    Ok(ListOutput {
        items,
        position: Some(log::catalogue_position(catalogue.sequence())),
    })
}

/// Omits the hosts that have been revoked, whose permission does not pass to a later principal with their name.
fn with_current_hosts(
    connection: &Connection,
    workspace: &WorkspaceId,
    catalogue: &Catalogue,
) -> Connection {
    let principals = catalogue.principals();
    let mut connection = connection.clone();
    connection.hosts.retain(|host| {
        let entry = principals.get(workspace, &host.id);
        entry.is_none_or(|it| it.history.revoked.is_none())
            && principals.host(workspace, &host.id) == *host
    });
    connection
}

/// Returns the caller's latest executions that wait for an account.
async fn own_waiting(api: &Api, principal: &Principal) -> Result<Vec<ExecutionId>, Problem> {
    let filter = ExecutionFilter {
        owner: Some(principal.actor.clone()),
        waits: vec![WaitingFor::Connection],
        ..ExecutionFilter::unfinished(principal.workspace.clone())
    };
    let _permit = api.limiter.acquire(principal).await?;
    let (page, _) = api
        .reader
        .executions(&filter, PageStart::Offset(0), WAITING_MAX, false)
        .await?;
    Ok(page.items.iter().map(|it| it.execution_id).collect())
}
