//! `controlPlane.hold.list`

use auth::principals::Principal;
use contracts::{
    hold::Hold,
    operations::hold::{ListInput, ListOutput},
    position::{Position, Positions, StreamId},
    problem::Problem,
};
use tokio::time::Instant;

use super::skill::catalogue_error;
use crate::api::Api;

/// Returns the active holds, after confirming with the catalog stream's leader that the catalog is current.
pub async fn list(api: &Api, principal: &Principal, _: ListInput) -> Result<ListOutput, Problem> {
    let catalogue = api.host.catalogue.catalogue_since(Instant::now()).await;
    let catalogue = catalogue.map_err(|error| catalogue_error(&error))?;
    let holds = catalogue.holds(&principal.workspace);
    Ok(ListOutput {
        holds: holds.map(|hold| Hold::clone(hold)).collect(),
        position: Some(Positions::from(Position {
            stream: StreamId::Catalogue,
            sequence: catalogue.sequence(),
        })),
    })
}
