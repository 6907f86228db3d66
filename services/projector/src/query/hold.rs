//! `controlPlane.hold.list`

use std::collections::BTreeSet;

use auth::principals::Principal;
use contracts::{
    hold::Hold,
    operations::hold::{ListInput, ListOutput},
    problem::Problem,
};
use domain::principal::directory::Entry;

use crate::{log, query_context::Api};

/// Returns the active holds, after confirming with the catalog stream's leader that the catalog is current.
/// The hold of a revoked principal is listed only while it covers an unfinished execution.
pub async fn list(api: &Api, principal: &Principal, _: ListInput) -> Result<ListOutput, Problem> {
    let catalogue = log::catalogue(&api.host).await?;
    let workspace = &principal.workspace;
    let principals = catalogue.principals();
    let requesters = api.reader.active_requesters(workspace).await?;
    let end_users = api.reader.active_end_users(workspace).await?;
    let of_end_users = end_users
        .iter()
        .filter_map(|id| principals.get(workspace, id))
        .flat_map(Entry::holds);
    let revocations: BTreeSet<_> = requesters
        .iter()
        .filter_map(|requester| principals.revocation_hold(workspace, requester))
        .chain(of_end_users)
        .collect();
    let holds = catalogue.holds(workspace).chain(revocations);
    Ok(ListOutput {
        holds: holds.map(|hold| Hold::clone(hold)).collect(),
        backup_risk: catalogue.backup_waits().risk(workspace, api.host.now()),
        position: Some(log::catalogue_position(catalogue.sequence())),
    })
}
