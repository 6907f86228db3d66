//! `controlPlane.hold.list`

use auth::principals::Principal;
use contracts::{
    hold::Hold,
    operations::hold::{ListInput, ListOutput},
    problem::Problem,
};

use crate::{api::Api, log};

/// Returns the active holds, after confirming with the catalog stream's leader that the catalog is current.
pub async fn list(api: &Api, principal: &Principal, _: ListInput) -> Result<ListOutput, Problem> {
    let catalogue = log::catalogue(&api.host).await?;
    let holds = catalogue.holds(&principal.workspace);
    Ok(ListOutput {
        holds: holds.map(|hold| Hold::clone(hold)).collect(),
        position: Some(log::catalogue_position(catalogue.sequence())),
    })
}
