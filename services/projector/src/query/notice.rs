//! `controlPlane.notice.list`

use auth::principals::Principal;
use contracts::{
    operations::notice::{ListInput, ListOutput},
    position::{Position, Positions, StreamId},
    problem::Problem,
};
use tokio::time::Instant;

use super::skill::catalogue_error;
use crate::api::Api;

/// Returns the notification rules and their destinations, after confirming with the catalog stream's leader that
/// the catalog is current.
pub async fn list(api: &Api, principal: &Principal, _: ListInput) -> Result<ListOutput, Problem> {
    let catalogue = api.host.catalogue.catalogue_since(Instant::now()).await;
    let catalogue = catalogue.map_err(|error| catalogue_error(&error))?;
    let notices = catalogue.notices(&principal.workspace);
    let set = notices.and_then(|notices| notices.set.as_ref());
    let named = notices.map(|notices| {
        let known = |name| notices.destinations.get(name).cloned();
        notices
            .referenced_destinations()
            .into_iter()
            .filter_map(known)
            .collect()
    });
    Ok(ListOutput {
        rules: set.map(|set| set.notices.clone()).unwrap_or_default(),
        destinations: named.unwrap_or_default(),
        set_by: set.and_then(|set| set.by.id.as_str().parse().ok()),
        set_at: set.map(|set| set.set_at),
        position: Some(Positions::from(Position {
            stream: StreamId::Catalogue,
            sequence: catalogue.sequence(),
        })),
    })
}
